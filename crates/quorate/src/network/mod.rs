//! Wires floating addresses and security groups into nodes and gateways (`docs/design/network.md`).

mod api;
mod node;
mod ports;
mod settings;

pub(crate) use api::{api_address, listen_at_api_address};
pub(crate) use node::spawn_network;
pub(crate) use ports::RegionEndpointAllocator;
pub(crate) use settings::{keep_registered, source_addresses};
