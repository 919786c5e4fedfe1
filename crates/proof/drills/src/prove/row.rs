//! The scenarios of `quorate prove`, one for each row of its table: a service in one configuration, under one fault.

use std::fmt;
use std::str::FromStr;

use super::promise::{Loses, Promise, Writes};

/// A scenario of `quorate prove`, in the order of its table's rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Row {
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

impl Row {
    /// All scenarios.
    pub const ALL: [Row; 16] = [
        Row::MultiAz,
        Row::ReadReplica,
        Row::Proxy,
        Row::BlueGreen,
        Row::Aurora,
        Row::AuroraThreeCopies,
        Row::AuroraReader,
        Row::GlobalDatabase,
        Row::DynamoDbStrong,
        Row::DynamoDbEventual,
        Row::GlobalTable,
        Row::RedisGroup,
        Row::RedisNoWait,
        Row::RedisCluster,
        Row::RedisDurable,
        Row::Memcached,
    ];

    /// The scenario's name on the command line and in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Row::MultiAz => "multi-az",
            Row::ReadReplica => "read-replica",
            Row::Proxy => "proxy",
            Row::BlueGreen => "blue-green",
            Row::Aurora => "aurora",
            Row::AuroraThreeCopies => "aurora-three-copies",
            Row::AuroraReader => "aurora-reader",
            Row::GlobalDatabase => "global-database",
            Row::DynamoDbStrong => "dynamodb-strong",
            Row::DynamoDbEventual => "dynamodb-eventual",
            Row::GlobalTable => "global-table",
            Row::RedisGroup => "redis-group",
            Row::RedisNoWait => "redis-no-wait",
            Row::RedisCluster => "redis-cluster",
            Row::RedisDurable => "redis-durable",
            Row::Memcached => "memcached",
        }
    }

    /// The scenario's description for the results table: the service and its configuration, how it replicates, and the fault.
    pub(super) fn words(self) -> [&'static str; 3] {
        const VOLUME: &str = "4 of 6 copies";
        const RAFT: &str = "Raft, 2 of 3";
        const PRIMARY: &str = "primary's zone";
        match self {
            Row::MultiAz => ["RDS Multi-AZ", "synchronous", PRIMARY],
            Row::ReadReplica => ["RDS read replica", "asynchronous", "source's zone"],
            Row::Proxy => ["RDS Proxy", "synchronous", "planned switch"],
            Row::BlueGreen => ["RDS blue/green", "logical", "planned switch"],
            Row::Aurora => ["Aurora", VOLUME, "writer's zone"],
            Row::AuroraThreeCopies => ["Aurora, 3 copies", VOLUME, "zone + 1 copy"],
            Row::AuroraReader => ["Aurora reader", "shared volume", "writer's zone"],
            Row::GlobalDatabase => ["Aurora global", "asynchronous", "planned switch"],
            Row::DynamoDbStrong => ["DynamoDB strong", RAFT, "leader's zone"],
            Row::DynamoDbEventual => ["DynamoDB eventual", RAFT, "leader's zone"],
            Row::GlobalTable => ["Global table", "asynchronous", "links cut"],
            Row::RedisGroup => ["Redis group", "async + WAIT 1", PRIMARY],
            Row::RedisNoWait => ["Redis, no WAIT", "asynchronous", PRIMARY],
            Row::RedisCluster => ["Redis cluster", "async + WAIT 1", PRIMARY],
            Row::RedisDurable => ["Redis, durable", "synchronous", PRIMARY],
            Row::Memcached => ["Memcached", "none", "a node's zone"],
        }
    }

    /// The guarantees that this scenario must keep. For Memcached, they apply only to the cache nodes that the fault does not hit.
    #[must_use]
    pub fn promise(self) -> Promise {
        match self {
            Row::MultiAz
            | Row::Aurora
            | Row::GlobalDatabase
            | Row::DynamoDbStrong
            | Row::RedisGroup
            | Row::RedisCluster
            | Row::RedisDurable
            | Row::Memcached => Promise::STRONG,
            Row::ReadReplica | Row::AuroraReader | Row::DynamoDbEventual | Row::GlobalTable => {
                Promise::EVENTUAL
            }
            Row::Proxy | Row::BlueGreen => Promise::UNNOTICED,
            Row::AuroraThreeCopies => Promise {
                writes: Writes::Wait,
                ..Promise::EVENTUAL
            },
            Row::RedisNoWait => Promise {
                loses: Loses::Anything,
                ..Promise::EVENTUAL
            },
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Row {
    type Err = String;

    fn from_str(name: &str) -> Result<Row, String> {
        let found = Row::ALL.into_iter().find(|row| row.name() == name);
        found.ok_or_else(|| format!("the rows are {}", Row::ALL.map(Row::name).join(", ")))
    }
}
