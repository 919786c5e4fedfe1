//! A standalone replica for simulations, with the real state machine and write path but no node or catalog. The simulation
//! decides placement.

use std::sync::Arc;

use tokio::sync::{Notify, mpsc};

use quorate_consensus::{DurableMachine, HostedGroup};
use quorate_dynamo_lang::Item;
use quorate_dynamo_store::{Effect, Partition, PartitionId, SplitPlan, Store, WriteOp};

use crate::host::machine::{PartitionMachine, SplitDone, Wakeups};
use crate::host::replica::Replica;
use crate::messages::{Answer, Freshness, NotWritten, Op, Refusal};
use crate::model::PartitionNumber;

/// A partition's state machine, which reports the splits that it applies.
#[must_use]
pub fn machine(
    partition: Partition,
    store: Store,
    splits: mpsc::UnboundedSender<SplitDone>,
) -> Arc<dyn DurableMachine> {
    let work = Arc::new(Notify::new());
    let wakeups = Wakeups { splits, work };
    Arc::new(PartitionMachine::new(partition, store, wakeups))
}

/// Why a replica did not do what it was asked for. Only after `Unknown` may it have been done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refused {
    /// This replica is not the partition's leader.
    NotLeader,
    /// The key is in another partition.
    Elsewhere,
    /// The request was certainly not executed.
    Unavailable(String),
    /// The outcome is unknown.
    Unknown(String),
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Refused {
        match refusal {
            Refusal::NotLeader(_) => Refused::NotLeader,
            Refusal::Elsewhere => Refused::Elsewhere,
            Refusal::Invalid(why) | Refusal::Unavailable(why) => Refused::Unavailable(why),
            Refusal::Unknown(why) => Refused::Unknown(why),
        }
    }
}

/// The outcome of a write.
#[derive(Debug, Clone, PartialEq)]
pub enum Written {
    /// The write was applied.
    Done,
    /// The condition does not hold for the stored item.
    ConditionFailed(Option<Item>),
}

/// A running replica without a node or catalog, for simulations.
#[derive(Clone)]
pub struct SoleReplica {
    replica: Arc<Replica>,
}

impl SoleReplica {
    /// Wraps a partition whose Raft group is already running.
    #[must_use]
    pub fn new(number: PartitionNumber, partition: Partition, group: HostedGroup) -> SoleReplica {
        // Pass false for whether the replica joined its group late. That flag affects only eventually consistent reads, which are
        // not simulated.
        let replica = Arc::new(Replica::new(number, partition, group, false));
        SoleReplica { replica }
    }

    /// The replica's Raft group.
    #[must_use]
    pub fn group(&self) -> &HostedGroup {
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
    pub async fn get(&self, key: Item) -> Result<Option<Item>, Refused> {
        let get = Op::Get {
            key,
            projection: None,
            freshness: Freshness::Strong,
        };
        match self.replica.answer(get).await? {
            Answer::Item { item, .. } => Ok(item),
            other => Err(Refused::Unavailable(format!("{other:?}"))),
        }
    }

    /// Writes one item through the partition's Raft group.
    ///
    /// # Errors
    /// If the replica refuses the write, or the outcome is unknown.
    pub async fn write(&self, write: WriteOp) -> Result<Written, Refused> {
        let write = Op::Write {
            write: Box::new(write),
            images: true,
        };
        match self.replica.answer(write).await? {
            Answer::Wrote(_) => Ok(Written::Done),
            Answer::NotWritten(NotWritten::ConditionFailed { old }) => {
                Ok(Written::ConditionFailed(old))
            }
            other => Err(Refused::Unavailable(format!("{other:?}"))),
        }
    }

    /// Where the leader would split the partition.
    ///
    /// # Errors
    /// If the replica refuses the request.
    pub async fn plan_split(&self) -> Result<Option<SplitPlan>, Refused> {
        self.replica.lead().await?;
        let planned = self.replica.partition.plan_split();
        planned.map_err(|e| Refused::Unavailable(e.to_string()))
    }

    /// Splits the partition at the hash position in `plan`. Does nothing if its range already ends before that position.
    ///
    /// # Errors
    /// If the split was refused, or its outcome is unknown.
    pub async fn split(&self, plan: SplitPlan, right: PartitionNumber) -> Result<(), Refused> {
        self.replica.lead().await?;
        let is_split = || self.replica.partition.spec().range.last < plan.at;
        if is_split() {
            return Ok(());
        }
        let split = Effect::Split {
            at: plan.at,
            right: PartitionId(right.0),
            right_items: plan.right_items,
            right_bytes: plan.right_bytes,
        };
        self.replica.command(&split).await?;
        if is_split() {
            return Ok(());
        }
        Err(Refused::Unavailable(String::from("it is not split")))
    }
}
