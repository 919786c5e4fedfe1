//! A node: its process, its clock, its view of the catalog, its agent, and the engine below it.

use std::collections::VecDeque;

use quorate_base::Revision;
use quorate_control::{CatalogKeyValueMap, NodeSessionTable};

use crate::agent_effects::AgentEffect;
use crate::disk::SimulatedDataFolder;
use crate::engine::{EngineExit, SimulatedEngine};
use crate::simulation::SimulationEvent;

/// A time in milliseconds on a simulated node's own clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct NodeClockTime(pub(crate) u64);

/// The in-memory state of a node's agent.
#[derive(Debug, Default)]
pub(crate) struct AgentState {
    /// The agent's queued atomic actions.
    pub(crate) queue: VecDeque<AgentEffect>,
    /// The simulated agent's generation number, which grows whenever the agent plans actions or gets a reply. Replies and timeouts
    /// that carry an older number are ignored.
    pub(crate) turn: u64,
    pub(crate) busy: bool,
    /// The time of the agent's next poll. The next field is that poll's sequence number.
    pub(crate) inspect: Option<u64>,
    pub(crate) poll_token: u64,
    pub(crate) attempts: u32,
    /// The id of the database engine process that the agent knows of.
    pub(crate) engine: Option<u64>,
    pub(crate) crashed: bool,
    /// The standby that PostgreSQL waits for: node and incarnation.
    pub(crate) waits_for: Option<(usize, u32)>,
    /// Whether the agent has declared the standby in sync, and no later catalog state contradicts that.
    pub(crate) promised: bool,
    pub(crate) well_at: Option<u64>,
    pub(crate) seen_flushed: Option<usize>,
    pub(crate) silent_since: Option<u64>,
}

/// The state of a simulated catalog voter that is the Raft leader, or considers itself so.
#[derive(Debug)]
pub(crate) struct CatalogLeaderState {
    pub(crate) term: u64,
    pub(crate) table: NodeSessionTable,
    /// Since when each node has been considered dead by the catalog's leader, in true simulated time.
    pub(crate) silent_since: [Option<u64>; 3],
    /// The time until which the controller waits for its pending proposal.
    pub(crate) busy_until: u64,
}

/// A simulated node, which is the only one in its zone.
#[derive(Debug)]
pub(crate) struct SimulatedNode {
    pub(crate) up: bool,
    /// The node's incarnation, incremented when it is killed. Events for an earlier one are dropped.
    pub(crate) boot: u32,
    pub(crate) process_paused: bool,
    pub(crate) zone_paused: bool,
    /// The speed of the node's clock, in thousandths of true simulated time.
    pub(crate) rate: u64,
    pub(crate) view: CatalogKeyValueMap,
    pub(crate) is_view_stalled: bool,
    /// The catalog revision in the last reply to this node's lease renewal.
    pub(crate) renewed_at: Revision,
    /// Whether the node's disk was rolled back, and the catalog does not know it yet.
    pub(crate) has_older_disk: bool,
    /// Whether the node's log has lost its end, and the catalog does not know it yet.
    pub(crate) has_short_log: bool,
    pub(crate) lease_until: Option<NodeClockTime>,
    pub(crate) leading: Option<CatalogLeaderState>,
    pub(crate) disk: SimulatedDataFolder,
    pub(crate) engine: Option<SimulatedEngine>,
    pub(crate) last_exit: EngineExit,
    pub(crate) agent: AgentState,
    /// Events that arrived while the node was paused.
    pub(crate) deferred: Vec<SimulationEvent>,
}

impl SimulatedNode {
    pub(crate) fn new(rate: u64) -> SimulatedNode {
        SimulatedNode {
            up: true,
            boot: 0,
            process_paused: false,
            zone_paused: false,
            rate,
            view: CatalogKeyValueMap::default(),
            is_view_stalled: false,
            renewed_at: Revision::default(),
            has_older_disk: false,
            has_short_log: false,
            lease_until: None,
            leading: None,
            disk: SimulatedDataFolder::default(),
            engine: None,
            last_exit: EngineExit::Killed,
            agent: AgentState::default(),
            deferred: Vec::new(),
        }
    }

    /// Whether the node's process is running.
    pub(crate) fn runs(&self) -> bool {
        self.up && !self.process_paused && !self.zone_paused
    }

    /// Whether the node has a database engine that is currently running: its zone is up and not paused.
    pub(crate) fn engine_runs(&self) -> bool {
        self.up && !self.zone_paused && self.engine.is_some()
    }

    pub(crate) fn local(&self, now: u64) -> NodeClockTime {
        NodeClockTime(now * self.rate / 1_000)
    }

    pub(crate) fn lease_held(&self, now: u64) -> bool {
        self.lease_until
            .is_some_and(|until| self.local(now) < until)
    }

    /// Passes the lease's current deadline to the engine's watchdog (guard).
    pub(crate) fn hand_on_lease(&mut self) {
        let until = self.lease_until.unwrap_or_default();
        if let Some(engine) = self.engine.as_mut().filter(|e| e.fenced) {
            engine.deadline = until;
        }
    }

    /// Stops the node's simulated database server, if it runs, and records how it ended.
    pub(crate) fn end_engine(&mut self, exit: EngineExit) {
        if self.engine.take().is_some() {
            self.last_exit = exit;
        }
    }
}
