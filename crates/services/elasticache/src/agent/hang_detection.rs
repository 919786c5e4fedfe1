//! Kills a server that has long been silent, where that loses nothing or the user has asked for its end.

use quorate_control::StoredRecord;
use quorate_engines::sentinel::BUSY_MAX_MS;

use crate::agent::member_state::{LocalMember, millis};
use crate::agent::reconcile_loop::ReconcileError;
use crate::events;
use crate::model::{
    Cache, CacheRunIntent, MemberLifecycleState, Shard, ShardMember as MemberRecord,
};

impl LocalMember {
    /// Call it when the server has not answered. A primary whose keys are only in its memory waits for a failover or a reboot.
    pub(super) async fn kill_if_hung(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        record: &MemberRecord,
    ) -> Result<(), ReconcileError> {
        let is_silent = |at| millis(at) > u64::from(BUSY_MAX_MS);
        let Some(engine) = self
            .engine
            .as_ref()
            .filter(|it| is_silent(it.answered.unwrap_or(it.since)))
        else {
            return Ok(());
        };
        let is_to_end = engine.started != record.restarts
            || record.state == MemberLifecycleState::Leaving
            || cache.record.desired
                == CacheRunIntent::Deleted {
                    final_snapshot: None,
                };
        let is_spare = shard.primary != Some(self.id.member) || engine.durable.is_some();
        let process = engine.process();
        if process.is_paused() || !(is_to_end || (is_spare && !process.vitals().await?.is_working))
        {
            return Ok(());
        }
        process.kill().await;
        self.drop_engine();
        let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
        let message = format!(
            "The engine of {name} did not answer for {} s, and was killed",
            BUSY_MAX_MS / 1_000
        );
        Ok(self.host.record_event(cache, &message).await?)
    }
}
