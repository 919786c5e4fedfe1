//! The log that all groups of a host share.
//!
//! Owns one fjall database with two keyspaces: `entries`, under the group's number and the entry's index (8 bytes big-endian
//! each), and `meta`, under the group's number and a kind byte: the vote, the id up to which entries were purged, and the
//! position of the state machine's last flush. Each value starts with a format byte.
//!
//! One thread does group commit. It writes everything queued as one batch, syncs once, and only then acknowledges:
//!
//! ```text
//!  group 1 ─ append ─┐                          ┌─ answers group 1
//!  group 2 ─ vote ───┼─► queue ─► batch ─► sync ┼─ answers group 2
//!  group 3 ─ append ─┘                          └─ answers group 3
//! ```
//!
//! Invariants
//! - A vote or an append is answered after a sync that began after it was written. Only a leader's own commands are
//!   answered before, and their commit waits instead (`unsynced`).
//! - Each group's writes reach the disk in the order in which it queued them.
//! - After a write or a sync that failed nothing is answered any more: the host is poisoned.
//! - Entries that are not written yet are readable from memory.

mod cache;
mod codec;
mod disk;
mod force_single_voter;
mod group_log;
mod unsynced;
mod writer;

pub(crate) use cache::entries_size;
pub use disk::{LogKeyspace, LogRows, SimulatedLogDisk, SimulatedRowChange};
pub use force_single_voter::force_single_voter;
pub(crate) use group_log::GroupLog;
pub(crate) use writer::SharedLog;

pub(crate) use codec::{LogValueDecodeError, decode, encode};
