//! The Raft log entries (effects) of global table replication, and how a leader builds those that write items.

use serde::{Deserialize, Serialize};

use super::key_span::GlobalTableKeyRange;
use super::state::GlobalReplicationConfig;
use super::version::{
    Ballot, GlobalWriteTimestamp, HybridTime, RegionalReplicaId, ReplicatedItemVersion,
    VersionPaxosMetadata,
};
use crate::changes::{ChangeSequence, EncodedItem};
use crate::error::{ItemWriteRejection, StoreError};
use crate::latch::Latch;
use crate::partition::Partition;
use crate::partition_spec::HashedItemKey;
use crate::raft_log_entry::ItemWriteLogEntry;
use crate::result_page;
use crate::write::{ItemWriteResponse, WriteOp};
use crate::write_evaluation::WriteBaseImage;

/// A Raft log entry of global table replication. Logs store these by variant index, so add new variants at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GlobalTableRaftEntry {
    /// Sets the global table's replication configuration (peer regions and consistency mode), with its revision.
    Plan(u64, GlobalReplicationConfig),
    /// Advances the partition's hybrid logical clock, and the time below which tombstones may be purged.
    Settle {
        /// The highest hybrid logical clock that another region of the global table has reported.
        clock: HybridTime,
        /// Every region has received every write with a timestamp below this.
        horizon: HybridTime,
    },
    /// A peer region has acknowledged the replication queue up to this sequence number.
    Sent(RegionalReplicaId, ChangeSequence),
    /// A peer region has acknowledged a page of its initial copy of the table.
    Copied {
        /// The global table replica that has acknowledged a page of its initial copy.
        to: RegionalReplicaId,
        /// The revision of the replication configuration under which this page of the initial copy was read.
        revision: u64,
        /// The range of keys that the peer region's initial copy still lacks.
        rest: Option<GlobalTableKeyRange>,
    },
    /// Purges these tombstones if every region has received the deletes. Also purges the replication queue rows that every region
    /// has.
    Sweep {
        /// The item keys of the tombstones to purge.
        marks: Vec<HashedItemKey>,
        /// After this purge, no tombstone older than this time remains.
        swept: HybridTime,
    },
    /// Applies item versions replicated from a peer region; built by `merge`.
    Merge(
        RegionalReplicaId,
        Vec<(
            GlobalWriteTimestamp,
            VersionPaxosMetadata,
            ItemWriteLogEntry,
        )>,
    ),
    /// Paxos promise for one of this region's ballots: lower ballots are rejected from here on. Refused unless the ballot is the
    /// highest so far.
    Promise(HashedItemKey, Ballot),
    /// Accepts a peer region's Paxos proposal. Refused unless its ballot is the highest, and no version later than the one that it
    /// modifies was accepted.
    Accept {
        /// The Paxos ballot of the item version that the proposal modifies.
        base: Ballot,
        /// The item version that the Paxos proposal would store.
        version: ReplicatedItemVersion,
    },
    /// Applies this region's Paxos proposal after another region has accepted it; built by `choose`. Refused if a higher ballot was
    /// promised meanwhile.
    Choose(VersionPaxosMetadata, ItemWriteLogEntry),
    /// Applies item versions from a peer region, and also queues the new ones for forwarding: the third region may be cut off from
    /// the writer. Needs storage format 4.
    Relay(
        RegionalReplicaId,
        Vec<(
            GlobalWriteTimestamp,
            VersionPaxosMetadata,
            ItemWriteLogEntry,
        )>,
    ),
}

impl GlobalTableRaftEntry {
    /// Converts an entry that applies a peer region's writes (`Merge`) into one that also forwards them to the other regions
    /// (`Relay`).
    #[must_use]
    pub fn relayed(self) -> GlobalTableRaftEntry {
        match self {
            GlobalTableRaftEntry::Merge(from, writes) => GlobalTableRaftEntry::Relay(from, writes),
            other => other,
        }
    }
}

impl Partition {
    /// Builds the effect that applies a peer's winning versions, at most one for each key. Also returns the keys that cannot be
    /// applied here yet. The keys must have no in-flight writes, and the latch must be held until the effect is applied.
    ///
    /// # Errors
    /// When a version does not fit the table, or the store failed.
    pub fn merge(
        &self,
        now_ms: u64,
        from: RegionalReplicaId,
        versions: &[ReplicatedItemVersion],
        latch: &Latch,
    ) -> Result<(Option<GlobalTableRaftEntry>, Vec<HashedItemKey>), ItemWriteRejection> {
        let db_snapshot = self.db_snapshot()?;
        let mut writes = Vec::new();
        let mut left = Vec::new();
        for version in versions {
            let here = db_snapshot.stamp(&version.key)?;
            if !db_snapshot
                .state
                .head
                .sharing
                .prefers(version.stamp, &version.lineage, here)
            {
                continue;
            }
            match self.write_of(now_ms, version, latch) {
                Ok(write) => writes.push((version.stamp, version.lineage.clone(), write)),
                Err(ItemWriteRejection::WrongPartition | ItemWriteRejection::Conflict(_)) => {
                    left.push(version.key.clone())
                }
                Err(other) => return Err(other),
            }
        }
        Ok((
            (!writes.is_empty()).then_some(GlobalTableRaftEntry::Merge(from, writes)),
            left,
        ))
    }

    /// Builds the effect that stores a version chosen by Paxos as the item's value. The latch is held as for `merge`.
    ///
    /// # Errors
    /// When the key belongs to another partition, or the store failed.
    pub fn choose(
        &self,
        now_ms: u64,
        version: ReplicatedItemVersion,
        latch: &Latch,
    ) -> Result<GlobalTableRaftEntry, ItemWriteRejection> {
        let write = self.write_of(now_ms, &version, latch)?;
        Ok(GlobalTableRaftEntry::Choose(version.lineage, write))
    }

    /// Evaluates a write against a given version, which need not be the stored one. Returns the result and the response.
    ///
    /// # Errors
    /// As `evaluate`.
    pub fn evaluate_from(
        &self,
        base: &ReplicatedItemVersion,
        now_ms: u64,
        op: &WriteOp,
        turn: &Latch,
    ) -> Result<(Option<EncodedItem>, ItemWriteResponse), ItemWriteRejection> {
        let one = self.run(WriteBaseImage::Given(base.image.as_ref()), now_ms, op, turn)?;
        let image = one
            .write
            .map_or_else(|| base.image.clone(), |write| write.image.map(EncodedItem));
        Ok((image, one.answer))
    }

    /// Builds the local write for a replicated version. Index rows are derived here, because each region numbers and backfills
    /// its own indexes.
    fn write_of(
        &self,
        now_ms: u64,
        version: &ReplicatedItemVersion,
        latch: &Latch,
    ) -> Result<ItemWriteLogEntry, ItemWriteRejection> {
        let op = match &version.image {
            Some(image) => WriteOp::Restore {
                item: image.item()?,
            },
            None => WriteOp::Delete {
                key: result_page::decode_parts(
                    std::slice::from_ref(&self.inner.state().spec().schema),
                    &version.key.0,
                )?,
                condition: None,
            },
        };
        let write = self.run(WriteBaseImage::Stored, now_ms, &op, latch)?.write;
        Ok(write.ok_or(StoreError::NotShared)?)
    }
}
