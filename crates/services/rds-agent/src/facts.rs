//! Collects the inputs for deciding a member's next step: the catalog's desired state, the data on disk, and the running engine.

use quorate_base::Epoch;
use quorate_engines::{EngineError, MemberMarker, MemberRole, Request};
use quorate_rds::decide::member::{CopyFacts, EngineFacts, Lineage, MemberFacts};
use quorate_rds::model::{Instance, MemberState, Role};

use crate::assignment::Assignment;
use crate::engine::engine_of;
use crate::member::Member;
use crate::upgrading::Upgrading;

/// The lineage of the log that an instance's primary writes: the instance's resource id and its current epoch.
pub(crate) fn lineage(instance: &Instance) -> Lineage {
    Lineage {
        resource_id: instance.resource_id.clone(),
        epoch: instance.topology.epoch,
    }
}

impl Member {
    /// The inputs for deciding this member's next reconcile step; none when this node holds no member of the instance.
    pub(crate) fn facts(
        &self,
        assignment: &Assignment,
    ) -> Result<Option<MemberFacts>, EngineError> {
        let instance = assignment.instance();
        let topology = &instance.topology;
        let Some(role) = topology.role_of(&self.host.config.node) else {
            return Ok(None);
        };
        let leads = role == Role::Primary && instance.source.is_none();
        let is_replica = role == Role::Primary && instance.source.is_some();
        let upstream = assignment.upstream(role).filter(|_| !leads);
        // A read replica has no place in sync to give up, so only its own node knows that it is to be rebuilt.
        let is_rebuilt =
            is_replica && upstream.is_some() && self.paths.is_asked_for(Request::Rebuild);
        Ok(Some(MemberFacts {
            desired: instance.desired,
            leads,
            own: lineage(instance),
            is_replica,
            ever_served: topology.serving.is_some(),
            primary_down: topology.primary_down,
            in_sync: topology.in_sync,
            failed: topology.members[&self.host.config.node].state == MemberState::Failed,
            behind: topology.is_behind(&self.host.config.node),
            resumes: topology.resumes,
            upstream,
            copy: if is_rebuilt {
                CopyFacts::Outdated
            } else {
                self.copy(instance)?
            },
            engine: match &self.engine {
                None => EngineFacts::Down,
                Some(engine) if engine.leads => EngineFacts::Leads,
                Some(_) => EngineFacts::Follows,
            },
            crashed: self.crashed,
            upgrades: self.upgrading.as_ref().is_some_and(Upgrading::needs_data)
                || assignment.upgraded_source(role).is_some(),
            lease_held: self.host.lease.is_held(),
        }))
    }

    /// The state of this member's data on disk.
    pub(crate) fn copy(&self, instance: &Instance) -> Result<CopyFacts, EngineError> {
        if !engine_of(&instance.settings.engine_version).holds_data(self)? {
            return Ok(CopyFacts::None);
        }
        let Some(marker) = self.marker()? else {
            return Ok(CopyFacts::None);
        };
        let members = &instance.topology.members;
        let member = members.get(&self.host.config.node);
        if member.is_none_or(|member| marker.incarnation != member.incarnation.to_string()) {
            return Ok(CopyFacts::Outdated);
        }
        let lineage = Lineage {
            resource_id: marker.resource,
            epoch: marker.epoch,
        };
        Ok(match marker.role {
            MemberRole::Primary => CopyFacts::Led(lineage),
            MemberRole::Standby | MemberRole::Replica => CopyFacts::Followed(lineage),
        })
    }

    /// Records in the data folder which instance and epoch the data belongs to, and whether as primary or as follower.
    pub(crate) fn mark(
        &self,
        assignment: &Assignment,
        lineage: &Lineage,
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
