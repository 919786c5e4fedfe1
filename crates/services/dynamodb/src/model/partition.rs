//! A partition: a range of a table's hash space and the nodes that hold it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;
use quorate_control::Record;

use crate::model::ids::{IndexNumber, PartitionNumber, TableNumber};
use crate::model::replica_moves::{DataFolderId, ReplicaMove, ReplicaMoveStage, ReplicaStartMode};

/// Hash positions from `first` to `last`, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HashRange {
    /// The lowest position.
    pub first: u64,
    /// The highest position.
    pub last: u64,
}

impl HashRange {
    /// The whole hash space.
    pub const ALL: HashRange = HashRange {
        first: 0,
        last: u64::MAX,
    };

    /// Whether the position lies in the range.
    #[must_use]
    pub fn contains(&self, position: u64) -> bool {
        (self.first..=self.last).contains(&position)
    }

    /// Range number `at` of the hash space divided into `count` ranges; none if `at` is out of bounds.
    #[must_use]
    pub fn piece(at: u32, count: u32) -> Option<HashRange> {
        let at = u128::from(at);
        let count = u128::from(count);
        if at >= count {
            return None;
        }
        let edge = |at: u128| at * (u128::from(u64::MAX) + 1) / count;
        Some(HashRange {
            first: u64::try_from(edge(at)).expect("below the end"),
            last: u64::try_from(edge(at + 1) - 1).expect("below the end"),
        })
    }

    /// Divides the hash space into `count` ranges of about the same size.
    #[must_use]
    pub fn cut(count: u32) -> Vec<HashRange> {
        let count = count.max(1);
        (0..count)
            .filter_map(|at| HashRange::piece(at, count))
            .collect()
    }
}

/// A partition's lifecycle state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionState {
    /// The partition is assigned to nodes, but its leader has not yet reported that it serves.
    Creating,
    /// The partition's leader serves requests.
    Serving,
    /// The partition is being split: the hash positions from `at` on go to the new partition `right`.
    Splitting {
        /// The first hash position of the new partition that the split creates.
        at: u64,
        /// The number of the new partition, which has no catalog record until the split is done.
        right: PartitionNumber,
    },
}

/// A partition's catalog record: its hash range and its replicas' nodes. Its id is the partition's number in hexadecimal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionRecord {
    /// The table's name.
    pub table_name: String,
    /// The table's number.
    pub table: TableNumber,
    /// The global index that it belongs to, or `IndexNumber::TABLE`.
    pub index: IndexNumber,
    /// The partition's hash range.
    pub range: HashRange,
    /// The nodes of the partition's replicas, in different zones if there are enough zones.
    pub replicas: Vec<NodeId>,
    /// The node whose replica should be the partition's first leader.
    pub preferred: NodeId,
    /// The partition's lifecycle state.
    pub state: PartitionState,
    /// The partition that this one was split from, or that this one replaced in a bulk load. The nodes of that partition create
    /// this one. None for a partition that began empty.
    pub split_off: Option<PartitionNumber>,
    /// The partition's initial hash range, if it has split since. A replica that replays the whole log starts with that range.
    #[serde(default)]
    pub began_with: Option<HashRange>,
    /// The GSIs whose backfill from this partition is complete.
    #[serde(default)]
    pub backfilled: BTreeSet<IndexNumber>,
    /// For each node, the id of the data folder in which its replica was created. A node whose folder has another id has lost the
    /// data, and must rebuild its replica.
    #[serde(default)]
    pub homes: BTreeMap<NodeId, DataFolderId>,
    /// The partition's initial replicas, if they have changed since.
    #[serde(default)]
    pub founders: Vec<NodeId>,
    /// The nodes whose replicas joined the partition after its creation, and started from another replica's snapshot.
    #[serde(default)]
    pub joined: BTreeSet<NodeId>,
    /// The replica move in progress, if any.
    #[serde(default)]
    pub moving: Option<ReplicaMove>,
    /// The new partitions that a bulk load is creating on this partition's nodes. They replace this partition once they are loaded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub successors: Vec<PartitionNumber>,
    /// For a GSI that was bulk-loaded into an existing table: the number that its rows are stored under, in place of the table's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_under: Option<TableNumber>,
}

impl PartitionRecord {
    /// The partition's initial replicas.
    #[must_use]
    pub fn founders(&self) -> &[NodeId] {
        if self.founders.is_empty() {
            &self.replicas
        } else {
            &self.founders
        }
    }

    /// The nodes that should currently be the voters of the partition's Raft group. During a replica move, that depends on the
    /// move's stage.
    #[must_use]
    pub fn wanted(&self) -> Vec<NodeId> {
        let Some(moving) = &self.moving else {
            return self.replicas.clone();
        };
        let mut wanted = self.replicas.clone();
        match moving.stage {
            ReplicaMoveStage::Leaving => {
                wanted.retain(|n| *n != moving.leaves && *n != moving.joins)
            }
            ReplicaMoveStage::Joining => {
                wanted.retain(|n| *n != moving.leaves);
                if !wanted.contains(&moving.joins) {
                    wanted.push(moving.joins.clone());
                }
            }
        }
        wanted.sort();
        wanted
    }

    /// Whether the node has a replica of this partition, or is to get one.
    #[must_use]
    pub fn places(&self, node: &NodeId) -> bool {
        self.replicas.contains(node) || self.moving.as_ref().is_some_and(|m| m.joins == *node)
    }

    /// The partitions that a split or a bulk load is creating on this partition's nodes, and that have no record yet.
    pub(crate) fn pending_children(&self) -> impl Iterator<Item = PartitionNumber> {
        let right = match self.state {
            PartitionState::Splitting { right, .. } => Some(right),
            PartitionState::Creating | PartitionState::Serving => None,
        };
        self.successors.iter().copied().chain(right)
    }

    /// The role that this node's replica has in the partition's Raft group, given that the node's data folder has the id `home`.
    #[must_use]
    pub fn role_of(&self, node: &NodeId, home: DataFolderId) -> ReplicaStartMode {
        if let Some(moving) = self.moving.as_ref().filter(|m| m.joins == *node) {
            let now = moving.stage == ReplicaMoveStage::Joining && moving.home == home;
            return if now {
                ReplicaStartMode::Joins
            } else {
                ReplicaStartMode::Waits
            };
        }
        if !self.replicas.contains(node) {
            return ReplicaStartMode::None;
        }
        match self.homes.get(node) {
            Some(known) if *known != home => ReplicaStartMode::Waits,
            _ if self.joined.contains(node) => ReplicaStartMode::Joins,
            _ => ReplicaStartMode::Founds,
        }
    }

    /// Returns the partition's record with its replica move advanced past the current stage. None if no replica is being moved.
    #[must_use]
    pub fn moved_on(&self) -> Option<PartitionRecord> {
        let moving = self.moving.as_ref()?;
        let mut next = self.clone();
        if moving.stage == ReplicaMoveStage::Leaving {
            next.moving = Some(ReplicaMove {
                stage: ReplicaMoveStage::Joining,
                ..moving.clone()
            });
            return Some(next);
        }
        next.moving = None;
        next.founders = self.founders().to_vec();
        next.replicas = self.wanted();
        next.homes.remove(&moving.leaves);
        next.joined.remove(&moving.leaves);
        next.homes.insert(moving.joins.clone(), moving.home);
        next.joined.insert(moving.joins.clone());
        if next.preferred == moving.leaves {
            next.preferred = moving.joins.clone();
        }
        Some(next)
    }
}

impl Record for PartitionRecord {
    const TABLE: &'static str = "dynamodb/partition";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        vec![&self.table_name]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_ranges_touch_and_cover_everything() {
        for count in [1, 2, 3, 7, 64, 1000] {
            let ranges = HashRange::cut(count);
            assert_eq!(ranges.len(), count as usize);
            assert_eq!(ranges.first().unwrap().first, 0);
            assert_eq!(ranges.last().unwrap().last, u64::MAX);
            for pair in ranges.windows(2) {
                assert_eq!(pair[0].last + 1, pair[1].first);
            }
        }
    }
}
