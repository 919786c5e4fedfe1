//! openraft's storage traits, over a group's log.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::time::Duration;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{EntryPayload, ErrorVerb, LogState, OptionalSend, RaftLogId, RaftLogReader};

use super::{GroupLog, failed};
use crate::host::boot_clock::BootTime;
use crate::host::config::{APPEND_BYTES_MAX, APPEND_ENTRIES_MAX, BUSY_WITHIN, VOTE_TIMEOUT_MS};
use crate::host::log::codec::{MetadataRowKind, encode};
use crate::host::log::writer::QueuedLogWrite;
use crate::host::openraft_type_config::{
    LogId, OpenraftLogEntry, SnapshotMeta, StorageError, Types, Vote,
};

const VOTE_SETTLES_MAX: Duration = Duration::from_millis(VOTE_TIMEOUT_MS);

fn unwritable(e: &io::Error) -> StorageError {
    failed(ErrorVerb::Write, e)
}

impl RaftLogReader<Types> for GroupLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<OpenraftLogEntry>, StorageError> {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index + 1,
            Bound::Excluded(index) => *index,
            Bound::Unbounded => self.state().last.map_or(0, |last| last.index + 1),
        };
        let mut entries = Vec::new();
        let mut next = start;
        while next < end {
            let more = self.read(next, end, usize::MAX).await?;
            let Some(last) = more.last() else { break };
            next = last.log_id.index + 1;
            entries.extend(more);
        }
        Ok(entries)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<OpenraftLogEntry>, StorageError> {
        let end = end.min(start + APPEND_ENTRIES_MAX);
        self.read(start, end, APPEND_BYTES_MAX).await
    }
}

impl RaftLogStorage<Types> for GroupLog {
    type LogReader = GroupLog;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        let state = self.state();
        Ok(LogState {
            last_purged_log_id: state.purged,
            last_log_id: state.last,
        })
    }

    async fn get_log_reader(&mut self) -> GroupLog {
        self.clone()
    }

    /// Persists a Raft vote, but only after this replica's promise not to vote during the current leader's lease has expired. That
    /// wait is what enforces the promise.
    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        loop {
            let wait = self.guard().begin_vote(vote, BootTime::now());
            if wait.is_zero() {
                break;
            }
            tokio::time::sleep(wait.max(Duration::from_millis(1))).await;
        }
        let began = BootTime::now();
        self.state().vote_settles_at = began + VOTE_SETTLES_MAX;
        self.shared
            .write(
                self.group,
                QueuedLogWrite::Meta(MetadataRowKind::Vote, encode(vote)),
            )
            .map_err(|e| unwritable(&e))?;
        self.shared
            .barrier(self.group)
            .await
            .map_err(|e| unwritable(&e))?;
        let mut state = self.state();
        let now = BootTime::now();
        state.vote = Some(*vote);
        // Estimate when the election ends, allowing for two more fsyncs like this one. The peer saves the vote, and then the winner
        // saves its committed vote.
        state.vote_settles_at = now + (now.since(began) * 2).min(VOTE_SETTLES_MAX);
        Ok(())
    }

    /// Reads the saved vote, and demotes a former leader to a candidate. After a restart it has lost its commit index and lease,
    /// and must be elected again.
    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let own = self.own;
        Ok(self.state().vote.map(|mut vote| {
            vote.committed &= vote.leader_id.node_id != own;
            vote
        }))
    }

    /// Waits until the committed entries are synced locally, since openraft calls this before applying them. The commit index is
    /// not persisted.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.state().committed = committed;
        self.synced(committed).await.map_err(|e| unwritable(&e))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = OpenraftLogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<OpenraftLogEntry> = entries.into_iter().collect();
        for entry in &entries {
            if let EntryPayload::Normal(payload) = &entry.payload {
                payload.note_logged();
            }
        }
        let is_command =
            |entry: &OpenraftLogEntry| matches!(entry.payload, EntryPayload::Normal(_));
        let overlaps = self.leads() && entries.iter().all(is_command);
        let callback = if overlaps {
            callback.log_io_completed(Ok(()));
            None
        } else {
            Some(callback)
        };
        let cached = entries.clone();
        let state = &self.state;
        let durable = self.shared.durable();
        let numbered = |number| {
            let mut state = state.lock().expect("no holder panics");
            for entry in cached {
                state.last = Some(*entry.get_log_id());
                if overlaps {
                    state.unsynced.push(entry.log_id.index, number);
                }
                state.cache.push(number, entry);
            }
            state.cache.trim(durable);
            let now = BootTime::now();
            state.is_busy = now.since(state.appended_at) < BUSY_WITHIN;
            state.appended_at = now;
        };
        self.shared
            .append(self.group, entries, callback, numbered)
            .map_err(|e| unwritable(&e))
    }

    async fn truncate(&mut self, since: LogId) -> Result<(), StorageError> {
        let last = {
            let mut state = self.state();
            state.cache.truncate(since.index);
            state.last.map_or(0, |last| last.index)
        };
        let before = since.index.checked_sub(1);
        let last_kept = match before {
            Some(index) => self.read(index, since.index, 0).await?.pop(),
            None => None,
        };
        {
            let mut state = self.state();
            state.last = last_kept.map(|e| e.log_id).or(state.purged);
        }
        self.shared
            .write(self.group, QueuedLogWrite::Remove(since.index, last))
            .map_err(|e| unwritable(&e))
    }

    /// Deletes log entries up to `upto`, once the state machine has flushed them. Until then the log is their only durable copy.
    async fn purge(&mut self, upto: LogId) -> Result<(), StorageError> {
        let mut flushed = self.flushed.subscribe();
        let far_enough =
            |meta: &Option<SnapshotMeta>| meta.as_ref().and_then(|m| m.last_log_id) >= Some(upto);
        tokio::select! {
            _ = flushed.wait_for(far_enough) => {}
            why = self.shared.poison().wait() => return Err(unwritable(&io::Error::other(why))),
        }
        let (from, to) = {
            let mut state = self.state();
            let from = state.purged.map_or(0, |id| id.index + 1);
            let to = state
                .last
                .map_or(upto.index, |last| upto.index.min(last.index));
            state.cache.purge(upto.index);
            state.purged = state.purged.max(Some(upto));
            state.last = state.last.max(Some(upto));
            (from, to)
        };
        let log = &self.shared;
        log.write(
            self.group,
            QueuedLogWrite::Meta(MetadataRowKind::Purged, encode(&upto)),
        )
        .and_then(|()| log.write(self.group, QueuedLogWrite::Remove(from, to)))
        .map_err(|e| unwritable(&e))
    }
}
