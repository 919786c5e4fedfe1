//! A member's part when its host is at fault: an older disk, or a failed health check.

use std::time::{Duration, Instant};

use quorate_control::Stored;

use super::silence::ANSWER_WAIT;
use crate::agent::driver::StepError;
use crate::agent::marker::Marker;
use crate::agent::member::Member;
use crate::decide::in_sync::responsive;
use crate::events;
use crate::model::{Cache, EngineState, Shard};

/// A replica that answers again needs this time to catch up, and its agent to report that.
const CATCH_UP: Duration = Duration::from_secs(5);

impl Member {
    /// Has data from before a rollback of the disk count as incomplete, as after a crash without an append-only file.
    pub(super) async fn distrust_older_disk(&self, cache: &Stored<Cache>) -> Result<(), StepError> {
        let timeline = self.host.disk_timeline();
        let Some(older) =
            Marker::read(&self.root)?.filter(|marker| marker.disk_timeline != timeline)
        else {
            return Ok(());
        };
        let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
        let message =
            format!("The disk of {name} is older than it was: other nodes' data takes precedence");
        self.host.record_event(cache, &message).await?;
        Ok(Marker::new(older.incarnation, older.port)
            .on_disk(timeline)
            .write(&self.root)?)
    }

    /// Keeps the engine down while its node is withdrawn, if its shard can do without it. True if the member takes no other step.
    ///
    /// Sentinels and clusters judge by pings, which such a host still answers.
    pub(super) async fn stays_down(&mut self, cache: &Cache, shard: &Shard) -> bool {
        let is_dispensable = cache.settings.automatic_failover && shard.members.len() > 1;
        if !(self.host.lease.is_withdrawn() && is_dispensable) {
            return false;
        }
        if self.has_last_copy(shard).await {
            return true;
        }
        if let Some(engine) = &self.engine {
            tracing::warn!(member = %self.id.folder(), "a cache engine is killed, as its node has withdrawn");
            engine.process().kill().await;
            self.drop_engine();
        }
        self.tell(
            shard,
            EngineState::Down,
            Some(String::from("its host fails the health check")),
        );
        true
    }

    /// Whether the engine leads without an append-only file, one replica is gone, and no other keeps up.
    async fn has_last_copy(&mut self, shard: &Shard) -> bool {
        let in_memory = self
            .engine
            .as_ref()
            .filter(|engine| engine.durable.is_none());
        let Some(redis) = in_memory.and_then(|engine| engine.redis()) else {
            return false;
        };
        // An engine that does not answer may hang on its disk, and must make way.
        let Ok(Ok(info)) = tokio::time::timeout(ANSWER_WAIT, redis.client().info()).await else {
            return false;
        };
        if info.replica.is_some() {
            return false;
        }
        if info.followers.len() < shard.replicas().count()
            && responsive(shard, &info.followers).is_empty()
        {
            self.last_copy_at = Some(Instant::now());
        }
        self.last_copy_at.is_some_and(|at| at.elapsed() < CATCH_UP)
    }
}
