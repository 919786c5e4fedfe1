//! A PostgreSQL standby or read replica: its base backup, its WAL stream, and its promotion.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::{EngineError, MemberRole, StopMode, WalPosition};
use quorate_integrity::CheckpointLossCheckDepth;
use quorate_postgres::{
    RewindOutcome, RunningPostgres, SlotTakeover, StandbySlotWalRetention, scan_wal,
};
use quorate_rds::decide::follower_recopy::{
    RecopyDecision, RecopyInputs, RecopyState, decide_stream,
};
use quorate_rds::decide::member::{MemberStepInputs, UpstreamPrimary};
use quorate_rds::model::{
    InstanceMemberLifecycle, MemberReport, PrimaryOrStandby, ReportedMemberEngineState,
    TakeoverReadiness,
};
use tokio::net::TcpStream;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::postgres::RecopyBackoff;
use crate::postgres::logical_slots::restore_logical_slots;
use crate::postgres::primary::keep_slots;
use crate::primary_log_loss_check::read_log;
use crate::reconcile_loop::ReconcileError;
use crate::sync_replication::SyncStandbyTracker;

impl LocalMember {
    /// One supervision pass of a PostgreSQL standby or replica: reconciles its upstream and parameters, and reports its lag.
    pub(super) async fn supervise_postgres_follower(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        server: &Arc<RunningPostgres>,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.note_address(assignment, server.config().await.listen)
            .await?;
        let lag = server.follower_lag().await?;
        let streaming = lag.is_some_and(|lag| lag.streaming);
        self.watch_data(assignment).await;
        self.storage_full = self.follower_lacks_space(facts);
        self.send_report(MemberReport {
            engine: ReportedMemberEngineState::Following,
            epoch: facts.own.epoch,
            streaming,
            lag_bytes: lag.map(|lag| lag.bytes),
            lag_ms: lag.and_then(|lag| lag.ms),
            storage_full: self.storage_full,
            detail: self
                .tries
                .trouble
                .clone()
                .or(self.starts.withheld.trouble())
                .or_else(|| Some(lag?.wait?.to_string())),
            data: self.data_report(),
            takeover: TakeoverReadiness::default(),
        });
        if let Some(upstream) = &facts.upstream
            && self.keep_upstream(assignment, server, upstream).await?
        {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if lag.is_some_and(|lag| lag.paused) && self.has_lower_limits(assignment, server).await? {
            if self.awaits_proxies(assignment).await? {
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            tracing::info!(instance = %assignment.id(), "the primary has higher limits than its follower: the follower restarts");
            self.restart(None).await?;
            self.release_proxies(assignment).await?;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.set_state(assignment, InstanceMemberLifecycle::Running, None)
            .await?;
        let is_replica = assignment
            .instance()
            .topology
            .role_of(&self.host.config.node)
            == Some(PrimaryOrStandby::Primary);
        if is_replica {
            self.note_pause(assignment, lag.is_some_and(|lag| lag.paused))
                .await?;
            if self.keep_replica(assignment, server).await? {
                return Ok(DatabaseMemberReconcileOutcome::Done);
            }
            keep_slots(&*server.admin().await?, &self.wanted_slots(assignment)).await?;
            self.keep_archiving(assignment)?;
            self.reconcile_checksums(assignment)?;
            self.keep_snapshots(assignment).await?;
            if assignment.instance().upgrade.is_some() && !self.is_snapshot_running()? {
                // The replica's source stops for the upgrade, and then runs another major version.
                return self.upgrade_replica(assignment).await;
            }
        } else {
            self.retain_for_logical_slots(assignment, server).await;
            if self.keep_standby_parameters(assignment, server).await? {
                return Ok(DatabaseMemberReconcileOutcome::Done);
            }
        }
        // Count delayed or paused replay as streaming: PostgreSQL requests a new WAL stream only after it has replayed the WAL that it has.
        let is_held_back = lag.is_some_and(|lag| lag.wait.is_some() || lag.paused);
        self.watch_stream(assignment, facts, streaming || is_held_back)
            .await
    }

    /// Points the follower at its upstream's current address. Returns true if the address changed.
    async fn keep_upstream(
        &mut self,
        assignment: &MemberAssignment,
        server: &Arc<RunningPostgres>,
        facts: &UpstreamPrimary,
    ) -> Result<bool, ReconcileError> {
        let wanted = self.upstream(assignment.instance(), facts);
        let mut config = server.config().await;
        if config.upstream.as_ref() == Some(&wanted) {
            return Ok(false);
        }
        config.upstream = Some(wanted);
        server.reload(config).await?;
        Ok(true)
    }

    /// Whether replay is blocked because the primary has a higher limit, such as `max_connections`. A restart raises the limit to
    /// match.
    pub(super) async fn has_lower_limits(
        &self,
        assignment: &MemberAssignment,
        server: &RunningPostgres,
    ) -> Result<bool, ReconcileError> {
        let floors = self.tools(assignment)?.controldata().await?.floors;
        Ok(server.falls_short(&floors).await?)
    }

    /// Reconciles a read replica: opens its endpoint, applies its parameters, and reboots it on request.
    async fn keep_replica(
        &mut self,
        assignment: &MemberAssignment,
        server: &Arc<RunningPostgres>,
    ) -> Result<bool, ReconcileError> {
        let done = self.open_replica(assignment).await? || self.keep_version(assignment).await?;
        Ok(done || self.keep_parameters(assignment, server).await?)
    }

    /// Applies static parameters to a standby once its primary runs with them.
    async fn keep_standby_parameters(
        &mut self,
        assignment: &MemberAssignment,
        server: &Arc<RunningPostgres>,
    ) -> Result<bool, ReconcileError> {
        let digest = self.reload_parameters(assignment, server).await?;
        let applied = &assignment.instance().parameters_applied;
        let primary_runs_with_them = applied.digest == digest && !applied.pending_reboot;
        if primary_runs_with_them && server.settings_taken().await?.pending_restart {
            self.restart(None).await?;
            return Ok(true);
        }
        Ok(false)
    }

    /// Starts a fresh base backup for a standby or replica that gets no WAL stream. Its current data and server stay in use
    /// meanwhile.
    pub(crate) async fn watch_stream(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        streaming: bool,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let upstream = facts.upstream.as_ref();
        let now = Instant::now();
        let (streams, silent_for) = self.stream.poll(streaming, upstream.is_some(), now);
        if streams || upstream.is_none() {
            self.tries = RecopyBackoff::default();
        }
        let fresh = match self.fresh_copy(upstream.map(|u| &u.lineage)).await {
            Ok(fresh) => fresh,
            Err(e) => {
                self.note_no_copy(assignment, &e.into());
                RecopyState::None
            }
        };
        let step = decide_stream(RecopyInputs {
            streams,
            has_upstream: upstream.is_some(),
            silent_for,
            fresh,
        });
        let is_kept = step == RecopyDecision::Copy && assignment.may_hold_own_data(facts);
        if facts.is_replica {
            let why = "The read replica gets no more log from its source. It is delayed, so it is not copied afresh. Set its delay to 0";
            self.note_broken(assignment, is_kept.then(|| why.to_owned()))
                .await?;
        }
        match (step, upstream) {
            (RecopyDecision::Copy, Some(upstream)) if !is_kept && !self.tries.is_backing_off() => {
                tracing::warn!(instance = %assignment.id(), "the follower receives no stream: a fresh copy is made beside the current one");
                let version = &assignment.instance().settings.engine_version;
                if let Err(e) = self.begin_fresh(assignment, upstream, version) {
                    self.note_no_copy(assignment, &e);
                }
            }
            (RecopyDecision::Discard, _) => self.discard_fresh()?,
            (RecopyDecision::Take, _) => {
                self.take_fresh(assignment).await?;
                return Ok(DatabaseMemberReconcileOutcome::Done);
            }
            _ => {}
        }
        Ok(if streams || upstream.is_none() {
            DatabaseMemberReconcileOutcome::Steady
        } else {
            DatabaseMemberReconcileOutcome::Waiting
        })
    }

    /// Records that a new base backup for this follower failed. The engine keeps serving its existing data.
    pub(super) fn note_no_copy(&mut self, assignment: &MemberAssignment, error: &ReconcileError) {
        tracing::warn!(instance = %assignment.id(), %error, "a fresh copy could not be made");
        self.suspect_source(assignment, error);
        self.tries.failed(error);
    }

    /// Copies the upstream's data while no engine runs, and switches to the copy once it is complete.
    pub(crate) async fn copy_from(
        &mut self,
        assignment: &MemberAssignment,
        from: &UpstreamPrimary,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.report_building(assignment).await?;
        let fresh = match self.fresh_copy(Some(&from.lineage)).await {
            // An unreachable source is no failure of this instance: the copy is retried when the source is back.
            Err(error) if !accepts_connections(from.address).await => {
                return Err(ReconcileError::Source(error));
            }
            fresh => fresh?,
        };
        match fresh {
            RecopyState::None => {
                let version = &assignment.instance().settings.engine_version;
                self.begin_fresh(assignment, from, version)?;
            }
            RecopyState::Growing => {}
            RecopyState::Whole => {
                self.take_fresh(assignment).await?;
                return Ok(DatabaseMemberReconcileOutcome::Done);
            }
        }
        Ok(DatabaseMemberReconcileOutcome::Waiting)
    }

    pub(crate) async fn rewind_to(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        to: &UpstreamPrimary,
    ) -> Result<(), ReconcileError> {
        self.report_state(ReportedMemberEngineState::Building, facts, None);
        self.end_engine(StopMode::Fast).await;
        self.set_state(assignment, InstanceMemberLifecycle::Building, None)
            .await?;
        self.prepare_folder()?;
        let upstream = self.upstream(assignment.instance(), to);
        let listen = self.listen_address(None)?;
        let config = self.configuration(
            assignment.instance(),
            &assignment.wanted()?,
            listen,
            Some(upstream.clone()),
            None,
        );
        let undone = self.replaced(format!(
            "a rewind to epoch {} undid this end of its log",
            to.lineage.epoch
        ));
        let outcome = self
            .tools(assignment)?
            .rewind(&upstream, &config, &undone)
            .await?;
        tracing::info!(instance = %assignment.id(), ?outcome, "realigned");
        match outcome {
            RewindOutcome::Rewound | RewindOutcome::NotNeeded => {
                self.mark(assignment, &to.lineage, MemberRole::Standby)?;
            }
            RewindOutcome::Impossible(why) => {
                // The data folder stays marked as half rewound after the failed `pg_rewind`, so a fresh base backup will be taken
                // beside it.
                tracing::warn!(instance = %assignment.id(), why, "a copy cannot be rewound");
            }
        }
        Ok(())
    }

    /// How far the server has received, if damage keeps it from replaying that. A promotion would end its log at the damage.
    async fn unreplayable(
        &self,
        assignment: &MemberAssignment,
        server: &RunningPostgres,
    ) -> Result<Option<WalPosition>, ReconcileError> {
        let wal = server.flushed_wal().await?;
        let waiting = wal
            .replayed
            .zip(wal.flushed)
            .filter(|(replayed, flushed)| replayed < flushed);
        let Some((replayed, flushed)) = waiting else {
            return Ok(None);
        };
        let scan = async {
            let control = self.tools(assignment)?.controldata().await?;
            let data = self.paths.data();
            read_log(move || scan_wal(&data, &control, replayed)).await
        };
        // The promotion waits for the replay anyway, which is most often done before the scan has begun.
        let replay = async {
            while server.flushed_wal().await?.replayed < Some(flushed) {
                tokio::time::sleep(REPLAY_POLL_EVERY).await;
            }
            Ok::<_, ReconcileError>(None)
        };
        let scan = tokio::select! {
            scan = scan => scan?,
            replayed = replay => replayed?,
        };
        let Some(scan) = scan.filter(|scan| scan.end < flushed.0) else {
            return Ok(None);
        };
        // The server may have replayed further meanwhile, and removed the files.
        let replayed = server.flushed_wal().await?.replayed;
        Ok(replayed
            .is_some_and(|at| at.0 <= scan.end)
            .then_some(flushed))
    }

    pub(super) async fn promote_postgres(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        server: &RunningPostgres,
    ) -> Result<(), ReconcileError> {
        if self.end_replay_at_pause(assignment, server).await? {
            return Ok(());
        }
        let (unreplayable, lost) = tokio::join!(
            self.unreplayable(assignment, server),
            self.first_lost_file(assignment, CheckpointLossCheckDepth::Lengths)
        );
        if lost.is_some() && !facts.is_replica {
            // The check before the next start finds it again, and hands back to the former primary.
            self.kill_engine().await;
            return Ok(());
        }
        if let Some(flushed) = unreplayable? {
            // The check before the next start then mends the log, or hands back to the former primary.
            self.kill_engine().await;
            let recorded = self
                .paths
                .open_flushed()
                .and_then(|file| file.write(flushed.0));
            return Ok(recorded.map_err(EngineError::io("record the log's position"))?);
        }
        let Some(engine) = self.engine.as_mut() else {
            return Ok(());
        };
        engine.slot_retention = StandbySlotWalRetention::default();
        let slots = SlotTakeover::prepare(server).await;
        server.promote(PROMOTE_TIMEOUT).await?;
        restore_logical_slots(&self.host, assignment, server, slots).await?;
        engine.leads = true;
        if assignment.instance().has_only_followed() {
            // A recovery target may have cut off some of the WAL that it had received.
            self.restart_checks()?;
        }
        self.discard_fresh()?;
        self.sync = SyncStandbyTracker::default();
        // The SQL roles were replicated from the source, so none need creating.
        self.bootstrapped = true;
        Ok(self.mark(assignment, &facts.own, MemberRole::Primary)?)
    }
}

const REPLAY_POLL_EVERY: Duration = Duration::from_millis(2);

/// How long a promotion may take.
const PROMOTE_TIMEOUT: Duration = Duration::from_secs(600);

/// The timeout for connecting to an engine on another node.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a database server's address accepts a TCP connection.
async fn accepts_connections(address: SocketAddr) -> bool {
    let connected = tokio::time::timeout(ANSWER_TIMEOUT, TcpStream::connect(address)).await;
    matches!(connected, Ok(Ok(_)))
}
