//! The DynamoDB API's access to one region.

use std::sync::Arc;

use quorate_base::RegionName;
use quorate_control::{Catalog, CrossRegionCaller, View};

use crate::api::table_statistics::TableStatsSource;
use crate::api::usage_metrics::UsageMetrics;
use crate::routing::PartitionClient;
use crate::throttle::GatewayPrefetchedCapacity;

/// The API's dependencies in one region.
pub struct DynamoDbRegion {
    /// The region's name.
    pub name: RegionName,
    /// The region's catalog.
    pub catalog: Catalog,
    /// The RPC client for the region's partitions.
    pub calls: Arc<PartitionClient>,
    /// The RPC links to other regions.
    pub links: Arc<CrossRegionCaller>,
    /// The source of the item counts and sizes of the region's tables.
    pub figures: Arc<dyn TableStatsSource>,
    /// The throttling state of the region's tables.
    pub limits: GatewayPrefetchedCapacity,
    /// The region's CloudWatch metrics.
    pub usage: Arc<UsageMetrics>,
    /// Whether auto scaling manages the write capacity of a table, or of its index with this name.
    pub scales_writes: fn(&View, &str, Option<&str>) -> bool,
    /// Returns why delivery from this internal stream to Kinesis fails. None if no Kinesis endpoint is configured for forwarding.
    pub kinesis_failure: Option<fn(&View, &str) -> Option<String>>,
    /// Whether each unregistered (test mode) access key has tables of its own.
    pub tables_per_key: bool,
    /// In test mode no throughput is enforced, and table changes complete before the response.
    pub is_for_tests: bool,
    /// Held while a new table's number is allocated. All tables share one counter, so concurrent `CreateTable` requests would
    /// conflict.
    pub numbering: tokio::sync::Mutex<()>,
}
