//! The shared framework of the smaller AWS services: typed requests, dispatch, paging, tags and errors
//! (`docs/design/services.md`).
//!
//! Must not know any resource.

mod api;
mod call_error;
mod form;
mod format;
mod pager;
mod parameter;
mod tagging;
#[cfg(test)]
mod tests;

pub use api::{FrameworkApi, ParsedCall};
pub use call_error::{ApiCallError, ErrorCodeTable, Reply, require};
pub use form::nest;
pub use format::{ApiFormat, OperationOutput, date};
pub use pager::{Pager, by_position};
pub use parameter::{Input, Member, RawParameters, object};
pub use tagging::{TagChange, TagList, TagMap};
