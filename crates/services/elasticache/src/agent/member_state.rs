//! The agent's state for one member: its folder, its engine, observations of both, and its steps.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::watch;
use tokio::task::JoinSet;

use quorate_base::Epoch;
use quorate_control::{DatabaseMemberReconcileOutcome, QUEUED, StoredRecord};
use quorate_disposal::{CopyOwner, DisposalReason, RetiredCopyStore};
use quorate_engines::redis::{RedisPaths, RedisServerInfo};
use quorate_engines::{EngineError, EngineExitKind};
use quorate_folders::EncryptedFolder;

use crate::agent::assignment::MemberId;
use crate::agent::cluster_mode::RedisClusterReconcileState;
use crate::agent::data_file_check::DataFileIntegrity;
use crate::agent::dependencies::SharedAgentContext;
use crate::agent::engine::{CacheServerProcess, RunningEngine};
use crate::agent::marker_file::MemberMarkerFile;
use crate::agent::metrics::MetricsSamplerState;
use crate::agent::primary_death::PrimaryDeathDetector;
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::snapshot::ShardSnapshotTask;
use crate::agent::start_failures::{FailedStarts, early_end, error_summary};
use crate::decide::cluster_member_step::{successor_of, wait_to_start};
use crate::decide::data_completeness::{has_its_epoch, may_lack};
use crate::decide::member::{MemberStep, MemberStepInputs, ObservedEngineState};
use crate::decide::non_sentinel_failover::is_watched;
use crate::decide::restart_staggering::restart_delay;
use crate::model::{
    Cache, CacheApiResourceKind, CacheRunIntent, MemberLifecycleState, MemberReport,
    ReportedEngineState, Shard, ShardMember as MemberRecord,
};

/// One cache node on this host, with the state that its reconcile loop keeps between polls.
pub(crate) struct LocalMember {
    pub(crate) host: Arc<SharedAgentContext>,
    pub(crate) id: MemberId,
    pub(crate) engine: Option<RunningEngine>,
    pub(crate) root: PathBuf,
    /// The id of the cache that this node belongs to; empty before the first poll.
    pub(crate) cache_id: String,
    pub(crate) encrypted_folder: EncryptedFolder,
    /// The snapshot that is being taken of this member.
    pub(crate) taking: Option<ShardSnapshotTask>,
    /// The number of failed attempts to restore the snapshot that this cache node starts from.
    pub(crate) restore_failures: u32,
    /// The failed start attempts since an engine last ran.
    pub(crate) failing: Option<FailedStarts>,
    /// Since when the cache node has had no running server.
    pub(crate) down_since: Instant,
    /// When this cache server, on a host that has declared itself unhealthy, was last found to have its shard's only up-to-date
    /// data.
    pub(crate) last_copy_at: Option<Instant>,
    /// Since when this replica has been without its primary. In cluster mode, it is set only if the replica considers the primary
    /// down and has complete data.
    pub(crate) lost_since: Option<Instant>,
    /// In cluster mode: whether the engine sees slots that no node serves.
    pub(crate) uncovered: bool,
    /// See [`MemberReport::measured_for`](crate::model::MemberReport::measured_for).
    pub(crate) measured_for: Option<String>,
    /// Since when the engine's replication role has differed from the one in the catalog record.
    contradicts_since: Option<Instant>,
    /// Since when a restart of the cache node's server has been pending.
    due_since: Option<Instant>,
    /// Since when at least one replica has been replicating from this member's engine.
    followed_since: Option<Instant>,
    pub(crate) last_report: Option<MemberReport>,
    pub(crate) cluster: RedisClusterReconcileState,
    pub(crate) death_watch: PrimaryDeathDetector,
    pub(crate) measured: MetricsSamplerState,
    pub(crate) log_state: DataFileIntegrity,
    /// The task that records the extent of the data files, while an engine runs.
    pub(crate) recorder: JoinSet<()>,
    /// Notified when a Redis Sentinel on this host announces a new primary.
    pub(crate) turns: watch::Receiver<()>,
}

impl LocalMember {
    pub(crate) fn new(host: Arc<SharedAgentContext>, id: MemberId) -> LocalMember {
        let root = host.config.folder.join(id.folder());
        LocalMember {
            encrypted_folder: EncryptedFolder::new(
                &host.catalog,
                &host.lease,
                &host.config.node,
                &root,
            ),
            turns: host.turns.subscribe(),
            death_watch: PrimaryDeathDetector::default(),
            measured: MetricsSamplerState::default(),
            log_state: DataFileIntegrity::Unverified,
            recorder: JoinSet::new(),
            host,
            id,
            engine: None,
            cache_id: String::new(),
            root,
            taking: None,
            restore_failures: 0,
            failing: None,
            down_since: Instant::now(),
            last_copy_at: None,
            lost_since: None,
            uncovered: false,
            measured_for: None,
            contradicts_since: None,
            due_since: None,
            followed_since: None,
            last_report: None,
            cluster: RedisClusterReconcileState::default(),
        }
    }

    /// Handles an engine's exit. Returns the reason if it exited right after starting.
    pub(crate) fn notice_exit(&mut self) -> Option<String> {
        let engine = self.engine.as_ref()?;
        let exit = engine.process().exit()?;
        let ran = engine.since.elapsed();
        tracing::warn!(member = %self.id.folder(), %exit, "an engine has ended");
        self.drop_engine();
        early_end(&exit, ran)
    }

    pub(crate) fn drop_engine(&mut self) {
        self.engine = None;
        self.recorder = JoinSet::new();
        self.log_state = DataFileIntegrity::Unverified;
        self.down_since = Instant::now();
        self.lost_since = None;
        self.uncovered = false;
        self.contradicts_since = None;
        self.due_since = None;
        self.followed_since = None;
        self.cluster = RedisClusterReconcileState::default();
        self.death_watch = PrimaryDeathDetector::default();
    }

    /// Queries the engine's status. `primary`: the recorded primary's address, if it is another member.
    async fn ask(
        &mut self,
        cache: &Cache,
        epoch: Epoch,
        is_primary: bool,
        primary: Option<SocketAddr>,
    ) -> Result<(), ReconcileError> {
        let Some(engine) = &mut self.engine else {
            return Ok(());
        };
        if let CacheServerProcess::Redis(redis) = &engine.server {
            let info = redis.client().info().await?;
            if !cache.settings.cluster_mode && has_its_epoch(&info, is_primary, primary) {
                engine.has_epoch = epoch.0;
            }
            let follows = |info: &RedisServerInfo| info.replica.as_ref()?.primary;
            let followed = engine.info.as_ref().and_then(follows);
            if !cache.settings.cluster_mode && followed.is_some() && followed != follows(&info) {
                // Resume writes: the replica may have been paused to fence it from its former primary.
                redis.client().resume_writes().await?;
            }
            self.death_watch.poll(info.replica.as_ref()).await;
            engine.note_info(info, epoch, is_primary);
        }
        Ok(())
    }

    /// Collects the observations from which the member's next reconcile step is decided.
    pub(crate) async fn facts(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        record: &MemberRecord,
    ) -> Result<MemberStepInputs, ReconcileError> {
        let is_primary = shard.primary == Some(self.id.member);
        let primary = shard.primary_member().filter(|_| !is_primary);
        let primary = primary.and_then(|member| member.address);
        let answer = self.ask(&cache.record, shard.epoch, is_primary, primary);
        if let Err(error) = answer.await {
            self.kill_if_hung(cache, shard, record).await?;
            return Err(error);
        }
        self.accept_succession();
        let engine = self
            .engine
            .as_ref()
            .map(|engine| ObservedEngineState::Runs {
                started: engine.started,
                follows: engine.role,
            });
        self.update_timers(record, primary);
        let watched = is_watched(&cache.record, shard);
        let marker = self.marker_or_mended(record)?;
        let is_current = |m: &MemberMarkerFile| m.incarnation == record.incarnation;
        let settings = &cache.record.settings;
        let moved = self.engine.as_ref().and_then(|engine| engine.moved);
        let leads =
            settings.cluster_mode && self.engine.is_none() && self.restarts_as_primary(shard)?;
        let lacks = may_lack(record, marker.as_ref().is_some_and(|m| m.is_whole));
        let down_ms = millis(self.down_since);
        Ok(MemberStepInputs {
            leaving: record.state == MemberLifecycleState::Leaving
                || matches!(
                    cache.record.desired,
                    CacheRunIntent::Deleted {
                        final_snapshot: None
                    }
                ),
            outdated: self.root.exists() && !marker.as_ref().is_some_and(is_current),
            // In cluster mode, the engines manage replication roles among themselves.
            alone: cache.record.kind == CacheApiResourceKind::Memcached || settings.cluster_mode,
            is_primary,
            primary,
            own: record.address,
            watched,
            coordinated: shard.coordinated.is_some(),
            sentinel: self
                .host
                .elected(&cache.id)
                .filter(|_| settings.automatic_failover),
            primary_dead: self.death_watch.primary_dead,
            replaceable: self.engine.is_none()
                && is_primary
                && !lacks
                && watched
                && self.host.could_elect(cache, record.address).await?,
            may_lack: match &self.engine {
                Some(engine) => !engine.is_whole,
                None => lacks,
            },
            cluster_waits: settings
                .cluster_mode
                .then(|| wait_to_start(shard, self.id.member, leads, lacks, down_ms))
                .flatten(),
            down_ms,
            contradicts_ms: self.contradicts_since.map_or(0, millis),
            moved_ms: moved
                .filter(|(_, epoch)| *epoch == shard.epoch)
                .map(|(at, _)| millis(at)),
            restarts: record.restarts,
            due_ms: self.due_since.map_or(0, millis),
            followed_ms: self.followed_since.map_or(0, millis),
            engine: engine.unwrap_or(ObservedEngineState::Down),
        })
    }

    /// Starts or clears the timers of the engine's conditions. `wanted` is the primary that it should follow.
    fn update_timers(&mut self, record: &MemberRecord, wanted: Option<std::net::SocketAddr>) {
        let contradicts = self
            .engine
            .as_ref()
            .is_some_and(|engine| engine.role != wanted);
        self.contradicts_since =
            contradicts.then(|| self.contradicts_since.unwrap_or_else(Instant::now));
        let running = self.engine.as_ref();
        let due = running.is_some_and(|engine| engine.started != record.restarts);
        self.due_since = due.then(|| self.due_since.unwrap_or_else(Instant::now));
        let info = running.and_then(|engine| engine.info.as_ref());
        let followed = info.is_some_and(|info| info.replicas > 0);
        self.followed_since = followed.then(|| self.followed_since.unwrap_or_else(Instant::now));
    }

    /// The folder's marker. One that is lost is written anew if the record shows that this folder has served, so that its data stays.
    fn marker_or_mended(
        &self,
        record: &MemberRecord,
    ) -> Result<Option<MemberMarkerFile>, EngineError> {
        let (marker, has_served) = (
            MemberMarkerFile::read(&self.root)?,
            record.state == MemberLifecycleState::Running,
        );
        let Some(address) = record
            .address
            .filter(|_| marker.is_none() && has_served && self.root.exists())
        else {
            return Ok(marker);
        };
        tracing::warn!(member = %self.id.folder(), "a member's marker is lost, and is written anew");
        let marker = MemberMarkerFile::new(record.incarnation, address.port())
            .on_disk(self.host.disk_timeline());
        marker.write(&self.root).map(|()| Some(marker))
    }

    /// Executes one reconcile step for this member.
    pub(crate) async fn perform(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        record: &MemberRecord,
        step: MemberStep,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        match step {
            MemberStep::Leave => return self.leave(cache).await,
            MemberStep::Discard => {
                // The retired files should have what was only in memory.
                self.end_engine().await?;
                self.discard(&self.replaced("a new member replaced it"))
                    .await?
            }
            MemberStep::Start(primary) => {
                if let Some(why) = self.backoff_reason(&cache.record, record)? {
                    self.send_report(shard, ReportedEngineState::Down, Some(why));
                    return Ok(DatabaseMemberReconcileOutcome::Waiting);
                }
                if primary.is_none() && self.yields_to_replica(&cache.record, shard, record).await?
                {
                    let why = String::from("its files are damaged, and a replica may take over");
                    self.send_report(shard, ReportedEngineState::Down, Some(why));
                    return Ok(DatabaseMemberReconcileOutcome::Waiting);
                }
                let is_restart = primary.is_some() && record.state == MemberLifecycleState::Running;
                if is_restart
                    && self.down_since.elapsed()
                        < restart_delay(&self.root, self.host.placed()?.len())
                {
                    self.send_report(shard, ReportedEngineState::Down, Some(QUEUED.to_owned()));
                    return Ok(DatabaseMemberReconcileOutcome::Waiting);
                }
                if self.is_view_stale(cache, shard).await {
                    return Ok(DatabaseMemberReconcileOutcome::Done);
                }
                match self.start(cache, shard, record, primary).await {
                    Err(e @ (ReconcileError::Engine(_) | ReconcileError::Host(_))) => {
                        let why = error_summary(&e);
                        tracing::warn!(member = %self.id.folder(), %why, "an engine did not start");
                        self.send_report(shard, ReportedEngineState::Down, Some(why.clone()));
                        self.note_failure(cache, record, why).await?;
                        if matches!(e, ReconcileError::Engine(EngineError::ExitedEarly { .. })) {
                            self.empty_failing_replica(cache, shard).await?;
                        }
                        return Ok(DatabaseMemberReconcileOutcome::Waiting);
                    }
                    other => other?,
                }
            }
            MemberStep::Stop => self.end_engine().await?,
            MemberStep::Replicate(primary) => {
                if let Some(successor) = primary.filter(|_| self.death_watch.primary_dead) {
                    self.await_successor(&cache.record, successor).await?;
                }
                if let Some(engine) = &mut self.engine
                    && let CacheServerProcess::Redis(redis) = &engine.server
                {
                    redis.client().replicate(primary).await?;
                    engine.note_role(primary);
                }
            }
            MemberStep::Supervise => return self.supervise(cache, shard, record).await,
            MemberStep::Wait(why) => {
                self.send_report(shard, ReportedEngineState::Down, Some(why.to_owned()));
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
        }
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    /// Whether the local catalog view is stale, and the newest record names another primary for the shard. After a host restart,
    /// the server could otherwise replicate from a deposed primary, perhaps one that it replaced itself.
    async fn is_view_stale(&self, cache: &StoredRecord<Cache>, shard: &Shard) -> bool {
        // If the catalog has no quorum, it cannot have committed a newer record either.
        let Ok(newest) = self.host.catalog.read::<Cache>(&cache.id).await else {
            return false;
        };
        let newest = newest.and_then(|cache| {
            let shard = cache.record.topology.shards.get(&self.id.shard)?;
            Some(shard.epoch)
        });
        newest != Some(shard.epoch)
    }

    /// Removes the data folder of a cache node that is no longer in the catalog, once a quorum read confirms that.
    pub(crate) async fn leave_when_gone(
        &mut self,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let caches = self.host.catalog.list::<Cache>().await?;
        if caches.iter().any(|c| self.host.has(&c.record, &self.id)) {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        tracing::info!(member = %self.id.folder(), "this member is no longer needed: it is removed");
        self.discard(&self.replaced("the catalog no longer placed it on this node"))
            .await?;
        self.forget();
        Ok(DatabaseMemberReconcileOutcome::Gone)
    }

    async fn leave(
        &mut self,
        cache: &StoredRecord<Cache>,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        if matches!(cache.record.desired, CacheRunIntent::Deleted { .. }) {
            self.discard(&DisposalReason::UserAsked).await?;
            let deleted = self.retired().delete_all_of(&self.owner());
            deleted.map_err(EngineError::io("remove the retired copies"))?;
        } else {
            self.discard(&self.replaced("its member left the cache"))
                .await?;
        }
        let id = self.id.clone();
        let change = |cache: &mut Cache| {
            if let Some(shard) = cache.topology.shards.get_mut(&id.shard) {
                shard.members.remove(&id.member);
            }
        };
        self.host.change(cache, None, change).await?;
        self.forget();
        Ok(DatabaseMemberReconcileOutcome::Gone)
    }

    fn forget(&self) {
        let key = MemberReport::key(&self.id.resource_id, self.id.shard, self.id.member);
        self.host.lease.observe(&key, None);
    }

    pub(super) fn retired(&self) -> RetiredCopyStore {
        RetiredCopyStore::beside(&self.host.config.folder)
    }

    pub(super) fn owner(&self) -> CopyOwner {
        CopyOwner::Cache(self.id.resource_id.clone())
    }

    pub(super) fn replaced(&self, why: &str) -> DisposalReason {
        DisposalReason::Replaced {
            retired: self.retired(),
            owner: self.owner(),
            member: self.id.folder(),
            why: why.to_owned(),
        }
    }

    /// Stops the cache server and disposes of its folder.
    pub(super) async fn discard(
        &mut self,
        disposal: &DisposalReason,
    ) -> Result<(), ReconcileError> {
        if let Some(engine) = &self.engine {
            engine.process().kill().await;
        }
        self.drop_engine();
        self.host
            .scrubs
            .send_modify(|all| drop(all.remove(&self.id)));
        self.host
            .unstartable
            .send_modify(|all| drop(all.remove(&self.id)));
        Ok(self.paths()?.remove_all(disposal)?)
    }

    /// Stops the engine cleanly, and records whether it persisted all its data.
    pub(crate) async fn end_engine(&mut self) -> Result<(), EngineError> {
        let Some(engine) = &self.engine else {
            return Ok(());
        };
        // Keep the proxy on the client port open during the shutdown, while a primary waits for its replicas to catch up.
        let ended = engine.end().await;
        // If the server started without some acknowledged writes, and has not resynced since, its data stays incomplete even after
        // a clean shutdown.
        let is_whole =
            engine.is_whole && (ended == EngineExitKind::Stopped || engine.durable.is_some());
        let (has_epoch, has_saved) = (
            engine.has_epoch,
            engine.redis().is_some() && engine.durable.is_none(),
        );
        self.drop_engine();
        self.note_end(is_whole, has_epoch)?;
        if has_saved {
            self.record_last_save()?;
        }
        Ok(())
    }

    pub(crate) fn note_end(&self, is_whole: bool, has_epoch: u64) -> Result<(), EngineError> {
        let Some(marker) = MemberMarkerFile::read(&self.root)? else {
            return Ok(());
        };
        let noted = (marker.is_whole, marker.has_epoch) == (is_whole, has_epoch);
        if noted {
            return Ok(());
        }
        marker.with_end(is_whole, has_epoch).write(&self.root)
    }

    /// Whether a stopped cluster-mode engine would restart as a primary. If it was replaced, reconfigures it as its successor's
    /// replica.
    fn restarts_as_primary(&self, shard: &Shard) -> Result<bool, EngineError> {
        let paths = self.paths()?;
        let Some(lead) = paths.cluster_primary_state()? else {
            return Ok(false);
        };
        let successor = successor_of(shard, self.id.member, lead);
        let Some(successor) = successor.and_then(|number| shard.members.get(&number)?.address)
        else {
            return Ok(lead.has_slots);
        };
        let follows = paths.follow_successor(successor, shard.elected, &self.host.account)?;
        Ok(!follows && lead.has_slots)
    }

    pub(crate) fn paths(&self) -> Result<RedisPaths, EngineError> {
        RedisPaths::new(&self.root, &self.host.account)
    }
}

pub(crate) fn millis(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}
