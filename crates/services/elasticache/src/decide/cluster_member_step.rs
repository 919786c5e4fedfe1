//! Decides the next step of a member in cluster mode, by comparing the record with its engine's view of the cluster.
//!
//! Invariants
//! - A member claims slots only if it knows all recorded members, they have had time to gossip their slots, and none owns these.
//! - A node with slots is forgotten only when it is gone and the member that is to have them leads elsewhere.
//! - The record follows an election only when its epoch is newer than the last that was followed.
//!
//! Sources: the cluster specification in Redis's documentation; the pages of CLUSTER SET-CONFIG-EPOCH, FORGET, SETSLOT.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use quorate_engines::redis::{NodesConfPrimaryState, RedisClusterNode, RedisClusterNodeId, SLOTS};

use crate::decide::slot_assignment::{covers, without};
use crate::model::{
    CacheShardLayout, MemberLifecycleState, MemberNumber, Shard, ShardMember, ShardNumber,
    SlotRange,
};

/// How long a crashed primary waits for the Redis Cluster to elect a replacement, before it restarts as primary itself.
pub const ELECTION_WAIT_MS: u64 = 30_000;
/// How long a server must have known all cluster nodes before it claims slots that seem to have no owner. It exceeds two gossip
/// rounds of the cluster bus.
pub const KNOWN_MS_MIN: u64 = 3_000;
/// Most slots that are moved per poll.
pub const MOVES_MAX: usize = 256;
/// The offset between the port of an engine and that of its bus: engines of clusters listen from 20000 to 27000, so their buses
/// stay below the ports of nodes and of outgoing connections.
const BUS_BELOW: u16 = 10_000;

/// The cluster bus port of an engine that listens on `port`.
#[must_use]
pub fn bus_port(port: u16) -> u16 {
    port.saturating_sub(BUS_BELOW)
}

/// The inputs for deciding a cluster member's next step.
#[derive(Debug, Clone, Copy)]
pub struct ClusterModeInputs<'a> {
    /// The cache's shards, as the catalog records them.
    pub topology: &'a CacheShardLayout,
    /// Whether the Redis Cluster is being created, so that no node has slots yet.
    pub forming: bool,
    /// This cache node's shard, and its number in the shard.
    pub own: (ShardNumber, MemberNumber),
    /// The cluster's nodes, as this node's server reports them in `CLUSTER NODES`.
    pub nodes: &'a [RedisClusterNode],
    /// For a replica: whether its link to the primary is up, and no full sync is in progress.
    pub linked: bool,
    /// Whether the server has every write that it ever acknowledged.
    pub is_whole: bool,
    /// How long the server has known all nodes of its Redis Cluster.
    pub known_ms: u64,
    /// Whether the engine has just been sent a promotion command.
    pub promoting: bool,
    /// Whether the port of this replica's primary is closed.
    pub primary_dead: bool,
    /// Whether the cache's next queued operation is a `TestFailover` of this shard.
    pub test_failover: bool,
}

/// A cluster member's next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RedisClusterMemberStep {
    /// This server has won a Redis Cluster election. Record it in the catalog as its shard's primary, at this configuration epoch.
    Elected(u64),
    /// Give the server its initial configuration epoch in the Redis Cluster.
    SetEpoch(u64),
    /// Send CLUSTER MEET for the engine at this address.
    Meet(SocketAddr),
    /// Send `CLUSTER FORGET` for this node.
    Forget(RedisClusterNodeId),
    /// Become a replica of this cluster node.
    Follow(RedisClusterNodeId),
    /// Claim these unassigned hash slots.
    AddSlots(Vec<SlotRange>),
    /// Claim these hash slots, even if Redis Cluster's gossip still shows an owner. According to the catalog, every other shard has
    /// given them up.
    TakeGiven(Vec<SlotRange>),
    /// Become primary without a vote.
    TakeOver,
    /// Become primary by a lossless failover.
    FailOver,
    /// Remove the user's `TestFailover` request from the catalog record, then become primary.
    TestFailover,
    /// Migrate these hash slots, in this order, to another shard's primary.
    Move {
        /// The hash slots to migrate.
        slots: Vec<u16>,
        /// The Redis Cluster node id of the primary that receives the slots.
        to: RedisClusterNodeId,
        /// The target node's address.
        address: SocketAddr,
    },
    /// Record in the catalog that the shard owns exactly these hash slots, the ones that resharding assigned to it.
    NoteSlots(Vec<SlotRange>),
}

/// Decides the next step for a member whose engine runs.
#[must_use]
pub fn decide_cluster(facts: &ClusterModeInputs<'_>) -> Option<RedisClusterMemberStep> {
    let sight = ClusterNodeDecisionInputs::new(facts)?;
    sight
        .elected()
        .or_else(|| sight.join())
        .or_else(|| sight.forget())
        .or_else(|| {
            if sight.is_primary() {
                sight.decide_as_primary()
            } else {
                sight.replicate()
            }
        })
}

/// Whether the server has the role, primary or replica, that the catalog assigns to it.
#[must_use]
pub fn has_its_role(facts: &ClusterModeInputs<'_>) -> bool {
    let Some(sight) = ClusterNodeDecisionInputs::new(facts) else {
        return false;
    };
    if sight.is_primary() {
        sight.own.leads && (!sight.own.slots.is_empty() || sight.shard.slots.is_empty())
    } else {
        !sight.own.leads
    }
}

/// Whether the server has the role that the catalog assigns to it, and also knows each hash slot's owner.
#[must_use]
pub fn is_formed(facts: &ClusterModeInputs<'_>) -> bool {
    let covered: usize = facts.nodes.iter().map(count_slots).sum();
    has_its_role(facts) && covered == usize::from(SLOTS)
}

/// Whether the engine of a replica considers its primary down.
#[must_use]
pub fn is_primary_lost(nodes: &[RedisClusterNode]) -> bool {
    let own = nodes.iter().find(|node| node.myself);
    let Some(follows) = own.and_then(|own| own.follows.as_ref()) else {
        return false;
    };
    let primary = nodes.iter().find(|node| node.id == *follows);
    primary.is_none_or(|primary| primary.suspected || primary.failed)
}

/// Whether this server knows every cluster node that the catalog lists with a server.
#[must_use]
pub fn knows_all(topology: &CacheShardLayout, nodes: &[RedisClusterNode]) -> bool {
    let mut members = members_with_engine(topology);
    members.all(|at| nodes.iter().any(|n| n.address == Some(at) && !n.handshake))
}

/// The node that has replaced a stopped server which would still start as primary. That is the catalog's primary, if it won a later
/// election or the stopped server has no slots.
#[must_use]
pub fn successor_of(
    shard: &Shard,
    own: MemberNumber,
    lead: NodesConfPrimaryState,
) -> Option<MemberNumber> {
    let successor = shard.primary.filter(|primary| *primary != own);
    successor.filter(|_| lead.epoch < shard.elected || !lead.has_slots)
}

/// The reason why a stopped Redis Cluster server must not start yet; none if it may start.
///
/// `leads` says that the server would start as a primary, whatever the catalog says. It may have taken over just before it exited.
/// If its data is incomplete, it would then overwrite another server's complete copy.
#[must_use]
pub fn wait_to_start(
    shard: &Shard,
    own: MemberNumber,
    leads: bool,
    may_lack: bool,
    down_ms: u64,
) -> Option<&'static str> {
    if may_lack && shard.primary == Some(own) && !shard.in_sync.replicas.is_empty() {
        return Some("its data is lost, and a replica has it");
    }
    if down_ms >= ELECTION_WAIT_MS {
        return None;
    }
    if shard.takeover.is_some_and(|to| to != own) {
        return Some("another member is about to become primary");
    }
    let mut others = shard.members.iter().filter(|(number, _)| **number != own);
    let electable = others.any(|(_, member)| member.state == MemberLifecycleState::Running);
    let lacks = (leads || shard.primary == Some(own)) && may_lack && electable;
    lacks.then_some("the cluster may elect another primary")
}

/// The inputs for deciding a Redis Cluster node's next step, with its own shard and its own `CLUSTER NODES` entry looked up.
struct ClusterNodeDecisionInputs<'a> {
    facts: &'a ClusterModeInputs<'a>,
    shard: &'a Shard,
    own: &'a RedisClusterNode,
}

impl<'a> ClusterNodeDecisionInputs<'a> {
    fn new(facts: &'a ClusterModeInputs<'a>) -> Option<ClusterNodeDecisionInputs<'a>> {
        Some(ClusterNodeDecisionInputs {
            facts,
            shard: facts.topology.shards.get(&facts.own.0)?,
            own: facts.nodes.iter().find(|node| node.myself)?,
        })
    }

    fn me(&self) -> MemberNumber {
        self.facts.own.1
    }

    fn is_primary(&self) -> bool {
        self.shard.primary == Some(self.me())
    }

    /// Whether the catalog record designates this member as the next primary, by takeover or by switchover.
    fn is_designated(&self) -> bool {
        let coordinated = self.shard.coordinated.as_ref().map(|c| c.to);
        self.shard.takeover == Some(self.me()) || coordinated == Some(self.me())
    }

    fn node_of(&self, member: &ShardMember) -> Option<&'a RedisClusterNode> {
        let at = member.address?;
        let mut nodes = self.facts.nodes.iter();
        nodes.find(|node| node.address == Some(at) && !node.handshake)
    }

    /// The `CLUSTER NODES` entry of the shard's primary according to the catalog, if that server is a primary and responsive.
    fn primary_of(&self, shard: &Shard) -> Option<&'a RedisClusterNode> {
        let node = self.node_of(shard.primary_member()?)?;
        (node.leads && !node.suspected && !node.failed).then_some(node)
    }

    fn elected(&self) -> Option<RedisClusterMemberStep> {
        let rightful = !self.own.slots.is_empty() || self.is_designated();
        let news = self.own.config_epoch > self.shard.elected;
        (self.own.leads && !self.is_primary() && rightful && news)
            .then_some(RedisClusterMemberStep::Elected(self.own.config_epoch))
    }

    fn join(&self) -> Option<RedisClusterMemberStep> {
        let alone = self.facts.nodes.len() == 1;
        if alone && self.is_primary() && self.own.leads && self.own.config_epoch == 0 {
            let epoch = u64::from(self.facts.own.0.0);
            return Some(RedisClusterMemberStep::SetEpoch(epoch));
        }
        let known = |at: &SocketAddr| {
            // With TLS, Redis 7.2 and later show port 0 for a cluster node whose `CLUSTER MEET` handshake is unfinished.
            let portless = Some(SocketAddr::new(at.ip(), 0));
            let mut nodes = self.facts.nodes.iter();
            nodes.any(|n| n.address == Some(*at) || (n.handshake && n.address == portless))
        };
        let mut others = members_with_engine(self.facts.topology);
        let stranger = others.find(|at| !known(at));
        stranger.map(RedisClusterMemberStep::Meet)
    }

    fn forget(&self) -> Option<RedisClusterMemberStep> {
        let mut nodes = self.facts.nodes.iter();
        let gone = nodes.find(|node| {
            !node.myself
                && !node.handshake
                && !node.linked
                && self.own.follows.as_ref() != Some(&node.id)
                && !self.is_member(node)
                && !self.may_be_joining(node)
                && (node.slots.is_empty() || (node.failed && self.is_succeeded(node)))
        });
        gone.map(|node| RedisClusterMemberStep::Forget(node.id.clone()))
    }

    /// Whether a Redis Cluster node that the catalog does not list may be one of the cache's own nodes, whose address is not known
    /// yet. With TLS, such a node can appear with port 0.
    fn may_be_joining(&self, node: &RedisClusterNode) -> bool {
        let is_unsure = |at: SocketAddr| self.facts.forming || at.port() == 0;
        node.address.is_some_and(is_unsure) && !node.suspected && !node.failed
    }

    fn is_member(&self, node: &RedisClusterNode) -> bool {
        let mut shards = self.facts.topology.shards.values();
        let found = node
            .address
            .map(|at| shards.any(|s| s.member_at(at).is_some()));
        found == Some(true)
    }

    /// Whether a Redis Cluster node that no longer belongs to the cache has been replaced. It has been if the shard to which the
    /// catalog assigns its hash slots has a responsive primary.
    fn is_succeeded(&self, node: &RedisClusterNode) -> bool {
        let mut shards = self.facts.topology.shards.values();
        let owner = shards.find(|shard| {
            let mut ranges = shard.slots.iter();
            ranges.any(|range| node.has_slot(range.first))
        });
        owner.is_some_and(|shard| self.primary_of(shard).is_some())
    }

    fn replicate(&self) -> Option<RedisClusterMemberStep> {
        if let Some(step) = self.promote() {
            return Some(step);
        }
        let primary = self.primary_of(self.shard)?;
        if self.own.leads {
            let empty = self.own.slots.is_empty();
            return empty.then(|| RedisClusterMemberStep::Follow(primary.id.clone()));
        }
        if self.own.follows.as_ref() == Some(&primary.id) || primary.slots.is_empty() {
            return None;
        }
        // After an election, Redis points the shard's replicas at the new primary itself. A replica that it has missed still
        // follows a node that is no longer a primary.
        let mut nodes = self.facts.nodes.iter();
        let followed = nodes.find(|node| self.own.follows.as_ref() == Some(&node.id));
        let idle = followed.is_none_or(|node| node.slots.is_empty());
        idle.then(|| RedisClusterMemberStep::Follow(primary.id.clone()))
    }

    fn take_over(&self) -> Option<RedisClusterMemberStep> {
        // Take over only if this server's data is still complete. It may have restarted and lost writes since the controller
        // designated it as the next primary.
        let named = self.shard.takeover == Some(self.me()) && self.facts.is_whole;
        // An in-sync replica of a durable shard may take over at once: even if the primary is back, it acknowledges nothing that
        // this replica lacks.
        let is_safe = self.facts.primary_dead
            || self.shard.in_sync.replicas.contains(&self.me())
            || is_primary_lost(self.facts.nodes);
        let due = named && !self.facts.promoting && is_safe;
        due.then_some(RedisClusterMemberStep::TakeOver)
    }

    fn promote(&self) -> Option<RedisClusterMemberStep> {
        if self.own.leads || self.facts.promoting {
            return None;
        }
        if let Some(step) = self.take_over() {
            return Some(step);
        }
        let coordinated = self.shard.coordinated.as_ref();
        let ordered = coordinated.is_some_and(|c| c.to == self.me());
        match self.facts.linked {
            true if ordered => Some(RedisClusterMemberStep::FailOver),
            true if self.facts.test_failover => Some(RedisClusterMemberStep::TestFailover),
            _ => None,
        }
    }

    fn decide_as_primary(&self) -> Option<RedisClusterMemberStep> {
        if !self.own.leads {
            // The catalog names this server as the primary, but it runs as a replica. Another server replaced it, and may have died
            // before the catalog recorded that failover.
            return self.take_over();
        }
        self.claim().or_else(|| self.reshard())
    }

    fn claim(&self) -> Option<RedisClusterMemberStep> {
        let sure = self.facts.forming || self.facts.known_ms >= KNOWN_MS_MIN;
        if !sure || !knows_all(self.facts.topology, self.facts.nodes) {
            return None;
        }
        let owned = self.facts.nodes.iter().flat_map(ranges_at);
        let free = without(&self.shard.slots, owned);
        (!free.is_empty()).then_some(RedisClusterMemberStep::AddSlots(free))
    }

    /// Claims those hash slots that are assigned to this shard, that it does not own yet, and that all other shards have migrated
    /// away.
    ///
    /// A migrated slot can end up without an owner. Its new primary may die before its replica learns of the slot, or may mistake
    /// an older claim on the slot for a newer one.
    fn claim_released_slots(&self, lacks: &[SlotRange]) -> Option<RedisClusterMemberStep> {
        let shards = self.facts.topology.shards.iter();
        let others = shards.filter(|(number, _)| **number != self.facts.own.0);
        // A shard removes a hash slot from its catalog record only after migrating it away. So this shard may claim any slot that
        // no other shard's record lists.
        let given = without(lacks, others.flat_map(|(_, shard)| &shard.slots).copied());
        (!given.is_empty()).then_some(RedisClusterMemberStep::TakeGiven(given))
    }

    fn reshard(&self) -> Option<RedisClusterMemberStep> {
        let wanted = self.shard.slots_wanted.as_ref()?;
        let has: Vec<SlotRange> = ranges_at(self.own).collect();
        let spare = without(&has, wanted.iter().copied());
        let lacks = without(wanted, has);
        if spare.is_empty() && lacks.is_empty() {
            let noted = self.shard.slots == *wanted;
            return (!noted).then(|| RedisClusterMemberStep::NoteSlots(wanted.clone()));
        }
        self.claim_released_slots(&lacks)
            .or_else(|| self.plan_slot_migration(&spare))
    }

    /// Plans migrating the next batch of the hash slots in `spare`, which this shard must give away. All slots of a batch go to one
    /// shard.
    fn plan_slot_migration(&self, spare: &[SlotRange]) -> Option<RedisClusterMemberStep> {
        // A slot that is half migrated goes first: its keys are in two places.
        let open = self.own.migrating.iter().map(|(slot, _)| *slot);
        let open: BTreeSet<u16> = open.filter(|slot| covers(spare, *slot)).collect();
        let closed = spare.iter().flat_map(|range| range.first..=range.last);
        let closed = closed.filter(|slot| !open.contains(slot));
        let mut going = open.iter().copied().chain(closed).peekable();
        let first = *going.peek()?;
        let mut shards = self.facts.topology.shards.values();
        let taker = shards.find(|shard| takes(shard, first))?;
        let target = self.primary_of(taker)?;
        let slots = going.take_while(|slot| takes(taker, *slot));
        Some(RedisClusterMemberStep::Move {
            slots: slots.take(MOVES_MAX).collect(),
            to: target.id.clone(),
            address: target.address?,
        })
    }
}

fn takes(shard: &Shard, slot: u16) -> bool {
    covers(shard.slots_wanted.as_deref().unwrap_or_default(), slot)
}

fn ranges_at(node: &RedisClusterNode) -> impl Iterator<Item = SlotRange> {
    node.slots
        .iter()
        .map(|&(first, last)| SlotRange { first, last })
}

fn count_slots(node: &RedisClusterNode) -> usize {
    let ranges = node.slots.iter();
    ranges
        .map(|(first, last)| usize::from(last - first) + 1)
        .sum()
}

/// The addresses of the members that have an engine and are not being removed.
fn members_with_engine(topology: &CacheShardLayout) -> impl Iterator<Item = SocketAddr> {
    let members = topology.shards.values().flat_map(|s| s.members.values());
    let stay = members.filter(|member| member.state != MemberLifecycleState::Leaving);
    stay.filter_map(|member| member.address)
}

#[cfg(test)]
mod tests;
