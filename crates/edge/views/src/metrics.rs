//! The metrics page of a gateway: its relays, and what the catalogs' leaders know of nodes and members.

mod aurora;
mod backups;
mod cloudwatch_status_metrics;
mod database_availability;
mod disk_usage_report;
mod dynamodb;
mod health;
mod redundancy_monitor;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate_base::{RegionName, UnixMillis};
use quorate_cloudwatch::MetricHistoryClient;
use quorate_control::RemoteCatalog;
use quorate_dynamodb::api::ApiCallCounters;
use quorate_dynamodb::operator_table_status::TableStatusCollector;
use quorate_gateway::front_door::MetricsPage;
use quorate_gateway::relay::Relay;
use quorate_metrics::MetricBatch;

use crate::metrics::health::HealthGaugeSamples;
use crate::status::{MemberStatusRow, NodeStatus, RegionStatus, region_status};

pub use cloudwatch_status_metrics::record_status;
pub use database_availability::ResourceMemberHealth;
pub use disk_usage_report::{report_disk, report_retired};

/// The interval at which the metrics page refreshes a region's status from the catalog's leader.
const REFRESH_EVERY: Duration = Duration::from_secs(5);

/// The metrics page counts as unused if it was not scraped for this long.
const READ_WITHIN: Duration = Duration::from_secs(90);

/// The gateway's Prometheus metrics page, with the counters and cached region statuses that it is rendered from.
pub struct PrometheusExporter {
    relay: Relay,
    counters: Arc<ApiCallCounters>,
    regions: Mutex<BTreeMap<RegionName, RegionStatus>>,
    health: Mutex<BTreeMap<RegionName, HealthGaugeSamples>>,
    newest: Mutex<BTreeMap<RegionName, MetricBatch>>,
    /// When the metrics page was last scraped; none before the first scrape.
    read_at: Mutex<Option<Instant>>,
}

impl PrometheusExporter {
    /// Creates the gateway's Prometheus metrics page, with no region added yet.
    pub fn new(relay: Relay, counters: Arc<ApiCallCounters>) -> PrometheusExporter {
        PrometheusExporter {
            relay,
            counters,
            regions: Mutex::default(),
            health: Mutex::default(),
            newest: Mutex::default(),
            read_at: Mutex::default(),
        }
    }

    /// Periodically refreshes a region's status and samples for the metrics page, until the future is dropped.
    pub async fn follow(
        self: Arc<Self>,
        region: RegionName,
        remote: Arc<RemoteCatalog>,
        surveyor: TableStatusCollector,
        history: Arc<MetricHistoryClient>,
    ) {
        loop {
            let surveyor = self.is_read().then_some(&surveyor);
            let seen = async {
                let status = region_status(&region, &remote, surveyor).await?;
                anyhow::Ok((HealthGaugeSamples::gather(&status, &remote).await?, status))
            };
            match seen.await {
                Ok((samples, status)) => self.take(&region, samples, Some(status)),
                Err(error) => {
                    tracing::debug!(%region, %error, "the metrics page shows the catalog as down");
                    self.take(&region, HealthGaugeSamples::unanswered(), None);
                }
            }
            self.take_newest(&region, &history).await;
            tokio::time::sleep(REFRESH_EVERY).await;
        }
    }
}

impl PrometheusExporter {
    /// Whether the metrics page was scraped recently. Only then are nodes queried about their DynamoDB partitions.
    fn is_read(&self) -> bool {
        let read_at = self.read_at.lock().expect("no holder of the lock panics");
        read_at.is_some_and(|at| at.elapsed() < READ_WITHIN)
    }

    async fn take_newest(&self, region: &RegionName, history: &MetricHistoryClient) {
        let since_s =
            UnixMillis::now().seconds() - 2 * history.recorder.minute_s() - history.delay_s();
        let mut newest = MetricBatch::default();
        if self.is_read() {
            match tokio::time::timeout(REFRESH_EVERY / 5, history.newest("AWS/", since_s)).await {
                Ok(Ok(found)) => newest = found,
                failure => {
                    tracing::debug!(%region, ?failure, "the metrics page lacks CloudWatch's figures")
                }
            }
        }
        self.newest
            .lock()
            .expect("no holder of the lock panics")
            .insert(region.clone(), newest);
    }

    /// Stores a region's latest samples and status. Without a new status, the old one is removed instead of served stale.
    fn take(&self, region: &RegionName, samples: HealthGaugeSamples, status: Option<RegionStatus>) {
        let health = self.health.lock();
        health
            .expect("no holder of the lock panics")
            .insert(region.clone(), samples);
        let mut regions = self.regions.lock().expect("no holder of the lock panics");
        match status {
            Some(status) => regions.insert(region.clone(), status),
            None => regions.remove(region),
        };
    }
}

impl PrometheusExporter {
    /// Renders the metrics page. The call counts as a scrape only if `is_interested`, since a scrape makes the gateway query all
    /// DynamoDB partitions.
    pub fn page(&self, is_interested: bool) -> String {
        if is_interested {
            *self.read_at.lock().expect("no holder of the lock panics") = Some(Instant::now());
        }
        let mut page = String::new();
        relay_families(&mut page, &self.relay);
        let health = self.health.lock().expect("no holder of the lock panics");
        health::families(&mut page, &health);
        drop(health);
        let regions = self.regions.lock().expect("no holder of the lock panics");
        region_families(&mut page, &regions);
        aurora::families(&mut page, &regions);
        dynamodb::families(&mut page, &regions, &self.counters.counts());
        cloudwatch_status_metrics::families(
            &mut page,
            &self.newest.lock().expect("no holder of the lock panics"),
        );
        page
    }
}

impl MetricsPage for PrometheusExporter {
    fn render(&self) -> String {
        self.page(true)
    }
}

fn relay_families(page: &mut String, relay: &Relay) {
    let stats = relay.stats();
    for (name, help, value) in [
        (
            "relay_connections_total",
            "Connections accepted by the endpoints.",
            stats.opened,
        ),
        (
            "relay_connections_open",
            "Connections that are open.",
            stats.open,
        ),
        (
            "relay_to_target_bytes_total",
            "Bytes carried to databases.",
            stats.to_target_bytes,
        ),
        (
            "relay_to_client_bytes_total",
            "Bytes carried to clients.",
            stats.to_client_bytes,
        ),
        (
            "relay_cuts_total",
            "Connections cut by a change of primary.",
            stats.cuts,
        ),
        (
            "relay_waits_total",
            "Connections that waited for a database.",
            stats.waits,
        ),
    ] {
        family(page, name, help, kind_of(name), [(String::new(), value)]);
    }
    let refusals = relay.refusals().into_iter().flat_map(|(region, counts)| {
        let labelled = move |(resource, count)| {
            (
                format!("{{region=\"{region}\",resource=\"{resource}\"}}"),
                count,
            )
        };
        counts.into_iter().map(labelled)
    });
    let help = "Connections to this gateway's endpoints that security groups refused.";
    family(
        page,
        "security_group_refusals_total",
        help,
        "counter",
        refusals,
    );
}

fn kind_of(name: &str) -> &'static str {
    if name.ends_with("_total") {
        "counter"
    } else {
        "gauge"
    }
}

fn region_families(page: &mut String, regions: &BTreeMap<RegionName, RegionStatus>) {
    let nodes = regions.values().flat_map(|r| {
        let labels = |n: &NodeStatus| format!("{{region=\"{}\",node=\"{}\"}}", r.region, n.node);
        r.nodes.iter().map(move |n| (labels(n), u64::from(n.alive)))
    });
    family(
        page,
        "node_alive",
        "Whether the node renews its session.",
        "gauge",
        nodes,
    );
    for (name, help, pick) in MEMBER_FAMILIES {
        let values = regions.values().flat_map(|r| {
            r.resources.iter().filter_map(|m| {
                let labels = format!(
                    "{{region=\"{}\",id=\"{}\",node=\"{}\",role=\"{}\"}}",
                    r.region,
                    m.id,
                    m.node.as_ref()?,
                    m.role
                );
                Some((labels, pick(m)?))
            })
        });
        family(page, name, help, "gauge", values);
    }
}

/// Extracts one metric from a member's status, if it has it.
type MemberMetricFn = fn(&MemberStatusRow) -> Option<u64>;

const MEMBER_FAMILIES: [(&str, &str, MemberMetricFn); 5] = [
    (
        "member_in_sync",
        "Whether a standby, a reader or a cache's replica runs and could take over.",
        |m| database_availability::is_in_sync(m).map(u64::from),
    ),
    (
        "member_lag_bytes",
        "Log that a follower has not applied.",
        |m| m.lag_bytes,
    ),
    (
        "member_lag_milliseconds",
        "Age of a follower's newest commit.",
        |m| m.lag_ms,
    ),
    (
        "member_free_storage_bytes",
        "Free space in a DB instance's allocated storage.",
        |m| m.free_storage_bytes,
    ),
    (
        "member_epoch",
        "The epoch of the member's instance or shard.",
        |m| Some(m.epoch.0),
    ),
];

/// One metric family of Prometheus's text format, version 0.0.4.
fn family(
    page: &mut String,
    name: &str,
    help: &str,
    kind: &str,
    values: impl IntoIterator<Item = (String, u64)>,
) {
    let _ = writeln!(
        page,
        "# HELP quorate_{name} {help}\n# TYPE quorate_{name} {kind}"
    );
    for (labels, value) in values {
        let _ = writeln!(page, "quorate_{name}{labels} {value}");
    }
}
