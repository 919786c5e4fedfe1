//! The present state of a region: nodes, and one row for each member of each resource.

mod caches;
mod clusters;
mod deliveries;
mod lacks;
mod multi_az;
mod outlines;
mod region;
mod volumes;

pub use clusters::ClusterStatus;
pub(crate) use clusters::PAUSED;
pub use region::{NodeStatus, RegionStatus, ResourceStatus, SentinelStatus, region_status};
pub use volumes::{ClusterVolume, GroupStatus, Health, LogStatus, SegmentStatus, region_volumes};
