//! The result of one check.

use serde::Serialize;

/// How much a finding matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// The check passed, and the operator need do nothing.
    Ok,
    /// Quorate runs, but something is missing or at risk.
    Warning,
    /// Quorate cannot start or work.
    Problem,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The subject of the check, in a word or two.
    pub check: &'static str,
    /// How much it matters.
    pub level: Level,
    /// The finding, in complete sentences.
    pub found: String,
    /// The remedy; none if all is well.
    pub remedy: Option<String>,
}

impl Finding {
    /// The name of the check of instance classes' CPU and memory limits. It warns after nearly every start from a shell, so the
    /// startup message omits it.
    pub const CLASS_LIMITS: &str = "class limits";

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
    pub fn sentences(&self) -> String {
        match &self.remedy {
            Some(remedy) => format!("{} {remedy}", self.found),
            None => self.found.clone(),
        }
    }
}
