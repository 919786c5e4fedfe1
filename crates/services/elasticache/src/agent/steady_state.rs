//! Supervises a healthy cache node: reconciles its settings, its ACL users and its catalog record, and reports its status.

use std::net::SocketAddr;
use std::time::Instant;

use quorate_control::{DatabaseMemberReconcileOutcome, StoredRecord};

use crate::agent::cluster_mode::ClusterRoleReconcileOutcome;
use crate::agent::engine::{CacheServerProcess, PRIORITY, RunningEngine, priority};
use crate::agent::marker_file::MemberMarkerFile;
use crate::agent::member_state::{LocalMember, millis};
use crate::agent::reconcile_loop::ReconcileError;
use crate::model::{
    Cache, CacheStatus, MemberLifecycleState, MemberReport, ReplicationLink, ReportedEngineState,
    Shard, ShardMember as MemberRecord,
};

impl LocalMember {
    /// Supervises a healthy engine: its settings, accounts, record and report.
    pub(crate) async fn supervise(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        record: &MemberRecord,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        if let Some(marker) = MemberMarkerFile::read(&self.root)? {
            let listen = SocketAddr::new(self.host.config.engine_ip, marker.port);
            let started = self.engine.as_ref().map_or(record.started, |e| e.started);
            let begins = self
                .engine
                .as_ref()
                .is_some_and(RunningEngine::awaits_full_sync);
            let noted = record.address == Some(listen)
                && (begins || record.state == MemberLifecycleState::Running)
                && record.started == started;
            if !noted {
                self.note_started(cache, listen, started).await?;
            }
        }
        self.note_running();
        self.release_held_data()?;
        self.reconcile_listeners(cache).await?;
        if let Some(engine) = self
            .engine
            .as_ref()
            .filter(|e| e.durable.is_some() && e.is_whole)
        {
            // Mark the data on disk as complete while the server is still running, because its append-only file survives a crash.
            self.note_end(true, engine.has_epoch)?;
        }
        let mut joins = false;
        if cache.record.settings.cluster_mode {
            if self.cluster.stalled.is_some() {
                // A pass ends at a failed move of slots, and a change of parameters may be what frees it.
                self.apply(cache, record).await?;
            }
            let reconciled = self.reconcile_cluster(cache, shard).await?;
            self.allow_votes(cache, shard).await?;
            self.keep_in_sync(cache, shard).await?;
            match reconciled {
                ClusterRoleReconcileOutcome::Busy => {
                    return Ok(DatabaseMemberReconcileOutcome::Done);
                }
                ClusterRoleReconcileOutcome::Joins => joins = true,
                ClusterRoleReconcileOutcome::Formed => {}
            }
        } else {
            self.note_lost_primary(cache);
            self.announce_priority().await?;
            self.hand_over(cache, shard).await?;
        }
        self.take_snapshot(cache, shard).await?;
        self.share_budget(&cache.record, shard)?;
        self.reconcile_memory(cache, shard).await?;
        let detail = self.apply(cache, record).await?;
        let state = match self.engine.as_ref().and_then(|e| e.info.as_ref()) {
            _ if joins => ReportedEngineState::Starting,
            Some(info) if info.replica.is_some() => ReportedEngineState::Following,
            _ => ReportedEngineState::Leading,
        };
        let (pending, settings) = (&cache.record.pending, &cache.record.settings);
        self.measured_for = Some(
            pending
                .node_type
                .as_ref()
                .unwrap_or(&settings.node_type)
                .clone(),
        );
        self.send_report(shard, state, detail);
        self.report_metrics(cache, shard).await;
        // Keep polling often in cluster mode and for a serverless cache. Only polling detects a Redis Cluster election, or a change
        // in memory use.
        let needs_polls =
            cache.record.settings.cluster_mode || cache.record.settings.is_serverless();
        let is_linked = self
            .last_report
            .as_ref()
            .is_some_and(|reported| reported.link.is_none_or(|link| link.up));
        let is_settled = cache.record.status == CacheStatus::Available
            && is_linked
            && shard.coordinated.is_none()
            && self.taking.is_none();
        Ok(if is_settled && !needs_polls {
            DatabaseMemberReconcileOutcome::Idle
        } else {
            DatabaseMemberReconcileOutcome::Steady
        })
    }

    fn note_lost_primary(&mut self, cache: &StoredRecord<Cache>) {
        let info = self.engine.as_ref().and_then(|e| e.info.as_ref());
        let replica = info.and_then(|info| info.replica.as_ref());
        // Also use the Sentinel's view of whether the primary is down. In a network partition, a replica reports its link as up
        // for a minute, which would delay the promotion of another replica.
        let down = self.host.primary_down(&cache.id);
        let lost = replica.is_some_and(|replica| {
            !replica.copying && (!replica.linked || (down.is_some() && down == replica.primary))
        });
        self.lost_since = lost.then(|| self.lost_since.unwrap_or_else(Instant::now));
    }

    /// Sets the server's `replica-priority`, which tells the Sentinels whether they may promote it.
    async fn announce_priority(&mut self) -> Result<(), ReconcileError> {
        if let Some(engine) = &mut self.engine
            && let CacheServerProcess::Redis(redis) = &engine.server
            && engine.promotable != engine.announced_promotable
        {
            let given = priority(engine.promotable);
            redis.set_config(PRIORITY, given).await?;
            engine.announced_promotable = engine.promotable;
        }
        Ok(())
    }

    /// Sends the cache node's status to the controller with the host's next lease renewal, or at once if it is urgent.
    pub(crate) fn send_report(
        &mut self,
        shard: &Shard,
        state: ReportedEngineState,
        detail: Option<String>,
    ) {
        let info = self.engine.as_ref().and_then(|engine| engine.info.as_ref());
        let report = MemberReport {
            engine: state,
            epoch: shard.epoch,
            started: self.engine.as_ref().map_or(0, |engine| engine.started),
            link: info
                .and_then(|info| info.replica.as_ref())
                .map(|replica| ReplicationLink {
                    up: replica.linked,
                    copying: replica.copying,
                    lag_bytes: None,
                }),
            offset: info.map_or(0, |info| info.offset),
            memory_bytes: info.map_or(0, |info| info.memory_bytes),
            measured_for: self.measured_for.clone(),
            primary_lost: self.lost_since.is_some(),
            primary_lost_ms: self.lost_since.map_or(0, millis),
            primary_dead: self.death_watch.primary_dead,
            uncovered: self.uncovered,
            is_whole: self.engine.as_ref().is_some_and(|engine| engine.is_whole),
            has_epoch: self.engine.as_ref().map_or(0, |engine| engine.has_epoch),
            detail,
        };
        let urgent = self.last_report.as_ref().is_none_or(|reported| {
            reported.engine != report.engine
                || reported.link.map(|l| l.up) != report.link.map(|l| l.up)
                || reported.started != report.started
                || reported.primary_lost != report.primary_lost
                || reported.primary_dead != report.primary_dead
                || reported.uncovered != report.uncovered
                || reported.measured_for != report.measured_for
        });
        let key = MemberReport::key(&self.id.resource_id, self.id.shard, self.id.member);
        let bytes = serde_json::to_vec(&report).expect("reports are plain data");
        self.host.lease.observe(&key, Some(bytes));
        if urgent {
            self.host.lease.renew_now();
        }
        self.last_report = Some(report);
    }
}
