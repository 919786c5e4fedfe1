//! The records and decisions of how clients reach a region's endpoints (`docs/design/network.md`).
//!
//! Owns the pool of floating addresses, their holders, and security groups. Must not know how a service is built, or how a host
//! holds an address and filters packets.

mod address_holders;
mod address_range;
mod allowed_sources;
mod endpoint_address_allocation;
mod endpoint_readdressing;
mod floating_address_controller;
mod registered_settings;
mod security_groups;
mod services_with_endpoints;
mod status;

#[cfg(test)]
mod fixture;

pub use address_holders::{AddressReport, ApiAddress, FloatingAddress};
pub use address_range::AddressRange;
pub use allowed_sources::{SourceRestriction, SourceRestrictionsByPort};
pub use endpoint_address_allocation::AddressAllocator;
pub use endpoint_readdressing::{
    EndpointAddressChange, EndpointMoveError, EndpointReaddressingPlanner, return_foreign_endpoints,
};
pub use floating_address_controller::FloatingAddressController;
pub use registered_settings::{
    EndpointHostKind, GatewayNetworkSettings, PublishedNetworkSettings, PublishedNetworkSnapshot,
};
pub use security_groups::{SecurityGroup, SecurityGroupChange, SecurityGroupError};
pub use services_with_endpoints::ServicesWithEndpoints;
pub use status::{
    ADDRESSES_WARNING, AddressStatus, FIREWALL_WARNING, MIRROR_WARNING, NetworkStatus,
    NetworkWarning, REFUSALS_KEY, SecurityGroupStatusRow, WARNING_PREFIX,
};
