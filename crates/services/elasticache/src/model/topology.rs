//! A cache's topology: the hosts that run its nodes, and each shard's primary.
//!
//! Invariants
//! - A shard's `epoch` grows with each change of its primary, and with nothing else.
//! - With automatic failover, `primary` follows what Sentinel (or the cluster) elected. `elected` is the newest election epoch that
//!   was recorded.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_base::{Epoch, NodeId, UnixMillis, ZoneName};
use quorate_control::EndpointAddress;

use crate::model::{AppliedParameterStatus, Tag};

/// A shard's number, from 1: `0001` at the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ShardNumber(pub u16);

/// A member's number in its shard, from 1: `001` at the API. Not given again to a later member of the shard while the
/// cache lives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MemberNumber(pub u16);

/// A cache's shards.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheShardLayout {
    /// The shards by number. A Memcached cluster has one.
    pub shards: BTreeMap<ShardNumber, Shard>,
}

/// One shard of a cache: its hash slots, its nodes and its primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The hash slots that the shard serves, in cluster mode.
    pub slots: Vec<SlotRange>,
    /// The shard's members, by number.
    pub members: BTreeMap<MemberNumber, ShardMember>,
    /// The member that takes writes: the first one, from creation on; always none for Memcached.
    pub primary: Option<MemberNumber>,
    /// The shard's failover epoch. It starts at 1, and is incremented with each change of primary.
    pub epoch: Epoch,
    /// The configuration epoch of Sentinel or Redis Cluster at which the shard's primary was elected; 0 before the first election.
    /// A promotion without an election also increments it, and the Sentinels are then told.
    pub elected: u64,
    /// The highest number that a node of this shard has been given.
    pub last_member: u16,
    /// The lossless switchover in progress, if any.
    pub coordinated: Option<PlannedSwitchover>,
    /// In cluster mode: the replica that is to become primary without an election, because too many primaries are down for a
    /// quorum.
    #[serde(default)]
    pub takeover: Option<MemberNumber>,
    /// In cluster mode, during resharding: the slots that the shard is to serve afterwards.
    #[serde(default)]
    pub slots_wanted: Option<Vec<SlotRange>>,
    /// Of a durable cache: the replicas that may be promoted.
    #[serde(default, skip_serializing_if = "DurableShardAckSet::is_unused")]
    pub in_sync: DurableShardAckSet,
    /// When its primary last started with less than it had, and so replaced its replicas' data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_at: Option<UnixMillis>,
}

/// The replicas whose acknowledgements a durable shard's primary waits for. The primary adds a replica only after it has begun to
/// wait for it, and removes one before it stops waiting.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DurableShardAckSet {
    /// The in-sync replicas, each of which has every acknowledged write.
    pub replicas: BTreeSet<MemberNumber>,
    /// Incremented each time the primary updates this record, so that an update with an unknown outcome cannot take effect after
    /// a later one.
    pub version: u64,
}

impl DurableShardAckSet {
    fn is_unused(&self) -> bool {
        *self == DurableShardAckSet::default()
    }
}

/// A lossless switchover: the Sentinels stop monitoring, then the primary hands over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedSwitchover {
    /// The member that is to become the primary.
    pub to: MemberNumber,
    /// The nodes whose Sentinels have stopped monitoring the shard.
    pub released: BTreeSet<NodeId>,
    /// When the switchover began.
    pub since: UnixMillis,
    /// Whether a user requested this switchover with `TestFailover`. An event then reports the failover.
    #[serde(default)]
    pub is_test: bool,
}

/// Slots from `first` to `last`, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SlotRange {
    /// The range's first hash slot, from 0 to 16383.
    pub first: u16,
    /// The range's last hash slot, from 0 to 16383.
    pub last: u16,
}

/// One engine process on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardMember {
    /// The cache cluster's identifier, where a user chose one (`CreateCacheCluster` into a group); else it is made of the
    /// numbers.
    pub cluster_id: Option<String>,
    /// The host on which this cache node runs; none until the controller has placed it.
    pub node: Option<NodeId>,
    /// The zone that was requested for this cache node, if any.
    pub zone_asked: Option<ZoneName>,
    /// When this cache node was requested.
    pub created_at: UnixMillis,
    /// The cache node's lifecycle state.
    pub state: MemberLifecycleState,
    /// The address of the cache node's server. Its host chooses it at the first start, and keeps it.
    pub address: Option<SocketAddr>,
    /// The address of the member's own endpoint.
    #[serde(rename = "endpoint_port")]
    pub endpoint: EndpointAddress,
    /// Incremented to make the host discard this cache node's data and rebuild it.
    pub incarnation: u32,
    /// Incremented to request a restart of the cache node's server with the current settings.
    pub restarts: u32,
    /// The value of the `restarts` counter when the engine was last started.
    pub started: u32,
    /// When the controller placed this cache node on its host, or the node's state last changed.
    pub since: UnixMillis,
    /// The status of applying the cache's parameter group to this node's server.
    #[serde(default, skip_serializing_if = "AppliedParameterStatus::is_default")]
    pub parameters: AppliedParameterStatus,
    /// This node's own tags as a cache cluster, once they differ from its replication group's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<Vec<Tag>>,
}

/// A member's lifecycle state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberLifecycleState {
    /// The cache node is requested or assigned to a host, but its server has not run yet.
    Placed,
    /// The cache node's server has responded in its assigned role.
    Running,
    /// The member is being removed: its node stops it and deletes its data, and then it leaves the record.
    Leaving,
    /// The host reports that the cache node cannot run; events say why.
    Failed,
}

impl ShardMember {
    /// Creates the record of a newly requested cache node, which has an endpoint but no host yet.
    #[must_use]
    pub fn requested(
        endpoint: EndpointAddress,
        zone_asked: Option<ZoneName>,
        now: UnixMillis,
    ) -> ShardMember {
        ShardMember {
            cluster_id: None,
            node: None,
            zone_asked,
            created_at: now,
            state: MemberLifecycleState::Placed,
            address: None,
            endpoint,
            incarnation: 0,
            restarts: 0,
            started: 0,
            since: now,
            parameters: AppliedParameterStatus::default(),
            tags: None,
        }
    }

    /// The node's `CacheClusterId` within this replication group. `shard` is given only in cluster mode.
    #[must_use]
    pub fn cluster_id_in(
        &self,
        group: &str,
        shard: Option<ShardNumber>,
        number: MemberNumber,
    ) -> String {
        match (&self.cluster_id, shard) {
            (Some(id), _) => id.clone(),
            (None, Some(shard)) => format!("{group}-{:04}-{:03}", shard.0, number.0),
            (None, None) => format!("{group}-{:03}", number.0),
        }
    }

    /// The cache node's zone, once it is assigned to a host.
    #[must_use]
    pub fn zone(&self) -> Option<ZoneName> {
        self.node.as_ref().map(NodeId::zone)
    }
}

impl Shard {
    /// The shard's primary node.
    #[must_use]
    pub fn primary_member(&self) -> Option<&ShardMember> {
        self.members.get(&self.primary?)
    }

    /// The member that has the newest data: the primary, or the only node of a serverless Memcached.
    #[must_use]
    pub fn writer(&self) -> Option<MemberNumber> {
        self.primary.or_else(|| self.members.keys().next().copied())
    }

    /// The members that are not the primary.
    pub fn replicas(&self) -> impl Iterator<Item = (MemberNumber, &ShardMember)> {
        let members = self
            .members
            .iter()
            .map(|(number, member)| (*number, member));
        members.filter(|(number, _)| Some(*number) != self.primary)
    }

    /// The shard's member whose cache server listens at this address.
    #[must_use]
    pub fn member_at(&self, address: SocketAddr) -> Option<MemberNumber> {
        let at = |member: &ShardMember| member.address == Some(address);
        let found = self.members.iter().find(|(_, member)| at(member));
        found.map(|(number, _)| *number)
    }

    /// Whether the shard has an in-sync replica outside its primary's zone.
    #[must_use]
    pub fn is_protected(&self) -> bool {
        let mut replicas = self.replicas();
        replicas.any(|(number, member)| {
            self.in_sync.replicas.contains(&number) && member.zone() != self.primary_zone()
        })
    }

    /// The zone of the primary.
    #[must_use]
    pub fn primary_zone(&self) -> Option<ZoneName> {
        self.primary_member()?.zone()
    }
}
