//! A region as the API sees it.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::{RegionName, WindowHour, ZoneName};
use quorate_control::{Catalog, EndpointHost, EndpointPorts, Links};
use quorate_wire::subnets::SubnetSource;

use crate::logs::NodeLogs;

/// The API's dependencies in one region.
pub struct RdsRegion {
    /// The region's name.
    pub name: RegionName,
    /// The region's Availability Zones, in alphabetical order.
    pub zones: Vec<ZoneName>,
    /// The region's catalog.
    pub catalog: Catalog,
    /// The region's links to other regions.
    pub links: Arc<Links>,
    /// When the default windows for backups and maintenance begin.
    pub window_hour: WindowHour,
    /// The address that endpoints share, as in `127.0.0.1`.
    pub endpoint_address: IpAddr,
    /// The host that is reported for endpoints.
    pub endpoint_host: EndpointHost,
    /// Looks up subnets at the external endpoint to which EC2 calls are forwarded, if one is configured.
    pub subnets: Option<Arc<dyn SubnetSource>>,
    /// Whether the nearest installed engine version substitutes for a requested one that no host has.
    pub nearest_versions: bool,
    /// The allocator of endpoint addresses.
    pub ports: Arc<dyn EndpointPorts>,
    /// The client that fetches engines' log files from nodes.
    pub logs: Arc<dyn NodeLogs>,
    /// `CACertificateIdentifier`.
    pub ca_identifier: String,
}
