//! The cross-region work of a replica that leads a partition of a global table.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::Notify;

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;
use quorate_dynamo_global::{
    self as protocol, KeyLatch, PartitionLeaderHandle, PeerRegionReply, ReplicationError,
    ReplicationRequest, SendProgressByPeer, StrongWriteOutcome,
};
use quorate_dynamo_store::{
    GlobalReplicationConfig, GlobalTableRaftEntry, HashRange, HashedItemKey, Partition,
    PartitionRaftLogEntry, RegionalReplicaId, WriteOp,
};

use crate::global_tables::GlobalTableContext;
use crate::host::proposal_outcomes::ProposalOutcome;
use crate::host::replica::{PartitionReplica, unread};
use crate::host::writes::wrote;
use crate::messages::{
    PartitionResponse, PartitionRpcOperation, ReadConsistency, ReplicaRequestError, WriteRejection,
};
use crate::model::{PartitionRecord, TableRecord, TableStatus};

/// A replica's in-memory state for its global table.
#[derive(Default)]
pub(crate) struct GlobalTableReplicaState {
    /// The name of the replica's table.
    table: OnceLock<String>,
    /// Whether a task is updating the partition's global table configuration. `sends` says whether one is replicating to other
    /// regions.
    plans: AtomicBool,
    sends: AtomicBool,
    pub(super) progress: SendProgressByPeer,
}

#[derive(Clone)]
pub(super) struct CrossRegionRequestHandler {
    pub(super) replica: Arc<PartitionReplica>,
    pub(super) region: Arc<GlobalTableContext>,
}

impl PartitionReplica {
    /// Whether a request involves other regions of a global table, so that `CrossRegionRequestHandler::answer` must handle it.
    pub(super) async fn is_cross_region(
        &self,
        op: &PartitionRpcOperation,
    ) -> Result<bool, ReplicaRequestError> {
        match op {
            PartitionRpcOperation::Peer(..) | PartitionRpcOperation::Standing(..) => Ok(true),
            // This check may race with the table's switch to multi-region strong consistency. A write that loses the race is
            // refused when its Raft log entry is applied.
            PartitionRpcOperation::Write { .. } => Ok(self.partition.is_strong()),
            PartitionRpcOperation::Get { freshness, .. }
            | PartitionRpcOperation::Query { freshness, .. }
            | PartitionRpcOperation::Scan { freshness, .. }
                if *freshness == ReadConsistency::Strong =>
            {
                self.leader_term().await?;
                Ok(self.partition.is_strong())
            }
            _ => Ok(false),
        }
    }
}

impl CrossRegionRequestHandler {
    /// Handles a request to a global table's partition that involves other regions, such as their replication messages.
    pub(super) async fn answer(
        self,
        op: PartitionRpcOperation,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        self.replica.leader_term().await?;
        let read = match op {
            PartitionRpcOperation::Peer(from, ask) => {
                // Yield first: a batch is slow, and must not delay other requests on the same connection.
                tokio::task::yield_now().await;
                return Ok(PartitionResponse::Replied(Box::new(
                    protocol::answer(&self, from, *ask).await?,
                )));
            }
            PartitionRpcOperation::Standing(position, word) => {
                let (standing, last) = protocol::partition_progress(&self, position, &word).await?;
                return Ok(PartitionResponse::Standing(standing, last));
            }
            PartitionRpcOperation::Write { write, images } => {
                return self.write(&write, images).await;
            }
            PartitionRpcOperation::Get { ref key, .. } => {
                Some(self.partition().key(key).map_err(unread)?.into())
            }
            PartitionRpcOperation::Query { ref plan, .. } => {
                self.partition().position_of_query(plan).map(|at| {
                    HashRange {
                        first: at,
                        last: at,
                    }
                    .into()
                })
            }
            PartitionRpcOperation::Scan { ref plan, .. } => Some(plan.range.into()),
            _ => None,
        };
        if let Some(span) = read {
            protocol::catch_up(&self, span).await?;
        }
        self.replica.answer(op).await
    }

    async fn write(
        &self,
        op: &WriteOp,
        images: bool,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        let key = self.replica.key(op)?;
        Ok(match protocol::write(self, &key, op).await? {
            StrongWriteOutcome::Done(answer) => {
                self.replica
                    .heat
                    .note_write(answer.old_bytes.max(answer.new_bytes) as u64, || {
                        Some(key.position())
                    });
                wrote(*answer, images)
            }
            StrongWriteOutcome::Refused(why) => PartitionResponse::NotWritten(why.into()),
            StrongWriteOutcome::Conflict => {
                PartitionResponse::NotWritten(WriteRejection::ReplicatedConflict)
            }
        })
    }

    /// Starts the cross-region replication tasks that are due. They run apart from other background work, as a link may be cut
    /// for days.
    pub(super) fn poll(self, table: &StoredRecord<TableRecord>, wakeup: &Arc<Notify>) {
        let plan = match &table.record.global {
            Some(global) => global.group.plan(),
            // A deleted replica has left its global table. Keep the partition's last replication configuration, so that it stays
            // closed to writes.
            None if table.record.status == TableStatus::Deleting => return,
            None => GlobalReplicationConfig::default(),
        };
        let sharing = self.partition().sharing();
        let revision = table.revision.0;
        let seat = self.clone();
        if sharing.lacks(revision, &plan) {
            self.start(|state| &state.plans, wakeup, async move {
                protocol::apply_plan(&seat, revision, &plan).await
            });
        } else if protocol::has_work(&sharing) {
            self.start(|state| &state.sends, wakeup, async move {
                protocol::replicate_and_purge(&seat, &seat.replica.seat.progress).await
            });
        }
    }

    fn start(
        self,
        flag: fn(&GlobalTableReplicaState) -> &AtomicBool,
        wakeup: &Arc<Notify>,
        work: impl Future<Output = Result<(), ReplicationError>> + Send + 'static,
    ) {
        if flag(&self.replica.seat).swap(true, Ordering::AcqRel) {
            return;
        }
        let wakeup = wakeup.clone();
        tokio::spawn(async move {
            let done = work.await;
            flag(&self.replica.seat).store(false, Ordering::Release);
            match done {
                Ok(()) => wakeup.notify_one(),
                Err(error) => {
                    tracing::debug!(partition = %self.replica.number, %error, "other regions are served later")
                }
            }
        });
    }

    fn table(&self) -> Result<&str, ReplicationError> {
        let known = &self.replica.seat.table;
        if let Some(name) = known.get() {
            return Ok(name);
        }
        let read = self
            .region
            .catalog
            .view()
            .read::<PartitionRecord>(&self.replica.number.record_id());
        let stored = read
            .map_err(ReplicationError::unavailable)?
            .ok_or(ReplicationError::Elsewhere)?;
        Ok(known.get_or_init(|| stored.record.table_name))
    }
}

impl PartitionLeaderHandle for CrossRegionRequestHandler {
    fn partition(&self) -> &Partition {
        &self.replica.partition
    }

    fn leads(&self) -> bool {
        self.replica.group.leadership().own
    }

    fn numbers_writes(&self) -> bool {
        self.region.numbers_writes.load(Ordering::Relaxed)
    }

    fn now_ms(&self) -> u64 {
        UnixMillis::now().0
    }

    fn jitter(&self, max: Duration) -> Duration {
        max.mul_f64(rand::random())
    }

    fn changed(&self) -> impl Future<Output = ()> + Send {
        self.replica
            .group
            .applied_beyond(self.replica.group.applied_index())
    }

    async fn confirm(&self) -> Result<(), ReplicationError> {
        Ok(self.replica.confirmed(|| ()).await?)
    }

    async fn hold(&self, keys: &[HashedItemKey]) -> Result<KeyLatch, ReplicationError> {
        let term = self.replica.leader_term().await?;
        let latch = self.replica.latch(keys).await?;
        self.replica.drain(keys).await?;
        Ok(KeyLatch { term, latch })
    }

    async fn commit(
        &self,
        effect: GlobalTableRaftEntry,
        hold: Option<KeyLatch>,
    ) -> Result<bool, ReplicationError> {
        let effect = PartitionRaftLogEntry::Share(effect);
        let settled = match hold {
            Some(hold) => {
                self.replica
                    .submit(hold.term, &effect.encode(), hold)?
                    .wait()
                    .await?
                    .0
            }
            None => self.replica.command(&effect).await?,
        };
        Ok(settled == ProposalOutcome::Done)
    }

    async fn ask(
        &self,
        to: RegionalReplicaId,
        ask: &ReplicationRequest,
    ) -> Result<PeerRegionReply, ReplicationError> {
        self.region.ask(self.table()?, to, ask).await
    }
}

impl From<ReplicationError> for ReplicaRequestError {
    fn from(trouble: ReplicationError) -> ReplicaRequestError {
        match trouble {
            ReplicationError::Elsewhere => ReplicaRequestError::Elsewhere,
            ReplicationError::Unavailable(why) => ReplicaRequestError::Unavailable(why),
            ReplicationError::Unknown(why) => ReplicaRequestError::Unknown(why),
        }
    }
}

impl From<ReplicaRequestError> for ReplicationError {
    fn from(refusal: ReplicaRequestError) -> ReplicationError {
        match refusal {
            ReplicaRequestError::NotLeader(_) => {
                ReplicationError::unavailable("another replica leads")
            }
            ReplicaRequestError::Elsewhere => ReplicationError::Elsewhere,
            ReplicaRequestError::Invalid(why) | ReplicaRequestError::Unavailable(why) => {
                ReplicationError::Unavailable(why)
            }
            ReplicaRequestError::Unknown(why) => ReplicationError::Unknown(why),
        }
    }
}
