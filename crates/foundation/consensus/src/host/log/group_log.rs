//! One group's part of the shared log.

mod storage;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::{AnyError, ErrorSubject, ErrorVerb, StorageIOError};
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::cache::{LogEntryCache, size};
use super::codec::{LogValueDecodeError, MetadataRowKind, decode, encode, entry_key, meta_key};
use super::unsynced::UnsyncedEntries;
use super::writer::{QueuedLogWrite, SharedLog};
use crate::host::blocking;
use crate::host::boot_clock::BootTime;
use crate::host::lease::RaftLeaseState;
use crate::host::openraft_type_config::{
    GroupId, LogId, OpenraftLogEntry, SnapshotMeta, StorageError, Vote,
};
use crate::single_group_types::VoterId;

/// One Raft group's log entries, vote and lease state. Cheap to clone.
#[derive(Clone)]
pub(crate) struct GroupLog {
    group: GroupId,
    own: VoterId,
    shared: Arc<SharedLog>,
    state: Arc<Mutex<GroupLogState>>,
    guard: Arc<Mutex<RaftLeaseState>>,
    flushed: Arc<watch::Sender<Option<SnapshotMeta>>>,
}

struct GroupLogState {
    cache: LogEntryCache,
    vote: Option<Vote>,
    purged: Option<LogId>,
    last: Option<LogId>,
    unsynced: UnsyncedEntries,
    committed: Option<LogId>,
    is_busy: bool,
    appended_at: BootTime,
    vote_settles_at: BootTime,
}

/// Why an entry cannot be read.
#[derive(Debug, thiserror::Error)]
enum LogEntryReadError {
    #[error(transparent)]
    Disk(#[from] fjall::Error),
    #[error(transparent)]
    Value(#[from] LogValueDecodeError),
}

fn failed(verb: ErrorVerb, e: &(dyn std::error::Error + 'static)) -> StorageError {
    StorageIOError::new(ErrorSubject::Logs, verb, AnyError::from_dyn(e, None)).into()
}

fn unreadable(e: &(dyn std::error::Error + 'static)) -> StorageError {
    failed(ErrorVerb::Read, e)
}

impl GroupLog {
    /// Opens one Raft group's log, by reading its vote, its purge and flush positions and its last entry from the shared log.
    /// Blocks.
    pub(crate) fn open(
        group: GroupId,
        own: VoterId,
        shared: Arc<SharedLog>,
    ) -> Result<GroupLog, StorageError> {
        let vote: Option<Vote> = read_meta(&shared, group, MetadataRowKind::Vote)?;
        let purged = read_meta(&shared, group, MetadataRowKind::Purged)?;
        let flushed = read_meta(&shared, group, MetadataRowKind::Flushed)?;
        let last = match shared.disk.last_entry(group).map_err(|e| unreadable(&e))? {
            Some(bytes) => {
                let entry: OpenraftLogEntry = decode(&bytes).map_err(|e| unreadable(&e))?;
                Some(entry.log_id)
            }
            None => purged,
        };
        let now = BootTime::now();
        Ok(GroupLog {
            group,
            own,
            shared,
            guard: Arc::new(Mutex::new(RaftLeaseState::opened(vote.as_ref(), now))),
            state: Arc::new(Mutex::new(GroupLogState {
                cache: LogEntryCache::default(),
                vote,
                purged,
                last,
                unsynced: UnsyncedEntries::default(),
                committed: None,
                is_busy: false,
                appended_at: now,
                vote_settles_at: now,
            })),
            flushed: Arc::new(watch::Sender::new(flushed)),
        })
    }

    fn state(&self) -> MutexGuard<'_, GroupLogState> {
        self.state.lock().expect("no holder panics")
    }

    /// Locks this replica's lease state: its read lease as a leader, and its promise as a follower not to vote against the leader.
    pub(crate) fn guard(&self) -> MutexGuard<'_, RaftLeaseState> {
        self.guard.lock().expect("no holder panics")
    }

    /// The highest vote that is saved.
    pub(crate) fn vote(&self) -> Vote {
        self.state().vote.unwrap_or_default()
    }

    /// Whether the Raft voters may still be persisting the last election's votes. A new election would cancel that one.
    pub(crate) fn is_vote_settling(&self, now: BootTime) -> bool {
        now < self.state().vote_settles_at
    }

    /// Whether a vote was ever saved: before the first one the group has no leader.
    pub(crate) fn has_voted(&self) -> bool {
        self.state().vote.is_some()
    }

    /// Whether this replica was elected by the last vote that it saved.
    pub(crate) fn leads(&self) -> bool {
        let vote = self.vote();
        vote.committed && vote.leader_id.node_id == self.own
    }

    /// Waits until the entries up to `commit` are on this replica's disk.
    pub(crate) async fn synced(&self, commit: Option<LogId>) -> io::Result<()> {
        let durable = self.shared.durable();
        let awaited =
            commit.and_then(|commit| self.state().unsynced.awaited_by(commit.index, durable));
        match awaited {
            Some(number) if !self.shared.faults.commits_early() => self.shared.synced(number).await,
            _ => Ok(()),
        }
    }

    /// Whether the last two appends came in quick succession, so that another one is likely.
    pub(crate) fn is_busy(&self) -> bool {
        self.state().is_busy
    }

    /// Whether enough followers have acknowledged this entry to commit it.
    pub(crate) fn is_committed(&self, entry: LogId) -> bool {
        self.state().committed >= Some(entry)
    }

    /// Whether this replica has never voted and never written a log entry.
    pub(crate) fn is_fresh(&self) -> bool {
        let state = self.state();
        state.vote.is_none() && state.last.is_none()
    }

    /// Whether the log contains this entry, or has been purged past it.
    pub(crate) fn reaches(&self, entry: Option<LogId>) -> Result<bool, StorageError> {
        let Some(entry) = entry else {
            return Ok(true);
        };
        if self
            .state()
            .purged
            .is_some_and(|purged| purged.index >= entry.index)
        {
            return Ok(true);
        }
        let found = self.read_disk(entry.index, entry.index + 1, usize::MAX)?;
        Ok(found.first().is_some_and(|found| found.log_id == entry))
    }

    /// Discards all of the group's Raft log entries, so that the log continues after `entry`, which the state machine has durably
    /// applied. The discarded entries are older than that, or were never committed. Call it before the log is used.
    pub(crate) fn reset_after(&self, entry: Option<LogId>) -> io::Result<()> {
        let Some(entry) = entry else {
            return Ok(());
        };
        let (first, last) = {
            let mut state = self.state();
            let first = state.purged.map_or(0, |id| id.index + 1);
            let last = state.last.map(|id| id.index);
            state.cache.purge(u64::MAX);
            state.purged = Some(entry);
            state.last = Some(entry);
            (first, last)
        };
        let encoded = encode(&entry);
        self.shared.write(
            self.group,
            QueuedLogWrite::Meta(MetadataRowKind::Purged, encoded),
        )?;
        match last {
            Some(last) => self
                .shared
                .write(self.group, QueuedLogWrite::Remove(first, last)),
            None => Ok(()),
        }
    }

    /// The id of the last purged entry.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.state().purged
    }

    /// Whether the log has no entries, and has never purged any.
    pub(crate) fn is_empty(&self) -> bool {
        self.state().last.is_none()
    }

    /// The log position of the state machine's last flush.
    pub(crate) fn flushed(&self) -> Option<SnapshotMeta> {
        self.flushed.borrow().clone()
    }

    /// Records that the state machine is durable up to this position, so that the log below it may be purged.
    pub(crate) fn note_flushed(&self, meta: &SnapshotMeta) -> io::Result<()> {
        // Compare with the recorded flush position under the lock. A flush may finish after a newer snapshot was installed, and
        // must not lower that position.
        let _one = self.state();
        let known = self.flushed.borrow().as_ref().map(|m| m.last_log_id);
        if known >= Some(meta.last_log_id) {
            return Ok(());
        }
        // Queue the write of the flush position before notifying waiters. A log purge that relies on this position then reaches the
        // disk after it.
        self.shared.write(
            self.group,
            QueuedLogWrite::Meta(MetadataRowKind::Flushed, encode(meta)),
        )?;
        self.flushed.send_replace(Some(meta.clone()));
        Ok(())
    }

    /// Evicts cached entries of a group that has been idle since `since`.
    pub(crate) fn evict_if_idle(&self, since: BootTime) {
        let mut state = self.state();
        if state.appended_at < since {
            state.cache.clear(self.shared.durable());
        }
    }

    /// Deletes the Raft group's log entries and metadata from disk. The group's log must not be used afterwards.
    pub(crate) async fn forget(&self) -> io::Result<()> {
        self.shared.barrier(self.group).await?;
        self.shared.write(self.group, QueuedLogWrite::Forget)?;
        self.shared.barrier(self.group).await
    }

    fn read_disk(
        &self,
        start: u64,
        end: u64,
        bytes_max: usize,
    ) -> Result<Vec<OpenraftLogEntry>, StorageError> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        let from = entry_key(self.group, start);
        let to = entry_key(self.group, end);
        let take = |value: &[u8]| -> Result<bool, LogEntryReadError> {
            bytes += value.len();
            if bytes > bytes_max && !entries.is_empty() {
                return Ok(false);
            }
            entries.push(decode(value)?);
            Ok(true)
        };
        let read = self.shared.disk.entries(from, to, take);
        read.map_err(|e| unreadable(&e))?;
        Ok(entries)
    }

    /// Reads the entries in `start..end`, up to `bytes_max` in total. Returns at least one, even if it exceeds that limit.
    async fn read(
        &self,
        start: u64,
        end: u64,
        bytes_max: usize,
    ) -> Result<Vec<OpenraftLogEntry>, StorageError> {
        let (start, end, cached_from) = {
            let state = self.state();
            // Clamp to the log's bounds: purged or truncated entries may still be on disk.
            let start = start.max(state.purged.map_or(0, |id| id.index + 1));
            let end = end.min(state.last.map_or(0, |id| id.index + 1));
            let cached_from = state.cache.first().unwrap_or(u64::MAX);
            if start >= cached_from || start >= end {
                return Ok(bounded(state.cache.range(start, end), bytes_max));
            }
            (start, end, cached_from)
        };
        let log = self.clone();
        let disk_end = end.min(cached_from);
        let read = move || log.read_disk(start, disk_end, bytes_max);
        let mut entries = blocking::run(read).await.map_err(|e| unreadable(&e))??;
        // The disk read is empty if the range lies below the log's first entry.
        let next = entries.last().map_or(disk_end, |e| e.log_id.index + 1);
        if next == disk_end && disk_end < end {
            let used = entries.iter().map(size).sum();
            let space = bytes_max.saturating_sub(used);
            // The cache may have evicted the next log entries during the disk read. Returning fewer entries is fine, because the
            // caller requests the rest again.
            let state = self.state();
            if space > 0 && state.cache.first().is_some_and(|first| first <= disk_end) {
                entries.extend(bounded(state.cache.range(disk_end, end), space));
            }
        }
        Ok(entries)
    }
}

fn bounded<'a>(
    entries: impl Iterator<Item = &'a OpenraftLogEntry>,
    bytes_max: usize,
) -> Vec<OpenraftLogEntry> {
    let mut bytes = 0_usize;
    let mut taken = Vec::new();
    for entry in entries {
        bytes = bytes.saturating_add(size(entry));
        if bytes > bytes_max && !taken.is_empty() {
            break;
        }
        taken.push(entry.clone());
    }
    taken
}

fn read_meta<T: DeserializeOwned>(
    shared: &SharedLog,
    group: GroupId,
    kind: MetadataRowKind,
) -> Result<Option<T>, StorageError> {
    let found = shared.disk.meta(&meta_key(group, kind));
    let Some(bytes) = found.map_err(|e| unreadable(&e))? else {
        return Ok(None);
    };
    decode(&bytes).map(Some).map_err(|e| unreadable(&e))
}

#[cfg(test)]
mod tests;
