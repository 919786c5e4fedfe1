//! Chooses a new node for a replica whose node stays down, or has lost its data. Pure.
//!
//! Invariants
//! - A partition has one replica move at a time, none while it splits, and none unless its other replicas have a quorum.
//! - A replica goes to another node of its zone; where that has none, to a zone that holds no other replica. Where there is
//!   neither it stays where it is, and the partition has a replica less until the node is back.

use std::collections::BTreeMap;

use quorate_base::NodeId;

use crate::controller::placement::ReplicaPlacer;
use crate::model::{DataFolderId, PartitionRecord, PartitionState, ReplicaMove, ReplicaMoveStage};

/// The most concurrent replica moves in a region. Each copies a partition over the network.
pub(crate) const MOVES_MAX: usize = 16;

/// A node's liveness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeLiveness {
    /// The node is up: it renews its lease with the catalog's leader.
    Here,
    /// The node has stopped renewing its lease with the catalog's leader, and may come back.
    Away,
    /// The node has been down for so long that its replicas are rebuilt on other nodes.
    Gone,
}

/// The DynamoDB controller's view of a registered node: its liveness and its data folder's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservedNode {
    /// Whether the node is up, temporarily unreachable, or down for so long that its replicas are rebuilt.
    pub presence: NodeLiveness,
    /// The id of the node's data folder, which changes when its data is lost; none until the node has reported one.
    pub home: Option<DataFolderId>,
}

/// All registered nodes.
pub type ObservedNodes = BTreeMap<NodeId, ObservedNode>;

/// Decides a partition's next replica move: none for no change, `Some(None)` to abandon the move in progress. `may_begin` says
/// whether a new move may start.
#[must_use]
pub fn decide_move(
    record: &PartitionRecord,
    nodes: &ObservedNodes,
    placement: &mut ReplicaPlacer,
    may_begin: bool,
) -> Option<Option<ReplicaMove>> {
    if record.state != PartitionState::Serving {
        return None;
    }
    let view = ReplicaReplacementInputs { record, nodes };
    let decided = match &record.moving {
        Some(moving) => view.amend(moving, placement),
        None if may_begin => {
            let mut replicas = record.replicas.iter();
            let begun = replicas.find_map(|node| view.begin(node, placement));
            begun.map(Some)
        }
        None => None,
    };
    if let Some(Some(moving)) = &decided {
        placement.count_newcomer(&moving.joins);
    }
    decided
}

struct ReplicaReplacementInputs<'a> {
    record: &'a PartitionRecord,
    nodes: &'a ObservedNodes,
}

impl ReplicaReplacementInputs<'_> {
    fn presence(&self, node: &NodeId) -> NodeLiveness {
        self.nodes
            .get(node)
            .map_or(NodeLiveness::Gone, |n| n.presence)
    }

    /// The data folder id of a live node.
    fn home(&self, node: &NodeId) -> Option<DataFolderId> {
        let seen = self.nodes.get(node)?;
        seen.home.filter(|_| seen.presence == NodeLiveness::Here)
    }

    /// Whether the replica on this node is usable: the node is up and still has its data.
    fn is_healthy(&self, node: &NodeId) -> bool {
        let known = self.record.homes.get(node);
        let home = self.home(node);
        home.is_some() && known.is_none_or(|known| home == Some(*known))
    }

    fn begin(&self, node: &NodeId, placement: &ReplicaPlacer) -> Option<ReplicaMove> {
        let others = self.record.replicas.iter().filter(|other| *other != node);
        let healthy = others.filter(|other| self.is_healthy(other)).count();
        // A replica move is a Raft membership change, so the partition's other replicas must form a quorum.
        if 2 * healthy <= self.record.replicas.len() {
            return None;
        }
        if self.presence(node) == NodeLiveness::Gone {
            return self.substitute(node, None, placement);
        }
        let home = self.home(node)?;
        let lost = self
            .record
            .homes
            .get(node)
            .is_some_and(|known| *known != home);
        lost.then(|| ReplicaMove {
            leaves: node.clone(),
            joins: node.clone(),
            home,
            stage: ReplicaMoveStage::Leaving,
        })
    }

    /// Revises a replica move whose target node is gone or has lost its data. Returns none for no change, and `Some(None)` to
    /// abandon the move.
    fn amend(
        &self,
        moving: &ReplicaMove,
        placement: &ReplicaPlacer,
    ) -> Option<Option<ReplicaMove>> {
        if self.presence(&moving.joins) == NodeLiveness::Gone {
            let returned = moving.leaves != moving.joins && self.is_healthy(&moving.leaves);
            if returned {
                return Some(None);
            }
            let other = self.substitute(&moving.leaves, Some(&moving.joins), placement);
            return other.map(Some);
        }
        let home = self.home(&moving.joins)?;
        // The node that is receiving the replica has lost its data. It may already have become a Raft voter, so it must be removed
        // from the group before it joins again.
        (home != moving.home).then(|| {
            Some(ReplicaMove {
                home,
                stage: ReplicaMoveStage::Leaving,
                ..moving.clone()
            })
        })
    }

    /// Chooses a replacement for the node `leaves`, to hold its replica of the partition.
    fn substitute(
        &self,
        leaves: &NodeId,
        but: Option<&NodeId>,
        placement: &ReplicaPlacer,
    ) -> Option<ReplicaMove> {
        let replicas = &self.record.replicas;
        let free = self.nodes.keys().filter(|node| {
            !replicas.contains(node) && Some(*node) != but && self.home(node).is_some()
        });
        let others = || replicas.iter().filter(|node| *node != leaves);
        let (own_zone, elsewhere): (Vec<_>, Vec<_>) =
            free.partition(|node| node.zone() == leaves.zone());
        let elsewhere = elsewhere
            .into_iter()
            .filter(|node| others().all(|other| other.zone() != node.zone()));
        let emptiest = |node: &&NodeId| (placement.replicas_on(node), (*node).clone());
        let joins = own_zone.into_iter().min_by_key(emptiest);
        let joins = joins.or_else(|| elsewhere.min_by_key(emptiest))?;
        Some(ReplicaMove {
            leaves: leaves.clone(),
            joins: joins.clone(),
            home: self.home(joins)?,
            stage: ReplicaMoveStage::Joining,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{HashRange, IndexNumber, PartitionNumber, TableNumber};
    use NodeLiveness::{Away, Gone, Here};

    fn node(name: &str) -> NodeId {
        format!("us-east-1{name}").parse().unwrap()
    }

    /// Builds test nodes from their names, liveness and data folder ids.
    fn nodes(seen: &[(&str, NodeLiveness, u64)]) -> ObservedNodes {
        let seen = seen.iter().map(|(name, presence, home)| {
            let presence = *presence;
            let home = Some(DataFolderId(*home));
            (node(name), ObservedNode { presence, home })
        });
        seen.collect()
    }

    fn record(moving: Option<ReplicaMove>) -> PartitionRecord {
        let replicas = vec![node("a-1"), node("b-1"), node("c-1")];
        PartitionRecord {
            table_name: String::from("t"),
            table: TableNumber(1),
            index: IndexNumber::TABLE,
            range: HashRange::ALL,
            preferred: replicas[0].clone(),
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

    fn to(leaves: &str, joins: &str, home: u64, stage: ReplicaMoveStage) -> Option<ReplicaMove> {
        Some(ReplicaMove {
            leaves: node(leaves),
            joins: node(joins),
            home: DataFolderId(home),
            stage,
        })
    }

    fn decide(
        record: &PartitionRecord,
        seen: &[(&str, NodeLiveness, u64)],
    ) -> Option<Option<ReplicaMove>> {
        decide_move(record, &nodes(seen), &mut ReplicaPlacer::default(), true)
    }

    const THREE: [(&str, NodeLiveness, u64); 3] =
        [("a-1", Here, 1), ("b-1", Here, 2), ("c-1", Here, 3)];

    /// The three default test nodes, with `changed` replacing the one of its name, followed by the nodes in `more`.
    fn with(
        changed: (&'static str, NodeLiveness, u64),
        more: &[(&'static str, NodeLiveness, u64)],
    ) -> Vec<(&'static str, NodeLiveness, u64)> {
        let same = THREE.iter().filter(|(name, ..)| *name != changed.0);
        same.chain([&changed]).chain(more).copied().collect()
    }

    #[test]
    fn a_replica_leaves_a_node_that_stays_away() {
        use ReplicaMoveStage::Joining;
        let gone = ("c-1", Gone, 3);
        let cases = [
            ("all are there", THREE.to_vec(), None),
            (
                "it may come back",
                with(("c-1", Away, 3), &[("c-2", Here, 9)]),
                None,
            ),
            (
                "to its zone",
                with(gone, &[("c-2", Here, 9), ("d-1", Here, 8)]),
                Some(to("c-1", "c-2", 9, Joining)),
            ),
            (
                "to a zone without a replica",
                with(gone, &[("a-2", Here, 9), ("d-1", Here, 8)]),
                Some(to("c-1", "d-1", 8, Joining)),
            ),
            (
                "nowhere",
                with(gone, &[("a-2", Here, 9), ("c-2", Away, 8)]),
                None,
            ),
        ];
        for (case, seen, expected) in cases {
            assert_eq!(decide(&record(None), &seen), expected, "{case}");
        }
    }

    #[test]
    fn nothing_moves_that_the_others_could_not_agree_on() {
        let seen = [
            ("a-1", Here, 1),
            ("b-1", Away, 2),
            ("c-1", Gone, 3),
            ("c-2", Here, 9),
        ];
        assert_eq!(decide(&record(None), &seen), None);
        let lost = [
            ("a-1", Here, 1),
            ("b-1", Here, 20),
            ("c-1", Gone, 3),
            ("c-2", Here, 9),
        ];
        assert_eq!(decide(&record(None), &lost), None, "two of three are lost");
    }

    #[test]
    fn a_partition_that_splits_or_is_made_is_left_alone() {
        let seen = with(("c-1", Gone, 3), &[("c-2", Here, 9)]);
        let right = PartitionNumber(9);
        for state in [
            PartitionState::Creating,
            PartitionState::Splitting { at: 7, right },
        ] {
            let record = PartitionRecord {
                state,
                ..record(None)
            };
            assert_eq!(decide(&record, &seen), None);
        }
        let none = decide_move(
            &record(None),
            &nodes(&seen),
            &mut ReplicaPlacer::default(),
            false,
        );
        assert_eq!(none, None, "enough moves are under way");
    }

    #[test]
    fn a_node_that_comes_back_with_nothing_is_refilled() {
        let seen = with(("b-1", Here, 77), &[]);
        let refill = to("b-1", "b-1", 77, ReplicaMoveStage::Leaving);
        assert_eq!(decide(&record(None), &seen), Some(refill));
        let away = with(("b-1", Away, 77), &[]);
        assert_eq!(decide(&record(None), &away), None);
    }

    #[test]
    fn a_move_follows_its_newcomer() {
        use ReplicaMoveStage::{Joining, Leaving};
        let moves = record(to("c-1", "c-2", 9, Joining));
        let gone = ("c-1", Gone, 3);
        let cases = [
            ("on its way", with(gone, &[("c-2", Here, 9)]), None),
            ("away for a while", with(gone, &[("c-2", Away, 9)]), None),
            (
                "wiped",
                with(gone, &[("c-2", Here, 10)]),
                Some(to("c-1", "c-2", 10, Leaving)),
            ),
            (
                "gone, and another is there",
                with(gone, &[("c-2", Gone, 9), ("c-3", Here, 8)]),
                Some(to("c-1", "c-3", 8, Joining)),
            ),
            (
                "gone, and nobody is there",
                with(gone, &[("c-2", Gone, 9)]),
                None,
            ),
            (
                "gone, and the first is back",
                with(("c-1", Here, 3), &[("c-2", Gone, 9)]),
                Some(None),
            ),
            (
                "gone, and the first is back with nothing",
                with(("c-1", Here, 30), &[("c-2", Gone, 9)]),
                None,
            ),
        ];
        for (case, seen, expected) in cases {
            assert_eq!(decide(&moves, &seen), expected, "{case}");
        }
        let refill = record(to("c-1", "c-1", 30, Leaving));
        let seen = with(("c-1", Gone, 30), &[("c-2", Here, 9)]);
        assert_eq!(decide(&refill, &seen), Some(to("c-1", "c-2", 9, Joining)));
    }

    #[test]
    fn replicas_of_a_lost_node_are_spread() {
        let seen = with(("c-1", Gone, 3), &[("c-2", Here, 8), ("c-3", Here, 9)]);
        let mut placement = ReplicaPlacer::new(&[node("c-2"), node("c-3")], []);
        let joins: Vec<_> = (0..4)
            .map(|_| decide_move(&record(None), &nodes(&seen), &mut placement, true))
            .map(|decided| decided.unwrap().unwrap().joins)
            .collect();
        assert_eq!(joins, ["c-2", "c-3", "c-2", "c-3"].map(node));
    }
}
