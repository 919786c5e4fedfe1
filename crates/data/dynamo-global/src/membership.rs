//! The regional replicas (members) of a global table, as one region knows them. Pure.
//!
//! No region is above the others. A member's state only moves forward, so two lists merge to the same one in any order.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use quorate_base::RegionName;
use quorate_dynamo_store::{GlobalReplicationConfig, RegionWriteAdmission, RegionalReplicaId};

/// A replica's lifecycle state. It only advances, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReplicaLifecycle {
    /// The replica is being backfilled, and serves no requests.
    Creating,
    /// The replica serves requests.
    Active,
    /// The replica is leaving, and drains its replication queue.
    Leaving,
    /// The replica could not be created, because its region has another table of that name.
    Failed,
    /// The replica has left, or its region was declared lost.
    Gone,
}

/// One region's replica of a global table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionalMembershipEntry {
    /// The replica's region.
    pub region: RegionName,
    /// The replica's lifecycle state.
    pub state: ReplicaLifecycle,
    /// Whether the member is a witness, which votes but serves no requests.
    pub is_witness: bool,
    /// Whether the replica's table is deleted once the replica has left the global table.
    pub deletes: bool,
}

impl RegionalMembershipEntry {
    /// Creates a regular replica, which serves clients and is not a witness.
    #[must_use]
    pub fn new(region: RegionName, state: ReplicaLifecycle) -> RegionalMembershipEntry {
        RegionalMembershipEntry {
            region,
            state,
            is_witness: false,
            deletes: false,
        }
    }

    /// Whether this regional replica takes part in the global table's replication.
    #[must_use]
    pub fn takes_part(&self) -> bool {
        self.state <= ReplicaLifecycle::Leaving
    }
}

/// All regional replicas of a global table, including former ones.
pub type ReplicaMembershipMap = BTreeMap<RegionalReplicaId, RegionalMembershipEntry>;

/// A global table's membership, as one region's replica sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableMembership {
    /// The id of this region's replica.
    pub own: RegionalReplicaId,
    /// Whether the table has multi-region strong consistency: a write needs a second region's vote.
    pub is_strong: bool,
    /// All regional replicas of the global table, including former ones.
    pub members: ReplicaMembershipMap,
}

impl TableMembership {
    /// This region's replica of the global table.
    #[must_use]
    pub fn here(&self) -> &RegionalMembershipEntry {
        &self.members[&self.own]
    }

    /// The other regions' replicas that take part in replication.
    #[must_use]
    pub fn peers(&self) -> BTreeSet<RegionalReplicaId> {
        self.others()
            .filter(|(_, member)| member.takes_part())
            .map(|(id, _)| id)
            .collect()
    }

    /// The other regions' replicas that the API shows.
    pub fn others(&self) -> impl Iterator<Item = (RegionalReplicaId, &RegionalMembershipEntry)> {
        let all = self.members.iter().map(|(id, member)| (*id, member));
        all.filter(|(id, member)| *id != self.own && member.state != ReplicaLifecycle::Gone)
    }

    /// Whether any regional replica of the global table is in that state.
    #[must_use]
    pub fn has(&self, state: ReplicaLifecycle) -> bool {
        self.members.values().any(|member| member.state == state)
    }

    /// Whether a region is joining or leaving the global table.
    #[must_use]
    pub fn is_changing(&self) -> bool {
        self.has(ReplicaLifecycle::Creating)
            || self.has(ReplicaLifecycle::Leaving)
            || !self.here().takes_part()
            || self.others().next().is_none()
    }

    /// Merges in another region's list of the global table's replicas.
    pub fn merge(&mut self, reported: &ReplicaMembershipMap) {
        for (id, reported) in reported {
            let known = self.members.entry(*id).or_insert_with(|| reported.clone());
            known.state = known.state.max(reported.state);
            known.deletes |= reported.deletes;
        }
    }

    /// Advances a replica's lifecycle state, unless it is already further.
    pub fn advance(&mut self, id: RegionalReplicaId, state: ReplicaLifecycle) {
        if let Some(member) = self.members.get_mut(&id) {
            member.state = member.state.max(state);
        }
    }

    /// Marks a replica as leaving, and its table for deletion afterwards.
    pub fn delete(&mut self, id: RegionalReplicaId) {
        if let Some(member) = self.members.get_mut(&id) {
            member.deletes = true;
            member.state = if member.takes_part() {
                ReplicaLifecycle::Leaving
            } else {
                ReplicaLifecycle::Gone
            };
        }
    }

    /// The cross-region replication configuration that this region's partitions follow.
    #[must_use]
    pub fn plan(&self) -> GlobalReplicationConfig {
        let here = self.here();
        let peers = self.peers();
        let stance = if here.deletes {
            RegionWriteAdmission::Closed
        } else if here.state > ReplicaLifecycle::Active || peers.is_empty() {
            RegionWriteAdmission::Apart
        } else {
            RegionWriteAdmission::Open
        };
        GlobalReplicationConfig {
            own: self.own,
            departed: self.members.len() - peers.len() - 1,
            is_strong: self.is_strong && !peers.is_empty(),
            peers,
            stance,
        }
    }
}
