//! Document paths: lookup in items, AWS's notation, and detection of overlaps and conflicts.
//!
//! Owns the walk into documents. Must not know what a path is used for.

use std::cmp::Ordering;

use crate::{AttributeValue, DocumentPath, Item, PathStep, ValidationError};

/// The value at `path`, if any.
pub(crate) fn find<'a>(item: &'a Item, path: &DocumentPath) -> Option<&'a AttributeValue> {
    let start = item.get(&path.attribute)?;
    path.steps.iter().try_fold(start, step_into)
}

/// Descends one step into a map or list.
pub(crate) fn step_into<'a>(
    value: &'a AttributeValue,
    step: &PathStep,
) -> Option<&'a AttributeValue> {
    match (value, step) {
        (AttributeValue::M(members), PathStep::Field(name)) => members.get(name),
        (AttributeValue::L(elements), PathStep::Index(index)) => elements.get(*index),
        _ => None,
    }
}

/// Formats a document path for DynamoDB's error messages: `a.b[1]` becomes `[a, b, [1]]`.
pub(crate) fn describe(path: &DocumentPath) -> String {
    let mut text = format!("[{}", path.attribute);
    for step in &path.steps {
        match step {
            PathStep::Field(name) => text.push_str(&format!(", {name}")),
            PathStep::Index(index) => text.push_str(&format!(", [{index}]")),
        }
    }
    text.push(']');
    text
}

/// Refuses paths that lead into a key attribute of the table or of an index, which holds no document. For all expressions,
/// once the table is known.
///
/// # Errors
/// "Key attributes must be scalars; …".
pub fn check_scalar_keys<'a>(
    paths: impl IntoIterator<Item = &'a DocumentPath>,
    kind_of_key: impl Fn(&str) -> Option<&'static str>,
) -> Result<(), ValidationError> {
    let mut nested = paths.into_iter().filter(|path| !path.steps.is_empty());
    match nested.find_map(|path| Some((kind_of_key(&path.attribute)?, &path.attribute))) {
        Some((kind, name)) => Err(ValidationError::new(format!(
            "Key attributes must be scalars; list random access '[]' and map lookup '.' are not allowed: {kind}: {name}"
        ))),
        None => Ok(()),
    }
}

/// Why two paths are incompatible in one update or projection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PathConflict {
    /// The paths are equal, or one is a prefix of the other.
    Overlap,
    /// One path uses an attribute as a map, and the other uses it as a list.
    Conflict,
}

fn clash(one: &DocumentPath, two: &DocumentPath) -> Option<PathConflict> {
    if one.attribute != two.attribute {
        return None;
    }
    for (a, b) in one.steps.iter().zip(&two.steps) {
        match (a, b) {
            (PathStep::Field(_), PathStep::Index(_)) | (PathStep::Index(_), PathStep::Field(_)) => {
                return Some(PathConflict::Conflict);
            }
            _ if a != b => return None,
            _ => {}
        }
    }
    Some(PathConflict::Overlap)
}

/// Rejects a set of document paths if two of them overlap or conflict.
pub(crate) fn check_clashes(paths: &[&DocumentPath]) -> Result<(), String> {
    let mut sorted = paths.to_vec();
    sorted.sort_unstable_by(|a, b| order(a, b));
    // Fast check: if any paths clash, two adjacent ones in sorted order do. Only then search for the pair to report.
    if sorted
        .windows(2)
        .all(|pair| clash(pair[0], pair[1]).is_none())
    {
        return Ok(());
    }
    for (later, two) in paths.iter().enumerate() {
        for one in &paths[..later] {
            let word = match clash(one, two) {
                Some(PathConflict::Overlap) => "overlap",
                Some(PathConflict::Conflict) => "conflict",
                None => continue,
            };
            return Err(format!(
                "Two document paths {word} with each other; must remove or rewrite one of these paths; path one: {}, path two: {}",
                describe(one),
                describe(two)
            ));
        }
    }
    Ok(())
}

fn order(one: &DocumentPath, two: &DocumentPath) -> Ordering {
    (&one.attribute, &one.steps).cmp(&(&two.attribute, &two.steps))
}
