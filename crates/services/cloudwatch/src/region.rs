//! CloudWatch's access to one region.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quorate_base::{AccountId, BoxedFuture, RegionName};
use quorate_control::Catalog;
use quorate_wire::framework::ApiHandlerError;

use crate::history::MetricHistoryClient;

/// CloudWatch's dependencies in one region.
pub struct CloudWatchRegion {
    /// The region's name.
    pub name: RegionName,
    /// The AWS account that owns the region's resources.
    pub account: AccountId,
    /// The region's catalog.
    pub catalog: Catalog,
    /// The region's stored metric history.
    pub history: Arc<MetricHistoryClient>,
    /// The sender of the notifications of the region's alarms.
    pub notifier: Arc<dyn AlarmNotifier>,
    /// The reader of the region's Contributor Insights rules.
    pub rules: Option<Arc<dyn InsightRuleReader>>,
}

/// Sends the notifications that CloudWatch alarms' actions ask for.
pub trait AlarmNotifier: Send + Sync {
    /// Sends an alarm's message to the SNS topic or other target that the ARN `action` names. Returns false if no receiver is
    /// configured for it.
    fn notify<'a>(
        &'a self,
        action: &'a str,
        message: &'a str,
    ) -> BoxedFuture<'a, Result<bool, String>>;
}

/// The counts of one rule of Contributor Insights.
#[derive(Default)]
pub struct ContributorCounts {
    /// The labels of the parts of an item key in this Contributor Insights rule, as in `PartitionKey`.
    pub key_labels: Vec<&'static str>,
    /// The rule's counts, by item key and then by each period's start. The empty key stands for all keys that are not listed.
    pub values: BTreeMap<Vec<String>, BTreeMap<u64, f64>>,
}

/// Reads the history of Contributor Insights.
pub trait InsightRuleReader: Send + Sync {
    /// Reads a rule's counts; none if no rule has this name.
    fn contributions<'a>(
        &'a self,
        name: &'a str,
        seconds: Range<u64>,
        period_s: u64,
    ) -> BoxedFuture<'a, Result<Option<ContributorCounts>, ApiHandlerError>>;
}

impl CloudWatchRegion {
    pub(crate) fn alarm_arn(&self, name: &str) -> String {
        format!(
            "arn:aws:cloudwatch:{}:{}:alarm:{name}",
            self.name, self.account
        )
    }
}
