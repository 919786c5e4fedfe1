//! The reconcile loop of one member: reads the state, decides the next step and executes it, until the member is gone.

use quorate_control::{
    DatabaseMemberReconcileOutcome, HeavyWorkKind, HeavyWorkTicket, QUEUED, ReconcilableMember,
};
use quorate_rds::clusters::model::ClusterStatus;
use quorate_rds::proxies::ProxyDrainCause;
use quorate_rds_agent::ReconcileError;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::EngineShutdownMode;
use crate::agent::member_state::LocalMemberState;
use crate::decide::member::{MemberStep, decide_member};

impl ReconcilableMember for LocalMemberState {
    type Error = ReconcileError;

    async fn poll(&mut self) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.asleep
            .take_if(|assignment| !assignment.is_current(&self.host.base.catalog));
        if self.asleep.is_some() {
            return Ok(DatabaseMemberReconcileOutcome::Asleep);
        }
        // Take the ticket for the node's heavy-work queue, so that an early return releases it.
        let mut turn = self.turn.take();
        self.notice_exit();
        let Some(assignment) =
            MemberCatalogSnapshot::at(&self.host.base.catalog, &self.resource_id)?
        else {
            return self.leave_when_gone().await;
        };
        if assignment.member().node.as_ref() != Some(&self.host.base.config.node) {
            return self.leave_when_gone().await;
        }
        self.inputs = assignment.inputs();
        self.keep_folder(&assignment).await?;
        self.notice_opened(&assignment);
        let facts = self.facts(&assignment);
        let step = decide_member(&facts);
        if step == MemberStep::Restart && assignment.member().order.is_some() {
            let reboot = ProxyDrainCause {
                reboot_of: Some(self.resource_id.clone()),
                ..ProxyDrainCause::of_members(assignment.cluster(), [assignment.member()])
            };
            if !reboot.request(&self.host.base.catalog).await? {
                self.inputs.push(ProxyDrainCause::inputs());
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
        }
        // Only initialization queues as heavy work. Starting a writer or its readers is part of a failover, and must not wait.
        let work = (step == MemberStep::Initialize).then_some(HeavyWorkKind::Build);
        if !self.host.base.turns.admits(&mut turn, work) {
            self.turn = turn;
            self.report_waiting(&assignment, QUEUED);
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        if !matches!(step, MemberStep::Supervise | MemberStep::Upgrade) {
            // The member no longer just runs or upgrades its engine, so cancel any major upgrade in progress.
            self.upgrading = None;
        }
        if !matches!(
            step,
            MemberStep::Supervise | MemberStep::Upgrade | MemberStep::Pause | MemberStep::Wait(_)
        ) {
            tracing::info!(member = %assignment.name(), ?step, epoch = %facts.epoch, "member of a cluster");
        }
        if step == MemberStep::Supervise
            && let Err(error) = self.keep_capacity(&assignment).await
        {
            tracing::warn!(member = %assignment.name(), %error, "a serverless member was not measured");
        }
        let progress = self.perform(&assignment, step).await?;
        if progress == DatabaseMemberReconcileOutcome::Steady {
            self.failing_since = None;
            let cluster = assignment.cluster();
            let needs_polls = cluster.scaling_of(assignment.member()).is_some()
                || cluster.followed().is_some()
                || cluster.settings.iam_authentication
                || self.succession.is_under_way();
            if cluster.status == ClusterStatus::Available && !needs_polls {
                return Ok(DatabaseMemberReconcileOutcome::Idle);
            }
        }
        self.asleep = (progress == DatabaseMemberReconcileOutcome::Asleep).then_some(assignment);
        Ok(progress)
    }

    fn inputs(&self) -> Vec<String> {
        self.inputs.clone()
    }

    async fn woken(&mut self, _after_failure: bool) {
        let server = self.server();
        let exited = async {
            match &server {
                Some(server) => drop(server.process().exited().await),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = self.mount_changed() => {}
            () = exited => {}
            () = HeavyWorkTicket::wait_for_grant(self.turn.as_ref()) => {}
            () = self.wakeup.notified() => {}
        }
    }

    async fn failed(&mut self, error: ReconcileError) {
        tracing::warn!(resource = %self.resource_id, %error, "a step failed and will be retried");
        self.report_trouble(error.to_string());
        self.note_failure(&error).await;
    }

    async fn end(mut self) {
        self.end_all(EngineShutdownMode::InOrder).await;
    }
}
