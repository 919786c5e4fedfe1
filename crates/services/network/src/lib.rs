//! The records and decisions of how clients reach a region's endpoints (`docs/design/network.md`).
//!
//! Owns the pool of floating addresses, their holders, and security groups. Must not know how a service is built, or how a host
//! holds an address and filters packets.

mod address_holders;
mod address_range;
mod allocation;
mod allowed_sources;
mod controller;
mod endpoint_moves;
mod endpoint_services;
mod host_settings;
mod security_groups;
mod status;

#[cfg(test)]
mod fixture;

pub use address_holders::{AddressReport, ApiAddress, FloatingAddress};
pub use address_range::AddressRange;
pub use allocation::AddressAllocator;
pub use allowed_sources::{RegionSourceRestrictions, SourceRestriction};
pub use controller::NetworkController;
pub use endpoint_moves::{
    EndpointMove, EndpointMoveError, EndpointMovePlanner, return_foreign_endpoints,
};
pub use endpoint_services::ServicesWithEndpoints;
pub use host_settings::{
    EndpointNaming, GatewayNetworkSettings, ProcessNetworkSettings, RegionHostSettings,
};
pub use security_groups::{SecurityGroup, SecurityGroupChange, SecurityGroupError};
pub use status::{
    ADDRESSES_WARNING, AddressStatus, FIREWALL_WARNING, MIRROR_WARNING, NetworkStatus,
    NetworkWarning, REFUSALS_KEY, SecurityGroupStatus, WARNING_PREFIX,
};
