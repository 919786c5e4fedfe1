//! The result of one check.

use serde::Serialize;

/// How much a finding matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FindingSeverity {
    /// The check passed, and the operator need do nothing.
    Ok,
    /// Quorate runs, but something is missing or at risk.
    Warning,
    /// Quorate cannot start or work.
    Problem,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DoctorFinding {
    /// The subject of the check, in a word or two.
    pub check: &'static str,
    /// How much it matters.
    pub level: FindingSeverity,
    /// The finding, in complete sentences.
    pub found: String,
    /// The remedy; none if all is well.
    pub remedy: Option<String>,
}

impl DoctorFinding {
    /// The name of the check of instance classes' CPU and memory limits. It warns after nearly every start from a shell, so the
    /// startup message omits it.
    pub const CLASS_LIMITS: &str = "class limits";

    pub(super) fn ok(check: &'static str, found: impl Into<String>) -> DoctorFinding {
        DoctorFinding {
            check,
            level: FindingSeverity::Ok,
            found: found.into(),
            remedy: None,
        }
    }

    pub(super) fn warning(
        check: &'static str,
        found: impl Into<String>,
        remedy: impl Into<String>,
    ) -> DoctorFinding {
        DoctorFinding {
            level: FindingSeverity::Warning,
            remedy: Some(remedy.into()),
            ..DoctorFinding::ok(check, found)
        }
    }

    pub(super) fn problem(
        check: &'static str,
        found: impl Into<String>,
        remedy: impl Into<String>,
    ) -> DoctorFinding {
        DoctorFinding {
            level: FindingSeverity::Problem,
            ..DoctorFinding::warning(check, found, remedy)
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
