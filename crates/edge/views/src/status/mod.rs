//! The present state of a region: nodes, and one row for each member of each resource.

mod caches;
mod clusters;
mod delivery_settings;
mod missing_redundancy;
mod multi_az_clusters;
mod region;
mod resource_summaries;
mod volumes;

pub use clusters::ClusterStatus;
pub(crate) use clusters::PAUSED;
pub use region::{MemberStatusRow, NodeSentinelStatus, NodeStatus, RegionStatus, region_status};
pub use volumes::{
    ClusterVolumeStatus, ProtectionGroupStatus, SegmentHealthState, SegmentStatus, VolumeLogStatus,
    region_volumes,
};
