//! The shared framework of the smaller AWS services: typed requests, dispatch, paging, tags and errors
//! (`docs/design/services.md`).
//!
//! Must not know any resource.

mod call_error;
mod dispatcher;
mod form;
mod format;
mod tagging;
#[cfg(test)]
mod tests;
mod token_pagination;
mod typed_parameters;

pub use call_error::{ApiCallError, ErrorCodeTable, OperationResult, require};
pub use dispatcher::{FrameworkServiceSpec, ParsedOperationCall};
pub use form::nest;
pub use format::{OperationOutput, ServiceProtocol, date};
pub use tagging::{TagChange, TagList, TagMap};
pub use token_pagination::{TokenPageRequest, by_position};
pub use typed_parameters::{Input, RawParameters, TrackedParameter, object};
