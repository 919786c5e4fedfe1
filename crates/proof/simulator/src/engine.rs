//! A model of a database server: takes writes, waits for its standby or not, streams, can be killed at any time.

use std::collections::BTreeMap;

use crate::node::NodeClockTime;

/// The synchronous standby that commits wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncStandbySetting {
    /// A nonexistent standby, which makes every commit wait. Naming it is the first phase of safely enabling synchronous
    /// replication.
    Nobody,
    /// Commits wait for the standby on the node with this index.
    Standby(usize),
}

/// How an engine ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EngineExit {
    /// The engine exited without being killed.
    Crashed,
    /// The engine was killed by its lease watchdog or by its node.
    Killed,
}

/// A simulated primary's record of one standby or replica that streams its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PrimarySideFollowerState {
    pub(crate) connection: u64,
    /// The follower's last reported flush position; none before its first report.
    pub(crate) flushed: Option<usize>,
    /// The log position from which the upstream sends next.
    pub(crate) from: usize,
    pub(crate) heard_at: u64,
}

/// A running simulated database server. Its data is on its node's simulated disk.
#[derive(Debug, Clone)]
pub(crate) struct SimulatedEngine {
    /// A unique id of this engine process, which changes at each start.
    pub(crate) run: u64,
    pub(crate) leads: bool,
    /// The epoch at which it was started or promoted as leader.
    pub(crate) epoch: u64,
    /// The configured synchronous standby.
    pub(crate) sync_named: Option<SyncStandbySetting>,
    /// The synchronous standby in effect, which follows the configuration with a delay.
    pub(crate) sync: Option<SyncStandbySetting>,
    /// The writes that wait for the synchronous standby, keyed by the log position after each.
    pub(crate) waiting: BTreeMap<usize, u64>,
    pub(crate) peers: BTreeMap<usize, PrimarySideFollowerState>,
    /// The node that this engine replicates from.
    pub(crate) upstream: Option<usize>,
    pub(crate) connection: Option<(u64, u64)>,
    pub(crate) heard_at: u64,
    /// Whether the engine is killed when its node's lease expires. The next field is that deadline, by the node's clock.
    pub(crate) fenced: bool,
    pub(crate) deadline: NodeClockTime,
    /// The log's end at the time when all commits were known to wait for the standby (the sync barrier).
    pub(crate) barrier: usize,
}

impl SimulatedEngine {
    pub(crate) fn new(
        run: u64,
        leads: bool,
        epoch: u64,
        upstream: Option<usize>,
    ) -> SimulatedEngine {
        SimulatedEngine {
            run,
            leads,
            epoch,
            sync_named: None,
            sync: None,
            waiting: BTreeMap::new(),
            peers: BTreeMap::new(),
            upstream,
            connection: None,
            heard_at: 0,
            fenced: false,
            deadline: NodeClockTime(0),
            barrier: 0,
        }
    }

    /// Removes and returns the waiting writes that can be acknowledged.
    pub(crate) fn release(&mut self) -> Vec<u64> {
        let upto = match self.sync {
            None => usize::MAX,
            Some(SyncStandbySetting::Nobody) => return Vec::new(),
            Some(SyncStandbySetting::Standby(node)) => self
                .peers
                .get(&node)
                .and_then(|peer| peer.flushed)
                .unwrap_or(0),
        };
        let mut released = Vec::new();
        while let Some(entry) = self.waiting.first_entry().filter(|e| *e.key() <= upto) {
            released.push(entry.remove());
        }
        released
    }
}
