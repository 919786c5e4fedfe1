//! CloudWatch's operations, in its three protocols.

mod alarms;
mod forwarding;
mod insight_rule_report;
mod model;
mod permissions;
mod put;
mod query_protocol;
mod reads;
mod request;
mod service;

pub use permissions::complete;
pub use service::CloudWatchService;
