//! Who taps a partition's changes, and which of them belong to whom. Pure.

use serde::{Deserialize, Serialize};

use crate::spec::{PartitionId, SourceId};

/// A place in the changes of one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sequence(pub u64);

impl Sequence {
    /// The place behind this one.
    #[must_use]
    pub fn next(self) -> Sequence {
        Sequence(self.0.saturating_add(1))
    }
}

/// Names a tap within its table: the millisecond at which it was asked for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TapId(pub u64);

/// A reader of changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tap {
    /// Which.
    pub id: TapId,
    /// Whether it takes further changes. A tap that was closed keeps those that it has.
    pub is_open: bool,
    /// Whether it needs items as they were.
    pub old_images: bool,
    /// Whether it needs items as they become.
    pub new_images: bool,
}

/// All taps of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taps {
    /// Raised with each change of the list, so that a late word of an older one does nothing.
    pub revision: u64,
    /// The taps.
    pub list: Vec<Tap>,
}

/// Names a shard. A parent's comes before its children's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ShardId {
    /// When it began.
    pub opened_ms: u64,
    /// The partition that has its changes.
    pub partition: PartitionId,
    /// How often that had been split.
    pub generation: u32,
}

/// The changes that one tap has of a partition between two splits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// Whose.
    pub tap: TapId,
    /// Which.
    pub id: ShardId,
    /// The shard that had its items before.
    pub parent: Option<ShardId>,
    /// Where it begins.
    pub first: Sequence,
    /// From where on its tap has not released it.
    pub kept: Sequence,
    /// Where it ends; none while it is open.
    pub last: Option<Sequence>,
}

/// What a partition knows of its changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeLog {
    /// Its taps.
    pub taps: Taps,
    /// Their shards, oldest first.
    pub shards: Vec<Shard>,
    /// The oldest row that is stored.
    pub(crate) first: Sequence,
    /// Where the next change goes.
    pub next: Sequence,
    /// No stamp so far is above this, and no later write has one below it.
    pub clock_ms: u64,
}

impl ChangeLog {
    /// Whether the partition was ever told of a tap. Otherwise nothing of this is stored.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.taps.revision > 0
    }

    /// From where on a tap has changes here.
    #[must_use]
    pub fn kept(&self, tap: TapId) -> Option<Sequence> {
        self.shards
            .iter()
            .find(|shard| shard.tap == tap)
            .map(|shard| shard.kept)
    }

    /// Whether rows are stored that no tap needs.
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

    /// Opens and closes shards at the next row.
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

    /// Closes the open shards at the next row, and returns them.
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
