//! A partition leader's background tasks: report that it serves, feed GSIs, split, resolve abandoned transactions, and delete
//! items by TTL.
//!
//! Each background job (duty) is idempotent, and at most one task per partition runs them: a leader that was replaced in the
//! middle finds its commands refused, and the next one begins again from the partition's state.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_metrics::{MetricRecorder, MetricSubject};
use tokio::sync::Notify;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{Catalog, CatalogError, StoredRecord};
use quorate_dynamo_store::{ApplyOutcome, PartitionRaftLogEntry, WriteOp};

use crate::global_tables::GlobalTableContext;
use crate::host::cached_reconcile_records::{NodeReconcileRecordCache, ReconcileScope};
use crate::host::global_leader::CrossRegionRequestHandler;
use crate::host::load_tracking::PartitionSplitThresholds;
use crate::host::replica::{CachedIndexSpecCheck, PartitionReplica};
use crate::host::replicas::RunningReplicas;
use crate::host::splits::SplitReason;
use crate::host::state_machine::CommittedCommandOutcome;
use crate::host::{
    change_log_handlers, index_feed, replica_moves, splits, transaction_participant,
};
use crate::messages::{PartitionResponse, ReplicaRequestError};
use crate::model::partition_spec_conversion::{fed_indexes, ttl_attribute};
use crate::model::{
    GsiCatalogDefinition, IndexBackfillState, IndexNumber, PartitionNumber, PartitionRecord,
    PartitionState, TableChangeConsumers, TableRecord,
};
use crate::routing::{PartitionCallError, PartitionClient};

/// The interval between TTL sweeps of one partition.
const EXPIRY_EVERY: Duration = Duration::from_secs(5);
/// The most expired items that one TTL sweep deletes before other background work runs.
const EXPIRED_MAX: usize = 500;
/// How long a new leader trusts its check that the partition's indexes match the table's. The check expires because the leader may
/// not have applied all earlier Raft commands.
const DESCRIBED_FOR: Duration = Duration::from_secs(2);
/// The number of items that one backfill command queues for the GSI.
const BACKFILL_ITEMS: u32 = 200;
/// A backfill pauses while the queue of GSI updates (outbox) is longer than this.
const BACKFILL_OUTBOX_MAX: u64 = 2_000;

/// Why a partition leader's background task failed. It is retried at the next poll.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LeaderTaskError {
    /// The partition refused the background task's command: another replica leads it, or it has no quorum.
    #[error("{0:?}")]
    Refused(ReplicaRequestError),
    /// Another partition did not answer.
    #[error(transparent)]
    Route(#[from] PartitionCallError),
    /// The background task could not read or update the catalog.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// The node's local store of partitions failed.
    #[error(transparent)]
    Store(#[from] quorate_dynamo_store::StoreError),
}

impl From<ReplicaRequestError> for LeaderTaskError {
    fn from(refusal: ReplicaRequestError) -> LeaderTaskError {
        LeaderTaskError::Refused(refusal)
    }
}

/// The dependencies of a leader's background tasks, beyond its own partition.
#[derive(Clone)]
pub(crate) struct LeaderTaskContext {
    /// This node.
    pub(crate) own: NodeId,
    pub(crate) catalog: Catalog,
    /// The RPC client for the region's other partitions.
    pub(crate) calls: Arc<PartitionClient>,
    /// The client for the partitions of global tables in other regions.
    pub(crate) region: Arc<GlobalTableContext>,
    /// The replicas on this node.
    pub(crate) replicas: Arc<RunningReplicas>,
    /// The artificial lag of GSIs.
    pub(crate) eventual_delay: Duration,
    /// How long streams keep their records.
    pub(crate) stream_retention: Duration,
    pub(crate) recorder: MetricRecorder,
}

/// The background tasks of a node's partition leaders.
pub(crate) struct LeaderTasks {
    reach: LeaderTaskContext,
    /// Notified when a task finishes, to trigger the next poll.
    wakeup: Arc<Notify>,
    /// The size at which a partition is split.
    split_bytes: u64,
    split_heat: PartitionSplitThresholds,
    /// The time of each partition's last TTL sweep.
    expiry: HashMap<PartitionNumber, Instant>,
}

impl LeaderTasks {
    pub(crate) fn new(
        reach: LeaderTaskContext,
        wakeup: Arc<Notify>,
        split_bytes: u64,
        split_heat: PartitionSplitThresholds,
    ) -> LeaderTasks {
        LeaderTasks {
            reach,
            wakeup,
            split_bytes,
            split_heat,
            expiry: HashMap::new(),
        }
    }

    /// Starts the due background tasks of the partitions that this node leads.
    pub(crate) fn poll(&mut self, known: &NodeReconcileRecordCache, scope: &ReconcileScope) {
        let now = Instant::now();
        let replicas = &self.reach.replicas;
        let replicas = match scope {
            ReconcileScope::All => replicas.all(),
            ReconcileScope::Tables(_) => known
                .partitions_in(scope)
                .into_iter()
                .filter_map(|stored| replicas.get(PartitionNumber::of_record_id(&stored.id)?))
                .collect(),
        };
        for replica in replicas {
            replica.heat.poll(now.into(), self.split_heat);
            let leadership = replica.group.leadership();
            if !leadership.own {
                continue;
            }
            let Some(record) = known.partition(replica.number) else {
                continue;
            };
            if replica_moves::is_due(record, &replica) {
                self.start_move(&replica);
            }
            let Some(table) = known.stored_table_of(record) else {
                continue;
            };
            if record.index == IndexNumber::TABLE && !table.record.taps.is_unused() {
                self.start_trim(&replica, &table.record.taps);
            }
            if record.index == IndexNumber::TABLE {
                let replica = replica.clone();
                let region = self.reach.region.clone();
                CrossRegionRequestHandler { replica, region }.poll(table, &self.wakeup);
            }
            if replica.busy.load(Ordering::Acquire) {
                continue;
            }
            let describes = differs_from_record(&replica, leadership.term, record, table);
            let expires = self.ttl_sweep_due(replica.number, &table.record, record);
            let table = &table.record;
            let split_bytes = self.split_bytes;
            let due = DueLeaderTasks::due(&replica, record, table, split_bytes, describes, expires);
            let Some(work) = due else {
                continue;
            };
            if replica.busy.swap(true, Ordering::AcqRel) {
                continue;
            }
            let reach = self.reach.clone();
            let wakeup = self.wakeup.clone();
            tokio::spawn(async move {
                if let Err(e) = work.carry_out(&reach, &replica).await {
                    tracing::debug!(partition = %replica.number, error = %e, "a background task is postponed");
                }
                replica.busy.store(false, Ordering::Release);
                wakeup.notify_one();
            });
        }
    }

    /// Starts a Raft membership change in a separate task, because a new replica may take long to catch up.
    fn start_move(&self, replica: &Arc<PartitionReplica>) {
        if replica.moves.swap(true, Ordering::AcqRel) {
            return;
        }
        let catalog = self.reach.catalog.clone();
        let wakeup = self.wakeup.clone();
        let replica = replica.clone();
        tokio::spawn(async move {
            let driven = replica_moves::drive(&catalog, &replica).await;
            replica.moves.store(false, Ordering::Release);
            match driven {
                Ok(true) => wakeup.notify_one(),
                Ok(false) => {}
                Err(e) => {
                    tracing::debug!(partition = %replica.number, error = %e, "a move is postponed");
                }
            }
        });
    }

    /// Starts a task that updates the partition's list of streams and backups, and trims its change log. It is separate because the
    /// main background task may backfill a GSI for hours.
    fn start_trim(&self, replica: &Arc<PartitionReplica>, taps: &TableChangeConsumers) {
        if replica.trims.load(Ordering::Acquire) {
            return;
        }
        let Some(due) =
            change_log_handlers::upkeep(&replica.partition, taps, self.reach.stream_retention)
                .transpose()
        else {
            return;
        };
        replica.trims.store(true, Ordering::Release);
        let replica = replica.clone();
        let wakeup = self.wakeup.clone();
        tokio::spawn(async move {
            let done: Result<(), LeaderTaskError> =
                async { Ok(replica.carry_out(&due?).await?) }.await;
            replica.trims.store(false, Ordering::Release);
            match done {
                Ok(()) => wakeup.notify_one(),
                Err(e) => {
                    tracing::debug!(partition = %replica.number, error = %e, "changes are trimmed later")
                }
            }
        });
    }

    fn ttl_sweep_due(
        &mut self,
        number: PartitionNumber,
        table: &TableRecord,
        record: &PartitionRecord,
    ) -> bool {
        if record.index != IndexNumber::TABLE || ttl_attribute(table).is_none() {
            self.expiry.remove(&number);
            return false;
        }
        let now = Instant::now();
        let due = self
            .expiry
            .get(&number)
            .is_none_or(|last| now - *last >= EXPIRY_EVERY);
        if due {
            self.expiry.insert(number, now);
        }
        due
    }
}

/// Whether the partition's indexes or TTL setting differ from those in its table's record. The comparison runs once for each table
/// revision and Raft term, because another leader may have applied an older table record.
fn differs_from_record(
    replica: &PartitionReplica,
    term: u64,
    record: &PartitionRecord,
    table: &StoredRecord<TableRecord>,
) -> bool {
    if record.index != IndexNumber::TABLE {
        return false;
    }
    let mut described = replica.described.lock().expect("no holder panics");
    let known = described.is_some_and(|d| {
        let same = (d.term, d.revision) == (term, table.revision);
        same && d
            .until
            .is_none_or(|until| Instant::now() < until.into_std())
    });
    if known {
        return false;
    }
    let spec = replica.partition.spec();
    // Skip a table record older than the one that an earlier leader used: applying it would keep some writes from the new GSI.
    let mut fed = spec.global_indexes.iter();
    let is_behind = fed.any(|index| index.id > table.record.last_index.0);
    let differs = !is_behind
        && (spec.global_indexes != fed_indexes(&table.record)
            || spec.ttl_attribute != ttl_attribute(&table.record));
    // A new leader may not have applied all earlier Raft commands, so its comparison of the partition's indexes with the table's is
    // repeated later.
    let until = (!replica.is_ready(term)).then(|| (Instant::now() + DESCRIBED_FOR).into());
    *described = (!differs).then_some(CachedIndexSpecCheck {
        term,
        revision: table.revision,
        until,
    });
    differs
}

/// The background work that is due for one partition.
struct DueLeaderTasks {
    record: PartitionRecord,
    table: TableRecord,
    reports: bool,
    describes: bool,
    feeds: bool,
    expires: bool,
    locked: bool,
    backfills: Vec<(IndexNumber, IndexBackfillState)>,
    splits: Option<SplitReason>,
}

impl DueLeaderTasks {
    /// Collects the background work that a partition's leader must do; none if nothing is due.
    fn due(
        replica: &PartitionReplica,
        record: &PartitionRecord,
        table: &TableRecord,
        split_bytes: u64,
        describes: bool,
        expires: bool,
    ) -> Option<DueLeaderTasks> {
        let stats = replica.partition.stats();
        let base = record.index == IndexNumber::TABLE;
        let lacks =
            |index: &GsiCatalogDefinition| base && !record.backfilled.contains(&index.number);
        // A GSI backfill finishes only when the queue of GSI updates has drained. The queue cannot drain while it retains updates
        // for a GSI that is being bulk-loaded.
        let is_kept = table.awaiting_seeds().next().is_some();
        let backfills: Vec<_> = table
            .global_indexes
            .iter()
            .filter(|index| index.backfilling && !is_kept && lacks(index))
            .map(|index| (index.number, index.fill))
            .collect();
        let reports = record.state == PartitionState::Creating;
        let feeds = index_feed::is_due(replica, table);
        let locked = stats.locks > 0;
        let splits = if matches!(record.state, PartitionState::Splitting { .. }) {
            // A partition split is already in progress. The remaining steps do not depend on its reason, so any reason will do.
            Some(SplitReason::Size)
        } else if table.unlogged_indexes().any(lacks) {
            // Do not split while a GSI is bulk-loaded: the queue of GSI updates may be long, and a split moves half of it in one
            // write batch.
            None
        } else {
            splits::reason(record, replica, &stats, split_bytes)
        };
        let any = [reports, describes, feeds, expires, locked, splits.is_some()].contains(&true);
        // Clone the table and partition records only if there is work to do, since most polls find none.
        (any || !backfills.is_empty()).then(|| DueLeaderTasks {
            reports,
            describes,
            feeds,
            expires,
            locked,
            splits,
            backfills,
            record: record.clone(),
            table: table.clone(),
        })
    }

    async fn carry_out(
        &self,
        reach: &LeaderTaskContext,
        replica: &Arc<PartitionReplica>,
    ) -> Result<(), LeaderTaskError> {
        if self.reports {
            if self.record.index == IndexNumber::TABLE && !self.table.taps.is_unused() {
                // Enable change capture first: a table that is created with a stream must accept no write before that.
                replica
                    .set_taps(self.table.taps.for_partitions(), 0)
                    .await?;
            }
            report_serving(&reach.catalog, replica).await?;
        }
        if self.describes {
            let effect = PartitionRaftLogEntry::SetIndexes {
                global_indexes: fed_indexes(&self.table),
                ttl_attribute: ttl_attribute(&self.table),
            };
            replica.command(&effect).await?;
        }
        if self.locked {
            transaction_participant::resolve_abandoned(&reach.calls, replica).await?;
        }
        if let Some(reason) = self.splits {
            splits::drive(reach, replica, &self.record, reason).await?;
        }
        if self.feeds {
            index_feed::drain(reach, replica).await?;
        }
        for (index, fill) in &self.backfills {
            backfill(reach, replica, *index, *fill).await?;
        }
        if self.expires {
            remove_expired(reach, replica).await?;
        }
        Ok(())
    }
}

/// Backfills a GSI: queues all items as index updates, unless they were bulk-loaded, and records completion once the queue has
/// drained.
async fn backfill(
    reach: &LeaderTaskContext,
    replica: &Arc<PartitionReplica>,
    index: IndexNumber,
    fill: IndexBackfillState,
) -> Result<(), LeaderTaskError> {
    let mut next = (fill != IndexBackfillState::Seeded).then_some(None);
    while let Some(after) = next {
        let effect = PartitionRaftLogEntry::Backfill {
            index: index.0,
            after,
            limit: BACKFILL_ITEMS,
        };
        let term = replica.leader_term().await?;
        next = match replica.outcome(term, effect.encode()).await? {
            CommittedCommandOutcome::Applied(Some(ApplyOutcome::Next(row))) => row.map(Some),
            other => {
                let why = format!("the backfill was answered with {other:?}");
                return Err(ReplicaRequestError::Unavailable(why).into());
            }
        };
        let is_long = replica.partition.outbox_len() > BACKFILL_OUTBOX_MAX;
        if is_long && !index_feed::drain(reach, replica).await? {
            return Ok(());
        }
    }
    if !index_feed::drain(reach, replica).await? {
        return Ok(());
    }
    change(&reach.catalog, replica.number, |record| {
        record.backfilled.insert(index)
    })
    .await
}

/// Changes the partition's record.
async fn change(
    catalog: &Catalog,
    number: PartitionNumber,
    change: impl Fn(&mut PartitionRecord) -> bool,
) -> Result<(), LeaderTaskError> {
    let id = number.record_id();
    match catalog.update::<PartitionRecord>(&id, change).await {
        Ok(_) | Err(CatalogError::Conflict { .. }) => Ok(()),
        Err(e) => Err(e.into()),
    }
}

async fn report_serving(
    catalog: &Catalog,
    replica: &PartitionReplica,
) -> Result<(), LeaderTaskError> {
    replica.leader_term().await?;
    change(catalog, replica.number, |record| {
        let creating = record.state == PartitionState::Creating;
        if creating {
            record.state = PartitionState::Serving;
        }
        creating
    })
    .await
}

async fn remove_expired(
    reach: &LeaderTaskContext,
    replica: &Arc<PartitionReplica>,
) -> Result<(), LeaderTaskError> {
    let now_s = UnixMillis::now().0 / 1_000;
    replica.leader_term().await?;
    let record = reach
        .catalog
        .view()
        .read::<PartitionRecord>(&replica.number.record_id())?;
    let table = record
        .map(|it| MetricSubject::new("AWS/DynamoDB").with("TableName", &it.record.table_name));
    for key in replica.partition.expired(now_s, EXPIRED_MAX)? {
        let write = WriteOp::Expire { key, now_s };
        if matches!(replica.write(&write, false).await?, PartitionResponse::Wrote(wrote) if wrote.old_bytes > 0 && wrote.new_bytes == 0)
        {
            reach.recorder.sample(
                table.as_slice(),
                reach.recorder.period().0,
                &[("TimeToLiveDeletedItemCount", "Count", Some(1.0))],
            );
        }
    }
    Ok(())
}
