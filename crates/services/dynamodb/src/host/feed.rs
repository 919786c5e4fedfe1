//! Carries the outbox of a base partition to the partitions of its global indexes.
//!
//! Invariant: entries arrive at each index partition in their order, and leave the outbox only after they have arrived.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::{JoinHandle, JoinSet};

use quorate_dynamo_store::{Effect, OutboxEntry};

use crate::host::duties::{DutyError, Reach};
use crate::host::replica::Replica;
use crate::host::settling::Settled;
use crate::messages::{Op, Refusal};
use crate::model::{IndexNumber, IndexStatus, PartitionNumber, PartitionRecord};
use crate::routing::{Destination, PartitionCalls, RouteError};

/// Entries taken from the outbox at a time.
const ENTRIES_MAX: usize = 500;
/// Bytes of one batch.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// After so long other duties have their turn: under steady writes the outbox is never empty, and nothing would split or expire.
const TURN: Duration = Duration::from_secs(2);

/// Sends what is in the outbox, and what follows until it is empty or its turn is over. What comes while the log agrees that
/// earlier entries are gone is not kept waiting for that.
pub(crate) async fn drain(reach: &Reach, replica: &Arc<Replica>) -> Result<(), DutyError> {
    replica.lead().await?;
    let (began, due) = (Instant::now(), replica.partition.outbox_last());
    let (mut sent, mut trimmed) = (0, 0);
    let mut trimming: Option<JoinHandle<Result<Settled, Refusal>>> = None;
    loop {
        if trimming.is_none() && trimmed >= due && began.elapsed() > TURN {
            return Ok(());
        }
        let applied = replica.group.applied_index();
        let entries = next(replica, sent + 1)?;
        let last = entries.last().map(|entry| entry.sequence);
        if let Some(upto) = last {
            if !reach.eventual_delay.is_zero() {
                tokio::time::sleep(reach.eventual_delay).await;
            }
            send_all(reach, replica, entries).await?;
            sent = upto;
            replica.fed.send_replace(sent);
        }
        match &mut trimming {
            None if sent > trimmed => {
                trimmed = sent;
                let replica = replica.clone();
                let effect = Effect::TrimOutbox { upto: sent };
                trimming = Some(tokio::spawn(async move { replica.command(&effect).await }));
            }
            None => return Ok(()),
            Some(trim) if last.is_none() || trim.is_finished() => tokio::select! {
                trimmed = trim => {
                    trimmed.map_err(|e| Refusal::Unavailable(e.to_string()))??;
                    trimming = None;
                }
                () = replica.group.applied_beyond(applied) => {}
            },
            Some(_) => {}
        }
    }
}

/// The next entries of the outbox that go together.
fn next(replica: &Replica, from: u64) -> Result<Vec<OutboxEntry>, DutyError> {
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
    reach: &Reach,
    replica: &Arc<Replica>,
    entries: Vec<OutboxEntry>,
) -> Result<(), DutyError> {
    let mut under_way = JoinSet::new();
    for (to, entries) in by_partition(reach, replica.number, entries)? {
        let (calls, replica) = (reach.calls.clone(), replica.clone());
        under_way.spawn(async move { send(&calls, &replica, to, entries).await });
    }
    let mut result = Ok(());
    // All are waited for, whatever becomes of the first.
    while let Some(sent) = under_way.join_next().await {
        let sent = sent.map_err(|e| Refusal::Unavailable(e.to_string()).into());
        result = result.and(sent.and_then(|sent| sent));
    }
    result
}

/// The entries of each index partition, in their order. Those of an index that is gone are left out.
fn by_partition(
    reach: &Reach,
    replica: PartitionNumber,
    entries: Vec<OutboxEntry>,
) -> Result<Vec<(PartitionNumber, Vec<OutboxEntry>)>, DutyError> {
    let mut batches: Vec<(PartitionNumber, Vec<OutboxEntry>)> = Vec::new();
    let record = reach
        .catalog
        .view()
        .read::<PartitionRecord>(&replica.record_id());
    let record = record.ok().flatten().ok_or(RouteError::Gone)?.record;
    let route = reach
        .calls
        .table(&record.table_name)?
        .ok_or(RouteError::Gone)?;
    for entry in entries {
        let index = IndexNumber(entry.index);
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
            Refusal::Unavailable(String::from("the index has no partition there yet"))
        })?;
        match batches.iter_mut().find(|(number, _)| *number == to.number) {
            Some((_, batch)) => batch.push(entry),
            None => batches.push((to.number, vec![entry])),
        }
    }
    Ok(batches)
}

async fn send(
    calls: &PartitionCalls,
    replica: &Replica,
    to: PartitionNumber,
    entries: Vec<OutboxEntry>,
) -> Result<(), DutyError> {
    // Batches that were sent before a split may still be on their way: the index partition is told once to refuse them.
    let source = replica.partition.source();
    let fences = if replica.has_fenced(to, source.generation) {
        Vec::new()
    } else {
        replica.partition.fences()
    };
    let op = Op::Index {
        fences,
        source,
        entries,
    };
    calls.repeat(&Destination::Partition(to), op).await?;
    replica.note_fenced(to, source.generation);
    Ok(())
}
