//! Why a call was refused. Each API has its own codes for these.

use quorate_control::{CatalogError, Contested};

/// A refusal, with a sentence for the caller.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    NotFound(String),
    /// A client token was used for another request.
    #[error("{0}")]
    Conflict(String),
    #[error("{0}")]
    Quota(String),
    /// The operation is not offered.
    #[error("{0}")]
    Unknown(String),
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
    if holds {
        Ok(())
    } else {
        Err(Refusal::Invalid(why()))
    }
}
