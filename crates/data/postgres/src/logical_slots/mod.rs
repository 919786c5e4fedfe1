//! Carries logical replication slots through a failover (docs/design/multi-az.md).
//!
//! The primary records its slots in a table, so the record reaches the standby in the order of the log. The standby keeps the
//! log that the recorded slots need, and creates them when it is promoted. Knows nothing of instances or epochs.
//!
//! Invariants
//! - The primary's retention slot never releases catalog rows that a committed slot record needs. So wherever a standby's WAL
//!   ends, those rows still exist.
//! - A logical slot is recreated only if its WAL, files and catalog rows are all available. Otherwise it is reported as lost.

mod recorder;
mod required_files;
mod retention_slots;
mod saved_slots;
mod standby_wal_retention;
mod takeover;

pub use recorder::SlotRecorder;
pub(crate) use required_files::{any_logical_slot, remove_log_hold, remove_stale_slots};
pub use standby_wal_retention::StandbySlotWalRetention;
pub use takeover::{SlotLostInFailover, SlotTakeover, SlotTakeoverOutcome};
