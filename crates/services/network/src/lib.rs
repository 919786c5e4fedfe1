//! The records and decisions of how clients reach a region's endpoints (`docs/design/network.md`).
//!
//! Owns the pool of floating addresses, their holders, and security groups. Must not know how a service is built, or how a host
//! holds an address and filters packets.

mod address_range;
mod admission;
mod allocation;
mod controller;
mod groups;
mod holders;
mod hosts;
mod moves;
mod services;
mod status;

#[cfg(test)]
mod fixture;

pub use address_range::AddressRange;
pub use admission::{Admission, Restriction};
pub use allocation::Allocator;
pub use controller::NetworkController;
pub use groups::{GroupChange, GroupError, SecurityGroup};
pub use holders::{AddressReport, ApiAddress, FloatingAddress};
pub use hosts::{GatewaySettings, HostSettings, Naming, RegionHosts};
pub use moves::{EndpointMove, MoveError, MovePlanner, return_foreign_endpoints};
pub use services::ExposingServices;
pub use status::{
    ADDRESSES_WARNING, AddressStatus, Advice, FIREWALL_WARNING, GroupStatus, MIRROR_WARNING,
    NetworkStatus, REFUSALS_KEY, WARNING_PREFIX,
};
