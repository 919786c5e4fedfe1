//! The shared framework of the smaller AWS services: typed requests, dispatch, paging, tags and errors
//! (`docs/design/services.md`).
//!
//! Must not know any resource.

mod call_error;
mod dispatcher;
mod form;
mod format;
mod tag_changes;
#[cfg(test)]
mod tests;
mod token_pagination;
mod typed_parameters;

pub use call_error::{ApiHandlerError, ErrorCodeTable, OperationResult, require};
pub use dispatcher::{FrameworkServiceSpec, ParsedOperationCall};
pub use form::nest;
pub use format::{OperationOutput, ServiceProtocol, date};
pub use tag_changes::{TagChange, TagList, TagMap};
pub use token_pagination::{TokenPageRequest, by_position};
pub use typed_parameters::{Input, TrackedParameter, UnparsedJsonParameters, object};
