//! The state that all actors of a volume simulation share: the clock, randomness, the catalog, the ground truth for the checkers,
//! and outgoing messages.

use std::collections::{BTreeMap, BTreeSet};

use quorate_volume::protocol::{GroupIndex, Lsn, VolumeEpoch};

use crate::catalog::SimulatedCatalog;
use crate::checks::{InvariantViolation, acknowledged_is_kept};
use crate::ground_truth::{GroundTruth, WriterAcknowledgement};
use crate::injected_bugs::InjectedBugs;
use crate::message::{ActorIndex, MessageBody, SegmentAddress};
use crate::rng::SeededRng;

/// The event counters of one simulated seed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EventCounters {
    /// The number of volume recoveries that new writers began.
    pub openings: u64,
    /// The number of volume recoveries that fenced a write quorum and chose a log truncation point.
    pub decided: u64,
    /// The number of volume recoveries that finished.
    pub recoveries: u64,
    /// Node crashes.
    pub crashes: u64,
    /// The number of segments that lost synced records, or their protocol state.
    pub damaged: u64,
    /// The number of segments that were lost together with their disk.
    pub lost: u64,
    /// The number of segment replacements that were started.
    pub doubled: u64,
    /// The number of copy replacements that were completed.
    pub replaced: u64,
    /// The number of segment replacements that were rolled back.
    pub taken_back: u64,
    /// The number of log records that writers created.
    pub records: u64,
    /// The number of times that a writer's volume durable LSN (VDL) advanced.
    pub acknowledgements: u64,
    /// The number of log records that segments dropped because a recovery had truncated them.
    pub voided: u64,
    /// The number of times that a copy coalesced log records into its pages.
    pub coalesced: u64,
    /// The number of gossip replies between segments that carried pages as well as log records.
    pub copied: u64,
    /// The number of pages that were read from the volume and checked.
    pub reads: u64,
    /// The number of volume snapshots opened from a read quorum of three copies, without a writer.
    pub found_views: u64,
    /// The number of writers that learned that a newer writer had fenced them.
    pub fenced: u64,
    /// The number of simulated network messages.
    pub messages: u64,
}

impl EventCounters {
    /// Adds the counters of another simulated seed.
    pub fn add(&mut self, other: &EventCounters) {
        self.openings += other.openings;
        self.decided += other.decided;
        self.recoveries += other.recoveries;
        self.crashes += other.crashes;
        self.damaged += other.damaged;
        self.lost += other.lost;
        self.doubled += other.doubled;
        self.replaced += other.replaced;
        self.taken_back += other.taken_back;
        self.records += other.records;
        self.acknowledgements += other.acknowledgements;
        self.voided += other.voided;
        self.coalesced += other.coalesced;
        self.copied += other.copied;
        self.reads += other.reads;
        self.found_views += other.found_views;
        self.fenced += other.fenced;
        self.messages += other.messages;
    }
}

/// The log records and epochs that a volume segment had acknowledged, and then lost. They are tracked until the segment is
/// repaired.
#[derive(Debug, Clone)]
pub(crate) struct LostSegmentData {
    pub(crate) records: Vec<(Lsn, VolumeEpoch)>,
    pub(crate) promised: VolumeEpoch,
    pub(crate) history: VolumeEpoch,
}

#[derive(Debug)]
pub(crate) struct SimulationState {
    pub(crate) now: u64,
    pub(crate) chance: SeededRng,
    pub(crate) rules: InjectedBugs,
    pub(crate) groups: u32,
    pub(crate) pages_per_group: u64,
    pub(crate) catalog: SimulatedCatalog,
    pub(crate) ledger: GroundTruth,
    pub(crate) places: BTreeMap<SegmentAddress, ActorIndex>,
    pub(crate) damaged: BTreeMap<SegmentAddress, LostSegmentData>,
    pub(crate) lost: BTreeSet<SegmentAddress>,
    /// The LSNs of the volume snapshots (read views) that a writer knows of, by view id.
    pub(crate) views: BTreeMap<u64, Lsn>,
    /// Whether the simulation's fault period has ended.
    pub(crate) is_quiet: bool,
    pub(crate) counts: EventCounters,
    pub(crate) out: Vec<(ActorIndex, MessageBody)>,
    pub(crate) breaches: Vec<InvariantViolation>,
    pub(crate) story: Option<Vec<String>>,
}

impl SimulationState {
    pub(crate) fn trace(&mut self, what: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            story.push(format!("{:>6} {}", self.now, what()));
        }
    }

    pub(crate) fn check(&mut self, checked: Result<(), InvariantViolation>) {
        if let Err(breach) = checked {
            self.trace(|| format!("BREACH {breach:?}"));
            self.breaches.push(breach);
        }
    }

    pub(crate) fn send(&mut self, place: SegmentAddress, body: MessageBody) {
        if let Some(at) = self.places.get(&place) {
            self.out.push((*at, body));
        }
    }

    /// Records that a writer has acknowledged all records up to `lsn` to its client.
    pub(crate) fn acknowledge(&mut self, epoch: VolumeEpoch, lsn: Lsn) {
        self.counts.acknowledgements += 1;
        let before = self.ledger.acknowledged.insert(epoch, lsn);
        if let Some(from) = before.filter(|before| *before > lsn) {
            let fell = InvariantViolation::Fell {
                writer: epoch,
                from,
                to: lsn,
            };
            self.check(Err(fell));
        }
        let acknowledged = WriterAcknowledgement { epoch, lsn };
        let checked = acknowledged_is_kept(acknowledged, &self.ledger.decided);
        self.check(checked);
    }

    pub(crate) fn group_indices(&self) -> impl Iterator<Item = GroupIndex> + use<> {
        (0..self.groups).map(GroupIndex)
    }

    /// A protection group's copies according to the catalog, except those that are lost.
    pub(crate) fn members(&self, group: GroupIndex) -> Vec<SegmentAddress> {
        let copies = self.catalog.groups.get(&group).map(|m| m.copies());
        let places = copies.into_iter().flatten();
        places
            .map(|copy| SegmentAddress { group, copy })
            .filter(|place| !self.lost.contains(place))
            .collect()
    }
}
