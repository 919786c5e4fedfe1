//! The shared framework of the smaller AWS services: typed requests, dispatch, paging, tags and errors
//! (`docs/design/services.md`).
//!
//! Must not know any resource.

mod api;
mod form;
mod format;
mod member;
mod pager;
mod refusal;
mod tagging;
#[cfg(test)]
mod tests;

pub use api::{Api, Parsed};
pub use form::nest;
pub use format::{Format, Output, date};
pub use member::{Given, Input, Member, object};
pub use pager::{Pager, by_position};
pub use refusal::{Codes, Refusal, Reply, require};
pub use tagging::{TagChange, TagList, TagMap};
