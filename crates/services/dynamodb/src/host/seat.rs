//! The cross-region work of a replica that leads a partition of a global table.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::Notify;

use quorate_base::UnixMillis;
use quorate_control::Stored;
use quorate_dynamo_global::{
    self as protocol, Ask, Hold, Leader, Progress, ReplicationError, Reply, Written,
};
use quorate_dynamo_store::{
    Effect, HashRange, ItemKey, MemberId, Partition, Plan, ShareEffect, WriteOp,
};

use crate::global::Region;
use crate::host::replica::{Replica, unread};
use crate::host::settling::Settled;
use crate::host::writes::wrote;
use crate::messages::{Answer, Freshness, NotWritten, Op, Refusal};
use crate::model::{PartitionRecord, TableRecord, TableStatus};

/// A replica's in-memory state for its global table.
#[derive(Default)]
pub(crate) struct SeatState {
    /// The name of the replica's table.
    table: OnceLock<String>,
    /// Whether a task is updating the partition's global table configuration. `sends` says whether one is replicating to other
    /// regions.
    plans: AtomicBool,
    sends: AtomicBool,
    pub(super) progress: Progress,
}

#[derive(Clone)]
pub(super) struct Seat {
    pub(super) replica: Arc<Replica>,
    pub(super) region: Arc<Region>,
}

impl Replica {
    /// Whether a request involves other regions of a global table, so that `Seat::answer` must handle it.
    pub(super) async fn needs_seat(&self, op: &Op) -> Result<bool, Refusal> {
        match op {
            Op::Peer(..) | Op::Standing(..) => Ok(true),
            // This check may race with the table's switch to multi-region strong consistency. A write that loses the race is
            // refused when its Raft log entry is applied.
            Op::Write { .. } => Ok(self.partition.is_strong()),
            Op::Get { freshness, .. }
            | Op::Query { freshness, .. }
            | Op::Scan { freshness, .. }
                if *freshness == Freshness::Strong =>
            {
                self.lead().await?;
                Ok(self.partition.is_strong())
            }
            _ => Ok(false),
        }
    }
}

impl Seat {
    /// Handles a request to a global table's partition that involves other regions, such as their replication messages.
    pub(super) async fn answer(self, op: Op) -> Result<Answer, Refusal> {
        self.replica.lead().await?;
        let read = match op {
            Op::Peer(from, ask) => {
                // Yield first: a batch is slow, and must not delay other requests on the same connection.
                tokio::task::yield_now().await;
                return Ok(Answer::Replied(Box::new(
                    protocol::answer(&self, from, *ask).await?,
                )));
            }
            Op::Standing(position, word) => {
                let (standing, last) = protocol::standing(&self, position, &word).await?;
                return Ok(Answer::Standing(standing, last));
            }
            Op::Write { write, images } => return self.write(&write, images).await,
            Op::Get { ref key, .. } => Some(self.partition().key(key).map_err(unread)?.into()),
            Op::Query { ref plan, .. } => self.partition().position_of_query(plan).map(|at| {
                HashRange {
                    first: at,
                    last: at,
                }
                .into()
            }),
            Op::Scan { ref plan, .. } => Some(plan.range.into()),
            _ => None,
        };
        if let Some(span) = read {
            protocol::catch_up(&self, span).await?;
        }
        self.replica.answer(op).await
    }

    async fn write(&self, op: &WriteOp, images: bool) -> Result<Answer, Refusal> {
        let key = self.replica.key(op)?;
        Ok(match protocol::write(self, &key, op).await? {
            Written::Done(answer) => {
                self.replica
                    .heat
                    .note_write(answer.old_bytes.max(answer.new_bytes) as u64, || {
                        Some(key.position())
                    });
                wrote(*answer, images)
            }
            Written::Refused(why) => Answer::NotWritten(why.into()),
            Written::Conflict => Answer::NotWritten(NotWritten::ReplicatedConflict),
        })
    }

    /// Starts the cross-region replication tasks that are due. They run apart from other background work, as a link may be cut
    /// for days.
    pub(super) fn poll(self, table: &Stored<TableRecord>, wakeup: &Arc<Notify>) {
        let plan = match &table.record.global {
            Some(global) => global.group.plan(),
            // A deleted replica has left its global table. Keep the partition's last replication configuration, so that it stays
            // closed to writes.
            None if table.record.status == TableStatus::Deleting => return,
            None => Plan::default(),
        };
        let sharing = self.partition().sharing();
        let revision = table.revision.0;
        let seat = self.clone();
        if sharing.lacks(revision, &plan) {
            self.start(|state| &state.plans, wakeup, async move {
                protocol::follow(&seat, revision, &plan).await
            });
        } else if protocol::has_work(&sharing) {
            self.start(|state| &state.sends, wakeup, async move {
                protocol::keep(&seat, &seat.replica.seat.progress).await
            });
        }
    }

    fn start(
        self,
        flag: fn(&SeatState) -> &AtomicBool,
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

impl Leader for Seat {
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

    async fn hold(&self, keys: &[ItemKey]) -> Result<Hold, ReplicationError> {
        let term = self.replica.lead().await?;
        let latch = self.replica.latch(keys).await?;
        self.replica.drain(keys).await?;
        Ok(Hold { term, latch })
    }

    async fn commit(
        &self,
        effect: ShareEffect,
        hold: Option<Hold>,
    ) -> Result<bool, ReplicationError> {
        let effect = Effect::Share(effect);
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
        Ok(settled == Settled::Done)
    }

    async fn ask(&self, to: MemberId, ask: &Ask) -> Result<Reply, ReplicationError> {
        self.region.ask(self.table()?, to, ask).await
    }
}

impl From<ReplicationError> for Refusal {
    fn from(trouble: ReplicationError) -> Refusal {
        match trouble {
            ReplicationError::Elsewhere => Refusal::Elsewhere,
            ReplicationError::Unavailable(why) => Refusal::Unavailable(why),
            ReplicationError::Unknown(why) => Refusal::Unknown(why),
        }
    }
}

impl From<Refusal> for ReplicationError {
    fn from(refusal: Refusal) -> ReplicationError {
        match refusal {
            Refusal::NotLeader(_) => ReplicationError::unavailable("another replica leads"),
            Refusal::Elsewhere => ReplicationError::Elsewhere,
            Refusal::Invalid(why) | Refusal::Unavailable(why) => ReplicationError::Unavailable(why),
            Refusal::Unknown(why) => ReplicationError::Unknown(why),
        }
    }
}
