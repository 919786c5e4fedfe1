//! The consumers (taps) of a partition's change log, and each one's shards. Pure.

use serde::{Deserialize, Serialize};

use crate::spec::{PartitionId, SourceId};

/// A sequence number in one partition's change log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sequence(pub u64);

impl Sequence {
    /// The next sequence number.
    #[must_use]
    pub fn next(self) -> Sequence {
        Sequence(self.0.saturating_add(1))
    }
}

/// Identifies a consumer of a table's changes (a stream or a backup) by its creation time in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TapId(pub u64);

/// A consumer of a table's changes: a stream or a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tap {
    /// The id of this change consumer (a stream or a backup).
    pub id: TapId,
    /// Whether this stream or backup receives further changes of the table. Once closed, it keeps the changes that it has.
    pub is_open: bool,
    /// Whether this stream or backup needs the item's image before each change.
    pub old_images: bool,
    /// Whether this stream or backup needs the item's image after each change.
    pub new_images: bool,
}

/// All consumers of a table's changes: its streams and backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taps {
    /// Incremented whenever the list of a table's streams and backups changes, so that a delayed older list is ignored.
    pub revision: u64,
    /// The consumers: streams and backups.
    pub list: Vec<Tap>,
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
pub struct Shard {
    /// The stream or backup that owns the shard.
    pub tap: TapId,
    /// The shard's id.
    pub id: ShardId,
    /// The parent shard, which covered this shard's items before it.
    pub parent: Option<ShardId>,
    /// The shard's first sequence number.
    pub first: Sequence,
    /// The trim horizon: the first sequence number that the consumer has not released.
    pub kept: Sequence,
    /// The shard's last sequence number; none while it is open.
    pub last: Option<Sequence>,
}

/// The metadata of a partition's change log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeLog {
    /// The streams and backups that read this change log.
    pub taps: Taps,
    /// The shards of the streams and backups that read this change log, oldest first.
    pub shards: Vec<Shard>,
    /// The sequence number of the oldest stored row of the change log.
    pub(crate) first: Sequence,
    /// The sequence number of the next change.
    pub next: Sequence,
    /// The change log's clock: no change so far has a later timestamp, and no later write gets an earlier one.
    pub clock_ms: u64,
}

impl ChangeLog {
    /// Whether the partition ever had a change consumer. Otherwise its change log's metadata is not stored.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.taps.revision > 0
    }

    /// The first sequence number that the change log retains for a stream or backup.
    #[must_use]
    pub fn kept(&self, tap: TapId) -> Option<Sequence> {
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

    pub(super) fn needed(&self) -> Sequence {
        self.shards
            .iter()
            .map(|shard| shard.kept)
            .min()
            .unwrap_or(self.next)
    }

    /// Sets the streams and backups that read the change log, and opens or closes their shards at the next sequence number.
    pub(super) fn set_taps(&mut self, taps: Taps, own: SourceId) {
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
    pub(super) fn close_all(&mut self) -> Vec<Shard> {
        let open = self.shards.iter_mut().filter(|shard| shard.last.is_none());
        open.map(|shard| {
            shard.last = Some(self.next);
            *shard
        })
        .collect()
    }

    pub(super) fn open(&mut self, tap: TapId, own: SourceId, parent: Option<ShardId>) {
        let id = ShardId {
            opened_ms: self
                .clock_ms
                .max(parent.map_or(0, |parent| parent.opened_ms + 1)),
            partition: own.partition,
            generation: own.generation,
        };
        self.shards.push(Shard {
            tap,
            id,
            parent,
            first: self.next,
            kept: self.next,
            last: None,
        });
    }

    pub(super) fn release(&mut self, tap: TapId, before: Sequence) {
        for shard in self.shards.iter_mut().filter(|shard| shard.tap == tap) {
            shard.kept = shard.kept.max(before.min(self.next));
        }
        self.shards
            .retain(|shard| shard.last.is_none_or(|last| shard.kept <= last));
    }
}
