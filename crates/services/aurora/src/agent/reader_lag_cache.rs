//! The lag of a cluster's readers, for an engine that tells clients about all of them.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use quorate_rds::clusters::model::AuroraMemberReport;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::dependencies::AuroraAgentContext;

const ASK_EVERY: Duration = Duration::from_secs(1);
/// The timeout for asking another node for its reader's lag. The query blocks the member's reconcile loop, and so any failover.
const ANSWER_WAIT: Duration = Duration::from_millis(100);
/// How long a lag value is cached, so that one late reply does not remove a reader from a proxy's pool.
const KEPT_FOR: Duration = Duration::from_secs(12);

/// The last known lags in milliseconds, by DB instance identifier.
#[derive(Default)]
pub(super) struct TopologyReaderLagCache(BTreeMap<String, (u64, Instant)>);

impl TopologyReaderLagCache {
    /// Queries the nodes of the readers whose cached lag is stale.
    pub(super) async fn refresh(
        &mut self,
        host: &AuroraAgentContext,
        assignment: &MemberCatalogSnapshot,
    ) {
        self.0.retain(|_, (_, at)| at.elapsed() < KEPT_FOR);
        let mut asking = JoinSet::new();
        for (name, member) in assignment.cluster().readers() {
            let is_due = assignment.cluster().runs(member)
                && self
                    .0
                    .get(name)
                    .is_none_or(|(_, at)| at.elapsed() >= ASK_EVERY);
            if let Some(node) = member.node.clone().filter(|_| is_due) {
                let host = host.base.clone();
                let name = name.clone();
                let key = AuroraMemberReport::key(&member.resource_id);
                asking.spawn(async move {
                    (
                        name,
                        host.report_of::<AuroraMemberReport>(&node, &key, ANSWER_WAIT)
                            .await,
                    )
                });
            }
        }
        for (name, report) in asking.join_all().await {
            match report {
                Ok(report) => self
                    .0
                    .extend(report.lag_ms.map(|ms| (name, (ms, Instant::now())))),
                Err(error) => tracing::debug!(reader = name, %error, "a reader's lag is not known"),
            }
        }
    }

    /// Appends each reader's lag to the topology from [`MemberCatalogSnapshot::reported_members`]. A lag is at least 1 ms, because ProxySQL
    /// treats only members with a lag above 0 as readers.
    pub(super) fn added_to(&self, members: &str) -> String {
        let with_lag = |member: &str| match member
            .split_once(' ')
            .and_then(|(name, _)| self.0.get(name))
        {
            Some((ms, _)) => format!("{member} {}", ms.max(&1)),
            None => member.to_owned(),
        };
        members
            .split(',')
            .map(with_lag)
            .collect::<Vec<_>>()
            .join(",")
    }
}
