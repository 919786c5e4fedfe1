//! The metrics of `AWS/RDS` that a node measures at its engines, once a minute.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use tokio::task::JoinSet;

use quorate_control::{CatalogError, StoredRecord};
use quorate_engines::{
    DiskIoCounters, EngineError, EngineResourceUsage, HostCapacity, ServerActivityStats, SqlServer,
    TransactionLogUsage,
};
use quorate_metrics::MetricSubject;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, PrimaryOrStandby, cluster_named};
use quorate_rds::offerings::{InstanceClass, find_class};

use crate::agent_context::NodeAgentContext;
use crate::disk_reserve_enforcement::disk_of;
use crate::temp_file_quota::local_storage;

/// The CloudWatch dimensions under which a DB instance's metrics are reported. `cluster` has the identifier of its DB cluster, if
/// any, and whether the instance is that cluster's writer.
#[must_use]
pub fn metric_subjects(instance: &str, cluster: Option<(&str, bool)>) -> Vec<MetricSubject> {
    let rds = MetricSubject::new("AWS/RDS");
    let mut subjects = vec![rds.with("DBInstanceIdentifier", instance)];
    if let Some((id, writes)) = cluster {
        let cluster = rds.with("DBClusterIdentifier", id);
        subjects.extend([
            cluster.with("Role", if writes { "WRITER" } else { "READER" }),
            cluster,
        ]);
    }
    subjects
}

/// The metric dimensions and instance class of an engine that users see as a DB instance.
struct InstanceMetricLabels {
    subjects: Vec<MetricSubject>,
    class: InstanceClass,
    cpus: f64,
    is_aurora: bool,
}

/// Reports the engines' metrics until the future is dropped. Each engine has its own task, so that a hung engine delays no other.
pub async fn report_metrics(host: Arc<NodeAgentContext>) {
    let mut watched: BTreeMap<(String, Instant), JoinSet<()>> = BTreeMap::new();
    loop {
        let servers = host.servers().clone();
        let mut before = std::mem::take(&mut watched);
        for (id, server) in servers {
            let key = (id.clone(), server.process().started());
            let task = before.remove(&key).unwrap_or_else(|| {
                JoinSet::from_iter([watch(host.clone(), id, Arc::downgrade(&server))])
            });
            watched.insert(key, task);
        }
        drop(before);
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}

/// Reports one engine's metrics. The reference is weak, because an engine ends when its owner lets go of it.
async fn watch(
    host: Arc<NodeAgentContext>,
    resource_id: String,
    server: std::sync::Weak<dyn SqlServer>,
) {
    let mut last = PreviousMetricCounters::default();
    loop {
        let (at_s, rest) = host.recorder.period();
        tokio::time::sleep(rest).await;
        match (dimensions_of(&host, &resource_id), server.upgrade()) {
            (Ok(Some(named)), Some(server)) => {
                if let Err(error) = last.measure(&host, &named, &*server, at_s).await {
                    tracing::debug!(resource = resource_id, %error, "an engine's metrics lack a minute");
                }
            }
            (Err(error), _) => tracing::warn!(%error, "an engine's metrics have no name"),
            _ => last = PreviousMetricCounters::default(),
        }
    }
}

/// Looks up the DB instance under which an engine's CloudWatch metrics are reported. None for a Multi-AZ standby, which users do
/// not see.
fn dimensions_of(
    host: &NodeAgentContext,
    resource_id: &str,
) -> Result<Option<InstanceMetricLabels>, CatalogError> {
    let view = host.catalog.view();
    let node = &host.config.node;
    let of_instance = |StoredRecord { id, record, .. }: StoredRecord<Instance>| {
        let leads = record.topology.role_of(node)? == PrimaryOrStandby::Primary;
        let subjects = match &record.cluster {
            Some(form) => metric_subjects(
                &form.instance_on(node)?.id,
                Some((cluster_named(&id)?, leads)),
            ),
            None => leads.then(|| metric_subjects(&id, None))?,
        };
        let class = find_class(&record.settings.class)?;
        Some(InstanceMetricLabels {
            subjects,
            cpus: class.vcpus.into(),
            class,
            is_aurora: false,
        })
    };
    let of_cluster = |StoredRecord { id, record, .. }: StoredRecord<Cluster>| {
        let (name, member) = record
            .members
            .iter()
            .find(|(_, member)| member.resource_id == resource_id)?;
        let class = record.class_of(member)?;
        let cpus = record
            .scaling_of(member)
            .map_or(class.vcpus.into(), |scaling| scaling.max.cpus());
        Some(InstanceMetricLabels {
            subjects: metric_subjects(name, Some((&id, record.is_writer(name)))),
            class,
            cpus,
            is_aurora: true,
        })
    };
    let instance = view
        .lookup(resource_id, |instance: &Instance| {
            instance.resource_id == resource_id
        })?
        .pop();
    let cluster = view
        .table::<Cluster>()?
        .indexed(resource_id)
        .next()
        .cloned();
    Ok(instance
        .and_then(of_instance)
        .or(cluster.and_then(of_cluster)))
}

/// The previous readings of one database engine's cumulative counters, from which its metrics' rates are computed.
#[derive(Default)]
struct PreviousMetricCounters {
    usage: Option<(Instant, EngineResourceUsage)>,
    activity: Option<(Instant, ServerActivityStats)>,
    log: Option<(Instant, TransactionLogUsage)>,
}

impl PreviousMetricCounters {
    async fn measure(
        &mut self,
        host: &NodeAgentContext,
        named: &InstanceMetricLabels,
        server: &dyn SqlServer,
        at_s: u64,
    ) -> Result<(), EngineError> {
        let sample = |figures: &[_]| host.recorder.sample(&named.subjects, at_s, figures);
        let usage = server.process().usage().await?;
        let machine = HostCapacity::read().map_err(EngineError::io("measure the host"))?;
        let started = server.process().started();
        let (since, before) = self
            .usage
            .replace((Instant::now(), usage))
            .unwrap_or((started, EngineResourceUsage::default()));
        let busy = (usage.cpu_s - before.cpu_s)
            / since.elapsed().as_secs_f64()
            / named.cpus.min(machine.cpus);
        sample(&[
            (
                "CPUUtilization",
                "Percent",
                Some(100.0 * busy.clamp(0.0, 1.0)),
            ),
            (
                "FreeableMemory",
                "Bytes",
                Some(
                    (named.class.memory_bytes as f64 - usage.memory_bytes)
                        .clamp(0.0, machine.available_bytes),
                ),
            ),
            ("SwapUsage", "Bytes", Some(usage.swap_bytes)),
            (
                "EngineUptime",
                "Seconds",
                Some(started.elapsed().as_secs() as f64),
            ),
        ]);
        let now = server.activity().await?;
        sample(&[
            ("DatabaseConnections", "Count", Some(now.connections)),
            ("DBLoad", "None", Some(now.active)),
            ("BlockedTransactions", "Count/Second", Some(now.blocked)),
            ("DiskQueueDepth", "Count", Some(now.disk_queue)),
            ("MaximumUsedTransactionIDs", "Count", now.transaction_ids),
            (
                "RollbackSegmentHistoryListLength",
                "Count",
                now.history_length,
            ),
        ]);
        if let Some((since, before)) = self.activity.replace((Instant::now(), now)) {
            sample(&rates(before, now, since.elapsed().as_secs_f64()));
        }
        if named.is_aurora {
            let files = server.temporary_files().await?;
            let space = local_storage(host, Some(&named.class));
            let free = (u64::from(space.gib) * space.gib_bytes)
                .saturating_sub(files.session_bytes + files.shared_bytes);
            sample(&[(
                "FreeLocalStorage",
                "Bytes",
                disk_of(&host.config.clusters).map(|disk| free.min(disk.free_bytes) as f64),
            )]);
        }
        sample(&self.log_figures(server.log_usage().await?));
        Ok(())
    }

    fn log_figures(
        &mut self,
        now: TransactionLogUsage,
    ) -> [(&'static str, &'static str, Option<f64>); 5] {
        let rate = self
            .log
            .replace((Instant::now(), now))
            .and_then(|(since, before)| {
                Some(
                    (now.wal_position? - before.wal_position?).max(0.0)
                        / since.elapsed().as_secs_f64(),
                )
            });
        [
            ("BinLogDiskUsage", "Bytes", now.binlog_bytes),
            ("TransactionLogsDiskUsage", "Bytes", now.wal_bytes),
            ("TransactionLogsGeneration", "Bytes/Second", rate),
            ("OldestReplicationSlotLag", "Bytes", now.slot_lag_bytes),
            ("ReplicationSlotDiskUsage", "Bytes", now.slot_bytes),
        ]
    }
}

fn rates(
    before: ServerActivityStats,
    now: ServerActivityStats,
    seconds: f64,
) -> [(&'static str, &'static str, Option<f64>); 10] {
    // A cumulative counter falls when a user resets the statistics or drops a database.
    let rise = |total: fn(ServerActivityStats) -> Option<f64>| {
        Some(total(now)? - total(before)?).filter(|rise| *rise >= 0.0)
    };
    let hits = rise(|it| Some(it.hits));
    let reads = rise(|it| Some(it.reads));
    let writes = rise(|it| it.writes);
    let latency = |time: fn(ServerActivityStats) -> Option<DiskIoCounters>| {
        let (now, before) = time(now).zip(time(before))?;
        Some((now.seconds - before.seconds) / (now.operations - before.operations).max(1.0))
            .filter(|each| *each >= 0.0)
    };
    [
        (
            "ReadIOPS",
            "Count/Second",
            reads.map(|count| count / seconds),
        ),
        (
            "WriteIOPS",
            "Count/Second",
            writes.map(|count| count / seconds),
        ),
        (
            "ReadThroughput",
            "Bytes/Second",
            reads.map(|count| count * now.page_bytes / seconds),
        ),
        (
            "WriteThroughput",
            "Bytes/Second",
            writes.map(|count| count * now.page_bytes / seconds),
        ),
        ("ReadLatency", "Seconds", latency(|it| it.read_time)),
        ("WriteLatency", "Seconds", latency(|it| it.write_time)),
        (
            "NetworkReceiveThroughput",
            "Bytes/Second",
            rise(|it| it.received_bytes).map(|bytes| bytes / seconds),
        ),
        (
            "NetworkTransmitThroughput",
            "Bytes/Second",
            rise(|it| it.sent_bytes).map(|bytes| bytes / seconds),
        ),
        (
            "Deadlocks",
            "Count/Second",
            rise(|it| it.deadlocks).map(|count| count / seconds),
        ),
        (
            "BufferCacheHitRatio",
            "Percent",
            hits.zip(reads)
                .map(|(hits, reads)| 100.0 * (1.0 - reads / (hits + reads).max(1.0))),
        ),
    ]
}
