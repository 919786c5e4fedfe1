//! Sets how long a Sentinel waits for a silent primary, and whether it may then start an election.

use quorate_control::StoredRecord;
use quorate_engines::redis::RedisClient;
use quorate_engines::sentinel::{BUSY_MAX_MS, DEAD_AFTER_MS, DOWN_AFTER_MS, SentinelPrimaryStatus};

use super::monitor_reconciler::seen;
use crate::agent::dead_or_busy::ServerDeathEvidence;
use crate::agent::dependencies::SharedAgentContext;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::non_sentinel_failover::{ONLY_VOTES, may_start_election, quorum};
use crate::model::{Cache, Shard, ShardNumber};

impl SharedAgentContext {
    pub(super) async fn steer_election(
        &self,
        sentinel: &RedisClient,
        master: &SentinelPrimaryStatus,
        cache: &StoredRecord<Cache>,
        shard: ShardNumber,
    ) -> Result<(), ReconcileError> {
        let Some(shard) = cache.record.topology.shards.get(&shard) else {
            return Ok(());
        };
        let patience_ms = self
            .choose_down_after_ms(master, &cache.record, shard)
            .await?;
        let mut quorum = quorum(seen(master));
        if patience_ms == DOWN_AFTER_MS {
            let offsets = self
                .fence_replicas(&cache.record, shard, master.address)
                .await;
            if master.down_after_ms != patience_ms {
                self.await_ranking(cache, shard, &offsets).await?;
            }
            if !may_start_election(shard, &self.config.node.zone(), master.down_ms) {
                quorum = ONLY_VOTES;
            }
        }
        if master.quorum != quorum {
            sentinel.set_quorum(&master.name, quorum).await?;
        }
        if master.down_after_ms != patience_ms {
            sentinel.set_down_after(&master.name, patience_ms).await?;
        }
        Ok(())
    }

    /// Chooses a Sentinel's `down-after-milliseconds`: long for a primary that may only be busy, and short for one that is gone.
    async fn choose_down_after_ms(
        &self,
        master: &SentinelPrimaryStatus,
        cache: &Cache,
        shard: &Shard,
    ) -> Result<u32, ReconcileError> {
        if !master.is_silent && !master.down {
            return Ok(BUSY_MAX_MS);
        }
        let short_ms = match master.down_after_ms {
            BUSY_MAX_MS => match self.is_gone(shard, master.address).await? {
                Some(ServerDeathEvidence::Dead) => DEAD_AFTER_MS,
                Some(ServerDeathEvidence::Silent) => DOWN_AFTER_MS,
                None => return Ok(BUSY_MAX_MS),
            },
            // Keep a down-after timeout that is already short: probing a silent node again would delay noticing the election.
            already_short => already_short,
        };
        if master.failing_over
            || self
                .survey_replicas(cache, shard, master.address)
                .await?
                .allows_election
        {
            return Ok(short_ms);
        }
        tracing::warn!(cache = %master.name, "the failover waits for a silent member, which may have the last copy of a write");
        Ok(BUSY_MAX_MS)
    }
}
