//! One replica of one partition: its state, its place in the Raft group, and how it answers. How it writes is in `writes`.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use quorate_base::{NodeId, Revision, UnixMillis};
use quorate_consensus::{GroupError, HostedGroupHandle, VoterId};
use quorate_dynamo_lang::{Item, Projection};
use quorate_dynamo_store::{
    GsiOutboxEntry, GsiSenderId, ItemReadResult, Partition, PartitionRaftLogEntry, ReadError,
};

use crate::host::global_leader::GlobalTableReplicaState;
use crate::host::index_feed::ExistingGsiFeedPosition;
use crate::host::load_tracking::PartitionHeatTracker;
use crate::host::proposal_outcomes::{ProposalOutcome, QUORUM_TIMEOUT};
use crate::host::transaction_participant;
use crate::messages::{
    PartitionReplicaStatus, PartitionResponse, PartitionRpcOperation, ReadConsistency,
    ReplicaRequestError, ReplicaStats,
};
use crate::model::{IndexNumber, PartitionNumber};
use crate::throttle::{TableTokenBuckets, ThroughputKind, TokenBucketRequest};

/// The most attempts at one read. A read is retried if the leader's lease expired before it finished.
pub(super) const READS_MAX: usize = 3;
/// Longest wait of a strong read for a transaction that has the item locked.
const LOCK_WAIT: Duration = Duration::from_secs(5);
/// How long a leader waits, on request, for its queued index updates to reach the GSIs.
const FEED_WAIT: Duration = Duration::from_millis(50);
/// The polling interval while waiting for another task to finish.
pub(super) const POLL_PAUSE: Duration = Duration::from_millis(5);

/// A running replica of one partition.
pub(crate) struct PartitionReplica {
    pub(crate) number: PartitionNumber,
    pub(crate) partition: Partition,
    pub(crate) group: HostedGroupHandle,
    /// Whether the replica joined an existing group. It is empty until it receives the state, and must not serve reads before.
    joined: bool,
    /// Whether this replica's main background task is running.
    pub(crate) busy: AtomicBool,
    /// Whether a task is changing the Raft group's voters.
    pub(crate) moves: AtomicBool,
    /// Whether a task is updating the partition's list of streams and backups, or trimming its change log.
    pub(crate) trims: AtomicBool,
    pub(crate) seat: GlobalTableReplicaState,
    /// When the partition was last found too large but impossible to split.
    pub(crate) indivisible: Mutex<Option<Instant>>,
    /// When the partition was last found overloaded at a single hash position, which no split can relieve.
    pub(crate) indivisible_heat: Mutex<Option<Instant>>,
    /// The replica's request load.
    pub(crate) heat: PartitionHeatTracker,
    /// The cached check that this partition's index definitions match the table's.
    pub(crate) described: Mutex<Option<CachedIndexSpecCheck>>,
    /// The last term in which this replica led with all earlier commands applied.
    ready_term: AtomicU64,
    /// The token buckets that throttle the table. Only the table's first partition has them.
    buckets: Mutex<TableTokenBuckets>,
    began: Instant,
    /// The sequence number of the last queued GSI update that has reached its index.
    pub(crate) fed: watch::Sender<u64>,
    /// How far the queued GSI updates were sent to the existing GSIs, while new GSIs await their bulk load.
    pub(super) ahead: Mutex<ExistingGsiFeedPosition>,
    /// The GSI partitions that were told to refuse the updates that this partition sent before a split, each with that split's
    /// generation.
    fenced: Mutex<HashSet<(PartitionNumber, u32)>>,
}

/// The cached result of a partition leader's check that its index definitions match those in the table's catalog record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CachedIndexSpecCheck {
    /// The Raft term in which the leader checked its index definitions.
    pub(crate) term: u64,
    /// The revision of the table's catalog record against which the index definitions were checked.
    pub(crate) revision: Revision,
    /// When the cached check expires; none if it holds for the whole term.
    pub(crate) until: Option<Instant>,
}

impl PartitionReplica {
    pub(crate) fn new(
        number: PartitionNumber,
        partition: Partition,
        group: HostedGroupHandle,
        joined: bool,
    ) -> PartitionReplica {
        PartitionReplica {
            number,
            partition,
            group,
            joined,
            busy: AtomicBool::new(false),
            moves: AtomicBool::new(false),
            trims: AtomicBool::new(false),
            seat: GlobalTableReplicaState::default(),
            indivisible: Mutex::default(),
            indivisible_heat: Mutex::default(),
            heat: PartitionHeatTracker::new(Instant::now()),
            described: Mutex::default(),
            ready_term: AtomicU64::new(0),
            buckets: Mutex::default(),
            began: Instant::now(),
            fed: watch::Sender::new(0),
            ahead: Mutex::default(),
            fenced: Mutex::default(),
        }
    }

    /// Executes a request to this replica of a partition, such as a read or a write.
    pub(crate) async fn answer(
        self: &Arc<Self>,
        op: PartitionRpcOperation,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        match op {
            PartitionRpcOperation::Get {
                key,
                projection,
                freshness,
            } => self.get(&key, projection.as_ref(), freshness).await,
            // Reading a page is slow, and must not delay other requests on the same connection.
            PartitionRpcOperation::Query { plan, freshness } => {
                tokio::task::yield_now().await;
                let page = self.read(freshness, |p| p.query(&plan)).await?;
                let strong = freshness == ReadConsistency::Strong;
                let position = || self.partition.position_of_query(&plan);
                self.heat.note_read(page.bytes, strong, position);
                Ok(PartitionResponse::Page(page))
            }
            PartitionRpcOperation::Scan { plan, freshness } => {
                tokio::task::yield_now().await;
                let page = self.read(freshness, |p| p.scan(&plan)).await?;
                // A scan loads all hash positions evenly.
                let strong = freshness == ReadConsistency::Strong;
                self.heat.note_read(page.bytes, strong, || None);
                // A partition's hash range only shrinks. If it covers the scanned range after the read, it did so during the read.
                let own = self.partition.spec().range;
                if own.contains(plan.range.first) && own.contains(plan.range.last) {
                    Ok(PartitionResponse::Page(page))
                } else {
                    Err(ReplicaRequestError::Elsewhere)
                }
            }
            PartitionRpcOperation::Write { write, images } => self.write(&write, images).await,
            PartitionRpcOperation::Prepare { txn, writes } => {
                transaction_participant::prepare(self, txn, &writes).await
            }
            PartitionRpcOperation::Finish {
                txn,
                decision,
                position,
            } => transaction_participant::finish_at(self, txn, decision, position).await,
            PartitionRpcOperation::Decide {
                txn,
                wanted,
                begun_ms,
            } => transaction_participant::decide(self, txn, wanted, begun_ms).await,
            PartitionRpcOperation::Index {
                fences,
                source,
                entries,
            } => self.take_entries(fences, source, entries).await,
            PartitionRpcOperation::Feed => Ok(self.wait_for_feed(FEED_WAIT).await),
            PartitionRpcOperation::FeedWithin(within) => Ok(self.wait_for_feed(within).await),
            PartitionRpcOperation::Changes(op) => Box::pin(self.answer_changes(op)).await,
            PartitionRpcOperation::Load(writes) => self.load(&writes).await,
            PartitionRpcOperation::IndexRows(index, row) => {
                tokio::task::yield_now().await;
                let rows = self.read(ReadConsistency::Strong, |p| p.index_rows(index.0, &row));
                let unknown =
                    || ReplicaRequestError::Unavailable(String::from("the index is not fed yet"));
                rows.await?
                    .map(PartitionResponse::IndexRows)
                    .ok_or_else(unknown)
            }
            PartitionRpcOperation::Peer(..) | PartitionRpcOperation::Standing(..) => Err(
                ReplicaRequestError::Invalid(String::from("this replica reaches no other region")),
            ),
            PartitionRpcOperation::Measure => Ok(PartitionResponse::Measured(self.measure())),
            PartitionRpcOperation::Draw { index, side, draw } => self.draw(index, side, draw),
        }
    }

    /// Applies a batch of a base partition's index updates to this GSI partition.
    async fn take_entries(
        &self,
        fences: Vec<GsiSenderId>,
        source: GsiSenderId,
        entries: Vec<GsiOutboxEntry>,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        for entry in &entries {
            let bytes = entry.encoded_bytes() as u64;
            self.heat.note_write(bytes, || Some(entry.position()));
        }
        for source in fences {
            // Fence off the sender's pre-split id first. Otherwise a delayed batch of GSI updates from before the split could
            // overwrite these.
            if self
                .command(&PartitionRaftLogEntry::Fence { source })
                .await?
                != ProposalOutcome::Done
            {
                return Err(ReplicaRequestError::Elsewhere);
            }
        }
        match self
            .command(&PartitionRaftLogEntry::IndexBatch { source, entries })
            .await?
        {
            ProposalOutcome::Done => Ok(PartitionResponse::Done),
            _ => Err(ReplicaRequestError::Elsewhere),
        }
    }

    /// Waits, with a timeout, until the GSIs have all updates that are queued at this point. GSIs are only eventually consistent.
    async fn wait_for_feed(&self, within: Duration) -> PartitionResponse {
        let last = self.partition.outbox_last();
        if self.partition.outbox_len() > 0 && self.group.leadership().own {
            let mut fed = self.fed.subscribe();
            let has_all = fed.wait_for(|fed| *fed >= last);
            // The caller reads the indexes now, whether or not they have caught up.
            let _ = tokio::time::timeout(within, has_all).await;
        }
        PartitionResponse::Done
    }

    /// Grants capacity units from the token buckets. A new leader starts with full buckets, since their state is not worth
    /// replicating through the Raft log.
    fn draw(
        &self,
        index: IndexNumber,
        side: ThroughputKind,
        draw: TokenBucketRequest,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        let leadership = self.group.leadership();
        if !leadership.own {
            return Err(ReplicaRequestError::NotLeader(
                self.node_of(leadership.leader),
            ));
        }
        let now_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        let mut buckets = self.buckets.lock().expect("no holder panics");
        Ok(PartitionResponse::Drawn(
            buckets.draw(index, side, draw, now_ms),
        ))
    }

    /// The status of this partition replica, with its Raft log progress and, on the leader, that of the followers.
    pub(crate) fn count(&self) -> PartitionReplicaStatus {
        let progress = self.group.progress();
        let node = |id: VoterId| self.node_of(Some(id));
        let matched = progress.matched.into_iter();
        PartitionReplicaStatus {
            partition: self.number,
            measured: self.measure(),
            last: progress.last,
            backlogs: self
                .seat
                .progress
                .backlogs(&self.partition, UnixMillis::now().0),
            matched: matched
                .filter_map(|(id, at)| Some((node(id)?, at)))
                .collect(),
        }
    }

    fn measure(&self) -> ReplicaStats {
        let stats = self.partition.stats();
        let rates = self.heat.rates();
        ReplicaStats {
            leads: self.group.leadership().own,
            applied: self.group.applied_index(),
            items: stats.items,
            bytes: stats.bytes,
            outbox: stats.outbox,
            reads_per_s: rates.reads,
            writes_per_s: rates.writes,
        }
    }

    /// The term in which this replica is the leader, and ready to evaluate writes.
    pub(crate) async fn leader_term(&self) -> Result<u64, ReplicaRequestError> {
        let leadership = self.group.leadership();
        if !leadership.own {
            return Err(ReplicaRequestError::NotLeader(
                self.node_of(leadership.leader),
            ));
        }
        if self.ready_term.load(Ordering::Acquire) == leadership.term {
            return Ok(leadership.term);
        }
        let permit = self.group.read_permit(QUORUM_TIMEOUT).await;
        permit.map_err(not_executed)?;
        // Recheck the Raft term: the permission to serve a linearizable read is valid only if the leadership has not changed
        // meanwhile.
        let after = self.group.leadership();
        if !after.own || after.term != leadership.term {
            return Err(ReplicaRequestError::NotLeader(self.node_of(after.leader)));
        }
        self.ready_term.store(after.term, Ordering::Release);
        Ok(after.term)
    }

    /// Whether this replica has led in that Raft term with all earlier commands applied.
    pub(crate) fn is_ready(&self, term: u64) -> bool {
        self.ready_term.load(Ordering::Acquire) == term
    }

    fn node_of(&self, voter: Option<VoterId>) -> Option<NodeId> {
        Some(self.group.member(voter?)?.node)
    }

    /// Runs `read` on this replica's copy of the partition, with strong or eventual consistency as requested.
    pub(super) async fn read<T>(
        &self,
        freshness: ReadConsistency,
        read: impl Fn(&Partition) -> Result<T, ReadError>,
    ) -> Result<T, ReplicaRequestError> {
        if self.joined && !self.group.has_state() {
            let why = "this replica has no state yet";
            return Err(ReplicaRequestError::Unavailable(why.to_owned()));
        }
        for _ in 0..READS_MAX {
            let permit = match freshness {
                ReadConsistency::Eventual => None,
                ReadConsistency::Strong => {
                    let permit = self.group.read_permit(QUORUM_TIMEOUT).await;
                    Some(permit.map_err(not_executed)?)
                }
            };
            let found = read(&self.partition).map_err(unread)?;
            if permit.is_none_or(|permit| permit.still_valid()) {
                return Ok(found);
            }
        }
        Err(ReplicaRequestError::Unavailable(String::from(
            "the leader's lease ran out during the read",
        )))
    }

    async fn get(
        &self,
        key: &Item,
        projection: Option<&Projection>,
        freshness: ReadConsistency,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        let deadline = Instant::now() + LOCK_WAIT;
        loop {
            let found: ItemReadResult = self.read(freshness, |p| p.read(key, projection)).await?;
            // The locking transaction's outcome is not known here yet, so the read waits for it.
            if freshness == ReadConsistency::Strong && found.locked.is_some() {
                if Instant::now() >= deadline {
                    let why = "the item is locked by a transaction";
                    return Err(ReplicaRequestError::Unavailable(why.to_owned()));
                }
                tokio::time::sleep(POLL_PAUSE).await;
                continue;
            }
            let strong = freshness == ReadConsistency::Strong;
            let position = || self.partition.key(key).ok().map(|key| key.position());
            self.heat.note_read(found.bytes as u64, strong, position);
            return Ok(PartitionResponse::Item {
                item: found.item,
                bytes: found.bytes as u64,
                version: found.version,
            });
        }
    }

    /// Whether a GSI partition has been told to refuse the updates that this partition sent before the split of this generation.
    pub(crate) fn has_fenced(&self, index: PartitionNumber, generation: u32) -> bool {
        let fenced = self.fenced.lock().expect("no holder panics");
        fenced.contains(&(index, generation))
    }

    /// Records that a GSI partition refuses the updates that this partition sent before the split of this generation.
    pub(crate) fn note_fenced(&self, index: PartitionNumber, generation: u32) {
        let mut fenced = self.fenced.lock().expect("no holder panics");
        fenced.insert((index, generation));
    }
}

/// Converts a Raft error into a refusal that says the request was certainly not executed.
pub(super) fn not_executed(e: GroupError) -> ReplicaRequestError {
    match e {
        GroupError::NotLeader(voter) => ReplicaRequestError::NotLeader(voter.map(|v| v.node)),
        GroupError::Unavailable(why) => ReplicaRequestError::Unavailable(why),
    }
}

pub(super) fn unread(e: ReadError) -> ReplicaRequestError {
    match e {
        ReadError::WrongPartition => ReplicaRequestError::Elsewhere,
        ReadError::Validation(e) => ReplicaRequestError::Invalid(e.message),
        ReadError::Store(e) => ReplicaRequestError::Unavailable(e.to_string()),
    }
}
