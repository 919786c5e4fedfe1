//! The test fixture: a region with engines in three zones, and helpers that parse its responses.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{HeaderMap, Method};
use quick_xml::Reader;
use quick_xml::events::Event;
use quorate_base::AccountId;
use quorate_control::{Catalog, Endpoint, EndpointAddress, EndpointAllocator, StoredRecord, Txn};
use quorate_wire::service::{AuthenticatedApiCall, AwsService};

use crate::api::{ElastiCacheApiDependencies, elasticache_service};
use crate::model::{
    Cache, CacheEngine, CacheStatus, HostEngineList, InstalledCacheVersion, MemberLifecycleState,
};

pub(crate) const GROUP: &str = "Action=CreateReplicationGroup&Version=2015-02-02&CacheNodeType=cache.t3.micro\
     &ReplicationGroupDescription=d&ReplicationGroupId=";
pub(super) const CLUSTER: &str =
    "Action=CreateCacheCluster&CacheNodeType=cache.t3.micro&CacheClusterId=";

const ZONES: [&str; 3] = ["us-east-1a", "us-east-1b", "us-east-1c"];
const ENGINES: [(CacheEngine, &str); 3] = [
    (CacheEngine::Redis, "7.0.15"),
    (CacheEngine::Redis, "6.2.7"),
    (CacheEngine::Memcached, "1.6.18"),
];

/// Ports from a small range.
#[derive(Default)]
struct TestPortAllocator(Mutex<BTreeSet<EndpointAddress>>);

impl EndpointAllocator for TestPortAllocator {
    fn reserve(&self, wanted: EndpointAddress) -> Option<EndpointAddress> {
        let mut taken = self.0.lock().unwrap();
        let mut all = std::iter::once(wanted).chain((7000..7100).map(EndpointAddress::from));
        all.find(|at| taken.insert(*at))
    }
}

/// The leaf elements of an XML response, each with its path.
#[derive(Debug)]
pub(crate) struct ParsedXmlResponse(Vec<(String, String)>);

impl ParsedXmlResponse {
    fn parse(document: &[u8]) -> ParsedXmlResponse {
        let mut reader = Reader::from_reader(document);
        let mut path = Vec::new();
        let mut leaves = Vec::new();
        let mut text = String::new();
        loop {
            match reader.read_event().unwrap() {
                Event::Start(tag) => {
                    path.push(tag.name().as_ref().to_owned());
                    text.clear();
                }
                Event::Text(part) => text += &part,
                Event::GeneralRef(part) => {
                    let name = &*part;
                    text += &quick_xml::escape::unescape(&format!("&{name};")).unwrap();
                }
                Event::End(_) => {
                    leaves.push((path.join("/"), std::mem::take(&mut text)));
                    path.pop();
                }
                Event::Eof => return ParsedXmlResponse(leaves),
                _ => {}
            }
        }
    }

    /// The texts of all XML leaves whose path has this suffix.
    pub(super) fn texts(&self, path: &str) -> Vec<&str> {
        let end = format!("/{path}");
        let fits = |leaf: &&(String, String)| leaf.0.ends_with(&end);
        self.0
            .iter()
            .filter(fits)
            .map(|(_, text)| text.as_str())
            .collect()
    }

    /// The text of the first XML leaf whose path has this suffix.
    pub(crate) fn text(&self, path: &str) -> Option<&str> {
        self.texts(path).first().copied()
    }
}

/// The test fixture: the ElastiCache service and its in-memory catalog.
pub(crate) struct ApiFixture {
    service: Arc<dyn AwsService>,
    pub(crate) catalog: Catalog,
}

impl ApiFixture {
    pub(crate) async fn new() -> ApiFixture {
        ApiFixture::with(&ENGINES, true, true).await
    }

    pub(super) async fn with(
        engines: &[(CacheEngine, &str)],
        sentinel: bool,
        cluster_mode: bool,
    ) -> ApiFixture {
        let catalog = Catalog::in_memory();
        for zone in ZONES {
            let engines = engines
                .iter()
                .map(|(engine, version)| InstalledCacheVersion {
                    engine: *engine,
                    version: (*version).into(),
                });
            let host = HostEngineList {
                engines: engines.collect(),
                sentinel,
                hides_config: true,
                has_fronts: true,
                memory_bytes: Some(16 << 30),
            };
            let txn = Txn::new().insert(&format!("{zone}-1"), &host);
            catalog.commit(txn).await.unwrap();
        }
        ApiFixture::over(catalog, cluster_mode)
    }

    pub(super) fn over(catalog: Catalog, cluster_mode: bool) -> ApiFixture {
        let region = ElastiCacheApiDependencies {
            name: "us-east-1".parse().unwrap(),
            zones: ZONES.iter().map(|zone| zone.parse().unwrap()).collect(),
            catalog: catalog.clone(),
            window_hour: quorate_base::DefaultBackupWindowHour::default(),
            endpoint_address: [127, 0, 0, 1].into(),
            endpoint_host: Default::default(),
            subnets: None,
            nearest_versions: false,
            ports: Arc::new(TestPortAllocator::default()),
            cluster_mode,
        };
        ApiFixture {
            service: elasticache_service(vec![region]),
            catalog,
        }
    }

    pub(crate) async fn call(&self, body: &str) -> (u16, ParsedXmlResponse) {
        let call = AuthenticatedApiCall {
            region: "us-east-1".parse().unwrap(),
            account: AccountId::default(),
            access_key: "AKIATEST".into(),
            request_id: "request-1".into(),
            method: Method::POST,
            target: "/".into(),
            headers: HeaderMap::new(),
            body: Bytes::from(body.to_owned()),
            decoded: Default::default(),
        };
        let response = self.service.call(call).await;
        (
            response.status().as_u16(),
            ParsedXmlResponse::parse(response.body()),
        )
    }

    /// The answer to a call that succeeds.
    pub(crate) async fn ok(&self, body: &str) -> ParsedXmlResponse {
        let (status, reply) = self.call(body).await;
        assert_eq!(status, 200, "{body}: {reply:?}");
        reply
    }

    /// Code and message of the answer to a call that is refused.
    pub(super) async fn refused(&self, body: &str) -> (String, String) {
        let (status, reply) = self.call(body).await;
        assert_ne!(status, 200, "{body}");
        let text = |path| reply.text(path).unwrap().to_owned();
        (text("Error/Code"), text("Error/Message"))
    }

    /// Checks that a call is refused with this code and a message that holds these words.
    pub(super) async fn refuses(&self, body: &str, code: &str, words: &str) {
        let (found, message) = self.refused(body).await;
        assert_eq!(found, code, "{body}: {message}");
        assert!(message.contains(words), "{body}: {message}");
    }

    pub(super) async fn cache(&self, id: &str) -> Cache {
        self.catalog.read(id).await.unwrap().unwrap().record
    }

    pub(super) async fn endpoints(&self) -> Vec<StoredRecord<Endpoint>> {
        self.catalog.list().await.unwrap()
    }

    /// Simulates the controller and the agents: all of the cache's nodes run, and its queued operations are complete.
    pub(super) async fn settle(&self, id: &str) {
        self.change(id, |cache| {
            cache.status = CacheStatus::Available;
            cache.orders.clear();
            for shard in cache.topology.shards.values_mut() {
                for (number, member) in &mut shard.members {
                    let zone = ZONES[usize::from(number.0 - 1) % ZONES.len()];
                    member.node = Some(format!("{zone}-1").parse().unwrap());
                    member.state = MemberLifecycleState::Running;
                }
            }
        })
        .await;
    }

    pub(super) async fn change(&self, id: &str, change: impl Fn(&mut Cache)) {
        let change = |cache: &mut Cache| {
            change(cache);
            true
        };
        self.catalog.update::<Cache>(id, change).await.unwrap();
    }

    /// Creates an available replication group with two replicas and automatic failover.
    pub(super) async fn group(&self, id: &str) {
        let more = "&NumCacheClusters=3&AutomaticFailoverEnabled=true&MultiAZEnabled=true";
        self.ok(&format!("{GROUP}{id}{more}")).await;
        self.settle(id).await;
    }
}
