//! Carries a partition's queue, and its copy, to one other region.
//!
//! Invariant: the log hears that a peer has something only after that peer has committed it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};

use quorate_dynamo_store::{MemberId, Partition, Sequence, ShareEffect, Version};

use crate::leader::{Leader, Trouble, carry_out, until};
use crate::messages::{Ask, Reply};
use crate::order::batches;

/// The log hears this often how far a peer is. A new leader sends the rest again.
const NOTE_EVERY: Duration = Duration::from_millis(250);
/// So many writes of one item cross a link in a round trip. The peer puts them in order.
const BATCHES_AT_ONCE: usize = 64;
/// Pauses before a region is asked again.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// What a leader has sent, ahead of what its log says.
#[derive(Default)]
pub struct Progress(Mutex<BTreeMap<MemberId, Sent>>);

#[derive(Clone, Default)]
struct Sent {
    upto: Sequence,
    latency_ms: u64,
    trouble: Option<String>,
}

/// What one peer lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backlog {
    /// Writes that wait.
    pub pending: u64,
    /// The age of the oldest.
    pub oldest_ms: u64,
    /// How long the last batch's oldest write took until the peer had confirmed it.
    pub latency_ms: u64,
    /// Whether a copy of all items is under way.
    pub is_copying: bool,
    /// Why the last attempt failed.
    pub trouble: Option<String>,
}

impl Backlog {
    /// Of two partitions together.
    #[must_use]
    pub fn and(self, other: &Backlog) -> Backlog {
        Backlog {
            pending: self.pending + other.pending,
            oldest_ms: self.oldest_ms.max(other.oldest_ms),
            latency_ms: self.latency_ms.max(other.latency_ms),
            is_copying: self.is_copying || other.is_copying,
            trouble: self.trouble.or_else(|| other.trouble.clone()),
        }
    }
}

impl Progress {
    fn of<T>(&self, peer: MemberId, with: impl FnOnce(&mut Sent) -> T) -> T {
        with(
            self.0
                .lock()
                .expect("no holder panics")
                .entry(peer)
                .or_default(),
        )
    }

    /// What each peer lacks of a partition.
    #[must_use]
    pub fn backlogs(&self, partition: &Partition, now_ms: u64) -> BTreeMap<MemberId, Backlog> {
        let sharing = partition.sharing();
        let backlogs = sharing.peers.iter().map(|(member, peer)| {
            let sent = self.of(*member, |sent| sent.clone());
            let from = sent.upto.max(peer.sent);
            let (oldest, trouble) = match partition.queued(from, 1) {
                Ok(mut page) => (page.pop(), sent.trouble),
                Err(error) => (None, Some(error.to_string())),
            };
            let backlog = Backlog {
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

/// The way from one partition to one peer.
pub(crate) struct Sender<'a, L> {
    pub(crate) leader: &'a L,
    pub(crate) to: MemberId,
    pub(crate) progress: &'a Progress,
}

impl<L: Leader> Sender<'_, L> {
    /// Sends for as long as the peer is one.
    pub(crate) async fn run(self) -> Result<(), Trouble> {
        self.progress.of(self.to, |sent| sent.trouble = None);
        tokio::try_join!(biased; self.send_queue(), self.send_copy()).map(drop)
    }

    async fn send_queue(&self) -> Result<(), Trouble> {
        let leader = self.leader;
        let mut note_at = Instant::now();
        while let Some(peer) = leader.partition().sharing().peers.remove(&self.to) {
            let from = self.progress.of(self.to, |sent| sent.upto).max(peer.sent);
            let more = until(leader, |partition| Ok(partition.sharing().next > from));
            if from == peer.sent {
                more.await?;
            } else if Instant::now() >= note_at || timeout_at(note_at, more).await.is_err() {
                carry_out(leader, ShareEffect::Sent(self.to, from)).await?;
                note_at = Instant::now() + NOTE_EVERY;
                continue;
            }
            let page = leader.partition().queued(from, usize::MAX)?;
            let oldest_ms = page
                .first()
                .ok_or_else(|| Trouble::unavailable("another leader has sent the queue"))?
                .at_ms;
            let upto = Sequence(from.0 + page.len() as u64);
            stream::iter(batches(page, self.to))
                .for_each_concurrent(BATCHES_AT_ONCE, |batch| self.hand_over(batch))
                .await;
            self.progress.of(self.to, |sent| {
                (sent.upto, sent.latency_ms) = (upto, leader.now_ms().saturating_sub(oldest_ms))
            });
        }
        Ok(())
    }

    async fn send_copy(&self) -> Result<(), Trouble> {
        loop {
            let mut sharing = self.leader.partition().sharing();
            let Some(span) = sharing.peers.remove(&self.to).and_then(|peer| peer.copy) else {
                return Ok(());
            };
            let page = self.leader.partition().versions(&span)?;
            self.hand_over(page.found).await;
            carry_out(
                self.leader,
                ShareEffect::Copied {
                    to: self.to,
                    revision: sharing.revision,
                    rest: page.rest,
                },
            )
            .await?;
        }
    }

    /// Asks until the peer has all of the versions, for as long as a cut lasts.
    async fn hand_over(&self, versions: Vec<Version>) {
        let mut ask = Ask::Take(versions);
        let mut pause = PAUSE_MIN;
        loop {
            let reply = self.leader.ask(self.to, &ask).await;
            self.progress.of(self.to, |sent| {
                sent.trouble = reply.as_ref().err().map(Trouble::to_string)
            });
            if let (Ok(Reply::Left(left)), Ask::Take(versions)) = (reply, &mut ask) {
                if left.is_empty() {
                    return;
                }
                let left = BTreeSet::from_iter(left);
                versions.retain(|version| left.contains(&version.key));
            }
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}
