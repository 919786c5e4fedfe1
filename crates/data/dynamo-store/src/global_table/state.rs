//! A partition's peer regions, and the replication progress of each. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::key_span::GlobalTableKeyRange;
use super::version::{GlobalWriteTimestamp, HybridTime, RegionalReplicaId, VersionPaxosMetadata};
use crate::changes::ChangeSequence;
use crate::partition_spec::HashRange;

/// How a region's replica of a global table handles local writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegionWriteAdmission {
    /// This region's replica accepts writes, and does not replicate them to other regions.
    #[default]
    Apart,
    /// This region's replica accepts writes, and replicates them to the global table's other regions.
    Open,
    /// This region's replica of the global table refuses writes, because it is about to be deleted.
    Closed,
}

/// The cross-region replication configuration that all partitions of a table follow. The default is that of a table in one region.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalReplicationConfig {
    /// The member id of this region's replica of the global table.
    pub own: RegionalReplicaId,
    /// The other regions' replicas.
    pub peers: BTreeSet<RegionalReplicaId>,
    /// The number of regional replicas that have left the global table.
    pub departed: usize,
    /// Whether the table has multi-region strong consistency: a write needs a second region's vote.
    pub is_strong: bool,
    /// Whether this region's replica of the global table replicates its writes, keeps them local, or refuses them.
    pub stance: RegionWriteAdmission,
}

/// A global table partition's replication progress towards one other region: the data that it still has to send there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerRegionSendState {
    /// The first entry of the replication queue that the peer region lacks.
    pub sent: ChangeSequence,
    /// The key range whose items and tombstones must still be sent to the peer region in a full copy. None if no copy is under way.
    pub copy: Option<GlobalTableKeyRange>,
}

/// A partition's global table replication state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalReplicationState {
    /// The revision of the replication configuration, so that a delayed older one is ignored.
    pub revision: u64,
    /// The global table's replication configuration: its regions and consistency mode.
    pub plan: GlobalReplicationConfig,
    /// Each peer's replication progress.
    pub peers: BTreeMap<RegionalReplicaId, PeerRegionSendState>,
    /// The partition's hybrid logical clock: every later write gets a timestamp above this.
    pub clock: HybridTime,
    /// Every region has every write with a timestamp below this.
    pub horizon: HybridTime,
    /// All tombstones older than this time have been purged.
    pub swept: HybridTime,
    /// The sequence number of the oldest stored entry of the replication queue.
    pub(super) first: ChangeSequence,
    /// The sequence number of the next write in the replication queue.
    pub next: ChangeSequence,
}

impl GlobalReplicationState {
    /// Whether the table was ever global. Otherwise its replication state is not stored, and writes get no conflict resolution
    /// timestamps.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.revision > 0
    }

    /// Whether the partition has yet to apply this revision of the global table's replication configuration.
    #[must_use]
    pub fn lacks(&self, revision: u64, plan: &GlobalReplicationConfig) -> bool {
        revision > self.revision && *plan != self.plan
    }

    /// Whether there may be rows to purge: replication queue entries that all regions have, or obsolete tombstones.
    #[must_use]
    pub fn has_waste(&self) -> bool {
        self.first < self.needed() || self.swept < self.horizon
    }

    /// The oldest entry of the replication queue that some peer region lacks.
    #[must_use]
    pub fn needed(&self) -> ChangeSequence {
        self.peers
            .values()
            .map(|peer| peer.sent)
            .min()
            .unwrap_or(self.next)
    }

    /// Whether this region may commit a write on its own. False with multi-region strong consistency, and for a replica that is
    /// about to be deleted.
    pub(crate) fn takes_writes(&self) -> bool {
        !self.plan.is_strong && self.plan.stance != RegionWriteAdmission::Closed
    }

    /// Resolves a global table conflict: whether an item version from another region replaces the local version `here`.
    pub(super) fn prefers(
        &self,
        stamp: GlobalWriteTimestamp,
        lineage: &VersionPaxosMetadata,
        here: Option<(GlobalWriteTimestamp, VersionPaxosMetadata)>,
    ) -> bool {
        let rank = |stamp, lineage: &VersionPaxosMetadata| {
            (self.plan.is_strong.then_some(lineage.ballot), stamp)
        };
        stamp.time >= self.horizon
            && here.is_none_or(|here| rank(stamp, lineage) > rank(here.0, &here.1))
    }

    /// Applies a global table's new replication configuration. `all` is the key range to copy to a new peer region; none when the
    /// partition is empty.
    pub(super) fn follow(
        &mut self,
        revision: u64,
        plan: GlobalReplicationConfig,
        all: Option<&GlobalTableKeyRange>,
    ) {
        // The writes of a region that left the global table may have reached only some of the others. So all items are copied to
        // every peer region again.
        let copies_again = plan.departed != self.plan.departed;
        self.peers.retain(|member, _| plan.peers.contains(member));
        for member in &plan.peers {
            let fresh = PeerRegionSendState {
                sent: self.next,
                copy: all.cloned(),
            };
            let peer = self.peers.entry(*member).or_insert(fresh);
            if copies_again {
                peer.copy = all.cloned();
            }
        }
        if plan.peers.is_empty() {
            self.horizon = self.clock.next();
        }
        (self.revision, self.plan) = (revision, plan);
    }

    /// Splits the cross-region replication state when its partition splits, and returns the upper half's. The lower half keeps the
    /// whole queue, since other regions accept item versions in any order.
    pub(crate) fn split(&mut self, lower: HashRange, upper: HashRange) -> GlobalReplicationState {
        let mut born = GlobalReplicationState {
            first: self.next,
            ..self.clone()
        };
        for (kept, given) in self.peers.values_mut().zip(born.peers.values_mut()) {
            given.sent = self.next;
            given.copy = kept.copy.as_ref().and_then(|span| span.within(upper));
            kept.copy = kept.copy.as_ref().and_then(|span| span.within(lower));
        }
        born
    }
}
