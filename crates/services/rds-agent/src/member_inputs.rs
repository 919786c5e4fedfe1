//! Collects the inputs for deciding a member's next step: the catalog's desired state, the data on disk, and the running engine.

use quorate_base::Epoch;
use quorate_engines::{EngineError, MemberMarker, MemberRole, ScrubOrRebuildRequest};
use quorate_rds::decide::member::{
    FollowedPrimaryId, MemberDataProvenance, MemberStepInputs, ObservedEngineState,
};
use quorate_rds::model::{Instance, InstanceMemberLifecycle, PrimaryOrStandby};

use crate::assignment::MemberAssignment;
use crate::engine_traits::engine_of;
use crate::major_upgrade_task::MajorUpgradeTask;
use crate::member_state::LocalMember;

/// The lineage of the log that an instance's primary writes: the instance's resource id and its current epoch.
pub(crate) fn lineage(instance: &Instance) -> FollowedPrimaryId {
    FollowedPrimaryId {
        resource_id: instance.resource_id.clone(),
        epoch: instance.topology.epoch,
    }
}

impl LocalMember {
    /// The inputs for deciding this member's next reconcile step; none when this node holds no member of the instance.
    pub(crate) fn facts(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<Option<MemberStepInputs>, EngineError> {
        let instance = assignment.instance();
        let topology = &instance.topology;
        let Some(role) = topology.role_of(&self.host.config.node) else {
            return Ok(None);
        };
        let leads = role == PrimaryOrStandby::Primary && instance.source.is_none();
        let is_replica = role == PrimaryOrStandby::Primary && instance.source.is_some();
        let upstream = assignment.upstream(role).filter(|_| !leads);
        // A read replica has no place in sync to give up, so only its own node knows that it is to be rebuilt.
        let is_rebuilt = is_replica
            && upstream.is_some()
            && self.paths.is_asked_for(ScrubOrRebuildRequest::Rebuild);
        Ok(Some(MemberStepInputs {
            desired: instance.desired,
            leads,
            own: lineage(instance),
            is_replica,
            ever_served: topology.serving.is_some(),
            primary_down: topology.primary_down,
            in_sync: topology.in_sync,
            failed: topology.members[&self.host.config.node].state
                == InstanceMemberLifecycle::Failed,
            behind: topology.is_behind(&self.host.config.node),
            resumes: topology.resumes,
            upstream,
            copy: if is_rebuilt {
                MemberDataProvenance::Outdated
            } else {
                self.copy(instance)?
            },
            engine: match &self.engine {
                None => ObservedEngineState::Down,
                Some(engine) if engine.leads => ObservedEngineState::Leads,
                Some(_) => ObservedEngineState::Follows,
            },
            crashed: self.crashed,
            upgrades: self
                .upgrading
                .as_ref()
                .is_some_and(MajorUpgradeTask::needs_data)
                || assignment.upgraded_source(role).is_some(),
            lease_held: self.host.lease.is_held(),
        }))
    }

    /// The state of this member's data on disk.
    pub(crate) fn copy(&self, instance: &Instance) -> Result<MemberDataProvenance, EngineError> {
        if !engine_of(&instance.settings.engine_version).holds_data(self)? {
            return Ok(MemberDataProvenance::None);
        }
        let Some(marker) = self.marker()? else {
            return Ok(MemberDataProvenance::None);
        };
        let members = &instance.topology.members;
        let member = members.get(&self.host.config.node);
        if member.is_none_or(|member| marker.incarnation != member.incarnation.to_string()) {
            return Ok(MemberDataProvenance::Outdated);
        }
        let lineage = FollowedPrimaryId {
            resource_id: marker.resource,
            epoch: marker.epoch,
        };
        Ok(match marker.role {
            MemberRole::Primary => MemberDataProvenance::Led(lineage),
            MemberRole::Standby | MemberRole::Replica => MemberDataProvenance::Followed(lineage),
        })
    }

    /// Records in the data folder which instance and epoch the data belongs to, and whether as primary or as follower.
    pub(crate) fn mark(
        &self,
        assignment: &MemberAssignment,
        lineage: &FollowedPrimaryId,
        role: MemberRole,
    ) -> Result<(), EngineError> {
        let members = &assignment.instance().topology.members;
        let incarnation = members
            .get(&self.host.config.node)
            .map_or(0, |m| m.incarnation);
        let marker = MemberMarker {
            resource: lineage.resource_id.clone(),
            incarnation: incarnation.to_string(),
            epoch: Epoch(lineage.epoch.0),
            role,
        };
        marker.write(&self.paths, &self.host.account)
    }
}
