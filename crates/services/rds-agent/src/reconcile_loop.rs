//! The reconcile loop of one member: reads the state, decides the next step and executes it, until the member is gone.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{
    CatalogError, DatabaseMemberReconcileOutcome, HeavyWorkKind, HeavyWorkTicket, QUEUED,
    ReconcilableMember, Txn,
};
use quorate_engines::{EngineError, StopMode};
use quorate_folders::EncryptionError;
use quorate_rds::decide::member::{
    MemberDataProvenance, MemberStep, MemberStepInputs, decide_member,
};
use quorate_rds::decide::status_transitions::may_forget_copies;
use quorate_rds::events::instance_event;
use quorate_rds::model::{
    EventCategory, InstanceStatus, MemberReport, ReportedMemberEngineState, reported_name,
};

use crate::assignment::MemberAssignment;
use crate::disposal_reasons::FRESH_COPY;
use crate::major_upgrade_task::MajorUpgradeTask;
use crate::member_state::LocalMember;

/// How long engines have to shut down cleanly when the node stops.
const NODE_STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Why a reconcile step failed. The step is retried.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// An operation on the engine, its folder or its tools failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The upstream server that this member is to be copied from does not answer.
    #[error("the source does not answer: {0}")]
    Source(EngineError),
    /// A catalog operation failed.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// The engine's configuration cannot be derived from the instance's requested settings.
    #[error("the configuration cannot be computed: {0}")]
    Configuration(String),
    /// No engine version on this host can run the data. The message includes the remedy.
    #[error("{0}")]
    Version(String),
    /// This host lacks a prerequisite for running the engine.
    #[error("{0}")]
    Host(String),
}

impl ReconcileError {
    /// The error's cause, using the engine's own message if there is one.
    #[must_use]
    pub fn reason(&self) -> String {
        match self {
            ReconcileError::Engine(error) => error.reason(),
            other => other.to_string(),
        }
    }
}

impl From<EncryptionError> for ReconcileError {
    fn from(error: EncryptionError) -> ReconcileError {
        match error {
            EncryptionError::Catalog(error) => error.into(),
            EncryptionError::Folder(error) => error.into(),
        }
    }
}

impl ReconcilableMember for LocalMember {
    type Error = ReconcileError;

    async fn poll(&mut self) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        // Take the member's permit for heavy work, so that an early return from this reconcile pass releases it.
        let mut turn = self.turn.take();
        self.encrypted_folder.unlock().await?;
        self.notice_exit();
        if self.engine.is_none() {
            // Finish swapping in a fresh copy of the data, if the node stopped in the middle of that.
            self.paths
                .take_fresh(&self.replaced(FRESH_COPY), &self.host.account)?;
            self.paths.discard_image()?;
            let grows = self
                .upgrading
                .as_ref()
                .is_some_and(MajorUpgradeTask::is_copy_incomplete);
            if !grows && self.paths.has_upgrade() {
                self.settle_upgrade().await?;
            }
        }
        let Some(mut assignment) = MemberAssignment::at(&self.host.catalog, &self.resource_id)?
        else {
            return self.leave_when_gone().await;
        };
        self.inputs = assignment.inputs();
        self.resolve_cross_region_source(&mut assignment).await?;
        self.keep_marker(&assignment).await?;
        let Some(facts) = self.facts(&assignment)? else {
            if !may_forget_copies(assignment.instance()) {
                self.kill_engine().await;
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            return self.leave_when_gone().await;
        };
        self.keep_folder(&assignment).await?;
        let step = decide_member(&facts);
        if !matches!(step, MemberStep::Supervise | MemberStep::Upgrade) {
            // The member no longer just runs or upgrades its engine, so cancel any major upgrade in progress.
            self.upgrading = None;
        }
        // Commits do not wait for a Multi-AZ DB cluster's asynchronous standby, so its read sessions may finish before it stops.
        let stops_reader = matches!(step, MemberStep::Realign(_))
            && assignment.instance().topology.second.as_ref() == Some(&self.host.config.node);
        if stops_reader && self.awaits_proxies(&assignment).await? {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        let work = permit_kind(&step, &facts).filter(|_| !self.starts.is_backing_off(&assignment));
        let is_admitted = self.host.turns.admits(&mut turn, work);
        self.turn = turn;
        if !is_admitted {
            self.report_state(ReportedMemberEngineState::Building, &facts, Some(QUEUED));
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        // Log a reconcile step only when it differs from the previous one.
        let is_news = self.last_step.as_ref() != Some(&step);
        if is_news && !matches!(step, MemberStep::Supervise | MemberStep::Wait(_)) {
            tracing::info!(instance = %assignment.id(), ?step, epoch = %facts.own.epoch, "member");
        }
        self.last_step = Some(step.clone());
        let progress = self.perform(&assignment, &facts, step).await?;
        // An engine that crashes at each promotion starts well in between.
        if !facts.leads || !matches!(facts.copy, MemberDataProvenance::Followed(_)) {
            self.setback = None;
        }
        if stops_reader {
            self.release_proxies(&assignment).await?;
        }
        match progress {
            DatabaseMemberReconcileOutcome::Steady => Ok(self.pace(&assignment, &facts)),
            progress => Ok(progress),
        }
    }

    fn inputs(&self) -> Vec<String> {
        self.inputs.clone()
    }

    async fn woken(&mut self, after_failure: bool) {
        // After a failure, do not wake on lease renewals: they are too frequent for retries.

        let may_hang_on_lease = !after_failure && self.engine.is_none();
        let exited = async {
            match &self.engine {
                Some(engine) => drop(engine.server.process().exited().await),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.lease.changed(), if may_hang_on_lease => {}
            () = exited => {}
            () = self.host.lease.polling().alerted(), if self.sync.waits_for.is_some() => {}
            () = HeavyWorkTicket::wait_for_grant(self.turn.as_ref()) => {}
            () = HeavyWorkTicket::wait_for_grant(self.snapshot_turn.as_ref()) => {}
            () = self.grown.notified() => {}
        }
    }

    async fn failed(&mut self, error: ReconcileError) {
        tracing::warn!(resource = %self.resource_id, %error, "a step failed and will be retried");
        self.storage_full |= matches!(error, ReconcileError::Engine(EngineError::NoSpace { .. }));
        self.turn = None;
        report_trouble(self, &error);
        self.note_failure(&error).await;
        if let Err(error) = self.note_step_failure(&error).await {
            tracing::warn!(resource = %self.resource_id, %error, "a lasting failure was not recorded");
        }
    }

    /// Stops the engine when the node shuts down. A primary writes a shutdown checkpoint; a follower just exits.
    async fn end(mut self) {
        let Some(engine) = &self.engine else { return };
        let stopped = engine.server.stop(StopMode::Fast, NODE_STOP_TIMEOUT).await;
        if stopped.is_err() {
            engine.server.process().kill().await;
        }
        self.drop_engine();
        self.record_last_checkpoint().await;
    }
}

impl LocalMember {
    /// Chooses the polling pace of a member that is in its desired state.
    fn pace(
        &self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> DatabaseMemberReconcileOutcome {
        let instance = assignment.instance();
        let is_alert = self
            .host
            .lease
            .polling()
            .is_alert(|node| instance.topology.members.contains_key(node));
        if is_alert && self.sync.waits_for.is_some() {
            return DatabaseMemberReconcileOutcome::Waiting;
        }
        let is_protected =
            !assignment.wants_standby() || (facts.in_sync && (!facts.leads || self.sync.is_well));
        // Poll often if the engine's clients may wait for the next poll. Creating a logical slot does, as does creating a user
        // under IAM authentication.
        let records_slots = self
            .engine
            .as_ref()
            .is_some_and(|engine| engine.slot_recorder.is_logical());
        if instance.status == InstanceStatus::Available
            && is_protected
            && !records_slots
            && !instance.settings.iam_authentication
            && self.taking.is_none()
            && !facts.is_replica
            && self.data.has_ample_space()
        {
            DatabaseMemberReconcileOutcome::Idle
        } else {
            DatabaseMemberReconcileOutcome::Steady
        }
    }

    /// Reconciles the folder's encryption and certificates with the catalog.
    async fn keep_folder(&mut self, assignment: &MemberAssignment) -> Result<(), ReconcileError> {
        let host = &self.host;
        if assignment.instance().settings.storage_encrypted {
            let event = |text: &str| {
                let (id, event) = instance_event(
                    UnixMillis::now(),
                    &host.config.owner,
                    assignment.id(),
                    text,
                    EventCategory::Notification,
                );
                Txn::new().put(&id, &event)
            };
            let name = format!(
                "{} in {}",
                reported_name(assignment.id()),
                host.config.node.zone()
            );
            self.encrypted_folder.keep(&name, event).await?;
        }
        let server = host.server_of(&self.resource_id);
        self.certificates
            .keep(host, &self.paths, &self.resource_id, server.as_deref())
            .await;
        Ok(())
    }
}

/// The kind of permit that a step needs from the node's queue for heavy work, if any.
fn permit_kind(step: &MemberStep, facts: &MemberStepInputs) -> Option<HeavyWorkKind> {
    match step {
        // An in-sync standby skips the queue for heavy work: commits wait for it, and its primary drops it if it is late.
        MemberStep::StartFollower(_) if facts.leads || facts.in_sync => None,
        MemberStep::StartLeader | MemberStep::StartFollower(_)
            if facts.ever_served && (facts.leads || facts.is_replica) =>
        {
            Some(HeavyWorkKind::Recovery)
        }
        MemberStep::Initialize
        | MemberStep::StartLeader
        | MemberStep::Copy(_)
        | MemberStep::Realign(_)
        | MemberStep::StartFollower(_) => Some(HeavyWorkKind::Build),
        _ => None,
    }
}

fn report_trouble(member: &mut LocalMember, e: &ReconcileError) {
    let engine = if member.engine.is_some() {
        member.report.engine
    } else {
        ReportedMemberEngineState::Down
    };
    let report = MemberReport {
        engine,
        storage_full: member.storage_full,
        detail: Some(e.reason()),
        ..member.report.clone()
    };
    member.send_report(report);
}
