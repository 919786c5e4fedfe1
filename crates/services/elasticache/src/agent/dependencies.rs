//! An agent's dependencies: its node, its host's engines, and its catalog client.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, RwLock};

use rand::RngExt;
use tokio::sync::watch;

use quorate_archive::Archive;
use quorate_base::{NodeId, UnixMillis};
use quorate_control::{
    Catalog, CatalogError, NodeLeaseHandle, StoredRecord, Txn, certificate_names,
};
use quorate_engines::guard::EngineGuardProgram;
use quorate_engines::memcached::MemcachedEnvironment;
use quorate_engines::redis::{AGENT_ACCOUNT, RedisClient, RedisEnvironment};
use quorate_engines::{
    EngineError, EngineOsAccount, MemcachedInstall, RedisFlavour, RedisInstall, TlsPemBundle,
};
use quorate_metrics::MetricRecorder;
use quorate_region::EngineCertificateIssuer;
use quorate_region::transport::RpcClient;
use quorate_wire::sigv4::login_token::LoginTokenChecker;

use crate::agent::assignment::MemberId;
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::scrub::LastMemberScrub;
use crate::agent::serverless_memory_limit::host_memory;
use crate::decide::cluster_member_step::bus_port;
use crate::events;
use crate::model::{
    Cache, CacheEngine, HostEngineList, HostSentinelsReport, InstalledCacheVersion,
    SentinelCacheView, WATCH_KEY,
};

/// Engines listen on ports of this range: below the ports that systems give to outgoing connections.
const ENGINE_PORTS: std::ops::Range<u16> = 20_000..30_000;
/// The ports of cluster-mode engines. Their bus ports are lower, and must not collide with the nodes' ports.
const CLUSTER_ENGINE_PORTS: std::ops::Range<u16> = 20_000..27_000;
const PORT_TRIES: u32 = 200;

/// The name in the certificates that engines of a cluster show to each other.
const CLUSTER_BUS: &str = "cluster-bus";

const UNBROKEN: &str = "no holder of the lock panics";

/// The agent's configuration.
#[derive(Debug, Clone)]
pub struct AgentConfig {
    /// The id of the node on which the agent runs.
    pub node: NodeId,
    /// The IP address on which cache servers listen.
    pub engine_ip: IpAddr,
    /// The address on which clients reach endpoints.
    pub endpoint_address: IpAddr,
    /// The addresses and host names of the gateways' endpoints, which go into the engines' TLS certificates.
    pub endpoint_names: Vec<String>,
    /// The folder that holds the data of this host's cache nodes.
    pub folder: PathBuf,
    /// Whether this node runs the Redis Sentinels of its zone.
    pub sentinels: bool,
    /// The time between two scrubs of a member's files; zero for none but those that are asked for.
    pub scrub_every: std::time::Duration,
}

/// The Redis, Valkey and Memcached installations found on the host.
#[derive(Debug, Clone, Default)]
pub struct InstalledEngines {
    /// The Redis and Valkey installations on the host.
    pub redis: Vec<RedisInstall>,
    /// The Memcached installations on the host.
    pub memcached: Vec<MemcachedInstall>,
}

/// The state and the clients that all cache nodes on one host share.
pub struct SharedAgentContext {
    pub(crate) config: AgentConfig,
    pub(crate) catalog: Catalog,
    pub(crate) lease: NodeLeaseHandle,
    pub(crate) account: EngineOsAccount,
    /// The object storage for cache snapshots; none if it is not configured.
    pub(crate) archive: Option<Archive>,
    /// The RPC client for probing other hosts' liveness. Without it, an unresponsive cache server counts as dead rather than busy.
    pub(crate) caller: Option<Arc<RpcClient>>,
    /// The access keys that sign IAM tokens. Without them no token is valid.
    pub(crate) login_check: LoginTokenChecker,
    pub(crate) recorder: MetricRecorder,
    issuer: EngineCertificateIssuer,
    guard: EngineGuardProgram,
    /// The installed engines. More can be added while the node runs.
    installs: RwLock<Arc<InstalledEngines>>,
    /// The local Sentinels' view of each cache: its primary's address, and its monitoring state.
    elected: Mutex<BTreeMap<String, (SocketAddr, SentinelCacheView)>>,
    /// Notified when a local Sentinel names another primary, or finds one down or back up.
    pub(crate) turns: watch::Sender<()>,
    /// When a replica in this zone was last paused, to keep it from acknowledging writes of a primary that Sentinels are replacing.
    pub(crate) fenced_at: watch::Sender<Option<std::time::Instant>>,
    disk_timeline: AtomicU64,
    pub(super) scrubs: watch::Sender<BTreeMap<MemberId, LastMemberScrub>>,
    /// The members whose engines keep failing to start, with the reason.
    pub(super) unstartable: watch::Sender<BTreeMap<MemberId, String>>,
    /// The replicas that a damaged primary has asked to succeed it, until their next poll.
    pub(super) successors: watch::Sender<BTreeSet<MemberId>>,
}

impl SharedAgentContext {
    /// Creates the agent's shared state. `installs` may be empty: the node then runs no engines and says so.
    #[must_use]
    pub fn new(
        config: AgentConfig,
        catalog: Catalog,
        lease: NodeLeaseHandle,
        issuer: EngineCertificateIssuer,
        account: EngineOsAccount,
        installs: InstalledEngines,
    ) -> SharedAgentContext {
        SharedAgentContext {
            config,
            catalog,
            lease,
            account,
            archive: None,
            recorder: MetricRecorder::default(),
            caller: None,
            login_check: Arc::new(|_, _, _| Err(String::from("This node has no access keys."))),
            issuer,
            guard: EngineGuardProgram::own(),
            installs: RwLock::new(Arc::new(installs)),
            elected: Mutex::default(),
            turns: watch::Sender::default(),
            fenced_at: watch::Sender::default(),
            disk_timeline: AtomicU64::default(),
            scrubs: watch::Sender::default(),
            unstartable: watch::Sender::default(),
            successors: watch::Sender::default(),
        }
    }

    /// Sets the disk's timeline, a number that changes when the disk is rolled back. Data from another timeline may lack
    /// acknowledged writes. Call it before the agent runs.
    pub fn set_disk_timeline(&self, timeline: u64) {
        self.disk_timeline.store(timeline, Ordering::Relaxed);
    }

    pub(crate) fn disk_timeline(&self) -> u64 {
        self.disk_timeline.load(Ordering::Relaxed)
    }

    /// Sets the recorder for metrics.
    #[must_use]
    pub fn with_recorder(self, recorder: MetricRecorder) -> SharedAgentContext {
        SharedAgentContext { recorder, ..self }
    }

    /// Sets the object storage for snapshots. Without it, snapshots fail with an error that says so.
    #[must_use]
    pub fn with_archive(self, archive: Option<Archive>) -> SharedAgentContext {
        SharedAgentContext { archive, ..self }
    }

    /// Sets the RPC client for other nodes.
    #[must_use]
    pub fn with_caller(mut self, caller: Arc<RpcClient>) -> SharedAgentContext {
        self.caller = Some(caller);
        self
    }

    /// Sets the access keys that sign IAM tokens.
    #[must_use]
    pub fn with_access_keys(self, login_check: LoginTokenChecker) -> SharedAgentContext {
        SharedAgentContext {
            login_check,
            ..self
        }
    }

    /// Creates a client for another member of the cache, which connects lazily.
    pub(crate) fn peer_client(
        &self,
        cache: &Cache,
        at: SocketAddr,
    ) -> Result<RedisClient, EngineError> {
        let root = match cache.settings.transit_encryption {
            true => Some(self.client_certificates()?.ca),
            false => None,
        };
        RedisClient::remote(at, root.as_deref(), AGENT_ACCOUNT, &cache.inner_password)
    }

    /// The Redis or Valkey server of a version.
    pub(crate) fn redis(&self, engine: CacheEngine, version: &str) -> Option<RedisEnvironment> {
        let flavour = match engine {
            CacheEngine::Redis => RedisFlavour::Redis,
            CacheEngine::Valkey => RedisFlavour::Valkey,
            CacheEngine::Memcached => return None,
        };
        let installs = self.installs();
        let mut installs = installs.redis.iter();
        let found = installs.find(|i| i.flavour == flavour && i.version == version)?;
        Some(self.redis_host(found))
    }

    /// The newest installation that can run a Sentinel. The host's own packages are preferred, because added engines can be
    /// removed.
    pub(crate) fn sentinel(&self) -> Option<RedisEnvironment> {
        let installs = self.installs();
        let mut own = installs.redis.iter().filter(|i| i.root().is_none());
        let chosen = own.next().or(installs.redis.first());
        chosen.map(|i| self.redis_host(i))
    }

    fn installs(&self) -> Arc<InstalledEngines> {
        self.installs.read().expect(UNBROKEN).clone()
    }

    /// Updates the installed engines, and registers them in the catalog. Running servers keep their programs.
    ///
    /// # Errors
    /// The catalog could not be updated.
    pub async fn take_installs(&self, installs: InstalledEngines) -> Result<(), CatalogError> {
        *self.installs.write().expect(UNBROKEN) = Arc::new(installs);
        self.register().await
    }

    fn redis_host(&self, install: &RedisInstall) -> RedisEnvironment {
        RedisEnvironment {
            install: install.clone(),
            account: self.account.clone(),
            guard: self.guard.clone(),
        }
    }

    /// The Memcached server of a version.
    pub(crate) fn memcached(&self, version: &str) -> Option<MemcachedEnvironment> {
        let installs = self.installs();
        let mut installs = installs.memcached.iter();
        let install = installs.find(|i| i.version == version)?.clone();
        Some(MemcachedEnvironment {
            install,
            account: self.account.clone(),
            guard: self.guard.clone(),
        })
    }

    /// Fresh certificates for an engine.
    pub(crate) fn certificates(&self) -> Result<TlsPemBundle, EngineError> {
        let names = certificate_names(
            self.catalog.view(),
            &self.config.endpoint_names,
            self.config.engine_ip,
        );
        let names = names
            .map_err(std::io::Error::other)
            .map_err(EngineError::io("make a certificate"))?;
        let failed = |e| EngineError::io("make a certificate")(std::io::Error::other(e));
        let issued = self.issuer.server(names).map_err(failed)?;
        Ok(TlsPemBundle {
            cert: issued.chain_pem,
            key: issued.key_pem,
            ca: issued.root_pem,
        })
    }

    /// The client certificates that a cluster's engine presents to its peers.
    pub(crate) fn client_certificates(&self) -> Result<TlsPemBundle, EngineError> {
        let failed = |e| EngineError::io("make a certificate")(std::io::Error::other(e));
        let issued = self.issuer.client(CLUSTER_BUS).map_err(failed)?;
        Ok(TlsPemBundle {
            cert: issued.chain_pem,
            key: issued.key_pem,
            ca: issued.root_pem,
        })
    }

    /// A free port for a new cache server. The ports of stopped local cache nodes are skipped, because their peers would mistake
    /// the new server for them. In cluster mode the bus port is free too.
    pub(crate) fn free_port(&self, cluster_mode: bool) -> Result<u16, ReconcileError> {
        let ip = self.config.engine_ip;
        let mut taken = BTreeSet::new();
        for cache in self.catalog.view().list::<Cache>()? {
            let shards = cache.record.topology.shards.values();
            let members = shards.flat_map(|shard| shard.members.values());
            taken.extend(members.filter_map(|member| member.address));
        }
        let ports = if cluster_mode {
            CLUSTER_ENGINE_PORTS
        } else {
            ENGINE_PORTS
        };
        let free = |port: u16| TcpListener::bind((ip, port)).is_ok();
        let fits = |port: &u16| {
            !taken.contains(&SocketAddr::new(ip, *port))
                && free(*port)
                && (!cluster_mode || free(bus_port(*port)))
        };
        let mut random = rand::rng();
        let mut tried = (0..PORT_TRIES).map(|_| random.random_range(ports.clone()));
        let found = tried.find(fits).ok_or(EngineError::PortInUse {
            address: SocketAddr::new(ip, ports.start),
        })?;
        self.lease.recent_ports().add(SocketAddr::new(ip, found));
        Ok(found)
    }

    pub(crate) async fn record_event(
        &self,
        cache: &StoredRecord<Cache>,
        message: &str,
    ) -> Result<(), CatalogError> {
        let txn = events::add_event(
            Txn::new(),
            UnixMillis::now(),
            &cache.id,
            &cache.record,
            message,
        );
        self.catalog.commit(txn).await.map(drop)
    }

    /// Where this node's Sentinels say that a cache's primary is.
    pub(crate) fn elected(&self, cache: &str) -> Option<SocketAddr> {
        self.elections().get(cache).map(|(at, _)| *at)
    }

    /// The primary of a cache, while this node's Sentinel considers it down.
    pub(crate) fn primary_down(&self, cache: &str) -> Option<SocketAddr> {
        self.elections()
            .get(cache)
            .filter(|(_, seen)| seen.down)
            .map(|(at, _)| *at)
    }

    /// Caches a Sentinel's view of a cache's primary, for local members and for the node's status report.
    pub(crate) fn note_election(&self, cache: &str, primary: SocketAddr, seen: SentinelCacheView) {
        let kept = self.elections().insert(cache.to_owned(), (primary, seen));
        if kept.map(|(_, seen)| seen) != Some(seen) {
            self.observe_elections();
        }
        if kept.is_some_and(|(known, before)| known != primary || before.down != seen.down) {
            self.turns.send_replace(());
        }
    }

    /// Discards the cached view that a local Sentinel had of this cache's primary.
    pub(crate) fn forget_election(&self, cache: &str) {
        if self.elections().remove(cache).is_some() {
            self.observe_elections();
        }
    }

    fn observe_elections(&self) {
        let caches = self.elections().clone().into_iter();
        let report = HostSentinelsReport {
            caches: caches.map(|(cache, (_, seen))| (cache, seen)).collect(),
        };
        let bytes = serde_json::to_vec(&report).expect("reports are plain data");
        self.lease.observe(WATCH_KEY, Some(bytes));
    }

    fn elections(&self) -> MutexGuard<'_, BTreeMap<String, (SocketAddr, SentinelCacheView)>> {
        self.elected.lock().expect(UNBROKEN)
    }

    /// Tells the catalog which engines this host has.
    ///
    /// # Errors
    /// The catalog could not be updated.
    pub(crate) async fn register(&self) -> Result<(), CatalogError> {
        let installs = self.installs();
        let redis = installs.redis.iter().map(|i| InstalledCacheVersion {
            engine: match i.flavour {
                RedisFlavour::Redis => CacheEngine::Redis,
                RedisFlavour::Valkey => CacheEngine::Valkey,
            },
            version: i.version.clone(),
        });
        let memcached = installs.memcached.iter().map(|i| InstalledCacheVersion {
            engine: CacheEngine::Memcached,
            version: i.version.clone(),
        });
        let memory = host_memory()
            .inspect_err(|error| tracing::warn!(%error, "this host's memory is unknown"));
        let host = HostEngineList {
            engines: redis.chain(memcached).collect(),
            sentinel: !installs.redis.is_empty(),
            hides_config: true,
            has_fronts: true,
            memory_bytes: memory.ok().map(|memory| memory.total_bytes),
        };
        let txn = Txn::new().put(self.config.node.as_str(), &host);
        self.catalog.commit(txn).await.map(|_| ())
    }
}
