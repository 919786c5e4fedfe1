//! The stored counts of DynamoDB's Contributor Insights. Each rule is a resource in the load history store, and each gateway writes
//! its own keys.

use std::ops::Range;
use std::sync::Arc;

use quorate_base::BoxedFuture;
use quorate_cloudwatch::{ContributorCounts, InsightRuleReader};
use quorate_control::{CatalogError, View};
use quorate_dynamodb::api::{ContributorKeyCounts, UsageMetrics};
use quorate_dynamodb::model::{ContributorRule, TableRecord};
use quorate_metrics::MetricRecorder;
use quorate_wire::framework::ApiHandlerError;
use xxhash_rust::xxh3::xxh3_128;

use crate::history_quorum_client::InsightsRegionDependencies;
use crate::session_counts::{LoadTimeSeries, PeriodSamples, QueryTimeRange, SessionDimensions};

pub(crate) const RETENTION_DAYS: u64 = 15;
/// The most hot keys stored per rule, minute and gateway. The rest are summed into one count without a key.
const STORED_KEYS_MAX: usize = 25;

pub(crate) fn rules(view: &View) -> Result<Vec<ContributorRule>, CatalogError> {
    Ok(view
        .table::<TableRecord>()?
        .iter()
        .flat_map(|it| it.record.contributor_rules(&it.id))
        .collect())
}

pub(crate) fn resource_of(rule: &str) -> String {
    format!("rule-{:032x}", xxh3_128(rule.as_bytes()))
}

/// Stores a gateway's hottest keys each minute, until the future is dropped.
pub async fn store_hot_keys(
    usage: Arc<UsageMetrics>,
    region: InsightsRegionDependencies,
    recorder: MetricRecorder,
) {
    let gateway = format!("{:x}", rand::random::<u64>());
    loop {
        let (at_s, rest) = recorder.period();
        tokio::time::sleep(rest).await;
        match usage.hot_keys.take(region.catalog.view()) {
            Ok(rules) => {
                for (rule, counts) in rules {
                    tokio::spawn(
                        region
                            .clone()
                            .store(resource_of(&rule), minute(&gateway, at_s, counts)),
                    );
                }
            }
            Err(error) => tracing::warn!(%error, "a minute of Contributor Insights is lost"),
        }
    }
}

fn minute(gateway: &str, at_s: u64, counts: ContributorKeyCounts) -> LoadTimeSeries {
    let total = counts.total;
    let mut top = counts.top(STORED_KEYS_MAX);
    top.push((
        Vec::new(),
        total - top.iter().map(|(_, count)| count).sum::<u64>(),
    ));
    let mut load = LoadTimeSeries::default();
    let mut slot = PeriodSamples::default();
    for (item_key, count) in top {
        let key = SessionDimensions {
            item_key,
            host: gateway.to_owned(),
            ..SessionDimensions::default()
        };
        slot.counts.insert(key.id(), count);
        load.keys.insert(key.id(), key);
    }
    load.slots.insert(at_s, slot);
    load
}

impl InsightRuleReader for InsightsRegionDependencies {
    fn contributions<'a>(
        &'a self,
        name: &'a str,
        seconds: Range<u64>,
        period_s: u64,
    ) -> BoxedFuture<'a, Result<Option<ContributorCounts>, ApiHandlerError>> {
        Box::pin(async move {
            let Some(rule) = rules(self.catalog.current_view().await?)?
                .into_iter()
                .find(|it| it.name == name)
            else {
                return Ok(None);
            };
            let load = self
                .read(&resource_of(name), QueryTimeRange { seconds, period_s })
                .await?;
            let mut found = ContributorCounts {
                key_labels: vec!["PartitionKey"],
                ..ContributorCounts::default()
            };
            found
                .key_labels
                .extend(rule.ranking.has_sort_key.then_some("SortKey"));
            for (at_s, slot) in &load.slots {
                for (id, thousandths) in &slot.counts {
                    *found
                        .values
                        .entry(load.keys[id].item_key.clone())
                        .or_default()
                        .entry(*at_s)
                        .or_default() += *thousandths as f64 / 1_000.0;
                }
            }
            Ok(Some(found))
        })
    }
}
