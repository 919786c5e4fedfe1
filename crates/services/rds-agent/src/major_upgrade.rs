//! Bringing the data of a primary, or of a MySQL's or MariaDB's replica, to another major version.
//!
//! ```text
//!   the earlier version serves │ nobody serves        │ the later version serves
//!   an empty copy, its check,  │ pg_upgrade fills the │ roles, statistics,
//!   a snapshot                 │ copy beside the data │ followers made anew
//!                              stop                   one transaction: the copy counts, and the data does not any more
//! ```
//!
//! Invariants
//! - The present data stays as it is until the catalog commits the upgraded copy.
//! - An upgrade that is interrupted before that restarts from the check. One interrupted after it is finished at the next poll.

use quorate_base::UnixMillis;
use quorate_control::{DatabaseMemberReconcileOutcome, StoredRecord};
use quorate_engines::{EngineError, MemberMarker, MemberPaths, MemberRole, StopMode};
use quorate_rds::decide::member::MemberStepInputs;
use quorate_rds::desired_parameters::DesiredParameters;
use quorate_rds::model::{
    DesiredInstanceState, EventCategory, Instance, MajorUpgrade, MajorUpgradeStage, ParameterGroup,
    PrimaryOrStandby, ReportedMemberEngineState, Snapshot, SnapshotStatus,
};

use crate::assignment::MemberAssignment;
use crate::engine_traits::ServerHandle;
use crate::major_upgrade_task::{LocalUpgradePhase, MajorUpgradeTask};
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::scrub::is_intact;

impl LocalMember {
    /// Runs one supervision round of an upgrade while the old version serves. Returns true if the server was stopped for the
    /// upgrade.
    pub(crate) async fn keep_upgrade(
        &mut self,
        assignment: &MemberAssignment,
        server: ServerHandle,
    ) -> Result<bool, ReconcileError> {
        let Some(wanted) = &assignment.instance().upgrade else {
            // The record no longer requests an upgrade. If a background task of it is still running, its folder is removed only
            // before the next start.
            let ended = self.upgrading.take().is_some_and(|it| it.is_idle());
            if ended {
                self.paths.discard_upgrade()?;
            }
            return Ok(false);
        };
        let Some(upgrading) = &mut self.upgrading else {
            let begun = self.begin_check(assignment, wanted, server);
            return match begun {
                Err(ReconcileError::Catalog(e)) => Err(e.into()),
                Err(e) => self
                    .give_up_upgrade(assignment, &e.reason())
                    .await
                    .map(|()| false),
                Ok(()) => Ok(false),
            };
        };
        match upgrading.poll().await {
            Ok(LocalUpgradePhase::Checking) => return Ok(false),
            Ok(_) => {}
            Err(e) => {
                self.give_up_upgrade(assignment, &e.reason()).await?;
                return Ok(false);
            }
        }
        match wanted.stage {
            MajorUpgradeStage::Checking => {
                let message = "The pre-check finished for the DB engine version upgrade.";
                let event = Some((message, EventCategory::Maintenance));
                assignment
                    .change(&self.host, event, |instance| {
                        if let Some(upgrade) = &mut instance.upgrade {
                            upgrade.stage = MajorUpgradeStage::Checked;
                        }
                    })
                    .await?;
                Ok(false)
            }
            MajorUpgradeStage::Changing if !self.is_snapshot_running()? => {
                self.begin_offline_upgrade(assignment).await?;
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Whether a snapshot is in progress. An upgrade waits for it, as its data must match the version in its record.
    pub(crate) fn is_snapshot_running(&self) -> Result<bool, ReconcileError> {
        let snapshots = self.host.catalog.view().list::<Snapshot>()?;
        Ok(snapshots.iter().any(|StoredRecord { record, .. }| {
            record.instance_resource_id == self.resource_id
                && record.status == SnapshotStatus::Creating
        }))
    }

    /// Starts a major upgrade's compatibility check: creates an empty data folder of the target version, and checks the data
    /// against it.
    fn begin_check(
        &mut self,
        assignment: &MemberAssignment,
        wanted: &MajorUpgrade,
        server: ServerHandle,
    ) -> Result<(), ReconcileError> {
        tracing::info!(instance = %assignment.id(), to = wanted.to, "an upgrade is checked");
        self.make_space_for_copy()?;
        let place = self.paths.prepare_upgrade(&self.host.account)?;
        self.prepare_place(&place)?;
        let tool = server.upgrade_tool(self, assignment, wanted, &place)?;
        // The standby and the replicas will be made anew from this copy.
        let (host, id) = (self.host.clone(), self.resource_id.clone());
        let verified = async move {
            let why = match is_intact(&host, &id).await {
                Ok(true) => return Ok(()),
                Ok(false) => String::from("the primary's copy is damaged: see `quorate copies`"),
                Err(error) => error.reason(),
            };
            Err(EngineError::io("verify the data")(std::io::Error::other(
                why,
            )))
        };
        self.upgrading = Some(MajorUpgradeTask::begin_after(
            verified,
            tool,
            place,
            self.grown.clone(),
        ));
        Ok(())
    }

    /// The engine parameters for a major upgrade's target version, and their parameter group.
    pub(crate) fn upgrade_target_parameters(
        &self,
        instance: &Instance,
        wanted: &MajorUpgrade,
    ) -> Result<(DesiredParameters, Option<ParameterGroup>), ReconcileError> {
        let view = self.host.catalog.view();
        let group = view.read::<ParameterGroup>(&wanted.parameter_group)?;
        let group = group.map(|group| group.record);
        let version = &wanted.to;
        let class = &instance.settings.class;
        let parameters = DesiredParameters::of_class(version, class, group.as_ref());
        let parameters = parameters.map_err(|e| ReconcileError::Configuration(e.to_string()))?;
        Ok((parameters, group))
    }

    /// Begins the downtime of a major upgrade: stops the database server, and starts upgrading its data.
    async fn begin_offline_upgrade(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        let message = "The downtime started for the DB instance.";
        if let Some(upgrading) = &self.upgrading {
            upgrading.before_stop().await?;
        }
        assignment
            .emit_event(&self.host, message, EventCategory::Maintenance)
            .await?;
        self.end_engine(StopMode::Fast).await;
        if let Some(upgrading) = &mut self.upgrading {
            upgrading.change();
        }
        Ok(())
    }

    /// Advances the offline phase of a major upgrade.
    pub(crate) async fn go_on_upgrading(
        &mut self,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        if assignment
            .upgraded_source(PrimaryOrStandby::Primary)
            .is_some()
        {
            self.report_building(assignment).await?;
            return self.upgrade_replica(assignment).await;
        }
        self.report_state(
            ReportedMemberEngineState::Building,
            facts,
            Some("upgrading the data to another major version"),
        );
        let wanted = assignment.instance().upgrade.as_ref();
        let Some(upgrading) = self.upgrading.as_mut().filter(|_| wanted.is_some()) else {
            self.upgrading = None;
            return Ok(DatabaseMemberReconcileOutcome::Done);
        };
        match upgrading.poll().await {
            Ok(LocalUpgradePhase::Whole) => {}
            Ok(_) => return Ok(DatabaseMemberReconcileOutcome::Waiting),
            Err(e) => {
                self.give_up_upgrade(assignment, &e.reason()).await?;
                return Ok(DatabaseMemberReconcileOutcome::Done);
            }
        }
        let place = upgrading.place.clone();
        let began = upgrading.began;
        self.declare_upgraded(assignment, &place, began).await?;
        // Reread the record, which may have changed meanwhile, and swap in the upgraded data if it is committed.
        self.settle_upgrade().await?;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    /// Commits a major upgrade in the catalog. Does nothing if the topology has changed since, so that it no longer matches the
    /// upgraded copy.
    async fn declare_upgraded(
        &self,
        assignment: &MemberAssignment,
        place: &MemberPaths,
        now: UnixMillis,
    ) -> Result<(), ReconcileError> {
        let node = self.host.config.node.clone();
        let mut topology = assignment.instance().topology.clone();
        topology.upgrade(now);
        let incarnation = topology.members.get(&node).map(|member| member.incarnation);
        let present = MemberMarker::read(&self.paths)?;
        let led = MemberMarker {
            resource: self.resource_id.clone(),
            incarnation: String::new(),
            epoch: topology.epoch,
            role: MemberRole::Primary,
        };
        let marker = MemberMarker {
            incarnation: incarnation.unwrap_or_default().to_string(),
            // An upgraded replica keeps the role, source and epoch from the marker file in its data folder.
            ..present
                .filter(|m| m.role != MemberRole::Primary)
                .unwrap_or(led)
        };
        marker.write(place, &self.host.account)?;
        let message = "The engine version upgrade finished.";
        let event = Some((message, EventCategory::Maintenance));
        assignment
            .change(&self.host, event, |instance| {
                let mut next = instance.topology.clone();
                next.upgrade(now);
                let fits = next.epoch == topology.epoch
                    && next.primary.as_ref() == Some(&node)
                    && next.members.get(&node).map(|member| member.incarnation) == incarnation
                    && instance.desired == DesiredInstanceState::Running;
                let Some(upgrade) = instance.upgrade.take_if(|_| fits) else {
                    return;
                };
                instance.topology = next;
                instance.settings.engine_version = upgrade.to;
                instance.settings.version_asked = upgrade.reported;
                instance.settings.parameter_group = upgrade.parameter_group;
                instance.was_upgraded = instance.program().traits().is_renewed_after_upgrade;
            })
            .await
    }

    /// Swaps in the upgraded data if the newest catalog record has committed the upgrade. A node that is not the primary discards
    /// it.
    pub(crate) async fn settle_upgrade(&mut self) -> Result<(), ReconcileError> {
        let instances = self.host.catalog.list::<Instance>().await?;
        let mut instances = instances.iter().map(|stored| &stored.record);
        let Some(instance) = instances.find(|i| i.resource_id == self.resource_id) else {
            return Ok(());
        };
        let node = &self.host.config.node;
        let topology = &instance.topology;
        if topology.role_of(node) != Some(PrimaryOrStandby::Primary) {
            self.upgrading = None;
            return Ok(self.paths.discard_upgrade()?);
        }
        let incarnation = topology.members[node].incarnation.to_string();
        let old = self.replaced("an upgrade to another major version replaced it");
        if self
            .paths
            .take_upgrade(&incarnation, &old, &self.host.account)?
        {
            tracing::info!(resource = %self.resource_id, "the upgraded copy has replaced the member's data");
            self.upgrading = None;
            self.starts.came_up();
        }
        Ok(())
    }

    /// Abandons the upgrade: the old version keeps running, and an event gives the reason.
    async fn give_up_upgrade(
        &mut self,
        assignment: &MemberAssignment,
        why: &str,
    ) -> Result<(), ReconcileError> {
        let was_stopped = self.engine.is_none();
        let settings = &assignment.instance().settings;
        let to = assignment
            .instance()
            .upgrade
            .as_ref()
            .map(|upgrade| upgrade.to.as_str());
        let message = format!(
            "The DB instance is not upgraded to version {}, and keeps version {}: {why}",
            to.unwrap_or_default(),
            settings.engine_version
        );
        tracing::warn!(instance = %assignment.id(), message);
        let event = Some((message.as_str(), EventCategory::Failure));
        let epoch = assignment.instance().topology.epoch;
        assignment
            .change(&self.host, event, |instance| {
                if instance.topology.epoch != epoch {
                    // A failover has happened: the new primary runs the upgrade itself, so leave the record unchanged.
                    return;
                }
                instance.abandon_upgrade(was_stopped);
            })
            .await?;
        self.rebooting |= was_stopped;
        self.upgrading = None;
        Ok(self.paths.discard_upgrade()?)
    }
}
