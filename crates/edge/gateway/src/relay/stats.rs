//! Connection and traffic counters of the gateway's relay for database endpoints.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_base::{Epoch, RegionName};

/// The relay's counters, summed over all connections to database endpoints.
#[derive(Debug, Default)]
pub struct RelayStats {
    pub(crate) opened: AtomicU64,
    pub(crate) open: AtomicU64,
    pub(crate) to_target_bytes: AtomicU64,
    pub(crate) to_client_bytes: AtomicU64,
    pub(crate) cuts: AtomicU64,
    pub(crate) waits: AtomicU64,
    pub(crate) wait_timeouts: AtomicU64,
    pub(crate) cancels: AtomicU64,
    pub(crate) refused: AtomicU64,
}

/// A snapshot of the relays' counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RelayStatsSnapshot {
    /// The number of client connections that the relay has accepted since it started.
    pub opened: u64,
    /// The number of client connections that are open, over all endpoints.
    pub open: u64,
    /// The bytes relayed from clients to database servers.
    pub to_target_bytes: u64,
    /// The bytes relayed from database servers to clients.
    pub to_client_bytes: u64,
    /// Connections cut because their target or its epoch changed.
    pub cuts: u64,
    /// Connections that found no target, or one that refused, and had to wait.
    pub waits: u64,
    /// The number of client connections that were closed because their wait for a database server timed out.
    pub wait_timeouts: u64,
    /// The number of PostgreSQL cancel requests that the relay has passed on.
    pub cancels: u64,
    /// The number of client connections that were closed because their endpoint had too many.
    pub refused: u64,
}

impl RelayStats {
    /// Reads all counters; each is exact, but they are not read atomically.
    #[must_use]
    pub fn read(&self) -> RelayStatsSnapshot {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        RelayStatsSnapshot {
            opened: get(&self.opened),
            open: get(&self.open),
            to_target_bytes: get(&self.to_target_bytes),
            to_client_bytes: get(&self.to_client_bytes),
            cuts: get(&self.cuts),
            waits: get(&self.waits),
            wait_timeouts: get(&self.wait_timeouts),
            cancels: get(&self.cancels),
            refused: get(&self.refused),
        }
    }
}

pub(crate) fn add(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

/// The relay's status report for one endpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointRelayStatus {
    /// The region whose catalog has the endpoint's record.
    pub region: RegionName,
    /// The endpoint's id in its region's catalog.
    pub id: String,
    /// The address on which the relay listens for the endpoint's clients.
    pub address: SocketAddr,
    /// Whether the address is bound; false while another program holds it.
    pub listening: bool,
    /// The addresses of the database servers to which the endpoint's connections are relayed.
    pub targets: Vec<SocketAddr>,
    /// The endpoint's epoch. When it changes, all older connections are cut.
    pub epoch: Epoch,
    /// The number of open client connections to the endpoint.
    pub connections: usize,
}
