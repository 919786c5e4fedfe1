//! Holds the floating addresses that the catalog gives to this node (`docs/design/network.md`).
//!
//! Owns the network device with those addresses, their announcements, and the tickles that wake a former holder's clients. Must not
//! know who should hold an address, or what listens at it.
//!
//! Invariants
//! - The device ends with the process, and an address on it ends with the node's lease. The kernel sees to both.
//! - No address is taken while another machine answers at it.

mod address_conflict_probe;
mod address_ownership_state;
mod api_address;
mod connection_sync;
mod driver;
mod frames;
mod links;
mod peer_client_connections;
mod readiness;
mod sockets;
mod tickle_acks;
mod tun_device;

pub use address_conflict_probe::{check_host, find_answering, find_occupied};
pub use driver::{FloatingAddressDriver, FloatingDriverDependencies};
