//! Samples the active sessions of a node's engines each second.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::key_of;
use quorate_engines::{SessionAdminConnection, SessionWaitEvent};
use quorate_metrics::{MetricSubject, SampleSummary};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::Instance;
use quorate_rds::monitored_instances::InsightsOrLogExportInstance;
use quorate_rds_agent::NodeAgentContext;
use tokio::task::JoinSet;
use xxhash_rust::xxh3::xxh3_64;

use crate::current_sessions::{CPU, RedactedSession, connect};
use crate::history_quorum_client::InsightsRegionDependencies;
use crate::session_counts::{LoadTimeSeries, SessionDimensions};
use crate::store::HOUR_S;

/// The seconds of session samples in one batch, which a node loses if it dies. It divides an hour, so that a batch belongs to one
/// hourly file.
const BATCH_S: u64 = 5;
/// The most distinct combinations of session dimensions per hour. Further sessions keep only their wait event.
const KEYS_MAX: usize = 4_000;

/// Samples until the future is dropped. Each engine has a task, so that one that hangs holds up no other.
pub async fn sample_sessions(host: Arc<NodeAgentContext>, region: InsightsRegionDependencies) {
    let view = host.catalog.view();
    let mut changes = view.watch(&[key_of::<Instance>(""), key_of::<Cluster>("")]);
    let mut tasks: Vec<(InsightsOrLogExportInstance, JoinSet<()>)> = Vec::new();
    loop {
        match InsightsOrLogExportInstance::all(view) {
            Ok(mut due) => {
                due.retain(|it| {
                    it.insights_days.is_some() && it.node.as_ref() == Some(&host.config.node)
                });
                let is_same = |a: &InsightsOrLogExportInstance, b: &InsightsOrLogExportInstance| {
                    a.resource_id == b.resource_id && a.name == b.name
                };
                tasks.retain(|(running, _)| due.iter().any(|it| is_same(it, running)));
                due.retain(|it| !tasks.iter().any(|(running, _)| is_same(it, running)));
                tasks.extend(due.into_iter().map(|it| {
                    (
                        it.clone(),
                        JoinSet::from_iter([sample(host.clone(), region.clone(), it)]),
                    )
                }));
            }
            Err(error) => {
                tracing::error!(%error, "the instances with Performance Insights cannot be read")
            }
        }
        changes.changed().await.expect("the host keeps the view");
    }
}

async fn sample(
    host: Arc<NodeAgentContext>,
    region: InsightsRegionDependencies,
    instance: InsightsOrLogExportInstance,
) {
    let mut monitor = None;
    let mut batch = LoadTimeSeries::default();
    let mut keys = BTreeSet::new();
    let mut last_s = 0;
    loop {
        // Sample in the middle of each second, so that timer jitter skips no second.
        tokio::time::sleep(Duration::from_millis(1_500 - UnixMillis::now().0 % 1_000)).await;
        let at_s = UnixMillis::now().seconds();
        if at_s / BATCH_S != last_s / BATCH_S && !batch.slots.is_empty() {
            report(&host, &instance, &batch, last_s);
            tokio::spawn(
                region
                    .clone()
                    .store(instance.resource_id.clone(), std::mem::take(&mut batch)),
            );
        }
        if at_s / HOUR_S != last_s / HOUR_S {
            keys.clear();
        }
        last_s = at_s;
        match active(&host, &instance, &mut monitor).await {
            Ok(sessions) => batch.add_sample(
                at_s,
                sessions
                    .into_iter()
                    .map(|session| keyed(session, &mut keys)),
            ),
            Err(why) => tracing::debug!(instance = instance.name, why, "a second has no sample"),
        }
    }
}

async fn active(
    host: &NodeAgentContext,
    instance: &InsightsOrLogExportInstance,
    kept: &mut Option<Box<dyn SessionAdminConnection>>,
) -> Result<Vec<RedactedSession>, String> {
    let monitor = match kept.take() {
        Some(monitor) => monitor,
        None => connect(host, instance).await?,
    };
    let sessions = monitor
        .sessions(false)
        .await
        .map_err(|error| error.to_string())?;
    *kept = Some(monitor);
    Ok(sessions
        .into_iter()
        .filter(|it| it.wait != SessionWaitEvent::Idle)
        .map(|it| RedactedSession::of(it, instance))
        .collect())
}

fn keyed(session: RedactedSession, known: &mut BTreeSet<u64>) -> (SessionDimensions, String) {
    let key = SessionDimensions {
        wait: session.wait,
        statement: xxh3_64(session.statement.as_bytes()),
        user: session.user,
        host: session.host,
        database: session.database,
        application: session.application,
        session_type: session.kind,
        item_key: Vec::new(),
    };
    let id = key.id();
    if known.len() >= KEYS_MAX && !known.contains(&id) {
        return (
            SessionDimensions {
                wait: key.wait,
                ..SessionDimensions::default()
            },
            String::from("(other statements)"),
        );
    }
    known.insert(id);
    (key, session.statement)
}

fn report(
    host: &NodeAgentContext,
    instance: &InsightsOrLogExportInstance,
    batch: &LoadTimeSeries,
    at_s: u64,
) {
    let subject = MetricSubject::new("AWS/RDS").with("DBInstanceIdentifier", &instance.name);
    for slot in batch.slots.values() {
        let all: u64 = slot.counts.values().sum();
        let running: u64 = slot
            .counts
            .iter()
            .filter(|(id, _)| batch.keys[*id].wait == CPU)
            .map(|(_, count)| count)
            .sum();
        for (name, count) in [
            ("DBLoad", all),
            ("DBLoadCPU", running),
            ("DBLoadNonCPU", all - running),
        ] {
            host.recorder.add(
                subject.metric(name),
                "None",
                at_s - at_s % host.recorder.minute_s(),
                &SampleSummary::of(count as f64, 1.0),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_new_statements_are_counted_within_the_bound() {
        let mut known = BTreeSet::new();
        let mut load = LoadTimeSeries::default();
        load.add_sample(
            0,
            (0..2 * KEYS_MAX).map(|n| {
                keyed(
                    RedactedSession {
                        statement: format!("TABLE t{n}"),
                        ..RedactedSession::default()
                    },
                    &mut known,
                )
            }),
        );
        assert_eq!(load.keys.len(), KEYS_MAX + 1);
        assert_eq!(
            load.slots[&0].counts.values().sum::<u64>(),
            2 * KEYS_MAX as u64
        );
    }
}
