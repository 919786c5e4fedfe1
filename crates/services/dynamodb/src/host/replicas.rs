//! The replicas that run on a node, by partition.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, RwLock};

use quorate_base::NodeId;
use quorate_consensus::{VoterId, voter_id};

use crate::host::replica::PartitionReplica;
use crate::model::PartitionNumber;

#[derive(Default)]
pub(crate) struct RunningReplicas {
    running: RwLock<HashMap<PartitionNumber, Arc<PartitionReplica>>>,
    /// For each split in progress of a partition that this node leads: the node that should lead the new partition.
    successors: Mutex<HashMap<PartitionNumber, VoterId>>,
}

impl RunningReplicas {
    /// This node's replica of the DynamoDB partition `number`, if it is running.
    pub(crate) fn get(&self, number: PartitionNumber) -> Option<Arc<PartitionReplica>> {
        let running = self.running.read().expect("no holder panics");
        running.get(&number).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<PartitionReplica>> {
        let running = self.running.read().expect("no holder panics");
        running.values().cloned().collect()
    }

    pub(crate) fn insert(&self, replica: PartitionReplica) {
        let mut running = self.running.write().expect("no holder panics");
        running.insert(replica.number, Arc::new(replica));
    }

    pub(crate) fn forget(&self, number: PartitionNumber) {
        let mut running = self.running.write().expect("no holder panics");
        running.remove(&number);
    }

    /// Records the node that should lead the new (right) partition of an upcoming split.
    pub(crate) fn note_successor(&self, right: PartitionNumber, successor: Option<&NodeId>) {
        let mut successors = self.successors.lock().expect("no holder panics");
        match successor {
            Some(successor) => successors.insert(right, voter_id(successor)),
            None => successors.remove(&right),
        };
    }

    /// Takes the node that should lead the new partition of a split, once that partition exists.
    pub(crate) fn take_successor(&self, right: PartitionNumber) -> Option<VoterId> {
        self.successors
            .lock()
            .expect("no holder panics")
            .remove(&right)
    }
}
