//! Reconciles one cache node's Redis Cluster configuration with the cache's record in the catalog.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, StoredRecord, Txn};
use quorate_engines::redis::{RedisClient, RedisClusterFailoverMode, RedisClusterNode, SLOTS};

use crate::agent::dead_or_busy::silent_primary;
use crate::agent::election_recording::ElectedPrimary;
use crate::agent::engine::{CacheServerProcess, RunningEngine};
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::resharding::SlotMigrationTarget;
use crate::decide::cluster_member_step::{
    ClusterModeInputs, RedisClusterMemberStep, bus_port, decide_cluster, has_its_role, is_formed,
    is_primary_lost, knows_all,
};
use crate::decide::data_completeness::copied_epoch;
use crate::events;
use crate::model::{Cache, CacheStatus, QueuedCacheOperation, Shard, SlotRange};

/// The timeout for a lossless failover once the engine has the command. The engine itself aborts after five seconds.
const PROMOTION_MAX: Duration = Duration::from_secs(6);
/// How long a requested lossless failover may stay pending before it is abandoned.
const COORDINATED_MAX_MS: u64 = 20_000;
/// How long a cluster's failover election may take to begin: engines check for one every 100 ms.
const VOTE_MAX: Duration = Duration::from_secs(1);
const VOTE_POLL_EVERY: Duration = Duration::from_millis(20);
/// The most attempts at a user's `TestFailover`. The Redis server aborts an attempt if its primary is slow to pause writes.
const TEST_FAILOVER_TRIES_MAX: u32 = 5;

/// The Redis Cluster state that a cache node's reconcile loop keeps while its server runs.
#[derive(Default)]
pub(crate) struct RedisClusterReconcileState {
    /// Since when this cache node's server has known all nodes of its Redis Cluster.
    known_since: Option<Instant>,
    /// When this cache node's server was last sent a command to become primary.
    promoted_at: Option<Instant>,
    /// The number of attempts at a user's `TestFailover`, since this node took the request from the catalog record; none without
    /// one.
    test_failover_tries: Option<u32>,
    /// Whether the cluster has served clients at least once.
    formed: bool,
    /// The address of this replica's primary, while that is unresponsive.
    pub(crate) silent_primary: Option<SocketAddr>,
    /// Whether the replica's engine was last allowed to start a failover election.
    pub(crate) may_ask_for_votes: Option<bool>,
    /// The destination of the last slot migration, with the connection to it.
    pub(crate) target: Option<SlotMigrationTarget>,
    /// Since when slot migrations fail, and whether users have been told.
    pub(crate) stalled: Option<(Instant, bool)>,
}

/// The result of one reconcile pass over the cluster.
pub(crate) enum ClusterRoleReconcileOutcome {
    /// The reconcile pass has executed a step that reconfigures the Redis Cluster.
    Busy,
    /// The server does not have its assigned role in the Redis Cluster yet.
    Joins,
    /// The server has its assigned role, primary or replica, in the Redis Cluster.
    Formed,
}

/// How a replica got the cluster's highest configuration epoch.
#[derive(Debug, PartialEq, Eq)]
enum ReplicaPromotionRoute {
    /// The other shards' primaries elected the replica, so it is primary already.
    WonVote,
    /// The replica raised its Redis Cluster epoch without an election. It still has to take over as the shard's primary.
    ToTakeOver,
}

impl LocalMember {
    /// Reads the local engine's view of the cluster, and executes the next step.
    pub(crate) async fn reconcile_cluster(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Result<ClusterRoleReconcileOutcome, ReconcileError> {
        let Some(engine) = &mut self.engine else {
            return Ok(ClusterRoleReconcileOutcome::Joins);
        };
        let CacheServerProcess::Redis(redis) = &engine.server else {
            return Ok(ClusterRoleReconcileOutcome::Joins);
        };
        let record = &cache.record;
        let nodes = redis.client().cluster_nodes().await?;
        let notes = &mut self.cluster;
        if let Some(epoch) = engine
            .info
            .as_ref()
            .and_then(|info| copied_epoch(info, &nodes))
        {
            engine.has_epoch = epoch;
        }
        let is_whole = engine.is_whole;
        let lost = is_whole && (self.death_watch.primary_dead || is_primary_lost(&nodes));
        self.lost_since = lost.then(|| self.lost_since.unwrap_or_else(Instant::now));
        notes.silent_primary = silent_primary(&nodes, shard);
        notes.known_since = knows_all(&record.topology, &nodes)
            .then(|| notes.known_since.unwrap_or_else(Instant::now));
        if nodes.iter().any(|node| node.myself && node.leads) {
            notes.test_failover_tries = None;
        }
        let replica = engine.info.as_ref().and_then(|info| info.replica.as_ref());
        let order = QueuedCacheOperation::TestFailover(self.id.shard);
        let facts = ClusterModeInputs {
            topology: &record.topology,
            forming: record.status == CacheStatus::Creating && shard.slots_wanted.is_none(),
            own: (self.id.shard, self.id.member),
            nodes: &nodes,
            linked: replica.is_some_and(|replica| replica.linked && !replica.copying),
            is_whole,
            primary_dead: self.death_watch.primary_dead,
            known_ms: notes.known_since.map_or(0, millis),
            promoting: notes
                .promoted_at
                .is_some_and(|at| at.elapsed() < PROMOTION_MAX),
            test_failover: notes.test_failover_tries.is_some()
                || record.orders.first() == Some(&order),
        };
        if let Some(step) = decide_cluster(&facts) {
            self.do_cluster_step(cache, &nodes, step).await?;
            return Ok(ClusterRoleReconcileOutcome::Busy);
        }
        let served = serves_all(redis.client()).await?;
        self.uncovered = !served;
        if notes.formed || (is_formed(&facts) && served) {
            notes.formed = true;
            self.end_late_change(cache, shard).await?;
            // Check only whether the server has its assigned role, not whether it knows all slots' owners. A replica whose primary
            // is gone may know no owner of its slots, yet may have to take over.
            return Ok(if has_its_role(&facts) {
                ClusterRoleReconcileOutcome::Formed
            } else {
                ClusterRoleReconcileOutcome::Joins
            });
        }
        Ok(ClusterRoleReconcileOutcome::Joins)
    }

    async fn do_cluster_step(
        &mut self,
        cache: &StoredRecord<Cache>,
        nodes: &[RedisClusterNode],
        step: RedisClusterMemberStep,
    ) -> Result<(), ReconcileError> {
        if !matches!(step, RedisClusterMemberStep::Move { .. }) {
            tracing::info!(cache = %cache.id, member = %self.id.folder(), ?step, "cluster");
        }
        let promotion = match &step {
            RedisClusterMemberStep::TakeOver => Some(RedisClusterFailoverMode::TakeOver),
            RedisClusterMemberStep::FailOver | RedisClusterMemberStep::TestFailover => {
                Some(RedisClusterFailoverMode::Coordinated)
            }
            _ => None,
        };
        if let Some(how) = promotion {
            if how == RedisClusterFailoverMode::TakeOver
                && (!self.is_designated_primary(cache).await?
                    || self.raise_epoch().await? == ReplicaPromotionRoute::WonVote)
            {
                return Ok(());
            }
            return self
                .promote(cache, how, step == RedisClusterMemberStep::TestFailover)
                .await;
        }
        if let RedisClusterMemberStep::Move { slots, to, address } = &step {
            let moved = self.move_slots(cache, nodes, slots, to, *address).await;
            self.note_stall(cache, moved.as_ref().err()).await?;
            return moved;
        }
        let Some(redis) = self.engine.as_ref().and_then(RunningEngine::redis) else {
            return Ok(());
        };
        let client = redis.client();
        match step {
            RedisClusterMemberStep::Elected(config_epoch) => {
                let election = ElectedPrimary {
                    shard: self.id.shard,
                    elected: self.id.member,
                    config_epoch,
                };
                self.host.take_over(cache, election).await?;
            }
            RedisClusterMemberStep::SetEpoch(epoch) => client.set_config_epoch(epoch).await?,
            RedisClusterMemberStep::Meet(at) => client.meet(at, bus_port(at.port())).await?,
            RedisClusterMemberStep::Forget(node) => {
                // Send `CLUSTER FORGET` only if the cached catalog record is current. Cluster gossip may announce a new node before
                // the catalog view does, and forgetting it would ban it for a minute.
                if self.has_newest_topology(cache).await? {
                    client.forget(&node).await?;
                }
            }
            RedisClusterMemberStep::Follow(primary) => {
                let leads = nodes.iter().any(|node| node.myself && node.leads);
                if leads && client.has_keys().await? {
                    // Redis refuses to demote a primary that has keys. Stop the engine; it is reconfigured as a replica before
                    // its next start.
                    self.end_engine().await?;
                } else {
                    client.follow(&primary).await?;
                }
            }
            RedisClusterMemberStep::AddSlots(ranges) => {
                let ranges: Vec<(u16, u16)> = ranges.iter().map(|r| (r.first, r.last)).collect();
                client.add_slots(&ranges).await?;
            }
            RedisClusterMemberStep::TakeGiven(slots) => {
                self.claim_released_slots(cache, nodes, &slots).await?
            }
            RedisClusterMemberStep::NoteSlots(slots) => self.note_slots(cache, &slots).await?,
            RedisClusterMemberStep::TakeOver
            | RedisClusterMemberStep::FailOver
            | RedisClusterMemberStep::TestFailover
            | RedisClusterMemberStep::Move { .. } => {}
        }
        Ok(())
    }

    /// Whether this cached record has the same members and slots as the catalog's newest one.
    pub(crate) async fn has_newest_topology(
        &self,
        cache: &StoredRecord<Cache>,
    ) -> Result<bool, CatalogError> {
        let newest = self.host.catalog.read::<Cache>(&cache.id).await?;
        Ok(newest.is_some_and(|newest| newest.record.topology == cache.record.topology))
    }

    async fn note_slots(
        &self,
        cache: &StoredRecord<Cache>,
        slots: &[SlotRange],
    ) -> Result<(), CatalogError> {
        let change = |cache: &mut Cache| {
            if let Some(shard) = cache.topology.shards.get_mut(&self.id.shard)
                && shard.slots_wanted.as_deref() == Some(slots)
            {
                shard.slots = slots.to_vec();
            }
        };
        self.host.change(cache, None, change).await
    }

    /// Whether the newest catalog record still designates this replica to become its shard's primary. A host that was cut off gets
    /// the cluster's gossip before the catalog's update.
    async fn is_designated_primary(
        &self,
        cache: &StoredRecord<Cache>,
    ) -> Result<bool, CatalogError> {
        let newest = self.host.catalog.read::<Cache>(&cache.id).await?;
        let shards = newest.as_ref().map(|read| &read.record.topology.shards);
        let shard = shards.and_then(|shards| shards.get(&self.id.shard));
        Ok(shard.is_some_and(|shard| shard.takeover == Some(self.id.member)))
    }

    /// Ensures that a takeover gets a higher configuration epoch than the lost primary can have. At an equal epoch, that primary
    /// would win its slots back when it returns, and what was written meanwhile would be lost.
    ///
    /// `TAKEOVER` raises the epoch only if the replica's own epoch is not the highest known. The replica may be at the highest
    /// itself, and a primary may have raised its own just before it died. So a vote raises the cluster's epoch first, then the
    /// replica's follows. Source: `clusterBumpConfigEpochWithoutConsensus` of Redis 7, and what it was seen to do.
    async fn raise_epoch(&self) -> Result<ReplicaPromotionRoute, ReconcileError> {
        let Some(redis) = self.engine.as_ref().and_then(RunningEngine::redis) else {
            return Err(ReconcileError::Host(String::from("the engine has ended")));
        };
        let client = redis.client();
        let before = client.cluster_epoch().await?;
        client.promote(RedisClusterFailoverMode::Vote).await?;
        let since = Instant::now();
        // Wait for the failover election to raise the cluster's epoch. A timeout is harmless: Redis delays an election only after a
        // recent one, which raised the epoch too.
        while client.cluster_epoch().await? <= before && since.elapsed() < VOTE_MAX {
            tokio::time::sleep(VOTE_POLL_EVERY).await;
        }
        let is_raised = client.raise_own_epoch().await?;
        if client.info().await?.replica.is_none() {
            return Ok(ReplicaPromotionRoute::WonVote);
        }
        if is_raised {
            return Ok(ReplicaPromotionRoute::ToTakeOver);
        }
        Err(ReconcileError::Host(String::from(
            "the cluster's epoch did not increase: the replica cannot take over yet",
        )))
    }

    /// Promotes the local server to primary. If a user `ordered` the failover, first claims that request by removing it from the
    /// catalog record.
    async fn promote(
        &mut self,
        cache: &StoredRecord<Cache>,
        how: RedisClusterFailoverMode,
        ordered: bool,
    ) -> Result<(), ReconcileError> {
        if ordered && !self.begins_test_failover(cache).await? {
            return Ok(());
        }
        let Some(redis) = self.engine.as_ref().and_then(RunningEngine::redis) else {
            return Ok(());
        };
        let promoted = redis.client().promote(how).await;
        self.cluster.promoted_at = Some(Instant::now());
        match promoted {
            Err(e) if ordered => {
                tracing::info!(cache = %cache.id, error = %e, "a test failover is refused");
                Ok(())
            }
            other => Ok(other?),
        }
    }

    /// Whether to send the server the command for a user's `TestFailover`. After too many attempts, gives up and emits an event.
    async fn begins_test_failover(
        &mut self,
        cache: &StoredRecord<Cache>,
    ) -> Result<bool, ReconcileError> {
        let tries = self.cluster.test_failover_tries;
        if tries.is_none() && !self.take_order(cache).await? {
            return Ok(false);
        }
        let tries = tries.unwrap_or(0);
        if tries < TEST_FAILOVER_TRIES_MAX {
            self.cluster.test_failover_tries = Some(tries + 1);
            return Ok(true);
        }
        self.cluster.test_failover_tries = None;
        let message = format!(
            "Test failover could not be carried out: the replica gave up {TEST_FAILOVER_TRIES_MAX} times"
        );
        let now = UnixMillis::now();
        let txn = events::add_event(Txn::new(), now, &cache.id, &cache.record, &message);
        self.host.catalog.commit(txn).await?;
        Ok(false)
    }

    async fn take_order(&self, cache: &StoredRecord<Cache>) -> Result<bool, CatalogError> {
        let order = QueuedCacheOperation::TestFailover(self.id.shard);
        let catalog = &self.host.catalog;
        let read = catalog.read::<Cache>(&cache.id).await?;
        let Some(read) = read.filter(|r| r.record.orders.first() == Some(&order)) else {
            return Ok(false);
        };
        let mut record = read.record.clone();
        record.orders.remove(0);
        match catalog.commit(Txn::new().replace(&read, &record)).await {
            Ok(_) => Ok(true),
            Err(CatalogError::Conflict { .. }) => Ok(false),
            Err(e) => Err(e),
        }
    }

    /// Cancels a planned switchover that has timed out.
    async fn end_late_change(
        &self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Result<(), CatalogError> {
        let late = shard.coordinated.as_ref().filter(|coordinated| {
            let waited_ms = UnixMillis::now().millis_since(coordinated.since);
            shard.primary == Some(self.id.member) && waited_ms > COORDINATED_MAX_MS
        });
        let Some(late) = late else {
            return Ok(());
        };
        tracing::warn!(cache = %cache.id, shard = self.id.shard.0, to = late.to.0, "no replica took over: the primary is unchanged");
        let change = |cache: &mut Cache| {
            if let Some(shard) = cache.topology.shards.get_mut(&self.id.shard)
                && shard.coordinated.as_ref() == Some(late)
            {
                shard.coordinated = None;
            }
        };
        self.host.change(cache, None, change).await
    }
}

/// Whether the Redis Cluster server accepts clients, and sees a responsive primary for every slot. A starting server refuses
/// clients for two seconds, in case it was replaced. The slots are checked because servers keep serving while some slots are
/// uncovered, as at ElastiCache.
async fn serves_all(client: &RedisClient) -> Result<bool, ReconcileError> {
    let info: String = client.ask(&["CLUSTER", "INFO"]).await?;
    let says = |wanted: &str| info.lines().any(|line| line.trim() == wanted);
    Ok(says("cluster_state:ok") && says(&format!("cluster_slots_ok:{SLOTS}")))
}

fn millis(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}
