//! The endpoints' DNS names, current and recent.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rand::RngExt;
use tokio_util::sync::CancellationToken;

use crate::front_door::ApiBackendSwitch;
use crate::relay::{DnsRecordTarget, DnsZonesSnapshot, Relay};

/// Settings of the DNS server for endpoints.
#[derive(Clone)]
pub struct DnsConfig {
    /// Where the server listens, by UDP and TCP.
    pub listen: SocketAddr,
    /// Where the server also listens for the resolvers that the zones are delegated by, and the gateway's state of health.
    pub delegated: Option<(SocketAddr, Arc<ApiBackendSwitch>)>,
    /// How stale DNS answers are, to test an application against a lagging resolver.
    pub stale_ms: u64,
    /// The percentage of queries that fail, to test an application against a flapping resolver.
    pub failing_percent: u8,
}

/// The DNS names of a relay's endpoints, with their addresses.
pub(super) struct DnsNameTable {
    pub(super) config: DnsConfig,
    pub(super) relay: Relay,
    /// A DNS name that only this gateway serves. Resolving it proves that the host's resolver reaches us.
    pub(super) probe: String,
    /// Recent versions of the name table, oldest first. Deliberately stale answers are served from the first.
    seen: Mutex<VecDeque<(Instant, Arc<DnsZonesSnapshot>)>>,
}

impl DnsNameTable {
    pub(super) fn new(config: DnsConfig, relay: Relay) -> DnsNameTable {
        let token: u64 = rand::rng().random();
        DnsNameTable {
            config,
            relay,
            probe: format!("{token:016x}.probe.{}", quorate_control::NAME_DOMAINS[0]),
            seen: Mutex::default(),
        }
    }

    /// Whether to inject a failure into this query.
    pub(super) fn fails(&self) -> bool {
        rand::rng().random_range(0..100) < self.config.failing_percent
    }

    /// Resolves a lower-case DNS name to the address that is currently served for it.
    pub(super) fn find(&self, zones: &DnsZonesSnapshot, name: &str) -> Option<DnsRecordTarget> {
        let probe = (name == self.probe).then(|| DnsRecordTarget {
            address: self.config.listen.ip(),
            may_change: false,
            is_certain: true,
        });
        probe.or_else(|| zones.names.get(name).copied())
    }

    /// Whether other gateways answer for the same zones, and may know better because this one reaches no catalog.
    pub(super) fn is_out_of_touch(&self) -> bool {
        let delegated = self.config.delegated.as_ref();
        delegated.is_some_and(|(_, switch)| !switch.is_healthy())
    }

    /// The DNS names and addresses currently served. They lag by the configured staleness.
    pub(super) fn served(&self) -> Arc<DnsZonesSnapshot> {
        let seen = self.seen.lock().expect("no holder panics");
        let newest = seen.iter().rev().find(|(since, _)| self.is_served(*since));
        newest.map(|(_, names)| names.clone()).unwrap_or_default()
    }

    /// Whether a DNS change made at `since` is older than the configured staleness, and so appears in answers.
    fn is_served(&self, since: Instant) -> bool {
        since.elapsed() >= Duration::from_millis(self.config.stale_ms)
    }

    fn learn(&self) {
        let names = Arc::new(self.relay.zones());
        let mut seen = self.seen.lock().expect("no holder panics");
        if seen.back().is_none_or(|(_, last)| *last != names) {
            seen.push_back((Instant::now(), names));
        }
        // Drop the versions of the DNS name table that are too old even for deliberately stale answers.
        while seen.get(1).is_some_and(|(since, _)| self.is_served(*since)) {
            seen.pop_front();
        }
    }
}

/// Updates the DNS name table whenever the relay's endpoints change.
pub(super) async fn follow(names: Arc<DnsNameTable>, stop: CancellationToken) {
    let mut wakeup = names.relay.changes();
    loop {
        wakeup.borrow_and_update();
        names.learn();
        tokio::select! {
            changed = wakeup.changed() => if changed.is_err() { return },
            () = stop.cancelled() => return,
        }
    }
}
