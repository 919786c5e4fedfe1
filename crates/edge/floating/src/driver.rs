//! The loop that makes this host's addresses follow the catalog and the node's lease.

mod tenure_execution;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use quorate_base::NodeId;
use quorate_control::{Catalog, CatalogError, Endpoint, NodeLeaseHandle, key_of};
use quorate_network::{
    ADDRESSES_WARNING, AddressRange, AddressReport, ApiAddress, FloatingAddress,
};
use quorate_region::transport::{RpcClient, RpcRouter};
use quorate_steering::listening_addresses;

use self::tenure_execution::HeldAddresses;
use crate::address_conflict_probe::{self, NO_LINK, lacks_device, lacks_sockets};
use crate::api_address::choose_api_address;
use crate::connection_sync;
use crate::links::HostLinks;
use crate::readiness::{FloatingAddressPorts, HostServingReadiness};
use crate::sockets::{FrameSocket, NeighbourSockets};
use crate::tickle_acks::TickleAckSender;
use crate::tun_device::FloatingAddressTunDevice;

/// The interval at which links and listeners are read. It also bounds how long a pinned address goes without being prolonged.
const SURVEY_EVERY: Duration = Duration::from_millis(300);
const SURVEY_SETTLING_EVERY: Duration = Duration::from_millis(20);
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// The node's parts that the driver works with.
#[derive(Clone)]
pub struct FloatingDriverDependencies {
    /// This node.
    pub node: NodeId,
    /// The configured floating addresses. The node holds no others, whatever the catalog says.
    pub pool: BTreeSet<IpAddr>,
    /// The ranges that make up `pool`.
    pub ranges: Vec<AddressRange>,
    /// The port of the API on this host.
    pub api_port: u16,
    /// The region's catalog.
    pub catalog: Catalog,
    /// The node's lease, which also carries its reports.
    pub lease: NodeLeaseHandle,
    /// The length of that lease.
    pub lease_length: Duration,
    /// The client for the other nodes.
    pub caller: Arc<RpcClient>,
    /// Cancelled when the node begins to stop. Its addresses then go to other nodes.
    pub stopping: CancellationToken,
}

/// Holds the floating addresses that the catalog gives to a node.
pub struct FloatingAddressDriver {
    config: FloatingDriverDependencies,
    tickler: TickleAckSender,
}

impl FloatingAddressDriver {
    /// Creates the driver, and registers its calls.
    pub fn new(
        config: FloatingDriverDependencies,
        router: &mut RpcRouter,
    ) -> FloatingAddressDriver {
        let tickler = TickleAckSender::default();
        connection_sync::route(tickler.clone(), config.ranges.clone(), router);
        address_conflict_probe::route(router);
        FloatingAddressDriver { config, tickler }
    }

    /// Runs until the future is dropped, which removes all addresses. It blocks its thread in short system calls.
    pub async fn run(self) {
        let lease = &self.config.lease;
        loop {
            // Whatever fails, the device goes with all its addresses, and other nodes take them.
            let Err(why) = self.hold_addresses().await;
            self.tickler.end_all();
            lease.observe(AddressReport::KEY, None);
            lease.warn(
                ADDRESSES_WARNING,
                Some(format!("This host cannot hold floating addresses: {why}.")),
            );
            sleep(RESTART_PAUSE).await;
        }
    }

    async fn hold_addresses(&self) -> Result<!, String> {
        let config = &self.config;
        let device = FloatingAddressTunDevice::create().map_err(|error| lacks_device(&error))?;
        let neighbours =
            NeighbourSockets::open(config.pool.iter()).map_err(|error| lacks_sockets(&error))?;
        let mirrored = FrameSocket::for_mirrored().map_err(|error| lacks_sockets(&error))?;
        let mut tasks = JoinSet::new();
        tasks.spawn(self.tickler.clone().note_handshakes(mirrored));
        tasks.spawn(connection_sync::inform_peers(
            config.clone(),
            self.tickler.clone(),
        ));
        tasks.spawn(choose_api_address(config.catalog.clone()));
        let mut state = FloatingDriverState {
            config,
            tickler: &self.tickler,
            holdings: HeldAddresses::new(config, &self.tickler, device, &neighbours),
            links: HostLinks::default(),
            used: BTreeMap::new(),
            readiness: HostServingReadiness::default(),
            report: None,
        };
        let Err(error) = state.follow(&neighbours).await;
        Err(error.to_string())
    }
}

struct FloatingDriverState<'a> {
    config: &'a FloatingDriverDependencies,
    tickler: &'a TickleAckSender,
    holdings: HeldAddresses<'a>,
    links: HostLinks,
    /// The addresses of the pool that are in use.
    used: BTreeMap<IpAddr, FloatingAddressPorts>,
    readiness: HostServingReadiness,
    /// The last report that the node's session was given.
    report: Option<AddressReport>,
}

impl FloatingDriverState<'_> {
    async fn follow(&mut self, neighbours: &NeighbourSockets) -> io::Result<!> {
        let config = self.config;
        let view = config.catalog.view();
        let mut uses = view.watch(&[key_of::<Endpoint>(""), key_of::<ApiAddress>("")]);
        uses.mark_changed();
        let mut records = view.watch(&[key_of::<FloatingAddress>("")]);
        let mut lease = config.lease.watch();
        let mut survey_at = Instant::now();
        loop {
            if Instant::now() >= survey_at {
                // A host that has run out of file descriptors must keep its pinned addresses.
                survey_at = self.survey().unwrap_or_else(|error| {
                    tracing::debug!(%error, "the host's links and listeners count as unchanged");
                    Instant::now() + SURVEY_EVERY
                });
            }
            // Read the lease before the records. It is valid only for a view that has reached its revision.
            let until = *lease.borrow_and_update();
            self.holdings.reconcile(&self.links, until)?;
            self.send_report();
            let due = self
                .holdings
                .due()
                .map_or(survey_at, |due| due.min(survey_at));
            loop {
                tokio::select! {
                    Ok(()) = uses.changed() => {
                        self.read_uses().map_err(io::Error::other)?;
                        survey_at = Instant::now();
                    }
                    Ok(()) = records.changed() => {}
                    Ok(()) = lease.changed() => {}
                    () = config.stopping.cancelled(), if self.report.as_ref().is_some_and(|it| !it.ready.is_empty()) => {}
                    () = sleep_until(due) => {}
                    frame = neighbours.receive() => {
                        // Most frames on a link are about other machines.
                        if !self.holdings.receive(frame?, &self.links) {
                            continue;
                        }
                    }
                }
                break;
            }
        }
    }

    fn read_uses(&mut self) -> Result<(), CatalogError> {
        let config = self.config;
        let view = config.catalog.view();
        self.used.clear();
        for at in view.table::<Endpoint>()?.iter().map(|it| it.record.at) {
            if let Some(address) = at.host {
                self.used
                    .entry(address)
                    .or_default()
                    .endpoints
                    .insert(at.port);
            }
        }
        if let Some(api) = view.read::<ApiAddress>(ApiAddress::ID)? {
            self.used.entry(api.record.0).or_default().api = Some(config.api_port);
        }
        self.used.retain(|address, _| config.pool.contains(address));
        let ports = self
            .used
            .iter()
            .map(|(address, ports)| (*address, ports.all()));
        self.tickler.set_ports(ports.collect());
        Ok(())
    }

    /// Reads the host's links and listeners. Returns when that is due again.
    fn survey(&mut self) -> io::Result<Instant> {
        let now = Instant::now();
        self.links = HostLinks::read()?;
        let listeners = HashSet::from_iter(listening_addresses()?);
        self.readiness
            .update(&self.used, &self.links, &listeners, now);
        let has_link = self
            .config
            .pool
            .iter()
            .any(|it| self.links.of(*it).is_some());
        let off_link = self.used.keys().find(|it| self.links.of(**it).is_none());
        let warning = match (off_link, self.readiness.blocked_port(now)) {
            _ if !has_link => Some(format!(
                "This host cannot hold floating addresses: {NO_LINK}."
            )),
            (Some(address), _) => Some(format!(
                "This host cannot hold {address}: none of its links has that address's network."
            )),
            (_, Some(at)) => Some(format!(
                "This host cannot hold {}: another program has port {}.",
                at.ip(),
                at.port()
            )),
            (None, None) => None,
        };
        self.config.lease.warn(ADDRESSES_WARNING, warning);
        let is_settling = self.readiness.is_settling(now);
        Ok(now
            + if is_settling {
                SURVEY_SETTLING_EVERY
            } else {
                SURVEY_EVERY
            })
    }

    fn send_report(&mut self) {
        let mut report = self.holdings.report();
        if !self.config.stopping.is_cancelled() {
            report.ready.clone_from(self.readiness.ready());
        }
        let former = self.report.as_ref();
        if former != Some(&report) {
            let lease = &self.config.lease;
            let bytes = serde_json::to_vec(&report).expect("a report is plain data");
            lease.observe(AddressReport::KEY, Some(bytes));
            if former.is_none_or(|it| it.ready != report.ready) {
                lease.renew_now();
            }
            self.report = Some(report);
        }
    }
}
