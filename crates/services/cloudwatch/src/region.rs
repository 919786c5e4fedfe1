//! One region as CloudWatch reaches it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quorate_base::{AccountId, Boxed, RegionName};
use quorate_control::Catalog;
use quorate_wire::frame::Refusal;

use crate::history::MetricHistory;

/// The parts of one region that the service needs.
pub struct WatchRegion {
    /// Its name.
    pub name: RegionName,
    /// The account that owns its resources.
    pub account: AccountId,
    /// Its catalog.
    pub catalog: Catalog,
    /// Its metrics.
    pub history: Arc<MetricHistory>,
    /// Delivers its alarms' notifications.
    pub notifier: Arc<dyn Notifier>,
    /// The reader of the region's Contributor Insights rules.
    pub rules: Option<Arc<dyn InsightRules>>,
}

/// Carries out the actions of alarms.
pub trait Notifier: Send + Sync {
    /// Sends an alarm's message to the SNS topic or other target that the ARN `action` names. Returns false if no receiver is
    /// configured for it.
    fn notify<'a>(&'a self, action: &'a str, message: &'a str) -> Boxed<'a, Result<bool, String>>;
}

/// The counts of one rule of Contributor Insights.
#[derive(Default)]
pub struct Contributions {
    /// The names of a key's parts.
    pub key_labels: Vec<&'static str>,
    /// The counts by key and period start. The empty key stands for all unlisted keys.
    pub values: BTreeMap<Vec<String>, BTreeMap<u64, f64>>,
}

/// Reads the history of Contributor Insights.
pub trait InsightRules: Send + Sync {
    /// Reads a rule's counts; none if no rule has this name.
    fn contributions<'a>(
        &'a self,
        name: &'a str,
        seconds: Range<u64>,
        period_s: u64,
    ) -> Boxed<'a, Result<Option<Contributions>, Refusal>>;
}

impl WatchRegion {
    pub(crate) fn alarm_arn(&self, name: &str) -> String {
        format!(
            "arn:aws:cloudwatch:{}:{}:alarm:{name}",
            self.name, self.account
        )
    }
}
