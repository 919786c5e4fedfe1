//! Copies Aurora volumes. A snapshot copies one into the archive, and a restore fills one from the archive or from another volume.
//! Each volume's log is archived continuously.
//!
//! Invariants
//! - An agent process claims a copy attempt in the catalog before it touches anything. No other process continues that attempt.
//! - A copy takes effect with one final transaction, which a superseded attempt cannot commit.

mod apply;
mod clone;
mod error;
mod fill;
mod incremental;
mod manifest;
mod patience;
mod progress;
mod rebuild;
mod run;
mod source;
mod take;

pub(super) use apply::LogToApply;
pub(super) use error::TransferError;
pub use manifest::move_manifest;
pub(crate) use manifest::parts_of;
pub(super) use rebuild::{PageTarget, Rebuild, blocking};
pub(super) use run::run;
