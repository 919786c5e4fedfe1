//! CloudWatch's operations, in its three protocols.

mod alarms;
mod insight_rule_report;
mod local_or_upstream;
mod model;
mod permissions;
mod put;
mod query_protocol;
mod reads;
mod request;
mod service;

pub use permissions::complete;
pub use service::CloudWatchService;
