//! Kills a server that has long been silent, where that loses nothing or the user has asked for its end.

use quorate_control::Stored;
use quorate_engines::sentinel::BUSY_MAX_MS;

use crate::agent::driver::StepError;
use crate::agent::member::{Member, millis};
use crate::events;
use crate::model::{Cache, Desired, Member as MemberRecord, MemberState, Shard};

impl Member {
    /// Call it when the server has not answered. A primary whose keys are only in its memory waits for a failover or a reboot.
    pub(super) async fn kill_if_hung(
        &mut self,
        cache: &Stored<Cache>,
        shard: &Shard,
        record: &MemberRecord,
    ) -> Result<(), StepError> {
        let is_silent = |at| millis(at) > u64::from(BUSY_MAX_MS);
        let Some(engine) = self
            .engine
            .as_ref()
            .filter(|it| is_silent(it.answered.unwrap_or(it.since)))
        else {
            return Ok(());
        };
        let is_to_end = engine.started != record.restarts
            || record.state == MemberState::Leaving
            || cache.record.desired
                == Desired::Deleted {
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
