//! The DynamoDB API: JSON 1.0 in, JSON 1.0 out.
//!
//! Owns the wire protocol: names, validation and its order, AWS's error messages. Must not know where items are.

mod catalog_gauges;
mod constraints;
mod context;
mod counters;
mod dispatch;
mod encoding;
mod error;
mod hot_keys;
mod items;
mod kms_key_lock;
mod model;
mod partiql;
mod permissions;
mod region;
mod response;
mod service;
mod streams;
mod table_statistics;
mod tables;
mod test_namespace;
mod usage_metrics;

pub use counters::{ApiCallCounters, BOUNDS_US, OperationCountsSnapshot};
pub use hot_keys::{ContributorKeyCounts, HotKeys};
pub use permissions::complete;
pub use region::DynamoDbRegion;
pub use service::DynamoDbService;
pub use table_statistics::{EmptyTableStats, PartitionStatsCache, TableStatsSource};
pub use tables::kinesis::{KinesisFeed, kinesis_feeds};
pub use test_namespace::table_prefix;
pub use usage_metrics::UsageMetrics;
