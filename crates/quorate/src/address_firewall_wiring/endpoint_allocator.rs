//! Reserves floating addresses for one region's new endpoints.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use quorate_base::RegionName;
use quorate_control::{EndpointAddress, EndpointAllocator};
use quorate_floating::find_occupied;
use quorate_gateway::relay::Relay;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_network::{AddressAllocator, PublishedNetworkSnapshot};

/// The addresses that are probed together. Most requests need no more, and switches limit the rate of ARP.
const PROBED_AT_ONCE: usize = 4;
/// How long a probe's result counts. It spans one request.
const PROBE_COUNTS: Duration = Duration::from_millis(500);

/// The addresses of one region's endpoints: from its pool if it has one, and else the relay's own.
pub(crate) struct RegionEndpointAllocator {
    relay: Relay,
    region: GatewayInternalRpcClients,
    range: RangeInclusive<u16>,
    /// Whether each recently probed address was free. The lock also lets one request choose at a time.
    probed: Mutex<BTreeMap<IpAddr, (bool, Instant)>>,
}

impl RegionEndpointAllocator {
    pub(crate) fn new(
        relay: Relay,
        region: GatewayInternalRpcClients,
        (first, last): (u16, u16),
    ) -> RegionEndpointAllocator {
        RegionEndpointAllocator {
            relay,
            region,
            range: first..=last,
            probed: Mutex::default(),
        }
    }

    /// The pool and its use, with this gateway's reservations. None if the region has no pool.
    fn allocator(&self) -> Option<AddressAllocator> {
        // Read the reservations first: one ends only when the catalog has its endpoint.
        let reserved = self.relay.reservations();
        let read = AddressAllocator::read(self.region.remote.catalog().view());
        let read = read
            .inspect_err(|error| tracing::error!(%error, "the floating addresses cannot be read"));
        let mut allocator = read.ok().filter(AddressAllocator::has_pool)?;
        reserved.into_iter().for_each(|at| allocator.take(at));
        Some(allocator)
    }

    fn bind(&self, at: &EndpointAddress) -> bool {
        at.host
            .is_some_and(|host| self.relay.reserve_floating(SocketAddr::new(host, at.port)))
    }

    /// Reserves `port` at `host`, or else a port of the range there.
    fn reserve_at(
        &self,
        allocator: &AddressAllocator,
        host: IpAddr,
        port: u16,
    ) -> Option<EndpointAddress> {
        let ports = [port].into_iter().chain(self.range.clone());
        let mut places = ports.map(|port| EndpointAddress {
            host: Some(host),
            port,
        });
        places.find(|at| allocator.is_free(*at) && self.bind(at))
    }

    /// Reserves a spare address that no other machine has, or else a port at an address that is in use. It blocks while it probes.
    fn reserve_in_pool(&self, port: u16) -> Option<EndpointAddress> {
        let mut probed = self.probed.lock().expect("no holder of the lock panics");
        probed.retain(|_, (_, at)| at.elapsed() < PROBE_COUNTS);
        let allocator = self.allocator()?;
        let spare = allocator.spare();
        for (number, address) in spare.iter().enumerate() {
            if !probed.contains_key(address) {
                let next = &spare[number..spare.len().min(number + PROBED_AT_ONCE)];
                let occupied = self.probe(next);
                probed.extend(
                    next.iter()
                        .map(|it| (*it, (!occupied.contains(it), Instant::now()))),
                );
            }
            if probed[address].0 {
                return self.reserve_at(&allocator, *address, port);
            }
        }
        allocator
            .shared(port, self.range.clone())
            .find(|at| self.bind(at))
    }

    /// The addresses that other machines have. If no node can say, the holder's own probes are the only check.
    fn probe(&self, addresses: &[IpAddr]) -> Vec<IpAddr> {
        let hosts =
            PublishedNetworkSnapshot::read(self.region.remote.catalog().view()).unwrap_or_default();
        let found =
            Handle::current().block_on(find_occupied(&hosts, &self.region.caller, addresses));
        if found.is_none() {
            tracing::warn!(
                "no node could check whether another machine has a new endpoint's address"
            );
        }
        found.into_iter().flatten().collect()
    }
}

impl EndpointAllocator for RegionEndpointAllocator {
    fn reserve(&self, wanted: EndpointAddress) -> Option<EndpointAddress> {
        let floating = wanted
            .host
            .zip(self.allocator())
            .filter(|(host, it)| it.offers(*host));
        let Some((host, allocator)) = floating else {
            return self.relay.reserve(wanted);
        };
        match wanted.port {
            0 => self.reserve_at(&allocator, host, 0),
            _ if allocator.is_free(wanted) && self.bind(&wanted) => Some(wanted),
            port => self.reserve_new(port),
        }
    }

    fn reserve_new(&self, port: u16) -> Option<EndpointAddress> {
        if self.allocator().is_none() {
            return self.relay.reserve(port.into());
        }
        // The handlers that reserve are synchronous. The runtime moves this thread's other tasks elsewhere meanwhile.
        tokio::task::block_in_place(|| self.reserve_in_pool(port))
    }

    fn name(&self, region: &RegionName, endpoint: &str) -> Option<String> {
        self.relay.name(region, endpoint)
    }
}
