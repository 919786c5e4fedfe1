//! Handles host faults for a member: a disk that was rolled back, or a failed health check.

use std::time::{Duration, Instant};

use quorate_control::StoredRecord;
use quorate_engines::LeaseDeadline;
use quorate_engines::sentinel::BUSY_MAX_MS;

use super::dead_or_busy::ANSWER_WAIT;
use crate::agent::marker_file::MemberMarkerFile;
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::in_sync_replicas::responsive;
use crate::decide::unhealthy_host_primary::{
    ReplicaHealthCounts, UnhealthyHostPrimaryAction, decide_withdrawal,
};
use crate::events;
use crate::model::{Cache, ReportedEngineState, Shard};

/// The time that a replica needs to catch up after it responds again, and its agent to report that.
const CATCH_UP: Duration = Duration::from_secs(5);

/// The longest that a host which has declared itself unhealthy keeps a cache server frozen. No failover waits longer for an
/// unresponsive server.
const FROZEN_MAX: Duration = Duration::from_millis(BUSY_MAX_MS as u64);
const POLL_EVERY: Duration = Duration::from_millis(100);

impl LocalMember {
    /// Marks data from before a disk rollback as incomplete, as after a crash without an append-only file.
    pub(super) async fn distrust_older_disk(
        &self,
        cache: &StoredRecord<Cache>,
    ) -> Result<(), ReconcileError> {
        let timeline = self.host.disk_timeline();
        let Some(older) =
            MemberMarkerFile::read(&self.root)?.filter(|marker| marker.disk_timeline != timeline)
        else {
            return Ok(());
        };
        let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
        let message =
            format!("The disk of {name} is older than it was: other nodes' data takes precedence");
        self.host.record_event(cache, &message).await?;
        Ok(MemberMarkerFile::new(older.incarnation, older.port)
            .on_disk(timeline)
            .write(&self.root)?)
    }

    /// Keeps the cache server down while its host has declared itself unhealthy, if the shard can fail over. True if the caller
    /// must take no other step for this cache node.
    ///
    /// Sentinels and clusters detect failures by pings, which an unhealthy host still answers.
    pub(super) async fn stays_down(&mut self, cache: &Cache, shard: &Shard) -> bool {
        let is_dispensable = cache.settings.automatic_failover && shard.members.len() > 1;
        if !(self.host.lease.is_withdrawn() && is_dispensable) {
            return false;
        }
        match self.withdrawal(shard).await {
            UnhealthyHostPrimaryAction::Keep => return true,
            UnhealthyHostPrimaryAction::Freeze if self.freeze_until_return().await => return true,
            UnhealthyHostPrimaryAction::Freeze | UnhealthyHostPrimaryAction::Kill => {}
        }
        if let Some(engine) = &self.engine {
            tracing::warn!(member = %self.id.folder(), "a cache engine is killed, as its node has withdrawn");
            engine.process().kill().await;
            self.drop_engine();
        }
        self.send_report(
            shard,
            ReportedEngineState::Down,
            Some(String::from("its host fails the health check")),
        );
        true
    }

    /// Decides whether a host that has declared itself unhealthy kills, freezes or keeps this cache server. Only a primary without
    /// an append-only file is spared.
    async fn withdrawal(&mut self, shard: &Shard) -> UnhealthyHostPrimaryAction {
        let in_memory = self
            .engine
            .as_ref()
            .filter(|engine| engine.durable.is_none());
        let Some(redis) = in_memory.and_then(|engine| engine.redis()) else {
            return UnhealthyHostPrimaryAction::Kill;
        };
        // An engine that does not answer may hang on its disk, and must make way for a failover.
        let Ok(Ok(info)) = tokio::time::timeout(ANSWER_WAIT, redis.client().info()).await else {
            return UnhealthyHostPrimaryAction::Kill;
        };
        if info.replica.is_some() {
            return UnhealthyHostPrimaryAction::Kill;
        }
        let withdrawal = decide_withdrawal(ReplicaHealthCounts {
            placed: shard.replicas().count(),
            connected: info.followers.len(),
            responsive: responsive(shard, &info.followers).len(),
        });
        if withdrawal == UnhealthyHostPrimaryAction::Keep {
            self.last_copy_at = Some(Instant::now());
        }
        if self.last_copy_at.is_some_and(|at| at.elapsed() < CATCH_UP) {
            return UnhealthyHostPrimaryAction::Keep;
        }
        withdrawal
    }

    /// Freezes the cache server's process, and thaws it when its host is healthy again. False if that takes longer than
    /// `FROZEN_MAX`.
    async fn freeze_until_return(&self) -> bool {
        let Some(engine) = &self.engine else {
            return false;
        };
        tracing::warn!(member = %self.id.folder(), "a cache engine is frozen, as its node has withdrawn");
        let began = Instant::now();
        while began.elapsed() < FROZEN_MAX {
            if !self.host.lease.is_withdrawn() {
                return engine.process().set_lease(None);
            }
            // Freeze the server by expiring its lease: its supervisor process then suspends it. The supervisor would kill it 5 s
            // after the deadline, so keep moving the deadline.
            engine
                .process()
                .set_lease(Some(LeaseDeadline::after(Duration::ZERO)));
            tokio::time::sleep(POLL_EVERY).await;
        }
        false
    }
}
