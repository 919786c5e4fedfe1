//! The record of another region's cluster that a replica cluster in this region replicates from.

use serde::{Deserialize, Serialize};

use quorate_base::RegionName;
use quorate_control::Record;

use crate::clusters::model::Cluster;
use crate::model::SourceRegionContact;

/// The source of a replica cluster, in another region. Id in the catalog: the replica's resource id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrossRegionClusterSource {
    /// The region of the source cluster that this replica cluster replicates from.
    pub region: RegionName,
    /// A copy of the source cluster's record, as of the last poll of its region.
    pub source: Cluster,
    /// Whether this region can currently reach the source cluster and replicate from it.
    pub contact: SourceRegionContact,
}

impl CrossRegionClusterSource {
    /// The identifier, in both regions, of the snapshot that a replica begins with.
    #[must_use]
    pub fn seed(replica: &str) -> String {
        format!("rds:replica-{}", replica.to_ascii_lowercase())
    }
}

impl Record for CrossRegionClusterSource {
    const TABLE: &'static str = "rds/cluster-following";
    const VERSION: u32 = 1;
}
