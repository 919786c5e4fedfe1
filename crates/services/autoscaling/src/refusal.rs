//! Why a call was refused, or a look at a target failed.

use quorate_control::{CatalogError, Contested};
use quorate_wire::client::Refused;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    NoObject(String),
    #[error("{0}")]
    NoResource(String),
    #[error("{0}")]
    Quota(String),
    #[error("Quorate does not offer {0}.")]
    Unknown(String),
    #[error(transparent)]
    Service(#[from] Refused),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
}

impl Contested for Refusal {
    fn is_conflict(&self) -> bool {
        matches!(self, Refusal::Catalog(error) if error.is_conflict())
    }
}

/// Refuses as invalid what does not hold.
pub(crate) fn require(holds: bool, why: &str) -> Result<(), Refusal> {
    holds
        .then_some(())
        .ok_or_else(|| Refusal::Invalid(why.to_owned()))
}
