//! Runs trial restores: rebuilds pages from the archive alone, and compares them with the volume's at the same LSN.
//!
//! ```text
//!  view at an LSN ── checksums of page ranges ───────────────┐
//!  archive: base, log up to that LSN ── one scratch file ────┴─► equal?
//! ```
//!
//! A trial changes nothing but the record of its result, so a node that restarts begins its trial again.

mod compare;
mod range_checksums;
mod scratch_pages;
mod task_loop;

pub(super) use task_loop::run;
