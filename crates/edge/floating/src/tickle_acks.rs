//! Wakes the clients of an address's former holder, as Samba's CTDB does.
//!
//! A client that waits for an answer sends nothing, and so never learns that its server is gone. Each host therefore knows the
//! others' connections, and a new holder sends each client a packet that makes it speak ([`frames::tickle`]).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::connection_sync::list_connections;
use crate::frames::{self, ParsedNeighbourOrSynFrame, TickleKind};
use crate::peer_client_connections::{ConnectionList, PeerConnectionTable, TcpFlow};
use crate::sockets::FrameSocket;

/// The first pause between two tickles. It doubles: a client answers two a second at most, and may be cut off for long.
const TICKLE_PAUSE: Duration = Duration::from_millis(75);
const TICKLE_ROUNDS: u32 = 14;
/// The most batches of clients that are tickled at one address. Only a former holder that keeps getting SYNs makes more than a few.
const BATCHES_MAX: usize = 1_000;

/// The other hosts' connections, and the tickling of those whose address has come here. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct TickleAckSender {
    state: Arc<Mutex<TickleAckState>>,
    /// Changes when an address is taken.
    taken: watch::Sender<()>,
}

#[derive(Default)]
struct TickleAckState {
    table: PeerConnectionTable,
    /// The ports of the floating addresses that are in use.
    ports: BTreeMap<IpAddr, BTreeSet<u16>>,
    /// The addresses that this node holds, each with its tenure's number and its tickling tasks.
    held: BTreeMap<IpAddr, (u64, JoinSet<()>)>,
}

impl TickleAckSender {
    fn state(&self) -> MutexGuard<'_, TickleAckState> {
        self.state.lock().expect("no holder of the lock panics")
    }

    /// Sets the ports whose connections matter.
    pub(crate) fn set_ports(&self, ports: BTreeMap<IpAddr, BTreeSet<u16>>) {
        let mut state = self.state();
        state.table.retain(|address| ports.contains_key(address));
        state.ports = ports;
    }

    /// Tickles the known clients of an address that this node has just taken.
    pub(crate) fn begin(&self, address: IpAddr, tenure: u64) {
        let mut state = self.state();
        state.held.insert(address, (tenure, JoinSet::new()));
        let flows = state.table.take(address);
        state.tickle(address, flows);
        self.taken.send_replace(());
    }

    pub(crate) fn end(&self, address: IpAddr) {
        self.state().held.remove(&address);
    }

    pub(crate) fn end_all(&self) {
        self.state().held.clear();
    }

    /// The addresses that this node holds, with their tenures' numbers.
    pub(crate) fn tenures(&self) -> BTreeMap<IpAddr, u64> {
        self.state()
            .held
            .iter()
            .map(|(address, it)| (*address, it.0))
            .collect()
    }

    pub(crate) fn watch_taken(&self) -> watch::Receiver<()> {
        self.taken.subscribe()
    }

    /// Records another holder's list, and returns the connections that it must tickle.
    pub(crate) fn note_list(&self, address: IpAddr, list: ConnectionList) -> Vec<TcpFlow> {
        let mut state = self.state();
        if state.held.contains_key(&address) {
            state.tickle(address, list.flows);
            return Vec::new();
        }
        state.table.replace(address, list, Instant::now())
    }

    /// Tickles these clients of an address, if this node still holds it.
    pub(crate) fn tickle(&self, address: IpAddr, flows: Vec<TcpFlow>) {
        self.state().tickle(address, flows);
    }

    /// Records the connections that other hosts' kernels copy here, until the future is dropped.
    pub(crate) async fn note_handshakes(self, socket: FrameSocket) {
        loop {
            let (server, client) = match socket.receive().await {
                Ok((ParsedNeighbourOrSynFrame::Syn { server, client }, _)) => (server, client),
                Ok(_) => continue,
                Err(error) => {
                    tracing::warn!(%error, "another host's new connection may have been missed");
                    sleep(TICKLE_PAUSE).await;
                    continue;
                }
            };
            let (address, flow) = (server.ip(), (server.port(), client));
            let mut state = self.state();
            if state.held.contains_key(&address) {
                // The client has sent its SYN to the former holder.
                state.tickle(address, vec![flow]);
            } else if state
                .ports
                .get(&address)
                .is_some_and(|it| it.contains(&flow.0))
            {
                state.table.add(address, flow, Instant::now());
            }
        }
    }
}

impl TickleAckState {
    fn tickle(&mut self, address: IpAddr, flows: Vec<TcpFlow>) {
        if let Some((_, tasks)) = self.held.get_mut(&address).filter(|_| !flows.is_empty()) {
            while tasks.try_join_next().is_some() {}
            if tasks.len() < BATCHES_MAX {
                tasks.spawn(tickle_for_long(address, Arc::from(flows)));
            }
        }
    }
}

/// Tickles this host's own clients at an address that it may have lost. Their replies go to whichever host has it.
pub(crate) async fn tickle_own_clients(address: IpAddr) {
    let listed = tokio::task::spawn_blocking(move || list_connections([(address, 0)].into())).await;
    match listed.map_err(io::Error::other).flatten() {
        Ok(lists) => {
            tickle_for_long(
                address,
                lists.into_values().flat_map(|it| it.flows).collect(),
            )
            .await
        }
        Err(error) => {
            tracing::warn!(%address, %error, "this host's clients cannot be listed, and may wait for long")
        }
    }
}

async fn tickle_for_long(address: IpAddr, flows: Arc<[TcpFlow]>) {
    for round in 0..TICKLE_ROUNDS {
        let flows = flows.clone();
        let kind = [TickleKind::Ack, TickleKind::SynAck][round as usize % 2];
        let sent = tokio::task::spawn_blocking(move || tickle_once(address, &flows, kind)).await;
        if let Err(error) = sent.map_err(io::Error::other).flatten() {
            tracing::debug!(%address, %error, "a client was not tickled");
        }
        sleep(TICKLE_PAUSE * (1 << round)).await;
    }
}

/// Tickles every client, and returns the last error.
fn tickle_once(address: IpAddr, flows: &[TcpFlow], kind: TickleKind) -> io::Result<()> {
    let domain = Domain::for_address(SocketAddr::new(address, 0));
    let socket = Socket::new(domain, Type::RAW, Some(Protocol::from(libc::IPPROTO_RAW)))?;
    // Packets for a client that is gone wait for its hardware address, and must not hold up the others for long.
    socket.set_write_timeout(Some(TICKLE_PAUSE))?;
    let mut outcome = Ok(());
    for (port, client) in flows {
        if let Some(packet) = frames::tickle(SocketAddr::new(address, *port), *client, kind)
            && let Err(error) = socket.send_to(&packet, &SocketAddr::new(client.ip(), 0).into())
        {
            outcome = Err(error);
        }
    }
    outcome
}
