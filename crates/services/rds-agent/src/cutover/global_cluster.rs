//! The agent's tasks for the writer of a global cluster's member. It hands over the primary role in a switchover, completes its own
//! promotion, or monitors its replication from the primary.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{CatalogError, StoredRecord, View, key_of};
use quorate_engines::{CutoverLogPosition, CutoverOperations};
use quorate_metrics::MetricSubject;
use quorate_neighbours::offer;
use quorate_rds::blue_green::{BlueGreenDatabase, BlueGreenWriterLocation};
use quorate_rds::clusters::model::{
    Cluster, CrossRegionClusterSource, GlobalMembership, GlobalPrimaryDemotion,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::global::{
    GlobalCluster, GlobalPrimaryChange, GlobalRecordSynchronizer, begin_rebuild, member_of, write,
};
use quorate_region::transport::RpcRouter;
use tokio::time::{sleep, timeout};

use super::global_cluster_lag::SecondaryLagTracker;
use super::writer_rpc::CutoverRequest;
use crate::{NodeAgentContext, ReconcileError};

/// The cross-region RPC that returns a global cluster member's log position, if it can replicate or be replicated from. The
/// request has the caller's membership and, from a primary, its master password's fingerprint.
const POSITION: &str = "rds.global-position";
const STEP_EVERY: Duration = Duration::from_secs(1);
const POLL_EVERY: Duration = Duration::from_millis(10);
/// A switchover stops writes only once its target can catch up within this time.
const CLOSE_WITHIN: Duration = Duration::from_millis(500);
/// The longest that clients wait before a switchover is canceled.
const DEMOTED_MS_MAX: u64 = 30_000;
/// A secondary that reaches its primary but gets no log for this long is assumed to need log that was removed.
const STUCK_MAX: Duration = Duration::from_secs(30);
const REBUILDS_APART: Duration = Duration::from_secs(60);

impl NodeAgentContext {
    /// This region's copies of global clusters' records.
    pub fn global_copies(&self) -> GlobalRecordSynchronizer {
        GlobalRecordSynchronizer {
            catalog: self.catalog.clone(),
            links: self.links.clone(),
            owner: self.config.owner.clone(),
        }
    }
}

pub(super) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    host.global_copies().route(router);
    let own = host.clone();
    offer(
        &host.links,
        router,
        POSITION,
        move |_, (theirs, password): (GlobalMembership, Option<String>)| {
            let host = own.clone();
            async move {
                let view = host.catalog.current_view().await?;
                let Some(stored) = member_of(view, &theirs.global)? else {
                    return Ok(None);
                };
                let cluster = &stored.record;
                let is_fit = cluster.global.as_ref().is_some_and(|own| {
                    own.shares_history(&theirs) && own.demotion.is_none() && own.rebuild.is_none()
                }) && password
                    .is_none_or(|it| it == cluster.settings.master_verifier.fingerprint());
                if !is_fit || primary_logged_nondeterministic(view, cluster)? {
                    return Ok(None);
                }
                host.ask_writer(
                    &BlueGreenDatabase::Cluster(stored),
                    CutoverRequest::Position,
                )
                .await
            }
        },
    );
}

/// Whether the global cluster's primary has logged a nondeterministic statement since this secondary was copied from it.
fn primary_logged_nondeterministic(view: &View, cluster: &Cluster) -> Result<bool, CatalogError> {
    let source = view
        .read::<CrossRegionClusterSource>(&cluster.resource_id)?
        .map(|it| it.record.source)
        .filter(|it| cluster.followed() == Some(&it.resource_id));
    Ok(source.and_then(|it| it.unrepeatable_at) > cluster.global.as_ref().map(|own| own.copied_at))
}

/// The catalog records and the local writer, for one reconcile pass of a global cluster.
struct GlobalWriterPassContext<'a> {
    host: &'a NodeAgentContext,
    server: &'a dyn CutoverOperations,
    global: StoredRecord<GlobalCluster>,
    cluster: &'a StoredRecord<Cluster>,
    own: &'a GlobalMembership,
}

/// The state that a global cluster's writer task keeps between reconcile passes.
#[derive(Default)]
struct GlobalClusterTaskState {
    heartbeats: SecondaryLagTracker,
    stuck_since: Option<Instant>,
    rebuilt_at: Option<Instant>,
}

pub(super) async fn run(host: Arc<NodeAgentContext>, id: String, writer: BlueGreenWriterLocation) {
    let mut changes = host
        .catalog
        .view()
        .watch(&[key_of::<GlobalCluster>(&id), key_of::<Cluster>("")]);
    let mut memory = GlobalClusterTaskState::default();
    loop {
        changes.mark_unchanged();
        if let Err(error) = step(&host, &id, &writer, &mut memory).await {
            tracing::info!(global = id, %error, "a step of a global cluster is tried again");
        }
        tokio::select! { _ = changes.changed() => {}, () = sleep(STEP_EVERY) => {} }
    }
}

async fn step(
    host: &NodeAgentContext,
    id: &str,
    writer: &BlueGreenWriterLocation,
    memory: &mut GlobalClusterTaskState,
) -> Result<(), ReconcileError> {
    let view = host.catalog.view();
    let Some((global, cluster)) = view.read::<GlobalCluster>(id)?.zip(member_of(view, id)?) else {
        return Ok(());
    };
    let Some(own) = cluster
        .record
        .global
        .as_ref()
        .filter(|_| cluster.record.epoch == writer.epoch)
    else {
        return Ok(());
    };
    let server = host.running_server(&writer.member)?;
    let step = GlobalWriterPassContext {
        host,
        server: server.cutover(),
        global,
        cluster: &cluster,
        own,
    };
    let global = &step.global.record;
    let is_home = global.home == host.config.owner.region;
    match (&global.transition, &own.demotion) {
        (Some(GlobalPrimaryChange::CatchingUp { to, .. }), None) if is_home => {
            step.demote(to).await
        }
        (
            Some(GlobalPrimaryChange::Demoting { to, epoch, .. }),
            Some(GlobalPrimaryDemotion::At(end)),
        ) if is_home && *epoch == writer.epoch => step.hand_over(to, end).await,
        (Some(GlobalPrimaryChange::Promoting { is_failover, .. }), None)
            if is_home && cluster.record.replicates.is_none() =>
        {
            step.complete(*is_failover, &mut memory.heartbeats).await
        }
        (
            None | Some(GlobalPrimaryChange::CatchingUp { .. }),
            Some(GlobalPrimaryDemotion::At(end)),
        ) if own.history != global.history => step.rejoin(end, memory).await,
        (None | Some(GlobalPrimaryChange::CatchingUp { .. }), None) if !is_home => {
            step.follow(server.is_streaming().await?, memory).await
        }
        (None, None) => {
            *memory = GlobalClusterTaskState::default();
            Ok(())
        }
        _ => Ok(()),
    }
}

impl GlobalWriterPassContext<'_> {
    /// Edits the global cluster's record. Does nothing if its switchover or failover state, or the local cluster's epoch, has
    /// changed since this reconcile pass read them.
    async fn change(&self, edit: impl FnOnce(&mut GlobalCluster)) -> Result<(), ReconcileError> {
        let view = self.host.catalog.view();
        let read = &self.global.record;
        let Some((stored, cluster)) = view
            .read::<GlobalCluster>(&self.global.id)?
            .zip(member_of(view, &self.global.id)?)
        else {
            return Ok(());
        };
        if stored.record.transition == read.transition
            && stored.record.history == read.history
            && stored.record.term == read.term
            && cluster.record.epoch == self.cluster.record.epoch
        {
            let mut next = stored.record.next();
            edit(&mut next);
            self.host
                .catalog
                .commit(write(view, &self.host.config.owner, &stored, &next)?.require(&cluster))
                .await?;
        }
        Ok(())
    }

    async fn position_in(
        &self,
        region: &RegionName,
        password: Option<String>,
    ) -> Result<Option<CutoverLogPosition>, CatalogError> {
        self.host
            .global_copies()
            .ask(region, POSITION, &(self.own, password))
            .await
    }

    /// Whether the global cluster's secondary in `region` replays the primary's log up to `wanted` before the timeout. Log that it
    /// has replayed is stored on its own volume.
    async fn is_reached(
        &self,
        region: &RegionName,
        wanted: &CutoverLogPosition,
        within: Duration,
    ) -> Result<bool, ReconcileError> {
        // Start the timeout only at the secondary's first reply. A round trip between regions may take longer than `within`, and
        // the first request gets there before the replicated log.
        let mut began: Option<Instant> = None;
        while began.is_none_or(|at| at.elapsed() < within) {
            let Some(theirs) = self
                .position_in(
                    region,
                    Some(self.cluster.record.settings.master_verifier.fingerprint()),
                )
                .await?
            else {
                break;
            };
            if self.server.excess(wanted, &theirs)?.is_none() {
                return Ok(true);
            }
            began.get_or_insert_with(Instant::now);
            sleep(POLL_EVERY).await;
        }
        Ok(false)
    }

    async fn demote(&self, to: &RegionName) -> Result<(), ReconcileError> {
        let is_close = async || {
            self.is_reached(to, &self.server.position().await?, CLOSE_WITHIN)
                .await
        };
        let side = BlueGreenDatabase::Cluster(self.cluster.clone());
        if side.is_replica() || !side.is_settled() || !is_close().await? {
            return Ok(());
        }
        self.server.prepare_demotion().await?;
        if !is_close().await? {
            return Ok(());
        }
        while !side.interruption().request(&self.host.catalog).await? {
            sleep(POLL_EVERY).await;
        }
        let deadline = UnixMillis(UnixMillis::now().0 + DEMOTED_MS_MAX);
        self.change(|global| {
            global.transition = Some(GlobalPrimaryChange::Demoting {
                to: to.clone(),
                deadline,
                epoch: self.cluster.record.epoch,
            })
        })
        .await
    }

    async fn hand_over(
        &self,
        to: &RegionName,
        end: &CutoverLogPosition,
    ) -> Result<(), ReconcileError> {
        if self.is_reached(to, end, STEP_EVERY * 5).await? {
            self.change(|global| global.hand_over(to)).await?;
            BlueGreenDatabase::Cluster(self.cluster.clone())
                .interruption()
                .finish(&self.host.catalog)
                .await?;
        }
        Ok(())
    }

    async fn complete(
        &self,
        is_failover: bool,
        heartbeats: &mut SecondaryLagTracker,
    ) -> Result<(), ReconcileError> {
        let target = format!(
            "DB cluster {} in Region {}",
            self.cluster.id, self.global.record.home
        );
        let (fork, message) = if is_failover {
            let fork = self.server.fork().await?;
            heartbeats.record_position(self.server, &fork)?;
            (
                Some(fork),
                format!(
                    "Global failover to {target} completed. {}",
                    heartbeats.loss()
                ),
            )
        } else {
            (
                self.global.record.fork.clone(),
                format!("Global switchover to {target} finished."),
            )
        };
        self.change(|global| {
            global.transition = None;
            global.fork = fork;
            global.announce(message);
        })
        .await
    }

    async fn rejoin(
        &self,
        end: &CutoverLogPosition,
        memory: &mut GlobalClusterTaskState,
    ) -> Result<(), ReconcileError> {
        let lost = self
            .global
            .record
            .fork
            .as_ref()
            .map(|fork| self.server.excess(end, fork))
            .transpose()?
            .flatten();
        let why = lost.map_or_else(
            || String::from("there was a global failover"),
            |lost| format!("the global failover lost {lost} that it had"),
        );
        self.rebuild(&why, true, memory).await
    }

    async fn rebuild(
        &self,
        why: &str,
        keeps_data: bool,
        memory: &mut GlobalClusterTaskState,
    ) -> Result<(), ReconcileError> {
        if self.own.rebuild.is_none()
            && memory
                .rebuilt_at
                .is_none_or(|at| at.elapsed() > REBUILDS_APART)
        {
            self.host
                .catalog
                .commit(
                    begin_rebuild(
                        &self.host.config.owner,
                        &self.global.record,
                        self.cluster,
                        why,
                        keeps_data,
                    )
                    .require(&self.global),
                )
                .await?;
            memory.rebuilt_at = Some(Instant::now());
        }
        Ok(())
    }

    async fn follow(
        &self,
        streams: bool,
        memory: &mut GlobalClusterTaskState,
    ) -> Result<(), ReconcileError> {
        let primary = self.heartbeat(&mut memory.heartbeats).await?;
        let is_streaming = streams && primary.is_some() && self.own.rebuild.is_none();
        if is_streaming != self.own.is_streaming {
            let next = Cluster {
                global: Some(GlobalMembership {
                    is_streaming,
                    ..self.own.clone()
                }),
                ..self.cluster.record.clone()
            };
            self.host
                .catalog
                .commit(record_changes::change(self.cluster, &next))
                .await?;
            return Ok(());
        }
        // Judge by progress, not by connection state: a secondary whose log requests are refused looks connected briefly at each
        // retry.
        let is_stuck = primary.is_some() && !memory.heartbeats.has_progressed();
        memory.stuck_since = is_stuck.then(|| memory.stuck_since.unwrap_or_else(Instant::now));
        let Some(primary) = primary else {
            return Ok(());
        };
        if primary_logged_nondeterministic(self.host.catalog.view(), &self.cluster.record)? {
            return self
                .rebuild(
                    "the primary logged a statement that gives each server other values",
                    false,
                    memory,
                )
                .await;
        }
        if !streams
            && memory
                .stuck_since
                .is_some_and(|since| since.elapsed() > STUCK_MAX)
        {
            let is_ahead = self
                .server
                .excess(&self.server.position().await?, &primary)?
                .is_some();
            return self
                .rebuild(
                    "it cannot get or apply the log that it needs",
                    is_ahead,
                    memory,
                )
                .await;
        }
        Ok(())
    }

    /// Measures this secondary's replication lag. Returns the primary's log position, if the primary's region reports it.
    async fn heartbeat(
        &self,
        heartbeats: &mut SecondaryLagTracker,
    ) -> Result<Option<CutoverLogPosition>, ReconcileError> {
        let home = &self.global.record.home;
        let asked_at = UnixMillis::now();
        let primary = match timeout(STEP_EVERY * 2, self.position_in(home, None)).await {
            Ok(Ok(position)) => position,
            failure => {
                tracing::debug!(
                    ?failure,
                    "a global cluster's primary does not report its position"
                );
                None
            }
        };
        heartbeats.begin(asked_at, primary.clone());
        let began = Instant::now();
        while !heartbeats.record_position(self.server, &self.server.position().await?)?
            && began.elapsed() < POLL_EVERY * 20
        {
            sleep(POLL_EVERY).await;
        }
        let lag = heartbeats.lag_ms(UnixMillis::now()).map(|ms| ms as f64);
        let cluster = MetricSubject::new("AWS/RDS").with("DBClusterIdentifier", &self.cluster.id);
        let figures = ["AuroraGlobalDBReplicationLag", "AuroraGlobalDBRPOLag"]
            .map(|name| (name, "Milliseconds", lag));
        self.host.recorder.sample(
            &[cluster.with("SourceRegion", home.as_str()), cluster],
            self.host.recorder.period().0,
            &figures,
        );
        Ok(primary)
    }
}
