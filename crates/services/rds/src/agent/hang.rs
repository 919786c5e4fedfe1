//! Probes the node's SQL engines, those of Aurora too, and kills one that is hung (`decide::hang`). Its agent then sees a crash.
//!
//! This runs apart from the members' reconcile loops, which a hung engine blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep_until, timeout};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Txn};
use quorate_engines::SqlServer;

use crate::agent::driver::StepError;
use crate::agent::host::AgentHost;
use crate::clusters::model::{Cluster, MemberDesired};
use crate::decide::hang::{HangFacts, PROBE_EVERY, is_hung, is_stalled};
use crate::events::instance_event;
use crate::model::{Desired, EventCategory, Instance, MemberState, Order};

/// Watches the engines until the future is dropped.
pub(super) async fn watch_engines(host: &Arc<AgentHost>) {
    // The number of probes in a row that found an engine stalled, by its process.
    let mut stalls: BTreeMap<Option<u32>, u32> = BTreeMap::new();
    loop {
        let next = Instant::now() + PROBE_EVERY;
        let servers = host.servers().clone();
        let probes = servers
            .iter()
            .map(|(id, server)| probe(host, id, server.as_ref()));
        let found = join_all(probes).await;
        let before = std::mem::take(&mut stalls);
        for ((resource, server), found) in servers.iter().zip(found) {
            let process = server.process();
            match found {
                Ok(Some((name, facts))) if is_stalled(facts) && !process.is_paused() => {
                    let count = before.get(&process.pid()).map_or(1, |count| count + 1);
                    if is_hung(facts, count) {
                        tracing::warn!(resource, ?facts, "a hung engine is killed");
                        process.kill_as_hung();
                        tokio::spawn(report(host.clone(), name));
                    } else {
                        stalls.insert(process.pid(), count);
                    }
                }
                Ok(_) => {}
                Err(error) => tracing::debug!(resource, %error, "an engine was not probed"),
            }
        }
        // An engine's last reference ends its processes.
        drop(servers);
        sleep_until(next).await;
    }
}

/// The instance's name and the evidence, unless the engine simply answers.
async fn probe(
    host: &AgentHost,
    resource_id: &str,
    server: &dyn SqlServer,
) -> Result<Option<(String, HangFacts)>, StepError> {
    // An error is an answer too.
    let answers_ping = timeout(PROBE_EVERY / 2, server.ping()).await.is_ok();
    if answers_ping && !server.process().is_stopped() {
        return Ok(None);
    }
    let facts = HangFacts {
        answers_ping,
        answers_login: timeout(PROBE_EVERY / 2, server.answers_login())
            .await
            .is_ok(),
        vitals: server.process().vitals().await?,
        ..HangFacts::default()
    };
    Ok(with_role(host, resource_id, facts)?)
}

fn with_role(
    host: &AgentHost,
    resource_id: &str,
    mut facts: HangFacts,
) -> Result<Option<(String, HangFacts)>, CatalogError> {
    let (view, node) = (host.catalog.view(), &host.config.node);
    if let Some(stored) = view.find(|it: &Instance| it.resource_id == resource_id)? {
        let (instance, topology) = (&stored.record, &stored.record.topology);
        facts.writes = topology.primary.as_ref() == Some(node);
        let reboots = matches!(
            instance.order,
            Some(Order::Reboot | Order::RebootWithFailover)
        );
        let is_replaced = topology
            .members
            .get(node)
            .is_none_or(|own| own.state == MemberState::Building);
        facts.is_to_end = instance.desired != Desired::Running
            || if facts.writes { reboots } else { is_replaced };
        return Ok(Some((stored.id, facts)));
    }
    for cluster in view.list::<Cluster>()?.into_iter().map(|it| it.record) {
        let mut members = cluster.members.iter();
        if let Some((name, member)) = members.find(|(_, it)| it.resource_id == resource_id) {
            facts.is_on_volume = true;
            facts.writes = cluster.writer.as_ref() == Some(name);
            facts.is_to_end = member.order.is_some()
                || member.desired != MemberDesired::Running
                || cluster.desired != Desired::Running;
            return Ok(Some((name.clone(), facts)));
        }
    }
    Ok(None)
}

async fn report(host: Arc<AgentHost>, instance: String) {
    let zone = host.config.node.zone();
    let message = format!("The database engine in {zone} was hung, and was killed");
    let (now, owner) = (UnixMillis::now(), &host.config.owner);
    let (id, event) = instance_event(now, owner, &instance, &message, EventCategory::Failure);
    if let Err(error) = host.catalog.commit(Txn::new().put(&id, &event)).await {
        tracing::warn!(instance, %error, "the event about a hung engine was not written");
    }
}
