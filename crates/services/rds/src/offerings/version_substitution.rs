//! Chooses the installed engine version that substitutes for a requested one that no host has. Pure.

use crate::offerings::engine::ApiEngine;
use crate::offerings::version_compatibility::version_key;

const VERSION_CHARS_MAX: usize = 64;

/// The major version of any text that AWS could have as a version: `5.7` of `5.7.mysql_aurora.2.11.2`, `13` of `13.4`.
#[must_use]
pub fn requested_major(engine: ApiEngine, requested: &str) -> Option<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if requested.len() > VERSION_CHARS_MAX
        || !requested.starts_with(|c: char| c.is_ascii_digit())
        || !requested.chars().all(is_plain)
    {
        return None;
    }
    match version_key(requested)[..] {
        [first, ..] if engine.packaged_program().traits().series_numbers == 1 && first >= 10 => {
            Some(first.to_string())
        }
        [first, second, ..] => Some(format!("{first}.{second}")),
        _ => None,
    }
}

/// The first of `present` in the asked major version, else in the next higher one, else in the highest. A newer engine runs
/// more of an older one's SQL than the other way round.
pub fn nearest<'v>(
    engine: ApiEngine,
    requested: &str,
    present: impl Iterator<Item = &'v str>,
) -> Option<&'v str> {
    let major = |version| requested_major(engine, version).map(|major| version_key(&major));
    let requested = major(requested)?;
    let present: Vec<(Vec<u64>, &str)> = present
        .filter_map(|version| Some((major(version)?, version)))
        .collect();
    let majors = || present.iter().map(|(major, _)| major);
    let best = majors()
        .filter(|major| **major >= requested)
        .min()
        .or(majors().max())?;
    present
        .iter()
        .find(|(major, _)| major == best)
        .map(|(_, version)| *version)
}

/// The engine and the major version of a family such as `aurora-mysql5.7`.
#[must_use]
pub fn split_family(family: &str) -> Option<(ApiEngine, &str)> {
    let (engine, major) = family.split_at(family.find(|c: char| c.is_ascii_digit())?);
    let engine = ApiEngine::find(engine)?;
    (requested_major(engine, major)? == major).then_some((engine, major))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_higher_major_version_stands_in_or_else_the_highest() {
        let of = |requested| {
            nearest(
                ApiEngine::Postgres,
                requested,
                ["17.6", "15.18", "15.2"].into_iter(),
            )
        };
        assert_eq!(
            ["9.6.22", "13", "15.99", "16.1", "18"].map(of),
            ["15.18", "15.18", "15.18", "17.6", "17.6"].map(Some)
        );
        assert_eq!(["latest", "13; drop", ""].map(of), [None; 3]);
        assert_eq!(
            split_family("aurora-mysql5.7"),
            Some((ApiEngine::AuroraMysql, "5.7"))
        );
        assert_eq!(
            ["postgres13.4", "mysql5", "oracle-ee-19"].map(split_family),
            [None; 3]
        );
    }
}
