//! The scenarios of `quorate prove`, one for each row of its table: a service in one configuration, under one fault.

use std::fmt;
use std::str::FromStr;

use super::guarantees::{AllowedDataLoss, ServiceGuarantees, WriteAvailabilityDuringFault};

/// A scenario of `quorate prove`, in the order of its table's rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProveScenario {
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

impl ProveScenario {
    /// All scenarios.
    pub const ALL: [ProveScenario; 16] = [
        ProveScenario::MultiAz,
        ProveScenario::ReadReplica,
        ProveScenario::Proxy,
        ProveScenario::BlueGreen,
        ProveScenario::Aurora,
        ProveScenario::AuroraThreeCopies,
        ProveScenario::AuroraReader,
        ProveScenario::GlobalDatabase,
        ProveScenario::DynamoDbStrong,
        ProveScenario::DynamoDbEventual,
        ProveScenario::GlobalTable,
        ProveScenario::RedisGroup,
        ProveScenario::RedisNoWait,
        ProveScenario::RedisCluster,
        ProveScenario::RedisDurable,
        ProveScenario::Memcached,
    ];

    /// The scenario's name on the command line and in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            ProveScenario::MultiAz => "multi-az",
            ProveScenario::ReadReplica => "read-replica",
            ProveScenario::Proxy => "proxy",
            ProveScenario::BlueGreen => "blue-green",
            ProveScenario::Aurora => "aurora",
            ProveScenario::AuroraThreeCopies => "aurora-three-copies",
            ProveScenario::AuroraReader => "aurora-reader",
            ProveScenario::GlobalDatabase => "global-database",
            ProveScenario::DynamoDbStrong => "dynamodb-strong",
            ProveScenario::DynamoDbEventual => "dynamodb-eventual",
            ProveScenario::GlobalTable => "global-table",
            ProveScenario::RedisGroup => "redis-group",
            ProveScenario::RedisNoWait => "redis-no-wait",
            ProveScenario::RedisCluster => "redis-cluster",
            ProveScenario::RedisDurable => "redis-durable",
            ProveScenario::Memcached => "memcached",
        }
    }

    /// The scenario's description for the results table: the service and its configuration, how it replicates, and the fault.
    pub(super) fn words(self) -> [&'static str; 3] {
        const VOLUME: &str = "4 of 6 copies";
        const RAFT: &str = "Raft, 2 of 3";
        const PRIMARY: &str = "primary's zone";
        match self {
            ProveScenario::MultiAz => ["RDS Multi-AZ", "synchronous", PRIMARY],
            ProveScenario::ReadReplica => ["RDS read replica", "asynchronous", "source's zone"],
            ProveScenario::Proxy => ["RDS Proxy", "synchronous", "planned switch"],
            ProveScenario::BlueGreen => ["RDS blue/green", "logical", "planned switch"],
            ProveScenario::Aurora => ["Aurora", VOLUME, "writer's zone"],
            ProveScenario::AuroraThreeCopies => ["Aurora, 3 copies", VOLUME, "zone + 1 copy"],
            ProveScenario::AuroraReader => ["Aurora reader", "shared volume", "writer's zone"],
            ProveScenario::GlobalDatabase => ["Aurora global", "asynchronous", "planned switch"],
            ProveScenario::DynamoDbStrong => ["DynamoDB strong", RAFT, "leader's zone"],
            ProveScenario::DynamoDbEventual => ["DynamoDB eventual", RAFT, "leader's zone"],
            ProveScenario::GlobalTable => ["Global table", "asynchronous", "links cut"],
            ProveScenario::RedisGroup => ["Redis group", "async + WAIT 1", PRIMARY],
            ProveScenario::RedisNoWait => ["Redis, no WAIT", "asynchronous", PRIMARY],
            ProveScenario::RedisCluster => ["Redis cluster", "async + WAIT 1", PRIMARY],
            ProveScenario::RedisDurable => ["Redis, durable", "synchronous", PRIMARY],
            ProveScenario::Memcached => ["Memcached", "none", "a node's zone"],
        }
    }

    /// The guarantees that this scenario must keep. For Memcached, they apply only to the cache nodes that the fault does not hit.
    #[must_use]
    pub fn promise(self) -> ServiceGuarantees {
        match self {
            ProveScenario::MultiAz
            | ProveScenario::Aurora
            | ProveScenario::GlobalDatabase
            | ProveScenario::DynamoDbStrong
            | ProveScenario::RedisGroup
            | ProveScenario::RedisCluster
            | ProveScenario::RedisDurable
            | ProveScenario::Memcached => ServiceGuarantees::STRONG,
            ProveScenario::ReadReplica
            | ProveScenario::AuroraReader
            | ProveScenario::DynamoDbEventual
            | ProveScenario::GlobalTable => ServiceGuarantees::EVENTUAL,
            ProveScenario::Proxy | ProveScenario::BlueGreen => ServiceGuarantees::UNNOTICED,
            ProveScenario::AuroraThreeCopies => ServiceGuarantees {
                writes: WriteAvailabilityDuringFault::Wait,
                ..ServiceGuarantees::EVENTUAL
            },
            ProveScenario::RedisNoWait => ServiceGuarantees {
                loses: AllowedDataLoss::Anything,
                ..ServiceGuarantees::EVENTUAL
            },
        }
    }
}

impl fmt::Display for ProveScenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for ProveScenario {
    type Err = String;

    fn from_str(name: &str) -> Result<ProveScenario, String> {
        let found = ProveScenario::ALL
            .into_iter()
            .find(|row| row.name() == name);
        found.ok_or_else(|| {
            format!(
                "the rows are {}",
                ProveScenario::ALL.map(ProveScenario::name).join(", ")
            )
        })
    }
}
