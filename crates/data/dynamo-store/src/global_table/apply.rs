//! Applies the Raft log entries of global tables, on every replica.

use serde::de::DeserializeOwned;

use super::key_span::GlobalTableKeyRange;
use super::raft_entries::GlobalTableRaftEntry;
use super::state::{GlobalReplicationConfig, RegionWriteAdmission};
use super::version::{
    AcceptorState, Ballot, GlobalWriteTimestamp, HybridTime, RegionalReplicaId,
    ReplicatedItemVersion, ReplicationQueueEntry, VersionPaxosMetadata,
};
use crate::changes::{ChangeSequence, EncodedItem};
use crate::error::StoreError;
use crate::key_layout::{self, TableRowKind};
use crate::partition_spec::HashedItemKey;
use crate::raft_log_entry::{ApplyOutcome, ItemWriteLogEntry};
use crate::value_encoding;
use crate::write_batch::StagedWriteBatch;

/// Maximum replication queue rows that one Raft log entry deletes, since client writes wait behind it.
const SWEPT_MAX: u64 = 2_048;

impl StagedWriteBatch<'_> {
    pub(crate) fn apply_share(
        &mut self,
        effect: GlobalTableRaftEntry,
    ) -> Result<ApplyOutcome, StoreError> {
        let range = self.spec().range;
        let sharing = &mut self.head.sharing;
        match effect {
            GlobalTableRaftEntry::Plan(revision, plan) => self.follow(revision, plan)?,
            _ if !sharing.is_used() => return Ok(ApplyOutcome::Refused),
            GlobalTableRaftEntry::Settle { clock, horizon } => {
                sharing.clock = sharing.clock.max(clock);
                sharing.horizon = sharing.horizon.max(horizon);
            }
            GlobalTableRaftEntry::Sent(to, upto) => {
                if let Some(peer) = sharing.peers.get_mut(&to) {
                    peer.sent = peer.sent.max(upto);
                }
                self.sweep_queue();
            }
            GlobalTableRaftEntry::Copied { to, revision, rest } => {
                if let Some(peer) = sharing.peers.get_mut(&to)
                    && revision == sharing.revision
                    && peer.copy.is_some()
                {
                    peer.copy = rest.and_then(|rest| rest.within(range));
                }
            }
            GlobalTableRaftEntry::Sweep { marks, swept } => {
                sharing.swept = sharing.swept.max(swept);
                self.sweep_queue();
                for key in marks.iter().filter(|key| range.contains(key.position())) {
                    self.sweep_mark(&key.0)?;
                }
            }
            GlobalTableRaftEntry::Merge(from, writes) => return self.merge(from, writes, false),
            GlobalTableRaftEntry::Relay(from, writes) => return self.merge(from, writes, true),
            GlobalTableRaftEntry::Promise(key, ballot)
                if sharing.plan.stance == RegionWriteAdmission::Open =>
            {
                return self.vote(&key, ballot, None);
            }
            GlobalTableRaftEntry::Accept { base, version }
                if sharing.peers.contains_key(&version.lineage.ballot.member) =>
            {
                return self.vote(
                    &version.key.clone(),
                    version.lineage.ballot,
                    Some((base, version)),
                );
            }
            GlobalTableRaftEntry::Choose(lineage, write)
                if sharing.plan.stance == RegionWriteAdmission::Open =>
            {
                return self.choose(lineage, write);
            }
            GlobalTableRaftEntry::Promise(..)
            | GlobalTableRaftEntry::Accept { .. }
            | GlobalTableRaftEntry::Choose(..) => {
                return Ok(ApplyOutcome::Refused);
            }
        }
        Ok(ApplyOutcome::Applied)
    }

    fn row(&self, space: TableRowKind, key: &[u8]) -> Vec<u8> {
        key_layout::row(self.spec().table, space, key)
    }

    fn value<T: DeserializeOwned>(
        &self,
        space: TableRowKind,
        key: &[u8],
    ) -> Result<Option<T>, StoreError> {
        self.get(&self.row(space, key))?
            .map(|bytes| value_encoding::decode(&bytes, "row of a global table"))
            .transpose()
    }

    fn rows_of(&self, space: TableRowKind, limit: usize) -> Result<Vec<Vec<u8>>, StoreError> {
        let (from, to) = key_layout::positions(self.spec().table, space, self.spec().range);
        Ok(self.range(&from, &to, limit)?.into_keys().collect())
    }

    fn follow(&mut self, revision: u64, plan: GlobalReplicationConfig) -> Result<(), StoreError> {
        if !self.head.sharing.lacks(revision, &plan) {
            return Ok(());
        }
        if !plan.is_strong || plan.own != self.head.sharing.plan.own {
            for row in self.rows_of(TableRowKind::Votes, usize::MAX)? {
                self.remove(row);
            }
        }
        let is_empty = self.rows_of(TableRowKind::Items, 1)?.is_empty()
            && self.rows_of(TableRowKind::Marks, 1)?.is_empty();
        let all = (!is_empty).then(|| GlobalTableKeyRange::from(self.spec().range));
        self.head.sharing.follow(revision, plan, all.as_ref());
        Ok(())
    }

    /// Timestamps a local write, and queues it for replication to the other regions.
    pub(crate) fn stamp_own(&mut self, write: &ItemWriteLogEntry, lineage: VersionPaxosMetadata) {
        let sharing = &mut self.head.sharing;
        if !sharing.is_used() {
            return;
        }
        let at_ms = write.version >> 16;
        let stamp = GlobalWriteTimestamp {
            time: sharing.clock.next().max(HybridTime(at_ms << 16)),
            member: sharing.plan.own,
        };
        self.queue(write, stamp, &lineage);
        self.stamp(write, stamp, &lineage);
    }

    fn queue(
        &mut self,
        write: &ItemWriteLogEntry,
        stamp: GlobalWriteTimestamp,
        lineage: &VersionPaxosMetadata,
    ) {
        let sharing = &mut self.head.sharing;
        if sharing.plan.stance == RegionWriteAdmission::Apart {
            return;
        }
        let row = key_layout::queue_row(self.inner.id, sharing.next);
        sharing.next = sharing.next.next();
        let version = ReplicatedItemVersion {
            key: HashedItemKey(write.key.0.clone()),
            stamp,
            lineage: lineage.clone(),
            image: write.image.clone().map(EncodedItem),
        };
        let at_ms = write.version >> 16;
        self.put_value(row, &ReplicationQueueEntry { at_ms, version });
    }

    fn stamp(
        &mut self,
        write: &ItemWriteLogEntry,
        stamp: GlobalWriteTimestamp,
        lineage: &VersionPaxosMetadata,
    ) {
        let key = &write.key.0;
        let sharing = &mut self.head.sharing;
        sharing.clock = sharing.clock.max(stamp.time);
        if write.image.is_none() && sharing.peers.is_empty() {
            return self.remove(self.row(TableRowKind::Stamps, key));
        }
        // A delete leaves a tombstone row. With multi-region strong consistency every write leaves such a row, by which other
        // regions find the writes that they may have missed.
        if write.image.is_none() || sharing.plan.is_strong {
            self.put_value(self.row(TableRowKind::Marks, key), &stamp.time);
        }
        self.put_value(self.row(TableRowKind::Stamps, key), &(stamp, lineage));
    }

    fn merge(
        &mut self,
        from: RegionalReplicaId,
        writes: Vec<(
            GlobalWriteTimestamp,
            VersionPaxosMetadata,
            ItemWriteLogEntry,
        )>,
        relays: bool,
    ) -> Result<ApplyOutcome, StoreError> {
        if !self.head.sharing.peers.contains_key(&from) {
            return Ok(ApplyOutcome::Refused);
        }
        if let Some(outcome) = writes.iter().find_map(|(_, _, write)| self.outdated(write)) {
            return Ok(outcome);
        }
        for (stamp, lineage, write) in writes {
            let key = &write.key.0;
            let here: Option<(GlobalWriteTimestamp, VersionPaxosMetadata)> =
                self.value(TableRowKind::Stamps, key)?;
            let is_new = lineage.number() > here.as_ref().map_or(0, |(_, here)| here.number());
            // Resolve the conflict again: the time below which replicated writes are ignored may have advanced since the leader
            // built this Raft log entry.
            if !self.head.sharing.prefers(stamp, &lineage, here) {
                continue;
            }
            if relays && is_new {
                self.queue(&write, stamp, &lineage);
            }
            if self.head.sharing.plan.is_strong
                && self
                    .value(TableRowKind::Votes, key)?
                    .is_some_and(|vote: AcceptorState| vote.promised <= lineage.ballot)
            {
                self.remove(self.row(TableRowKind::Votes, key));
            }
            self.stamp(&write, stamp, &lineage);
            self.note_change(&write, None)?;
            self.write(write)?;
        }
        Ok(ApplyOutcome::Applied)
    }

    fn vote(
        &mut self,
        key: &HashedItemKey,
        ballot: Ballot,
        offer: Option<(Ballot, ReplicatedItemVersion)>,
    ) -> Result<ApplyOutcome, StoreError> {
        if !self.spec().range.contains(key.position()) {
            return Ok(ApplyOutcome::WrongPartition);
        }
        let (_, chosen): (GlobalWriteTimestamp, VersionPaxosMetadata) = self
            .value(TableRowKind::Stamps, &key.0)?
            .unwrap_or_default();
        let vote: AcceptorState = self.value(TableRowKind::Votes, &key.0)?.unwrap_or_default();
        let accepted = vote
            .accepted
            .iter()
            .map(|version| version.lineage.ballot)
            .fold(chosen.ballot, Ballot::max);
        let is_highest = self.head.sharing.plan.is_strong && ballot > vote.promised.max(accepted);
        let accepted = match offer {
            Some(_) if accepted == ballot => return Ok(ApplyOutcome::Ignored),
            Some((base, version)) if is_highest && accepted <= base => Some(version),
            None if is_highest => vote.accepted,
            _ => return Ok(ApplyOutcome::Refused),
        };
        self.put_value(
            self.row(TableRowKind::Votes, &key.0),
            &AcceptorState {
                promised: ballot,
                accepted,
            },
        );
        Ok(ApplyOutcome::Applied)
    }

    fn choose(
        &mut self,
        lineage: VersionPaxosMetadata,
        write: ItemWriteLogEntry,
    ) -> Result<ApplyOutcome, StoreError> {
        if let Some(outcome) = self.outdated(&write) {
            return Ok(outcome);
        }
        if self
            .value(TableRowKind::Votes, &write.key.0)?
            .is_none_or(|vote: AcceptorState| vote.promised != lineage.ballot)
        {
            return Ok(ApplyOutcome::Refused);
        }
        self.remove(self.row(TableRowKind::Votes, &write.key.0));
        self.stamp_own(&write, lineage);
        self.note_change(&write, None)?;
        self.write(write)?;
        Ok(ApplyOutcome::Applied)
    }

    fn sweep_queue(&mut self) {
        let sharing = &mut self.head.sharing;
        let swept = sharing.first.0..sharing.needed().0.min(sharing.first.0 + SWEPT_MAX);
        sharing.first = ChangeSequence(swept.end);
        for sequence in swept {
            self.remove(key_layout::queue_row(
                self.inner.id,
                ChangeSequence(sequence),
            ));
        }
    }

    fn sweep_mark(&mut self, key: &[u8]) -> Result<(), StoreError> {
        if self
            .value(TableRowKind::Marks, key)?
            .is_none_or(|time: HybridTime| time >= self.head.sharing.horizon)
        {
            return Ok(());
        }
        self.remove(self.row(TableRowKind::Marks, key));
        // A Paxos ballot must never be reused, so a strongly consistent global table keeps a deleted item's version metadata.
        if !self.head.sharing.plan.is_strong
            && self.get(&self.row(TableRowKind::Items, key))?.is_none()
        {
            self.remove(self.row(TableRowKind::Stamps, key));
        }
        Ok(())
    }
}
