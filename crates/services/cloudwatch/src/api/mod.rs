//! CloudWatch's operations, in its three protocols.

mod alarms;
mod protocol;
mod put;
mod reads;
mod request;
mod rights;
mod service;
mod side;

pub use service::CloudWatchService;
