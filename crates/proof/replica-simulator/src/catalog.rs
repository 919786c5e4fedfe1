//! A model catalog of partitions and their placement. It never fails, and is never stale.

use std::collections::{BTreeMap, BTreeSet};

use quorate_dynamo_lang::{KeySchema, ScalarType};
use quorate_dynamo_store::{
    HashRange, PartitionOwnerKind, PartitionSpec, PartitionSplitPoint, StoredTableId,
};

/// A partition's record in the simulated catalog: its hash range and the nodes of its replicas.
#[derive(Debug, Clone)]
pub(crate) struct PartitionPlacement {
    pub(crate) range: HashRange,
    /// The last hash position of the partition's original range, before any split.
    pub(crate) began_with_last: u64,
    pub(crate) voters: BTreeSet<usize>,
    /// The nodes that hold a replica: the current voters, and any node that is being added.
    pub(crate) placed: BTreeSet<usize>,
    /// Nodes that were removed as the partition's Raft voters. Their votes and logs are gone.
    pub(crate) removed: BTreeSet<usize>,
    /// The nodes that have held a replica of this partition ever since it was created.
    pub(crate) founders: BTreeSet<usize>,
    pub(crate) first_voters: BTreeSet<usize>,
    pub(crate) preferred: usize,
    pub(crate) split_off: Option<u64>,
    /// A split of this partition that the controller has decided, but that not all replicas have applied yet.
    pub(crate) splitting: Option<(PartitionSplitPoint, u64)>,
    /// Whether a change of the partition's Raft voters is in progress.
    pub(crate) changing: bool,
}

/// The simulated catalog: the records of all partitions.
#[derive(Debug, Default)]
pub(crate) struct SimulatedCatalog {
    pub(crate) partitions: BTreeMap<u64, PartitionPlacement>,
    last_number: u64,
}

/// The specification of a partition of the simulated table.
pub(crate) fn spec(range: HashRange) -> PartitionSpec {
    PartitionSpec {
        table: StoredTableId(1),
        range,
        schema: KeySchema::of(("pk", ScalarType::S), None),
        local_indexes: Vec::new(),
        global_indexes: Vec::new(),
        ttl_attribute: None,
        kind: PartitionOwnerKind::Base,
    }
}

impl SimulatedCatalog {
    pub(crate) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Creates a partition that covers the whole hash range, on these nodes.
    pub(crate) fn create(&mut self, nodes: BTreeSet<usize>, preferred: usize) {
        let number = self.next_number();
        let placement = PartitionPlacement {
            range: HashRange::ALL,
            began_with_last: u64::MAX,
            placed: nodes.clone(),
            founders: nodes.clone(),
            first_voters: nodes.clone(),
            voters: nodes,
            preferred,
            removed: BTreeSet::new(),
            split_off: None,
            splitting: None,
            changing: false,
        };
        self.partitions.insert(number, placement);
    }

    /// The partition that owns a hash position.
    pub(crate) fn locate(&self, position: u64) -> Option<(u64, &PartitionPlacement)> {
        let mut all = self.partitions.iter();
        all.find(|(_, p)| p.range.contains(position))
            .map(|(number, placement)| (*number, placement))
    }

    /// Whether a partition, or the new half of a pending split, is placed on this node.
    pub(crate) fn places(&self, number: u64, node: usize) -> bool {
        self.partitions.iter().any(|(of, placement)| {
            let is_right = placement
                .splitting
                .is_some_and(|(_, right)| right == number);
            (*of == number || is_right) && placement.placed.contains(&node)
        })
    }

    /// Records a finished partition split, giving each half its own catalog record.
    pub(crate) fn publish(&mut self, left: u64, led_by: usize) {
        let Some(record) = self.partitions.get_mut(&left) else {
            return;
        };
        let Some((plan, right)) = record.splitting.take() else {
            return;
        };
        let born = PartitionPlacement {
            range: HashRange {
                first: plan.at,
                last: record.range.last,
            },
            began_with_last: record.range.last,
            placed: record.placed.clone(),
            founders: record.voters.clone(),
            first_voters: record.voters.clone(),
            voters: record.voters.clone(),
            preferred: led_by,
            removed: BTreeSet::new(),
            split_off: Some(left),
            splitting: None,
            changing: false,
        };
        record.range.last = plan.at - 1;
        self.partitions.insert(right, born);
    }

    /// The nodes that may replace one of a partition's Raft voters. Excludes a node that holds another part of the partition's
    /// original hash range, which would overlap. Also excludes one that was removed, since its vote and its log are gone: a voter
    /// that has not heard of the change still counts it, and the two could elect a leader that lacks what was committed since.
    pub(crate) fn spare(&self, number: u64, nodes: usize) -> Vec<usize> {
        let Some(own) = self.partitions.get(&number) else {
            return Vec::new();
        };
        let holds = |node: &usize| {
            let mut others = self.partitions.iter();
            own.range.last != own.began_with_last
                && others.any(|(of, other)| *of != number && other.placed.contains(node))
        };
        (0..nodes)
            .filter(|node| !own.placed.contains(node) && !own.removed.contains(node))
            .filter(|node| !holds(node))
            .collect()
    }

    /// Whether no split or membership change is in progress.
    pub(crate) fn is_settled(&self) -> bool {
        let settled = |p: &PartitionPlacement| p.splitting.is_none() && !p.changing;
        self.partitions.values().all(settled)
    }
}
