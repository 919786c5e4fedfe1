//! A region in one process: a catalog in memory, three agents, and the controller's decisions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_base::{Epoch, NodeId, RegionName, UnixMillis};
use quorate_control::{
    Catalog, CatalogError, Controller, EngineReportsByKey, LeaseConfig, NodeLeaseHandle,
    NodeRoster, NodeSessionStatus, NodeSessions, Txn,
};
use quorate_elasticache::agent::{AgentConfig, InstalledEngines, SharedAgentContext, run_agent};
use quorate_elasticache::controller::{CacheController, ControllerConfig};
use quorate_elasticache::decide::slot_assignment::decide_slots;
use quorate_elasticache::model::{
    Cache, CacheApiResourceKind, CacheEngine, CacheRunIntent, CacheSettings, CacheShardLayout,
    CacheStatus, ClientAuth, HostEngineList, MemberNumber, MemberReport, PendingChanges, Shard,
    ShardMember, ShardNumber, SlotRange,
};
use quorate_engines::{EngineOsAccount, find_redis};
use quorate_region::{
    CertificateAuthority, InitialRegionLayout, NodeContactInfo, ProcessTlsIdentity,
};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::cli;
use crate::client::ClusterClient;

const DEADLINE: Duration = Duration::from_secs(120);
const NODES: [&str; 3] = ["us-east-1a-1", "us-east-1b-1", "us-east-1c-1"];
const NAME: &str = "orders";
pub(crate) const PASSWORD: &str = "inner";

pub(crate) struct ClusterTestRegion {
    folder: tempfile::TempDir,
    pub catalog: Catalog,
    leases: Vec<(NodeId, NodeLeaseHandle)>,
    ca_pem: String,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

/// The reports that the test's agents make on their cache nodes.
pub(crate) struct TestAgentReports(EngineReportsByKey);

impl TestAgentReports {
    pub(crate) fn of(&self, shard: ShardNumber, member: MemberNumber) -> Option<MemberReport> {
        let key = MemberReport::key(RESOURCE, shard, member);
        serde_json::from_slice(self.0.get(&key)?).ok()
    }
}

const RESOURCE: &str = "cache-cluster";

impl ClusterTestRegion {
    pub(crate) async fn start() -> ClusterTestRegion {
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let open = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(folder.path(), open).unwrap();
        let region: RegionName = "us-east-1".parse().unwrap();
        let ca = CertificateAuthority::create(&region).unwrap();
        let info = |at: usize| NodeContactInfo {
            id: NODES[at].parse().unwrap(),
            address: SocketAddr::from(([127, 0, u8::try_from(at).unwrap() + 1, 1], 1)),
            voter: true,
        };
        let map = InitialRegionLayout {
            region,
            nodes: (0..3).map(info).collect(),
        };
        let mut made = ClusterTestRegion {
            folder,
            catalog: Catalog::in_memory(),
            leases: Vec::new(),
            ca_pem: String::new(),
            stop: CancellationToken::new(),
            tasks: Vec::new(),
        };
        for node in &map.nodes {
            let identity = ProcessTlsIdentity::for_node(&ca, &map, &node.id).unwrap();
            made.run_node(node, &identity);
        }
        let leases = made.leases.clone();
        let controller = control(made.catalog.clone(), leases, made.stop.clone());
        made.tasks.push(tokio::spawn(controller));
        let since = Instant::now();
        while made.catalog.view().list::<HostEngineList>().unwrap().len() < NODES.len() {
            assert!(since.elapsed() < DEADLINE, "the hosts are not registered");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        made
    }

    fn run_node(&mut self, node: &NodeContactInfo, identity: &ProcessTlsIdentity) {
        let config = AgentConfig {
            scrub_every: Duration::ZERO,
            node: node.id.clone(),
            engine_ip: node.address.ip(),
            endpoint_address: [127, 0, 0, 1].into(),
            endpoint_names: vec![String::from("localhost")],
            folder: self.folder.path().join(node.id.as_str()),
            sentinels: false,
        };
        let lease = NodeLeaseHandle::new(LeaseConfig {
            lease_ms: 3_000,
            margin_ms: 500,
        });
        let issuer = identity.engine_issuer().unwrap();
        self.ca_pem = issuer.client("test").unwrap().root_pem;
        let host = SharedAgentContext::new(
            config,
            self.catalog.clone(),
            lease.clone(),
            issuer,
            EngineOsAccount::resolve(None).unwrap(),
            InstalledEngines {
                redis: find_redis(&[]).unwrap(),
                memcached: Vec::new(),
            },
        );
        self.leases.push((node.id.clone(), lease));
        let agent = run_agent(Arc::new(host), self.stop.clone());
        self.tasks.push(tokio::spawn(agent));
    }

    pub(crate) async fn stop(self) {
        self.stop.cancel();
        for task in self.tasks {
            task.await.unwrap();
        }
    }

    pub(crate) async fn put(&self, cache: &Cache) {
        let txn = Txn::new().put(NAME, cache);
        self.catalog.commit(txn).await.unwrap();
    }

    pub(crate) fn cache(&self) -> Cache {
        self.find().expect("the cache is there")
    }

    /// The cache; none once its controller has removed it.
    fn find(&self) -> Option<Cache> {
        let read = self.catalog.view().read::<Cache>(NAME).unwrap();
        read.map(|stored| stored.record)
    }

    /// Waits until the cache has no nodes left, or its record is removed.
    pub(crate) async fn until_gone(&self) {
        let since = Instant::now();
        let is_left = |cache: Cache| {
            cache
                .topology
                .shards
                .values()
                .any(|s| !s.members.is_empty())
        };
        while self.find().is_some_and(is_left) {
            assert!(since.elapsed() < DEADLINE, "members are left");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub(crate) fn shard(&self, number: ShardNumber) -> Shard {
        self.cache().topology.shards[&number].clone()
    }

    pub(crate) async fn change(&self, change: impl Fn(&mut Cache)) {
        let done = self.catalog.update::<Cache>(NAME, |cache| {
            change(cache);
            true
        });
        done.await.unwrap();
    }

    pub(crate) async fn until(&self, what: &str, holds: impl Fn(&Cache) -> bool) -> Duration {
        let since = Instant::now();
        while !holds(&self.cache()) {
            if since.elapsed() > DEADLINE {
                panic!("{what}: not yet\n{}", self.story().join("\n"));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        since.elapsed()
    }

    /// Diagnostics for a failing test: the cache's shards in the catalog, the agents' reports, and each server's `CLUSTER NODES`.
    pub(crate) fn story(&self) -> Vec<String> {
        let shards = self.cache().topology.shards;
        let members = shards.values().flat_map(|shard| shard.members.values());
        let addresses: Vec<SocketAddr> = members.filter_map(|member| member.address).collect();
        let record = shards
            .iter()
            .map(|(number, shard)| format!("{number:?}: {shard:?}"));
        let seen = |at: &SocketAddr| format!("{at} sees:\n{}", cli(*at, &["CLUSTER", "NODES"]));
        let reports = self.reports().readable();
        let seen = addresses.iter().map(seen);
        record.chain(reports).chain(seen).collect()
    }

    pub(crate) async fn until_seen(&self, what: &str, holds: impl Fn(&TestAgentReports) -> bool) {
        self.until(what, |_| holds(&self.reports())).await;
    }

    fn reports(&self) -> TestAgentReports {
        let leases = self.leases.iter();
        TestAgentReports(leases.flat_map(|(_, lease)| lease.observed()).collect())
    }

    pub(crate) fn client(&self) -> ClusterClient {
        let cache = self.cache();
        let shards = cache.topology.shards.values();
        let seeds = shards.flat_map(|shard| shard.members.values());
        let seeds = seeds.filter_map(|member| member.address).collect();
        let tls = cache.settings.transit_encryption;
        let ca_pem = tls.then(|| self.ca_pem.clone());
        ClusterClient::new(seeds, ca_pem, PASSWORD.to_owned())
    }

    pub(crate) fn kill_primary(&self, number: ShardNumber) {
        let shard = self.shard(number);
        let member = shard.primary.unwrap();
        let node = shard.members[&member].node.clone().unwrap();
        let folder = format!("{RESOURCE}-{:04}-{:03}", number.0, member.0);
        let data = self
            .folder
            .path()
            .join(node.as_str())
            .join(folder)
            .join("data");
        let mut killed = 0;
        for entry in std::fs::read_dir("/proc").unwrap().flatten() {
            let workdir = std::fs::read_link(entry.path().join("cwd"));
            if workdir.is_ok_and(|dir| dir == data) {
                let pid = entry.file_name().into_string().unwrap();
                let done = Command::new("kill").args(["-9", &pid]).status().unwrap();
                assert!(done.success());
                killed += 1;
            }
        }
        assert!(killed > 0, "nothing runs in {}", data.display());
    }
}

impl TestAgentReports {
    fn readable(&self) -> Vec<String> {
        let reports = self.0.iter();
        reports
            .map(|(key, value)| format!("{key}: {}", String::from_utf8_lossy(value)))
            .collect()
    }
}

/// Takes the controller's decisions, as the catalog's leader does.
async fn control(
    catalog: Catalog,
    leases: Vec<(NodeId, NodeLeaseHandle)>,
    stop: CancellationToken,
) {
    let mut controller = CacheController::new(ControllerConfig {
        replace_after_ms: 60_000,
        endpoint_address: [127, 0, 0, 1].into(),
        delegated_region: None,
    });
    while !stop.is_cancelled() {
        let session = |(node, lease): &(NodeId, NodeLeaseHandle)| NodeSessionStatus {
            node: node.clone(),
            alive: true,
            ended_ms: None,
            silent_ms: Some(0),
            observed: lease.observed(),
        };
        let sessions = NodeSessions {
            leader: leases[0].0.clone(),
            term: 1,
            sessions: leases.iter().map(session).collect(),
        };
        let roster = NodeRoster::new(catalog.view(), sessions, BTreeMap::new()).unwrap();
        for plan in controller.plans(catalog.view(), roster).unwrap() {
            match catalog.commit(plan.txn).await {
                Ok(_) | Err(CatalogError::Conflict { .. }) => {}
                Err(e) => panic!("{}: {e}", plan.what),
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A shard that was just asked for.
pub(crate) fn new_shard(number: u16, replicas: u16) -> Shard {
    let mut shard = Shard {
        primary: Some(MemberNumber(1)),
        epoch: Epoch(1),
        last_member: replicas + 1,
        ..Shard::default()
    };
    for member in 1..=replicas + 1 {
        let port = 7_000 + number * 10 + member;
        let record = ShardMember::requested(port.into(), None, UnixMillis::now());
        shard.members.insert(MemberNumber(member), record);
    }
    shard
}

/// Builds the catalog record of a replication group in cluster mode, as the API would write it.
pub(crate) fn record(shards: u16, replicas: u16, tls: bool) -> Cache {
    let version = find_redis(&[]).unwrap().remove(0).version;
    let all = SlotRange {
        first: 0,
        last: 16_383,
    };
    let numbers = (1..=shards).map(ShardNumber);
    let mut has: BTreeMap<_, _> = numbers.map(|number| (number, Vec::new())).collect();
    has.insert(ShardNumber(1), vec![all]);
    let spread = decide_slots(&has, &[]).into_iter();
    let topology = spread.map(|(number, slots)| {
        let shard = new_shard(number.0, replicas);
        (number, Shard { slots, ..shard })
    });
    Cache {
        kind: CacheApiResourceKind::ReplicationGroup,
        resource_id: RESOURCE.to_owned(),
        created_at: UnixMillis::now(),
        settings: settings(version, shards, replicas, tls),
        pending: PendingChanges::default(),
        orders: Vec::new(),
        desired: CacheRunIntent::Running,
        status: CacheStatus::Creating,
        status_detail: None,
        topology: CacheShardLayout {
            shards: topology.collect(),
        },
        endpoint: 7000.into(),
        reader: None,
        inner_password: PASSWORD.to_owned(),
        restore_from: None,
        configuration_version: 1,
        parameters_applied: String::new(),
        pending_reboot: false,
        tags: Vec::new(),
        hides_config: false,
        is_key_locked: false,
    }
}

fn settings(engine_version: String, shards: u16, replicas: u16, tls: bool) -> CacheSettings {
    CacheSettings {
        description: String::new(),
        engine: CacheEngine::Redis,
        engine_version,
        version_asked: None,
        node_type: String::from("cache.t3.micro"),
        cluster_mode: true,
        shards,
        replicas,
        automatic_failover: true,
        multi_az: true,
        zones: Vec::new(),
        port_asked: 6379,
        auth: ClientAuth::None,
        transit_encryption: tls,
        at_rest_encryption: false,
        kms_key: None,
        parameter_group: String::from("default"),
        subnet_group: String::from("default"),
        security_groups: Vec::new(),
        snapshot_retention_days: 0,
        snapshot_window: String::from("04:00-05:00"),
        maintenance_window: String::from("sun:05:00-sun:06:00"),
        auto_minor_version_upgrade: true,
        notification_topic_arn: None,
        ..CacheSettings::default()
    }
}
