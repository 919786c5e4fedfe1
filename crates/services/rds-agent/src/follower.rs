//! Supervision of a standby or a read replica.

use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_rds::decide::member::MemberStepInputs;
use quorate_rds::decide::rolling_restart::{RollingRestartStep, decide_standby_renewal};
use quorate_rds::model::{
    EventCategory, Instance, QueuedInstanceOperation, ReportedMemberEngineState,
};
use quorate_rds::proxies::ProxyDrainCause;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// One supervision pass of a standby or replica: reconciles its upstream and parameters, and reports its lag.
    pub(crate) async fn supervise_follower(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        if let Some(progress) = self.restart_reader(assignment).await? {
            return Ok(progress);
        }
        if let Some(progress) = self.renew_standby(assignment, facts).await? {
            return Ok(progress);
        }
        match self.engine.as_ref().map(|engine| engine.server.clone()) {
            Some(server) => server.follow_round(self, assignment, facts).await,
            None => Ok(DatabaseMemberReconcileOutcome::Done),
        }
    }

    /// Whether proxies still have transactions on this reader of a Multi-AZ DB cluster. Asks them to finish.
    pub(crate) async fn awaits_proxies(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<bool, ReconcileError> {
        let Some(restart) = ProxyDrainCause::reader(assignment.instance(), &self.host.config.node)
            .filter(|_| self.engine.is_some())
        else {
            return Ok(false);
        };
        self.inputs.push(ProxyDrainCause::inputs());
        Ok(!restart.request(&self.host.catalog).await?)
    }

    /// Lets proxies use this reader again, once it accepts connections.
    pub(crate) async fn release_proxies(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        if let Some(restart) =
            ProxyDrainCause::reader(assignment.instance(), &self.host.config.node)
        {
            restart.finish(&self.host.catalog).await?;
        }
        Ok(())
    }

    /// Restarts a standby with a new instance class or minor version. None if there is nothing to do.
    async fn renew_standby(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<Option<DatabaseMemberReconcileOutcome>, ReconcileError> {
        let instance = assignment.instance();
        let Some(engine) = self
            .engine
            .as_ref()
            .filter(|_| !facts.is_replica && facts.upstream.is_some())
        else {
            return Ok(None);
        };
        let settings = &instance.settings;
        let is_outdated =
            engine.class != settings.class || engine.version.is_outdated(&settings.engine_version);
        let order = instance.order.as_ref();
        let node = &self.host.config.node;
        match decide_standby_renewal(&instance.topology, order, node, is_outdated) {
            RollingRestartStep::Keep => return Ok(None),
            RollingRestartStep::Restart => {
                if self.awaits_proxies(assignment).await? {
                    return Ok(Some(DatabaseMemberReconcileOutcome::Waiting));
                }
                self.report_state(ReportedMemberEngineState::Starting, facts, None);
                self.restart(None).await?;
                self.release_proxies(assignment).await?;
            }
            RollingRestartStep::HandOver => {
                assignment
                    .change(&self.host, None, |now| {
                        if now.order == instance.order && now.settings == *settings {
                            now.order = Some(QueuedInstanceOperation::HandOver);
                        }
                    })
                    .await?;
            }
        }
        Ok(Some(DatabaseMemberReconcileOutcome::Done))
    }

    /// Restarts a reader of a Multi-AZ DB cluster when a user has ordered it.
    async fn restart_reader(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<Option<DatabaseMemberReconcileOutcome>, ReconcileError> {
        let zone = Some(self.host.config.node.zone());
        let form = assignment.instance().cluster.as_ref();
        if form.is_none_or(|form| form.restart != zone) {
            return Ok(None);
        }
        if self.awaits_proxies(assignment).await? {
            return Ok(Some(DatabaseMemberReconcileOutcome::Waiting));
        }
        assignment
            .change(&self.host, None, |instance| {
                if let Some(form) = &mut instance.cluster {
                    form.restart = None;
                }
            })
            .await?;
        self.restart(None).await?;
        self.release_proxies(assignment).await?;
        Ok(Some(DatabaseMemberReconcileOutcome::Done))
    }

    /// Opens a read replica's endpoint; restarts its engine when a reboot was requested.
    pub(crate) async fn open_replica(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<bool, ReconcileError> {
        let instance = assignment.instance();
        let epoch = instance.topology.epoch;
        if !instance.topology.is_serving() || !instance.topology.is_followable() || self.rebooting {
            let digest = self
                .engine
                .as_ref()
                .map(|e| e.digest.clone())
                .unwrap_or_default();
            let rebooted = self.rebooting;
            let node = self.host.config.node.clone();
            assignment
                .change(&self.host, None, |instance| {
                    if !instance.topology.serve(&node, epoch) {
                        return;
                    }
                    instance.topology.become_followable(epoch);
                    if rebooted && instance.order == Some(QueuedInstanceOperation::Reboot) {
                        instance.order = None;
                    }
                    instance.parameters_applied = instance.parameters_applied.restarted(&digest);
                })
                .await?;
            self.rebooting = false;
            return Ok(true);
        }
        if instance.order == Some(QueuedInstanceOperation::Reboot) {
            self.restart(instance.order.as_ref()).await?;
            return Ok(true);
        }
        Ok(false)
    }

    /// Records why this read replica cannot follow its source and is not copied afresh, or that this is over.
    pub(crate) async fn note_broken(
        &self,
        assignment: &MemberAssignment,
        why: Option<String>,
    ) -> Result<(), ReconcileError> {
        let is_broken = why.is_some();
        if is_broken != assignment.instance().is_replication_broken {
            let message =
                why.map(|why| format!("{why}, promote it, or rebuild it by quorate copies"));
            let event = message.as_deref().map(|it| (it, EventCategory::Failure));
            let note = |instance: &mut Instance| instance.is_replication_broken = is_broken;
            assignment.change(&self.host, event, note).await?;
        }
        Ok(())
    }

    /// Records whether a user has paused this read replica.
    pub(crate) async fn note_pause(
        &self,
        assignment: &MemberAssignment,
        is_paused: bool,
    ) -> Result<(), ReconcileError> {
        if is_paused != assignment.instance().is_replication_paused {
            let note = |instance: &mut Instance| instance.is_replication_paused = is_paused;
            assignment.change(&self.host, None, note).await?;
        }
        Ok(())
    }
}
