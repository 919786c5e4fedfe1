//! Item versions in cross-region replication, and the timestamps and ballots that order them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::changes::EncodedItem;
use crate::partition_spec::HashedItemKey;

/// The id of one region's replica of a global table. A region that rejoins gets a new id.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RegionalReplicaId(pub u64);

/// A hybrid logical clock value: milliseconds in the upper 48 bits, and a counter in the lower 16.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HybridTime(pub u64);

impl HybridTime {
    /// The smallest hybrid clock value after this one.
    #[must_use]
    pub fn next(self) -> HybridTime {
        HybridTime(self.0.saturating_add(1))
    }
}

/// A write's timestamp and region, which order versions. An item written before its table became global has the lowest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GlobalWriteTimestamp {
    /// The hybrid clock time of the write.
    pub time: HybridTime,
    /// The replica that made the write.
    pub member: RegionalReplicaId,
}

/// A Paxos ballot: one attempt to write an item of a strongly consistent global table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ballot {
    /// The Paxos ballot's round number. It is higher than any round that the proposing region had seen.
    pub round: u64,
    /// The regional replica that proposes this Paxos ballot.
    pub member: RegionalReplicaId,
}

/// The Paxos metadata of one version of an item: the ballot that proposed it, and the writes that it includes. Empty in an
/// eventually consistent global table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionPaxosMetadata {
    /// The Paxos ballot that proposed the version.
    pub ballot: Ballot,
    /// For each region, the Paxos ballot of its last write that this item version includes. From this, a proposer learns whether
    /// another region has completed its proposal for it.
    pub writers: BTreeMap<RegionalReplicaId, Ballot>,
}

/// An id that no region has. Under it, the per-region map `writers` stores how often the item was written. Nodes of storage format
/// 3 pass that entry on unchanged.
const COUNTER: RegionalReplicaId = RegionalReplicaId(0);

impl VersionPaxosMetadata {
    /// This version's sequence number among the writes of its item. Nodes of storage format 3 do not increment it.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.writers.get(&COUNTER).map_or(0, |count| count.round)
    }

    /// Increments the per-item write counter, by which all regions of a global table apply an item's writes in the same order.
    pub fn count_write(&mut self) {
        self.writers.entry(COUNTER).or_default().round += 1;
    }
}

/// One version of an item, as the regions of a global table exchange it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicatedItemVersion {
    /// The item's key.
    pub key: HashedItemKey,
    /// The timestamp and region that order an item's versions in an eventually consistent global table.
    pub stamp: GlobalWriteTimestamp,
    /// The Paxos ballots that order an item's versions in a strongly consistent global table.
    pub lineage: VersionPaxosMetadata,
    /// The item; none when it is deleted.
    pub image: Option<EncodedItem>,
}

impl ReplicatedItemVersion {
    pub(super) fn bytes(&self) -> usize {
        self.key.0.len() + self.image.as_ref().map_or(0, |image| image.0.0.len())
    }
}

/// A write in the queue for replication to other regions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationQueueEntry {
    /// When the queued write was made, by the local region's clock.
    pub at_ms: u64,
    /// The item version that the queued write produced.
    pub version: ReplicatedItemVersion,
}

/// A Paxos acceptor's stored state for one item. It is kept until its ballot or a later one is known to be chosen.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct AcceptorState {
    pub(super) promised: Ballot,
    pub(super) accepted: Option<ReplicatedItemVersion>,
}

/// A snapshot of one item's Paxos state in a strongly consistent global table.
#[derive(Debug, Clone)]
pub struct PaxosRegister {
    /// The highest Paxos ballot promised. No lower one is accepted.
    pub promised: Ballot,
    /// The item version with the highest Paxos ballot that was accepted, or is known to be chosen.
    pub accepted: ReplicatedItemVersion,
    /// The Paxos ballots of the item's committed version, which is the one that readers see.
    pub chosen: VersionPaxosMetadata,
}
