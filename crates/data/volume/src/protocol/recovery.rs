//! A new writer's recovery of a volume. It fences the segments, finds the durable LSN (VDL), truncates the log there, and waits
//! until a write quorum has all that is kept. Pure.
//!
//! ```text
//!  Sealing ── a write quorum of every group has promised ──► Adopting ── a write quorum of every group
//!                                                            has adopted and reaches the tail ──► Writer
//! ```
//! The driver sends the requests that `wanted` returns, and retries each until it is answered.
//!
//! A write quorum meets every acknowledged write in two segments, which may share a disk that was rolled back. So the log
//! truncation waits for all segments unless a read quorum is verified (`docs/design/damage.md`).

use std::collections::{BTreeMap, BTreeSet};

use super::messages::{AdoptTruncationsMessage, SealedSegmentReport, WriterRequestEpochs};
use super::truncation_history::LogTruncation;
use super::writer_state_machine::{
    LSN_ALLOCATION_LIMIT, RecoveredProtectionGroup, WriterStateMachine,
};
use super::{
    GroupIndex, GroupMembership, Lsn, ProtectionGroupPageCounts, RedoRecordHeader,
    TruncationHistory, VolumeEpoch,
};

/// A request that recovery needs to send to a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SegmentRecoveryRequest {
    /// Asks the segment to promise to reject writers below the new epoch.
    Seal(WriterRequestEpochs),
    /// Asks the segment to adopt the log truncation history, and to report the end of its gapless log (SCL).
    Adopt(AdoptTruncationsMessage),
}

#[derive(Debug, Clone)]
struct GroupRecoveryState {
    membership: GroupMembership,
    sealed: BTreeMap<u32, SealedSegmentReport>,
    /// The copies that may have lost records which they had acknowledged.
    unverified: BTreeSet<u32>,
    tail: Lsn,
    reached: BTreeMap<u32, Lsn>,
}

impl GroupRecoveryState {
    fn is_sealed(&self) -> bool {
        self.membership
            .is_write_quorum(&self.sealed.keys().copied().collect())
    }

    /// Whether the replies so far must include every acknowledged record: a verified read quorum has replied, or all copies have.
    fn has_heard_enough(&self) -> bool {
        let sealed: BTreeSet<u32> = self.sealed.keys().copied().collect();
        self.membership
            .is_read_quorum(&(&sealed - &self.unverified))
            || self
                .membership
                .copies()
                .is_subset(&(&sealed | &self.unverified))
    }
}

/// The state of a new writer's recovery of a volume.
#[derive(Debug, Clone)]
pub struct VolumeRecovery {
    epoch: VolumeEpoch,
    sizes: ProtectionGroupPageCounts,
    groups: BTreeMap<GroupIndex, GroupRecoveryState>,
    /// All log truncations of the volume, including the one that this recovery makes; none until its LSN is decided.
    decided: Option<TruncationHistory>,
}

/// A volume's durable state, derived from a read quorum of each protection group without fencing the writer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SurveyedVolumeDurableState {
    /// The newest list of log truncations that any segment reported: the one with the highest epoch.
    pub history: TruncationHistory,
    /// The durable LSN: the last consistency point before the first missing record.
    pub vdl: Lsn,
    /// The LSN of each protection group's last log record at or below the durable LSN `vdl`.
    pub tails: BTreeMap<GroupIndex, Lsn>,
}

impl VolumeRecovery {
    /// Starts a recovery at an epoch that no other writer was given.
    #[must_use]
    pub fn begin(
        epoch: VolumeEpoch,
        sizes: ProtectionGroupPageCounts,
        groups: BTreeMap<GroupIndex, GroupMembership>,
    ) -> VolumeRecovery {
        let groups = groups.into_iter().map(|(index, membership)| {
            let group = GroupRecoveryState {
                membership,
                sealed: BTreeMap::new(),
                unverified: BTreeSet::new(),
                tail: Lsn(0),
                reached: BTreeMap::new(),
            };
            (index, group)
        });
        VolumeRecovery {
            epoch,
            sizes,
            groups: groups.collect(),
            decided: None,
        }
    }

    /// The requests that the volume's recovery must still send, each with its segment's protection group and copy number.
    #[must_use]
    pub fn wanted(&self) -> Vec<(GroupIndex, u32, SegmentRecoveryRequest)> {
        let of_group = |(index, group): (&GroupIndex, &GroupRecoveryState)| {
            let epochs = WriterRequestEpochs {
                epoch: self.epoch,
                membership: group.membership.epoch,
            };
            let requested = group.membership.copies().into_iter().filter_map(|copy| {
                let wanted = match &self.decided {
                    None if group.sealed.contains_key(&copy) => return None,
                    None => SegmentRecoveryRequest::Seal(epochs),
                    Some(_) if group.reached.get(&copy) >= Some(&group.tail) => return None,
                    Some(history) => SegmentRecoveryRequest::Adopt(AdoptTruncationsMessage {
                        epochs,
                        history: history.clone(),
                        tail: group.tail,
                    }),
                };
                Some((*index, copy, wanted))
            });
            requested.collect::<Vec<_>>()
        };
        self.groups.iter().flat_map(of_group).collect()
    }

    /// Records a segment's promise to reject older epochs, and the records that it reported.
    pub fn sealed(&mut self, index: GroupIndex, copy: u32, sealed: SealedSegmentReport) {
        if self.decided.is_some() {
            return;
        }
        if let Some(group) = self.groups.get_mut(&index) {
            group.unverified.remove(&copy);
            group.sealed.insert(copy, sealed);
        }
        self.decide_if_heard();
    }

    /// Records the reply of a segment that may have lost acknowledged records: it was sealed but is unverified, or is lost or
    /// damaged.
    pub fn unverified(
        &mut self,
        index: GroupIndex,
        copy: u32,
        sealed: Option<SealedSegmentReport>,
    ) {
        if let Some(group) = self.groups.get_mut(&index) {
            group.unverified.insert(copy);
            group.sealed.extend(sealed.map(|sealed| (copy, sealed)));
        }
        self.decide_if_heard();
    }

    /// Whether recovery has its write quorums, and only waits for further segments before it truncates the log.
    #[must_use]
    pub fn awaits_stragglers(&self) -> bool {
        self.decided.is_none() && self.groups.values().all(GroupRecoveryState::is_sealed)
    }

    /// Truncates the log without waiting for the remaining segments.
    pub fn give_up_stragglers(&mut self) {
        if self.awaits_stragglers() {
            self.decide();
        }
    }

    /// Records that a segment has adopted the new truncation history, and that its gapless log ends at `scl`.
    pub fn adopted(&mut self, index: GroupIndex, copy: u32, scl: Lsn) {
        if self.decided.is_none() {
            return;
        }
        if let Some(group) = self.groups.get_mut(&index) {
            let reached = group.reached.entry(copy).or_default();
            *reached = scl.max(*reached);
        }
    }

    /// Returns the writer once recovery is complete: all surviving records are at a write quorum.
    #[must_use]
    pub fn finished(&self) -> Option<WriterStateMachine> {
        let history = self.decided.as_ref()?;
        let is_complete = |group: &GroupRecoveryState| {
            let reaching = group.reached.iter().filter(|(_, scl)| **scl >= group.tail);
            let copies: BTreeSet<u32> = reaching.map(|(copy, _)| *copy).collect();
            group.membership.is_write_quorum(&copies)
        };
        if !self.groups.values().all(is_complete) {
            return None;
        }
        let groups = self.groups.iter().map(|(index, group)| {
            let recovered = RecoveredProtectionGroup {
                membership: group.membership.clone(),
                tail: group.tail,
                reached: group.reached.clone(),
            };
            (*index, recovered)
        });
        Some(WriterStateMachine::recovered(
            history.clone(),
            self.sizes,
            groups.collect(),
        ))
    }

    /// Describes the recovery's progress, for status reports.
    #[must_use]
    pub fn progress(&self) -> String {
        let sealed = |group: &GroupRecoveryState| group.sealed.len();
        let lagging = |group: &GroupRecoveryState| {
            let reaching = group.reached.values().filter(|scl| **scl >= group.tail);
            reaching.count()
        };
        let groups = self.groups.len();
        match &self.decided {
            None => {
                let fewest = self.groups.values().map(sealed).min().unwrap_or(0);
                format!("sealing: {fewest} segments at least in each of {groups} groups")
            }
            Some(_) => {
                let fewest = self.groups.values().map(lagging).min().unwrap_or(0);
                format!("filling: {fewest} segments at least in each of {groups} groups")
            }
        }
    }

    fn decide_if_heard(&mut self) {
        if self
            .groups
            .values()
            .all(GroupRecoveryState::has_heard_enough)
        {
            self.give_up_stragglers();
        }
    }

    fn decide(&mut self) {
        let answers = self
            .groups
            .iter()
            .map(|(index, group)| (*index, group.sealed.values().collect()));
        let found = find(&answers.collect());
        for (index, tail) in &found.tails {
            if let Some(group) = self.groups.get_mut(index) {
                group.tail = *tail;
            }
        }
        // Start above any LSN that the previous writer can have allocated: its VDL or first LSN, plus the allocation limit.
        let stood = found.history.last().map_or(Lsn(0), |cut| cut.start);
        self.decided = Some(found.history.with(LogTruncation {
            epoch: self.epoch,
            at: found.vdl,
            start: Lsn(stood.max(found.vdl).0 + LSN_ALLOCATION_LIMIT + 1),
        }));
    }
}

/// Derives the volume's state from the responses of at least a read quorum of each group.
///
/// The highest VDL in the responses must have been durable before any of the copies was queried. Otherwise one group's responses
/// may lack records that another group reports as durable. A recovery meets this condition, because sealed copies acknowledge
/// nothing more for an older writer. A reader does not seal: it repeats the queries until the highest VDL stops rising, and must
/// then check that each group's membership in the catalog is unchanged.
#[must_use]
pub fn find(
    answers: &BTreeMap<GroupIndex, Vec<&SealedSegmentReport>>,
) -> SurveyedVolumeDurableState {
    let all = || answers.values().flatten();
    let history = all()
        .map(|sealed| &sealed.history)
        .max_by_key(|history| history.epoch())
        .cloned()
        .unwrap_or_default();
    let known = all().map(|sealed| sealed.complete.vdl).max();
    let known = known.unwrap_or_default();
    let mut headers: BTreeMap<Lsn, (GroupIndex, RedoRecordHeader)> = BTreeMap::new();
    for (index, sealed) in answers {
        let held = sealed.iter().flat_map(|sealed| &sealed.headers);
        for header in held.filter(|header| !history.is_void(header)) {
            let earlier = headers.insert(header.lsn, (*index, *header));
            assert!(
                earlier.is_none_or(|(of, earlier)| of == *index && earlier == *header),
                "one writer makes one record of an LSN"
            );
        }
    }
    let mut vdl = known;
    let mut lsn = known;
    while let Some((_, header)) = headers.get(&history.following(lsn)) {
        lsn = header.lsn;
        if header.consistency_point {
            vdl = lsn;
        }
    }
    let tail_of = |index: &GroupIndex, sealed: &Vec<&SealedSegmentReport>| {
        let reported = sealed.iter().map(|sealed| sealed.complete.tail).max();
        let held = headers.range(..=vdl).rev().find(|(_, (of, _))| of == index);
        let held = held.map_or(Lsn(0), |(lsn, _)| *lsn);
        (*index, reported.unwrap_or_default().max(held))
    };
    SurveyedVolumeDurableState {
        vdl,
        tails: answers.iter().map(|(i, s)| tail_of(i, s)).collect(),
        history,
    }
}

#[cfg(test)]
mod tests;
