//! A model of a node's agent: it gathers facts, calls the product's decision functions, and breaks each step into atomic effects.

use std::time::Duration;

use quorate_base::Epoch;
use quorate_rds::decide::follower_recopy::{
    RecopyDecision, RecopyInputs, RecopyState, decide_stream,
};
use quorate_rds::decide::member::{
    FollowedPrimaryId, MemberDataProvenance, MemberStep, MemberStepInputs, ObservedEngineState,
    UpstreamPrimary, decide_member,
};
use quorate_rds::decide::sync_replication::{
    ObservedSyncReplicationState, PrimaryAgentSyncStep, decide_sync,
};
use quorate_rds::model::{DesiredInstanceState, InstanceMemberLifecycle, PrimaryOrStandby};

use crate::agent_effects::AgentEffect;
use crate::database_record::{DatabaseCatalogRecord, ID, database, index_of, node_id};
use crate::engine::{EngineExit, SyncStandbySetting};
use crate::record_update::ConditionalRecordUpdate;
use crate::simulation::{Simulation, SimulationEvent};

/// The agent's polling interval, as in `rds::agent`.
const POLL_EVERY_MS: u64 = 500;
const STANDBY_LOSS_MS: u64 = 1_500;
/// The replication lag, in writes, up to which a standby counts as caught up.
const CAUGHT_UP_WRITES: usize = 40;

impl Simulation {
    /// Schedules the agent's next poll after this many milliseconds, unless one is due earlier.
    pub(crate) fn wake(&mut self, node: usize, ms: u64) {
        let at = self.now + ms.max(1);
        let agent = &mut self.nodes[node].agent;
        if agent.inspect.is_some_and(|due| due <= at) {
            return;
        }
        agent.inspect = Some(at);
        agent.poll_token += 1;
        let token = agent.poll_token;
        self.after(ms, SimulationEvent::Poll(node, token));
    }

    pub(crate) fn poll_due(&mut self, node: usize, token: u64) {
        let agent = &mut self.nodes[node].agent;
        if agent.poll_token == token {
            agent.inspect = None;
            self.poll(node);
        }
    }

    /// Runs one poll of a node's agent, which queues the agent's next actions.
    pub(crate) fn poll(&mut self, node: usize) {
        if self.nodes[node].agent.busy || !self.nodes[node].up {
            return;
        }
        self.notice_exit(node);
        let Some(database) = database(&self.nodes[node].view).map(|stored| stored.record) else {
            self.wake(node, POLL_EVERY_MS);
            return;
        };
        let effects = match database.topology.role_of(&node_id(node)) {
            _ if self.nodes[node].has_older_disk => {
                vec![AgentEffect::Change(ConditionalRecordUpdate::RolledBack)]
            }
            _ if self.nodes[node].has_short_log => {
                vec![AgentEffect::Change(ConditionalRecordUpdate::ShortLog)]
            }
            None => vec![AgentEffect::Newest, AgentEffect::Leave],
            Some(role) => self.effects_of(node, &database, role),
        };
        if effects.is_empty()
            || self.nodes[node].disk.data.is_none() && effects.contains(&AgentEffect::Leave)
        {
            let pause = self.pick(50, POLL_EVERY_MS);
            self.wake(node, pause);
            return;
        }
        self.set_out(node, effects);
    }

    fn set_out(&mut self, node: usize, effects: Vec<AgentEffect>) {
        let agent = &mut self.nodes[node].agent;
        agent.queue = effects.into();
        agent.busy = true;
        agent.attempts = 0;
        agent.turn += 1;
        let turn = agent.turn;
        self.after(1, SimulationEvent::Act(node, turn));
    }

    fn notice_exit(&mut self, node: usize) {
        let state = &mut self.nodes[node];
        let there = state.engine.as_ref().map(|e| e.run);
        if state.agent.engine.is_some() && state.agent.engine != there {
            state.agent.crashed = state.last_exit == EngineExit::Crashed;
            self.forget_engine(node);
        }
    }

    /// Models `TrackedParameter::drop_engine`: the agent forgets its database engine.
    pub(crate) fn forget_engine(&mut self, node: usize) {
        let agent = &mut self.nodes[node].agent;
        agent.engine = None;
        agent.waits_for = None;
        agent.promised = false;
        agent.well_at = None;
        agent.seen_flushed = None;
    }

    /// The node and epoch of the primary that a standby should replicate from, if it is available.
    fn upstream(database: &DatabaseCatalogRecord) -> Option<(usize, UpstreamPrimary)> {
        let topology = &database.topology;
        let address = topology
            .primary_member()?
            .address
            .filter(|_| topology.is_followable())?;
        let lineage = own(topology.epoch);
        Some((
            index_of(topology.primary.as_ref()?),
            UpstreamPrimary { address, lineage },
        ))
    }

    fn facts(
        &self,
        node: usize,
        database: &DatabaseCatalogRecord,
        role: PrimaryOrStandby,
    ) -> MemberStepInputs {
        let topology = &database.topology;
        let state = &self.nodes[node];
        let incarnation = topology.members[&node_id(node)].incarnation;
        let whole = state.disk.data.is_some() && !state.disk.half_rewound;
        let copy = match state.disk.marker.filter(|_| whole) {
            None => MemberDataProvenance::None,
            Some(marker) if marker.incarnation != incarnation => MemberDataProvenance::Outdated,
            Some(marker) if marker.led => MemberDataProvenance::Led(own(Epoch(marker.epoch))),
            Some(marker) => MemberDataProvenance::Followed(own(Epoch(marker.epoch))),
        };
        let engine = match &state.engine {
            None => ObservedEngineState::Down,
            Some(engine) if engine.leads => ObservedEngineState::Leads,
            Some(_) => ObservedEngineState::Follows,
        };
        let leads = role == PrimaryOrStandby::Primary;
        MemberStepInputs {
            desired: DesiredInstanceState::Running,
            leads,
            own: own(topology.epoch),
            is_replica: false,
            ever_served: topology.serving.is_some(),
            primary_down: topology.primary_down,
            in_sync: topology.in_sync,
            failed: topology.members[&node_id(node)].state == InstanceMemberLifecycle::Failed,
            behind: topology.is_behind(&node_id(node)),
            resumes: topology.resumes,
            upstream: Simulation::upstream(database)
                .filter(|_| !leads)
                .map(|(_, facts)| facts),
            copy,
            engine,
            crashed: state.agent.crashed,
            upgrades: false,
            lease_held: state.lease_held(self.now),
        }
    }

    fn effects_of(
        &mut self,
        node: usize,
        database: &DatabaseCatalogRecord,
        role: PrimaryOrStandby,
    ) -> Vec<AgentEffect> {
        let facts = self.facts(node, database, role);
        let known = database.topology.members[&node_id(node)].address.is_some();
        if facts.engine != ObservedEngineState::Down && !known && !self.rules.write_address_once {
            return vec![AgentEffect::Change(ConditionalRecordUpdate::Address)];
        }
        let step = decide_member(&facts);
        let epoch = facts.own.epoch.0;
        let upstream =
            Simulation::upstream(database).map(|(index, facts)| (index, facts.lineage.epoch.0));
        let building = AgentEffect::Change(ConditionalRecordUpdate::State(
            InstanceMemberLifecycle::Building,
        ));
        let running = AgentEffect::Change(ConditionalRecordUpdate::State(
            InstanceMemberLifecycle::Running,
        ));
        let is_noted =
            database.topology.members[&node_id(node)].state == InstanceMemberLifecycle::Running;
        match step {
            MemberStep::Supervise if !is_noted => vec![running],
            MemberStep::Supervise if facts.leads => self.supervise_leader(node, database),
            MemberStep::Supervise => self.supervise_follower(node, database),
            MemberStep::Stop => vec![AgentEffect::StopEngine],
            MemberStep::Remove => vec![AgentEffect::StopEngine, AgentEffect::RemoveData],
            MemberStep::Initialize => {
                vec![
                    building,
                    AgentEffect::RemoveData,
                    AgentEffect::InitData,
                    AgentEffect::Mark(epoch, true),
                ]
            }
            MemberStep::Copy(from) => {
                let index = upstream.map_or(0, |(index, _)| index);
                let mut effects = vec![building];
                effects.extend(self.copy_afresh(index, from.lineage.epoch.0));
                effects
            }
            MemberStep::Turn(from) => vec![AgentEffect::Mark(from.lineage.epoch.0, false)],
            MemberStep::Realign(_) => self.realign(database),
            MemberStep::StartLeader => self.start_primary(epoch),
            MemberStep::StartFollower(from) => {
                let index = from.and(upstream).map(|(index, _)| index);
                vec![
                    AgentEffect::LaunchFollower(index),
                    AgentEffect::Change(ConditionalRecordUpdate::Address),
                    running,
                ]
            }
            MemberStep::Promote => vec![
                AgentEffect::Newest,
                AgentEffect::CheckPrimary(epoch),
                AgentEffect::Promote(epoch),
                AgentEffect::Mark(epoch, true),
            ],
            MemberStep::ReportDown => {
                vec![AgentEffect::Change(ConditionalRecordUpdate::Down(epoch))]
            }
            MemberStep::Lost(_) => {
                let failed = AgentEffect::Change(ConditionalRecordUpdate::State(
                    InstanceMemberLifecycle::Failed,
                ));
                let down = facts
                    .in_sync
                    .then_some(AgentEffect::Change(ConditionalRecordUpdate::Down(epoch)));
                std::iter::once(failed).chain(down).collect()
            }
            MemberStep::Resume => vec![AgentEffect::Mark(epoch, true)],
            MemberStep::Rebuild => vec![AgentEffect::Change(ConditionalRecordUpdate::Anew)],
            MemberStep::Found => vec![building],
            MemberStep::Wait(_) | MemberStep::Upgrade => Vec::new(),
        }
    }

    fn start_primary(&self, epoch: u64) -> Vec<AgentEffect> {
        let claim = if self.rules.waits_late && !self.rules.trust_first_commits {
            AgentEffect::Change(ConditionalRecordUpdate::NotInSync(epoch))
        } else if self.rules.start_without_claim {
            AgentEffect::Newest
        } else {
            AgentEffect::Change(ConditionalRecordUpdate::Claim)
        };
        vec![
            claim,
            AgentEffect::CheckPrimary(epoch),
            AgentEffect::LaunchLeader(epoch),
            AgentEffect::Change(ConditionalRecordUpdate::Address),
        ]
    }

    fn copy_afresh(&self, from: usize, epoch: u64) -> Vec<AgentEffect> {
        let copy = [
            AgentEffect::Copy(from),
            AgentEffect::StopEngine,
            AgentEffect::Change(ConditionalRecordUpdate::Anew),
            AgentEffect::TakeFresh(epoch),
        ];
        let first = self
            .rules
            .remove_before_copy
            .then_some(AgentEffect::RemoveData);
        first.into_iter().chain(copy).collect()
    }

    fn realign(&mut self, database: &DatabaseCatalogRecord) -> Vec<AgentEffect> {
        let Some((from, facts)) = Simulation::upstream(database) else {
            return Vec::new();
        };
        vec![
            AgentEffect::StopEngine,
            AgentEffect::Change(ConditionalRecordUpdate::State(
                InstanceMemberLifecycle::Building,
            )),
            AgentEffect::Rewind(from),
            AgentEffect::Mark(facts.lineage.epoch.0, false),
        ]
    }

    fn supervise_leader(
        &mut self,
        node: usize,
        database: &DatabaseCatalogRecord,
    ) -> Vec<AgentEffect> {
        let topology = &database.topology;
        let epoch = topology.epoch.0;
        self.nodes[node].agent.engine = self.nodes[node].engine.as_ref().map(|e| e.run);
        if !topology.is_serving() {
            return vec![AgentEffect::Change(ConditionalRecordUpdate::Serving(epoch))];
        }
        if !topology.is_followable() {
            return vec![AgentEffect::Change(ConditionalRecordUpdate::Followable(
                epoch,
            ))];
        }
        self.reconcile_sync_standby(node, database)
    }

    /// Decides whether the primary starts or stops waiting for its standby. Models `SyncStandbyTracker::update_view` and
    /// `TrackedParameter::reconcile_sync_standby`.
    fn reconcile_sync_standby(
        &mut self,
        node: usize,
        database: &DatabaseCatalogRecord,
    ) -> Vec<AgentEffect> {
        let now = self.now;
        let rules = self.rules;
        let topology = &database.topology;
        let standby = topology
            .standby()
            .map(|(id, member)| (index_of(id), member.incarnation));
        let state = &mut self.nodes[node];
        let head = state.disk.data.as_ref().map_or(0, |data| data.log.len());
        let peer = standby.and_then(|(index, _)| state.engine.as_ref()?.peers.get(&index).copied());
        let flushed = peer.and_then(|peer| peer.flushed);
        let agent = &mut state.agent;
        let has_all = flushed.is_some_and(|at| at >= head);
        if flushed > agent.seen_flushed || has_all || agent.well_at.is_none() {
            agent.well_at = Some(now);
        }
        agent.seen_flushed = flushed.or(agent.seen_flushed);
        let silent_ms = agent.well_at.map_or(0, |at| now - at);
        let waits_for_another = agent.waits_for.is_some() && agent.waits_for != standby;
        let facts = ObservedSyncReplicationState {
            in_sync: topology.in_sync,
            declared: agent.promised,
            waits: agent.waits_for.is_some(),
            wanted: standby.is_some_and(|(index, _)| !topology.is_behind(&node_id(index))),
            caught_up: flushed.is_some_and(|at| head - at.min(head) < CAUGHT_UP_WRITES),
            lost: silent_ms >= STANDBY_LOSS_MS || waits_for_another && !rules.wait_for_any,
        };
        let step = decide_sync(facts);
        if let (PrimaryAgentSyncStep::StartWaiting, Some((standby, _))) = (step, standby)
            && self.should_inject_fault(150)
        {
            let held_up = self.inject_before_sync_enabled(node, standby);
            return vec![AgentEffect::HeldUp(held_up)];
        }
        self.sync_effects(step, standby, topology.epoch.0)
    }

    fn sync_effects(
        &self,
        step: PrimaryAgentSyncStep,
        standby: Option<(usize, u32)>,
        epoch: u64,
    ) -> Vec<AgentEffect> {
        let rules = self.rules;
        let stop = [
            AgentEffect::Name(None),
            AgentEffect::AwaitRelease,
            AgentEffect::Waits(None),
            AgentEffect::Fence(false),
        ];
        let deny = [
            AgentEffect::Change(ConditionalRecordUpdate::NotInSync(epoch)),
            AgentEffect::Denied,
        ];
        match (step, standby) {
            (PrimaryAgentSyncStep::StartWaiting, Some(standby)) if rules.no_barrier => vec![
                AgentEffect::Fence(true),
                AgentEffect::Name(Some(SyncStandbySetting::Standby(standby.0))),
                AgentEffect::Waits(Some(standby)),
            ],
            (PrimaryAgentSyncStep::StartWaiting, Some(standby)) => vec![
                AgentEffect::Fence(true),
                AgentEffect::AwaitStream(standby.0),
                AgentEffect::Name(Some(SyncStandbySetting::Nobody)),
                AgentEffect::AwaitSwitch,
                AgentEffect::NoteBarrier,
                AgentEffect::Name(Some(SyncStandbySetting::Standby(standby.0))),
                AgentEffect::AwaitBarrier(standby.0),
                AgentEffect::Waits(Some(standby)),
            ],
            (PrimaryAgentSyncStep::DeclareInSync, Some(standby))
                if rules.forget_unknown_declaration =>
            {
                vec![AgentEffect::Change(ConditionalRecordUpdate::InSync(
                    epoch, standby,
                ))]
            }
            (PrimaryAgentSyncStep::DeclareInSync, Some(standby)) => {
                vec![
                    AgentEffect::Promised,
                    AgentEffect::Change(ConditionalRecordUpdate::InSync(epoch, standby)),
                ]
            }
            (PrimaryAgentSyncStep::DeclareNotInSync, _) if rules.stop_before_declaring => {
                stop.into_iter().chain(deny).collect()
            }
            (PrimaryAgentSyncStep::DeclareNotInSync, _) => deny.into(),
            (PrimaryAgentSyncStep::StopWaiting, _) => stop.into(),
            _ => Vec::new(),
        }
    }

    fn supervise_follower(
        &mut self,
        node: usize,
        database: &DatabaseCatalogRecord,
    ) -> Vec<AgentEffect> {
        let now = self.now;
        let upstream = Simulation::upstream(database);
        let state = &mut self.nodes[node];
        let Some(engine) = state.engine.as_mut() else {
            return Vec::new();
        };
        state.agent.engine = Some(engine.run);
        if let Some((index, _)) = upstream
            && engine.upstream != Some(index)
        {
            engine.upstream = Some(index);
            engine.connection = None;
        }
        let streams = engine.connection.is_some();
        if streams || upstream.is_none() {
            state.agent.silent_since = None;
            return vec![];
        }
        let since = *state.agent.silent_since.get_or_insert(now);
        let step = decide_stream(RecopyInputs {
            streams,
            has_upstream: upstream.is_some(),
            silent_for: Duration::from_millis(now - since),
            fresh: RecopyState::None,
        });
        let (RecopyDecision::Copy, Some((from, facts))) = (step, upstream) else {
            return Vec::new();
        };
        let mut effects = self.copy_afresh(from, facts.lineage.epoch.0);
        // Check again before stopping the database engine: it keeps running while its data is copied afresh, and may have resumed
        // replication.
        let made = effects.iter().position(|e| *e == AgentEffect::StopEngine);
        effects.insert(made.unwrap_or_default(), AgentEffect::CheckSilent);
        effects
    }
}

/// The lineage of the simulated database at an epoch: the identifier of the replication history that a copy of its data continues.
fn own(epoch: Epoch) -> FollowedPrimaryId {
    FollowedPrimaryId {
        resource_id: ID.to_owned(),
        epoch,
    }
}
