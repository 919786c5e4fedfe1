//! Whether this host could serve at a floating address: its link runs, and a gateway listens at all of its ports.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::Instant;

use crate::links::HostLinks;

/// How long a listener may be missing, as one for a new endpoint is at first. A move would cut the address's other connections.
const GRACE: Duration = Duration::from_secs(1);

/// The ports at which one floating address is in use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FloatingAddressPorts {
    pub(crate) endpoints: BTreeSet<u16>,
    pub(crate) api: Option<u16>,
}

impl FloatingAddressPorts {
    pub(crate) fn all(&self) -> BTreeSet<u16> {
        self.endpoints.iter().copied().chain(self.api).collect()
    }

    /// The first port without a listener of the gateway. At an endpoint's port, a listener for all addresses is another program's.
    fn missing(&self, address: IpAddr, listeners: &HashSet<SocketAddr>) -> Option<u16> {
        let has = |port: &u16| listeners.contains(&SocketAddr::new(address, *port));
        let has_any = |port: &u16| {
            listeners
                .iter()
                .any(|it| it.port() == *port && it.ip().is_unspecified())
        };
        let endpoint = self.endpoints.iter().copied().find(|port| !has(port));
        endpoint.or(self.api.filter(|port| !has(port) && !has_any(port)))
    }
}

#[derive(Default)]
pub(crate) struct HostServingReadiness {
    ready: BTreeSet<IpAddr>,
    /// The addresses that lack a listener, each with the port and since when.
    lacking: BTreeMap<IpAddr, (u16, Instant)>,
}

impl HostServingReadiness {
    pub(crate) fn update(
        &mut self,
        used: &BTreeMap<IpAddr, FloatingAddressPorts>,
        links: &HostLinks,
        listeners: &HashSet<SocketAddr>,
        now: Instant,
    ) {
        let lacking = used.iter().filter_map(|(address, ports)| {
            let since = self.lacking.get(address).map_or(now, |it| it.1);
            Some((*address, (ports.missing(*address, listeners)?, since)))
        });
        self.lacking = lacking.collect();
        let is_ready = |address: &IpAddr| {
            let is_lately_lacking =
                |(_, since): &(u16, Instant)| self.ready.contains(address) && now < *since + GRACE;
            links.of(*address).is_some_and(|link| link.is_running)
                && self.lacking.get(address).is_none_or(is_lately_lacking)
        };
        self.ready = used.keys().copied().filter(is_ready).collect();
    }

    pub(crate) fn ready(&self) -> &BTreeSet<IpAddr> {
        &self.ready
    }

    /// Whether a listener has been missing only briefly, and so is worth waiting for.
    pub(crate) fn is_settling(&self, now: Instant) -> bool {
        self.lacking.values().any(|(_, since)| now < *since + GRACE)
    }

    /// A port that has lacked its listener for long, although the gateway listens at others.
    pub(crate) fn blocked_port(&self, now: Instant) -> Option<SocketAddr> {
        let mut lacking = self.lacking.iter().filter(|_| !self.ready.is_empty());
        let (address, (port, _)) = lacking.find(|(_, (_, since))| now >= *since + 5 * GRACE)?;
        Some(SocketAddr::new(*address, *port))
    }
}
