//! A lossless switchover: the Sentinels stop monitoring, the primary hands over, and the record is updated.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, StoredRecord};

use crate::agent::engine::RunningEngine;
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::events;
use crate::model::{Cache, NodeSentinelAddresses, PlannedSwitchover, Shard};

/// The timeout for the Sentinels to stop monitoring. There is no automatic failover meanwhile, so this phase must be bounded.
const RELEASE_MAX_MS: u64 = 10_000;
/// The timeout for a planned switchover, during which the primary pauses writes until its replica has caught up.
const HAND_OVER_MAX: Duration = Duration::from_secs(5);
const POLL_EVERY: Duration = Duration::from_millis(20);

impl LocalMember {
    /// Performs the switchover, if this member is the outgoing primary and every Sentinel has stopped monitoring it.
    pub(crate) async fn hand_over(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Result<(), ReconcileError> {
        let own = shard.primary == Some(self.id.member);
        let Some(coordinated) = shard.coordinated.as_ref().filter(|_| own) else {
            return Ok(());
        };
        let to = shard.members.get(&coordinated.to);
        let handed_over = match to.and_then(|member| member.address) {
            None => Err(String::from("that member has no engine")),
            Some(_)
                if cache.record.settings.automatic_failover
                    && !self.all_released(coordinated)? =>
            {
                let waited_ms = UnixMillis::now().millis_since(coordinated.since);
                if waited_ms <= RELEASE_MAX_MS {
                    return Ok(());
                }
                Err(String::from("a Sentinel did not release the primary"))
            }
            Some(to) => self.fail_over_to(to).await,
        };
        if let Err(why) = &handed_over {
            tracing::warn!(cache = %cache.id, %why, "the primary did not hand over");
        }
        self.end_coordination(cache, coordinated, handed_over).await
    }

    fn all_released(&self, coordinated: &PlannedSwitchover) -> Result<bool, CatalogError> {
        let sentinels = self.host.catalog.view().list::<NodeSentinelAddresses>()?;
        let mut nodes = sentinels.iter();
        Ok(nodes.all(|s| coordinated.released.iter().any(|n| n.as_str() == s.id)))
    }

    /// Makes the primary fail over to the replica `to`. That is complete once it replicates from `to` with the link up; before
    /// that, `to` may not be primary yet. An error says why the engine is still primary.
    async fn fail_over_to(&self, to: SocketAddr) -> Result<(), String> {
        let Some(redis) = self.engine.as_ref().and_then(RunningEngine::redis) else {
            return Err(String::from("the primary has no engine"));
        };
        let client = redis.client();
        let follows = async || {
            let info = client.info().await.map_err(|e| e.to_string())?;
            let replica = info.replica.filter(|r| r.primary == Some(to));
            Ok::<bool, String>(replica.is_some_and(|r| r.linked))
        };
        let until = Instant::now() + HAND_OVER_MAX * 2;
        let mut why = String::from("the replica did not become primary in time");
        let mut begun = false;
        while Instant::now() < until {
            match follows().await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(e) => why = e,
            }
            if !begun {
                // Errors are retried: the primary may not consider the replica online yet, although the replica reports its link as
                // up.
                match client.hand_over(to, HAND_OVER_MAX).await {
                    Ok(()) => begun = true,
                    Err(e) => why = e.to_string(),
                }
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        // Abort the failover to the replica. If the server has already given up, it returns an error. That is harmless, since the
        // replica has no clients yet.
        if let Err(e) = client.end_hand_over().await {
            tracing::debug!(error = %e, "the hand-over was no longer in progress");
        }
        match follows().await {
            Ok(true) => Ok(()),
            _ => Err(why),
        }
    }

    /// Records the switchover's result. An event reports a failure to the user who requested it.
    async fn end_coordination(
        &self,
        cache: &StoredRecord<Cache>,
        coordinated: &PlannedSwitchover,
        handed_over: Result<(), String>,
    ) -> Result<(), ReconcileError> {
        let number = self.id.shard;
        let old = self.id.member;
        let new = coordinated.to;
        let reported = match &handed_over {
            Ok(()) => coordinated
                .is_test
                .then(|| events::failover(&cache.id, &cache.record, number, old, new)),
            Err(why) if coordinated.is_test => {
                Some(format!("Test failover could not be carried out: {why}"))
            }
            Err(why) => Some(format!("Member {:03} did not become primary: {why}", new.0)),
        };
        let change = |cache: &mut Cache| {
            if let Some(shard) = cache.topology.shards.get_mut(&number) {
                shard.end_switchover(new, handed_over.is_ok());
            }
        };
        Ok(self.host.change(cache, reported.as_deref(), change).await?)
    }
}
