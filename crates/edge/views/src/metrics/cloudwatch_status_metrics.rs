//! Connects the metrics page with CloudWatch: records the figures of `quorate status` as metrics, and exports their newest
//! points.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{RegionName, UnixMillis};
use quorate_cloudwatch::has_fast_alarms;
use quorate_control::RemoteCatalog;
use quorate_dynamodb::model::TableRecord;
use quorate_dynamodb::operator_table_status::TableStatusCollector;
use quorate_metrics::{MetricBatch, MetricIdentity, MetricRecorder, MetricSubject, SampleSummary};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::events::RegionAccount;
use quorate_rds_agent::metric_subjects;

use crate::metrics::redundancy_monitor::RedundancyLossNotifier;
use crate::status::{ClusterVolumeStatus, MemberStatusRow, PAUSED, RegionStatus, region_status};

/// The time between two samples while an alarm has a period below a minute.
const FAST_S: u64 = 5;
/// The maximum size of an Aurora volume, as at AWS.
const VOLUME_BYTES_MAX: u64 = 128 << 40;

#[derive(Default)]
struct StatusSamplesForCloudWatch(BTreeMap<(MetricIdentity, &'static str), SampleSummary>);

/// Records replication lags and storage sizes as CloudWatch metrics, until the future is dropped. Every gateway does so, but each
/// sample counts only once.
pub async fn record_status(
    owner: RegionAccount,
    remote: Arc<RemoteCatalog>,
    surveyor: TableStatusCollector,
    recorder: MetricRecorder,
) {
    let region = owner.region.clone();
    let mut protection = RedundancyLossNotifier {
        catalog: remote.catalog(),
        owner,
        recorder: recorder.clone(),
        seen: Default::default(),
    };
    let view = remote.catalog().view().clone();
    let mut recorded_s = 0;
    loop {
        tokio::time::sleep(recorder.period().1.min(Duration::from_secs(1))).await;
        let sample = async {
            let every_s = if has_fast_alarms(&view)? {
                FAST_S.min(recorder.minute_s())
            } else {
                recorder.minute_s()
            };
            let at_s = UnixMillis::now().seconds() / every_s * every_s;
            if at_s > recorded_s {
                let begins_minute = at_s / recorder.minute_s() > recorded_s / recorder.minute_s();
                recorded_s = at_s;
                let has_global = view
                    .find(|table: &TableRecord| table.global.is_some())?
                    .is_some();
                let status =
                    region_status(&region, &remote, has_global.then_some(&surveyor)).await?;
                let replicas = Vec::from_iter(
                    view.select(|cluster: &Cluster| cluster.followed().is_some())?
                        .into_iter()
                        .map(|it| it.id),
                );
                StatusSamplesForCloudWatch::of(&status, &replicas)
                    .0
                    .into_iter()
                    .for_each(|((metric, unit), samples)| {
                        recorder.set(metric, unit, at_s, samples)
                    });
                if begins_minute {
                    protection.poll(&status).await?;
                }
            }
            anyhow::Ok(())
        };
        if let Err(error) = sample.await {
            tracing::debug!(%region, %error, "the metrics of lag and storage lack a sample");
        }
    }
}

impl StatusSamplesForCloudWatch {
    fn of(status: &RegionStatus, replica_clusters: &[String]) -> StatusSamplesForCloudWatch {
        let mut figures = StatusSamplesForCloudWatch::default();
        for member in status
            .resources
            .iter()
            .filter(|member| member.kind != "cache-node" && member.role != "standby")
        {
            figures.of_member(member, replica_clusters.contains(&member.resource));
        }
        for volume in &status.volumes {
            let cluster =
                [MetricSubject::new("AWS/RDS").with("DBClusterIdentifier", &volume.cluster)];
            let used = used_bytes(volume);
            figures.add(
                &cluster,
                "VolumeBytesUsed",
                "Bytes",
                used.map(|used| used as f64),
            );
            figures.add(
                &cluster,
                "AuroraVolumeBytesLeftTotal",
                "Bytes",
                used.map(|used| VOLUME_BYTES_MAX.saturating_sub(used) as f64),
            );
        }
        for table in &status.tables {
            for (to, backlog) in &table.replication {
                let way = [MetricSubject::new("AWS/DynamoDB")
                    .with("TableName", &table.name)
                    .with("ReceivingRegion", to.as_str())];
                // Count the age of the oldest unreplicated write too, so that the latency rises while replication is stuck.
                figures.add(
                    &way,
                    "ReplicationLatency",
                    "Milliseconds",
                    Some(backlog.latency_ms.max(backlog.oldest_ms) as f64),
                );
                figures.add(
                    &way,
                    "PendingReplicationCount",
                    "Count",
                    Some(backlog.pending as f64),
                );
            }
        }
        figures
    }

    fn of_member(&mut self, member: &MemberStatusRow, is_of_replica: bool) {
        let cluster = matches!(member.role, "writer" | "reader")
            .then_some((member.resource.as_str(), member.role == "writer"));
        let subjects = metric_subjects(&member.id, cluster);
        let lag_ms = member.lag_ms.map(|ms| ms as f64);
        let lag_s = lag_ms.map(|ms| ms / 1_000.0);
        self.add(
            &subjects,
            "FreeStorageSpace",
            "Bytes",
            member.free_storage_bytes.map(|bytes| bytes as f64),
        );
        self.add(&subjects[..1], "ReplicaLag", "Seconds", lag_s);
        if member.kind == "db-cluster-member" {
            self.add(&subjects, "AuroraReplicaLag", "Milliseconds", lag_ms);
        }
        if is_of_replica && member.role == "writer" {
            // Report AWS's special lag value for a replica whose replication is not running.
            self.add(
                &subjects,
                "AuroraBinlogReplicaLag",
                "Seconds",
                lag_s.or(Some(-1.0)),
            );
        }
        if member.state == PAUSED {
            for (name, unit) in [
                ("ServerlessDatabaseCapacity", "Count"),
                ("ACUUtilization", "Percent"),
                ("CPUUtilization", "Percent"),
            ] {
                self.add(&subjects, name, unit, Some(0.0));
            }
        }
    }

    fn add(
        &mut self,
        subjects: &[MetricSubject],
        name: &str,
        unit: &'static str,
        value: Option<f64>,
    ) {
        let Some(value) = value else { return };
        for subject in subjects {
            self.0
                .entry((subject.metric(name), unit))
                .or_default()
                .add(&SampleSummary::of(value, 1.0));
        }
    }
}

/// A volume's used size: the sum of the largest segment of each protection group.
fn used_bytes(volume: &ClusterVolumeStatus) -> Option<u64> {
    volume
        .groups
        .iter()
        .map(|group| {
            group
                .segments
                .iter()
                .filter_map(|segment| segment.bytes)
                .max()
        })
        .sum()
}

/// Appends the last minute of each service's CloudWatch metrics to the metrics page. Their names need no escaping in labels.
pub(super) fn families(page: &mut String, regions: &BTreeMap<RegionName, MetricBatch>) {
    for (statistic, is_sum) in [("average", false), ("sum", true)] {
        let name = format!("quorate_cloudwatch_last_{statistic}_value");
        let _ = writeln!(
            page,
            "# HELP {name} The {statistic} of a CloudWatch metric's last minute.\n# TYPE {name} gauge"
        );
        for (region, batch) in regions {
            for (MetricIdentity { of, name: metric }, series) in &batch.0 {
                let (sum, count) = series.points.values().fold((0.0, 0.0), |all, samples| {
                    (all.0 + samples.sum, all.1 + samples.count)
                });
                let dimensions = Vec::from_iter(
                    of.dimensions
                        .iter()
                        .map(|(name, value)| format!("{name}={value}")),
                )
                .join(" ");
                let namespace = &of.namespace;
                let value = if is_sum { sum } else { sum / count };
                let _ = writeln!(
                    page,
                    "{name}{{region=\"{region}\",namespace=\"{namespace}\",metric=\"{metric}\",dimensions=\"{dimensions}\"}} {value}"
                );
            }
        }
    }
}
