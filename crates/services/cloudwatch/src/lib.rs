//! CloudWatch: the history of metrics, queries on it, and alarms (`docs/design/services.md`).
//!
//! Owns the voters' files of metrics, and alarms with their states. Must not know who measures.

mod alarms;
mod api;
mod errors;
mod history;
mod query;
mod region;

pub use alarms::{AlarmState, alarm_name, alarm_state, has_fast_alarms, subject_of};
pub use api::{CloudWatchService, complete};
pub use history::{MetricHistoryClient, MetricHistoryReplica};
pub use region::{AlarmNotifier, CloudWatchRegion, ContributorCounts, InsightRuleReader};
