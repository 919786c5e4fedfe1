//! Sends a base partition's queued index updates (its outbox) to the partitions of its GSIs.
//!
//! Invariant: entries arrive at each index partition in their order, and leave the outbox only after they have arrived.
//!
//! The entries of an index that is being bulk-loaded wait in the outbox. Those of the other indexes are sent ahead of them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::{JoinHandle, JoinSet};

use quorate_dynamo_store::{GsiOutboxEntry, PartitionRaftLogEntry};

use crate::host::leader_tasks::{LeaderTaskContext, LeaderTaskError};
use crate::host::proposal_outcomes::ProposalOutcome;
use crate::host::replica::PartitionReplica;
use crate::messages::{PartitionRpcOperation, ReplicaRequestError};
use crate::model::{IndexNumber, IndexStatus, PartitionNumber, PartitionRecord, TableRecord};
use crate::routing::{PartitionCallError, PartitionClient, PartitionRequestTarget, TableRoute};

/// The most queued GSI updates that are read and sent at a time.
const ENTRIES_MAX: usize = 500;
/// The most bytes in one batch of GSI updates.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// The time slice for sending queued GSI updates. Under steady writes the queue is never empty, and partition splits and TTL
/// deletions would starve.
const TURN: Duration = Duration::from_secs(2);

/// How far the queue of GSI updates has been sent to the existing GSIs, while the updates for a new GSI wait for its bulk load.
#[derive(Debug, Clone, Default)]
pub(super) struct ExistingGsiFeedPosition {
    late: BTreeSet<IndexNumber>,
    upto: u64,
}

impl ExistingGsiFeedPosition {
    /// How far the replica has sent its queued updates to the GSIs that are not waiting for a bulk load. The position resets when
    /// the set of waiting GSIs changes. Otherwise a newly loaded GSI would discard the updates that it missed as duplicates.
    fn of(replica: &PartitionReplica, table: &TableRecord) -> ExistingGsiFeedPosition {
        let late = table.unlogged_indexes().map(|index| index.number).collect();
        let known = replica.ahead.lock().expect("no holder panics");
        let upto = if known.late == late { known.upto } else { 0 };
        ExistingGsiFeedPosition { late, upto }
    }

    fn is_late(&self, entry: &GsiOutboxEntry) -> bool {
        self.late.contains(&IndexNumber(entry.index))
    }
}

/// Whether the partition has queued GSI updates that can be sent.
pub(crate) fn is_due(replica: &PartitionReplica, table: &TableRecord) -> bool {
    replica.partition.outbox_len() > 0
        && (table.awaiting_seeds().next().is_none()
            || ExistingGsiFeedPosition::of(replica, table).upto < replica.partition.outbox_last())
}

/// Sends queued updates to the GSIs, until the queue is empty or the time slice is over. Sending does not wait for the trim of
/// earlier updates to commit. False if updates remain because a GSI awaits its bulk load.
pub(crate) async fn drain(
    reach: &LeaderTaskContext,
    replica: &Arc<PartitionReplica>,
) -> Result<bool, LeaderTaskError> {
    replica.leader_term().await?;
    let began = Instant::now();
    let due = replica.partition.outbox_last();
    let mut sent = 0;
    let mut trimmed = 0;
    let mut trimming: Option<JoinHandle<Result<ProposalOutcome, ReplicaRequestError>>> = None;
    loop {
        if trimming.is_none() && trimmed >= due && began.elapsed() > TURN {
            return Ok(true);
        }
        let route = route_of(reach, replica.number)?;
        let applied = replica.group.applied_index();
        let ahead = send_ahead(reach, replica, &route).await?;
        if route.table.record.awaiting_seeds().next().is_some() {
            return Ok(false);
        }
        let mut entries = next(replica, sent + 1)?;
        let last = entries.last().map(|entry| entry.sequence);
        if let Some(upto) = last {
            entries.retain(|entry| entry.sequence > ahead.upto || ahead.is_late(entry));
            send_all(reach, replica, &route, entries).await?;
            sent = upto;
            replica.fed.send_replace(sent.max(ahead.upto));
        }
        match &mut trimming {
            None if sent > trimmed => {
                trimmed = sent;
                let replica = replica.clone();
                let effect = PartitionRaftLogEntry::TrimOutbox { upto: sent };
                trimming = Some(tokio::spawn(async move { replica.command(&effect).await }));
            }
            None => return Ok(true),
            Some(trim) if last.is_none() || trim.is_finished() => tokio::select! {
                trimmed = trim => {
                    trimmed.map_err(|e| ReplicaRequestError::Unavailable(e.to_string()))??;
                    trimming = None;
                }
                () = replica.group.applied_beyond(applied) => {}
            },
            Some(_) => {}
        }
    }
}

/// While some GSIs await their bulk load, sends the queued updates to the other GSIs.
async fn send_ahead(
    reach: &LeaderTaskContext,
    replica: &Arc<PartitionReplica>,
    route: &TableRoute,
) -> Result<ExistingGsiFeedPosition, LeaderTaskError> {
    let mut ahead = ExistingGsiFeedPosition::of(replica, &route.table.record);
    let due = replica.partition.outbox_last();
    while !ahead.late.is_empty() && ahead.upto < due {
        let mut entries = next(replica, ahead.upto + 1)?;
        ahead.upto = entries.last().map_or(due, |entry| entry.sequence);
        entries.retain(|entry| !ahead.is_late(entry));
        send_all(reach, replica, route, entries).await?;
        replica.fed.send_replace(ahead.upto);
        *replica.ahead.lock().expect("no holder panics") = ahead.clone();
    }
    Ok(ahead)
}

fn route_of(
    reach: &LeaderTaskContext,
    partition: PartitionNumber,
) -> Result<Arc<TableRoute>, LeaderTaskError> {
    let view = reach.catalog.view();
    let record = view.read::<PartitionRecord>(&partition.record_id())?;
    let name = record.ok_or(PartitionCallError::Gone)?.record.table_name;
    Ok(reach.calls.table(&name)?.ok_or(PartitionCallError::Gone)?)
}

/// Reads the next batch of GSI updates from the outbox.
fn next(replica: &PartitionReplica, from: u64) -> Result<Vec<GsiOutboxEntry>, LeaderTaskError> {
    let mut entries = replica.partition.outbox(from, ENTRIES_MAX)?;
    let mut bytes = 0;
    let fits = entries
        .iter()
        .take_while(|entry| {
            bytes += entry.encoded_bytes();
            bytes <= BATCH_BYTES_MAX
        })
        .count();
    entries.truncate(fits.max(1));
    Ok(entries)
}

/// Sends each index partition its entries, to all at the same time.
async fn send_all(
    reach: &LeaderTaskContext,
    replica: &Arc<PartitionReplica>,
    route: &TableRoute,
    entries: Vec<GsiOutboxEntry>,
) -> Result<(), LeaderTaskError> {
    if !reach.eventual_delay.is_zero() && !entries.is_empty() {
        tokio::time::sleep(reach.eventual_delay).await;
    }
    let mut under_way = JoinSet::new();
    for (to, entries) in by_partition(route, entries)? {
        let calls = reach.calls.clone();
        let replica = replica.clone();
        under_way.spawn(async move { send(&calls, &replica, to, entries).await });
    }
    let mut result = Ok(());
    // Wait for all sends, even after one has failed.
    while let Some(sent) = under_way.join_next().await {
        let sent = sent.map_err(|e| ReplicaRequestError::Unavailable(e.to_string()).into());
        result = result.and(sent.and_then(|sent| sent));
    }
    result
}

/// The entries of each index partition, in their order. Those of an index that is gone are left out.
fn by_partition(
    route: &TableRoute,
    entries: Vec<GsiOutboxEntry>,
) -> Result<Vec<(PartitionNumber, Vec<GsiOutboxEntry>)>, LeaderTaskError> {
    let mut batches: Vec<(PartitionNumber, Vec<GsiOutboxEntry>)> = Vec::new();
    for entry in entries {
        let index = IndexNumber(entry.index);
        if index > route.table.record.last_index {
            let why = String::from("this node has not heard of the index yet");
            return Err(ReplicaRequestError::Unavailable(why).into());
        }
        let wanted = route
            .table
            .record
            .global_indexes
            .iter()
            .any(|i| i.number == index && i.status != IndexStatus::Deleting);
        if !wanted {
            continue;
        }
        let to = route.at(index, entry.position()).ok_or_else(|| {
            ReplicaRequestError::Unavailable(String::from("the index has no partition there yet"))
        })?;
        match batches.iter_mut().find(|(number, _)| *number == to.number) {
            Some((_, batch)) => batch.push(entry),
            None => batches.push((to.number, vec![entry])),
        }
    }
    Ok(batches)
}

async fn send(
    calls: &PartitionClient,
    replica: &PartitionReplica,
    to: PartitionNumber,
    entries: Vec<GsiOutboxEntry>,
) -> Result<(), LeaderTaskError> {
    // GSI updates that this partition sent before it split may still be in flight. Each GSI partition is told once to refuse them.
    let source = replica.partition.source();
    let fences = if replica.has_fenced(to, source.generation) {
        Vec::new()
    } else {
        replica.partition.fences()
    };
    let op = PartitionRpcOperation::Index {
        fences,
        source,
        entries,
    };
    calls
        .send_idempotent(&PartitionRequestTarget::Partition(to), op)
        .await?;
    replica.note_fenced(to, source.generation);
    Ok(())
}
