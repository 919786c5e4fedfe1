//! The checks' findings.

use std::fmt;

/// One finding: where, and what is wrong there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TidyFinding {
    pub(crate) place: String,
    pub(crate) message: String,
}

/// All findings of a run. Errors fail it, warnings do not.
#[derive(Debug, Default)]
pub(crate) struct TidyReport {
    errors: Vec<TidyFinding>,
    warnings: Vec<TidyFinding>,
}

impl TidyReport {
    pub(crate) fn error(&mut self, place: impl Into<String>, message: impl Into<String>) {
        self.errors.push(TidyFinding {
            place: place.into(),
            message: message.into(),
        });
    }

    pub(crate) fn warn(&mut self, place: impl Into<String>, message: impl Into<String>) {
        self.warnings.push(TidyFinding {
            place: place.into(),
            message: message.into(),
        });
    }

    pub(crate) fn errors(&self) -> &[TidyFinding] {
        &self.errors
    }

    pub(crate) fn warnings(&self) -> &[TidyFinding] {
        &self.warnings
    }
}

impl fmt::Display for TidyReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for TidyFinding { place, message } in &self.warnings {
            writeln!(out, "warning: {place}: {message}")?;
        }
        for TidyFinding { place, message } in &self.errors {
            writeln!(out, "error: {place}: {message}")?;
        }
        Ok(())
    }
}
