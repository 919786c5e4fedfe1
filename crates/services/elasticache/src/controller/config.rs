//! The configuration of ElastiCache's controller.

use std::net::IpAddr;

/// The controller's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControllerConfig {
    /// How long a member's node may stay away before the member is placed anew.
    pub replace_after_ms: u64,
    /// Where gateways offer endpoints: clients of Memcached are told it.
    pub endpoint_address: IpAddr,
}
