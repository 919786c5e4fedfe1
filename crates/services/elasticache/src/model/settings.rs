//! The settings that a user chose for a cache.

use serde::{Deserialize, Serialize};

use quorate_base::ZoneName;
use quorate_wire::parameter_tables::UnmappedParameters;

use crate::model::{CacheEngine, ServerlessSettings};

/// The settings in force (those that wait stand in `PendingChanges`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheSettings {
    /// `ReplicationGroupDescription`.
    pub description: String,
    /// The cache's engine: Redis, Valkey or Memcached.
    pub engine: CacheEngine,
    /// The cache's engine version, as in `7.0.15`. It is one of the versions that hosts have installed.
    pub engine_version: String,
    /// The requested version, if `engine_version` substitutes for it. The API reports this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version_asked: Option<String>,
    /// The cache's node type, as in `cache.t3.micro`.
    pub node_type: String,
    /// Whether the cache runs in cluster mode, which spreads keys over shards by hash slot.
    pub cluster_mode: bool,
    /// Shards; 1 without cluster mode.
    pub shards: u16,
    /// The replicas per shard. For Memcached, the number of nodes minus one.
    pub replicas: u16,
    /// Whether the cache has automatic failover, `AutomaticFailoverEnabled`.
    pub automatic_failover: bool,
    /// Whether the cache is Multi-AZ, `MultiAZEnabled`.
    pub multi_az: bool,
    /// The requested zones, in member order. There may be fewer zones than members.
    pub zones: Vec<ZoneName>,
    /// The port that the user requested. The endpoint's actual port may differ, and is in the endpoint's own record.
    pub port_asked: u16,
    /// How the cache's clients authenticate.
    pub auth: ClientAuth,
    /// Whether the cache has in-transit encryption (TLS), `TransitEncryptionEnabled`.
    pub transit_encryption: bool,
    /// Whether clients may connect without TLS although in-transit encryption is enabled (`TransitEncryptionMode=preferred`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_plain: bool,
    /// The cache's `Durability`; none if no request has set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// `AtRestEncryptionEnabled`.
    pub at_rest_encryption: bool,
    /// The cache's KMS key, `KmsKeyId`.
    pub kms_key: Option<String>,
    /// Name of the cache parameter group.
    pub parameter_group: String,
    /// Name of the cache subnet group.
    pub subnet_group: String,
    /// `SecurityGroupIds`.
    pub security_groups: Vec<String>,
    /// `SnapshotRetentionLimit`, days; 0 for none.
    pub snapshot_retention_days: u32,
    /// `SnapshottingClusterId`, where a request named it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshotting_cluster: Option<String>,
    /// `SnapshotWindow`, as in `04:00-05:00`.
    pub snapshot_window: String,
    /// `PreferredMaintenanceWindow`, as in `sun:05:00-sun:06:00`.
    pub maintenance_window: String,
    /// `AutoMinorVersionUpgrade`.
    pub auto_minor_version_upgrade: bool,
    /// `NotificationTopicArn`.
    pub notification_topic_arn: Option<String>,
    /// `LogDeliveryConfigurations`, one for each type of log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log_delivery: Vec<LogDeliveryConfig>,
    /// The cache's other stored request parameters, which have no field of their own here.
    #[serde(default, skip_serializing_if = "UnmappedParameters::is_empty")]
    pub others: UnmappedParameters,
    /// Set for a serverless cache, which has no node type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serverless: Option<ServerlessSettings>,
}

impl CacheSettings {
    /// Whether the API shows the cache, or the snapshot, as a serverless one.
    #[must_use]
    pub fn is_serverless(&self) -> bool {
        self.serverless.is_some()
    }

    /// Whether the cache's files must be encrypted at rest. Those of a serverless cache always are, as at AWS.
    #[must_use]
    pub fn is_encrypted_at_rest(&self) -> bool {
        self.at_rest_encryption || self.kms_key.is_some() || self.is_serverless()
    }

    /// The engine's version as users are told it.
    #[must_use]
    pub fn reported_version(&self) -> &str {
        self.version_asked.as_ref().unwrap_or(&self.engine_version)
    }

    /// The cache's in-transit encryption mode.
    #[must_use]
    pub fn transit(&self) -> TransitEncryption {
        match (self.transit_encryption, self.allows_plain) {
            (false, _) => TransitEncryption::Off,
            (true, true) => TransitEncryption::Preferred,
            (true, false) => TransitEncryption::Required,
        }
    }

    /// Sets the cache's in-transit encryption mode.
    pub fn set_transit(&mut self, transit: TransitEncryption) {
        self.transit_encryption = transit != TransitEncryption::Off;
        self.allows_plain = transit == TransitEncryption::Preferred;
    }

    /// The cache's `Durability` if that is `Sync` or `Async`; none for a cache that is not durable.
    #[must_use]
    pub fn durable(&self) -> Option<Durability> {
        self.durability.filter(|durability| durability.is_on())
    }
}

/// `TransitEncryptionEnabled` and `TransitEncryptionMode` together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TransitEncryption {
    /// The cache does not use TLS.
    Off,
    /// Clients may connect with or without TLS. Members use TLS for new connections to each other.
    Preferred,
    /// The cache accepts only TLS connections.
    Required,
}

impl TransitEncryption {
    /// The API's `TransitEncryptionMode`; none if in-transit encryption is off.
    #[must_use]
    pub fn mode(self) -> Option<&'static str> {
        match self {
            TransitEncryption::Off => None,
            TransitEncryption::Preferred => Some("preferred"),
            TransitEncryption::Required => Some("required"),
        }
    }
}

/// A cache's `Durability` setting, which says whether acknowledged writes may be lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// AWS's default durability, which behaves as `Disabled`.
    Default,
    /// The cache is not durable: its data is in memory, and replication is best effort.
    Disabled,
    /// The cache is durable, but its replies do not wait for replicas. At most ten seconds of writes can be lost.
    Async,
    /// The cache replies to a write only once it is on disks in two zones.
    Sync,
}

impl Durability {
    /// All durability settings.
    pub const ALL: [Durability; 4] = [Self::Default, Self::Disabled, Self::Async, Self::Sync];

    /// The value's name in AWS's API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Durability::Default => "default",
            Durability::Disabled => "disabled",
            Durability::Async => "async",
            Durability::Sync => "sync",
        }
    }

    /// Whether durability is enabled, synchronously or asynchronously.
    #[must_use]
    pub fn is_on(self) -> bool {
        matches!(self, Durability::Async | Durability::Sync)
    }
}

/// Where one type of log is to go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogDeliveryConfig {
    /// `slow-log` or `engine-log`.
    pub log_type: String,
    /// The log's destination.
    pub destination: LogDestination,
    /// The format of the delivered log: `json` or `text`.
    pub format: String,
}

/// The destination to which a cache's log is delivered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogDestination {
    /// The CloudWatch Logs log group with this name.
    CloudWatchLogs(String),
    /// The Firehose delivery stream with this name.
    KinesisFirehose(String),
}

/// The authentication of clients.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientAuth {
    /// No authentication: everybody who reaches the endpoint gets in.
    #[default]
    None,
    /// Clients need the AUTH token, or either of two while it is rotated.
    Token {
        /// The hashes of the one or two accepted tokens, newest first.
        accepted: Vec<TokenHash>,
        /// When the newest AUTH token was set.
        changed_at: quorate_base::UnixMillis,
        /// Whether clients without a token still get in: the first token came by `ROTATE`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_optional: bool,
    },
    /// Clients log in as ElastiCache users of these user groups.
    Users(Vec<String>),
}

/// A token or password as Redis's ACL keeps it: SHA-256 in hexadecimal digits. The secret itself is kept nowhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenHash(pub String);
