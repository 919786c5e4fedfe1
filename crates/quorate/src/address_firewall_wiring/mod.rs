//! Wires floating addresses and security groups into nodes and gateways (`docs/design/network.md`).

mod api_floating_address;
mod endpoint_allocator;
mod node_address_firewall;
mod settings_registration;

pub(crate) use api_floating_address::{api_address, listen_at_api_address};
pub(crate) use endpoint_allocator::RegionEndpointAllocator;
pub(crate) use node_address_firewall::spawn_network;
pub(crate) use settings_registration::{keep_registered, source_addresses};
