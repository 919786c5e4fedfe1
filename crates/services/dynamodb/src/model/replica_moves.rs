//! Replica moves between nodes, and the ids of nodes' data folders.
//!
//! ```text
//! a node stays away:                 moving{leaves, joins, Joining} --newcomer is a voter--> no move, other replicas
//! a node comes back with nothing:    moving{leaves = joins, Leaving} --it is no voter--> Joining --it is one--> no move
//! ```
//!
//! Invariant: a replica whose log is lost does not run before a quorum of the others has agreed that it is no voter: it has
//! forgotten what it voted for and acknowledged (Ongaro's thesis, 3.8, rests on that not being forgotten).

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;
use quorate_control::Record;

/// The random id of a node's data folder, chosen at its creation. It distinguishes a lost folder from its replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DataFolderId(pub u64);

impl DataFolderId {
    /// A placeholder for the data folder id of a node that was declared lost, until it returns with a new folder.
    pub const LOST: DataFolderId = DataFolderId(0);
}

/// A node's catalog record for DynamoDB: the id of its data folder, and the features that it supports. Its catalog id is the
/// node's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DynamoDbNodeRecord {
    /// The data folder's id.
    pub home: DataFolderId,
    /// Whether the node has an archive, the object storage that backups need.
    #[serde(default)]
    pub has_archive: bool,
    /// The newest item storage format that the node reads; 0 for releases that do not report it.
    #[serde(default)]
    pub items_format: u32,
    /// Whether the node supports bulk-loading partitions.
    #[serde(default)]
    pub takes_seeds: bool,
}

impl Record for DynamoDbNodeRecord {
    const TABLE: &'static str = "dynamodb/home";
    const VERSION: u32 = 1;
}

/// The stage of a replica move.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaMoveStage {
    /// The first stage of a replica move whose destination node has lost its disk: the source and the destination are both removed
    /// from the Raft voters. The destination may be a voter from before the loss, and must not vote again without its log.
    Leaving,
    /// The new replica becomes a Raft voter in place of the old one.
    Joining,
}

/// A move of a partition's replica to another node, or its rebuild in place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaMove {
    /// The node from which the replica is moved.
    pub leaves: NodeId,
    /// The node to which the replica is moved. It equals the source node when a replica that lost its data is rebuilt in place.
    pub joins: NodeId,
    /// The id of the data folder in which the new replica is created.
    pub home: DataFolderId,
    /// The stage that the replica's move has reached.
    pub stage: ReplicaMoveStage,
}

/// A node's role in a partition's Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaStartMode {
    /// The node has no replica of the partition.
    None,
    /// The node runs one of the group's initial replicas.
    Founds,
    /// The node runs a replica that joined the Raft group after its creation, and gets its initial state from another replica.
    Joins,
    /// The node has lost its replica's data. It must not run the replica until the Raft group has removed it from the voters.
    Waits,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{HashRange, IndexNumber, PartitionRecord, PartitionState, TableNumber};

    fn node(name: &str) -> NodeId {
        format!("us-east-1{name}").parse().unwrap()
    }

    fn nodes(names: &[&str]) -> Vec<NodeId> {
        names.iter().map(|name| node(name)).collect()
    }

    fn record(moving: Option<ReplicaMove>) -> PartitionRecord {
        let replicas = nodes(&["a-1", "b-1", "c-1"]);
        PartitionRecord {
            table_name: String::from("t"),
            table: TableNumber(1),
            index: IndexNumber::TABLE,
            range: HashRange::ALL,
            preferred: replicas[2].clone(),
            homes: replicas
                .iter()
                .cloned()
                .zip((1..).map(DataFolderId))
                .collect(),
            replicas,
            state: PartitionState::Serving,
            split_off: None,
            successors: Vec::new(),
            stored_under: None,
            began_with: None,
            backfilled: Default::default(),
            founders: Vec::new(),
            joined: Default::default(),
            moving,
        }
    }

    fn moving(
        leaves: &str,
        joins: &str,
        home: u64,
        stage: ReplicaMoveStage,
    ) -> Option<ReplicaMove> {
        Some(ReplicaMove {
            leaves: node(leaves),
            joins: node(joins),
            home: DataFolderId(home),
            stage,
        })
    }

    #[test]
    fn a_replica_moves_to_another_node_in_one_step() {
        let moves = record(moving("c-1", "c-2", 7, ReplicaMoveStage::Joining));
        assert_eq!(moves.wanted(), nodes(&["a-1", "b-1", "c-2"]));
        let roles = |of: &PartitionRecord| {
            ["a-1", "c-1", "c-2"].map(|n| {
                let home = [("a-1", 1), ("c-1", 3), ("c-2", 7)];
                let home = home.iter().find(|(name, _)| *name == n).unwrap().1;
                of.role_of(&node(n), DataFolderId(home))
            })
        };
        use ReplicaStartMode::{Founds, Joins, None as Nothing, Waits};
        assert_eq!(roles(&moves), [Founds, Founds, Joins]);
        assert_eq!(moves.role_of(&node("c-2"), DataFolderId(8)), Waits);
        let done = moves.moved_on().unwrap();
        assert_eq!(roles(&done), [Founds, Nothing, Joins]);
        assert_eq!(done.replicas, nodes(&["a-1", "b-1", "c-2"]));
        assert_eq!(done.founders(), nodes(&["a-1", "b-1", "c-1"]));
        assert_eq!(done.preferred, node("c-2"));
        assert_eq!(done.moved_on(), None);
    }

    #[test]
    fn a_replica_that_lost_its_log_leaves_before_it_joins() {
        use ReplicaStartMode::{Joins, Waits};
        assert_eq!(record(None).role_of(&node("c-1"), DataFolderId(9)), Waits);
        let leaves = record(moving("c-1", "c-1", 9, ReplicaMoveStage::Leaving));
        assert_eq!(leaves.wanted(), nodes(&["a-1", "b-1"]));
        assert_eq!(leaves.role_of(&node("c-1"), DataFolderId(9)), Waits);
        let joins = leaves.moved_on().unwrap();
        assert_eq!(joins.wanted(), nodes(&["a-1", "b-1", "c-1"]));
        assert_eq!(joins.role_of(&node("c-1"), DataFolderId(9)), Joins);
        assert_eq!(joins.role_of(&node("c-1"), DataFolderId(10)), Waits);
        let done = joins.moved_on().unwrap();
        assert_eq!(done.replicas, record(None).replicas);
        assert_eq!(done.role_of(&node("c-1"), DataFolderId(9)), Joins);
        assert_eq!(done.role_of(&node("c-1"), DataFolderId(3)), Waits);
    }

    #[test]
    fn a_newcomer_that_lost_its_log_is_left_out_too() {
        let leaves = record(moving("c-1", "c-2", 9, ReplicaMoveStage::Leaving));
        assert_eq!(leaves.wanted(), nodes(&["a-1", "b-1"]));
    }

    #[test]
    fn records_without_moves_are_read_as_they_were() {
        let mut json = serde_json::to_value(record(None)).unwrap();
        for later in ["homes", "founders", "joined", "moving"] {
            json.as_object_mut().unwrap().remove(later);
        }
        let read: PartitionRecord = serde_json::from_value(json).unwrap();
        assert_eq!(
            read.role_of(&node("a-1"), DataFolderId(5)),
            ReplicaStartMode::Founds
        );
    }
}
