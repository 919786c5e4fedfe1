//! One region as CloudWatch reaches it.

use std::sync::Arc;

use quorate_base::{AccountId, Boxed, RegionName};
use quorate_control::Catalog;

use crate::history::History;

/// The parts of one region that the service needs.
pub struct WatchRegion {
    /// Its name.
    pub name: RegionName,
    /// The account that owns its resources.
    pub account: AccountId,
    /// Its catalog.
    pub catalog: Catalog,
    /// Its metrics.
    pub history: Arc<History>,
    /// The way out for its alarms.
    pub notifier: Arc<dyn Notifier>,
}

/// Carries out the actions of alarms.
pub trait Notifier: Send + Sync {
    /// Sends a message to the target that an action's ARN names. False if nothing is set up for it. An error is a sentence.
    fn notify<'a>(&'a self, action: &'a str, message: &'a str) -> Boxed<'a, Result<bool, String>>;
}

impl WatchRegion {
    pub(crate) fn alarm_arn(&self, name: &str) -> String {
        format!(
            "arn:aws:cloudwatch:{}:{}:alarm:{name}",
            self.name, self.account
        )
    }
}
