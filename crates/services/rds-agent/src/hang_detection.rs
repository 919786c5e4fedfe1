//! Probes the node's SQL engines, those of Aurora too, and kills one that is hung (`decide::hang_detection`). Its agent then sees a crash.
//!
//! This runs apart from the members' reconcile loops, which a hung engine blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep_until, timeout};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Txn};
use quorate_engines::{SqlServer, WalPosition};
use quorate_rds::clusters::model::{Cluster, MemberDeletionIntent};
use quorate_rds::decide::hang_detection::{EngineHangSymptoms, PROBE_EVERY, is_hung, is_stalled};
use quorate_rds::events::instance_event;
use quorate_rds::model::{
    DesiredInstanceState, EventCategory, Instance, InstanceMemberLifecycle, MemberReport,
    QueuedInstanceOperation,
};

use crate::agent_context::NodeAgentContext;
use crate::reconcile_loop::ReconcileError;

/// A node warns of an engine from this many probes on, and its resource then counts as taking no writes.
const STALLS_TO_WARN: u32 = 2;

/// An engine's record of probes.
#[derive(Clone, Copy, Default)]
struct HangProbeHistory {
    process: Option<u32>,
    /// The number of probes in a row that found it stalled.
    stalls: u32,
    /// Where its replay stood at the last probe, if it had more to do.
    replay_at: Option<WalPosition>,
}

/// Watches the engines until the future is dropped.
pub(crate) async fn watch_engines(host: &Arc<NodeAgentContext>) {
    let mut histories: BTreeMap<String, HangProbeHistory> = BTreeMap::new();
    loop {
        let next = Instant::now() + PROBE_EVERY;
        let (servers, before) = (host.servers().clone(), std::mem::take(&mut histories));
        let probes = servers.iter().map(async |(id, server)| {
            let known = before
                .get(id)
                .filter(|it| it.process == server.process().pid());
            (
                id.clone(),
                watch(
                    host,
                    id,
                    server.as_ref(),
                    known.copied().unwrap_or_default(),
                )
                .await,
            )
        });
        histories.extend(join_all(probes).await);
        for id in before.keys().chain(histories.keys()) {
            let is_stalled = histories
                .get(id)
                .is_some_and(|it| it.stalls >= STALLS_TO_WARN);
            let warning = is_stalled.then(|| format!("The engine of {id} makes no progress."));
            host.lease.warn(&MemberReport::stall_subject(id), warning);
        }
        // An engine's last reference ends its processes.
        drop(servers);
        sleep_until(next).await;
    }
}

async fn watch(
    host: &Arc<NodeAgentContext>,
    id: &str,
    server: &dyn SqlServer,
    known: HangProbeHistory,
) -> HangProbeHistory {
    let process = server.process();
    let mut history = HangProbeHistory {
        process: process.pid(),
        stalls: 0,
        replay_at: None,
    };
    let replay = async {
        timeout(PROBE_EVERY / 2, pending_replay(host, id))
            .await
            .ok()
            .flatten()
    };
    let (replay_at, ping) = tokio::join!(replay, timeout(PROBE_EVERY / 2, server.ping()));
    history.replay_at = replay_at;
    // An error is an answer too.
    match probe(
        host,
        id,
        server,
        ping.is_ok(),
        replay_at.is_some() && replay_at == known.replay_at,
    )
    .await
    {
        Ok(Some((name, facts))) if is_stalled(facts) && !process.is_paused() => {
            history.stalls = known.stalls + 1;
            if is_hung(facts, history.stalls) {
                tracing::warn!(resource = id, ?facts, "a hung engine is killed");
                process.kill_as_hung();
                tokio::spawn(report(host.clone(), name));
                history.process = None;
            }
        }
        Ok(_) => {}
        Err(error) => tracing::debug!(resource = id, %error, "an engine was not probed"),
    }
    history
}

/// How far a PostgreSQL has replayed, if it has whole records left and no reason to wait. One that does not answer is left to the ping.
async fn pending_replay(host: &NodeAgentContext, id: &str) -> Option<WalPosition> {
    let server = host.postgres_server(id).ok()?;
    let wal = server.flushed_wal().await.ok()?;
    let replayed = wal.replayed.filter(|at| Some(*at) < wal.flushed)?;
    let lag = server.follower_lag().await.ok()??;
    (!lag.paused && lag.wait.is_none()).then_some(replayed)
}

/// The instance's name and the evidence, unless the engine simply answers.
async fn probe(
    host: &NodeAgentContext,
    resource_id: &str,
    server: &dyn SqlServer,
    answers_ping: bool,
    is_replay_stuck: bool,
) -> Result<Option<(String, EngineHangSymptoms)>, ReconcileError> {
    if answers_ping && !is_replay_stuck && !server.process().is_stopped() {
        return Ok(None);
    }
    let facts = EngineHangSymptoms {
        answers_ping,
        is_replay_stuck,
        answers_login: timeout(PROBE_EVERY / 2, server.answers_login())
            .await
            .is_ok(),
        vitals: server.process().vitals().await?,
        ..EngineHangSymptoms::default()
    };
    Ok(with_role(host, resource_id, facts)?)
}

fn with_role(
    host: &NodeAgentContext,
    resource_id: &str,
    mut facts: EngineHangSymptoms,
) -> Result<Option<(String, EngineHangSymptoms)>, CatalogError> {
    let (view, node) = (host.catalog.view(), &host.config.node);
    if let Some(stored) = view.find(|it: &Instance| it.resource_id == resource_id)? {
        let (instance, topology) = (&stored.record, &stored.record.topology);
        facts.writes = topology.primary.as_ref() == Some(node);
        let reboots = matches!(
            instance.order,
            Some(QueuedInstanceOperation::Reboot | QueuedInstanceOperation::RebootWithFailover)
        );
        let is_replaced = topology
            .members
            .get(node)
            .is_none_or(|own| own.state == InstanceMemberLifecycle::Building);
        facts.is_to_end = instance.desired != DesiredInstanceState::Running
            || if facts.writes { reboots } else { is_replaced };
        return Ok(Some((stored.id, facts)));
    }
    for cluster in view.list::<Cluster>()?.into_iter().map(|it| it.record) {
        let mut members = cluster.members.iter();
        if let Some((name, member)) = members.find(|(_, it)| it.resource_id == resource_id) {
            facts.is_on_volume = true;
            facts.writes = cluster.writer.as_ref() == Some(name);
            facts.is_to_end = member.order.is_some()
                || member.desired != MemberDeletionIntent::Running
                || cluster.desired != DesiredInstanceState::Running;
            return Ok(Some((name.clone(), facts)));
        }
    }
    Ok(None)
}

async fn report(host: Arc<NodeAgentContext>, instance: String) {
    let zone = host.config.node.zone();
    let message = format!("The database engine in {zone} was hung, and was killed");
    let (now, owner) = (UnixMillis::now(), &host.config.owner);
    let (id, event) = instance_event(now, owner, &instance, &message, EventCategory::Failure);
    if let Err(error) = host.catalog.commit(Txn::new().put(&id, &event)).await {
        tracing::warn!(instance, %error, "the event about a hung engine was not written");
    }
}
