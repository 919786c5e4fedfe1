//! Fifteen days of metrics, in a copy on each voter.

mod client;
mod hour_file;
mod replica;
mod store;

pub use client::MetricHistoryClient;
pub use replica::MetricHistoryReplica;
pub(crate) use store::KEPT_S;
