//! An agent's actions on its disk, its engine and the catalog, one effect at a time: a node can die between any two.

use quorate_base::Epoch;
use quorate_rds::decide::follower_recopy::{
    RecopyDecision, RecopyInputs, RecopyState, STREAM_TIMEOUT, decide_stream,
};
use quorate_rds::model::PrimaryOrStandby;

use crate::database_record::{database, node_id};
use crate::disk::{CopyMarkerFile, SimulatedWal};
use crate::engine::{EngineExit, SimulatedEngine, SyncStandbySetting};
use crate::history_and_violations::InvariantViolation;
use crate::record_update::ConditionalRecordUpdate;
use crate::simulation::{Simulation, SimulationEvent};

/// How long a node's agent waits for its database engine in one action, such as enabling synchronous replication.
const BARRIER_TIMEOUT_MS: u64 = 10_000;
/// How long a simulated node's agent waits for the catalog's reply.
pub(crate) const PATIENCE_MS: u64 = 2_000;
/// Pause before a node's agent retries after a failed action.
const RETRY_MS: u64 = 200;

/// One atomic action of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AgentEffect {
    /// The node's agent stalls for this many milliseconds, as when its disk is slow.
    HeldUp(u64),
    /// Refreshes the agent's catalog view to the latest committed state.
    Newest,
    Change(ConditionalRecordUpdate),
    /// The agent continues only if the latest catalog state says that its node is the primary at this epoch.
    CheckPrimary(u64),
    /// Removes this node's database copy, if the latest catalog state no longer needs it.
    Leave,
    StopEngine,
    RemoveData,
    /// Continues only if the follower is still not receiving a replication stream.
    CheckSilent,
    /// Replaces the node's data with the newly made copy, which then replicates from the primary of this epoch.
    TakeFresh(u64),
    InitData,
    Copy(usize),
    /// Begins a `pg_rewind` with this node as the source. A crash before it finishes leaves an inconsistent copy.
    Rewind(usize),
    FinishRewind(usize),
    FinishCopy(usize),
    Mark(u64, bool),
    LaunchLeader(u64),
    LaunchFollower(Option<usize>),
    Promote(u64),
    Fence(bool),
    Name(Option<SyncStandbySetting>),
    AwaitStream(usize),
    AwaitSwitch,
    NoteBarrier,
    AwaitBarrier(usize),
    AwaitRelease,
    Waits(Option<(usize, u32)>),
    Promised,
    Denied,
}

/// The outcome of one atomic action of a node's agent.
enum EffectOutcome {
    /// The agent's action is done; its next one runs after this many milliseconds.
    Next(u64),
    /// The agent retries the same action shortly, because a condition does not hold yet.
    Again,
    /// The agent waits for the reply to its request.
    Await,
    /// The simulated agent's action failed. The agent polls again after a pause.
    Failed,
}

impl Simulation {
    pub(crate) fn act(&mut self, node: usize, turn: u64) {
        if self.nodes[node].agent.turn != turn {
            return;
        }
        let Some(effect) = self.nodes[node].agent.queue.front().copied() else {
            self.nodes[node].agent.busy = false;
            self.poll(node);
            return;
        };
        match self.perform(node, turn, effect) {
            EffectOutcome::Next(ms) => {
                self.nodes[node].agent.attempts = 0;
                self.nodes[node].agent.queue.pop_front();
                self.after(ms, SimulationEvent::Act(node, turn));
            }
            EffectOutcome::Again => {
                self.nodes[node].agent.attempts += 1;
                if u64::from(self.nodes[node].agent.attempts) * 20 > BARRIER_TIMEOUT_MS {
                    self.abandon(node);
                } else {
                    self.after(20, SimulationEvent::Act(node, turn));
                }
            }
            EffectOutcome::Await => self.after(PATIENCE_MS, SimulationEvent::GiveUp(node, turn)),
            EffectOutcome::Failed => self.abandon(node),
        }
    }

    /// Drops the queued actions of a node's agent. If it was enabling synchronous replication, the previous synchronous standby is
    /// restored, as the real `Undo` does.
    pub(crate) fn abandon(&mut self, node: usize) {
        let agent = &mut self.nodes[node].agent;
        let in_barrier = agent
            .queue
            .iter()
            .any(|e| matches!(e, AgentEffect::AwaitBarrier(_)));
        agent.queue.clear();
        agent.busy = false;
        agent.turn += 1;
        let named = agent
            .waits_for
            .map(|(standby, _)| SyncStandbySetting::Standby(standby));
        if in_barrier {
            self.set_sync_standby(node, named);
        }
        self.wake(node, RETRY_MS);
    }

    pub(crate) fn give_up(&mut self, node: usize, turn: u64) {
        if self.nodes[node].agent.turn == turn {
            self.abandon(node);
        }
    }

    fn perform(&mut self, node: usize, turn: u64, effect: AgentEffect) -> EffectOutcome {
        match effect {
            AgentEffect::HeldUp(ms) => EffectOutcome::Next(ms),
            AgentEffect::Newest | AgentEffect::Change(_) => {
                if let Some(leader) = self.region.leader {
                    let boot = self.nodes[node].boot;
                    self.send(node, leader, SimulationEvent::AskNewest(node, boot, turn));
                }
                EffectOutcome::Await
            }
            AgentEffect::CheckPrimary(epoch) => self.check_primary(node, epoch),
            AgentEffect::Leave => self.leave(node),
            AgentEffect::StopEngine => {
                self.nodes[node].end_engine(EngineExit::Killed);
                self.forget_engine(node);
                EffectOutcome::Next(20)
            }
            AgentEffect::RemoveData
            | AgentEffect::InitData
            | AgentEffect::Mark(..)
            | AgentEffect::TakeFresh(_) => self.on_disk(node, effect),
            AgentEffect::CheckSilent => self.check_silent(node),
            AgentEffect::Copy(from)
            | AgentEffect::FinishCopy(from)
            | AgentEffect::Rewind(from)
            | AgentEffect::FinishRewind(from) => self.align(node, effect, from),
            AgentEffect::LaunchLeader(epoch) => self.launch_leader(node, epoch),
            AgentEffect::LaunchFollower(upstream) => {
                self.launch(node, SimulatedEngine::new(0, false, 0, upstream))
            }
            AgentEffect::Promote(epoch) => self.promote(node, epoch),
            AgentEffect::Waits(waits_for) => {
                self.nodes[node].agent.waits_for = waits_for;
                EffectOutcome::Next(1)
            }
            AgentEffect::Promised | AgentEffect::Denied => {
                self.nodes[node].agent.promised = effect == AgentEffect::Promised;
                EffectOutcome::Next(1)
            }
            _ => self.on_engine(node, effect),
        }
    }

    fn check_primary(&mut self, node: usize, epoch: u64) -> EffectOutcome {
        let topology = database(&self.nodes[node].view).map(|d| d.record.topology);
        let still = topology.is_some_and(|t| {
            t.epoch == Epoch(epoch) && t.primary == Some(node_id(node)) && !t.primary_down
        });
        if still {
            EffectOutcome::Next(1)
        } else {
            EffectOutcome::Failed
        }
    }

    fn leave(&mut self, node: usize) -> EffectOutcome {
        let wanted = database(&self.nodes[node].view)
            .is_some_and(|d| d.record.topology.members.contains_key(&node_id(node)));
        if wanted {
            return EffectOutcome::Failed;
        }
        self.nodes[node].end_engine(EngineExit::Killed);
        self.forget_engine(node);
        let in_sync = database(&self.nodes[node].view).is_some_and(|d| d.record.topology.in_sync);
        if !in_sync && !self.rules.leave_at_once {
            return EffectOutcome::Failed;
        }
        let was_complete = self.nodes[node].disk.is_complete();
        self.nodes[node].disk = crate::disk::SimulatedDataFolder::default();
        let others = self.nodes.iter().filter(|other| other.disk.is_complete());
        if was_complete && others.count() < 2 {
            self.thrown_away(node);
        }
        EffectOutcome::Next(5)
    }

    fn thrown_away(&mut self, node: usize) {
        let node = node_id(node).to_string();
        self.breach(InvariantViolation::ThrownAway { node });
    }

    fn check_silent(&mut self, node: usize) -> EffectOutcome {
        let Some(engine) = &self.nodes[node].engine else {
            return EffectOutcome::Failed;
        };
        let step = decide_stream(RecopyInputs {
            streams: engine.connection.is_some(),
            has_upstream: engine.upstream.is_some(),
            silent_for: STREAM_TIMEOUT,
            fresh: RecopyState::Whole,
        });
        if step == RecopyDecision::Take {
            return EffectOutcome::Next(1);
        }
        self.nodes[node].disk.fresh = None;
        EffectOutcome::Failed
    }

    /// Replaces a standby's data with the fresh copy, like `TrackedParameter::take_fresh`. Fails if the standby is promotable or was
    /// promoted.
    fn take_fresh(&mut self, node: usize, epoch: u64) -> EffectOutcome {
        let topology = database(&self.nodes[node].view).map(|d| d.record.topology);
        let own = node_id(node);
        let topology = topology.filter(|t| {
            !t.is_promotable(&own) && t.role_of(&own) == Some(PrimaryOrStandby::Standby)
        });
        let member = topology.and_then(|t| t.members.get(&own).cloned());
        let disk = &mut self.nodes[node].disk;
        let (Some(fresh), Some(member)) = (disk.fresh.take(), member) else {
            return EffectOutcome::Failed;
        };
        disk.data = Some(fresh);
        disk.half_rewound = false;
        disk.marker = Some(CopyMarkerFile {
            incarnation: member.incarnation,
            epoch,
            led: false,
        });
        self.observe_incarnation(node, member.incarnation);
        EffectOutcome::Next(self.pick(5, 60))
    }

    fn on_disk(&mut self, node: usize, effect: AgentEffect) -> EffectOutcome {
        let topology = database(&self.nodes[node].view).map(|d| d.record.topology);
        let incarnation = topology.and_then(|t| Some(t.members.get(&node_id(node))?.incarnation));
        let state = &mut self.nodes[node];
        match effect {
            AgentEffect::RemoveData => {
                let was_complete = state.disk.is_complete();
                state.disk.remove_data();
                if was_complete {
                    self.thrown_away(node);
                }
            }
            AgentEffect::TakeFresh(epoch) => return self.take_fresh(node, epoch),
            AgentEffect::InitData => state.disk.data = Some(SimulatedWal::empty()),
            AgentEffect::Mark(epoch, led) => {
                let incarnation = incarnation.unwrap_or_default();
                state.disk.marker = Some(CopyMarkerFile {
                    incarnation,
                    epoch,
                    led,
                });
            }
            _ => {}
        }
        EffectOutcome::Next(self.pick(5, 60))
    }

    fn align(&mut self, node: usize, effect: AgentEffect, from: usize) -> EffectOutcome {
        let there = self.nodes[from].engine_runs() && self.linked(node, from) && node != from;
        let Some(source) = self.nodes[from].disk.data.clone().filter(|_| there) else {
            return EffectOutcome::Failed;
        };
        let state = &mut self.nodes[node];
        let then = match effect {
            AgentEffect::Copy(_) => AgentEffect::FinishCopy(from),
            AgentEffect::Rewind(_) => {
                let Some(data) = &state.disk.data else {
                    return EffectOutcome::Failed;
                };
                if !data.needs_rewind(&source) {
                    return EffectOutcome::Next(100);
                }
                state.disk.half_rewound = true;
                AgentEffect::FinishRewind(from)
            }
            AgentEffect::FinishCopy(_) => {
                state.disk.fresh = Some(source);
                return EffectOutcome::Next(20);
            }
            _ => {
                state.disk.data = Some(source);
                state.disk.half_rewound = false;
                return EffectOutcome::Next(20);
            }
        };
        state.agent.queue.insert(1, then);
        EffectOutcome::Next(self.pick(150, 1_500))
    }

    fn launch_leader(&mut self, node: usize, epoch: u64) -> EffectOutcome {
        let Some(topology) = database(&self.nodes[node].view).map(|d| d.record.topology) else {
            return EffectOutcome::Failed;
        };
        let standby = topology.standby().filter(|_| topology.in_sync);
        let standby =
            standby.map(|(id, member)| (crate::database_record::index_of(id), member.incarnation));
        let mut engine = SimulatedEngine::new(0, true, epoch, None);
        engine.sync_named = standby.map(|(index, _)| SyncStandbySetting::Standby(index));
        engine.sync = engine.sync_named.filter(|_| !self.rules.waits_late);
        engine.fenced = standby.is_some();
        engine.deadline = self.nodes[node].lease_until.unwrap_or_default();
        let first = topology.serving.is_none();
        let ended = self.launch(node, engine);
        self.nodes[node].agent.waits_for = standby;
        if self.rules.waits_late {
            let named = standby.map(|(index, _)| SyncStandbySetting::Standby(index));
            self.set_sync_standby(node, named);
        }
        self.arm_watchdog(node);
        if first {
            self.observe_beginning(node, epoch, false);
        }
        ended
    }

    fn launch(&mut self, node: usize, mut engine: SimulatedEngine) -> EffectOutcome {
        engine.run = self.new_serial();
        engine.heard_at = self.now;
        let what = if engine.leads { "leader" } else { "follower" };
        let state = &mut self.nodes[node];
        state.agent.engine = Some(engine.run);
        state.agent.crashed = false;
        state.agent.silent_since = None;
        state.engine = Some(engine);
        self.observed
            .note(self.now, || format!("{node} starts its engine as {what}"));
        EffectOutcome::Next(self.pick(20, 300))
    }

    fn promote(&mut self, node: usize, epoch: u64) -> EffectOutcome {
        let failover = database(&self.nodes[node].view).and_then(|d| d.record.topology.failover);
        let silent = failover.is_some_and(|f| f.reason.contains("does not answer"));
        let state = &mut self.nodes[node];
        let (Some(engine), Some(data)) = (state.engine.as_mut(), state.disk.data.as_mut()) else {
            return EffectOutcome::Failed;
        };
        data.promote();
        engine.leads = true;
        engine.epoch = epoch;
        engine.upstream = None;
        engine.connection = None;
        state.agent.waits_for = None;
        state.agent.promised = false;
        state.agent.well_at = None;
        state.agent.seen_flushed = None;
        self.observed
            .note(self.now, || format!("{node} is promoted at epoch {epoch}"));
        self.observe_beginning(node, epoch, silent);
        EffectOutcome::Next(self.pick(5, 100))
    }

    /// Sets the simulated engine's synchronous standby. The change takes effect asynchronously, with a configuration reload.
    fn set_sync_standby(&mut self, node: usize, names: Option<SyncStandbySetting>) {
        let delay = self.pick(1, 60);
        if let Some(engine) = self.nodes[node].engine.as_mut() {
            engine.sync_named = names;
            let run = engine.run;
            self.after(delay, SimulationEvent::Reload(node, run, names));
        }
    }

    fn on_engine(&mut self, node: usize, effect: AgentEffect) -> EffectOutcome {
        if let AgentEffect::Name(names) = effect {
            self.set_sync_standby(node, names);
        }
        let state = &mut self.nodes[node];
        let (Some(engine), Some(data)) = (state.engine.as_mut(), state.disk.data.as_ref()) else {
            return EffectOutcome::Failed;
        };
        let when = |holds: bool| {
            if holds {
                EffectOutcome::Next(1)
            } else {
                EffectOutcome::Again
            }
        };
        match effect {
            AgentEffect::Fence(fenced) => {
                engine.fenced = fenced;
                engine.deadline = state.lease_until.unwrap_or_default();
                self.arm_watchdog(node);
                EffectOutcome::Next(1)
            }
            AgentEffect::AwaitStream(standby) => when(
                engine
                    .peers
                    .get(&standby)
                    .is_some_and(|p| p.flushed.is_some()),
            ),
            AgentEffect::AwaitSwitch => when(engine.sync == Some(SyncStandbySetting::Nobody)),
            AgentEffect::NoteBarrier => {
                engine.barrier = data.log.len();
                EffectOutcome::Next(1)
            }
            AgentEffect::AwaitBarrier(standby) => {
                let named = engine.sync == Some(SyncStandbySetting::Standby(standby));
                let flushed = engine.peers.get(&standby).and_then(|peer| peer.flushed);
                when(named && flushed.is_some_and(|at| at >= engine.barrier))
            }
            AgentEffect::AwaitRelease => when(engine.sync.is_none()),
            _ => EffectOutcome::Next(1),
        }
    }
}
