//! CloudWatch's operations, in its three protocols.

mod alarms;
mod model;
mod protocol;
mod put;
mod reads;
mod request;
mod rights;
mod rule_report;
mod service;
mod side;

pub use rights::complete;
pub use service::CloudWatchService;
