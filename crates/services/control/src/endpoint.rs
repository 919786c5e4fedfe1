//! The endpoint table: where a database is reached, written by services, followed by gateways.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use quorate_base::{Epoch, RegionName};

use crate::endpoint_address::EndpointAddress;
use crate::record::Record;

/// One stable endpoint of a database. Id in the catalog: `SERVICE:RESOURCE`, as in `rds:orders`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// Where gateways listen, for the life of the resource.
    #[serde(rename = "port")]
    pub at: EndpointAddress,
    /// The servers that get connections, round-robin; empty while nobody serves: new connections then wait, with a timeout.
    pub targets: Vec<SocketAddr>,
    /// The epoch of the endpoint's servers. If it changes, all older connections are cut at once. Otherwise only those to servers
    /// that are no longer listed are cut.
    pub epoch: Epoch,
    /// The protocol of the relayed traffic.
    pub protocol: RelayedProtocol,
    /// The list of nodes that clients of a cache cluster get.
    pub cluster: Option<CacheDiscoveryNodeList>,
    /// Whether connections may bypass the gateway's relay. That needs a server that requires no help with cancel requests, and a
    /// protocol in which the relay answers nothing itself.
    #[serde(default)]
    pub direct: bool,
    /// Servers that keep the connections that they have, and get no new ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub draining: Vec<SocketAddr>,
}

impl Endpoint {
    /// A new endpoint, behind which nothing serves yet.
    #[must_use]
    pub fn without_targets(at: EndpointAddress, protocol: RelayedProtocol) -> Endpoint {
        Endpoint {
            at,
            targets: Vec::new(),
            epoch: Epoch::FIRST,
            protocol,
            cluster: None,
            draining: Vec::new(),
            direct: false,
        }
    }
}

/// The protocol that the relay carries, as far as the relay must know it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RelayedProtocol {
    /// The relay passes bytes through without inspecting them.
    Opaque,
    /// PostgreSQL: a connection that opens with a cancel request is handed to the target's node, which knows
    /// whether the cancel may be delivered.
    Postgres,
    /// Memcached: the relay answers auto discovery requests itself.
    Memcached,
}

/// The nodes of a cache cluster, as its configuration endpoint reports them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheDiscoveryNodeList {
    /// The version of the cache cluster's node list, which rises with each change.
    pub version: u64,
    /// Where clients reach each node.
    pub nodes: Vec<SocketAddr>,
    /// The DNS name of each of `nodes`, where names are delegated. Clients must use those, since an address is then one host's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
}

impl Record for Endpoint {
    const TABLE: &'static str = "endpoint";
    const VERSION: u32 = 2;

    /// Version 1 had one target or none, and no cluster.
    fn migrate(version: u32, mut old: Value) -> Option<Value> {
        if version != 1 {
            return None;
        }
        let fields = old.as_object_mut()?;
        let targets: Vec<Value> = match fields.remove("target")? {
            Value::Null => Vec::new(),
            target => vec![target],
        };
        fields.insert(String::from("targets"), json!(targets));
        fields.insert(String::from("cluster"), Value::Null);
        Some(old)
    }
}

/// Allocates the listening addresses of new endpoints. The gateway that handles the API call listens before the catalog records
/// one.
pub trait EndpointAllocator: Send + Sync {
    /// Reserves `wanted` when it is free, else its port at another address, else a port of the configured range.
    /// The listener is held until an endpoint with this address appears in the catalog, or for a bounded
    /// time. None when everything is taken.
    fn reserve(&self, wanted: EndpointAddress) -> Option<EndpointAddress>;

    /// Reserves an address for a new endpoint. Unlike one that changes its port, it gets a floating address if the region has any.
    fn reserve_new(&self, port: u16) -> Option<EndpointAddress> {
        self.reserve(port.into())
    }

    /// The DNS name reported for an endpoint; none if the host cannot resolve our names.
    fn name(&self, _region: &RegionName, _endpoint: &str) -> Option<String> {
        None
    }

    /// The host that clients connect to: the endpoint's name, else its address. `shared` is the gateway's `endpoint_address`.
    fn host(
        &self,
        region: &RegionName,
        endpoint: &str,
        at: EndpointAddress,
        shared: IpAddr,
    ) -> String {
        let name = self.name(region, endpoint);
        name.unwrap_or_else(|| at.on(shared).ip().to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_of_version_1_is_read() {
        let old =
            json!({"port": 5432, "target": "127.0.1.1:20000", "epoch": 3, "protocol": "Postgres"});
        let read = Endpoint::migrate(1, old).unwrap();
        let read: Endpoint = serde_json::from_value(read).unwrap();
        assert_eq!(read.targets, ["127.0.1.1:20000".parse().unwrap()]);
        assert_eq!((read.at, read.epoch), (5432.into(), Epoch(3)));
        let idle = json!({"port": 1, "target": null, "epoch": 1, "protocol": "Opaque"});
        let read: Endpoint = serde_json::from_value(Endpoint::migrate(1, idle).unwrap()).unwrap();
        assert!(read.targets.is_empty());
        assert_eq!(Endpoint::migrate(0, json!({})), None);
    }
}
