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

/// Identifies a change consumer within its table by its creation time in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TapId(pub u64);

/// A consumer of a table's changes: a stream or a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tap {
    /// The consumer's id.
    pub id: TapId,
    /// Whether the consumer receives further changes. A closed one keeps those that it has.
    pub is_open: bool,
    /// Whether the consumer needs the item's image before each change.
    pub old_images: bool,
    /// Whether the consumer needs the item's image after each change.
    pub new_images: bool,
}

/// All change consumers of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taps {
    /// Incremented with each change of the list, so that a delayed older update is ignored.
    pub revision: u64,
    /// The consumers: streams and backups.
    pub list: Vec<Tap>,
}

/// Identifies a stream shard. A parent's id sorts before its children's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ShardId {
    /// When the stream shard was opened.
    pub opened_ms: u64,
    /// The partition that has its changes.
    pub partition: PartitionId,
    /// The number of splits that the partition had undergone.
    pub generation: u32,
}

/// A stream shard: one consumer's changes from one partition, between two splits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The change consumer that owns the shard.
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
    /// The log's consumers.
    pub taps: Taps,
    /// The consumers' stream shards, oldest first.
    pub shards: Vec<Shard>,
    /// The oldest row that is stored.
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

    /// The first sequence number retained for a consumer.
    #[must_use]
    pub fn kept(&self, tap: TapId) -> Option<Sequence> {
        self.shards
            .iter()
            .find(|shard| shard.tap == tap)
            .map(|shard| shard.kept)
    }

    /// Whether rows are stored that no change consumer needs.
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

    /// Sets the change consumers, and opens or closes their shards at the next sequence number.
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
