//! Item versions in cross-region replication, and the timestamps and ballots that order them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::changes::Image;
use crate::spec::ItemKey;

/// The id of one region's replica of a global table. A region that rejoins gets a new id.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MemberId(pub u64);

/// A reading of a hybrid clock: milliseconds in the upper 48 bits, a counter below them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Time(pub u64);

impl Time {
    /// The reading after this one.
    #[must_use]
    pub fn next(self) -> Time {
        Time(self.0.saturating_add(1))
    }
}

/// A write's timestamp and region, which order versions. An item written before its table became global has the lowest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp {
    /// The hybrid clock time of the write.
    pub time: Time,
    /// The replica that made the write.
    pub member: MemberId,
}

/// A Paxos ballot: one attempt to write an item in strong mode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ballot {
    /// The round number, higher than any that the proposer had seen.
    pub round: u64,
    /// The proposer.
    pub member: MemberId,
}

/// A version's Paxos history: its ballot, and the writes that it includes. Empty in an eventually consistent global table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The Paxos ballot that proposed the version.
    pub ballot: Ballot,
    /// The ballot of each region's last write that this version includes. A proposer sees from it whether another region has
    /// completed its write.
    pub writers: BTreeMap<MemberId, Ballot>,
}

/// A reserved member id, whose entry in `writers` holds the item's write counter. Nodes of format 3 pass that entry on unchanged.
const COUNTER: MemberId = MemberId(0);

impl Lineage {
    /// The number of counted writes that this version includes. Writes by nodes of format 3 keep their base version's number.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.writers.get(&COUNTER).map_or(0, |count| count.round)
    }

    /// Counts one more write in this item version's Paxos history.
    pub fn count_write(&mut self) {
        self.writers.entry(COUNTER).or_default().round += 1;
    }
}

/// One version of an item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The item's key.
    pub key: ItemKey,
    /// Orders versions in eventual mode.
    pub stamp: Stamp,
    /// Orders versions in strong mode.
    pub lineage: Lineage,
    /// The item; none when it is deleted.
    pub image: Option<Image>,
}

impl Version {
    pub(super) fn bytes(&self) -> usize {
        self.key.0.len() + self.image.as_ref().map_or(0, |image| image.0.0.len())
    }
}

/// A write in the queue for replication to other regions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queued {
    /// When it was made, by this region's own clock.
    pub at_ms: u64,
    /// The version that the write produced.
    pub version: Version,
}

/// The acceptor's stored state for a ballot, kept until it or a later one is known to be chosen.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Vote {
    pub(super) promised: Ballot,
    pub(super) accepted: Option<Version>,
}

/// A snapshot of one item's Paxos state in strong mode.
#[derive(Debug, Clone)]
pub struct Register {
    /// The highest Paxos ballot promised. No lower one is accepted.
    pub promised: Ballot,
    /// The version of the highest ballot that was accepted or is known to be chosen.
    pub accepted: Version,
    /// The Paxos history of the committed version, which readers see.
    pub chosen: Lineage,
}
