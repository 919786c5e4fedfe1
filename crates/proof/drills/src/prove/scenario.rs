//! The scenarios of `quorate prove`, one for each row of its table: a service in one configuration, under one fault.

use std::fmt;
use std::str::FromStr;

use super::guarantees::{AllowedDataLoss, ServiceGuarantees, WriteAvailability};

/// A scenario of `quorate prove`, in the order of its table's rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scenario {
    /// The scenario of a Multi-AZ DB instance, read through its endpoint.
    MultiAz,
    /// The Multi-AZ instance, read through a read replica.
    ReadReplica,
    /// The Multi-AZ instance behind a DB proxy, during a planned failover.
    Proxy,
    /// An instance behind a DB proxy, in the switchover of a blue/green deployment.
    BlueGreen,
    /// An Aurora cluster, read through its writer.
    Aurora,
    /// The Aurora cluster with only three of its volume's six copies left.
    AuroraThreeCopies,
    /// The Aurora cluster, read through its reader endpoint.
    AuroraReader,
    /// A global cluster in two regions, in a switchover.
    GlobalDatabase,
    /// The scenario of a DynamoDB table, read with `ConsistentRead`.
    DynamoDbStrong,
    /// The DynamoDB table, with eventually consistent reads.
    DynamoDbEventual,
    /// A global table, written in each region and read in the other.
    GlobalTable,
    /// The scenario of a Redis replication group whose writers send `WAIT` for a replica.
    RedisGroup,
    /// The Redis group without `WAIT`, read through its reader endpoint.
    RedisNoWait,
    /// A Redis group with cluster mode.
    RedisCluster,
    /// A Redis group with `Durability=sync`, whose writers send no `WAIT`.
    RedisDurable,
    /// Three nodes of Memcached.
    Memcached,
}

impl Scenario {
    /// All scenarios.
    pub const ALL: [Scenario; 16] = [
        Scenario::MultiAz,
        Scenario::ReadReplica,
        Scenario::Proxy,
        Scenario::BlueGreen,
        Scenario::Aurora,
        Scenario::AuroraThreeCopies,
        Scenario::AuroraReader,
        Scenario::GlobalDatabase,
        Scenario::DynamoDbStrong,
        Scenario::DynamoDbEventual,
        Scenario::GlobalTable,
        Scenario::RedisGroup,
        Scenario::RedisNoWait,
        Scenario::RedisCluster,
        Scenario::RedisDurable,
        Scenario::Memcached,
    ];

    /// The scenario's name on the command line and in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Scenario::MultiAz => "multi-az",
            Scenario::ReadReplica => "read-replica",
            Scenario::Proxy => "proxy",
            Scenario::BlueGreen => "blue-green",
            Scenario::Aurora => "aurora",
            Scenario::AuroraThreeCopies => "aurora-three-copies",
            Scenario::AuroraReader => "aurora-reader",
            Scenario::GlobalDatabase => "global-database",
            Scenario::DynamoDbStrong => "dynamodb-strong",
            Scenario::DynamoDbEventual => "dynamodb-eventual",
            Scenario::GlobalTable => "global-table",
            Scenario::RedisGroup => "redis-group",
            Scenario::RedisNoWait => "redis-no-wait",
            Scenario::RedisCluster => "redis-cluster",
            Scenario::RedisDurable => "redis-durable",
            Scenario::Memcached => "memcached",
        }
    }

    /// The scenario's description for the results table: the service and its configuration, how it replicates, and the fault.
    pub(super) fn words(self) -> [&'static str; 3] {
        const VOLUME: &str = "4 of 6 copies";
        const RAFT: &str = "Raft, 2 of 3";
        const PRIMARY: &str = "primary's zone";
        match self {
            Scenario::MultiAz => ["RDS Multi-AZ", "synchronous", PRIMARY],
            Scenario::ReadReplica => ["RDS read replica", "asynchronous", "source's zone"],
            Scenario::Proxy => ["RDS Proxy", "synchronous", "planned switch"],
            Scenario::BlueGreen => ["RDS blue/green", "logical", "planned switch"],
            Scenario::Aurora => ["Aurora", VOLUME, "writer's zone"],
            Scenario::AuroraThreeCopies => ["Aurora, 3 copies", VOLUME, "zone + 1 copy"],
            Scenario::AuroraReader => ["Aurora reader", "shared volume", "writer's zone"],
            Scenario::GlobalDatabase => ["Aurora global", "asynchronous", "planned switch"],
            Scenario::DynamoDbStrong => ["DynamoDB strong", RAFT, "leader's zone"],
            Scenario::DynamoDbEventual => ["DynamoDB eventual", RAFT, "leader's zone"],
            Scenario::GlobalTable => ["Global table", "asynchronous", "links cut"],
            Scenario::RedisGroup => ["Redis group", "async + WAIT 1", PRIMARY],
            Scenario::RedisNoWait => ["Redis, no WAIT", "asynchronous", PRIMARY],
            Scenario::RedisCluster => ["Redis cluster", "async + WAIT 1", PRIMARY],
            Scenario::RedisDurable => ["Redis, durable", "synchronous", PRIMARY],
            Scenario::Memcached => ["Memcached", "none", "a node's zone"],
        }
    }

    /// The guarantees that this scenario must keep. For Memcached, they apply only to the cache nodes that the fault does not hit.
    #[must_use]
    pub fn promise(self) -> ServiceGuarantees {
        match self {
            Scenario::MultiAz
            | Scenario::Aurora
            | Scenario::GlobalDatabase
            | Scenario::DynamoDbStrong
            | Scenario::RedisGroup
            | Scenario::RedisCluster
            | Scenario::RedisDurable
            | Scenario::Memcached => ServiceGuarantees::STRONG,
            Scenario::ReadReplica
            | Scenario::AuroraReader
            | Scenario::DynamoDbEventual
            | Scenario::GlobalTable => ServiceGuarantees::EVENTUAL,
            Scenario::Proxy | Scenario::BlueGreen => ServiceGuarantees::UNNOTICED,
            Scenario::AuroraThreeCopies => ServiceGuarantees {
                writes: WriteAvailability::Wait,
                ..ServiceGuarantees::EVENTUAL
            },
            Scenario::RedisNoWait => ServiceGuarantees {
                loses: AllowedDataLoss::Anything,
                ..ServiceGuarantees::EVENTUAL
            },
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Scenario {
    type Err = String;

    fn from_str(name: &str) -> Result<Scenario, String> {
        let found = Scenario::ALL.into_iter().find(|row| row.name() == name);
        found.ok_or_else(|| {
            format!(
                "the rows are {}",
                Scenario::ALL.map(Scenario::name).join(", ")
            )
        })
    }
}
