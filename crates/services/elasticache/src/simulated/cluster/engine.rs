//! Model engines of one shard, reduced to which of them considers itself primary. Follows Redis's cluster specification.

use quorate_engines::redis::{NodesConfPrimaryState, RedisClusterNode, RedisClusterNodeId, SLOTS};

use crate::decide::fixture;
use crate::simulated::data::{MEMBERS, SimulatedEngineData, number};

/// The number of 100 ms simulation steps without gossip after which an engine suspects another.
const SILENCE_MAX: u64 = 15;
/// The number of simulation steps for which a restarted primary refuses clients, since another may have replaced it.
const REJOIN: u64 = 20;

/// The latest cluster gossip that a simulated server has heard about another one.
#[derive(Debug, Clone, Copy)]
struct SimulatedPeerGossip {
    follows: Option<usize>,
    epoch: u64,
    at: u64,
}

#[derive(Debug, Clone)]
pub(super) struct SimulatedClusterServer {
    pub(super) data: SimulatedEngineData,
    pub(super) epoch: u64,
    /// The simulated server that owns the shard's hash slots, as this server sees it.
    pub(super) owner: Option<usize>,
    serves_from: u64,
    heard: [SimulatedPeerGossip; MEMBERS],
}

/// The simulated Redis Cluster servers, and the cluster bus between them.
#[derive(Debug, Clone)]
pub(super) struct SimulatedRedisCluster {
    pub(super) all: Vec<SimulatedClusterServer>,
}

impl SimulatedRedisCluster {
    /// Creates the engines, with the first as primary.
    pub(super) fn new() -> SimulatedRedisCluster {
        let heard = |member| SimulatedPeerGossip {
            follows: (member != 0).then_some(0),
            epoch: u64::from(member == 0),
            at: 0,
        };
        let server = |member| SimulatedClusterServer {
            data: SimulatedEngineData::new((member != 0).then_some(0)),
            epoch: u64::from(member == 0),
            owner: Some(0),
            serves_from: 0,
            heard: [0, 1, 2].map(heard),
        };
        SimulatedRedisCluster {
            all: (0..MEMBERS).map(server).collect(),
        }
    }

    pub(super) fn start(&mut self, own: usize, now: u64) {
        let server = &mut self.all[own];
        server.data.start();
        server.serves_from = now + REJOIN;
        for heard in &mut server.heard {
            heard.at = now;
        }
    }

    /// Whether the simulated server `own` accepts writes.
    pub(super) fn serves(&self, own: usize, now: u64) -> bool {
        let server = &self.all[own];
        let leads = server.data.follows.is_none() && server.owner == Some(own);
        server.data.runs && leads && now >= server.serves_from
    }

    /// Whether the simulated server `own` knows the newest config epoch of any server.
    pub(super) fn is_current(&self, own: usize) -> bool {
        let newest = self.all.iter().map(|server| server.epoch).max();
        let server = &self.all[own];
        let known = server.heard.iter().map(|heard| heard.epoch).max();
        known.max(Some(server.epoch)) >= newest
    }

    /// Exchanges gossip between all engines that can reach each other.
    pub(super) fn gossip(&mut self, reached: [bool; MEMBERS], now: u64) {
        let there = |servers: &[SimulatedClusterServer], member: usize| {
            reached[member] && servers[member].data.runs
        };
        for timeline_printer in 0..MEMBERS {
            for listener in 0..MEMBERS {
                let both = there(&self.all, timeline_printer) && there(&self.all, listener);
                if timeline_printer != listener && both {
                    let SimulatedClusterServer { epoch, owner, .. } = self.all[timeline_printer];
                    let reported = SimulatedPeerGossip {
                        follows: self.all[timeline_printer].data.follows,
                        epoch,
                        at: now,
                    };
                    let newer = self.all[listener].apply_gossip(
                        listener,
                        timeline_printer,
                        reported,
                        owner == Some(timeline_printer),
                    );
                    if let Some((owner, heard)) = newer {
                        // A server that claims slots is corrected if the receiver knows another owner at a newer epoch.
                        let at = self.all[timeline_printer].heard[owner].at;
                        self.all[timeline_printer].apply_gossip(
                            timeline_printer,
                            owner,
                            SimulatedPeerGossip { at, ..heard },
                            true,
                        );
                    }
                }
            }
        }
    }

    /// A trace summary of each running engine: its primary, the slots' owner, its epoch and its number of writes.
    pub(super) fn trace_summary(&self) -> String {
        let short = |server: &SimulatedClusterServer| match server {
            server if !server.data.runs => String::from("down"),
            server => format!(
                "follows {:?}{} slots {:?} epoch {} has {}",
                server.data.follows,
                if server.data.linked { " linked" } else { "" },
                server.owner,
                server.epoch,
                server.data.log.len()
            ),
        };
        let all: Vec<String> = self.all.iter().map(short).collect();
        all.join(" | ")
    }

    pub(super) fn follow(&mut self, own: usize, primary: usize) {
        self.all[own].data.turn(Some(primary));
    }

    /// The config epoch and slots with which the simulated server `own` would start as a primary; none if it would not be one.
    pub(super) fn primary_claim(&self, own: usize) -> Option<NodesConfPrimaryState> {
        let server = &self.all[own];
        let lead = NodesConfPrimaryState {
            epoch: server.epoch,
            has_slots: server.owner == Some(own),
        };
        (server.data.follows.is_none() && lead.has_slots).then_some(lead)
    }

    /// Makes the engine start as a replica of the successor elected at this epoch.
    pub(super) fn follow_successor(&mut self, own: usize, successor: usize, epoch: u64) {
        let server = &mut self.all[own];
        server.heard[successor].follows = None;
        server.heard[successor].epoch = epoch;
        server.owner = Some(successor);
        server.data.turn(Some(successor));
    }

    /// Simulates `CLUSTER FAILOVER TAKEOVER`: the server becomes primary at an epoch above all that it knows.
    pub(super) fn take_over(&mut self, own: usize) {
        let server = &mut self.all[own];
        let known = server.heard.iter().map(|heard| heard.epoch).max();
        server.epoch = server.epoch.max(known.unwrap_or(0)) + 1;
        server.data.turn(None);
        server.owner = Some(own);
    }

    /// The simulated server's reply to `CLUSTER NODES`.
    pub(super) fn nodes(&self, own: usize, now: u64) -> Vec<RedisClusterNode> {
        let server = &self.all[own];
        let node = |member: usize| {
            let myself = member == own;
            let heard = server.heard[member];
            let (follows, epoch) = if myself {
                let follows = server.data.follows;
                let primary = follows.map(|primary| server.heard[primary].epoch);
                (follows, primary.unwrap_or(server.epoch))
            } else {
                (heard.follows, heard.epoch)
            };
            let silent = !myself && now - heard.at > SILENCE_MAX;
            RedisClusterNode {
                id: id(member),
                address: Some(fixture::at(number(member))),
                myself,
                leads: follows.is_none(),
                handshake: false,
                suspected: silent,
                failed: false,
                follows: follows.map(id),
                config_epoch: epoch,
                linked: !silent,
                slots: (server.owner == Some(member))
                    .then_some((0, SLOTS - 1))
                    .into_iter()
                    .collect(),
                migrating: Vec::new(),
                importing: Vec::new(),
            }
        };
        (0..MEMBERS).map(node).collect()
    }
}

impl AsMut<SimulatedEngineData> for SimulatedClusterServer {
    fn as_mut(&mut self) -> &mut SimulatedEngineData {
        &mut self.data
    }
}

impl SimulatedClusterServer {
    /// Applies another engine's gossip. Returns the newer owner of the slots that it claims, if any.
    fn apply_gossip(
        &mut self,
        own: usize,
        from: usize,
        reported: SimulatedPeerGossip,
        has_slots: bool,
    ) -> Option<(usize, SimulatedPeerGossip)> {
        self.heard[from] = reported;
        if reported.follows.is_some() {
            // The sender is a replica, so it cannot still own the shard's slots.
            if self.owner == Some(from) {
                self.owner = None;
            }
            return None;
        }
        let known = self.owner.map(|owner| {
            let own_epoch = SimulatedPeerGossip {
                follows: None,
                epoch: self.epoch,
                at: reported.at,
            };
            let heard = if owner == own {
                own_epoch
            } else {
                self.heard[owner]
            };
            (owner, heard)
        });
        if !has_slots || self.owner == Some(from) {
            return None;
        }
        if known.is_some_and(|(_, heard)| heard.epoch >= reported.epoch) {
            return known;
        }
        let follows = self.data.follows;
        let turns = self.owner == Some(own) || (follows.is_some() && follows == self.owner);
        self.owner = Some(from);
        if turns {
            self.data.turn(Some(from));
        }
        None
    }
}

fn id(member: usize) -> RedisClusterNodeId {
    RedisClusterNodeId::parse(&format!("{member:040x}")).expect("an id")
}

/// The index of the simulated server with this Redis cluster node id.
pub(super) fn member_of(node: &RedisClusterNodeId) -> usize {
    usize::from_str_radix(node.as_str(), 16).expect("an id of this world")
}
