//! DynamoDB's part of the metrics page.

use std::collections::BTreeMap;
use std::fmt::Write;

use quorate_base::RegionName;
use quorate_dynamodb::api::OperationCountsSnapshot;

use crate::metrics::family;
use crate::status::RegionStatus;

/// Replicas shown at most: those that are furthest behind come first.
const REPLICAS_MAX: usize = 1_000;
/// Maximum partitions on the metrics page. The busiest come first.
const PARTITIONS_MAX: usize = 1_000;
/// The most DynamoDB tables on the metrics page. Those whose GSIs lag most come first.
const TABLES_MAX: usize = 1_000;

/// Appends all of DynamoDB's metric families to the page.
pub(super) fn families(
    page: &mut String,
    regions: &BTreeMap<RegionName, RegionStatus>,
    counts: &[OperationCountsSnapshot],
) {
    let mut lags = lags(regions);
    lags.sort_by_key(|(_, lag)| std::cmp::Reverse(*lag));
    lags.truncate(REPLICAS_MAX);
    family(
        page,
        "dynamodb_partition_lag_entries",
        "Log entries that the partition's leader has applied and this replica has not.",
        "gauge",
        lags,
    );
    let mut outboxes = outboxes(regions);
    outboxes.sort_by_key(|(_, entries)| std::cmp::Reverse(*entries));
    outboxes.truncate(TABLES_MAX);
    family(
        page,
        "dynamodb_outbox_entries",
        "Changes that the table's global indexes have not confirmed.",
        "gauge",
        outboxes,
    );
    loads(page, regions);
    replication(page, regions);
    let requests = counts.iter().flat_map(|counts| {
        let statuses = counts.statuses.iter();
        statuses.map(|(status, count)| {
            let labels = format!("{{operation=\"{}\",status=\"{status}\"}}", counts.operation);
            (labels, *count)
        })
    });
    family(
        page,
        "dynamodb_requests_total",
        "Answered calls.",
        "counter",
        requests,
    );
    durations(page, counts);
}

fn lags(regions: &BTreeMap<RegionName, RegionStatus>) -> Vec<(String, u64)> {
    let mut lags = Vec::new();
    for region in regions.values() {
        for table in &region.tables {
            for partition in &table.partitions {
                for replica in &partition.replicas {
                    let labels = format!(
                        "{{region=\"{}\",table=\"{}\",partition=\"{}\",node=\"{}\"}}",
                        region.region, table.name, partition.partition, replica.node
                    );
                    lags.extend(replica.lag_entries.map(|lag| (labels, lag)));
                }
            }
        }
    }
    lags
}

fn loads(page: &mut String, regions: &BTreeMap<RegionName, RegionStatus>) {
    let mut loads = Vec::new();
    for region in regions.values() {
        for table in &region.tables {
            for partition in &table.partitions {
                let labels = format!(
                    "{{region=\"{}\",table=\"{}\",partition=\"{}\"}}",
                    region.region, table.name, partition.partition
                );
                loads.push((labels, partition.reads_per_s, partition.writes_per_s));
            }
        }
    }
    loads.sort_by_key(|(_, reads, writes)| std::cmp::Reverse(reads + 3 * writes));
    loads.truncate(PARTITIONS_MAX);
    // Also export the old names without `_per_second`, which earlier releases published.
    for ending in ["", "_per_second"] {
        family(
            page,
            &format!("dynamodb_partition_read_units{ending}"),
            "Read units per second recently requested from the partition's replicas.",
            "gauge",
            loads.iter().map(|load| (load.0.clone(), load.1)),
        );
        family(
            page,
            &format!("dynamodb_partition_write_units{ending}"),
            "Write units per second recently requested from the partition's leader.",
            "gauge",
            loads.iter().map(|load| (load.0.clone(), load.2)),
        );
    }
}

fn replication(page: &mut String, regions: &BTreeMap<RegionName, RegionStatus>) {
    let mut ways = Vec::new();
    for region in regions.values() {
        for table in &region.tables {
            for (to, backlog) in &table.replication {
                let labels = format!(
                    "{{region=\"{}\",table=\"{}\",receiving_region=\"{to}\"}}",
                    region.region, table.name
                );
                ways.push((
                    labels,
                    [backlog.pending, backlog.oldest_ms, backlog.latency_ms],
                ));
            }
        }
    }
    ways.sort_by_key(|(_, figures)| std::cmp::Reverse(*figures));
    ways.truncate(TABLES_MAX);
    let families = [
        (
            "dynamodb_replication_pending_records",
            "Writes that the receiving region has not confirmed.",
        ),
        (
            "dynamodb_replication_oldest_milliseconds",
            "The age of the oldest write that the receiving region has not confirmed.",
        ),
        (
            "dynamodb_replication_latency_milliseconds",
            "ReplicationLatency: from the last writes to their confirmation.",
        ),
    ];
    for (at, (name, help)) in families.into_iter().enumerate() {
        family(
            page,
            name,
            help,
            "gauge",
            ways.iter()
                .map(|(labels, figures)| (labels.clone(), figures[at])),
        );
    }
}

fn outboxes(regions: &BTreeMap<RegionName, RegionStatus>) -> Vec<(String, u64)> {
    let mut outboxes = Vec::new();
    for region in regions.values() {
        for table in &region.tables {
            let labels = format!("{{region=\"{}\",table=\"{}\"}}", region.region, table.name);
            outboxes.push((labels, table.outbox_entries));
        }
    }
    outboxes
}

fn durations(page: &mut String, counts: &[OperationCountsSnapshot]) {
    const NAME: &str = "quorate_dynamodb_request_duration_seconds";
    let _ = writeln!(
        page,
        "# HELP {NAME} Time from a call's body to its answer.\n# TYPE {NAME} histogram"
    );
    for counts in counts {
        let operation = counts.operation;
        for (bound_us, within) in &counts.within {
            let bound = seconds(*bound_us);
            let _ = writeln!(
                page,
                "{NAME}_bucket{{operation=\"{operation}\",le=\"{bound}\"}} {within}"
            );
        }
        let count = counts.count;
        let sum = seconds(counts.sum_us);
        let _ = writeln!(
            page,
            "{NAME}_bucket{{operation=\"{operation}\",le=\"+Inf\"}} {count}\n\
             {NAME}_sum{{operation=\"{operation}\"}} {sum}\n\
             {NAME}_count{{operation=\"{operation}\"}} {count}"
        );
    }
}

/// Converts microseconds to seconds, Prometheus's base unit.
#[expect(
    clippy::cast_precision_loss,
    reason = "exact up to 285 years of microseconds"
)]
fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_histogram_ends_with_everything() {
        let counts = OperationCountsSnapshot {
            operation: "PutItem",
            statuses: vec![("2xx", 3)],
            within: vec![(250, 1), (1_000_000, 2)],
            count: 3,
            sum_us: 2_500_000,
        };
        let mut page = String::new();
        families(&mut page, &BTreeMap::new(), &[counts]);
        let expected = [
            "quorate_dynamodb_requests_total{operation=\"PutItem\",status=\"2xx\"} 3",
            "quorate_dynamodb_request_duration_seconds_bucket{operation=\"PutItem\",le=\"0.00025\"} 1",
            "quorate_dynamodb_request_duration_seconds_bucket{operation=\"PutItem\",le=\"1\"} 2",
            "quorate_dynamodb_request_duration_seconds_bucket{operation=\"PutItem\",le=\"+Inf\"} 3",
            "quorate_dynamodb_request_duration_seconds_sum{operation=\"PutItem\"} 2.5",
            "quorate_dynamodb_request_duration_seconds_count{operation=\"PutItem\"} 3",
        ];
        for line in expected {
            assert!(page.lines().any(|l| l == line), "{line} is not in\n{page}");
        }
    }
}
