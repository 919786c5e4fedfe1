//! Upgrades a PostgreSQL read replica after its source's major version upgrade.
//!
//! The replica cannot continue from its position, so the source's data is copied beside its own. Its engine serves the old data
//! meanwhile.
//!
//! Invariant: one catalog transaction gives the replica the new version and a new incarnation. Before it, the old data is
//! authoritative. After it, the node needs a copy for that incarnation, and finds the completed one.

use quorate_base::UnixMillis;
use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::StopMode;
use quorate_rds::decide::follower_recopy::RecopyState;
use quorate_rds::decide::major_upgrade::can_follow;
use quorate_rds::decide::member::UpstreamPrimary;
use quorate_rds::model::{EventCategory, PrimaryOrStandby};

use crate::assignment::{MemberAssignment, upstream_of};
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl MemberAssignment {
    /// The source's primary, if this read replica must be recopied from it because the source has completed its major version
    /// upgrade.
    pub(crate) fn upgraded_source(&self, role: PrimaryOrStandby) -> Option<UpstreamPrimary> {
        let instance = self.instance();
        let source = self.source.as_ref()?;
        let is_due = role == PrimaryOrStandby::Primary && instance.upgrade.is_some();
        upstream_of(source).filter(|_| is_due && !can_follow(instance, source))
    }
}

impl LocalMember {
    /// Runs one reconcile pass of a PostgreSQL read replica's major version upgrade, which recopies its upgraded source's data.
    pub(crate) async fn upgrade_replica(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let source = assignment.upgraded_source(PrimaryOrStandby::Primary);
        let (Some(source), Some(wanted)) = (source, &assignment.instance().upgrade) else {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        };
        match self.fresh_copy(Some(&source.lineage)).await {
            Ok(RecopyState::Whole) => {
                // The old data stays valid until the upgrade's catalog transaction commits, and is not needed afterwards.
                self.end_engine(StopMode::Fast).await;
                self.declare_replica_upgraded(assignment, &source).await?;
                return Ok(DatabaseMemberReconcileOutcome::Done);
            }
            Ok(RecopyState::None) if !self.tries.is_backing_off() => {
                tracing::info!(instance = %assignment.id(), to = wanted.to, "copying its source, which has another major version");
                if let Err(e) = self.begin_fresh(assignment, &source, &wanted.to) {
                    self.note_no_copy(assignment, &e);
                }
            }
            Ok(_) => {}
            Err(e) => self.note_no_copy(assignment, &e.into()),
        }
        Ok(DatabaseMemberReconcileOutcome::Waiting)
    }

    /// Commits a replica's major upgrade in the catalog. Does nothing if the replica was promoted meanwhile.
    async fn declare_replica_upgraded(
        &self,
        assignment: &MemberAssignment,
        source: &UpstreamPrimary,
    ) -> Result<(), ReconcileError> {
        let follows = assignment.instance().source.as_ref();
        let now = UnixMillis::now();
        let message = "The engine version upgrade finished.";
        let event = Some((message, EventCategory::Maintenance));
        tracing::info!(instance = %assignment.id(), source = ?source.lineage, "a replica has another major version");
        assignment
            .change(&self.host, event, |instance| {
                let follows_still = instance.source.as_ref() == follows;
                let Some(upgrade) = instance.upgrade.take_if(|_| follows_still) else {
                    return;
                };
                instance.topology.upgrade(now);
                instance.settings.engine_version = upgrade.to;
                instance.settings.version_asked = upgrade.reported;
                instance.settings.parameter_group = upgrade.parameter_group;
            })
            .await
    }
}
