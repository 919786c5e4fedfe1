//! The relays' settings.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use quorate_control::EndpointAddress;
use quorate_network::ServicesWithEndpoints;

/// Settings of the relays.
#[derive(Clone)]
pub struct RelayConfig {
    /// The address that endpoints share.
    pub address: IpAddr,
    /// Further IP addresses, for endpoints whose port is already taken at the shared address.
    pub own_addresses: Vec<IpAddr>,
    /// The services whose records name security groups.
    pub services: ServicesWithEndpoints,
    /// Whether the regions' DNS zones are delegated to the gateways, so that the API always reports names.
    pub is_delegated: bool,
    /// Whether the gateway runs in a container. Endpoints then listen on all addresses, and take only ports of the range that the
    /// container publishes.
    pub published: bool,
    /// The first port of the range that is used when the requested port is taken on every address.
    pub port_first: u16,
    /// The last port of the range that is used when the requested port is taken everywhere.
    pub port_last: u16,
    /// Whether connections reach databases on this host without the relay, if the kernel's BPF steering is available.
    pub direct: bool,
    /// How long a reserved port is held for its endpoint record to appear.
    pub reservation_ms: u64,
    /// How long a connection waits for a target that accepts it, its first bytes included.
    pub wait_ms: u64,
    /// How long one attempt to connect to a target may take.
    pub connect_ms: u64,
    /// Pause before connecting again to a target that refused.
    pub connect_pause_ms: u64,
    /// The longest pause before trying again to bind an endpoint's port that is taken.
    pub bind_pause_max_ms: u64,
    /// The number of relay threads; 0 means one for each core, at most four. One thread costs less CPU than two, but on a busy
    /// machine the scheduler gives it the share of one among all the database's processes.
    pub lanes: usize,
    /// Maximum connections to one endpoint. Further ones are closed at once.
    pub connections_max: usize,
    /// The file descriptor budget for all endpoints' connections. One endpoint may use no more than remains free for the others.
    pub files_max: usize,
    /// How long a PostgreSQL client may stay silent after connecting. In that protocol the client speaks first.
    pub first_byte_ms: u64,
    /// Idle time before the first TCP keepalive probe.
    pub keepalive_idle_s: u64,
    /// Interval between keepalive probes. Three unanswered ones end the connection.
    pub keepalive_interval_s: u64,
    /// How long sent bytes may lie unacknowledged by the target's host, 0 for the kernel's default.
    /// Off by default: the kernel counts a peer that is alive but does not read (a bulk load waiting
    /// for a lock) in the same way, and a dead target is cut by its change of epoch anyway.
    pub unacknowledged_ms: u64,
}

impl Default for RelayConfig {
    fn default() -> RelayConfig {
        RelayConfig {
            address: IpAddr::V4(Ipv4Addr::LOCALHOST),
            own_addresses: Vec::new(),
            services: ServicesWithEndpoints::default(),
            is_delegated: false,
            published: false,
            port_first: 15_432,
            port_last: 15_931,
            direct: false,
            reservation_ms: 60_000,
            wait_ms: 30_000,
            connect_ms: 2_000,
            connect_pause_ms: 50,
            bind_pause_max_ms: 5_000,
            lanes: 0,
            connections_max: 10_000,
            files_max: 40_000,
            first_byte_ms: 10_000,
            keepalive_idle_s: 10,
            keepalive_interval_s: 3,
            unacknowledged_ms: 0,
        }
    }
}

impl RelayConfig {
    /// The address that an endpoint's listener binds.
    pub(crate) fn listens_at(&self, at: EndpointAddress) -> SocketAddr {
        at.on(if self.published {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            self.address
        })
    }

    /// Validates the relays' settings.
    ///
    /// # Errors
    /// A sentence naming the invalid field.
    pub fn validate(&self) -> Result<(), String> {
        if self.port_first == 0 || self.port_first > self.port_last {
            return Err(String::from(
                "port_first must be at least 1 and at most port_last",
            ));
        }
        if self.connect_ms == 0 || self.connections_max == 0 {
            return Err(String::from(
                "connect_ms and connections_max must be at least 1",
            ));
        }
        if self.keepalive_idle_s == 0 || self.keepalive_interval_s == 0 {
            return Err(String::from(
                "keepalive_idle_s and keepalive_interval_s must be at least 1",
            ));
        }
        Ok(())
    }

    pub(crate) fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms)
    }

    pub(crate) fn reservation(&self) -> Duration {
        Duration::from_millis(self.reservation_ms)
    }

    /// The number of relay threads on a machine with this many cores.
    pub(crate) fn lanes_on(&self, cores: usize) -> usize {
        match self.lanes {
            0 => cores.clamp(1, 4),
            set => set,
        }
    }
}
