//! Reads the data of a global table's partition that is replicated to other regions.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::de::DeserializeOwned;

use quorate_journal::encrypted::DatabaseReadSnapshot;

use super::key_span::{GlobalTableKeyRange, KeyPage};
use super::state::GlobalReplicationState;
use super::version::{
    AcceptorState, Ballot, GlobalWriteTimestamp, HybridTime, PaxosRegister, ReplicatedItemVersion,
    ReplicationQueueEntry, VersionPaxosMetadata,
};
use crate::changes::{ChangeSequence, EncodedItem};
use crate::error::{ReadError, StoreError};
use crate::key_layout::{self, TableRowKind};
use crate::partition::{NodeKeyValueDatabase, Partition, PartitionInner, VisiblePartitionState};
use crate::partition_spec::{HashedItemKey, PartitionId};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding;

/// Bytes after which a page ends.
const PAGE_BYTES_MAX: usize = 1 << 20;

impl GlobalReplicationState {
    pub(crate) fn load(
        shared: &NodeKeyValueDatabase,
        id: PartitionId,
    ) -> Result<GlobalReplicationState, StoreError> {
        let stored = shared.rows.get(key_layout::sharing_row(id))?;
        stored.map_or(Ok(GlobalReplicationState::default()), |bytes| {
            value_encoding::decode(&bytes, "state of a global table")
        })
    }
}

/// A consistent snapshot of a partition's state and rows, taken between two write batches.
pub(super) struct PartitionReadSnapshot<'a> {
    inner: &'a PartitionInner,
    pub(super) state: Arc<VisiblePartitionState>,
    rows: DatabaseReadSnapshot,
}

impl PartitionReadSnapshot<'_> {
    fn row(&self, space: TableRowKind, key: &HashedItemKey) -> Vec<u8> {
        key_layout::row(self.state.spec().table, space, &key.0)
    }

    fn bytes(&self, row: Vec<u8>) -> Result<Option<Vec<u8>>, StoreError> {
        self.inner
            .found(self.rows.get(&self.inner.shared.rows, row))
    }

    fn value<T: DeserializeOwned>(&self, row: Vec<u8>) -> Result<Option<T>, StoreError> {
        self.bytes(row)?
            .map(|bytes| {
                self.inner
                    .poison_on_error(value_encoding::decode(&bytes, "row of a global table"))
            })
            .transpose()
    }

    pub(super) fn stamp(
        &self,
        key: &HashedItemKey,
    ) -> Result<Option<(GlobalWriteTimestamp, VersionPaxosMetadata)>, StoreError> {
        self.value(self.row(TableRowKind::Stamps, key))
    }

    fn vote(&self, key: &HashedItemKey) -> Result<AcceptorState, StoreError> {
        Ok(self
            .value(self.row(TableRowKind::Votes, key))?
            .unwrap_or_default())
    }

    fn version(&self, key: &HashedItemKey) -> Result<ReplicatedItemVersion, StoreError> {
        let (stamp, lineage) = self.stamp(key)?.unwrap_or_default();
        let image = self
            .bytes(self.row(TableRowKind::Items, key))?
            .map(|bytes| EncodedItem(SerdeByteString(bytes)));
        Ok(ReplicatedItemVersion {
            key: key.clone(),
            stamp,
            lineage,
            image,
        })
    }

    /// Reads one page of a partition for cross-region replication. Calls `read` on each key in the range `span` that has a row of a
    /// kind in `spaces`, until the page is full. The rest of `span` may lie in the next partition.
    fn page<T>(
        &self,
        spaces: &[TableRowKind],
        span: &GlobalTableKeyRange,
        read: impl Fn(&Self, HashedItemKey) -> Result<T, StoreError>,
    ) -> Result<KeyPage<T>, ReadError> {
        let spec = self.state.spec();
        let limit = self.inner.shared.limits.shared_page_items;
        let own = span
            .within(spec.range)
            .filter(|own| own.from == span.from)
            .ok_or(ReadError::WrongPartition)?;
        let mut keys = BTreeSet::new();
        let mut end = own.to;
        for space in spaces {
            let prefix = key_layout::space(spec.table, *space);
            let to = end
                .as_ref()
                .map_or_else(|| key_layout::after(&prefix), |to| self.row(*space, to));
            let mut bytes = 0;
            for (count, row) in self
                .rows
                .range(&self.inner.shared.rows, self.row(*space, &own.from)..to)
                .enumerate()
            {
                let (row, value) = self
                    .inner
                    .poison_on_error(row.into_inner().map_err(StoreError::from))?;
                let key = HashedItemKey(row[prefix.len()..].to_vec());
                if count >= limit || bytes >= PAGE_BYTES_MAX {
                    keys.split_off(&key);
                    end = Some(key);
                    break;
                }
                bytes += value.len();
                keys.insert(key);
            }
        }
        Ok(KeyPage {
            found: keys
                .into_iter()
                .map(|key| read(self, key))
                .collect::<Result<_, _>>()?,
            rest: end.and_then(|end| span.starting_at(end)),
        })
    }
}

impl Partition {
    pub(super) fn db_snapshot(&self) -> Result<PartitionReadSnapshot<'_>, StoreError> {
        let inner = &*self.inner;
        // Check that the partition can serve reads before taking the lock, as well as after. A snapshot install holds the lock for
        // a long time, and the read should fail instead of waiting.
        inner.serving()?;
        let _one = inner.applying();
        Ok(PartitionReadSnapshot {
            inner,
            state: inner.serving()?,
            rows: inner.shared.db.snapshot(),
        })
    }

    /// The partition's current global table state.
    #[must_use]
    pub fn sharing(&self) -> GlobalReplicationState {
        self.inner.state().head.sharing.clone()
    }

    /// Whether the table has multi-region strong consistency, so that writes and strong reads need a second region.
    #[must_use]
    pub fn is_strong(&self) -> bool {
        self.inner.state().head.sharing.plan.is_strong
    }

    /// A page of the cross-region replication queue. It is empty at the queue's end, and where the queue is already trimmed.
    ///
    /// # Errors
    /// When the store failed.
    pub fn queued(
        &self,
        from: ChangeSequence,
        limit: usize,
    ) -> Result<Vec<ReplicationQueueEntry>, StoreError> {
        let db_snapshot = self.db_snapshot()?;
        let mut page = Vec::new();
        let mut bytes = 0;
        let limit = limit.min(self.inner.shared.limits.shared_page_items);
        for at in (from.0..db_snapshot.state.head.sharing.next.0).take(limit) {
            match db_snapshot.value::<ReplicationQueueEntry>(key_layout::queue_row(
                self.id(),
                ChangeSequence(at),
            ))? {
                Some(queued) if bytes < PAGE_BYTES_MAX => {
                    bytes += queued.version.bytes();
                    page.push(queued);
                }
                _ => break,
            }
        }
        Ok(page)
    }

    /// Reads one page of item versions in a key range, for replication to another region. A deleted item is included while its
    /// tombstone exists.
    ///
    /// # Errors
    /// When the key range begins in another partition, or the store failed.
    pub fn versions(
        &self,
        span: &GlobalTableKeyRange,
    ) -> Result<KeyPage<ReplicatedItemVersion>, ReadError> {
        self.db_snapshot()?.page(
            &[TableRowKind::Items, TableRowKind::Marks],
            span,
            |db_snapshot, key| db_snapshot.version(&key),
        )
    }

    /// A page of tombstones, with their timestamps.
    ///
    /// # Errors
    /// As `versions`.
    pub fn tombstones(
        &self,
        span: &GlobalTableKeyRange,
    ) -> Result<KeyPage<(HashedItemKey, HybridTime)>, ReadError> {
        self.db_snapshot()?
            .page(&[TableRowKind::Marks], span, |db_snapshot, key| {
                let time = db_snapshot.value(db_snapshot.row(TableRowKind::Marks, &key))?;
                Ok((key, time.unwrap_or_default()))
            })
    }

    /// A page of the Paxos ballots that this region has promised, and whose rounds may still be open.
    ///
    /// # Errors
    /// As `versions`.
    pub fn promises(
        &self,
        span: &GlobalTableKeyRange,
    ) -> Result<KeyPage<(HashedItemKey, Ballot)>, ReadError> {
        self.db_snapshot()?
            .page(&[TableRowKind::Votes], span, |db_snapshot, key| {
                db_snapshot.vote(&key).map(|vote| (key, vote.promised))
            })
    }

    /// Reads one page of item keys, each with the highest Paxos ballot that this region has accepted for it. Another region may
    /// lack those ballots.
    ///
    /// # Errors
    /// As `versions`.
    pub fn recent(
        &self,
        span: &GlobalTableKeyRange,
    ) -> Result<KeyPage<(HashedItemKey, Ballot)>, ReadError> {
        self.db_snapshot()?.page(
            &[TableRowKind::Marks, TableRowKind::Votes],
            span,
            |db_snapshot, key| {
                let (_, chosen) = db_snapshot.stamp(&key)?.unwrap_or_default();
                let accepted = db_snapshot
                    .vote(&key)?
                    .accepted
                    .map(|version| version.lineage.ballot);
                Ok((key, accepted.unwrap_or_default().max(chosen.ballot)))
            },
        )
    }

    /// Whether a version from another region arrived out of order: the item's preceding write is not yet applied here. Only for
    /// strongly consistent global tables.
    ///
    /// # Errors
    /// When the store failed.
    pub fn is_early(&self, version: &ReplicatedItemVersion) -> Result<bool, StoreError> {
        let number = version.lineage.number();
        if number <= 1 || !self.is_strong() {
            return Ok(false);
        }
        let db_snapshot = self.db_snapshot()?;
        let (_, here) = db_snapshot.stamp(&version.key)?.unwrap_or_default();
        let is_own = db_snapshot
            .state
            .spec()
            .range
            .contains(version.key.position());
        Ok(is_own && number - 1 > here.number())
    }

    /// Reads an item's Paxos state in a strongly consistent global table.
    ///
    /// # Errors
    /// When the key belongs to another partition, or the store failed.
    pub fn register(&self, key: &HashedItemKey) -> Result<PaxosRegister, ReadError> {
        let db_snapshot = self.db_snapshot()?;
        if !db_snapshot.state.spec().range.contains(key.position()) {
            return Err(ReadError::WrongPartition);
        }
        let stored = db_snapshot.version(key)?;
        let vote = db_snapshot.vote(key)?;
        let chosen = stored.lineage.clone();
        Ok(PaxosRegister {
            promised: vote.promised.max(chosen.ballot),
            accepted: vote
                .accepted
                .filter(|version| version.lineage.ballot > chosen.ballot)
                .unwrap_or(stored),
            chosen,
        })
    }
}
