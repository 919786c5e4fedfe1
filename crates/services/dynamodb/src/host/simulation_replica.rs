//! A standalone replica for simulations, with the real state machine and write path but no node or catalog. The simulation
//! decides placement.

use std::sync::Arc;

use tokio::sync::{Notify, mpsc};

use quorate_consensus::{DurableStateMachine, HostedGroupHandle};
use quorate_dynamo_lang::Item;
use quorate_dynamo_store::{
    NodePartitionStore, Partition, PartitionId, PartitionRaftLogEntry, PartitionSplitPoint, WriteOp,
};

use crate::host::replica::PartitionReplica;
use crate::host::state_machine::{AppliedSplit, PartitionStateMachine, StateMachineListeners};
use crate::messages::{
    PartitionResponse, PartitionRpcOperation, ReadConsistency, ReplicaRequestError, WriteRejection,
};
use crate::model::PartitionNumber;

/// A partition's state machine, which reports the splits that it applies.
#[must_use]
pub fn machine(
    partition: Partition,
    store: NodePartitionStore,
    splits: mpsc::UnboundedSender<AppliedSplit>,
) -> Arc<dyn DurableStateMachine> {
    let work = Arc::new(Notify::new());
    let wakeups = StateMachineListeners { splits, work };
    Arc::new(PartitionStateMachine::new(partition, store, wakeups))
}

/// Why a replica did not do what it was asked for. Only after `Unknown` may it have been done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SimulatedReplicaError {
    /// This replica is not the partition's leader.
    NotLeader,
    /// The key is in another partition.
    Elsewhere,
    /// The request was certainly not executed.
    Unavailable(String),
    /// The outcome is unknown.
    Unknown(String),
}

impl From<ReplicaRequestError> for SimulatedReplicaError {
    fn from(refusal: ReplicaRequestError) -> SimulatedReplicaError {
        match refusal {
            ReplicaRequestError::NotLeader(_) => SimulatedReplicaError::NotLeader,
            ReplicaRequestError::Elsewhere => SimulatedReplicaError::Elsewhere,
            ReplicaRequestError::Invalid(why) | ReplicaRequestError::Unavailable(why) => {
                SimulatedReplicaError::Unavailable(why)
            }
            ReplicaRequestError::Unknown(why) => SimulatedReplicaError::Unknown(why),
        }
    }
}

/// The outcome of a write.
#[derive(Debug, Clone, PartialEq)]
pub enum SimulatedWriteOutcome {
    /// The write was applied.
    Done,
    /// The condition does not hold for the stored item.
    ConditionFailed(Option<Item>),
}

/// A running replica without a node or catalog, for simulations.
#[derive(Clone)]
pub struct SimulationReplica {
    replica: Arc<PartitionReplica>,
}

impl SimulationReplica {
    /// Wraps a partition whose Raft group is already running.
    #[must_use]
    pub fn new(
        number: PartitionNumber,
        partition: Partition,
        group: HostedGroupHandle,
    ) -> SimulationReplica {
        // Pass false for whether the replica joined its group late. That flag affects only eventually consistent reads, which are
        // not simulated.
        let replica = Arc::new(PartitionReplica::new(number, partition, group, false));
        SimulationReplica { replica }
    }

    /// The replica's Raft group.
    #[must_use]
    pub fn group(&self) -> &HostedGroupHandle {
        &self.replica.group
    }

    /// The replica's partition store.
    #[must_use]
    pub fn partition(&self) -> &Partition {
        &self.replica.partition
    }

    /// The item of a key, as a strong read.
    ///
    /// # Errors
    /// If the replica refuses the read.
    pub async fn get(&self, key: Item) -> Result<Option<Item>, SimulatedReplicaError> {
        let get = PartitionRpcOperation::Get {
            key,
            projection: None,
            freshness: ReadConsistency::Strong,
        };
        match self.replica.answer(get).await? {
            PartitionResponse::Item { item, .. } => {
                let item = item.map(|item| item.decode()).transpose();
                item.map_err(|e| SimulatedReplicaError::Unavailable(e.to_string()))
            }
            other => Err(SimulatedReplicaError::Unavailable(format!("{other:?}"))),
        }
    }

    /// Writes one item through the partition's Raft group.
    ///
    /// # Errors
    /// If the replica refuses the write, or the outcome is unknown.
    pub async fn write(
        &self,
        write: WriteOp,
    ) -> Result<SimulatedWriteOutcome, SimulatedReplicaError> {
        let write = PartitionRpcOperation::Write {
            write: Box::new(write),
            images: true,
        };
        match self.replica.answer(write).await? {
            PartitionResponse::Wrote(_) => Ok(SimulatedWriteOutcome::Done),
            PartitionResponse::NotWritten(WriteRejection::ConditionFailed { old }) => {
                Ok(SimulatedWriteOutcome::ConditionFailed(old))
            }
            other => Err(SimulatedReplicaError::Unavailable(format!("{other:?}"))),
        }
    }

    /// Where the leader would split the partition.
    ///
    /// # Errors
    /// If the replica refuses the request.
    pub async fn plan_split(&self) -> Result<Option<PartitionSplitPoint>, SimulatedReplicaError> {
        self.replica.leader_term().await?;
        let planned = self.replica.partition.plan_split();
        planned.map_err(|e| SimulatedReplicaError::Unavailable(e.to_string()))
    }

    /// Splits the partition at the hash position in `plan`. Does nothing if its range already ends before that position.
    ///
    /// # Errors
    /// If the split was refused, or its outcome is unknown.
    pub async fn split(
        &self,
        plan: PartitionSplitPoint,
        right: PartitionNumber,
    ) -> Result<(), SimulatedReplicaError> {
        self.replica.leader_term().await?;
        let is_split = || self.replica.partition.spec().range.last < plan.at;
        if is_split() {
            return Ok(());
        }
        let split = PartitionRaftLogEntry::Split {
            at: plan.at,
            right: PartitionId(right.0),
            right_items: plan.right_items,
            right_bytes: plan.right_bytes,
        };
        self.replica.command(&split).await?;
        if is_split() {
            return Ok(());
        }
        Err(SimulatedReplicaError::Unavailable(String::from(
            "it is not split",
        )))
    }
}
