//! The configuration of ElastiCache's controller.

use std::net::IpAddr;

use quorate_base::RegionName;

/// The controller's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControllerConfig {
    /// How long a host may be down before its cache nodes are rebuilt on other hosts.
    pub replace_after_ms: u64,
    /// The IP address on which gateways serve cache endpoints. Memcached's auto discovery gives it to clients.
    pub endpoint_address: IpAddr,
    /// The region, if its DNS zones are delegated to the gateways. Clients then get names in place of that address.
    pub delegated_region: Option<RegionName>,
}
