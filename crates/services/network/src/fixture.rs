//! A region of three hosts in an in-memory catalog, with a service of plain resources.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{
    Catalog, CatalogError, Endpoint, EndpointAddress, EndpointAddressRemapping,
    EndpointWithServingNodes, NodeRecord, Record, RelayedProtocol, ResourceNetworkExposure,
    ServiceEndpointSource, Txn, View, key_of, readdress_table,
};

use crate::{
    AddressRange, ApiAddress, PublishedNetworkSettings, SecurityGroupChange, ServicesWithEndpoints,
};

pub(crate) const SERVICES: ServicesWithEndpoints = ServicesWithEndpoints(&[&StubEndpointService]);

pub(crate) fn node(zone: char) -> NodeId {
    format!("us-east-1{zone}-1").parse().unwrap()
}

pub(crate) fn nodes(zones: &str) -> Vec<NodeId> {
    zones.chars().map(node).collect()
}

/// An engine's address on the host of a zone.
pub(crate) fn server(zone: char) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, zone as u8 - b'a' + 1], 20_000))
}

pub(crate) fn at(text: &str) -> EndpointAddress {
    let port = text.parse::<u16>().map(EndpointAddress::from);
    port.unwrap_or_else(|_| serde_json::from_value(text.into()).unwrap())
}

pub(crate) fn ranges(words: &str) -> Vec<AddressRange> {
    words
        .split_whitespace()
        .map(|it| it.parse().unwrap())
        .collect()
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct TestResource {
    at: EndpointAddress,
    pub(crate) groups: Vec<String>,
    pub(crate) fallback_groups: Vec<String>,
    pub(crate) servers: Vec<SocketAddr>,
}

impl Record for TestResource {
    const TABLE: &'static str = "test/resource";
    const VERSION: u32 = 1;
}

struct StubEndpointService;

impl ServiceEndpointSource for StubEndpointService {
    fn keys(&self) -> Vec<String> {
        vec![key_of::<TestResource>("")]
    }

    fn exposures(&self, view: &View) -> Result<Vec<ResourceNetworkExposure>, CatalogError> {
        let all = view
            .list::<TestResource>()?
            .into_iter()
            .map(|it| ResourceNetworkExposure {
                resource: it.id,
                groups: it.record.groups,
                fallback_groups: it.record.fallback_groups,
                endpoints: vec![EndpointWithServingNodes::new(
                    it.record.at,
                    5432,
                    [node('a')],
                )],
                servers: it.record.servers,
                ..ResourceNetworkExposure::default()
            });
        Ok(all.collect())
    }

    fn readdress(
        &self,
        view: &View,
        txn: Txn,
        changes: &EndpointAddressRemapping,
    ) -> Result<Txn, CatalogError> {
        readdress_table(view, txn, changes, |it: &mut TestResource| vec![&mut it.at])
    }
}

pub(crate) struct TestRegion {
    pub(crate) catalog: Catalog,
}

impl TestRegion {
    /// The hosts are 10.0.0.1 to 10.0.0.3. With a pool, the API is at 10.0.0.129.
    pub(crate) async fn with_pool(pool: &str) -> TestRegion {
        let region = TestRegion {
            catalog: Catalog::in_memory(),
        };
        for zone in ['a', 'b', 'c'] {
            region.settings(zone, pool, false).await;
            let record = NodeRecord {
                address: server(zone),
                voter: true,
                started_at: UnixMillis(0),
                version: String::new(),
                separates_replication: true,
                refuses_encrypted: false,
                volume_format: 0,
                reads_sealed: true,
            };
            region.put(node(zone).as_str(), &record).await;
        }
        if !pool.is_empty() {
            region
                .put(ApiAddress::ID, &ApiAddress([10, 0, 0, 129].into()))
                .await;
        }
        region
    }

    pub(crate) fn view(&self) -> &View {
        self.catalog.view()
    }

    pub(crate) async fn put(&self, id: &str, record: &impl Record) {
        self.catalog
            .commit(Txn::new().put(id, record))
            .await
            .unwrap();
    }

    pub(crate) async fn settings(&self, zone: char, pool: &str, closes_by_default: bool) {
        let settings = PublishedNetworkSettings {
            pool: ranges(pool),
            closes_by_default,
            ..PublishedNetworkSettings::default()
        };
        self.put(node(zone).as_str(), &settings).await;
    }

    pub(crate) async fn endpoint(&self, id: &str, address: &str) {
        let endpoint = Endpoint::without_targets(at(address), RelayedProtocol::Opaque);
        self.put(id, &endpoint).await;
    }

    /// Writes a resource with one endpoint, and an engine in zone a.
    pub(crate) async fn resource(
        &self,
        id: &str,
        address: &str,
        change: impl FnOnce(&mut TestResource),
    ) {
        let mut resource = TestResource {
            at: at(address),
            groups: Vec::new(),
            fallback_groups: Vec::new(),
            servers: vec![server('a')],
        };
        change(&mut resource);
        self.put(id, &resource).await;
        self.endpoint(id, address).await;
    }

    pub(crate) async fn allow(&self, group: &str, sources: &str) {
        let change = SecurityGroupChange::Allow(ranges(sources));
        change.commit(&self.catalog, group).await.unwrap();
    }
}
