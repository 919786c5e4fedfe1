//! Copies volumes: into the archive for snapshots, from there or from another volume for restores, and their logs all the time.
//!
//! Invariants
//! - An agent process claims a copy attempt in the catalog before it touches anything; no other process continues that attempt.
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
