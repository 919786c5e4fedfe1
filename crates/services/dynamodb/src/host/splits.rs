//! Splitting a partition in two.
//!
//! ```text
//! record Serving --decided, number taken--> Splitting{at, right} --command applied--> two states on each replica
//!   --one transaction--> left record with the smaller range, right record; both Serving
//! ```
//!
//! Each step is idempotent. Between the second and the third, the right half serves under its number but is not published.
//! Requests for its keys are refused and retried.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use quorate_base::NodeId;
use quorate_control::{Catalog, CatalogError, Txn};
use quorate_dynamo_store::{
    ChangeConsumers, Partition, PartitionId, PartitionRaftLogEntry, PartitionSizeStats,
    PartitionSplitPoint, StoreError,
};

use crate::host::leader_tasks::{LeaderTaskContext, LeaderTaskError};
use crate::host::load_tracking::{HotSplitPoint, decide_cut};
use crate::host::replica::PartitionReplica;
use crate::host::replica_moves;
use crate::host::split_leader_choice;
use crate::messages::ReplicaRequestError;
use crate::model::{
    HashRange, PartitionNumber, PartitionRecord, PartitionState, TableNumberCounters,
};

/// How long a partition that cannot be split is left alone.
const INDIVISIBLE_FOR: Duration = Duration::from_secs(300);

/// Why a partition is split.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SplitReason {
    /// The partition is too large.
    Size,
    /// The partition's request load is too high.
    Heat,
}

/// Why the partition is to be split; none when it is not.
pub(crate) fn reason(
    record: &PartitionRecord,
    replica: &PartitionReplica,
    stats: &PartitionSizeStats,
    split_bytes: u64,
) -> Option<SplitReason> {
    let divisible = record.state == PartitionState::Serving
        && record.moving.is_none()
        && record.range.first < record.range.last;
    if !divisible {
        return None;
    }
    let too_large = stats.bytes >= split_bytes && !is_unsplittable(&replica.indivisible);
    let too_hot = || replica.heat.is_hot() && !is_unsplittable(&replica.indivisible_heat);
    let reason = if too_large {
        SplitReason::Size
    } else if too_hot() {
        SplitReason::Heat
    } else {
        return None;
    };
    replica_moves::is_settled(record, replica).then_some(reason)
}

/// Whether a recent attempt found the partition impossible to split, because all its items or its load are at one hash position.
fn is_unsplittable(found: &Mutex<Option<Instant>>) -> bool {
    let found = *found.lock().expect("no holder panics");
    found.is_some_and(|at| at.elapsed() < INDIVISIBLE_FOR)
}

/// Starts or resumes the split of a partition that this node leads.
pub(crate) async fn drive(
    reach: &LeaderTaskContext,
    replica: &Arc<PartitionReplica>,
    record: &PartitionRecord,
    reason: SplitReason,
) -> Result<(), LeaderTaskError> {
    replica.leader_term().await?;
    let (plan, right) = if let PartitionState::Splitting { at, right } = record.state {
        (measured(replica, at).await?, right)
    } else {
        let Some(plan) = plan(replica, reason).await? else {
            return Ok(());
        };
        match decide(&reach.catalog, replica, plan.at, reason).await? {
            // An earlier leader already chose a different split point.
            Some((at, right)) if at != plan.at => (measured(replica, at).await?, right),
            Some((_, right)) => (plan, right),
            None => return Ok(()),
        }
    };
    let mut preferred = reach.own.clone();
    if replica.partition.spec().range.last >= plan.at {
        let split = PartitionRaftLogEntry::Split {
            at: plan.at,
            right: PartitionId(right.0),
            right_items: plan.right_items,
            right_bytes: plan.right_bytes,
        };
        if replica.partition.change_log().is_used() {
            // Advance the partition's clock before the split, by an update that changes no stream. Stream shards are timestamped by
            // that clock, which stands still while nobody writes.
            replica.set_taps(ChangeConsumers::default(), 0).await?;
        }
        let successor = split_leader_choice::choose(reach, replica, record);
        reach.replicas.note_successor(right, successor.as_ref());
        replica.command(&split).await?;
        // If the partition still covers the split point, the split command was refused or belonged to an earlier Raft term. The two
        // halves must then not be written to the catalog.
        if replica.partition.spec().range.last >= plan.at {
            let why = String::from("the split was not carried out");
            return Err(ReplicaRequestError::Unavailable(why).into());
        }
        if let Some(successor) = successor {
            preferred = split_leader_choice::await_leader(reach, right, successor).await;
        }
    }
    replica.heat.reset();
    publish(&reach.catalog, replica.number, plan.at, right, preferred).await
}

/// Chooses the split point, on a blocking thread; none if the partition cannot be split, or not yet.
async fn plan(
    replica: &Arc<PartitionReplica>,
    reason: SplitReason,
) -> Result<Option<PartitionSplitPoint>, LeaderTaskError> {
    match reason {
        SplitReason::Size => {
            let planned = read(replica, Partition::plan_split).await?;
            if planned.is_none() {
                note_hopeless(&replica.indivisible);
            }
            Ok(planned)
        }
        SplitReason::Heat => {
            let spec = replica.partition.spec();
            let range = HashRange {
                first: spec.range.first,
                last: spec.range.last,
            };
            match decide_cut(replica.heat.positions(), range) {
                HotSplitPoint::At(at) => Ok(Some(measured(replica, at).await?)),
                HotSplitPoint::Unknown => Ok(None),
                HotSplitPoint::Useless => {
                    tracing::info!(partition = %replica.number, "a partition is hot at one position");
                    note_hopeless(&replica.indivisible_heat);
                    Ok(None)
                }
            }
        }
    }
}

fn note_hopeless(found: &Mutex<Option<Instant>>) {
    *found.lock().expect("no holder panics") = Some(Instant::now());
}

async fn measured(
    replica: &Arc<PartitionReplica>,
    at: u64,
) -> Result<PartitionSplitPoint, LeaderTaskError> {
    read(replica, move |partition| partition.measure_split(at)).await
}

async fn read<T: Send + 'static>(
    replica: &Arc<PartitionReplica>,
    read: impl FnOnce(&Partition) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, LeaderTaskError> {
    let partition = replica.partition.clone();
    let found = tokio::task::spawn_blocking(move || read(&partition)).await;
    Ok(found.map_err(|e| ReplicaRequestError::Unavailable(e.to_string()))??)
}

/// Allocates a number for the split's right half, and records it with the split position in the catalog.
async fn decide(
    catalog: &Catalog,
    replica: &PartitionReplica,
    at: u64,
    reason: SplitReason,
) -> Result<Option<(u64, PartitionNumber)>, LeaderTaskError> {
    let id = replica.number.record_id();
    let counter = catalog
        .read::<TableNumberCounters>(TableNumberCounters::ID)
        .await?;
    let read = catalog.read::<PartitionRecord>(&id).await?;
    let (Some(counter), Some(read)) = (counter, read) else {
        return Ok(None);
    };
    if let PartitionState::Splitting { at, right } = read.record.state {
        return Ok(Some((at, right)));
    }
    // Do not split during a replica move: the right half would begin with the wrong voters.
    if read.record.moving.is_some() || !replica_moves::is_settled(&read.record, replica) {
        return Ok(None);
    }
    let mut numbers = counter.record.clone();
    let right = numbers.next_partition();
    let mut record = read.record.clone();
    record.state = PartitionState::Splitting { at, right };
    let txn = Txn::new()
        .replace(&counter, &numbers)
        .replace(&read, &record);
    match catalog.commit(txn).await {
        Ok(_) => {
            tracing::info!(partition = %replica.number, %right, at, ?reason, "a partition is split");
            Ok(Some((at, right)))
        }
        Err(CatalogError::Conflict { .. }) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

/// Writes the catalog records of both halves of a split.
async fn publish(
    catalog: &Catalog,
    left: PartitionNumber,
    at: u64,
    right: PartitionNumber,
    preferred: NodeId,
) -> Result<(), LeaderTaskError> {
    let read = catalog.read::<PartitionRecord>(&left.record_id()).await?;
    let Some(read) = read else {
        return Ok(());
    };
    let still =
        matches!(read.record.state, PartitionState::Splitting { right: r, .. } if r == right);
    if !still {
        return Ok(());
    }
    let Some(last_of_left) = at.checked_sub(1) else {
        let why = String::from("a split at the first position of all");
        return Err(ReplicaRequestError::Unavailable(why).into());
    };
    let mut left_record = read.record.clone();
    left_record.began_with = Some(read.record.began_with.unwrap_or(read.record.range));
    left_record.range.last = last_of_left;
    left_record.state = PartitionState::Serving;
    let right_record = PartitionRecord {
        range: HashRange {
            first: at,
            last: read.record.range.last,
        },
        state: PartitionState::Serving,
        split_off: Some(left),
        began_with: None,
        founders: Vec::new(),
        joined: BTreeSet::new(),
        preferred,
        ..read.record.clone()
    };
    let txn = Txn::new()
        .replace(&read, &left_record)
        .insert(&right.record_id(), &right_record);
    match catalog.commit(txn).await {
        Ok(_) | Err(CatalogError::Conflict { .. }) => Ok(()),
        Err(e) => Err(e.into()),
    }
}
