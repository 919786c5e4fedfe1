//! The kernel's filter that admits only given sources to given ports.
//!
//! Owns one nftables table. Must not know what listens at a port, or why a source is admitted.
//!
//! Invariants
//! - The table belongs to this process's netlink socket. `nft flush ruleset` leaves it alone, and it ends with the process.
//! - A change replaces the table in one transaction, so no packet sees half of it.
//! - The filter only refuses. The host's own firewall still decides on all that it lets pass.

mod firewall;
mod netlink;
mod rules;

pub use firewall::{Firewall, PortRule, PortRules};
