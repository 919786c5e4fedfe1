//! The kernel's rules for new TCP connections: a filter of their sources, and copies of them for other hosts.
//!
//! Owns this process's nftables tables. Must not know what listens at a port, or why a source is admitted.
//!
//! Invariants
//! - The filter's table belongs to a netlink socket of this process. `nft flush ruleset` leaves it alone, and it ends with the process.
//! - A change replaces a table in one transaction, so no packet sees half of it.
//! - The rules accept nothing for good. The host's own firewall still decides on all that they let pass.

mod expressions;
mod filter_state;
mod nftables_netlink;
mod rules;
mod syn_peer_mirror;

pub use filter_state::{FilterRulesByPort, Firewall, PortRule};
pub use syn_peer_mirror::{MIRRORED_TYPE, SynMirrorPeerLink, SynMirrorToPeers};
