//! Carries logical replication slots through a failover (docs/design/rds-logical-slots.md).
//!
//! The primary records its slots in a table, so the record reaches the standby in the order of the log. The standby keeps the
//! log that the recorded slots need, and creates them when it is promoted. Knows nothing of instances or epochs.
//!
//! Invariants
//! - The primary's catalog hold is never ahead of a committed record. So wherever a standby's log ends, the catalog rows that
//!   its record needs are there.
//! - A slot is created only with all that it needs. Otherwise it is reported as lost.

mod files;
mod holds;
mod record;
mod recorder;
mod retention;
mod takeover;

pub(crate) use files::{remove_log_hold, remove_stale_slots};
pub use recorder::SlotRecorder;
pub use retention::SlotRetention;
pub use takeover::{CarriedSlots, LostSlot, SlotTakeover};
