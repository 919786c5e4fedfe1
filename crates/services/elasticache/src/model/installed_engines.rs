//! The cache engines that are installed on each host.

use std::fmt;

use serde::{Deserialize, Serialize};

use quorate_control::Record;

/// A cache engine.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum CacheEngine {
    /// `redis-server`.
    #[default]
    Redis,
    /// `valkey-server`.
    Valkey,
    /// `memcached`.
    Memcached,
}

impl CacheEngine {
    /// The engine's name in AWS's API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            CacheEngine::Redis => "redis",
            CacheEngine::Valkey => "valkey",
            CacheEngine::Memcached => "memcached",
        }
    }

    /// Parses a cache engine's name in AWS's API.
    #[must_use]
    pub fn from_name(name: &str) -> Option<CacheEngine> {
        let all = [
            CacheEngine::Redis,
            CacheEngine::Valkey,
            CacheEngine::Memcached,
        ];
        all.into_iter().find(|engine| engine.as_str() == name)
    }
}

impl fmt::Display for CacheEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The engines that one node offers. Id in the catalog: the node's id. Written by its agent at each start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostEngineList {
    /// Engines found on the host, newest version first.
    pub engines: Vec<InstalledCacheVersion>,
    /// Whether the host has a program that can be a Sentinel (`redis-sentinel` or `valkey-sentinel`).
    #[serde(default)]
    pub sentinel: bool,
    /// Whether the host's release supports caches that hide the `CONFIG` command from clients. Earlier releases do not.
    #[serde(default)]
    pub hides_config: bool,
    /// Whether the host's release supports durable caches, and a proxy in front of a cache server. Earlier releases would drop
    /// those settings from records.
    #[serde(default)]
    pub has_fronts: bool,
    /// The host's memory. Earlier versions, which know no serverless caches, do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
}

/// A cache engine, with a version of it that a host has installed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InstalledCacheVersion {
    /// The cache engine: Redis, Valkey or Memcached.
    pub engine: CacheEngine,
    /// The installed version of the cache engine, as in `7.0.15`.
    pub version: String,
}

impl Record for HostEngineList {
    const TABLE: &'static str = "elasticache/host";
    const VERSION: u32 = 1;
}
