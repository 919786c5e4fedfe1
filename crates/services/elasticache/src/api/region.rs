//! The ElastiCache API's access to one region.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::{DefaultBackupWindowHour, RegionName, ZoneName};
use quorate_control::{Catalog, EndpointAllocator, EndpointHostPolicy};
use quorate_wire::subnet_group_layout::SubnetSource;

/// The API's dependencies in one region.
pub struct ElastiCacheApiDependencies {
    /// The region's name.
    pub name: RegionName,
    /// The region's Availability Zones, in the order of their letters.
    pub zones: Vec<ZoneName>,
    /// The region's catalog.
    pub catalog: Catalog,
    /// When the default windows for backups and maintenance begin.
    pub window_hour: DefaultBackupWindowHour,
    /// Where clients reach every endpoint.
    pub endpoint_address: IpAddr,
    /// The host that is reported for endpoints.
    pub endpoint_host: EndpointHostPolicy,
    /// The source of subnets and their zones: the endpoint to which EC2 calls are forwarded, if there is one.
    pub subnets: Option<Arc<dyn SubnetSource>>,
    /// Whether the nearest installed version of an engine substitutes for a requested one that no host has.
    pub nearest_versions: bool,
    /// The allocator of endpoint ports.
    pub ports: Arc<dyn EndpointAllocator>,
    /// Whether clients can reach cache nodes at their own addresses. Redis cluster mode needs that.
    pub cluster_mode: bool,
}
