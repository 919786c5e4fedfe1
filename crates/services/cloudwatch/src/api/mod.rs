//! CloudWatch's operations, in its three protocols.

mod alarms;
mod model;
mod permissions;
mod protocol;
mod put;
mod reads;
mod request;
mod rule_report;
mod service;
mod side;

pub use permissions::complete;
pub use service::CloudWatchService;
