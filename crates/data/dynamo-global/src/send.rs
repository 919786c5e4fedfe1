//! Replicates a partition's queued writes, and its initial backfill, to one other region.
//!
//! Invariant: a peer's progress is recorded in the log only after that peer has committed the writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};

use quorate_base::Backoff;
use quorate_dynamo_store::{
    ChangeSequence, GlobalTableRaftEntry, Partition, RegionalReplicaId, ReplicatedItemVersion,
};

use crate::messages::{PeerRegionReply, ReplicationRequest};
use crate::partition_leader::{PartitionLeaderHandle, ReplicationError, carry_out, until};
use crate::strong_write_order::batches;

/// The interval at which replication progress to a peer region is checkpointed in the Raft log. A new leader resends from the
/// checkpoint.
const NOTE_EVERY: Duration = Duration::from_millis(250);
/// The most replication batches in flight to one region. A batch has each item once, so this also caps one item's writes per round
/// trip. The receiver reorders them.
const BATCHES_AT_ONCE: usize = 64;
const SEND_BACKOFF: Backoff = Backoff::from_millis(2, 200);

/// The leader's in-memory replication progress for each peer, which is ahead of the checkpoint in its log.
#[derive(Default)]
pub struct SendProgressByPeer(Mutex<BTreeMap<RegionalReplicaId, PeerSendStatus>>);

#[derive(Clone, Default)]
struct PeerSendStatus {
    upto: ChangeSequence,
    latency_ms: u64,
    trouble: Option<String>,
}

/// One peer's replication backlog.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationBacklog {
    /// The number of writes not yet replicated.
    pub pending: u64,
    /// The age of the oldest pending write.
    pub oldest_ms: u64,
    /// The replication latency of the last batch: the time from its oldest write until the peer region acknowledged it.
    pub latency_ms: u64,
    /// Whether a copy of all items is under way.
    pub is_copying: bool,
    /// Why the last attempt to replicate to the peer region failed.
    pub trouble: Option<String>,
}

impl ReplicationBacklog {
    /// Combines the backlogs of two partitions.
    #[must_use]
    pub fn and(self, other: &ReplicationBacklog) -> ReplicationBacklog {
        ReplicationBacklog {
            pending: self.pending + other.pending,
            oldest_ms: self.oldest_ms.max(other.oldest_ms),
            latency_ms: self.latency_ms.max(other.latency_ms),
            is_copying: self.is_copying || other.is_copying,
            trouble: self.trouble.or_else(|| other.trouble.clone()),
        }
    }
}

impl SendProgressByPeer {
    fn of<T>(&self, peer: RegionalReplicaId, with: impl FnOnce(&mut PeerSendStatus) -> T) -> T {
        with(
            self.0
                .lock()
                .expect("no holder panics")
                .entry(peer)
                .or_default(),
        )
    }

    /// Each peer's replication backlog for a partition.
    #[must_use]
    pub fn backlogs(
        &self,
        partition: &Partition,
        now_ms: u64,
    ) -> BTreeMap<RegionalReplicaId, ReplicationBacklog> {
        let sharing = partition.sharing();
        let backlogs = sharing.peers.iter().map(|(member, peer)| {
            let sent = self.of(*member, |sent| sent.clone());
            let from = sent.upto.max(peer.sent);
            let (oldest, trouble) = match partition.queued(from, 1) {
                Ok(mut page) => (page.pop(), sent.trouble),
                Err(error) => (None, Some(error.to_string())),
            };
            let backlog = ReplicationBacklog {
                pending: sharing.next.0.saturating_sub(from.0),
                oldest_ms: oldest.map_or(0, |queued| now_ms.saturating_sub(queued.at_ms)),
                latency_ms: sent.latency_ms,
                is_copying: peer.copy.is_some(),
                trouble,
            };
            (*member, backlog)
        });
        backlogs.collect()
    }
}

/// Replicates one partition to one peer region.
pub(crate) struct ReplicationSender<'a, L> {
    pub(crate) leader: &'a L,
    pub(crate) to: RegionalReplicaId,
    pub(crate) progress: &'a SendProgressByPeer,
}

impl<L: PartitionLeaderHandle> ReplicationSender<'_, L> {
    /// Replicates until the region is no longer a peer.
    pub(crate) async fn run(self) -> Result<(), ReplicationError> {
        self.progress.of(self.to, |sent| sent.trouble = None);
        tokio::try_join!(biased; self.send_queue(), self.send_copy()).map(drop)
    }

    async fn send_queue(&self) -> Result<(), ReplicationError> {
        let leader = self.leader;
        let mut note_at = Instant::now();
        while let Some(peer) = leader.partition().sharing().peers.remove(&self.to) {
            let from = self.progress.of(self.to, |sent| sent.upto).max(peer.sent);
            let more = until(leader, |partition| Ok(partition.sharing().next > from));
            if from == peer.sent {
                more.await?;
            } else if Instant::now() >= note_at || timeout_at(note_at, more).await.is_err() {
                carry_out(leader, GlobalTableRaftEntry::Sent(self.to, from)).await?;
                note_at = Instant::now() + NOTE_EVERY;
                continue;
            }
            let page = leader.partition().queued(from, usize::MAX)?;
            let oldest_ms = page
                .first()
                .ok_or_else(|| ReplicationError::unavailable("another leader has sent the queue"))?
                .at_ms;
            let upto = ChangeSequence(from.0 + page.len() as u64);
            stream::iter(batches(page, self.to))
                .for_each_concurrent(BATCHES_AT_ONCE, |batch| self.send_until_received(batch))
                .await;
            self.progress.of(self.to, |sent| {
                (sent.upto, sent.latency_ms) = (upto, leader.now_ms().saturating_sub(oldest_ms))
            });
        }
        Ok(())
    }

    async fn send_copy(&self) -> Result<(), ReplicationError> {
        loop {
            let mut sharing = self.leader.partition().sharing();
            let Some(span) = sharing.peers.remove(&self.to).and_then(|peer| peer.copy) else {
                return Ok(());
            };
            let page = self.leader.partition().versions(&span)?;
            self.send_until_received(page.found).await;
            carry_out(
                self.leader,
                GlobalTableRaftEntry::Copied {
                    to: self.to,
                    revision: sharing.revision,
                    rest: page.rest,
                },
            )
            .await?;
        }
    }

    /// Sends item versions to a peer region, and retries until it has them all, however long a network partition lasts.
    async fn send_until_received(&self, versions: Vec<ReplicatedItemVersion>) {
        let mut ask = ReplicationRequest::Take(versions);
        let mut backoff = SEND_BACKOFF;
        loop {
            let reply = self.leader.ask(self.to, &ask).await;
            self.progress.of(self.to, |sent| {
                sent.trouble = reply.as_ref().err().map(ReplicationError::to_string)
            });
            if let (Ok(PeerRegionReply::Left(left)), ReplicationRequest::Take(versions)) =
                (reply, &mut ask)
            {
                if left.is_empty() {
                    return;
                }
                let left = BTreeSet::from_iter(left);
                versions.retain(|version| left.contains(&version.key));
            }
            sleep(backoff.next_pause()).await;
        }
    }
}
