//! Why a call was refused.

use quorate_control::{CatalogError, Contested};

/// A refusal, with a sentence for the caller.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Refusal {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    InvalidValue(String),
    #[error("{0}")]
    InvalidCombination(String),
    #[error("{0}")]
    NotFound(String),
    #[error("{0}")]
    Quota(String),
    /// The operation is not offered.
    #[error("{0}")]
    Unknown(String),
    #[error("The history of metrics is unavailable: {0}")]
    Unavailable(String),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
}

impl Contested for Refusal {
    fn is_conflict(&self) -> bool {
        matches!(self, Refusal::Catalog(error) if error.is_conflict())
    }
}

/// Refuses as invalid what does not hold.
pub(crate) fn require(holds: bool, why: impl FnOnce() -> String) -> Result<(), Refusal> {
    holds.then_some(()).ok_or_else(|| Refusal::Invalid(why()))
}
