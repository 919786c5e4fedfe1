//! A region as the API sees it.

use std::sync::Arc;

use quorate_base::RegionName;
use quorate_control::{Catalog, Links, View};

use crate::api::figures::TableFigures;
use crate::api::usage::Usage;
use crate::routing::PartitionCalls;
use crate::throttle::Limits;

/// What the API needs of one region.
pub struct DynamoDbRegion {
    /// The region's name.
    pub name: RegionName,
    /// Its catalog.
    pub catalog: Catalog,
    /// Where its items are.
    pub calls: Arc<PartitionCalls>,
    /// Its ways to other regions.
    pub links: Arc<Links>,
    /// How much its tables hold.
    pub figures: Arc<dyn TableFigures>,
    /// What was drawn of its tables' throughput.
    pub limits: Limits,
    /// Its metrics.
    pub usage: Arc<Usage>,
    /// Whether auto scaling looks after the writes of a table, or of its index with this name.
    pub scales_writes: fn(&View, &str, Option<&str>) -> bool,
    /// Tells why the feed with this source cannot deliver. None where Kinesis is not forwarded.
    pub kinesis_failure: Option<fn(&View, &str) -> Option<String>>,
    /// Whether each made-up access key has tables of its own.
    pub tables_per_key: bool,
    /// In the mode for tests no throughput is enforced, and a change of a table is answered when it is done.
    pub is_for_tests: bool,
    /// Held while a new table takes its number. All tables share one counter, so requests that came together would conflict.
    pub numbering: tokio::sync::Mutex<()>,
}
