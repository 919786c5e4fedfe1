//! Why the work on a stack stops.

use quorate_control::CatalogError;
use quorate_sdk::ApiError;
use quorate_templates::TemplateError;
use quorate_wire::frame::Refusal;

pub(crate) type Result<T, E = Failure> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// A catalog operation failed. The CloudFormation stack's background job then restarts from its records in the catalog.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Template(#[from] TemplateError),
}

pub(crate) fn failed(why: impl ToString) -> Failure {
    TemplateError(why.to_string()).into()
}

impl Failure {
    /// The failure's reason, for the stack's status. An error if the catalog only interrupted the work.
    pub(crate) fn reason(self) -> Result<String, CatalogError> {
        match self {
            Failure::Catalog(error) => Err(error),
            other => Ok(other.to_string()),
        }
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        failure
            .reason()
            .map_or_else(Refusal::from, Refusal::Invalid)
    }
}
