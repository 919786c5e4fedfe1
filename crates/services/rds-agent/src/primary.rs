//! Supervision of a primary.

use quorate_base::UnixMillis;
use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::{ParameterApplyResult, SqlServer};
use quorate_rds::desired_parameters::replica_warnings;
use quorate_rds::model::{
    EngineParameterStatus, EventCategory, Instance, InstanceMemberLifecycle, InstanceStatus,
    MemberReport, QueuedInstanceOperation, ReportedMemberEngineState, TakeoverReadiness,
};
use quorate_rds::proxies::ProxyDrainCause;

use crate::assignment::MemberAssignment;
use crate::engine_traits::ServerHandle;
use crate::member_inputs::lineage;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// One supervision pass of a primary: reconciles its serving state, replication slots, parameters, credentials and
    /// synchronous standby.
    pub(crate) async fn supervise_primary(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let Some(server) = self.engine.as_ref().map(|engine| engine.server.clone()) else {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        };
        self.note_address(assignment, server.address().await)
            .await?;
        let instance = assignment.instance();
        if !instance.topology.is_serving() || self.rebooting {
            self.begin_to_serve(assignment, &server).await?;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if instance.order == Some(QueuedInstanceOperation::Reboot) {
            if !ProxyDrainCause::reboot(instance)
                .request(&self.host.catalog)
                .await?
            {
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            self.restart(instance.order.as_ref()).await?;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.set_state(assignment, InstanceMemberLifecycle::Running, None)
            .await?;
        if let Some(why) = self.restarts_as {
            self.serve_again(assignment, &server, why).await?;
            self.restarts_as = None;
        }
        if !instance.topology.is_followable() {
            // On a busy node, the new primary's checkpoint and archiving wait until the other failovers are done.
            let polling = self.host.lease.polling();
            if polling.is_crowded() && polling.is_alert(|_| true) {
                self.report_as_primary(assignment);
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            self.become_followable(assignment, &server).await?;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if self.keep_version(assignment).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.keep_snapshots(assignment).await?;
        if self.keep_upgrade(assignment, server.clone()).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        server.reconcile_primary(self, assignment).await
    }

    pub(crate) fn report_as_primary(&mut self, assignment: &MemberAssignment) {
        self.send_report(MemberReport {
            engine: ReportedMemberEngineState::Leading,
            epoch: assignment.instance().topology.epoch,
            streaming: false,
            lag_bytes: None,
            lag_ms: None,
            storage_full: self.storage_full,
            detail: self.starts.withheld.trouble(),
            data: self.data_report(),
            takeover: TakeoverReadiness::default(),
        });
    }

    /// Ensures that the SQL roles exist, then records in the catalog that the engine serves, which opens its endpoints.
    async fn begin_to_serve(
        &mut self,
        assignment: &MemberAssignment,
        server: &ServerHandle,
    ) -> Result<(), ReconcileError> {
        let settings = &assignment.instance().settings;
        let first_start = assignment.instance().credentials_applied.is_none();
        if self.restores_replica(assignment)? {
            server.leave_source().await?;
        }
        if first_start && !self.bootstrapped {
            server.make_accounts(self, assignment).await?;
        } else {
            if assignment.instance().was_upgraded {
                server.renew_roles(self, assignment).await?;
            }
            try_update_internal_objects(server.as_ref(), assignment).await;
        }
        // Drop the blue/green publications and subscriptions that came with a backup: users cannot remove them.
        if assignment.instance().restore.is_some()
            && let Err(error) = server.cutover().unlink().await
        {
            tracing::warn!(%error, "a restored database may keep objects of a blue/green deployment");
        }
        self.bootstrapped = true;
        let digest = self
            .engine
            .as_ref()
            .map(|e| e.digest.clone())
            .unwrap_or_default();
        let fingerprint = settings.master_verifier.fingerprint();
        let node = self.host.config.node.clone();
        let epoch = assignment.instance().topology.epoch;
        let rebooted = self.rebooting;
        let completed = assignment.instance().topology.failover.is_some();
        let message = if settings.multi_az {
            "Multi-AZ instance failover completed"
        } else {
            "The DB instance has moved to another host"
        };
        let event = completed.then_some((message, EventCategory::Failover));
        assignment
            .change(&self.host, event, |instance| {
                if !instance.topology.serve(&node, epoch) {
                    return;
                }
                if first_start {
                    instance.credentials_applied = Some(fingerprint.clone());
                }
                instance.restore = None;
                if rebooted && instance.order == Some(QueuedInstanceOperation::Reboot) {
                    instance.order = None;
                }
                instance.parameters_applied = instance.parameters_applied.restarted(&digest);
            })
            .await?;
        self.rebooting = false;
        self.restarts_as = None;
        let keeps_positions = std::mem::take(&mut self.mirroring.has_taken_over);
        if completed
            && !keeps_positions
            && let Some(warning) = server.warning_for_log_readers().await?
        {
            assignment
                .emit_event(&self.host, warning, EventCategory::Notification)
                .await?;
        }
        Ok(())
    }

    /// After an in-place restart, updates the engine's internal objects and emits a restart event.
    async fn serve_again(
        &mut self,
        assignment: &MemberAssignment,
        server: &ServerHandle,
        why: &str,
    ) -> Result<(), ReconcileError> {
        try_update_internal_objects(server.as_ref(), assignment).await;
        if assignment.instance().status != InstanceStatus::Available {
            return Ok(());
        }
        let message = format!("DB instance restarted: {why}");
        let event = Some((message.as_str(), EventCategory::Availability));
        assignment.write(&self.host, event, true, |_| {}).await
    }

    /// Writes the running engine's version to the instance's record, if the host had another version than the recorded one.
    pub(crate) async fn keep_version(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<bool, ReconcileError> {
        let recorded = &assignment.instance().settings.engine_version;
        let Some(taken) = self.engine.as_ref().map(|engine| &engine.version) else {
            return Ok(false);
        };
        let Some(runs) = taken.correction(recorded) else {
            return Ok(false);
        };
        let (message, category) = taken.event("Database instance");
        assignment
            .change(&self.host, Some((&message, category)), |instance| {
                if instance.settings.engine_version == *recorded {
                    runs.clone_into(&mut instance.settings.engine_version);
                }
            })
            .await?;
        Ok(true)
    }

    /// Prepares the primary for followers, and records in the catalog that they may connect.
    async fn become_followable(
        &mut self,
        assignment: &MemberAssignment,
        server: &ServerHandle,
    ) -> Result<(), ReconcileError> {
        server.admit_followers(self, assignment).await?;
        let own = lineage(assignment.instance());
        assignment
            .change(&self.host, None, |instance| {
                instance.topology.become_followable(own.epoch);
            })
            .await
    }

    /// Records the apply status of the parameters with this digest in the catalog, if it has changed.
    pub(crate) async fn note_parameters(
        &self,
        assignment: &MemberAssignment,
        digest: String,
        taken: ParameterApplyResult,
    ) -> Result<bool, ReconcileError> {
        let applied = EngineParameterStatus::of(
            digest,
            taken,
            assignment.group.as_ref(),
            &self.starts.withheld,
        );
        let before = &assignment.instance().parameters_applied;
        if *before == applied {
            return Ok(false);
        }
        let mut news = Vec::from_iter(applied.change_event_message(before));
        if assignment.instance().source.is_some() && before.digest != applied.digest {
            news.extend(assignment.group.iter().flat_map(replica_warnings));
        }
        let news = news.join(". ");
        let reported = (!news.is_empty()).then_some((&*news, EventCategory::ConfigurationChange));
        assignment
            .change(&self.host, reported, |instance| {
                instance.parameters_applied = applied.clone()
            })
            .await?;
        Ok(true)
    }

    /// Applies the requested master password if the engine has another. Returns true if it changed.
    pub(crate) async fn keep_password(
        &self,
        assignment: &MemberAssignment,
        server: &dyn SqlServer,
    ) -> Result<bool, ReconcileError> {
        let instance: &Instance = assignment.instance();
        let fingerprint = instance.settings.master_verifier.fingerprint();
        if instance.credentials_applied.as_ref() == Some(&fingerprint) {
            return Ok(false);
        }
        let settings = &instance.settings;
        server
            .set_master_password(&settings.master_username, settings.master_verifier.expose())
            .await?;
        assignment
            .change(&self.host, None, |instance| {
                instance.credentials_applied = Some(fingerprint.clone());
                instance.settings.master_password_at = Some(UnixMillis::now());
            })
            .await?;
        Ok(true)
    }
}

pub(crate) fn space_is_below(path: &std::path::Path, bytes: u64) -> bool {
    nix::sys::statvfs::statvfs(path)
        .is_ok_and(|fs| fs.blocks_available() * fs.fragment_size() < bytes)
}

/// Updates the internal SQL objects that an earlier Quorate release created. If that fails, the engine serves anyway.
pub(crate) async fn try_update_internal_objects(
    server: &dyn SqlServer,
    assignment: &MemberAssignment,
) {
    if let Err(error) = server
        .keep_up(&assignment.instance().settings.master_username)
        .await
    {
        tracing::warn!(%error, "objects that an earlier version created in the engine could not be updated");
    }
}
