//! The result of one check.

use serde::Serialize;

/// How much a finding matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Level {
    /// Nothing is to be done.
    Ok,
    /// Quorate runs, but something is missing or at risk.
    Warning,
    /// Quorate cannot start or work.
    Problem,
}

/// What a check found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// What was checked, in a word or two.
    pub(crate) check: &'static str,
    pub(crate) level: Level,
    /// Whole sentences.
    pub(crate) found: String,
    /// What to do; none if all is well.
    pub(crate) remedy: Option<String>,
}

impl Finding {
    pub(super) fn ok(check: &'static str, found: impl Into<String>) -> Finding {
        Finding {
            check,
            level: Level::Ok,
            found: found.into(),
            remedy: None,
        }
    }

    pub(super) fn warning(
        check: &'static str,
        found: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        Finding {
            level: Level::Warning,
            remedy: Some(remedy.into()),
            ..Finding::ok(check, found)
        }
    }

    pub(super) fn problem(
        check: &'static str,
        found: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        Finding {
            level: Level::Problem,
            ..Finding::warning(check, found, remedy)
        }
    }

    /// The finding and its remedy on one line.
    pub(crate) fn sentences(&self) -> String {
        match &self.remedy {
            Some(remedy) => format!("{} {remedy}", self.found),
            None => self.found.clone(),
        }
    }
}
