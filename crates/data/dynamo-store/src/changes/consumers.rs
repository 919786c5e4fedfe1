//! The consumers (taps) of a partition's change log, and each one's shards. Pure.

use serde::{Deserialize, Serialize};

use crate::partition_spec::{GsiSenderId, PartitionId};

/// A sequence number in one partition's change log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChangeSequence(pub u64);

impl ChangeSequence {
    /// The next sequence number.
    #[must_use]
    pub fn next(self) -> ChangeSequence {
        ChangeSequence(self.0.saturating_add(1))
    }
}

/// Identifies a consumer of a table's changes (a stream or a backup) by its creation time in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChangeConsumerId(pub u64);

/// A consumer of a table's changes: a stream or a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeConsumer {
    /// The id of this change consumer (a stream or a backup).
    pub id: ChangeConsumerId,
    /// Whether this stream or backup receives further changes of the table. Once closed, it keeps the changes that it has.
    pub is_open: bool,
    /// Whether this stream or backup needs the item's image before each change.
    pub old_images: bool,
    /// Whether this stream or backup needs the item's image after each change.
    pub new_images: bool,
}

/// All consumers of a table's changes: its streams and backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeConsumers {
    /// Incremented whenever the list of a table's streams and backups changes, so that a delayed older list is ignored.
    pub revision: u64,
    /// The consumers: streams and backups.
    pub list: Vec<ChangeConsumer>,
}

/// Identifies a shard of a DynamoDB stream. A parent shard's id sorts before its children's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ShardId {
    /// When the stream shard was opened.
    pub opened_ms: u64,
    /// The partition that stores the stream shard's changes.
    pub partition: PartitionId,
    /// The number of splits that the shard's partition had undergone when the shard was opened.
    pub generation: u32,
}

/// A stream shard: the changes that one partition keeps for one stream or backup, between two partition splits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamShard {
    /// The stream or backup that owns the shard.
    pub tap: ChangeConsumerId,
    /// The shard's id.
    pub id: ShardId,
    /// The parent shard, which covered this shard's items before it.
    pub parent: Option<ShardId>,
    /// The shard's first sequence number.
    pub first: ChangeSequence,
    /// The trim horizon: the first sequence number that the consumer has not released.
    pub kept: ChangeSequence,
    /// The shard's last sequence number; none while it is open.
    pub last: Option<ChangeSequence>,
}

/// The metadata of a partition's change log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeLogMetadata {
    /// The streams and backups that read this change log.
    pub taps: ChangeConsumers,
    /// The shards of the streams and backups that read this change log, oldest first.
    pub shards: Vec<StreamShard>,
    /// The sequence number of the oldest stored row of the change log.
    pub(crate) first: ChangeSequence,
    /// The sequence number of the next change.
    pub next: ChangeSequence,
    /// The change log's clock: no change so far has a later timestamp, and no later write gets an earlier one.
    pub clock_ms: u64,
}

impl ChangeLogMetadata {
    /// Whether the partition ever had a change consumer. Otherwise its change log's metadata is not stored.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.taps.revision > 0
    }

    /// The first sequence number that the change log retains for a stream or backup.
    #[must_use]
    pub fn kept(&self, tap: ChangeConsumerId) -> Option<ChangeSequence> {
        self.shards
            .iter()
            .find(|shard| shard.tap == tap)
            .map(|shard| shard.kept)
    }

    /// Whether the change log stores rows that no stream or backup needs any more.
    #[must_use]
    pub fn has_waste(&self) -> bool {
        self.first < self.needed()
    }

    pub(super) fn needed(&self) -> ChangeSequence {
        self.shards
            .iter()
            .map(|shard| shard.kept)
            .min()
            .unwrap_or(self.next)
    }

    /// Sets the streams and backups that read the change log, and opens or closes their shards at the next sequence number.
    pub(super) fn set_consumers(&mut self, taps: ChangeConsumers, own: GsiSenderId) {
        self.shards
            .retain(|shard| taps.list.iter().any(|tap| tap.id == shard.tap));
        for tap in &taps.list {
            let open = self
                .shards
                .iter_mut()
                .find(|shard| shard.tap == tap.id && shard.last.is_none());
            match open {
                Some(shard) if !tap.is_open => shard.last = Some(self.next),
                None if tap.is_open => self.open(tap.id, own, None),
                _ => {}
            }
        }
        self.taps = taps;
    }

    /// Closes the open stream shards at the next sequence number, and returns them.
    pub(super) fn close_all(&mut self) -> Vec<StreamShard> {
        let open = self.shards.iter_mut().filter(|shard| shard.last.is_none());
        open.map(|shard| {
            shard.last = Some(self.next);
            *shard
        })
        .collect()
    }

    pub(super) fn open(
        &mut self,
        tap: ChangeConsumerId,
        own: GsiSenderId,
        parent: Option<ShardId>,
    ) {
        let id = ShardId {
            opened_ms: self
                .clock_ms
                .max(parent.map_or(0, |parent| parent.opened_ms + 1)),
            partition: own.partition,
            generation: own.generation,
        };
        self.shards.push(StreamShard {
            tap,
            id,
            parent,
            first: self.next,
            kept: self.next,
            last: None,
        });
    }

    pub(super) fn release(&mut self, tap: ChangeConsumerId, before: ChangeSequence) {
        for shard in self.shards.iter_mut().filter(|shard| shard.tap == tap) {
            shard.kept = shard.kept.max(before.min(self.next));
        }
        self.shards
            .retain(|shard| shard.last.is_none_or(|last| shard.kept <= last));
    }
}
