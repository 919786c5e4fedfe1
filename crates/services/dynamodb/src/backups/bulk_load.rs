//! Bulk-loads a large table or index, bypassing its partitions' Raft logs: new partitions are built from prepared contents
//! (seeds), and replace the empty ones.
//!
//! Invariants
//! - Each attempt has a table number of its own, so the rows of two attempts never meet.
//! - Nodes keep bulk-loaded data (a seed) while a partition's record names it as a successor. A later attempt names others, which
//!   also makes the earlier one's swap fail.
//! - The swap to the new partitions is one transaction, made when a quorum of every successor's replicas has its bulk-loaded data
//!   on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;

use quorate_base::NodeId;
use quorate_control::{CatalogError, NodeRecord, StoredRecord, Txn, retry};
use quorate_dynamo_store::SortedBulkLoadRows;

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::messages::{BulkLoadMessage, SEED};
use crate::model::partition_spec_conversion::spec_of;
use crate::model::{
    DynamoDbNodeRecord, HashRange, IndexBackfillState, IndexNumber, PartitionNumber,
    PartitionRecord, PartitionState, TableNumber, TableNumberCounters, TableRecord,
};
use crate::routing::PartitionCallError;

/// The timeout for sending one part of a bulk load. A slower node is left out, and gets Raft snapshots later.
const PART_WAIT: Duration = Duration::from_secs(30);
/// The most partitions that a bulk load creates, which bounds its catalog transaction. Oversized ones split afterwards.
const SUCCESSORS_MAX: u64 = 256;
/// The minimum size for a bulk load. A smaller table goes through the Raft log, as each bulk-loaded partition costs its nodes a
/// flush and a file.
const SEEDED_BYTES_MIN: u64 = 8 << 20;

/// The kind of object that a bulk load fills: a new table or a new GSI.
#[derive(Debug, Clone, Copy)]
pub(super) enum BulkLoadTargetKind {
    /// The bulk load fills a table that is being created, with its indexes. Each attempt allocates a new internal table number,
    /// which the table then takes.
    Table,
    /// A GSI that is added to a table. Its rows are stored under a new internal table number, which each bulk load attempt
    /// allocates. The base table keeps its number.
    Index(IndexNumber),
}

impl BulkLoadTargetKind {
    fn number_successor(self, successor: &mut PartitionRecord, number: TableNumber) {
        match self {
            BulkLoadTargetKind::Table => successor.table = number,
            BulkLoadTargetKind::Index(_) => successor.stored_under = Some(number),
        }
    }

    /// Updates the table's record for the swap to the bulk-loaded partitions. False if the table no longer waits for this load.
    fn reach(self, table: &mut TableRecord, number: TableNumber) -> bool {
        match self {
            BulkLoadTargetKind::Table => {
                table.number = number;
                table.filling.is_some()
            }
            BulkLoadTargetKind::Index(index) => {
                table.end_seeding(index, IndexBackfillState::Seeded)
            }
        }
    }
}

pub(super) fn is_worth_it(site: &BackupJobContext, table_bytes: u64) -> bool {
    table_bytes >= SEEDED_BYTES_MIN.min(site.split_bytes)
}

/// Whether all of these nodes run a release that supports bulk loads.
pub(super) fn supported_by_all<'n>(
    site: &BackupJobContext,
    nodes: impl IntoIterator<Item = &'n NodeId>,
) -> Result<bool, BackupJobError> {
    for node in nodes {
        let home = site
            .catalog
            .view()
            .read::<DynamoDbNodeRecord>(node.as_str())?;
        if !home.is_some_and(|home| home.record.takes_seeds) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Replaces all partitions of the table or index with bulk-loaded ones.
pub(super) async fn seed(
    site: &BackupJobContext,
    table: &StoredRecord<TableRecord>,
    goal: BulkLoadTargetKind,
    mut partitions: Vec<StoredRecord<PartitionRecord>>,
    mut seeds: SortedBulkLoadRows,
) -> Result<(), BackupJobError> {
    tracing::info!(table = table.id, ?goal, "a table is being seeded");
    let number = allocate_numbers(site, TableNumberCounters::next_table).await?;
    let mut sender = BulkLoadSender {
        site,
        left_out: BTreeMap::new(),
    };
    let mut successors = Vec::new();
    partitions.sort_by_key(|stored| (stored.record.index, stored.record.range));
    for old in &mut partitions {
        let index = (old.record.index != IndexNumber::TABLE).then_some(old.record.index.0);
        let ranges = cut(old.record.range, seeds.bytes(index), site.split_bytes);
        name_successors(site, old, ranges.len()).await?;
        for (id, range) in old.record.successors.iter().copied().zip(ranges) {
            let mut record = successor(old, range);
            goal.number_successor(&mut record, number);
            let spec = spec_of(&table.record, &record).ok_or(PartitionCallError::Gone)?;
            let nodes = &old.record.replicas;
            let begin = BulkLoadMessage::Begin(id, Box::new(spec.clone()));
            sender.send(nodes, &begin).await?;
            let send = async |part| sender.send(nodes, &BulkLoadMessage::Part(id, part)).await;
            seeds.read(&spec, index, send).await?;
            let holders: Vec<_> = sender.reached(nodes).collect();
            record.preferred = holders[successors.len() % holders.len()].clone();
            successors.push((id, record));
        }
    }
    seeds.end()?;
    swap(site, table, (goal, number), &partitions, &successors).await
}

/// Retries a catalog write once if the catalog had no leader. Otherwise an election would waste the whole bulk load.
async fn retry_after_election<T, F>(change: impl Fn() -> F) -> Result<T, CatalogError>
where
    F: Future<Output = Result<T, CatalogError>>,
{
    match change().await {
        Err(CatalogError::Unavailable(_) | CatalogError::Conflict { .. }) => change().await,
        done => done,
    }
}

/// Allocates new table or partition numbers for a bulk load, by applying `take` to the region's counter in the catalog.
async fn allocate_numbers<T>(
    site: &BackupJobContext,
    take: impl Fn(&mut TableNumberCounters) -> T,
) -> Result<T, BackupJobError> {
    let taken = std::sync::Mutex::new(None);
    let change = |counter: &mut TableNumberCounters| {
        *taken.lock().expect("no holder panics") = Some(take(counter));
        true
    };
    retry_after_election(|| site.catalog.update(TableNumberCounters::ID, change)).await?;
    taken
        .into_inner()
        .expect("no holder panics")
        .ok_or(BackupJobError::Overtaken)
}

/// Divides a hash range into partitions that can grow by a third before they split. `bytes` is the whole table's size.
fn cut(range: HashRange, bytes: u64, split_bytes: u64) -> Vec<HashRange> {
    let width = u128::from(range.last - range.first) + 1;
    let of_table = (bytes + bytes / 3).div_ceil(split_bytes);
    let count = (u128::from(of_table.clamp(1, SUCCESSORS_MAX)) * width).div_ceil(1 << 64);
    let position = |offset: u128| range.first + u64::try_from(offset).expect("below the width");
    let piece = |at| HashRange {
        first: position(at * width / count),
        last: position((at + 1) * width / count - 1),
    };
    (0..count).map(piece).collect()
}

/// Has the nodes remove the bulk-loaded data of an earlier attempt.
pub(super) async fn forget_successors(
    site: &BackupJobContext,
    partitions: &mut [StoredRecord<PartitionRecord>],
) -> Result<(), BackupJobError> {
    for old in partitions {
        if !old.record.successors.is_empty() {
            name_successors(site, old, 0).await?;
        }
    }
    Ok(())
}

/// Records the numbers of the new partitions to be bulk-loaded. They replace an earlier attempt's, whose data the nodes then
/// remove.
async fn name_successors(
    site: &BackupJobContext,
    old: &mut StoredRecord<PartitionRecord>,
    count: usize,
) -> Result<(), BackupJobError> {
    let take =
        |counter: &mut TableNumberCounters| (0..count).map(|_| counter.next_partition()).collect();
    old.record.successors = allocate_numbers(site, take).await?;
    old.revision = retry_after_election(|| async {
        match site.catalog.read::<PartitionRecord>(&old.id).await? {
            Some(written) if written.record == old.record => Ok(written.revision),
            _ => {
                site.catalog
                    .commit(Txn::new().replace(old, &old.record))
                    .await
            }
        }
    })
    .await?;
    Ok(())
}

/// The catalog record of a bulk-loaded partition. As after a split, its initial data is not in its Raft log. So a replica that
/// lacks the data must get a snapshot.
fn successor(old: &StoredRecord<PartitionRecord>, range: HashRange) -> PartitionRecord {
    PartitionRecord {
        range,
        state: PartitionState::Creating,
        split_off: PartitionNumber::of_record_id(&old.id),
        began_with: None,
        founders: Vec::new(),
        joined: BTreeSet::new(),
        moving: None,
        successors: Vec::new(),
        ..old.record.clone()
    }
}

async fn swap(
    site: &BackupJobContext,
    table: &StoredRecord<TableRecord>,
    (goal, number): (BulkLoadTargetKind, TableNumber),
    old: &[StoredRecord<PartitionRecord>],
    successors: &[(PartitionNumber, PartitionRecord)],
) -> Result<(), BackupJobError> {
    let swapped = retry(|| async {
        let now = site.catalog.read::<TableRecord>(&table.id).await?;
        let Some(now) = now.filter(|now| now.record.number == table.record.number) else {
            return Ok::<_, CatalogError>(None);
        };
        let mut record = now.record.clone();
        if !goal.reach(&mut record, number) {
            return Ok(None);
        }
        let mut txn = old.iter().fold(Txn::new(), Txn::remove);
        for (id, successor) in successors {
            txn = txn.insert(&id.record_id(), successor);
        }
        let txn = txn.replace(&now, &record);
        site.catalog.commit(txn).await.map(Some)
    });
    swapped.await?.map(drop).ok_or(BackupJobError::Overtaken)
}

struct BulkLoadSender<'a> {
    site: &'a BackupJobContext,
    /// The nodes that missed part of the bulk load, each with its error.
    left_out: BTreeMap<NodeId, String>,
}

impl BulkLoadSender<'_> {
    fn reached<'n>(&self, nodes: &'n [NodeId]) -> impl Iterator<Item = &'n NodeId> {
        let nodes = nodes.iter();
        nodes.filter(|node| !self.left_out.contains_key(node))
    }

    /// Sends one part of a bulk load to these nodes. Fails unless a majority accepts it.
    async fn send(
        &mut self,
        nodes: &[NodeId],
        seed: &BulkLoadMessage,
    ) -> Result<(), BackupJobError> {
        let site = self.site;
        let ask = async |node| (node, ask(site, node, seed).await);
        for (node, answer) in join_all(self.reached(nodes).map(ask)).await {
            if let Err(why) = answer {
                tracing::warn!(%node, why, "a node gets snapshots in place of seeds");
                self.left_out.insert(node.clone(), why);
            }
        }
        if 2 * self.reached(nodes).count() > nodes.len() {
            return Ok(());
        }
        let whys = self.left_out.iter();
        let whys: Vec<_> = whys.map(|(node, why)| format!("{node}: {why}")).collect();
        Err(BackupJobError::NoQuorum(whys.join("; ")))
    }
}

async fn ask(site: &BackupJobContext, node: &NodeId, seed: &BulkLoadMessage) -> Result<(), String> {
    let known = site.catalog.view().read::<NodeRecord>(node.as_str());
    let known = known.map_err(|error| error.to_string())?;
    let address = known.ok_or("it is not registered")?.record.address;
    let called = site.calls.caller.call(node, address, SEED, seed, PART_WAIT);
    called.await.map_err(|error| error.to_string())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_cover_their_range_and_follow_its_share_of_the_table() {
        let half = HashRange::cut(2)[1];
        let one = HashRange { first: 7, last: 7 };
        for (range, bytes, count) in [
            (HashRange::ALL, 0, 1),
            (HashRange::ALL, 900, 12),
            (HashRange::ALL, 1 << 50, 256),
            (half, 900, 6),
            (one, 1 << 50, 1),
        ] {
            let pieces = cut(range, bytes, 100);
            assert_eq!(pieces.len(), count);
            assert_eq!(pieces[0].first, range.first);
            assert_eq!(pieces[count - 1].last, range.last);
            assert!(pieces.windows(2).all(|two| two[0].last + 1 == two[1].first));
        }
    }
}
