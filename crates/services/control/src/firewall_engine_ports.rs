//! The ports that a node has most recently chosen for engines.
//!
//! An engine listens before the catalog has its address, and a temporary copy of a database is never recorded at all. The node's
//! firewall learns of both here.

use std::collections::VecDeque;
use std::net::SocketAddr;

use tokio::sync::watch;

/// More than a node starts at once. Few enough that another program seldom finds its port among them.
const PORTS_MAX: usize = 64;

/// The addresses of a node's newest engines, oldest first.
#[derive(Debug, Default)]
pub struct EngineAddressesForFirewall(watch::Sender<VecDeque<SocketAddr>>);

impl EngineAddressesForFirewall {
    /// Records that an engine is about to listen at `address`.
    pub fn add(&self, address: SocketAddr) {
        self.0.send_modify(|ports| {
            ports.retain(|known| *known != address);
            if ports.len() == PORTS_MAX {
                ports.pop_front();
            }
            ports.push_back(address);
        });
    }

    /// Watches the addresses.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<VecDeque<SocketAddr>> {
        self.0.subscribe()
    }
}
