//! One Redis or Valkey server: its folder, its configuration, its accounts, its process, and its client.
//!
//! Owns the names of the internal accounts and what each may do. Must not know who should lead.
//!
//! A server on this node is reached by its Unix socket, which only the engine's account and root can enter: so transit encryption
//! needs no certificate on this side. Only slot migration talks to a server of another node.

mod acl_users;
mod acl_version_compat;
mod client;
mod cluster_commands;
mod cluster_nodes;
mod config;
mod info;
mod memory_usage;
mod nodes_file;
mod paths;
mod reconfigure;
mod server;

pub use acl_users::{ClientAclUser, RedisAclUsers};
pub use acl_version_compat::JSON_COMMANDS;
pub use client::RedisClient;
pub use cluster_commands::{RedisClusterFailoverMode, SetSlotState};
pub use cluster_nodes::{RedisClusterNode, RedisClusterNodeId, SLOTS};
pub use config::{
    AofSyncPolicy, RedisClusterSettings, RedisConfig, RedisFeatureConfig, RedisTlsMode,
};
pub use info::{ConnectedReplica, RedisServerInfo, ReplicaLinkStatus};
pub use memory_usage::RedisMemoryUsage;
pub use nodes_file::NodesConfPrimaryState;
pub use paths::RedisPaths;
pub use server::{RedisEnvironment, RedisServer, RunningRedis};

pub(crate) use config::{HIDDEN_CONFIG, quoted, tls_lines};
pub(crate) use server::wait_ready;

/// The Redis account with which a Quorate node administers its servers. It has all permissions.
pub const AGENT_ACCOUNT: &str = "quorate";
/// The Redis account with which replicas log in to their primary.
pub const REPLICA_ACCOUNT: &str = "replica";
/// The Redis account with which Sentinels log in to the servers that they monitor.
pub const SENTINEL_ACCOUNT: &str = "sentinel";
