//! The DynamoDB API: JSON 1.0 in, JSON 1.0 out.
//!
//! Owns the wire protocol: names, validation and its order, AWS's error messages. Must not know where items are.

mod body_encoding;
mod call_counters;
mod catalog_gauges;
mod constraints;
mod context;
mod contributor_key_counts;
mod disabled_kms_key;
mod dispatch;
mod error;
mod items;
mod model;
mod partiql;
mod permissions;
mod region;
mod response_format;
mod service;
mod streams;
mod table_statistics;
mod tables;
mod test_namespace;
mod usage_metrics;

pub use call_counters::{ApiCallCounters, BOUNDS_US, OperationCountsSnapshot};
pub use contributor_key_counts::{ContributorKeyCounts, ContributorKeyTracker};
pub use permissions::complete;
pub use region::DynamoDbRegion;
pub use service::DynamoDbService;
pub use table_statistics::{EmptyTableStats, PartitionStatsCache, TableStatsSource};
pub use tables::kinesis::{EnabledKinesisDestination, kinesis_feeds};
pub use test_namespace::table_prefix;
pub use usage_metrics::UsageMetrics;
