//! CloudWatch's operations, in its three protocols.

mod alarms;
mod forwarding;
mod model;
mod permissions;
mod protocol;
mod put;
mod reads;
mod request;
mod rule_report;
mod service;

pub use permissions::complete;
pub use service::CloudWatchService;
