//! Manages one node's replicas of DynamoDB partitions: starts and removes them as the catalog says.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_metrics::MetricRecorder;
use tokio::sync::{Notify, mpsc, watch};
use tokio_util::sync::CancellationToken;

use quorate_archive::Archive;
use quorate_base::BoxedFuture;
use quorate_cipher::Cipher;
use quorate_consensus::{GroupError, GroupId, MultiRaftHost, VoterNodeAddress, voter_id};
use quorate_control::{
    Catalog, CatalogError, CrossRegionCaller, NodeProcessExitCallback, Txn, next_tick,
};
use quorate_dynamo_store::{NodePartitionStore, PartitionId, StoreError};
use quorate_region::transport::{AuthenticatedRpcCaller, RpcClient, RpcRouter};

use crate::backups::BackupJobContext;
use crate::decoded_responses::AcceptsEncodedItems;
use crate::global_tables::GlobalTableContext;
use crate::host::bulk_load::IncomingBulkLoads;
use crate::host::cached_reconcile_records::{
    ITEMS_FORMAT, NodeReconcileRecordCache, ReconcileScope,
};
use crate::host::global_leader::CrossRegionRequestHandler;
use crate::host::leader_tasks::{LeaderTaskContext, LeaderTasks};
use crate::host::load_tracking::PartitionSplitThresholds;
use crate::host::replicas::RunningReplicas;
use crate::host::state_machine::{AppliedSplit, StateMachineListeners};
use crate::host::{abandoned_replicas, data_folder};
use crate::messages::{
    BulkLoadMessage, CENSUS, FILLS, NodeStatusRequest, PARTITION, PartitionReplicaStatus,
    PartitionRequest, PartitionResponse, PartitionRpcOperation, ReplicaRequestError, SEED,
};
use crate::model::{
    DataFolderId, DynamoDbNodeRecord, PartitionNumber, PartitionRecord, ReplicaStartMode,
    TableRecord,
};
use crate::routing::{PartitionClient, RoutingTable};

/// The longest interval between polls of the catalog and of the partitions led here.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// A node with more DynamoDB partitions than this polls them less often. Writes and catalog changes still trigger a poll at once.
const MANY_PARTITIONS: usize = 200;
/// The retry delay for registering this node's data folder in the catalog.
const REGISTER_RETRY: Duration = Duration::from_millis(200);

/// A node's DynamoDB configuration.
#[derive(Clone)]
pub struct PartitionHostConfig {
    /// The cipher that encrypts the item store and the Raft logs on disk.
    pub cipher: Cipher,
    /// This node's identity and RPC address.
    pub own: VoterNodeAddress,
    /// The folder of the item store and the Raft log.
    pub folder: PathBuf,
    /// The size at which a partition is split.
    pub split_bytes: u64,
    /// The request rates at which a partition is split.
    pub split_heat: PartitionSplitThresholds,
    /// An artificial lag for followers and GSIs, which makes eventual consistency visible.
    pub eventual_delay: Duration,
    /// How long streams keep their records.
    pub stream_retention: Duration,
    /// Whether the node has an archive, the object storage for backups.
    pub has_archive: bool,
    /// The recorder of the node's metrics.
    pub recorder: MetricRecorder,
}

/// Why a node cannot hold partitions.
#[derive(Debug, thiserror::Error)]
pub enum PartitionStorageOpenError {
    /// The node's store of DynamoDB items cannot be read.
    #[error("the items of this node cannot be opened: {0}")]
    Store(#[from] StoreError),
    /// The Raft log of the node's partitions cannot be read.
    #[error("the log of this node's partitions cannot be opened: {0}")]
    Log(#[from] GroupError),
    /// The node's DynamoDB data folder cannot be read or written.
    #[error("the folder of this node's partitions cannot be opened: {0}")]
    Folder(#[from] std::io::Error),
}

/// The manager of one node's replicas of DynamoDB partitions, with their item store and Raft groups.
pub struct PartitionHost {
    pub(crate) config: PartitionHostConfig,
    pub(crate) catalog: Catalog,
    pub(super) groups: Arc<MultiRaftHost>,
    pub(super) store: NodePartitionStore,
    pub(super) seeds: IncomingBulkLoads,
    /// The names of the jobs on this node that are loading a table or an index. Shared with `BackupJobContext::fills`.
    fills: watch::Sender<Vec<String>>,
    calls: Arc<PartitionClient>,
    region: Arc<GlobalTableContext>,
    /// The id of the data folder that holds this node's replicas.
    pub(super) home: DataFolderId,
    pub(super) replicas: Arc<RunningReplicas>,
    pub(super) wakeups: StateMachineListeners,
    /// The partitions with data on disk, found at startup or received by bulk load, and not removed since.
    leftovers: Mutex<BTreeSet<PartitionNumber>>,
    split_done: Mutex<Option<mpsc::UnboundedReceiver<AppliedSplit>>>,
}

impl PartitionHost {
    /// Opens the node's DynamoDB item store and Raft log. No partition replica runs before `run` is called.
    ///
    /// # Errors
    /// When the item store or the log cannot be read.
    pub fn open(
        config: PartitionHostConfig,
        catalog: Catalog,
        caller: Arc<RpcClient>,
    ) -> BoxedFuture<'static, Result<Arc<PartitionHost>, PartitionStorageOpenError>> {
        Box::pin(async move {
            let home = data_folder::open(&config.folder)?;
            let store = NodePartitionStore::open_with(
                &data_folder::items_folder(&config.folder),
                &config.cipher,
                Default::default(),
            )?;
            let log = data_folder::log_folder(&config.folder);
            let groups = quorate_consensus::RaftHostConfig {
                cipher: config.cipher.clone(),
                follower_delay: config.eventual_delay,
                ..Default::default()
            };
            let groups = MultiRaftHost::open(config.own.clone(), &log, groups, caller.clone());
            let groups = groups.await?;
            let leftovers = leftovers(&store, &groups)?;
            let routes = Arc::new(RoutingTable::new(catalog.view().clone()));
            let calls = Arc::new(PartitionClient::new(caller, routes));
            let (splits, split_done) = mpsc::unbounded_channel();
            Ok(Arc::new(PartitionHost {
                config,
                region: Arc::new(GlobalTableContext {
                    catalog: catalog.clone(),
                    calls: calls.clone(),
                    links: CrossRegionCaller::new(catalog.view().clone()),
                    numbers_writes: false.into(),
                }),
                calls,
                catalog,
                groups,
                store,
                seeds: IncomingBulkLoads::default(),
                fills: watch::Sender::default(),
                home,
                replicas: Arc::default(),
                leftovers: Mutex::new(leftovers),
                wakeups: StateMachineListeners {
                    splits,
                    work: Arc::new(Notify::new()),
                },
                split_done: Mutex::new(Some(split_done)),
            }))
        })
    }

    /// Registers the RPC handlers.
    pub fn route(self: &Arc<Self>, router: &mut RpcRouter) {
        self.groups.route(router);
        self.region.route(router);
        crate::backups::remote_restore_source::route(
            &self.catalog,
            self.calls.clone(),
            &self.region.links,
            router,
        );
        let fills = self.fills.clone();
        router.on(FILLS, move |_: AuthenticatedRpcCaller, fill: String| {
            std::future::ready(Ok(fills.borrow().contains(&fill)))
        });
        let host = self.clone();
        router.on(
            PARTITION,
            move |_: AuthenticatedRpcCaller, (question, AcceptsEncodedItems(accepts))| {
                let host = host.clone();
                async move {
                    Ok(match host.answer(question).await {
                        Ok(answer) if !accepts => answer
                            .with_decoded_items()
                            .map_err(|e| ReplicaRequestError::Unavailable(e.to_string())),
                        answer => answer,
                    })
                }
            },
        );
        let host = self.clone();
        router.on(
            SEED,
            move |_: AuthenticatedRpcCaller, seed: BulkLoadMessage| {
                let host = host.clone();
                async move { Ok(host.take_seed(seed).await) }
            },
        );
        let host = self.clone();
        router.on(
            CENSUS,
            move |_: AuthenticatedRpcCaller, _: NodeStatusRequest| {
                let host = host.clone();
                async move { Ok(host.replica_statuses()) }
            },
        );
    }

    async fn answer(
        &self,
        question: PartitionRequest,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        let replica = self
            .replicas
            .get(question.partition)
            .ok_or(ReplicaRequestError::Elsewhere)?;
        if matches!(question.op, PartitionRpcOperation::Load(_)) {
            let is_filled = Box::pin(self.is_being_filled(question.partition)).await;
            if !is_filled.map_err(|e| ReplicaRequestError::Unavailable(e.to_string()))? {
                return Err(ReplicaRequestError::Invalid(String::from(
                    "the table is no longer being filled",
                )));
            }
        }
        if replica.is_cross_region(&question.op).await? {
            let region = self.region.clone();
            return Box::pin(CrossRegionRequestHandler { replica, region }.answer(question.op))
                .await;
        }
        replica.answer(question.op).await
    }

    /// Whether a restore or import is still filling the partition's table, by a quorum read of the catalog. A stalled job must not
    /// overwrite what clients have written since another attempt finished.
    async fn is_being_filled(&self, partition: PartitionNumber) -> Result<bool, CatalogError> {
        let Some(partition) = self
            .catalog
            .read::<PartitionRecord>(&partition.record_id())
            .await?
        else {
            return Ok(false);
        };
        let table = self
            .catalog
            .view()
            .read::<TableRecord>(&partition.record.table_name)?;
        Ok(table.is_some_and(|table| table.record.filling.is_some()))
    }

    /// The dependencies for running backup jobs on this node.
    #[must_use]
    pub fn backup_context(
        &self,
        archive: Option<Archive>,
        base_every: Duration,
    ) -> BackupJobContext {
        BackupJobContext {
            own: self.config.own.node.clone(),
            fills: self.fills.clone(),
            scratch: self.config.folder.join("scratch"),
            base_every,
            links: self.region.links.clone(),
            split_bytes: self.config.split_bytes,
            catalog: self.catalog.clone(),
            calls: self.calls.clone(),
            archive,
        }
    }

    /// This node's client for the other regions of global tables.
    #[must_use]
    pub fn region(&self) -> Arc<GlobalTableContext> {
        self.region.clone()
    }

    /// The status of every replica on this node.
    fn replica_statuses(&self) -> Vec<PartitionReplicaStatus> {
        let replicas = self.replicas.all();
        replicas.iter().map(|replica| replica.count()).collect()
    }

    /// The callback for when another node's process exits: the partitions that it led need new leaders.
    #[must_use]
    pub fn on_end(host: &Arc<PartitionHost>) -> NodeProcessExitCallback {
        let groups = host.groups.clone();
        Arc::new(move |node| groups.peer_ended(voter_id(node)))
    }

    /// Waits until this node's Raft log has failed, and returns why.
    pub async fn stopped(&self) -> String {
        self.groups.stopped().await
    }

    /// Reconciles the replicas with the catalog, and runs the leaders' background tasks, until `stop`.
    pub fn run(self: Arc<Self>, stop: CancellationToken) -> BoxedFuture<'static, ()> {
        Box::pin(async move {
            let mut split_done = self
                .split_done
                .lock()
                .expect("no holder panics")
                .take()
                .expect("a host runs once");
            let mut wakeup = self.catalog.view().watch(&[String::from("dynamodb/")]);
            let mut known = NodeReconcileRecordCache::default();
            let reach = LeaderTaskContext {
                recorder: self.config.recorder.clone(),
                own: self.config.own.node.clone(),
                catalog: self.catalog.clone(),
                calls: self.calls.clone(),
                region: self.region.clone(),
                replicas: self.replicas.clone(),
                eventual_delay: self.config.eventual_delay,
                stream_retention: self.config.stream_retention,
            };
            let bytes = self.config.split_bytes;
            let heat = self.config.split_heat;
            let mut duties = LeaderTasks::new(reach, self.wakeups.work.clone(), bytes, heat);
            let telling = tokio::spawn(self.clone().register_home());
            let reclaiming = tokio::spawn(super::space_reclaim::reclaim(self.store.clone()));
            let mut is_routine = true;
            loop {
                wakeup.mark_unchanged();
                let scope = self.poll(&mut known, is_routine).await.unwrap_or_else(|e| {
                    tracing::warn!(error = %e, "the partitions that the catalog assigns could not be started");
                    ReconcileScope::All
                });
                duties.poll(
                    &known,
                    if is_routine {
                        &ReconcileScope::All
                    } else {
                        &scope
                    },
                );
                self.seeds.sweep();
                let period = if known.partitions.iter().len() > MANY_PARTITIONS {
                    4 * POLL_EVERY
                } else {
                    POLL_EVERY
                };
                is_routine = true;
                tokio::select! {
                    _ = wakeup.changed() => is_routine = false,
                    Some(done) = split_done.recv() => self.start_right_half(done).await,
                    () = self.wakeups.work.notified() => {}
                    () = next_tick(period) => {}
                    () = stop.cancelled() => break,
                }
            }
            telling.abort();
            reclaiming.abort();
            self.groups.shutdown().await;
        })
    }

    /// Registers this node's data folder id in the catalog, retrying until it succeeds.
    async fn register_home(self: Arc<Self>) {
        let node = self.config.own.node.as_str();
        let record = DynamoDbNodeRecord {
            home: self.home,
            has_archive: self.config.has_archive,
            items_format: ITEMS_FORMAT,
            takes_seeds: true,
        };
        loop {
            let reported = match self.catalog.read::<DynamoDbNodeRecord>(node).await {
                Ok(Some(read)) if read.record == record => return,
                Ok(_) => self.catalog.commit(Txn::new().put(node, &record)).await,
                Err(e) => Err(e),
            };
            match reported {
                Ok(_) => return,
                Err(e) => {
                    tracing::debug!(error = %e, "the catalog does not know this node's folder yet")
                }
            }
            tokio::time::sleep(REGISTER_RETRY).await;
        }
    }

    /// Starts the replicas that the catalog places on this node, and removes those that it does not.
    async fn poll(
        &self,
        known: &mut NodeReconcileRecordCache,
        is_routine: bool,
    ) -> Result<ReconcileScope, ReplicaReconcileError> {
        let scope = known.refresh(&self.catalog, is_routine)?;
        if matches!(&scope, ReconcileScope::Tables(names) if names.is_empty()) {
            return Ok(scope);
        }
        let numbers_writes = &self.region.numbers_writes;
        numbers_writes.store(known.all_read(ITEMS_FORMAT), Ordering::Relaxed);
        let mut incomplete = false;
        for stored in known.partitions_in(&scope) {
            let Some(number) = PartitionNumber::of_record_id(&stored.id) else {
                continue;
            };
            let record = &stored.record;
            let role = record.role_of(&self.config.own.node, self.home);
            let runs = matches!(role, ReplicaStartMode::Founds | ReplicaStartMode::Joins);
            if !runs || self.replicas.get(number).is_some() {
                continue;
            }
            match self.start(number, record, role, known).await {
                Ok(started) => incomplete |= !started,
                Err(e) => {
                    incomplete = true;
                    tracing::warn!(partition = %number, error = %e, "a replica does not start");
                }
            }
        }
        known.incomplete = incomplete;
        if scope != ReconcileScope::All {
            return Ok(scope);
        }
        let unplaced = self.unplaced(known);
        if !unplaced.is_empty() {
            // A failed removal is retried at the next poll.
            known.incomplete = true;
            abandoned_replicas::remove_abandoned(self, &unplaced).await?;
        }
        Ok(scope)
    }

    /// The local replicas, running or only on disk, that this node's catalog view does not place here.
    fn unplaced(&self, known: &NodeReconcileRecordCache) -> Vec<PartitionNumber> {
        let running = self
            .replicas
            .all()
            .into_iter()
            .map(|replica| replica.number);
        let mut here = self.leftovers.lock().expect("no holder panics").clone();
        here.extend(running);
        here.into_iter()
            .filter(|number| !known.places(*number, &self.config.own.node))
            .collect()
    }

    /// Notes a partition that is on disk and does not run, so that it is removed unless the catalog places it here.
    pub(super) fn note_leftover(&self, number: PartitionNumber) {
        let mut leftovers = self.leftovers.lock().expect("no holder panics");
        leftovers.insert(number);
    }

    /// Removes a replica and all that it left on disk.
    pub(crate) async fn remove(
        &self,
        number: PartitionNumber,
    ) -> Result<(), ReplicaReconcileError> {
        tracing::info!(partition = %number, "a replica is removed");
        self.replicas.forget(number);
        self.groups.remove_group(GroupId(number.0)).await?;
        // Removal takes many seconds for a large partition, and the node's threads must stay free to renew leases.
        let store = self.store.clone();
        tokio::task::spawn_blocking(move || store.remove(PartitionId(number.0))).await??;
        let mut leftovers = self.leftovers.lock().expect("no holder panics");
        leftovers.remove(&number);
        Ok(())
    }
}

/// The partitions with items or a Raft log on this disk. After a crash, only one of the two may exist.
fn leftovers(
    store: &NodePartitionStore,
    groups: &MultiRaftHost,
) -> Result<BTreeSet<PartitionNumber>, PartitionStorageOpenError> {
    let stored = store.partitions().into_iter();
    let mut found: BTreeSet<_> = stored.map(|id| PartitionNumber(id.0)).collect();
    let logged = groups.logged_groups()?.into_iter();
    found.extend(logged.map(|id| PartitionNumber(id.0)));
    Ok(found)
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplicaReconcileError {
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error(transparent)]
    Group(#[from] GroupError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
    #[error(transparent)]
    Store(#[from] StoreError),
}
