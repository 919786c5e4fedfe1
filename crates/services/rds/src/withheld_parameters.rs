//! The search for the parameters that keep an engine from starting. It runs without them, and its status says so.

use std::collections::{BTreeMap, BTreeSet};

use quorate_engines::EngineError;
use quorate_postgres::RECOVERY_TARGET;

use crate::model::{ApplyMethod, ParameterGroup, ParameterSetting};
use crate::offerings::{ACCEPTED_PASSWORDS, FORCE_SSL, LOGICAL_REPLICATION};

/// The most parameters that are omitted one at a time to get an engine started. After that, all are omitted together.
const SINGLY_MAX: usize = 32;
/// The parameters that are never left out to get an engine started. An engine must not serve without TLS or SCRAM where its group
/// requires it.
const NEVER_WITHHELD: [&str; 3] = [ACCEPTED_PASSWORDS, FORCE_SSL, "require_secure_transport"];

/// The parameters that are omitted because they keep an engine from starting.
#[derive(Debug, Default)]
pub struct WithheldParameters {
    /// The digest of all requested parameters. If it changes, the search for those that prevent a start begins again.
    digest: String,
    names: BTreeSet<String>,
    /// Why the engine exited when it was started with all parameters.
    reason: String,
    search: BadParameterSearchState,
}

#[derive(Debug, Default)]
enum BadParameterSearchState {
    #[default]
    NotBegun,
    Runs(ActiveParameterSearch),
    Found,
}

impl WithheldParameters {
    /// The engine parameters to omit at the next start, because they prevent it. Empty if the requested parameters' `digest` has
    /// changed since the search.
    #[must_use]
    pub fn names(&self, digest: &str) -> BTreeSet<String> {
        if self.digest == digest {
            self.names.clone()
        } else {
            BTreeSet::new()
        }
    }

    /// Why the engine exited when it was started with the withheld parameters.
    #[must_use]
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// Records a failed engine start. True if another set of parameters is left to try omitting.
    pub fn try_others(
        &mut self,
        digest: &str,
        group: Option<&ParameterGroup>,
        error: &EngineError,
    ) -> bool {
        let is_refusal = matches!(
            error,
            EngineError::ExitedEarly { .. }
                | EngineError::Parameter { .. }
                | EngineError::Sql { .. }
                | EngineError::Mysql { .. }
        );
        if self.digest != digest {
            *self = WithheldParameters {
                digest: digest.to_owned(),
                ..WithheldParameters::default()
            };
        }
        // The data needs it, whether the group turns it off or lacks it.
        if matches!(error, EngineError::Parameter { parameter, .. } if parameter == LOGICAL_REPLICATION)
            && self.names.insert(LOGICAL_REPLICATION.to_owned())
        {
            if !matches!(self.search, BadParameterSearchState::Runs(_)) {
                self.reason = error.reason();
                self.search = BadParameterSearchState::Runs(ActiveParameterSearch::of(group));
            }
            return true;
        }
        match &mut self.search {
            // The engine fails even without the suspected parameters. Search afresh at the next start, since the failure may have
            // another, transient cause.
            BadParameterSearchState::Found => self.give_up(),
            _ if !is_refusal => self.give_up(),
            // Retry with all parameters first: if the engine was merely killed while starting, any parameter left out would get
            // the blame.
            BadParameterSearchState::NotBegun => {
                let suspects = ActiveParameterSearch::of(group);
                let has_any = !suspects.settings.is_empty();
                self.reason = error.reason();
                self.search = BadParameterSearchState::Runs(suspects);
                has_any
            }
            BadParameterSearchState::Runs(suspects) => {
                let Some(names) = suspects.next(&error.to_string()) else {
                    return self.give_up();
                };
                self.names.retain(|name| name == LOGICAL_REPLICATION);
                self.names.extend(names);
                true
            }
        }
    }

    /// Call it before each start: the slot that has kept logical replication on may have been dropped.
    pub fn forget_slots(&mut self) {
        self.names.remove(LOGICAL_REPLICATION);
    }

    fn give_up(&mut self) -> bool {
        *self = WithheldParameters::default();
        false
    }

    /// Records a successful engine start. True if this ends the search, and so identifies the parameters that prevented a start.
    pub fn came_up(&mut self, digest: &str) -> bool {
        if self.names(digest).is_empty() {
            *self = WithheldParameters::default();
            return false;
        }
        matches!(
            std::mem::replace(&mut self.search, BadParameterSearchState::Found),
            BadParameterSearchState::Runs(_)
        )
    }

    /// A status sentence about the parameters that are omitted because they keep the engine from starting.
    #[must_use]
    pub fn trouble(&self) -> Option<String> {
        let list = Vec::from_iter(self.names.iter().map(String::as_str)).join(", ");
        (!list.is_empty()).then(|| format!(
            "The DB instance has invalid parameters. The engine does not start with {list} as set in its parameter \
             group, and runs without these settings: {}",
            self.reason
        ))
    }
}

impl ParameterGroup {
    /// Takes out the settings that [`WithheldParameters::names`] has named. To withhold logical replication's "off" is to turn it on.
    pub fn withhold(&mut self, names: &BTreeSet<String>) {
        self.settings.retain(|name, _| !names.contains(name));
        if names.contains(LOGICAL_REPLICATION) {
            let on = ParameterSetting {
                value: String::from("1"),
                apply_method: ApplyMethod::PendingReboot,
                ignored: None,
            };
            self.settings.insert(LOGICAL_REPLICATION.to_owned(), on);
        }
    }
}

#[derive(Debug)]
struct ActiveParameterSearch {
    /// The values that the group sets, by name.
    settings: BTreeMap<String, String>,
    /// The parameters that the engine's error output has named so far.
    named: BTreeSet<String>,
    /// The sets of parameters that earlier start attempts have already omitted.
    tried: BTreeSet<BTreeSet<String>>,
}

impl ActiveParameterSearch {
    fn of(group: Option<&ParameterGroup>) -> ActiveParameterSearch {
        let settings = group.into_iter().flat_map(|group| &group.settings);
        // Without its recovery target, a replica would apply what its user wants to keep out.
        let never = [
            NEVER_WITHHELD.as_slice(),
            &RECOVERY_TARGET,
            &[LOGICAL_REPLICATION],
        ]
        .concat();
        let settings = settings.filter(|(name, _)| !never.contains(&name.as_str()));
        let settings: BTreeMap<String, String> = settings
            .filter_map(|(name, setting)| Some((name.clone(), setting.effective()?.to_owned())))
            .collect();
        ActiveParameterSearch {
            settings,
            named: BTreeSet::new(),
            tried: BTreeSet::new(),
        }
    }

    /// The parameters to omit at the next start, given the failed start's error output; none once all candidates were tried.
    fn next(&mut self, last_words: &str) -> Option<BTreeSet<String>> {
        let plain = |text: &str| text.to_ascii_lowercase().replace('-', "_");
        let last_words = plain(last_words);
        let says = |word: &str| word.len() > 3 && last_words.contains(&plain(word));
        let is_named = |(name, value): &(&String, &String)| {
            says(name) || value.split(',').map(str::trim).any(says)
        };
        self.named.extend(
            self.settings
                .iter()
                .filter(is_named)
                .map(|(name, _)| name.clone()),
        );
        // Omit suspected parameters one at a time first: an engine's error hint also names parameters that are not to blame.
        let singly = self
            .named
            .iter()
            .chain(self.settings.keys().take(SINGLY_MAX))
            .map(|name| BTreeSet::from([name.clone()]));
        let mut sets = singly.chain([self.named.clone(), self.settings.keys().cloned().collect()]);
        let next = sets.find(|names| !names.is_empty() && !self.tried.contains(names))?;
        self.tried.insert(next.clone());
        Some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parameters_that_the_engine_names_are_left_out_first_and_tls_never() {
        let setting = |value: &str| ParameterSetting {
            ignored: None,
            value: value.to_owned(),
            apply_method: ApplyMethod::PendingReboot,
        };
        let settings = [
            ("huge_pages", "on"),
            (FORCE_SSL, "1"),
            ("shared_buffers", "999999999"),
            ("shared_preload_libraries", "auto_explain, pgaudit"),
        ];
        let mut suspects = ActiveParameterSearch::of(Some(&ParameterGroup {
            family: String::from("postgres15"),
            description: String::new(),
            settings: settings
                .map(|(name, value)| (name.to_owned(), setting(value)))
                .into(),
            tags: Vec::new(),
        }));
        let mut next = |words: &str| {
            suspects
                .next(words)
                .map(|names| Vec::from_iter(names).join(" "))
        };
        assert_eq!(
            next("could not access file \"pgaudit\"").unwrap(),
            "shared_preload_libraries"
        );
        assert_eq!(
            next("HINT: reduce shared_buffers").unwrap(),
            "shared_buffers"
        );
        let rest: Vec<String> = std::iter::from_fn(|| next("")).collect();
        assert_eq!(
            rest,
            [
                "huge_pages",
                "shared_buffers shared_preload_libraries",
                "huge_pages shared_buffers shared_preload_libraries"
            ]
        );
    }
}
