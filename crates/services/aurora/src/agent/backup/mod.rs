//! Continuous archiving of the volumes' logs.
//!
//! Invariants
//! - A run of the agent claims an attempt in the catalog before it stores anything; no other run continues that attempt.
//! - A file of log counts once the catalog says so, after it was stored; the next one follows it without a gap.
//! - Segments retain a bounded amount of log for the archive: an archiver that lags too far releases its hold, and records the
//!   gap.

mod archiver;
mod run;
mod spool;

pub(super) use run::run;
