//! A leader's entries that are being replicated while its own sync is still under way.
//!
//! openraft 0.9 replicates only what the leader's log reports as flushed, so a write would wait for two syncs in a row. The log
//! therefore reports a leader's commands at once. openraft then counts the leader in a majority too early, and a commit has no
//! effect until that sync has ended: it is neither applied (`save_committed`) nor told to a follower (`append_entries`).
//!
//! A power cut may leave followers with entries that their leader has lost. That leader cannot write others under the same ids,
//! because it needs a new term after a start (`read_vote`). One that steps down syncs everything with the new vote.

use std::collections::VecDeque;

/// The leader's Raft log entries that await their local fsync. Each has its log index, ascending, and the sequence number of the
/// disk write that persists it.
#[derive(Default)]
pub(super) struct UnsyncedEntries(VecDeque<(u64, u64)>);

impl UnsyncedEntries {
    pub(super) fn push(&mut self, index: u64, number: u64) {
        self.0.push_back((index, number));
    }

    /// The sequence number of the append whose fsync a commit up to `index` must wait for, if any. Appends up to `durable` are
    /// synced.
    pub(super) fn awaited_by(&mut self, index: u64, durable: u64) -> Option<u64> {
        self.0.retain(|(_, number)| *number > durable);
        let mut committed = self.0.iter().filter(|(entry, _)| *entry <= index);
        committed.next_back().map(|(_, number)| *number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_waits_for_its_own_entries_and_not_for_later_ones() {
        let mut unsynced = UnsyncedEntries::default();
        unsynced.push(10, 3);
        unsynced.push(11, 7);
        assert_eq!(unsynced.awaited_by(9, 0), None);
        assert_eq!(unsynced.awaited_by(10, 0), Some(3));
        assert_eq!(unsynced.awaited_by(11, 0), Some(7));
        assert_eq!(unsynced.awaited_by(10, 3), None);
        assert_eq!(unsynced.awaited_by(12, 3), Some(7));
    }
}
