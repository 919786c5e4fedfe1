//! Lets the other hosts know this one's connections at floating addresses: by periodic lists, and by the kernel's copies of SYNs.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep_until};

use quorate_base::NodeId;
use quorate_firewall::{SynMirrorPeerLink, SynMirrorToPeers};
use quorate_network::{AddressRange, MIRROR_WARNING, PublishedNetworkSnapshot};
use quorate_region::transport::{RpcError, RpcRouter};
use quorate_steering::all_connections;

use crate::driver::FloatingDriverDependencies;
use crate::frames::MacAddress;
use crate::links::HostLinks;
use crate::peer_client_connections::{ConnectionList, TcpFlow};
use crate::tickle_acks::TickleAckSender;

const METHOD: &str = "addresses.connections";
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const LIST_EVERY: Duration = Duration::from_secs(2);

type ConnectionLists = BTreeMap<IpAddr, ConnectionList>;

/// A host's answer to another's lists.
#[derive(Serialize, Deserialize)]
struct OrphanedConnectionsReply {
    /// The connections from before the sender's tenures.
    orphans: BTreeMap<IpAddr, Vec<TcpFlow>>,
    /// The answering host's hardware address on the link of each range.
    macs: BTreeMap<AddressRange, MacAddress>,
}

pub(crate) fn route(tickler: TickleAckSender, ranges: Vec<AddressRange>, router: &mut RpcRouter) {
    router.on(METHOD, move |_, lists: ConnectionLists| {
        let note = |(address, list)| (address, tickler.note_list(address, list));
        let orphans = lists.into_iter().map(note).collect();
        let reply = HostLinks::read().map(|links| OrphanedConnectionsReply {
            orphans,
            macs: links
                .of_ranges(&ranges)
                .map(|(range, link)| (range, link.mac))
                .collect(),
        });
        std::future::ready(reply.map_err(|error| error.to_string()))
    });
}

/// Runs until the future is dropped. A host that does not answer holds up no other, and the next list makes up for a lost one.
pub(crate) async fn inform_peers(config: FloatingDriverDependencies, tickler: TickleAckSender) {
    let mut peers = ConnectionListSender {
        config,
        tickler,
        calls: JoinSet::new(),
        macs: BTreeMap::new(),
        mirror: None,
    };
    let mut taken = peers.tickler.watch_taken();
    let mut hosts = peers
        .config
        .catalog
        .view()
        .watch(&PublishedNetworkSnapshot::keys());
    loop {
        if let Err(error) = peers.send_lists().await {
            tracing::warn!(%error, "the other hosts get no list of this one's connections");
        }
        let next = Instant::now() + LIST_EVERY;
        loop {
            tokio::select! {
                Some(Ok((node, reply))) = peers.calls.join_next() => peers.receive(node, reply).await,
                Ok(()) = taken.changed() => break,
                Ok(()) = hosts.changed() => break,
                () = sleep_until(next) => break,
            }
        }
    }
}

struct ConnectionListSender {
    config: FloatingDriverDependencies,
    tickler: TickleAckSender,
    calls: JoinSet<(NodeId, Result<OrphanedConnectionsReply, RpcError>)>,
    /// The hardware addresses that each other host has last reported.
    macs: BTreeMap<NodeId, BTreeMap<AddressRange, MacAddress>>,
    mirror: Option<SynMirrorToPeers>,
}

impl ConnectionListSender {
    async fn send_lists(&mut self) -> io::Result<()> {
        let hosts =
            PublishedNetworkSnapshot::read(self.config.catalog.view()).map_err(io::Error::other)?;
        let others = hosts
            .floating_nodes()
            .filter(|(node, _)| **node != self.config.node);
        let others: BTreeMap<NodeId, SocketAddr> =
            others.map(|(node, at)| (node.clone(), at)).collect();
        self.macs.retain(|node, _| others.contains_key(node));
        let tenures = self.tickler.tenures();
        let lists = Arc::new(spawn_blocking(move || list_connections(tenures)).await??);
        for (node, at) in others {
            let (caller, lists) = (self.config.caller.clone(), lists.clone());
            self.calls.spawn(async move {
                let reply = caller.call(&node, at, METHOD, &*lists, CALL_TIMEOUT).await;
                (node, reply)
            });
        }
        Ok(())
    }

    async fn receive(&mut self, node: NodeId, reply: Result<OrphanedConnectionsReply, RpcError>) {
        let reply = match reply {
            Ok(reply) => reply,
            Err(error) => {
                return tracing::debug!(%node, %error, "a host has missed a list of connections");
            }
        };
        for (address, flows) in reply.orphans {
            self.tickler.tickle(address, flows);
        }
        self.macs.insert(node, reply.macs);
        let failure = self.update_mirror().await.err();
        let warning = failure.map(|error| {
            format!("If this host is lost, its newest clients may wait for long: waking them needs nftables' `dup` in the kernel ({error}).")
        });
        self.config.lease.warn(MIRROR_WARNING, warning);
    }

    async fn update_mirror(&mut self) -> io::Result<()> {
        let mut links: BTreeMap<usize, SynMirrorPeerLink> = BTreeMap::new();
        for (range, link) in HostLinks::read()?.of_ranges(&self.config.ranges) {
            let index = link.address.ifindex();
            let mirrored = links.entry(index).or_insert(SynMirrorPeerLink {
                name: link.name.clone(),
                index: u32::try_from(index).map_err(io::Error::other)?,
                mac: link.mac.0,
                networks: Vec::new(),
                receivers: BTreeSet::new(),
            });
            mirrored.networks.push(range.network());
            let receivers = self.macs.values().filter_map(|macs| macs.get(&range));
            mirrored.receivers.extend(receivers.map(|mac| mac.0));
        }
        let mut mirror = match self.mirror.take() {
            Some(mirror) => mirror,
            None => SynMirrorToPeers::new(self.config.node.as_str())?,
        };
        let applying =
            spawn_blocking(move || (mirror.apply(links.into_values().collect()), mirror));
        let (applied, mirror) = applying.await?;
        self.mirror = Some(mirror);
        applied
    }
}

pub(crate) fn list_connections(tenures: BTreeMap<IpAddr, u64>) -> io::Result<ConnectionLists> {
    let list = |(address, tenure)| {
        (
            address,
            ConnectionList {
                tenure,
                flows: Vec::new(),
            },
        )
    };
    let mut lists: ConnectionLists = tenures.into_iter().map(list).collect();
    if lists.is_empty() {
        return Ok(lists);
    }
    for (local, peer) in all_connections()?.iter().map(|it| (it.local(), it.peer())) {
        if let Some(list) = lists
            .get_mut(&local.ip())
            .filter(|_| peer.ip() != local.ip())
        {
            list.flows.push((local.port(), peer));
        }
    }
    Ok(lists)
}
