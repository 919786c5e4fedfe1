//! Tracks recent writes through this process, so that eventual reads see them (read-your-writes).
//!
//! A follower learns of a commit slightly after the client does. At AWS that lag is over before the client's next request
//! arrives; on one machine or a LAN it may not be. So recently written data is read from the leader, and everything else from any
//! replica.
//!
//! Each write is marked in a slot of a fixed-size hash table. A collision only sends an extra read to a leader.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::model::PartitionNumber;

/// How long a write counts as recent: far longer than a healthy follower's replication lag.
const RECENT_FOR: Duration = Duration::from_millis(200);
/// The number of slots in the hash table of recent writes, which takes 32 KiB.
const SLOTS: usize = 4096;

/// The scope of a recent write, as this process records it. Reads within that scope are sent to the partition's leader, so that
/// they see the write.
#[derive(Debug, Clone, Copy)]
pub(super) enum RecentWriteScope {
    /// The items at one hash position.
    Position(PartitionNumber, u64),
    /// Any item in the partition.
    Partition(PartitionNumber),
    /// The GSI rows that derive from the partition's items.
    Indexes(PartitionNumber),
}

impl RecentWriteScope {
    fn slot(self) -> usize {
        // An odd multiplier that hashes consecutive partition numbers apart. Hash positions need no such mixing.
        const NUMBERS: u64 = 0x9E37_79B9_7F4A_7C15;
        let mixed = match self {
            RecentWriteScope::Position(partition, position) => {
                position ^ partition.0.wrapping_mul(NUMBERS)
            }
            RecentWriteScope::Partition(partition) => (2 * partition.0 + 1).wrapping_mul(NUMBERS),
            RecentWriteScope::Indexes(partition) => (2 * partition.0 + 2).wrapping_mul(NUMBERS),
        };
        usize::try_from(mixed >> 52).unwrap_or(0) % SLOTS
    }
}

/// A hash table of the last write times of items and partitions.
#[derive(Debug)]
pub(super) struct ItemLastWriteTimes {
    began: Instant,
    /// Each slot's last write time, in milliseconds since `began` plus one; 0 means never.
    slots: Vec<AtomicU64>,
}

impl ItemLastWriteTimes {
    pub(super) fn new() -> ItemLastWriteTimes {
        ItemLastWriteTimes {
            began: Instant::now(),
            slots: (0..SLOTS).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).map_or(u64::MAX, |ms| ms + 1)
    }

    /// Records that a write to the data that `mark` identifies has just been acknowledged.
    pub(super) fn note(&self, mark: RecentWriteScope) {
        self.slots[mark.slot()].store(self.now(), Ordering::Relaxed);
    }

    /// Whether a write to this data was acknowledged recently.
    pub(super) fn holds(&self, mark: RecentWriteScope) -> bool {
        let noted = self.slots[mark.slot()].load(Ordering::Relaxed);
        noted > 0 && u128::from(self.now().saturating_sub(noted)) < RECENT_FOR.as_millis()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_written_is_recent_for_a_while() {
        let mut recent = ItemLastWriteTimes::new();
        let partition = PartitionNumber(7);
        let position = RecentWriteScope::Position(partition, 0x1234_5678_9ABC_DEF0);
        assert!(!recent.holds(position));
        recent.note(position);
        assert!(recent.holds(position));
        assert!(!recent.holds(RecentWriteScope::Position(partition, 0x0234_5678_9ABC_DEF0)));
        assert!(!recent.holds(RecentWriteScope::Partition(partition)));
        recent.note(RecentWriteScope::Partition(partition));
        assert!(recent.holds(RecentWriteScope::Partition(partition)));
        assert!(!recent.holds(RecentWriteScope::Indexes(partition)));
        recent.began = recent.began.checked_sub(RECENT_FOR).unwrap();
        assert!(!recent.holds(position));
    }

    #[test]
    fn partitions_that_follow_each_other_have_slots_of_their_own() {
        let marks = (1..200).map(PartitionNumber);
        let slots: std::collections::BTreeSet<usize> = marks
            .flat_map(|p| {
                [
                    RecentWriteScope::Partition(p).slot(),
                    RecentWriteScope::Indexes(p).slot(),
                ]
            })
            .collect();
        assert!(slots.len() > 380, "{}", slots.len());
    }
}
