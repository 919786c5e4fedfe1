//! A model of the agent of one member. It takes the real decisions, and its engine and its data are only facts.

use std::net::SocketAddr;

use quorate_base::{NodeId, UnixMillis};
use quorate_rds::decide::major_upgrade::can_follow;
use quorate_rds::decide::member::{
    FollowedPrimaryId, MemberDataProvenance, MemberStep, MemberStepInputs, ObservedEngineState,
    UpstreamPrimary, decide_member,
};
use quorate_rds::decide::rolling_restart::{RollingRestartStep, decide_standby_renewal};
use quorate_rds::desired_parameters::DesiredParameters;
use quorate_rds::model::{
    DesiredInstanceState, Instance, InstanceMemberLifecycle, MajorUpgrade, MajorUpgradeStage,
    PrimaryOrStandby, QueuedInstanceOperation, SnapshotStatus,
};

/// No engine starts with this class.
pub(super) const BAD_CLASS: &str = "db.t3.small";

/// The faults of a region that no call mends.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SimulatedAgentFailureFlags {
    pub(super) gets_no_standby: bool,
    pub(super) snapshots_fail: bool,
    pub(super) conversions_fail: bool,
}

/// An agent's inputs beside its instance's record.
pub(super) struct ModelAgentInputs<'a> {
    pub(super) node: &'a NodeId,
    pub(super) source: Option<&'a Instance>,
    pub(super) does_standby_stream: bool,
    pub(super) has_open_snapshot: bool,
    pub(super) obstacles: SimulatedAgentFailureFlags,
}

#[derive(Debug, Clone, PartialEq)]
struct SimulatedEngineState {
    leads: bool,
    class: String,
    version: String,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct ModelAgent {
    /// The data, with its incarnation.
    copy: Option<(u32, MemberDataProvenance)>,
    engine: Option<SimulatedEngineState>,
    has_crashed: bool,
    is_rebooting: bool,
    is_converting: bool,
    pub(super) has_made_empty_data: bool,
}

fn lineage(instance: &Instance) -> FollowedPrimaryId {
    FollowedPrimaryId {
        resource_id: instance.resource_id.clone(),
        epoch: instance.topology.epoch,
    }
}

fn upstream_of(instance: &Instance) -> Option<UpstreamPrimary> {
    instance.topology.is_followable().then(|| UpstreamPrimary {
        address: SocketAddr::from(([127, 0, 0, 1], 1)),
        lineage: lineage(instance),
    })
}

fn digest(instance: &Instance) -> String {
    DesiredParameters::of(instance, None).unwrap().digest()
}

fn finish_upgrade(instance: &mut Instance, upgrade: MajorUpgrade) {
    instance.topology.upgrade(UnixMillis::now());
    instance.settings.engine_version = upgrade.to;
    instance.settings.parameter_group = upgrade.parameter_group;
}

impl ModelAgent {
    pub(super) fn crash(&mut self) {
        self.has_crashed |= self.engine.take().is_some();
    }

    pub(super) fn streams_from(&self, instance: &Instance, node: &NodeId) -> bool {
        self.engine.is_some()
            && self.copy(instance, node) == MemberDataProvenance::Followed(lineage(instance))
    }

    /// One pass. Returns the outcome of the oldest open snapshot, if it has ended that.
    pub(super) fn pass(
        &mut self,
        instance: &mut Instance,
        around: &ModelAgentInputs<'_>,
    ) -> Option<SnapshotStatus> {
        let node = around.node;
        let is_standby = instance.topology.role_of(node)? == PrimaryOrStandby::Standby;
        if is_standby
            && around.obstacles.gets_no_standby
            && instance.desired == DesiredInstanceState::Running
        {
            self.engine = None;
            self.copy
                .take_if(|_| !instance.topology.is_promotable(node));
            return None;
        }
        self.is_converting &= !is_standby && instance.upgrade.is_some();
        let facts = self.facts(instance, around);
        match decide_member(&facts) {
            MemberStep::Stop => self.engine = None,
            MemberStep::Wait(_) if instance.desired == DesiredInstanceState::Stopped => {
                set_state(instance, node, InstanceMemberLifecycle::Stopped);
            }
            MemberStep::Wait(_) => {}
            MemberStep::Remove => drop(instance.topology.members.remove(node)),
            MemberStep::Initialize => {
                self.has_made_empty_data = true;
                self.mark(instance, node, MemberDataProvenance::Led(facts.own));
            }
            MemberStep::Lost(_) => set_state(instance, node, InstanceMemberLifecycle::Failed),
            MemberStep::Copy(to) | MemberStep::Turn(to) => {
                self.mark(instance, node, MemberDataProvenance::Followed(to.lineage));
            }
            MemberStep::Realign(to) => {
                self.engine = None;
                self.mark(instance, node, MemberDataProvenance::Followed(to.lineage));
            }
            MemberStep::StartLeader => self.start(instance, node, true),
            MemberStep::StartFollower(_) => self.start(instance, node, false),
            MemberStep::Upgrade => self.convert(instance, around),
            MemberStep::Promote => {
                self.engine.as_mut()?.leads = true;
                self.mark(instance, node, MemberDataProvenance::Led(facts.own));
            }
            MemberStep::ReportDown => instance.topology.report_down(node, facts.own.epoch),
            MemberStep::Supervise if is_standby => self.renew(instance, node),
            MemberStep::Supervise => return self.serve(instance, around),
            step => panic!("{step:?}, although no data was damaged"),
        }
        None
    }

    fn copy(&self, instance: &Instance, node: &NodeId) -> MemberDataProvenance {
        match &self.copy {
            Some((of, copy)) if *of == instance.topology.members[node].incarnation => copy.clone(),
            Some(_) => MemberDataProvenance::Outdated,
            None => MemberDataProvenance::None,
        }
    }

    fn facts(&self, instance: &Instance, around: &ModelAgentInputs<'_>) -> MemberStepInputs {
        let topology = &instance.topology;
        let is_primary = topology.role_of(around.node) == Some(PrimaryOrStandby::Primary);
        let source = around.source.filter(|_| is_primary);
        let follows_upgrade = source.is_some_and(|source| {
            instance.upgrade.is_some()
                && !can_follow(instance, source)
                && source.topology.is_followable()
        });
        let followed = match is_primary {
            true => source.filter(|source| can_follow(instance, source)),
            false => Some(instance),
        };
        MemberStepInputs {
            desired: instance.desired,
            leads: is_primary && instance.source.is_none(),
            own: lineage(instance),
            is_replica: is_primary && instance.source.is_some(),
            ever_served: topology.serving.is_some(),
            primary_down: topology.primary_down,
            in_sync: topology.in_sync,
            failed: topology.members[around.node].state == InstanceMemberLifecycle::Failed,
            behind: false,
            resumes: topology.resumes,
            upstream: followed.and_then(upstream_of),
            copy: self.copy(instance, around.node),
            engine: match &self.engine {
                None => ObservedEngineState::Down,
                Some(engine) if engine.leads => ObservedEngineState::Leads,
                Some(_) => ObservedEngineState::Follows,
            },
            crashed: self.has_crashed,
            upgrades: self.is_converting || (follows_upgrade && self.engine.is_none()),
            lease_held: true,
        }
    }

    fn mark(&mut self, instance: &Instance, node: &NodeId, copy: MemberDataProvenance) {
        self.copy = Some((instance.topology.members[node].incarnation, copy));
    }

    fn start(&mut self, instance: &mut Instance, node: &NodeId, leads: bool) {
        if instance.settings.class == BAD_CLASS {
            if instance.order == Some(QueuedInstanceOperation::RenewStandby) {
                instance.order = Some(QueuedInstanceOperation::Reboot);
            }
            if instance.topology.role_of(node) == Some(PrimaryOrStandby::Primary) {
                set_state(instance, node, InstanceMemberLifecycle::Failed);
            }
            return;
        }
        self.has_crashed = false;
        self.engine = Some(SimulatedEngineState {
            leads,
            class: instance.settings.class.clone(),
            version: instance.settings.engine_version.clone(),
        });
        if !leads {
            set_state(instance, node, InstanceMemberLifecycle::Running);
        }
    }

    fn is_outdated(&self, instance: &Instance) -> bool {
        let settings = &instance.settings;
        self.engine
            .as_ref()
            .is_some_and(|it| it.class != settings.class || it.version != settings.engine_version)
    }

    fn renew(&mut self, instance: &mut Instance, node: &NodeId) {
        let (order, is_outdated) = (instance.order.as_ref(), self.is_outdated(instance));
        match decide_standby_renewal(&instance.topology, order, node, is_outdated) {
            RollingRestartStep::Keep => {}
            RollingRestartStep::Restart => self.engine = None,
            RollingRestartStep::HandOver => {
                instance.order = Some(QueuedInstanceOperation::HandOver)
            }
        }
    }

    /// The pass of a running primary or read replica.
    fn serve(
        &mut self,
        instance: &mut Instance,
        around: &ModelAgentInputs<'_>,
    ) -> Option<SnapshotStatus> {
        let (node, epoch) = (around.node, instance.topology.epoch);
        let fingerprint = instance.settings.master_verifier.fingerprint();
        if !instance.topology.is_serving() || self.is_rebooting {
            instance.topology.serve(node, epoch);
            let has_rebooted = std::mem::take(&mut self.is_rebooting);
            instance
                .order
                .take_if(|order| has_rebooted && *order == QueuedInstanceOperation::Reboot);
            instance.parameters_applied.pending_reboot = false;
        } else if instance.order == Some(QueuedInstanceOperation::Reboot) {
            (self.engine, self.is_rebooting) = (None, true);
        } else if around.has_open_snapshot {
            return Some(match around.obstacles.snapshots_fail {
                true => SnapshotStatus::Failed,
                false => SnapshotStatus::Available,
            });
        } else {
            set_state(instance, node, InstanceMemberLifecycle::Running);
            instance.topology.become_followable(epoch);
            instance.parameters_applied.digest = digest(instance);
            instance.parameters_applied.pending_reboot = self.is_outdated(instance);
            if around.source.is_none() {
                instance.credentials_applied = Some(fingerprint);
                instance.topology.in_sync = around.does_standby_stream
                    && instance.settings.multi_az
                    && instance.order != Some(QueuedInstanceOperation::RenewStandby);
            }
            self.keep_upgrade(instance, around);
        }
        None
    }

    fn keep_upgrade(&mut self, instance: &mut Instance, around: &ModelAgentInputs<'_>) {
        if let Some(source) = around.source {
            let is_due = !can_follow(instance, source) && source.topology.is_followable();
            if is_due && instance.upgrade.is_some() {
                self.engine = None;
            }
            return;
        }
        match instance.upgrade.as_mut().map(|it| &mut it.stage) {
            Some(stage @ MajorUpgradeStage::Checking) => *stage = MajorUpgradeStage::Checked,
            Some(MajorUpgradeStage::Changing) => (self.engine, self.is_converting) = (None, true),
            _ => {}
        }
    }

    fn convert(&mut self, instance: &mut Instance, around: &ModelAgentInputs<'_>) {
        self.is_converting = false;
        if around.source.is_none() && around.obstacles.conversions_fail {
            instance.abandon_upgrade(true);
            self.is_rebooting = true;
        } else if let Some(upgrade) = instance.upgrade.take() {
            finish_upgrade(instance, upgrade);
            let copy = match around.source {
                Some(source) => MemberDataProvenance::Followed(lineage(source)),
                None => MemberDataProvenance::Led(lineage(instance)),
            };
            self.mark(instance, around.node, copy);
        }
    }
}

fn set_state(instance: &mut Instance, node: &NodeId, state: InstanceMemberLifecycle) {
    instance.topology.set_state(node, state, UnixMillis::now());
}
