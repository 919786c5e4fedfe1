//! The RDS agent's reconcile steps for one member of an instance, one function each. Each may be interrupted anywhere and retried.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_disposal::DisposalReason;
use quorate_engines::{EngineError, MemberRole, ScrubOrRebuildRequest, StopMode};
use quorate_postgres::UpstreamSettings;
use quorate_rds::decide::member::{
    MemberDataProvenance, MemberStep, MemberStepInputs, UpstreamPrimary,
};
use quorate_rds::decide::status_transitions::may_forget_copies;
use quorate_rds::model::{
    DesiredInstanceState, EventCategory, Instance, InstanceMemberLifecycle, MemberReport,
    QueuedInstanceOperation, ReportedMemberEngineState, TakeoverReadiness,
};

use crate::assignment::MemberAssignment;
use crate::engine_start::EngineStartOptions;
use crate::member_state::LocalMember;
use crate::planned_failover::{receive_rest, send_rest};
use crate::reconcile_loop::ReconcileError;
use crate::sync_replication::StandbyIncarnation;

/// The timeout for an engine's clean shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

impl LocalMember {
    /// Executes one reconcile step for this member.
    pub(crate) async fn perform(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        step: MemberStep,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        if self.pause_follower(assignment, facts, &step).await? {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        let is_kept = matches!(
            facts.copy,
            MemberDataProvenance::Led(_) | MemberDataProvenance::Followed(_)
        );
        let follows = facts.upstream.is_some() && facts.desired == DesiredInstanceState::Running;
        if follows
            && is_kept
            && !facts.behind
            && self.paths.is_asked_for(ScrubOrRebuildRequest::Rebuild)
        {
            self.begin_rebuild(assignment).await?;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if self.recovers_short(assignment, facts, &step).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        let engine = assignment.engine();
        match step {
            MemberStep::Stop => self.stop_engine(assignment, facts).await?,
            MemberStep::Remove => return self.remove(assignment, facts).await,
            MemberStep::Initialize => self.initialize(assignment, facts).await?,
            MemberStep::Copy(upstream) => {
                self.report_lost_copy(assignment).await?;
                self.refuse_bad_source(assignment).await?;
                let copied = engine.copy(self, assignment, &upstream).await;
                return copied.inspect_err(|error| self.suspect_source(assignment, error));
            }
            MemberStep::Turn(upstream) => {
                self.mark(assignment, &upstream.lineage, MemberRole::Standby)?;
            }
            MemberStep::Realign(upstream) => {
                engine.realign(self, assignment, facts, &upstream).await?
            }
            // A follower whose server fails to start may have diverged from its new source. It is rebuilt, like one that cannot
            // stream. A replica with data of its own waits for its user: a recovery target may be all that is wrong.
            MemberStep::StartFollower(Some(_))
                if self.starts.is_backing_off(assignment)
                    && !assignment.may_hold_own_data(facts) =>
            {
                return engine.watch_unstarted(self, assignment, facts).await;
            }
            MemberStep::StartLeader | MemberStep::StartFollower(_)
                if self.starts.is_backing_off(assignment) =>
            {
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            MemberStep::StartLeader => self.start_primary(assignment, facts).await?,
            MemberStep::StartFollower(upstream) => {
                self.is_loss_reported = false;
                self.start_follower(assignment, upstream).await?;
            }
            MemberStep::Upgrade => return self.go_on_upgrading(assignment, facts).await,
            MemberStep::Promote => self.promote(assignment, facts).await?,
            MemberStep::ReportDown => self.report_down(assignment, facts).await?,
            MemberStep::Supervise if facts.leads => {
                return self.supervise_primary(assignment).await;
            }
            MemberStep::Supervise => return self.supervise_follower(assignment, facts).await,
            MemberStep::Wait(why) => {
                self.note_stopped(assignment, facts).await?;
                self.report_state(ReportedMemberEngineState::Down, facts, Some(why));
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            MemberStep::Lost(_) if !facts.failed && !self.is_newest(assignment).await? => {}
            MemberStep::Lost(why) => {
                self.report_lost(assignment, facts, why).await?;
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            MemberStep::Resume => self.mark(assignment, &facts.own, MemberRole::Primary)?,
            MemberStep::Rebuild => drop(self.begin_incarnation(assignment).await?),
            MemberStep::Found => {
                self.set_state(assignment, InstanceMemberLifecycle::Building, None)
                    .await?
            }
        }
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    /// Marks this member as failed, because its copy cannot serve.
    async fn report_lost(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        why: &'static str,
    ) -> Result<(), ReconcileError> {
        self.report_state(ReportedMemberEngineState::Down, facts, Some(why));
        self.set_state(
            assignment,
            InstanceMemberLifecycle::Failed,
            Some((why, EventCategory::Failure)),
        )
        .await?;
        if facts.in_sync {
            self.report_down(assignment, facts).await?;
        }
        Ok(())
    }

    /// Whether a quorum read confirms this topology. On a node that has just started, the data on disk may be newer than its
    /// catalog view.
    async fn is_newest(&self, assignment: &MemberAssignment) -> Result<bool, ReconcileError> {
        let newest = self.host.catalog.read::<Instance>(assignment.id()).await?;
        let seen = &assignment.instance().topology;
        Ok(newest.is_some_and(|newest| newest.record.topology == *seen))
    }

    /// Removes this member's data once a quorum read confirms that no instance's record lists the member.
    pub(crate) async fn leave_when_gone(
        &mut self,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let instances = self.host.catalog.list::<Instance>().await?;
        let node = &self.host.config.node;
        let wanted = instances.iter().any(|i| {
            i.record.resource_id == self.resource_id && i.record.topology.members.contains_key(node)
        });
        if wanted {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.kill_engine().await;
        let mut instances = instances.iter().map(|stored| &stored.record);
        let instance = instances.find(|i| i.resource_id == self.resource_id);
        if instance.is_some_and(|instance| !may_forget_copies(instance)) {
            // Keep this former member's data until the standby that replaces it is fully built.
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        tracing::info!(resource = %self.resource_id, "this copy is no longer needed: it is retired");
        self.fresh = None;
        // A record that is missing does not show that the user has deleted it: the catalog may have gone back.
        self.paths
            .remove_all(&self.replaced("the catalog no longer placed it on this node"))?;
        self.host
            .lease
            .observe(&MemberReport::key(&self.resource_id), None);
        Ok(DatabaseMemberReconcileOutcome::Gone)
    }

    async fn stop_engine(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        if let Some(engine) = self.engine.as_ref().filter(|engine| engine.leads) {
            send_rest(assignment.instance(), &engine.server).await?;
        }
        // A replaced primary is stopped at once; one that is stopped on request shuts down cleanly.
        let mode = if facts.desired == DesiredInstanceState::Running {
            StopMode::Immediate
        } else {
            self.await_log_archived().await?;
            StopMode::Fast
        };
        self.end_engine(mode).await;
        if facts.desired == DesiredInstanceState::Stopped {
            self.record_last_checkpoint().await;
        }
        self.note_stopped(assignment, facts).await
    }

    async fn note_stopped(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        if facts.desired == DesiredInstanceState::Stopped && self.engine.is_none() {
            self.set_state(assignment, InstanceMemberLifecycle::Stopped, None)
                .await?;
        }
        Ok(())
    }

    /// Stops the engine, if there is one; kills it when it does not stop in time.
    pub(crate) async fn end_engine(&mut self, mode: StopMode) {
        if let Some(engine) = &self.engine
            && engine.server.stop(mode, STOP_TIMEOUT).await.is_err()
        {
            engine.server.process().kill().await;
        }
        self.drop_engine();
    }

    /// Kills the engine, if there is one, and waits for its end.
    pub(crate) async fn kill_engine(&mut self) {
        if let Some(engine) = &self.engine {
            engine.server.process().kill().await;
        }
        self.drop_engine();
    }

    async fn remove(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.fresh = None;
        if self
            .backup()?
            .is_some_and(|it| it.record.retained.is_some())
        {
            self.await_log_archived().await?;
        }
        self.kill_engine().await;
        if facts.desired != DesiredInstanceState::Deleted {
            self.paths.remove_data(&self.replaced_at_creation())?;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.paths.remove_all(&DisposalReason::UserAsked)?;
        let deleted = self.host.retired().delete_all_of(&self.owner());
        deleted.map_err(EngineError::io("remove the retired copies"))?;
        let node = self.host.config.node.clone();
        assignment
            .change(&self.host, None, |instance| {
                instance.topology.members.remove(&node);
            })
            .await?;
        self.host
            .lease
            .observe(&MemberReport::key(&self.resource_id), None);
        Ok(DatabaseMemberReconcileOutcome::Gone)
    }

    async fn initialize(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        self.report_state(ReportedMemberEngineState::Building, facts, None);
        self.set_state(assignment, InstanceMemberLifecycle::Building, None)
            .await?;
        self.prepare_folder()?;
        self.paths.remove_data(&self.replaced_at_creation())?;
        match &assignment.instance().restore {
            Some(restore) => self.restore_data_folder(assignment, restore).await?,
            None => assignment.engine().make_files(self, assignment).await?,
        }
        self.mark(assignment, &facts.own, MemberRole::Primary)?;
        Ok(())
    }

    /// Emits one event about a standby or replica that once ran and has lost its data.
    async fn report_lost_copy(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        let own = assignment
            .instance()
            .topology
            .members
            .get(&self.host.config.node);
        if !self.is_loss_reported
            && own.is_some_and(|it| {
                matches!(
                    it.state,
                    InstanceMemberLifecycle::Running | InstanceMemberLifecycle::Failed
                )
            })
        {
            assignment
                .write(
                    &self.host,
                    Some((&self.rebuild_message(), EventCategory::Recovery)),
                    true,
                    |_| {},
                )
                .await?;
            self.is_loss_reported = true;
        }
        Ok(())
    }

    pub(crate) fn rebuild_message(&self) -> String {
        format!(
            "A copy is rebuilt: the data in {} is replaced",
            self.host.config.node.zone()
        )
    }

    /// Reports that a standby's or replica's data is being built.
    pub(crate) async fn report_building(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        self.send_report(MemberReport {
            engine: ReportedMemberEngineState::Building,
            streaming: false,
            ..self.report.clone()
        });
        self.set_state(assignment, InstanceMemberLifecycle::Building, None)
            .await
    }

    async fn start_primary(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        // Start a primary only on the newest record, after fencing catalog writes still in flight from before this node restarted.
        // A delayed in-sync declaration must not apply to an engine that does not wait for its standby.
        if assignment
            .engine()
            .waits_from_start(self, assignment)
            .await?
        {
            assignment.claim(&self.host).await?;
        } else {
            // The engine's first commits may skip the standby, so forbid promotion until synchronous replication is verified
            // again (the sync barrier).
            self.mark_out_of_sync(assignment, facts).await?;
        }
        let Some(assignment) = &MemberAssignment::at(&self.host.catalog, &self.resource_id)? else {
            return Ok(());
        };
        let topology = &assignment.instance().topology;
        if topology.epoch != facts.own.epoch
            || topology.primary.as_ref() != Some(&self.host.config.node)
            || topology.primary_down
        {
            return Ok(());
        }
        // After the catalog write above, an interrupted upgrade can no longer commit.
        self.paths.discard_upgrade()?;
        self.report_state(ReportedMemberEngineState::Starting, facts, None);
        let waits_for = StandbyIncarnation::of(topology).filter(|_| topology.in_sync);
        let fenced = waits_for.is_some();
        let name = waits_for.as_ref().map(|standby| standby.name.clone());
        self.start_engine(assignment, None, name, fenced).await?;
        self.sync.waits_for = waits_for;
        Ok(())
    }

    /// Records in the catalog that the standby is not in sync. Like [`MemberAssignment::claim`], this write makes earlier conditional
    /// writes fail if they are still in flight.
    async fn mark_out_of_sync(
        &self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        let epoch = facts.own.epoch;
        assignment
            .write(&self.host, None, true, |instance| {
                instance.topology.withdraw_in_sync(epoch);
            })
            .await
    }

    pub(crate) async fn start_follower(
        &mut self,
        assignment: &MemberAssignment,
        upstream: Option<UpstreamPrimary>,
    ) -> Result<(), ReconcileError> {
        let upstream = match upstream {
            Some(facts) => self.upstream(assignment.instance(), &facts),
            None => self.no_upstream(),
        };
        self.start_engine(assignment, Some(upstream), None, false)
            .await?;
        let state = InstanceMemberLifecycle::Running;
        self.set_state(assignment, state, None).await
    }

    async fn start_engine(
        &mut self,
        assignment: &MemberAssignment,
        upstream: Option<UpstreamSettings>,
        waits_for: Option<String>,
        fenced: bool,
    ) -> Result<(), ReconcileError> {
        self.prepare_folder()?;
        self.await_first_measurement(assignment).await;
        let members = &assignment.instance().topology.members;
        let known = members.get(&self.host.config.node).and_then(|m| m.address);
        let listen = self.listen_address(known)?;
        let start = EngineStartOptions {
            listen,
            upstream,
            waits_for,
            fenced,
        };
        self.start(assignment, &start).await?;
        self.note_address(assignment, listen).await
    }

    async fn promote(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        self.host.catalog.read::<Instance>(assignment.id()).await?;
        let Some(fresh) = MemberAssignment::at(&self.host.catalog, &self.resource_id)? else {
            return Ok(());
        };
        let topology = &fresh.instance().topology;
        let still = topology.epoch == facts.own.epoch
            && topology.primary.as_ref() == Some(&self.host.config.node);
        if !still {
            return Ok(());
        }
        let Some(server) = self.engine.as_ref().map(|engine| engine.server.clone()) else {
            return Ok(());
        };
        receive_rest(fresh.instance(), &server).await;
        server.take_over(self, &fresh, facts).await
    }

    async fn report_down(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        let node = self.host.config.node.clone();
        let epoch = facts.own.epoch;
        assignment
            .change(&self.host, None, |instance| {
                instance.topology.report_down(&node, epoch);
            })
            .await
    }

    /// Records the member's state in the catalog, if it has changed.
    pub(crate) async fn set_state(
        &self,
        assignment: &MemberAssignment,
        state: InstanceMemberLifecycle,
        event: Option<(&str, EventCategory)>,
    ) -> Result<(), ReconcileError> {
        let node = self.host.config.node.clone();
        let known = assignment
            .instance()
            .topology
            .members
            .get(&node)
            .map(|m| m.state);
        if known == Some(state) {
            return Ok(());
        }
        assignment
            .change(&self.host, event, |instance| {
                instance.topology.set_state(&node, state, UnixMillis::now());
            })
            .await
    }

    pub(crate) fn report_state(
        &mut self,
        engine: ReportedMemberEngineState,
        facts: &MemberStepInputs,
        detail: Option<&str>,
    ) {
        self.send_report(MemberReport {
            engine,
            epoch: facts.own.epoch,
            streaming: false,
            lag_bytes: None,
            lag_ms: None,
            storage_full: self.storage_full,
            detail: detail.map(str::to_owned),
            data: self.data_report(),
            takeover: TakeoverReadiness::default(),
        });
    }

    /// Restarts the engine in its current role, on request.
    pub(crate) async fn restart(
        &mut self,
        order: Option<&QueuedInstanceOperation>,
    ) -> Result<(), ReconcileError> {
        tracing::info!(resource = %self.resource_id, ?order, "restart");
        self.end_engine(StopMode::Fast).await;
        self.rebooting = order.is_some();
        Ok(())
    }
}
