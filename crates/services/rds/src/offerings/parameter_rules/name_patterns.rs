//! Matches engine parameters' names against lists of exact names and wildcard patterns.

use std::collections::HashMap;

use super::EngineParameterTreatment;

/// Rules for engine parameters, each with the parameter names that it covers. A name may begin or end with `*`. The first matching
/// rule wins.
pub(super) type ParameterRuleTable =
    &'static [(EngineParameterTreatment, &'static [&'static str])];

/// An indexed table of parameter rules: controllers and agents ask for each parameter several times a second.
pub(in crate::offerings) struct ParameterRuleIndex {
    table: ParameterRuleTable,
    /// The index of the first rule for each exact parameter name.
    exact: HashMap<&'static str, usize>,
    patterns: Vec<(&'static str, usize)>,
}

impl ParameterRuleIndex {
    pub(super) fn of(table: ParameterRuleTable) -> ParameterRuleIndex {
        let mut exact = HashMap::new();
        let mut patterns = Vec::new();
        for (place, (_, names)) in table.iter().enumerate() {
            for &name in *names {
                if name.contains('*') {
                    patterns.push((name, place));
                } else {
                    exact.entry(name).or_insert(place);
                }
            }
        }
        ParameterRuleIndex {
            table,
            exact,
            patterns,
        }
    }

    pub(super) fn first(&self, name: &str) -> Option<EngineParameterTreatment> {
        let matched = self
            .patterns
            .iter()
            .find(|(pattern, _)| fits(name, pattern));
        let places = matched.map(|(_, place)| place).into_iter();
        let place = places.chain(self.exact.get(name)).min()?;
        Some(self.table[*place].0)
    }
}

pub(in crate::offerings) fn is_among(name: &str, patterns: &[&str]) -> bool {
    patterns.iter().any(|pattern| fits(name, pattern))
}

fn fits(name: &str, pattern: &str) -> bool {
    match pattern.as_bytes() {
        [beginning @ .., b'*'] => name.as_bytes().starts_with(beginning),
        [b'*', ending @ ..] => name.as_bytes().ends_with(ending),
        _ => name == pattern,
    }
}
