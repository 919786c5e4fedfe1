//! The gateway's TCP relay for database endpoints: its handle, and the state that its tasks share.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::available_parallelism;
use std::time::Duration;

use quorate_base::RegionName;
use quorate_control::{
    EndpointAddress, EndpointAllocator, RelayedProtocol, View, configuration_alias, endpoint_name,
};
use quorate_steering::BpfSteeringProgram;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, broadcast, watch};
use tokio_util::sync::CancellationToken;

use super::gateway_served_endpoints::InGatewayEndpointHandler;
use crate::relay::config::RelayConfig;
use crate::relay::dns_zones::{DnsZonesSnapshot, RegionDnsInputs};
use crate::relay::endpoint_connections::EndpointConnections;
use crate::relay::port_reservations::{FLOATING_RESERVATION, ReservedPortListeners};
use crate::relay::postgres_cancel::PostgresCancelRouter;
use crate::relay::source_filter::SecurityGroupFilter;
use crate::relay::stats::{EndpointRelayStatus, RelayStats, RelayStatsSnapshot};
use crate::relay::threads::RelayThreads;

/// The capacity of the channel that reports client connections to an endpoint without a server. A lost report is repeated.
const WAKEUPS_MAX: usize = 1_024;

/// The state that all of the relay's endpoints share.
pub(crate) struct RelayState {
    pub(crate) config: RelayConfig,
    pub(crate) stats: RelayStats,
    /// The file descriptors that the open connections use.
    pub(crate) files: AtomicUsize,
    pub(crate) lanes: RelayThreads,
    /// The Tokio runtime on which the relay was started. It runs listeners and cancel requests.
    pub(crate) control: Handle,
    pub(crate) cancels: Option<Arc<dyn PostgresCancelRouter>>,
    /// The kernel's connection steering; none if it is unsupported or disabled.
    pub(crate) steering: Option<BpfSteeringProgram>,
    pub(super) reservations: ReservedPortListeners,
    terminator: Mutex<Option<Arc<dyn InGatewayEndpointHandler>>>,
    lines: Mutex<BTreeMap<(RegionName, String), Arc<RelayEndpointState>>>,
    regions: Mutex<BTreeMap<RegionName, (Arc<SecurityGroupFilter>, RegionDnsInputs)>>,
    /// A counter that is incremented whenever an endpoint is added, removed or moved, or its name leads elsewhere.
    pub(super) changes: watch::Sender<u64>,
    /// Broadcasts the endpoints at which a client is waiting because no database serves them.
    pub(crate) wakeups: broadcast::Sender<(RegionName, String)>,
    /// Whether the API reports endpoints by DNS name instead of IP address.
    reports_names: AtomicBool,
    pub(super) stop: CancellationToken,
}

/// The relay's state for one database endpoint.
pub(crate) struct RelayEndpointState {
    pub(crate) region: RegionName,
    pub(crate) id: String,
    pub(crate) at: EndpointAddress,
    pub(crate) protocol: RelayedProtocol,
    pub(crate) slot: EndpointConnections,
    pub(crate) listening: AtomicBool,
    /// Whether the kernel steered connections straight to the database, bypassing the relay.
    pub(crate) is_steered: AtomicBool,
    /// Notified of each connection that reaches the relay, although the kernel should steer it straight to the database.
    pub(crate) wakeup: Notify,
    pub(crate) places: Arc<Semaphore>,
    pub(crate) filter: Arc<SecurityGroupFilter>,
    pub(crate) shared: Arc<RelayState>,
}

impl RelayEndpointState {
    fn names(&self) -> impl Iterator<Item = String> {
        let alias = self.slot.cluster().and(configuration_alias(&self.id));
        let ids = [self.id.clone()].into_iter().chain(alias);
        ids.filter_map(|id| endpoint_name(&self.region, &id))
    }
}

/// A cheaply cloned handle to a gateway's TCP relays for database endpoints. They stop when their cancellation token fires.
#[derive(Clone)]
pub struct Relay {
    shared: Arc<RelayState>,
}

impl Relay {
    /// Starts the relay threads. Nothing listens before `follow` or `reserve`. Without a handler cancel requests are dropped, as
    /// if they had come too late.
    ///
    /// # Errors
    /// `InvalidInput` when the settings contradict each other; the kernel's error if a thread cannot be spawned.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn start(
        config: RelayConfig,
        cancels: Option<Arc<dyn PostgresCancelRouter>>,
        shutdown: CancellationToken,
    ) -> io::Result<Relay> {
        let invalid = |why| io::Error::new(io::ErrorKind::InvalidInput, why);
        config.validate().map_err(invalid)?;
        let cores = available_parallelism().map_or(1, std::num::NonZero::get);
        let lanes = RelayThreads::start(config.lanes_on(cores), &shutdown)?;
        let steering = if config.direct { steering() } else { None };
        let shared = RelayState {
            steering,
            config,
            stats: RelayStats::default(),
            files: AtomicUsize::new(0),
            lanes,
            control: Handle::current(),
            cancels,
            reservations: ReservedPortListeners::default(),
            lines: Mutex::default(),
            regions: Mutex::default(),
            terminator: Mutex::default(),
            changes: watch::Sender::default(),
            wakeups: broadcast::Sender::new(WAKEUPS_MAX),
            reports_names: AtomicBool::new(false),
            stop: shutdown,
        };
        Ok(Relay {
            shared: Arc::new(shared),
        })
    }

    /// Whether connections reach databases on this host without a relay.
    #[must_use]
    pub fn is_direct(&self) -> bool {
        self.shared.steering.is_some()
    }

    /// Follows the endpoint records of a region's catalog until the relay stops.
    pub fn follow(&self, region: RegionName, view: View) {
        let shared = Arc::clone(&self.shared);
        let following = async move { shared.follow(region, view).await };
        let stop = self.shared.stop.clone();
        self.shared
            .control
            .spawn(stop.run_until_cancelled_owned(following));
    }

    /// Frees a stopped relay's ports and memory, by breaking the reference cycle with its endpoints.
    pub fn release(&self) {
        self.shared.reservations.clear();
        self.shared.lines().clear();
        self.shared.regions().clear();
        *self.shared.terminator() = None;
    }

    /// The IP address of each endpoint's DNS name, for clients on this host.
    #[must_use]
    pub fn names(&self) -> BTreeMap<String, IpAddr> {
        let lines = self.shared.lines();
        let named = lines.values().flat_map(|line| {
            let ip = line.at.on(self.shared.config.address).ip();
            line.names().map(move |name| (name, ip))
        });
        named.collect()
    }

    /// The names that the gateway's DNS server answers for.
    pub(crate) fn zones(&self) -> DnsZonesSnapshot {
        let own = self.shared.config.address;
        let mut zones = DnsZonesSnapshot::default();
        let lines: Vec<_> = self.shared.lines().values().cloned().collect();
        for (region, (_, names)) in self.shared.regions().iter() {
            names.add_own(&mut zones, region, own);
            for line in lines.iter().filter(|line| line.region == *region) {
                let host = names.host(line.at, &line.slot.targets().addresses, own);
                zones.names.extend(line.names().map(|name| (name, host)));
            }
        }
        zones
    }

    /// Reserves a floating address and port for an endpoint that is about to be recorded. False if this host cannot listen there.
    #[must_use]
    pub fn reserve_floating(&self, at: SocketAddr) -> bool {
        self.expire_after(FLOATING_RESERVATION);
        self.shared.reservations.reserve_floating(at)
    }

    /// The addresses that are reserved, and not yet in a record.
    #[must_use]
    pub fn reservations(&self) -> Vec<EndpointAddress> {
        self.shared.reservations.addresses()
    }

    fn expire_after(&self, time: Duration) {
        let shared = Arc::clone(&self.shared);
        self.shared.control.spawn(async move {
            tokio::time::sleep(time).await;
            shared.reservations.expire();
        });
    }

    /// The connections that security groups have refused at this gateway, by region and resource.
    #[must_use]
    pub fn refusals(&self) -> BTreeMap<RegionName, BTreeMap<String, u64>> {
        let regions = self.shared.regions().clone().into_iter();
        regions
            .map(|(region, (filter, _))| (region, filter.refusals()))
            .collect()
    }

    /// Subscribes to a counter that changes whenever an endpoint is added, removed or moved.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.shared.changes.subscribe()
    }

    /// Subscribes to reports of endpoints at which a connection finds no database server. A waiting connection is reported every
    /// second.
    #[must_use]
    pub fn wakeups(&self) -> broadcast::Receiver<(RegionName, String)> {
        self.shared.wakeups.subscribe()
    }

    /// Registers the handler for endpoints that the gateway serves itself, such as DB proxies. Call it before `follow`.
    pub fn set_terminator(&self, terminator: Arc<dyn InGatewayEndpointHandler>) {
        *self.shared.terminator() = Some(terminator);
    }

    /// Reports that a DB proxy's client is waiting for an endpoint to get a database server.
    pub fn wake(&self, region: &RegionName, endpoint: &str) {
        // Sending fails only if nobody is subscribed.
        let _ = self
            .shared
            .wakeups
            .send((region.clone(), endpoint.to_owned()));
    }

    /// Delivers a DB proxy's cancel request. It runs on the relay's runtime, because the connections to nodes that it opens
    /// outlive the request.
    pub async fn cancel(
        &self,
        region: &RegionName,
        endpoint: &str,
        target: SocketAddr,
        packet: Vec<u8>,
    ) {
        let Some(handler) = self.shared.cancels.clone() else {
            return;
        };
        let region = region.clone();
        let endpoint = endpoint.to_owned();
        let delivery = async move { handler.deliver(&endpoint, &region, target, packet).await };
        if let Err(error) = self.shared.control.spawn(delivery).await {
            tracing::debug!(%error, "a cancel request was not delivered");
        }
    }

    /// Sets whether clients get DNS names instead of addresses. Returns the previous setting.
    #[must_use]
    pub fn report_names(&self, is_enabled: bool) -> bool {
        self.shared
            .reports_names
            .swap(is_enabled, Ordering::Relaxed)
    }

    /// The counters of all endpoints together.
    #[must_use]
    pub fn stats(&self) -> RelayStatsSnapshot {
        self.shared.stats.read()
    }

    /// The current state of each endpoint, ordered by region and id.
    #[must_use]
    pub fn endpoints(&self) -> Vec<EndpointRelayStatus> {
        let lines = self.shared.lines();
        let report = |line: &Arc<RelayEndpointState>| {
            let targets = line.slot.targets();
            EndpointRelayStatus {
                region: line.region.clone(),
                id: line.id.clone(),
                address: line.at.on(self.shared.config.address),
                listening: line.listening.load(Ordering::Relaxed),
                targets: targets.addresses,
                epoch: targets.epoch,
                connections: line.slot.len(),
            }
        };
        lines.values().map(report).collect()
    }
}

fn steering() -> Option<BpfSteeringProgram> {
    let started = BpfSteeringProgram::start();
    if let Err(error) = &started {
        tracing::info!(%error, "all connections are relayed: the kernel does not hand them over");
    }
    started.ok()
}

impl EndpointAllocator for Relay {
    fn reserve(&self, wanted: EndpointAddress) -> Option<EndpointAddress> {
        let shared = &self.shared;
        let owned: BTreeSet<EndpointAddress> =
            shared.lines().values().map(|line| line.at).collect();
        let owns = |at| owned.contains(&at);
        let reserved = shared.reservations.reserve(wanted, &shared.config, owns)?;
        self.expire_after(shared.config.reservation());
        Some(reserved)
    }

    fn name(&self, region: &RegionName, endpoint: &str) -> Option<String> {
        let reports_names = self.shared.reports_names.load(Ordering::Relaxed);
        (reports_names || self.shared.config.is_delegated)
            .then(|| endpoint_name(region, endpoint))
            .flatten()
    }
}

impl RelayState {
    pub(crate) fn terminator(
        &self,
    ) -> std::sync::MutexGuard<'_, Option<Arc<dyn InGatewayEndpointHandler>>> {
        self.terminator
            .lock()
            .expect("no holder of the lock panics")
    }

    pub(super) fn lines(
        &self,
    ) -> std::sync::MutexGuard<'_, BTreeMap<(RegionName, String), Arc<RelayEndpointState>>> {
        self.lines.lock().expect("no holder of the lock panics")
    }

    pub(super) fn regions(
        &self,
    ) -> std::sync::MutexGuard<'_, BTreeMap<RegionName, (Arc<SecurityGroupFilter>, RegionDnsInputs)>>
    {
        self.regions.lock().expect("no holder of the lock panics")
    }
}
