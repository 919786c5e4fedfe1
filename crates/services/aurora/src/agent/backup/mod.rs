//! Continuous archiving of the volumes' logs.
//!
//! Invariants
//! - An agent process claims an archiving attempt in the catalog before it stores anything. No other process continues that
//!   attempt.
//! - An archived log file becomes part of the backup only when the catalog records it, after its upload. The next file follows it
//!   without a gap.
//! - Segments retain a bounded amount of log for the archive. An archiver that lags too far releases that log, and records the gap.

mod archiver;
mod archiver_loop;
mod spool;

pub(super) use archiver_loop::run;
