//! The dependencies and settings of the RDS API in one region.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::{DefaultBackupWindowHour, RegionName, ZoneName};
use quorate_control::{Catalog, CrossRegionCaller, EndpointAllocator, EndpointHostPolicy};
use quorate_rds::log_file_rpc::LogFileClient;
use quorate_wire::subnet_group_layout::SubnetSource;

/// The API's dependencies in one region.
pub struct RdsRegion {
    /// The name of the region that the RDS API serves, as in `us-east-1`.
    pub name: RegionName,
    /// The region's Availability Zones, in alphabetical order.
    pub zones: Vec<ZoneName>,
    /// The region's catalog.
    pub catalog: Catalog,
    /// The region's links to other regions.
    pub links: Arc<CrossRegionCaller>,
    /// The hour, in UTC, at which resources' default backup window begins. The default maintenance window derives from it.
    pub window_hour: DefaultBackupWindowHour,
    /// The address that endpoints share, as in `127.0.0.1`.
    pub endpoint_address: IpAddr,
    /// Determines the host (DNS name or IP address) that API responses give for each endpoint.
    pub endpoint_host: EndpointHostPolicy,
    /// Looks up subnets at the external endpoint to which EC2 calls are forwarded, if one is configured.
    pub subnets: Option<Arc<dyn SubnetSource>>,
    /// Whether the nearest installed engine version substitutes for a requested one that no host has.
    pub nearest_versions: bool,
    /// The allocator of endpoint addresses.
    pub ports: Arc<dyn EndpointAllocator>,
    /// The client that fetches engines' log files from nodes.
    pub logs: Arc<dyn LogFileClient>,
    /// `CACertificateIdentifier`.
    pub ca_identifier: String,
}
