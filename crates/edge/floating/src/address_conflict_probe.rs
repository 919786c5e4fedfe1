//! Finds out whether other machines have addresses of the pool, before an endpoint gets one.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use quorate_network::PublishedNetworkSnapshot;
use quorate_region::transport::{RpcClient, RpcRouter};

use crate::address_ownership_state::{PROBE_EVERY, PROBES};
use crate::frames::{self, ParsedNeighbourOrSynFrame};
use crate::links::HostLinks;
use crate::sockets::NeighbourSockets;
use crate::tun_device::FloatingAddressTunDevice;

const METHOD: &str = "addresses.probe";
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Those of the addresses that this host cannot take: another machine answers there, or no link has room for them.
pub(crate) async fn probe(addresses: &[IpAddr]) -> io::Result<BTreeSet<IpAddr>> {
    let links = HostLinks::read()?;
    let link_of = |address: &IpAddr| links.of(*address).filter(|link| link.is_running);
    let mut occupied =
        BTreeSet::from_iter(addresses.iter().copied().filter(|it| link_of(it).is_none()));
    let sockets = NeighbourSockets::open(addresses.iter())?;
    for _ in 0..PROBES {
        for address in addresses.iter().filter(|it| !occupied.contains(it)) {
            if let Some(link) = link_of(address) {
                sockets.send(link, &frames::probe(link.mac, *address))?;
            }
        }
        let end = Instant::now() + PROBE_EVERY;
        while let Ok(received) = timeout_at(end, sockets.receive()).await {
            if let (ParsedNeighbourOrSynFrame::Claim(other), _) = received?
                && addresses.contains(&other.address)
            {
                occupied.insert(other.address);
            }
        }
    }
    Ok(occupied)
}

/// Those of the addresses at which a machine on one of this host's links answers.
///
/// # Errors
/// The links cannot be read, or the process may not open packet sockets.
pub async fn find_answering(addresses: &BTreeSet<IpAddr>) -> io::Result<BTreeSet<IpAddr>> {
    let links = HostLinks::read()?;
    let is_near = |it: &IpAddr| links.of(*it).is_some_and(|link| link.is_running);
    let near = Vec::from_iter(addresses.iter().copied().filter(is_near));
    if near.is_empty() {
        return Ok(BTreeSet::new());
    }
    probe(&near).await
}

/// Lets the region's other processes probe through this node.
pub(crate) fn route(router: &mut RpcRouter) {
    router.on(METHOD, |_, addresses: Vec<IpAddr>| async move {
        let links = HostLinks::read().map_err(|error| error.to_string())?;
        if !addresses
            .iter()
            .any(|it| links.of(*it).is_some_and(|link| link.is_running))
        {
            return Err(String::from("this host is not on their network"));
        }
        probe(&addresses).await.map_err(|error| error.to_string())
    });
}

/// Asks the region's nodes which of the addresses are unfit for an endpoint. None if no node can say.
pub async fn find_occupied(
    hosts: &PublishedNetworkSnapshot,
    caller: &RpcClient,
    addresses: &[IpAddr],
) -> Option<BTreeSet<IpAddr>> {
    let question = addresses.to_vec();
    for (node, at) in hosts.floating_nodes() {
        match caller.call(node, at, METHOD, &question, CALL_TIMEOUT).await {
            Ok(occupied) => return Some(occupied),
            Err(error) => {
                tracing::debug!(%node, %error, "the node cannot probe floating addresses")
            }
        }
    }
    None
}

/// Checks that this host could hold addresses of the pool.
///
/// # Errors
/// A clause that says what is missing.
///
/// # Panics
/// Outside of a tokio runtime.
pub fn check_host(pool: &BTreeSet<IpAddr>) -> Result<(), String> {
    let links =
        HostLinks::read().map_err(|error| format!("the host's links cannot be read ({error})"))?;
    if !pool.iter().any(|it| links.of(*it).is_some()) {
        return Err(String::from(NO_LINK));
    }
    FloatingAddressTunDevice::create().map_err(|error| lacks_device(&error))?;
    NeighbourSockets::open(pool.iter()).map_err(|error| lacks_sockets(&error))?;
    Ok(())
}

pub(crate) const NO_LINK: &str = "they are in the network of none of the host's Ethernet links";

pub(crate) fn lacks_device(error: &io::Error) -> String {
    format!("that needs /dev/net/tun and CAP_NET_ADMIN ({error})")
}

pub(crate) fn lacks_sockets(error: &io::Error) -> String {
    format!("that needs packet sockets and CAP_NET_RAW ({error})")
}
