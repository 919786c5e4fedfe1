//! A cache node's running server, whether it is Redis, Valkey or Memcached.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_base::Epoch;
use quorate_engines::memcached::RunningMemcached;
use quorate_engines::redis::{RedisAclUsers, RedisServerInfo, RedisTlsMode, RunningRedis};
use quorate_engines::{EngineExitKind, EngineProcess};

use crate::agent::front_proxy::RunningFrontProxy;
use crate::agent::serverless_memory_limit::AppliedMemoryLimit;
use crate::agent::sync_replication::MemberSyncReplicationTracker;
use crate::decide::data_completeness::{becomes_whole, may_be_promoted};
use crate::model::Durability;
use crate::offerings::ConfigDirective;

/// The timeout for an engine's clean shutdown.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// The setting by which Sentinels rank replicas. One with priority 0 is never promoted.
pub(crate) const PRIORITY: &str = "replica-priority";

/// The `replica-priority` value; 0 forbids promotion.
pub(crate) fn priority(promotable: bool) -> &'static str {
    if promotable { "100" } else { "0" }
}

/// A running cache server process.
pub(crate) enum CacheServerProcess {
    /// Redis or Valkey.
    Redis(Box<RunningRedis>),
    /// A running Memcached server.
    Memcached(Box<RunningMemcached>),
}

/// A running engine, with its applied configuration and last observed state.
pub(crate) struct RunningEngine {
    pub(crate) server: CacheServerProcess,
    /// The address at which clients reach the cache server.
    pub(crate) listen: SocketAddr,
    /// The proxy (front) that listens on the client address instead of the engine, if any.
    pub(crate) front: Option<RunningFrontProxy>,
    /// Whether the engine connects to other members with TLS.
    pub(crate) tls: RedisTlsMode,
    /// The durability setting that the cache server was started with.
    pub(crate) durable: Option<Durability>,
    pub(crate) sync: MemberSyncReplicationTracker,
    pub(crate) memory: AppliedMemoryLimit,
    pub(crate) started: u32,
    /// The configuration directives that the cache server was started with, and those that it was last given.
    pub(crate) started_with: Vec<ConfigDirective>,
    pub(crate) directives: Vec<ConfigDirective>,
    /// The accounts that may log in; Memcached has none.
    pub(crate) accounts: Option<RedisAclUsers>,
    /// The engine's INFO from the last poll.
    pub(crate) info: Option<RedisServerInfo>,
    /// The primary from which the server replicates, as far as its agent knows; none if the server is a primary.
    pub(crate) role: Option<SocketAddr>,
    /// When the server's replication role was last changed from outside, as by a Sentinel, and the shard's failover epoch at that
    /// time.
    pub(crate) moved: Option<(Instant, Epoch)>,
    /// When the cache server last answered a status query.
    pub(crate) answered: Option<Instant>,
    /// When the cache server was started.
    pub(crate) since: Instant,
    /// The parameters that the cache server refused and runs without, each with its error message.
    pub(crate) refused: BTreeMap<String, String>,
    /// Whether the engine has every write that it ever acknowledged.
    pub(crate) is_whole: bool,
    /// Whether Sentinels may promote this server to primary.
    pub(crate) promotable: bool,
    /// Whether the server was last configured as promotable, through the `replica-priority` that Sentinels read.
    pub(crate) announced_promotable: bool,
    /// The newest failover epoch whose writes the server has. It is Redis Cluster's epoch in cluster mode, and otherwise the
    /// shard's epoch in the catalog.
    pub(crate) has_epoch: u64,
}

impl RunningEngine {
    /// Records a Redis server's `INFO`. `is_primary` says whether the catalog names this server as its shard's primary.
    pub(crate) fn note_info(&mut self, info: RedisServerInfo, epoch: Epoch, is_primary: bool) {
        let follows = info.replica.as_ref().and_then(|replica| replica.primary);
        self.promotable = may_be_promoted(self.promotable, self.role.is_none(), &info);
        if follows != self.role {
            self.role = follows;
            self.moved = Some((Instant::now(), epoch));
        }
        self.is_whole |= becomes_whole(&info, is_primary);
        self.info = Some(info);
        self.answered = Some(Instant::now());
    }

    /// Whether the engine still awaits a full sync from its primary, and so has incomplete data.
    pub(crate) fn awaits_full_sync(&self) -> bool {
        self.role.is_some() && !self.is_whole
    }

    /// Records that the agent has changed the engine's primary.
    pub(crate) fn note_role(&mut self, primary: Option<SocketAddr>) {
        self.promotable &= self.role.is_some() || primary.is_none();
        self.role = primary;
        self.moved = None;
    }

    /// The running Redis or Valkey server; none for Memcached.
    pub(crate) fn redis(&self) -> Option<&RunningRedis> {
        match &self.server {
            CacheServerProcess::Redis(redis) => Some(redis),
            CacheServerProcess::Memcached(_) => None,
        }
    }

    pub(crate) fn process(&self) -> &EngineProcess {
        match &self.server {
            CacheServerProcess::Redis(redis) => redis.process(),
            CacheServerProcess::Memcached(memcached) => memcached.process(),
        }
    }

    /// Stops the engine cleanly; kills it when it does not stop in time.
    pub(crate) async fn end(&self) -> EngineExitKind {
        match self.process().stop(STOP_TIMEOUT).await {
            Ok(kind) => kind,
            Err(_) => self.process().kill().await,
        }
    }
}
