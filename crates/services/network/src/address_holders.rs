//! The records of floating addresses, and the decision which node holds each.
//!
//! Invariants
//! - An address leaves a node with a session only by that node's own commit, or after it has failed to make one for
//!   `HANDOVER_MS_MAX`.
//! - A pinned address, which its holder keeps without a lease, stays with a silent holder for as long as the server there does.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::Record;

/// How long a holder may take to release an address. The successor still waits until nobody answers at it.
const HANDOVER_MS_MAX: u64 = 5_000;

/// A floating address that is in use. Id in the catalog: the address.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FloatingAddress {
    /// The node that may answer at the address.
    pub holder: Option<NodeId>,
    /// Rises with each change of the holder.
    pub epoch: u64,
    /// The node to which the holder is to hand the address, and since when.
    pub successor: Option<(NodeId, UnixMillis)>,
    /// Whether the former holder answered at the address until it released it, so that no other machine can have it.
    pub is_handed_over: bool,
    /// Whether the holder keeps the address without a lease, because it runs the only server that could be behind it.
    pub is_pinned: bool,
    /// Whether the holder reports another machine at the address, so that no further endpoint is to share it.
    pub has_rival: bool,
    /// The servers that were last behind the address. Once none of them is left, a move cuts no connection.
    pub servers: BTreeSet<SocketAddr>,
}

impl Record for FloatingAddress {
    const TABLE: &'static str = "network/address";
    const VERSION: u32 = 1;
}

impl FloatingAddress {
    /// The record after the address has passed to `holder`.
    #[must_use]
    pub fn passed_to(&self, holder: Option<NodeId>, is_handed_over: bool) -> FloatingAddress {
        FloatingAddress {
            holder,
            epoch: self.epoch + 1,
            successor: None,
            is_handed_over,
            is_pinned: false,
            has_rival: self.has_rival,
            servers: self.servers.clone(),
        }
    }
}

/// The floating address of the region's API. Id in the catalog: [`ApiAddress::ID`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiAddress(pub IpAddr);

impl ApiAddress {
    /// The id of the one record.
    pub const ID: &str = "region";
}

impl Record for ApiAddress {
    const TABLE: &'static str = "network/api";
    const VERSION: u32 = 1;
}

/// A node's report on floating addresses, in its session.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressReport {
    /// The addresses that the node could hold: their link is up, and a gateway on its host listens at them.
    pub ready: BTreeSet<IpAddr>,
    /// The addresses at which the node answers.
    pub held: BTreeSet<IpAddr>,
    /// The hardware addresses of other machines that answer at an address which this node is to hold.
    pub rivals: BTreeMap<IpAddr, String>,
}

impl AddressReport {
    /// The report's key in a session.
    pub const KEY: &str = "network/addresses";
}

/// The needs of the endpoints at one address.
#[derive(Debug, Clone, Default)]
pub(crate) struct FloatingAddressNodePreferences {
    /// The node that the address follows, then those that would take over from it. Empty if it follows no one server.
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) is_irreplaceable: bool,
    /// The servers that have connections through the address, each with its node.
    pub(crate) servers: BTreeMap<SocketAddr, Option<NodeId>>,
}

/// The nodes that could hold one address.
#[derive(Debug, Clone, Default)]
pub(crate) struct HolderCandidates {
    /// The nodes whose leases may be in force.
    pub(crate) alive: BTreeSet<NodeId>,
    /// The nodes that a new leader of the catalog has not heard from yet.
    pub(crate) awaited: BTreeSet<NodeId>,
    pub(crate) leaving: BTreeSet<NodeId>,
    /// The living nodes that report the address as ready, the best choice first.
    pub(crate) ready: Vec<NodeId>,
}

/// The record that an address is to have.
pub(crate) fn decide_holder(
    present: &FloatingAddress,
    demand: &FloatingAddressNodePreferences,
    nodes: &HolderCandidates,
    now: UnixMillis,
) -> FloatingAddress {
    let holder = present.holder.as_ref();
    if holder.is_some_and(|holder| nodes.awaited.contains(holder)) {
        return present.clone();
    }
    let is_alive = holder.is_some_and(|holder| nodes.alive.contains(holder));
    let is_at_only_server =
        |holder: Option<&NodeId>| demand.is_irreplaceable && holder == demand.nodes.first();
    let wanted = choose_node(present, demand, nodes);
    let mut next = present.clone();
    match wanted {
        _ if !is_alive && present.is_pinned && is_at_only_server(holder) => {}
        _ if !is_alive && wanted != holder => next = present.passed_to(wanted.cloned(), false),
        Some(wanted) if Some(wanted) != holder => match &present.successor {
            Some((node, since)) if node == wanted => {
                if now.millis_since(*since) > HANDOVER_MS_MAX {
                    next = present.passed_to(Some(wanted.clone()), false);
                }
            }
            _ => next.successor = Some((wanted.clone(), now)),
        },
        _ => next.successor = None,
    }
    next.is_pinned = next.successor.is_none() && is_at_only_server(next.holder.as_ref());
    if !demand.servers.is_empty() && next.successor.is_none() {
        next.servers = demand.servers.keys().copied().collect();
    }
    next
}

/// The best holder. A move cuts the connections through an address, so it needs a gain or a reason.
fn choose_node<'a>(
    present: &'a FloatingAddress,
    demand: &'a FloatingAddressNodePreferences,
    nodes: &'a HolderCandidates,
) -> Option<&'a NodeId> {
    let is_ready = |node: &&NodeId| nodes.ready.contains(node);
    let stays = |node: &&NodeId| is_ready(node) && !nodes.leaving.contains(node);
    if let Some(primary) = demand.nodes.first().filter(is_ready) {
        return Some(primary);
    }
    let holder = present.holder.as_ref().filter(stays);
    let serving = || demand.servers.values().flatten();
    let has_connections = present
        .servers
        .iter()
        .any(|it| demand.servers.contains_key(it));
    let is_well_placed = |holder: &&NodeId| {
        has_connections || !demand.nodes.is_empty() || serving().any(|node| node == *holder)
    };
    (holder.filter(is_well_placed))
        .or_else(|| demand.nodes.iter().chain(serving()).find(stays))
        .or(holder)
        .or_else(|| nodes.ready.iter().find(stays))
        .or_else(|| present.holder.as_ref().filter(is_ready))
        .or_else(|| nodes.ready.first())
}

#[cfg(test)]
mod tests;
