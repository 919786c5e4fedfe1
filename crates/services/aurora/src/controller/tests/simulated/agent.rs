//! A simulated agent of one member. Like `agent::reconcile_steps`, it executes what `decide_member` says.

use quorate_base::{Epoch, NodeId};
use quorate_rds::clusters::fixture::address;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::record_changes::{self, MemberAgentAtEpoch};
use quorate_rds::model::InstanceMemberLifecycle;

use super::super::region::TestRegion;
use super::storage::{GuaranteeViolation, InjectedBug, SimulatedVolume};
use crate::decide::member::{
    MemberStep, MemberStepInputs, ObservedEngineState, ObservedMountState, decide_member,
};

#[derive(Debug)]
pub(super) struct SimulatedAgent {
    pub(super) id: String,
    pub(super) node: NodeId,
    /// The cluster's catalog record as the simulated agent last saw it.
    pub(super) view: Cluster,
    pub(super) mount: ObservedMountState,
    pub(super) engine: ObservedEngineState,
    crashed: bool,
    pub(super) gave_up: Option<Epoch>,
    /// The last epoch at which this simulated node opened the volume, according to its disk.
    pub(super) opened: Option<Epoch>,
    /// Whether the member's mount is a reader's that can switch to newer snapshots (views) of the volume.
    follows: bool,
    /// The number of client writes that this simulated member's engine has applied.
    rows: u64,
    broken: Option<InjectedBug>,
}

impl SimulatedAgent {
    pub(super) fn new(
        id: &str,
        node: &NodeId,
        view: &Cluster,
        broken: Option<InjectedBug>,
    ) -> SimulatedAgent {
        SimulatedAgent {
            id: id.to_owned(),
            node: node.clone(),
            view: view.clone(),
            mount: ObservedMountState::None,
            engine: ObservedEngineState::Down,
            crashed: false,
            gave_up: None,
            opened: None,
            follows: false,
            rows: 0,
            broken,
        }
    }

    pub(super) fn is_placed_in(&self, cluster: &Cluster) -> bool {
        cluster
            .members
            .get(&self.id)
            .is_some_and(|member| member.node.as_ref() == Some(&self.node))
    }

    pub(super) fn kill(&mut self) {
        self.end_all();
        self.gave_up = self.opened;
    }

    pub(super) fn crash_engine(&mut self) {
        self.crashed |= self.engine != ObservedEngineState::Down;
        self.engine = ObservedEngineState::Down;
    }

    fn end_all(&mut self) {
        (self.mount, self.engine) = (ObservedMountState::None, ObservedEngineState::Down);
        (self.crashed, self.follows) = (false, false);
    }

    /// Advances the simulated mount and engine, independently of the agent. Clients write to any engine that accepts writes.
    pub(super) fn work(
        &mut self,
        storage: &mut SimulatedVolume,
        is_writable: bool,
    ) -> Result<(), GuaranteeViolation> {
        match (self.mount, self.engine) {
            (ObservedMountState::Ended, _) => {}
            (ObservedMountState::Opening { at: None }, _) => {
                self.mount = ObservedMountState::Mounted { at: None }
            }
            (ObservedMountState::Opening { at: Some(at) }, _) if is_writable => {
                self.mount = match storage.open(at, &self.id)? {
                    true if self.follows => ObservedMountState::Sealed { at },
                    true => ObservedMountState::Mounted { at: Some(at) },
                    false => ObservedMountState::Ended,
                };
            }
            (ObservedMountState::Mounted { at: Some(at) }, ObservedEngineState::Writes) => {
                if is_writable && !storage.write(at, &mut self.rows)? {
                    self.mount = ObservedMountState::Ended;
                }
            }
            (_, ObservedEngineState::Writes) => return Err(GuaranteeViolation::NotDurable),
            (_, ObservedEngineState::Reads) => self.rows = storage.rows.min(self.rows + 1),
            (_, ObservedEngineState::Down) => {}
        }
        Ok(())
    }

    fn facts(&mut self) -> MemberStepInputs {
        let cluster = &self.view;
        let writes = cluster.is_writer(&self.id);
        let has_opened = !matches!(
            self.mount,
            ObservedMountState::None
                | ObservedMountState::Opening { at: None }
                | ObservedMountState::Mounted { at: None }
        );
        if writes && !has_opened && cluster.opened == Some(cluster.epoch) {
            self.gave_up = cluster.opened;
        }
        MemberStepInputs {
            desired: cluster.desired,
            deleted: record_changes::may_stop_deleted_member(cluster, &self.id),
            paused: cluster.members[&self.id].is_paused(),
            writes,
            epoch: cluster.epoch,
            created: cluster.created,
            writer_serves: cluster.writer_runs(),
            unwritable: cluster.unwritable.is_some(),
            mount: self.mount,
            engine: self.engine,
            crashed: self.crashed,
            gave_up: self.gave_up,
            reboot: cluster.members[&self.id].order.is_some(),
            upgrades: false,
            promotable: self.follows,
        }
    }

    /// Polls once, and executes the member's next step. Unless `is_lucky`, a promotion fails and a new reader cannot switch to
    /// newer snapshots of the volume.
    pub(super) async fn step(
        &mut self,
        region: &TestRegion,
        storage: &mut SimulatedVolume,
        is_lucky: bool,
    ) {
        if !self.is_placed_in(&self.view) {
            return self.end_all();
        }
        let at = Some(self.view.epoch);
        match decide_member(&self.facts()) {
            MemberStep::StopAll | MemberStep::StopInOrder => self.end_all(),
            MemberStep::NoteStopped => {
                self.change(region, record_changes::member_stopped).await;
            }
            MemberStep::Pause => self.pause(region, storage).await,
            MemberStep::LetGo => {
                self.end_all();
                self.change(region, |cluster, at| {
                    record_changes::member_cleaned_up(cluster, at.member, at.node)
                })
                .await;
            }
            MemberStep::GiveUp => {
                self.end_all();
                self.gave_up = at;
            }
            MemberStep::Seal if self.broken == Some(InjectedBug::Seal) => {
                self.engine = ObservedEngineState::Writes
            }
            MemberStep::MountWriter | MemberStep::Seal => {
                self.opened = at;
                if self.broken == Some(InjectedBug::Claim)
                    || self.change(region, record_changes::volume_opened).await
                {
                    self.mount = ObservedMountState::Opening { at };
                }
            }
            MemberStep::Promote if is_lucky => self.promote(storage),
            MemberStep::Promote | MemberStep::Remount => {
                self.end_all();
                self.mount = ObservedMountState::Mounted { at };
            }
            MemberStep::MountReader => {
                self.change(region, record_changes::member_builds).await;
                self.follows = is_lucky && self.view.writer_runs();
                (self.mount, self.rows) = (ObservedMountState::Opening { at: None }, storage.rows);
            }
            MemberStep::Initialize | MemberStep::StartWriter => {
                (self.engine, self.rows) = (ObservedEngineState::Writes, storage.rows)
            }
            MemberStep::StartReader => self.engine = ObservedEngineState::Reads,
            MemberStep::Restart => self.restart(region).await,
            MemberStep::Supervise => drop(self.change(region, serves).await),
            MemberStep::Upgrade | MemberStep::Wait(_) => {}
        }
    }

    fn promote(&mut self, storage: &mut SimulatedVolume) {
        if self.broken != Some(InjectedBug::Tail) {
            self.rows = storage.rows;
        }
        self.mount = ObservedMountState::Mounted {
            at: Some(self.view.epoch),
        };
        (self.engine, self.follows) = (ObservedEngineState::Writes, false);
        storage.promotions += 1;
    }

    async fn pause(&mut self, region: &TestRegion, storage: &mut SimulatedVolume) {
        let member = &self.view.members[&self.id];
        if member.state == InstanceMemberLifecycle::Running
            && self.engine != ObservedEngineState::Down
        {
            let is_followed = self.view.is_writer(&self.id)
                && self
                    .view
                    .readers()
                    .any(|(_, reader)| reader.state == InstanceMemberLifecycle::Running);
            self.change(region, |cluster, at| {
                record_changes::member_falls_asleep(cluster, at)
                    .filter(|_| !is_followed && *cluster == self.view)
            })
            .await;
        } else if !member.sleeps() || self.mount != ObservedMountState::None {
            self.end_all();
            storage.pauses += u64::from(self.change(region, record_changes::member_sleeps).await);
        }
    }

    async fn restart(&mut self, region: &TestRegion) {
        self.change(region, record_changes::member_builds).await;
        self.engine = ObservedEngineState::Down;
        if self.follows {
            self.end_all();
        }
        self.change(region, record_changes::member_rebooted).await;
    }

    /// Changes the cluster's newest record, using the epoch from this agent's possibly stale view.
    async fn change(
        &self,
        region: &TestRegion,
        change: impl Fn(&Cluster, &MemberAgentAtEpoch<'_>) -> Option<Cluster>,
    ) -> bool {
        let stored = region.cluster().await;
        let at = MemberAgentAtEpoch {
            member: &self.id,
            node: &self.node,
            epoch: self.view.epoch,
            now: region.now.unwrap(),
        };
        let Some(record) = change(&stored.record, &at).filter(|record| *record != stored.record)
        else {
            return false;
        };
        region
            .catalog
            .commit(record_changes::change(&stored, &record))
            .await
            .unwrap();
        true
    }
}

pub(super) fn address_of(member: &str) -> std::net::SocketAddr {
    address(member[1..].parse().unwrap())
}

fn serves(cluster: &Cluster, at: &MemberAgentAtEpoch<'_>) -> Option<Cluster> {
    let Some(record) = record_changes::writer_serves(cluster, at, address_of(at.member)) else {
        return record_changes::reader_runs(cluster, at, address_of(at.member));
    };
    let fingerprint = cluster.settings.master_verifier.fingerprint();
    record_changes::credentials_taken(&record, at, &fingerprint).or(Some(record))
}
