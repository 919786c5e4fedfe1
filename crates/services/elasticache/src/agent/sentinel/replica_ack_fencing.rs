//! Keeps replicas from confirming the writes of a primary that the Sentinels are replacing.
//!
//! Sentinel promotes one replica, and turns the others to it a second later. A paused primary that resumes in between would get
//! `WAIT` confirmed by those others, and the writes would be lost. Each zone fences only its own replicas, so that one cut link
//! does not stop them all. A member's driver lifts the fence when the engine gets another role or primary.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_control::StoredRecord;
use quorate_engines::sentinel::SentinelReplicaStatus;

use crate::agent::dependencies::SharedAgentContext;
use crate::agent::reconcile_loop::ReconcileError;
use crate::model::{Cache, Shard};

/// How long a replica is paused so that it acknowledges no writes of a suspected primary. It outlasts a failover that began just
/// before the primary answered again.
const FENCED_FOR: Duration = Duration::from_secs(4);
/// The timeout for pausing a replica before a failover. A busy replica must not hold up the failover.
const ANSWER_WAIT: Duration = Duration::from_millis(500);
/// The timeout for the Sentinels to learn a paused replica's replication offset. Sentinels rank replicas by their last `INFO`,
/// which they request every second.
const RANKED_WITHIN: Duration = Duration::from_millis(1_200);
const POLL_EVERY: Duration = Duration::from_millis(50);

impl SharedAgentContext {
    /// Waits until the next check of whether the replicas paused for a failover can resume. While they are paused, a new primary
    /// has the only copy of some writes.
    pub(crate) async fn fence_poll_due(&self) {
        let is_fenced = |at: &Option<Instant>| at.is_some_and(|at| at.elapsed() < FENCED_FOR);
        drop(
            self.fenced_at
                .subscribe()
                .wait_for(is_fenced)
                .await
                .expect("the sender is in `self`"),
        );
        tokio::time::sleep(POLL_EVERY).await;
    }

    /// Pauses this zone's replicas of an unresponsive primary, or extends their pause, so that they acknowledge no more of its
    /// writes.
    ///
    /// Returns their replication offsets.
    pub(super) async fn fence_replicas(
        &self,
        cache: &Cache,
        shard: &Shard,
        primary: SocketAddr,
    ) -> BTreeMap<SocketAddr, u64> {
        let zone = self.config.node.zone();
        let addresses: Vec<_> = shard
            .members
            .values()
            .filter(|member| member.node.as_ref().is_some_and(|node| node.zone() == zone))
            .filter_map(|member| member.address.filter(|at| *at != primary))
            .collect();
        let mut offsets = BTreeMap::new();
        for replica in addresses {
            let fenced =
                tokio::time::timeout(ANSWER_WAIT, self.fence(cache, replica, primary)).await;
            match fenced {
                Ok(Ok(offset)) => offsets.extend(offset.map(|offset| (replica, offset))),
                _ => {
                    tracing::warn!(%replica, ?fenced, "a replica of a silent primary was not fenced")
                }
            }
        }
        offsets
    }

    /// Waits until the Sentinels outside the primary's zone know the final offsets of the replicas that were paused for a failover.
    /// Over a flapping link, one replica may just have acknowledged a write that an earlier-paused one lacks.
    pub(super) async fn await_ranking(
        &self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        offsets: &BTreeMap<SocketAddr, u64>,
    ) -> Result<(), ReconcileError> {
        let primary = shard
            .primary_member()
            .and_then(|member| member.node.as_ref());
        let sentinels = self.reach_sentinels(&cache.record, |node| {
            primary.is_none_or(|primary| primary.zone() != node.zone())
        })?;
        let is_current = |known: Vec<SentinelReplicaStatus>| {
            known.iter().all(|replica| {
                offsets
                    .get(&replica.address)
                    .is_none_or(|offset| replica.offset >= *offset)
            })
        };
        let ranked = async {
            for sentinel in &sentinels {
                while !sentinel
                    .watched_replicas(&cache.id)
                    .await
                    .is_ok_and(is_current)
                {
                    tokio::time::sleep(POLL_EVERY).await;
                }
            }
        };
        if tokio::time::timeout(RANKED_WITHIN, ranked).await.is_err() {
            tracing::warn!(cache = %cache.id, "a Sentinel has not confirmed the offset of a fenced replica");
        }
        Ok(())
    }

    async fn fence(
        &self,
        cache: &Cache,
        replica: SocketAddr,
        primary: SocketAddr,
    ) -> Result<Option<u64>, ReconcileError> {
        let client = self.peer_client(cache, replica)?;
        let link = client.info().await?.replica;
        // Pause the replica even if its replication link is down: it reconnects as soon as the primary resumes.
        if link.is_some_and(|link| link.primary == Some(primary)) {
            client.pause_writes(FENCED_FOR).await?;
            self.fenced_at.send_replace(Some(Instant::now()));
            return Ok(Some(client.info().await?.offset));
        }
        Ok(None)
    }
}
