//! The messages between gateways and nodes about a partition.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_dynamo_global::{
    OutboundReplicationProgress, PeerRegionReply, ReplicationBacklog,
    ReplicationProgressPrerequisites, ReplicationRequest,
};
use quorate_dynamo_lang::{EncodedItem, Item, Projection};
use quorate_dynamo_store::{
    BulkLoadBatch, ChangeConsumerId, ChangeConsumers, ChangeLogReadView, ChangePage,
    ChangeSequence, GsiBackfillPage, GsiOutboxEntry, GsiSenderId, ItemChange, ItemWriteRejection,
    ItemWriteResponse, PartitionSpec, QueryPageRequest, RegionalReplicaId, ResultPage,
    ScanPageRequest, ShardId, TxnId, WriteOp,
};

use crate::model::{IndexNumber, PartitionNumber};

/// The RPC method for requests to a partition's replica.
pub(crate) const PARTITION: &str = "dynamodb.partition";
/// The RPC method that asks a node for the status of all its replicas.
pub(crate) const CENSUS: &str = "dynamodb.census";
/// The method that asks a node whether it runs a job that fills a table or an index.
pub(crate) const FILLS: &str = "dynamodb.fills";
/// The RPC that sends a node the bulk-loaded content (seed) of a partition.
pub(crate) const SEED: &str = "dynamodb.seed";

/// One message of a partition's bulk load. The answer is `Result<(), String>`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum BulkLoadMessage {
    Begin(PartitionNumber, Box<PartitionSpec>),
    Part(PartitionNumber, BulkLoadBatch),
}

/// A read's consistency level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReadConsistency {
    /// Reads from the leader, and sees all earlier acknowledged writes.
    Strong,
    /// Reads the replica's local state, which may be stale.
    Eventual,
}

/// An RPC request from a gateway or node to a partition's replica: the partition's number, and the operation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PartitionRequest {
    pub(crate) partition: PartitionNumber,
    pub(crate) op: PartitionRpcOperation,
}

/// An operation that a replica of a DynamoDB partition is asked to perform.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum PartitionRpcOperation {
    /// Reads one item.
    Get {
        key: Item,
        projection: Option<Projection>,
        freshness: ReadConsistency,
    },
    /// Runs one page of a `Query` on an item collection.
    Query {
        plan: QueryPageRequest,
        freshness: ReadConsistency,
    },
    /// Scans one page of the partition.
    Scan {
        plan: ScanPageRequest,
        freshness: ReadConsistency,
    },
    /// Writes one item. `images` says whether the reply includes the item's images.
    Write { write: Box<WriteOp>, images: bool },
    /// The first phase of a transaction's two-phase commit: check and lock the items.
    Prepare { txn: TxnId, writes: Vec<WriteOp> },
    /// The second phase of a transaction: apply the decision in the partition that owns the hash position.
    Finish {
        txn: TxnId,
        decision: TransactionDecision,
        position: u64,
    },
    /// Records a transaction's outcome, in a partition of the internal table of decisions. The first request wins.
    Decide {
        txn: TxnId,
        wanted: TransactionDecision,
        begun_ms: u64,
    },
    /// Delivers a base table partition's queued updates to a GSI partition. `fences` lists the ids that the sender had before its
    /// splits. The GSI partition refuses delayed updates under those ids from then on.
    Index {
        fences: Vec<GsiSenderId>,
        source: GsiSenderId,
        entries: Vec<GsiOutboxEntry>,
    },
    /// Report the replica's progress and size.
    Measure,
    /// At the leader of a table's first partition: draw capacity units from the table's or a GSI's token bucket.
    Draw {
        index: IndexNumber,
        side: ThroughputKind,
        draw: TokenBucketRequest,
    },
    /// Asks the partition's leader to wait, with a timeout, until its queued updates have reached the GSIs.
    Feed,
    /// At the leader: a change capture request from a stream or a backup.
    Changes(ChangeLogRequest),
    /// Writes that fill a table which is being created.
    Load(Vec<WriteOp>),
    /// A global table replication request from another region, for the partition's leader.
    Peer(RegionalReplicaId, Box<ReplicationRequest>),
    /// Asks the leader of the partition that owns this hash position for its cross-region replication progress.
    Standing(u64, ReplicationProgressPrerequisites),
    /// Asks the leader for a new GSI's rows, derived from a page of items that starts at this storage key. Only for nodes that
    /// support bulk loads.
    IndexRows(IndexNumber, Vec<u8>),
    /// Waits until the GSIs have caught up, for at most this long. Only test mode sends it, where all nodes run one version.
    FeedWithin(std::time::Duration),
}

/// The outcome of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TransactionDecision {
    Abort,
    /// The commit timestamp is the same in all partitions, so that a restore has all of the transaction or nothing.
    Commit {
        stamp_ms: u64,
    },
}

/// A request to a partition's change log, on behalf of a stream or a backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum ChangeLogRequest {
    /// Updates the list of streams and backups that consume the partition's change log. The reply has the partition's hash range
    /// and the log's extent. See `PartitionClient::extents`.
    Extent {
        position: u64,
        taps: ChangeConsumers,
        seal_ms: Option<u64>,
    },
    /// Reads records from a stream shard.
    Shard(ShardReadRequest),
    /// Reads the first page of changes in this range of the change log.
    Page(Range<ChangeSequence>),
    /// Lets the partition trim its change log: this stream or backup no longer needs the changes before this sequence number.
    Release(ChangeConsumerId, ChangeSequence),
    /// Reads one page of the partition's items, as for a base backup, starting at this storage key.
    Copy(Vec<u8>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ShardReadRequest {
    pub(crate) tap: ChangeConsumerId,
    pub(crate) shard: ShardId,
    pub(crate) start: ShardStartPosition,
    pub(crate) limit: usize,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum ShardStartPosition {
    Oldest,
    Latest,
    At(ChangeSequence),
    Since(UnixMillis),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum ShardPage {
    Read {
        page: ChangePage,
        is_end: bool,
    },
    /// There is no such shard.
    Gone,
    /// The requested start position is outside the shard.
    Outside,
    /// The requested start position has been trimmed from the stream.
    Trimmed,
}

/// The outcome of one write in a batch that fills a new table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum TableFillWriteOutcome {
    Done,
    Invalid(String),
    Again(String),
}

/// A partition replica's reply to an operation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum PartitionResponse {
    /// `Item` for and from older releases. See `decoded_responses`.
    DecodedItem {
        item: Option<Item>,
        bytes: u64,
        version: u64,
    },
    /// `Page` for and from older releases.
    DecodedPage(ResultPage<Item>),
    /// The result of the write.
    Wrote(Box<ItemWriteResponse>),
    /// The write was refused.
    NotWritten(WriteRejection),
    /// The partition has checked a transaction's writes, and locked their items. Holds each write's result, and the lowest commit
    /// timestamp that the partition allows.
    Prepared(Vec<ItemWriteResponse>, u64),
    /// The prepare failed: each write's error, if it has one.
    NotPrepared(Vec<Option<WriteRejection>>),
    /// The outcome of the transaction.
    Decided(TransactionDecision),
    /// The request succeeded, and returns no data.
    Done,
    /// The replica's progress and size.
    Measured(ReplicaStats),
    /// The token bucket's reply: the capacity units that it granted, or how long to wait for some.
    Drawn(CapacityGrant),
    /// The partition has applied the transaction's commit or abort to its items, up to this hash position. After a split, items at
    /// later positions belong to another partition.
    Finished(u64),
    Extent(Box<ChangeLogReadView>),
    Shard(ShardPage),
    /// A page of changes; none if they have been trimmed.
    Changes(Option<ChangePage>),
    /// A page of items, and the storage key at which the next page starts.
    Copied(Vec<ItemChange>, Option<Vec<u8>>),
    Loaded(Vec<TableFillWriteOutcome>),
    Replied(Box<PeerRegionReply>),
    /// The partition's cross-region replication status, and its last hash position.
    Standing(OutboundReplicationProgress, u64),
    IndexRows(GsiBackfillPage),
    /// The item with only the projected attributes, and the size of the full item.
    Item {
        item: Option<EncodedItem>,
        bytes: u64,
        version: u64,
    },
    /// Items of a query or scan.
    Page(ResultPage),
}

/// Why a write was refused.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum WriteRejection {
    /// The write's condition does not hold for the stored item.
    ConditionFailed {
        /// The stored item, if any.
        old: Option<Item>,
    },
    /// AWS's `ValidationException`, with its message.
    Validation(String),
    /// A transaction has the item locked.
    Conflict,
    /// The item collection would become too large.
    CollectionFull,
    /// The store failed.
    Failed(String),
    /// Another region wrote the item at the same time.
    ReplicatedConflict,
}

impl From<ItemWriteRejection> for WriteRejection {
    fn from(e: ItemWriteRejection) -> WriteRejection {
        match e {
            ItemWriteRejection::ConditionFailed { old } => WriteRejection::ConditionFailed { old },
            ItemWriteRejection::Validation(e) => WriteRejection::Validation(e.message),
            ItemWriteRejection::Conflict(_) => WriteRejection::Conflict,
            ItemWriteRejection::CollectionFull => WriteRejection::CollectionFull,
            other => WriteRejection::Failed(other.to_string()),
        }
    }
}

/// A replica's log progress, size and load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaStats {
    pub(crate) leads: bool,
    pub(crate) applied: u64,
    pub(crate) items: u64,
    pub(crate) bytes: u64,
    /// The number of queued updates that have not reached the GSIs.
    pub(crate) outbox: u64,
    /// The read units per second requested of this replica.
    pub(crate) reads_per_s: u64,
    /// The write units per second requested of this replica.
    pub(crate) writes_per_s: u64,
}

/// The request for a node's status of all its replicas.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct NodeStatusRequest;

/// One replica's status, in a node's report on all its replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartitionReplicaStatus {
    pub(crate) partition: PartitionNumber,
    pub(crate) measured: ReplicaStats,
    /// The index of the last entry of the replica's Raft log.
    pub(crate) last: u64,
    /// On the leader: the index up to which each replica has the leader's log.
    pub(crate) matched: Vec<(NodeId, u64)>,
    /// The replication backlog for each other region of a global table.
    pub(crate) backlogs: BTreeMap<RegionalReplicaId, ReplicationBacklog>,
}

/// Why a replica did not complete a request. Only after `Unknown` may it have been executed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum ReplicaRequestError {
    /// This replica is not the partition's leader. Holds the node of the probable leader, if known.
    NotLeader(Option<NodeId>),
    /// The request belongs elsewhere: its key is outside this partition's hash range, as after a split, or this node has no replica
    /// of the partition.
    Elsewhere,
    /// AWS's `ValidationException`, with its message.
    Invalid(String),
    /// The request was not executed, because the partition has no quorum or is still starting.
    Unavailable(String),
    /// It is unknown whether the request was executed.
    Unknown(String),
}

/// Whether a throughput limit is for reads or for writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum ThroughputKind {
    Read,
    Write,
}

/// A throughput limit of a table or a GSI.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ThroughputRateAndBurst {
    /// The limit in capacity units per second.
    pub(crate) rate: u64,
    /// The number of seconds' worth of unused capacity that is kept for bursts.
    pub(crate) burst_s: u64,
}

/// A gateway's request to a token bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TokenBucketRequest {
    /// The throughput limit of the table or GSI, according to the gateway's view of the catalog.
    pub(crate) limit: ThroughputRateAndBurst,
    /// Thousandths of capacity units that the gateway used beyond its last grant.
    pub(crate) owed: u64,
    /// The requested capacity, in thousandths of a unit.
    pub(crate) want: u64,
}

/// A token bucket's reply to a request for capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CapacityGrant {
    /// The granted capacity, in thousandths of a unit. It is at most the requested amount.
    pub(crate) granted: u64,
    /// If nothing was granted: the time to wait before retrying.
    pub(crate) wait_ms: u64,
}
