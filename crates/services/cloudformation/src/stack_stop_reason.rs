//! Why the work on a stack stops.

use quorate_control::CatalogError;
use quorate_sdk::ApiError;
use quorate_templates::TemplateError;
use quorate_wire::framework::ApiHandlerError;

pub(crate) type Result<T, E = StackError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum StackError {
    /// A catalog operation failed. The CloudFormation stack's background job then restarts from its records in the catalog.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Template(#[from] TemplateError),
}

pub(crate) fn failed(why: impl ToString) -> StackError {
    TemplateError(why.to_string()).into()
}

impl StackError {
    /// The failure's reason, for the stack's status. An error if the catalog only interrupted the work.
    pub(crate) fn reason(self) -> Result<String, CatalogError> {
        match self {
            StackError::Catalog(error) => Err(error),
            other => Ok(other.to_string()),
        }
    }
}

impl From<StackError> for ApiHandlerError {
    fn from(failure: StackError) -> ApiHandlerError {
        failure
            .reason()
            .map_or_else(ApiHandlerError::from, ApiHandlerError::Invalid)
    }
}
