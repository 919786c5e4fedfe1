//! `ProjectionExpression`: selects the parts of an item to return.
//!
//! Owns how the selected parts of documents are reassembled. Must not know what an item is used for.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::kind::ExpressionKind;
use super::lexer::OperatorSymbol;
use super::lexical_checks::check_path;
use super::parser::ExpressionParser;
use super::paths::{check_clashes, step_into};
use super::placeholders::Placeholders;
use super::resolve_placeholders::resolve_path;
use crate::{AttributeValue, DocumentPath, Item, PathStep, ValidationError};

/// The projected paths. None is a prefix of another.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Projection {
    paths: Vec<DocumentPath>,
}

impl Projection {
    /// Parses and checks `text`.
    ///
    /// # Errors
    /// When AWS refuses it; the message begins "Invalid ProjectionExpression: ".
    pub fn parse(
        text: &str,
        placeholders: &mut Placeholders,
    ) -> Result<Projection, ValidationError> {
        let kind = ExpressionKind::Projection;
        kind.check_size(text)?;
        parse_paths(text, placeholders)
            .map(Projection::of)
            .map_err(|what| kind.error(what))
    }

    /// A projection onto `paths`, of which none may be a prefix of another.
    #[must_use]
    pub fn of(paths: Vec<DocumentPath>) -> Projection {
        Projection { paths }
    }

    /// The document paths that the projection selects.
    #[must_use]
    pub fn paths(&self) -> &[DocumentPath] {
        &self.paths
    }

    /// The attributes that are wanted in whole or in part, in order and each once.
    pub fn top_level(&self) -> impl Iterator<Item = &str> {
        let names: std::collections::BTreeSet<&str> = self
            .paths
            .iter()
            .map(|path| path.attribute.as_str())
            .collect();
        names.into_iter()
    }

    /// Extracts the paths from `item`, keeping their enclosing maps and lists. Lists keep only the selected elements, in order.
    #[must_use]
    pub fn project(&self, item: &Item) -> Item {
        let mut picked: BTreeMap<&str, ProjectedValue<'_>> = BTreeMap::new();
        for path in &self.paths {
            let Some(value) = item.get(&path.attribute) else {
                continue;
            };
            if find_from(value, &path.steps).is_some() {
                picked
                    .entry(&path.attribute)
                    .or_default()
                    .add(value, &path.steps);
            }
        }
        picked
            .into_iter()
            .filter_map(|(name, picked)| Some((name.to_owned(), picked.build()?)))
            .collect()
    }
}

fn parse_paths(text: &str, placeholders: &mut Placeholders) -> Result<Vec<DocumentPath>, String> {
    let mut parser = ExpressionParser::new(text);
    let mut raw = vec![parser.path()?];
    while parser.take(OperatorSymbol::Comma) {
        raw.push(parser.path()?);
    }
    parser.expect_end()?;
    for steps in &raw {
        check_path(&parser.tokens, steps)?;
    }
    let mut paths = Vec::with_capacity(raw.len());
    for steps in &raw {
        paths.push(resolve_path(&parser.tokens, steps, placeholders)?);
    }
    check_clashes(&paths.iter().collect::<Vec<_>>())?;
    Ok(paths)
}

fn find_from<'a>(value: &'a AttributeValue, steps: &[PathStep]) -> Option<&'a AttributeValue> {
    steps.iter().try_fold(value, step_into)
}

/// The selected parts of one value. Its depth is bounded by the maximum path depth.
#[derive(Debug, Default)]
enum ProjectedValue<'a> {
    #[default]
    Nothing,
    Whole(&'a AttributeValue),
    Members(BTreeMap<&'a str, ProjectedValue<'a>>),
    Elements(BTreeMap<usize, ProjectedValue<'a>>),
}

impl<'a> ProjectedValue<'a> {
    /// Adds the part of `value` at the path `steps` to the selection.
    fn add(&mut self, value: &'a AttributeValue, steps: &'a [PathStep]) {
        let Some((step, rest)) = steps.split_first() else {
            *self = ProjectedValue::Whole(value);
            return;
        };
        let Some(inner) = step_into(value, step) else {
            return;
        };
        match (step, self) {
            (_, ProjectedValue::Whole(_)) => {}
            (PathStep::Field(name), ProjectedValue::Members(members)) => {
                members.entry(name).or_default().add(inner, rest);
            }
            (PathStep::Index(index), ProjectedValue::Elements(elements)) => {
                elements.entry(*index).or_default().add(inner, rest);
            }
            (PathStep::Field(name), picked) => {
                let mut members: BTreeMap<&str, ProjectedValue<'_>> = BTreeMap::new();
                members.entry(name).or_default().add(inner, rest);
                *picked = ProjectedValue::Members(members);
            }
            (PathStep::Index(index), picked) => {
                let mut elements: BTreeMap<usize, ProjectedValue<'_>> = BTreeMap::new();
                elements.entry(*index).or_default().add(inner, rest);
                *picked = ProjectedValue::Elements(elements);
            }
        }
    }

    fn build(self) -> Option<AttributeValue> {
        match self {
            ProjectedValue::Nothing => None,
            ProjectedValue::Whole(value) => Some(value.clone()),
            ProjectedValue::Members(members) => Some(AttributeValue::M(
                members
                    .into_iter()
                    .filter_map(|(name, picked)| Some((name.to_owned(), picked.build()?)))
                    .collect(),
            )),
            ProjectedValue::Elements(elements) => Some(AttributeValue::L(
                elements
                    .into_values()
                    .filter_map(ProjectedValue::build)
                    .collect(),
            )),
        }
    }
}
