//! The network settings that each node and gateway registers, and the region's settings that follow from them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{CatalogError, NodeRecord, Record, View, key_of};

use crate::address_range::AddressRange;

/// One process's network settings. Id in the catalog: a node's id, or [`PublishedNetworkSettings::gateway_id`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishedNetworkSettings {
    /// The configured floating addresses.
    pub pool: Vec<AddressRange>,
    /// Whether a resource without a defined security group admits only the region's hosts.
    pub closes_by_default: bool,
    /// The addresses from which the process connects to the region's nodes.
    pub sources: BTreeSet<IpAddr>,
    /// The further settings of a gateway.
    pub gateway: Option<GatewayNetworkSettings>,
}

/// The network settings that only a gateway has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayNetworkSettings {
    /// The gateway's `endpoint_address`.
    pub address: IpAddr,
    /// The gateway's `endpoint_addresses`.
    pub own_addresses: Vec<AddressRange>,
    /// The kind of host that the gateway reports for an endpoint without an address of its own.
    pub naming: EndpointHostKind,
    /// The node in whose process the gateway runs, so that it serves whenever that node's engines do.
    pub node: Option<NodeId>,
    /// When the gateway last wrote the record. A gateway leaves no other sign that it is gone for good.
    pub written_at: UnixMillis,
}

/// The kind of host that a gateway reports for endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EndpointHostKind {
    /// The gateway's own address, which is lost with its host.
    Address,
    /// The operator's `endpoint_host`.
    Operator,
    /// The endpoint's name in the zones that are delegated to the gateways.
    Delegated,
}

impl Record for PublishedNetworkSettings {
    const TABLE: &'static str = "network/host";
    const VERSION: u32 = 1;
}

impl PublishedNetworkSettings {
    /// The interval at which a gateway rewrites its record.
    pub const REWRITE_EVERY: Duration = Duration::from_mins(15);
    /// The age at which a gateway's record is removed, so that its address no longer passes security groups.
    pub(crate) const KEPT_MS: u64 = 3_600_000;

    /// The id of a gateway's record.
    #[must_use]
    pub fn gateway_id(name: &str) -> String {
        format!("gateway:{name}")
    }
}

/// A snapshot of the network settings of a region's nodes and gateways.
#[derive(Debug, Clone, Default)]
pub struct PublishedNetworkSnapshot {
    /// Each node's address, and its settings unless it runs a release without any.
    pub(crate) nodes: BTreeMap<NodeId, (SocketAddr, Option<PublishedNetworkSettings>)>,
    pub(crate) gateways: Vec<PublishedNetworkSettings>,
}

impl PublishedNetworkSnapshot {
    /// The catalog keys that a snapshot depends on.
    #[must_use]
    pub fn keys() -> Vec<String> {
        vec![
            key_of::<PublishedNetworkSettings>(""),
            key_of::<NodeRecord>(""),
        ]
    }

    /// Takes a snapshot.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn read(view: &View) -> Result<PublishedNetworkSnapshot, CatalogError> {
        // A node registers its settings first, so this order finds them for every node.
        let nodes = view.table::<NodeRecord>()?;
        let settings = view.table::<PublishedNetworkSettings>()?;
        let nodes = nodes.iter().filter_map(|node| {
            let own = settings.get(&node.id).map(|it| it.record.clone());
            Some((node.id.parse().ok()?, (node.record.address, own)))
        });
        let nodes: BTreeMap<NodeId, _> = nodes.collect();
        // The gateway of a removed host goes with its node.
        let counts = |it: &GatewayNetworkSettings| {
            it.node.as_ref().is_none_or(|node| nodes.contains_key(node))
        };
        let all = settings.iter().map(|it| &it.record);
        let gateways = all
            .filter(|it| it.gateway.as_ref().is_some_and(counts))
            .cloned()
            .collect();
        Ok(PublishedNetworkSnapshot { nodes, gateways })
    }

    fn node_settings(&self) -> impl Iterator<Item = &PublishedNetworkSettings> {
        self.nodes.values().filter_map(|(_, own)| own.as_ref())
    }

    /// The settings of the region's gateways.
    pub fn gateways(&self) -> impl Iterator<Item = &GatewayNetworkSettings> {
        self.gateways.iter().filter_map(|it| it.gateway.as_ref())
    }

    /// The address of each gateway that runs in a node's process, by that node's IP address.
    #[must_use]
    pub fn gateways_by_node(&self) -> BTreeMap<IpAddr, IpAddr> {
        let pair = |it: &GatewayNetworkSettings| {
            Some((self.nodes.get(it.node.as_ref()?)?.0.ip(), it.address))
        };
        self.gateways().filter_map(pair).collect()
    }

    /// The nodes that are configured with floating addresses, with their RPC addresses.
    pub fn floating_nodes(&self) -> impl Iterator<Item = (&NodeId, SocketAddr)> {
        self.nodes.iter().filter_map(|(node, (address, own))| {
            (!own.as_ref()?.pool.is_empty()).then_some((node, *address))
        })
    }

    /// The addresses that new endpoints may get: those that every node lists, since each node's certificates must cover them.
    #[must_use]
    pub fn pool(&self) -> BTreeSet<IpAddr> {
        let of_node =
            |(_, own): &(SocketAddr, Option<PublishedNetworkSettings>)| -> BTreeSet<IpAddr> {
                let ranges = own.iter().flat_map(|own| &own.pool);
                ranges.flat_map(|range| range.addresses()).collect()
            };
        let common = self.nodes.values().map(of_node).reduce(|a, b| &a & &b);
        &common.unwrap_or_default() - &self.own_addresses()
    }

    /// Whether some node lists this address as floating.
    #[must_use]
    pub fn floats(&self, address: IpAddr) -> bool {
        let mut ranges = self.node_settings().flat_map(|own| &own.pool);
        ranges.any(|range| range.network().contains(&address))
    }

    /// The addresses of the region's own hosts, which pass every security group.
    #[must_use]
    pub fn own_addresses(&self) -> BTreeSet<IpAddr> {
        let sources = self.node_settings().chain(&self.gateways);
        let sources = sources.flat_map(|own| own.sources.iter().copied());
        let nodes = self.nodes.values().map(|(address, _)| address.ip());
        nodes.chain(sources).collect()
    }

    /// Whether resources without a defined group are closed. One process that asks for it is enough.
    pub(crate) fn closes_by_default(&self) -> bool {
        let mut all = self.node_settings().chain(&self.gateways);
        all.any(|own| own.closes_by_default)
    }

    /// Whether the nodes run on more than one machine.
    pub(crate) fn are_several(&self) -> bool {
        let addresses = self.nodes.values().map(|(address, _)| address.ip());
        BTreeSet::from_iter(addresses.filter(|ip| !ip.is_loopback())).len() > 1
    }

    /// The node whose engines listen on this IP address.
    pub(crate) fn node_at(&self, address: IpAddr) -> Option<&NodeId> {
        let found = self.nodes.iter().find(|(_, (at, _))| at.ip() == address);
        found.map(|(node, _)| node)
    }
}
