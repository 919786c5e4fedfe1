//! Continuous archiving of the volumes' logs.
//!
//! Invariants
//! - A run of the agent claims an attempt in the catalog before it stores anything; no other run continues that attempt.
//! - An archived log file becomes part of the backup only when the catalog records it, after its upload. The next file follows it
//!   without a gap.
//! - Segments retain a bounded amount of log for the archive: an archiver that lags too far releases its hold, and records the
//!   gap.

mod archiver;
mod run;
mod spool;

pub(super) use run::run;
