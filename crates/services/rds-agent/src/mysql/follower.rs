//! A MySQL or MariaDB standby or read replica. It replicates its source's binlog by GTID, starting where its initial snapshot ends
//! (`mysql_seed`).

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::{EngineError, MemberMarker, MemberRole, StopMode};
use quorate_mysql::{
    FollowerSourceSettings, FollowerStatus, LOG_HOLE, ReplicaThreadError, RunningMysql,
    UNREPEATABLE, apply_received, apply_rest, differs_from_source, follow, follow_state,
    forget_delay, has_damaged_replication_files, keep_applying, keep_last_log, keep_logs,
    keep_own_accounts, reset_replication, resume_receiving, set_source, undo_unanswered,
};
use quorate_rds::decide::follower_recopy::STREAM_TIMEOUT;
use quorate_rds::decide::member::{MemberStepInputs, UpstreamPrimary};
use quorate_rds::model::{
    EventCategory, InstanceMemberLifecycle, MemberReport, QueuedInstanceOperation,
    ReportedMemberEngineState, TakeoverReadiness,
};
use quorate_rds::offerings::EngineProgram;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::primary_log_loss_check::read_log;
use crate::reconcile_loop::ReconcileError;
use crate::sync_replication::SyncStandbyTracker;

/// MariaDB's error code for a binlog position that the source does not have, or has purged.
const NOT_THERE: u32 = 1236;
/// How long a promotion waits for the follower to apply the binlog events that it has received.
const APPLY_TIMEOUT: Duration = Duration::from_secs(600);

impl LocalMember {
    /// Rejoins a former primary as a replica of the current one. Its unacknowledged transactions are rolled back at startup. If
    /// it has diverged beyond that, the primary refuses it (see `watch_mysql_stream`).
    pub(super) async fn rejoin_as_replica(
        &mut self,
        assignment: &MemberAssignment,
        to: &UpstreamPrimary,
    ) -> Result<(), ReconcileError> {
        self.end_engine(StopMode::Fast).await;
        let paths = self.mysql_paths()?;
        let undone = self.replaced(format!(
            "its return at epoch {} may cut this end of its log",
            to.lineage.epoch
        ));
        read_log(move || keep_last_log(&paths, &undone)).await?;
        if assignment.instance().program() == EngineProgram::Mysql
            && let Err(error) = undo_unanswered(&self.mysql_paths()?, to.address).await
        {
            // If the former primary does have transactions to roll back, its data is rebuilt later.
            tracing::warn!(instance = %assignment.id(), %error, "unacknowledged transactions could not be discarded: the server starts with its whole log");
        }
        match self.start_follower(assignment, Some(to.clone())).await {
            Err(ReconcileError::Engine(error @ EngineError::ExitedEarly { .. })) => {
                // Rebuild the former primary's data, because only row changes can be rolled back. That is safe: the current primary
                // has every acknowledged commit.
                tracing::warn!(instance = %assignment.id(), %error, "a copy cannot be resynchronized: it is rebuilt");
                Ok(self
                    .paths
                    .remove_data(&self.replaced("it could not follow the new primary"))?)
            }
            Ok(()) => Ok(self.mark(assignment, &to.lineage, MemberRole::Standby)?),
            Err(error) => Err(error),
        }
    }

    /// One supervision pass of a MySQL standby or replica: reconciles its source and parameters, and reports its lag.
    pub(super) async fn supervise_mysql_follower(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        server: &Arc<RunningMysql>,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.note_address(assignment, server.config().await.listen)
            .await?;
        let is_replica = facts.is_replica;
        if is_replica && self.keep_replica_duties(assignment, server).await? {
            return Ok(DatabaseMemberReconcileOutcome::Steady);
        }
        let state = keep_applying(server).await?;
        let is_paused = is_replica && self.keep_pause(assignment, server, state).await?;
        self.watch_data(assignment).await;
        self.storage_full = self.follower_lacks_space(facts);
        // Check for divergence after reading the state, so that a caught-up standby is never reported as ready unchecked.
        let renewal = self.reason_to_rebuild(assignment, server, is_replica);
        let renewal = renewal.await?;
        let failure = renewal
            .map(str::to_owned)
            .or(trouble(state).filter(|_| cannot_resume_stream(state)));
        let is_kept = is_replica
            && self
                .keeps_own_data(assignment, server, failure.as_deref())
                .await?;
        let differs = renewal.is_some();
        let mut takeover = self
            .watch_takeover(assignment, state.filter(|_| !is_replica))
            .await?;
        takeover.waits |= differs;
        if !is_replica {
            takeover.waits |= self.keep_mirror(assignment, server).await?;
        }
        let wait = match state {
            Some(state) if is_replica => state.wait(server).await?,
            _ => None,
        };
        let remedy = if is_kept { "" } else { "it is copied afresh: " };
        let detail = is_paused
            .then(|| String::from("it is paused until CALL mysql.rds_start_replication"))
            .or(renewal.map(|why| format!("{remedy}{why}")))
            .or(trouble(state))
            .or(self.starts.withheld.trouble())
            .or(wait.map(|wait| wait.to_string()));
        self.send_report(MemberReport {
            engine: ReportedMemberEngineState::Following,
            epoch: facts.own.epoch,
            streaming: state.is_some_and(|state| state.streaming),
            lag_bytes: None,
            lag_ms: state.and_then(lag_ms),
            storage_full: self.storage_full,
            takeover,
            detail,
            data: self.data_report(),
        });
        let source = self.keep_source(assignment, facts, server, is_paused);
        if source.await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if !is_replica
            && self
                .handle_stopped_applier(assignment, server, state)
                .await?
        {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.set_state(assignment, InstanceMemberLifecycle::Running, None)
            .await?;
        if !is_replica {
            self.apply_mysql_parameters(assignment, server).await?;
        } else if self.maintain_replica(assignment, server).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        keep_own_accounts(server, None).await?;
        // Retain the standby's unarchived binlogs: after a failover, archiving continues from them.
        keep_logs(server, self.log_needed_from(assignment)?).await?;
        if is_paused || is_kept {
            self.stream.started();
            return Ok(DatabaseMemberReconcileOutcome::Steady);
        }
        if let Some(upstream) = facts.upstream.as_ref().filter(|_| differs) {
            return self.seed(assignment, upstream).await;
        }
        self.keep_receiving(assignment, facts, server, state).await
    }

    /// Gives a read replica what only those have, and backs it up. Returns true while its engine may be paused for a snapshot.
    async fn keep_replica_duties(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<bool, ReconcileError> {
        server.allow_pausing().await?;
        if assignment.instance().may_be_delayed() {
            server
                .serve_as_read_replica(!self.data.reads_only())
                .await?;
        }
        self.keep_archiving(assignment)?;
        self.reconcile_checksums(assignment)?;
        self.keep_snapshots(assignment).await?;
        Ok(self.taking.is_some())
    }

    /// Keeps commits from relying on a standby whose applier has stopped. Returns true if that has given the copy up.
    async fn handle_stopped_applier(
        &self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
        state: Option<FollowerStatus>,
    ) -> Result<bool, ReconcileError> {
        let Some(error @ ReplicaThreadError::Applying(code)) =
            state.and_then(|state| state.trouble)
        else {
            return Ok(false);
        };
        if error.is_damaged_relay_log()
            && !assignment
                .instance()
                .topology
                .is_behind(&self.host.config.node)
        {
            self.give_up_copy(assignment, false, "its relay log cannot be read")
                .await?;
            return Ok(true);
        }
        // Stop its receiver: it then acknowledges nothing, and the primary continues without it.
        apply_received(server).await?;
        self.report_stopped_applier(assignment, code).await?;
        Ok(false)
    }

    /// Reconciles a read replica's version and settings with its record. Returns true if that ends this supervision pass.
    async fn maintain_replica(
        &mut self,
        assignment: &MemberAssignment,
        server: &Arc<RunningMysql>,
    ) -> Result<bool, ReconcileError> {
        if self.open_replica(assignment).await?
            || self.keep_version(assignment).await?
            || self.keep_upgrade(assignment, server.clone()).await?
            || self.keep_mysql_parameters(assignment, server).await?
        {
            return Ok(true);
        }
        self.keep_audit(assignment, server).await?;
        Ok(false)
    }

    /// The reason to rebuild a follower, if its data has diverged from its source's.
    async fn reason_to_rebuild(
        &self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
        is_replica: bool,
    ) -> Result<Option<&'static str>, ReconcileError> {
        if differs_from_source(server).await? {
            return Ok(Some(UNREPEATABLE));
        }
        if server.has_log_hole()? {
            return Ok(Some(LOG_HOLE));
        }
        let is_suspect = !is_replica && self.has_suspect_log(assignment)?;
        Ok(is_suspect.then_some("the log that it applied does not give the primary's data"))
    }

    /// Reconnects a follower that has no replication stream, or rebuilds it if reconnecting cannot help.
    async fn keep_receiving(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        server: &RunningMysql,
        state: Option<FollowerStatus>,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let streaming = state.is_some_and(|state| state.streaming);
        let trouble = state.and_then(|state| state.trouble);
        let is_hopeless = cannot_resume_stream(state);
        let has_upstream = facts.upstream.is_some();
        if !is_hopeless
            && !streaming
            && self.stream.poll(false, has_upstream, Instant::now()).1 >= STREAM_TIMEOUT
        {
            tracing::warn!(instance = %assignment.id(), ?state, "a follower has no stream, and connects again");
            match self
                .engine
                .as_mut()
                .filter(|_| trouble.is_none() && !facts.is_replica)
            {
                // A thread of a standby has ended without an error. On a replica, a user may have stopped it.
                Some(engine) => engine.follows = None,
                None => resume_receiving(server).await?,
            }
            self.stream.started();
        }
        self.watch_mysql_stream(assignment, facts, streaming, is_hopeless)
            .await
    }

    /// Estimates how soon a standby could take over, and notifies users when that becomes slow.
    async fn watch_takeover(
        &mut self,
        assignment: &MemberAssignment,
        state: Option<FollowerStatus>,
    ) -> Result<TakeoverReadiness, ReconcileError> {
        let Some(state) = state else {
            return Ok(TakeoverReadiness::default());
        };
        let is_ordered = matches!(
            assignment.instance().order,
            Some(QueuedInstanceOperation::RebootWithFailover | QueuedInstanceOperation::HandOver)
        );
        let behind_s = state.seconds.filter(|_| !state.caught_up);
        let takeover = self.backlog.poll(behind_s, is_ordered, Instant::now());
        if takeover.is_slow && !self.report.takeover.is_slow {
            let message = "The standby has all commits, but is far behind in applying them: a planned failover waits for it, and \
                           after a failure clients would. Large changes of tables without a primary key are the usual cause";
            assignment
                .emit_event(&self.host, message, EventCategory::Notification)
                .await?;
        }
        Ok(takeover)
    }

    /// Points the server at its source's current address, with its current delay. Returns true while that change is in progress.
    async fn keep_source(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        server: &RunningMysql,
        is_paused: bool,
    ) -> Result<bool, ReconcileError> {
        let Some(upstream) = &facts.upstream else {
            return Ok(false);
        };
        let own = &self.host.config.node.clone();
        let standby = assignment.instance().topology.standby();
        let copy = standby.and_then(|(node, _)| {
            assignment
                .instance()
                .copy_name(node)
                .filter(|_| node == own)
        });
        let mut source = match copy {
            Some(copy) => FollowerSourceSettings::of_standby(upstream.address, &copy),
            None => FollowerSourceSettings::new(upstream.address),
        };
        source.delay_s = self.keep_delay(assignment, server).await?;
        if assignment.instance().may_be_delayed() {
            source.own_ids = self.own_server_ids(assignment);
            source.may_have_gaps = assignment
                .source
                .as_ref()
                .is_some_and(|it| it.source.is_some());
        }
        if is_paused && self.keep_stop_point(assignment, server, &source).await? {
            return Ok(false);
        }
        let Some(engine) = self.engine.as_mut() else {
            return Ok(true);
        };
        if is_paused && engine.follows.is_none() {
            // Without a source, its user could not resume it.
            set_source(server, &source).await?;
            engine.follows = Some(source.clone());
        }
        if is_paused || engine.follows.as_ref() == Some(&source) {
            return Ok(false);
        }
        // Forget the source first, so that the replication stops below are not mistaken for a user's pause.
        engine.follows = None;
        // A delayed replica's relay log is not due yet.
        if source.delay_s > 0 || apply_received(server).await? {
            if assignment.instance().topology.is_promotable(own)
                && cannot_apply(follow_state(server).await?)
            {
                // Changing the source would discard events that the standby has acknowledged. Its primary must first stop relying
                // on it.
                return Ok(false);
            }
            match follow(server, &source).await {
                Ok(()) => engine.follows = Some(source),
                Err(error) if has_damaged_replication_files(&error) => {
                    let why = "its replication files cannot be read";
                    self.give_up_copy(assignment, facts.is_replica, why).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        self.stream.started();
        Ok(true)
    }

    /// Rebuilds a follower that cannot replicate from its current position. Its data stays until a new copy has arrived.
    pub(super) async fn watch_mysql_stream(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        streaming: bool,
        is_hopeless: bool,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let upstream = facts.upstream.as_ref();
        let (streams, silent_for) = self
            .stream
            .poll(streaming, upstream.is_some(), Instant::now());
        let Some(upstream) = upstream.filter(|_| !streams) else {
            return Ok(DatabaseMemberReconcileOutcome::Steady);
        };
        if is_hopeless
            && silent_for >= STREAM_TIMEOUT
            && !assignment
                .instance()
                .topology
                .is_promotable(&self.host.config.node)
        {
            return self.seed(assignment, upstream).await;
        }
        Ok(DatabaseMemberReconcileOutcome::Waiting)
    }

    /// Promotes a MySQL or MariaDB follower to primary, after it has applied all events that it received.
    pub(super) async fn promote_mysql(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        server: &RunningMysql,
    ) -> Result<(), ReconcileError> {
        // The last transactions of the source may have locked the administrator out.
        keep_own_accounts(server, None).await?;
        let was_standby =
            MemberMarker::read(&self.paths)?.is_some_and(|m| m.role == MemberRole::Standby);
        // A paused replica goes on from where it is: its relay log may have the mistake that the pause was to keep out.
        let is_replica = assignment.instance().has_only_followed();
        let is_paused = is_replica
            && self
                .keep_pause(assignment, server, follow_state(server).await?)
                .await?;
        if !is_paused {
            if let Some(engine) = self.engine.as_mut() {
                engine.follows = None;
            }
            apply_rest(server, APPLY_TIMEOUT).await?;
        }
        if is_replica {
            self.finish_run(assignment, server, APPLY_TIMEOUT).await?;
            forget_delay(server).await?;
        }
        if was_standby && !is_paused && cannot_apply(follow_state(server).await?) {
            // This standby lacks commits that were acknowledged to clients.
            let why = "it cannot apply what it has received: see its log";
            if assignment
                .instance()
                .topology
                .intact_predecessor()
                .is_some()
            {
                return self.give_up_copy(assignment, false, why).await;
            }
            return Err(ReconcileError::Host(why.to_owned()));
        }
        let mirror = self.complete_mirror(assignment, server).await;
        reset_replication(server).await?;
        if let Some(mirror) = mirror {
            return self.take_mirror_over(assignment, server, mirror).await;
        }
        server.make_writable().await?;
        self.await_first_measurement(assignment).await;
        self.keep_mysql_writes(assignment, server).await?;
        if let Some(engine) = self.engine.as_mut() {
            engine.leads = true;
            engine.follows = None;
        }
        self.sync = SyncStandbyTracker::default();
        // The SQL accounts were replicated from the source, so none need creating.
        self.bootstrapped = true;
        Ok(self.mark(assignment, &facts.own, MemberRole::Primary)?)
    }
}

/// Whether the follower has received events that it cannot apply.
fn cannot_apply(state: Option<FollowerStatus>) -> bool {
    let trouble = state.and_then(|state| state.trouble);
    matches!(trouble, Some(ReplicaThreadError::Applying(_)))
}

/// Whether connecting again cannot help the follower.
fn cannot_resume_stream(state: Option<FollowerStatus>) -> bool {
    matches!(
        state.and_then(|state| state.trouble),
        Some(ReplicaThreadError::Applying(_) | ReplicaThreadError::Receiving(NOT_THERE))
    )
}

fn lag_ms(state: FollowerStatus) -> Option<u64> {
    if state.streaming && state.caught_up {
        return Some(0);
    }
    state.seconds.map(|seconds| seconds * 1_000)
}

fn trouble(state: Option<FollowerStatus>) -> Option<String> {
    let trouble = state?.trouble?;
    Some(format!("it does not follow its source: error {trouble:?}"))
}
