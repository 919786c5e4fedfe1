//! Wakes the clients of an address's former holder, as Samba's CTDB does.
//!
//! A client that waits for an answer sends nothing, and so never learns that its server is gone. Each host therefore reports its
//! connections to the others, and a new holder sends each client a packet that makes it speak ([`frames::tickle`]).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use quorate_base::NodeId;
use quorate_region::transport::{Caller, Router};
use quorate_steering::all_connections;

use crate::connections::{ConnectionReport, ConnectionReports, ConnectionTable, FLOWS_MAX, Flow};
use crate::frames::{self, Frame};
use crate::sockets::FrameSockets;

const METHOD: &str = "addresses.connections";
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const CALL_PAUSE: Duration = Duration::from_millis(200);
const LIST_EVERY: Duration = Duration::from_secs(2);
/// The first pause between two tickles. It doubles: a client answers two a second at most, and may be cut off for long.
const TICKLE_PAUSE: Duration = Duration::from_millis(75);
const TICKLE_ROUNDS: u32 = 14;

/// The state that the driver, the RPC handler and the reporting tasks share. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Tickler(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Notified when an address is taken, so that the other hosts return its former connections at once.
    taken: Notify,
}

#[derive(Default)]
struct State {
    table: ConnectionTable,
    /// The ports of the floating addresses that are in use.
    ports: BTreeMap<IpAddr, BTreeSet<u16>>,
    /// The addresses that this node holds, each with its tenure's number and its tickling tasks.
    held: BTreeMap<IpAddr, (u64, JoinSet<()>)>,
    peers: BTreeMap<(NodeId, SocketAddr), Peer>,
}

/// Another host, with the reports that wait for it.
struct Peer {
    outbox: Arc<(Mutex<ConnectionReports>, Notify)>,
    _task: JoinSet<()>,
}

impl Tickler {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("no holder of the lock panics")
    }

    pub(crate) fn route(&self, router: &mut Router) {
        let tickler = self.clone();
        router.on(METHOD, move |_, reports: ConnectionReports| {
            std::future::ready(Ok(tickler.receive(reports)))
        });
    }

    /// Takes another host's reports, and returns the connections that it must tickle.
    fn receive(&self, reports: ConnectionReports) -> BTreeMap<IpAddr, Vec<Flow>> {
        let mut state = self.state();
        let mut orphans = BTreeMap::new();
        for (address, report) in reports {
            if state.held.contains_key(&address) {
                // The client has sent its SYN to the former holder.
                state.tickle(address, report.flows);
            } else {
                orphans.insert(address, state.table.note(address, report, Instant::now()));
            }
        }
        orphans.retain(|_, flows| !flows.is_empty());
        orphans
    }

    /// Sets the ports whose connections matter, and the hosts to report them to.
    pub(crate) fn follow(
        &self,
        ports: BTreeMap<IpAddr, BTreeSet<u16>>,
        peers: BTreeSet<(NodeId, SocketAddr)>,
        caller: &Arc<Caller>,
    ) {
        let mut state = self.state();
        state.table.retain(|address| ports.contains_key(address));
        state.ports = ports;
        state.peers.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            state.peers.entry(peer.clone()).or_insert_with(|| {
                let outbox = Arc::new((Mutex::default(), Notify::new()));
                let sending = self
                    .clone()
                    .send_reports(peer, outbox.clone(), caller.clone());
                Peer {
                    outbox,
                    _task: JoinSet::from_iter([sending]),
                }
            });
        }
    }

    /// Tickles the known clients of an address that this node has just taken.
    pub(crate) fn begin(&self, address: IpAddr, tenure: u64) {
        let mut state = self.state();
        state.held.insert(address, (tenure, JoinSet::new()));
        let flows = state.table.take(address);
        state.tickle(address, flows);
        self.0.taken.notify_one();
    }

    pub(crate) fn end(&self, address: IpAddr) {
        self.state().held.remove(&address);
    }

    /// Ends the tasks, which hold this tickler too.
    pub(crate) fn stop(&self) {
        *self.state() = State::default();
    }

    /// Reports each new connection, until the future is dropped or the socket fails. That includes those to an address that this
    /// node has just released.
    pub(crate) async fn report_handshakes(self, sockets: FrameSockets) {
        loop {
            let (server, client) = match sockets.receive().await {
                Ok((Frame::Syn { server, client }, _)) => (server, client),
                Ok(_) => continue,
                Err(error) => {
                    tracing::warn!(%error, "a new connection may not be reported to the other hosts");
                    sleep(CALL_PAUSE).await;
                    continue;
                }
            };
            let mut state = self.state();
            if state
                .ports
                .get(&server.ip())
                .is_some_and(|it| it.contains(&server.port()))
            {
                let flows = vec![(server.port(), client)];
                let report = ConnectionReport {
                    tenure: None,
                    flows,
                };
                state.post(server.ip(), &report);
                if !state.held.contains_key(&server.ip()) {
                    state.table.note(server.ip(), report, Instant::now());
                }
            }
        }
    }

    /// Reports all connections periodically, until the future is dropped.
    pub(crate) async fn report_lists(self) {
        loop {
            // Either reason to list is as good as the other.
            let _ = timeout(LIST_EVERY, self.0.taken.notified()).await;
            let list = |(address, (tenure, _)): (&IpAddr, &(u64, _))| {
                let tenure = Some(*tenure);
                (
                    *address,
                    ConnectionReport {
                        tenure,
                        flows: Vec::new(),
                    },
                )
            };
            let mut reports: ConnectionReports = self.state().held.iter().map(list).collect();
            if reports.is_empty() {
                continue;
            }
            let listed = tokio::task::spawn_blocking(all_connections).await;
            let connections = match listed.map_err(io::Error::other).flatten() {
                Ok(connections) => connections,
                Err(error) => {
                    tracing::warn!(%error, "the connections to floating addresses cannot be listed");
                    continue;
                }
            };
            for (local, peer) in connections.iter().map(|it| (it.local(), it.peer())) {
                if let Some(report) = reports
                    .get_mut(&local.ip())
                    .filter(|_| peer.ip() != local.ip())
                {
                    report.flows.push((local.port(), peer));
                }
            }
            let state = self.state();
            for (address, report) in reports.iter().filter(|it| state.held.contains_key(it.0)) {
                state.post(*address, report);
            }
        }
    }

    async fn send_reports(
        self,
        (node, at): (NodeId, SocketAddr),
        outbox: Arc<(Mutex<ConnectionReports>, Notify)>,
        caller: Arc<Caller>,
    ) {
        loop {
            outbox.1.notified().await;
            let reports =
                std::mem::take(&mut *outbox.0.lock().expect("no holder of the lock panics"));
            let call = caller.call::<_, BTreeMap<IpAddr, Vec<Flow>>>(
                &node,
                at,
                METHOD,
                &reports,
                CALL_TIMEOUT,
            );
            match call.await {
                Ok(orphans) => {
                    let mut state = self.state();
                    orphans
                        .into_iter()
                        .for_each(|(address, flows)| state.tickle(address, flows));
                }
                // The next list makes up for it.
                Err(error) => {
                    tracing::debug!(%node, %error, "a host has missed a report on connections");
                    sleep(CALL_PAUSE).await;
                }
            }
        }
    }
}

impl State {
    fn post(&self, address: IpAddr, report: &ConnectionReport) {
        for (reports, wakeup) in self.peers.values().map(|peer| &*peer.outbox) {
            let mut reports = reports.lock().expect("no holder of the lock panics");
            let waiting = reports.entry(address).or_default();
            waiting.tenure = report.tenure.or(waiting.tenure);
            let space = FLOWS_MAX.saturating_sub(waiting.flows.len());
            waiting.flows.extend(report.flows.iter().take(space));
            wakeup.notify_one();
        }
    }

    fn tickle(&mut self, address: IpAddr, flows: Vec<Flow>) {
        if let Some((_, tasks)) = self.held.get_mut(&address).filter(|_| !flows.is_empty()) {
            while tasks.try_join_next().is_some() {}
            tasks.spawn(tickle_for_long(address, Arc::from(flows)));
        }
    }
}

async fn tickle_for_long(address: IpAddr, flows: Arc<[Flow]>) {
    for round in 0..TICKLE_ROUNDS {
        let flows = flows.clone();
        let sent = tokio::task::spawn_blocking(move || tickle_once(address, &flows)).await;
        if let Err(error) = sent.map_err(io::Error::other).flatten() {
            tracing::debug!(%address, %error, "a client was not tickled");
        }
        sleep(TICKLE_PAUSE * (1 << round)).await;
    }
}

/// Tickles every client, and returns the last error.
fn tickle_once(address: IpAddr, flows: &[Flow]) -> io::Result<()> {
    let domain = Domain::for_address(SocketAddr::new(address, 0));
    let socket = Socket::new(domain, Type::RAW, Some(Protocol::from(libc::IPPROTO_RAW)))?;
    // Packets for a client that is gone wait for its hardware address, and must not hold up the others for long.
    socket.set_write_timeout(Some(TICKLE_PAUSE))?;
    socket.bind(&SocketAddr::new(address, 0).into())?;
    let mut outcome = Ok(());
    for (port, client) in flows {
        if let Some(packet) = frames::tickle(SocketAddr::new(address, *port), *client)
            && let Err(error) = socket.send_to(&packet, &SocketAddr::new(client.ip(), 0).into())
        {
            outcome = Err(error);
        }
    }
    outcome
}
