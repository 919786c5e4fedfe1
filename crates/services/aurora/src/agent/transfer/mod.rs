//! Copies volumes: into the archive for snapshots, from there or from another volume for restores, and their logs all the time.
//!
//! Invariants
//! - A run of the agent takes an attempt on, in the catalog, before it touches anything; another run never goes on with it.
//! - What is copied counts with the one transaction at the end, which an attempt that was overruled cannot make.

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
