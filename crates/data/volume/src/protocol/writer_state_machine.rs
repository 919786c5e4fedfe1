//! A volume's only writer: allocates LSNs, and tracks which are durable. Pure.
//!
//! Invariants
//! - LSNs are handed out without gaps, and at most `LSN_ALLOCATION_LIMIT` of them stand above VDL: the next writer begins
//!   above all of them.
//! - A group's complete LSN (PGCL), the volume complete LSN (VCL) and the volume durable LSN (VDL) never fall. VDL <= VCL, and
//!   every record at or below VCL is at a write quorum of its group.

use std::collections::{BTreeMap, VecDeque};

use super::messages::{AnnouncedDurablePoint, WriterRequestEpochs};
use super::{
    GroupIndex, GroupMembership, Lsn, PageId, ProtectionGroupPageCounts, RedoRecordHeader,
    TruncationHistory, VolumeEpoch,
};

/// The most LSNs that may be allocated above the durable LSN (VDL), as back-pressure on writes (SIGMOD 2017, section 4.2.1).
pub const LSN_ALLOCATION_LIMIT: u64 = 1_000_000;

/// One protection group as its writer sees it.
#[derive(Debug, Clone)]
struct WriterGroupState {
    membership: GroupMembership,
    /// The last LSN allocated to a record of this protection group.
    last: Lsn,
    /// The end of each copy's gapless chain of records (its SCL).
    reached: BTreeMap<u32, Lsn>,
    /// The protection group complete LSN (PGCL), up to which a write quorum has all records.
    complete: Lsn,
    /// The group's last record at or below the volume's durable LSN (VDL).
    tail: Lsn,
    /// The LSNs of the protection group's records that are above the volume's durable LSN (VDL).
    above_tail: VecDeque<Lsn>,
    /// The LSN that a replacement copy must reach: the group's tail when this writer learned of the membership. Commits need not
    /// wait for that copy, so under steady writes it may never draw level with the present tail.
    fill_target: Lsn,
}

/// A volume's writer.
#[derive(Debug, Clone)]
pub struct WriterStateMachine {
    epoch: VolumeEpoch,
    history: TruncationHistory,
    sizes: ProtectionGroupPageCounts,
    next: Lsn,
    last: Lsn,
    vcl: Lsn,
    vdl: Lsn,
    groups: BTreeMap<GroupIndex, WriterGroupState>,
    /// Records above the volume complete LSN (VCL), with their groups, and whether each is a consistency point.
    incomplete: VecDeque<(Lsn, GroupIndex, bool)>,
    /// The number of records that have reached a quorum (VCL), but follow the last durable consistency point (VDL).
    between: usize,
    /// The LSN of the last log record, if that is not a consistency point.
    open: Option<Lsn>,
}

/// Why the writer cannot allocate an LSN for a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LsnAllocationError {
    /// Too many records wait to become durable.
    #[error("{LSN_ALLOCATION_LIMIT} records are waiting to become durable")]
    TooFarAhead,
    /// The page's protection group has no segments yet.
    #[error("protection group {0} has no segments")]
    NoGroup(GroupIndex),
}

/// A group's state after recovery: its membership, its last record at or below VDL, and how far its copies reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveredProtectionGroup {
    /// The copies that count towards quorums.
    pub membership: GroupMembership,
    /// The group's last record at or below the volume's durable LSN (VDL).
    pub tail: Lsn,
    /// The end of each responding copy's gapless log (its SCL).
    pub reached: BTreeMap<u32, Lsn>,
}

impl WriterStateMachine {
    /// Creates the writer after its recovery. The history's last log truncation must be this writer's own.
    #[must_use]
    pub fn recovered(
        history: TruncationHistory,
        sizes: ProtectionGroupPageCounts,
        groups: BTreeMap<GroupIndex, RecoveredProtectionGroup>,
    ) -> WriterStateMachine {
        let cut = history.last().expect("a recovery ends with its own cut");
        let groups = groups.into_iter().map(|(index, group)| {
            let group = WriterGroupState {
                membership: group.membership,
                last: group.tail,
                reached: group.reached,
                complete: group.tail,
                tail: group.tail,
                above_tail: VecDeque::new(),
                fill_target: group.tail,
            };
            (index, group)
        });
        WriterStateMachine {
            epoch: cut.epoch,
            sizes,
            next: cut.start,
            last: cut.at,
            vcl: cut.at,
            vdl: cut.at,
            groups: groups.collect(),
            incomplete: VecDeque::new(),
            between: 0,
            open: None,
            history,
        }
    }

    /// The writer's fencing epoch.
    #[must_use]
    pub fn epoch(&self) -> VolumeEpoch {
        self.epoch
    }

    /// The history of log truncations that segments must have adopted.
    #[must_use]
    pub fn history(&self) -> &TruncationHistory {
        &self.history
    }

    /// The volume durable LSN: the last consistency point up to which all records have a write quorum. A recovery is sure to keep
    /// it.
    #[must_use]
    pub fn vdl(&self) -> Lsn {
        self.vdl
    }

    /// The volume complete LSN: every record at or below it has reached a write quorum of its group.
    #[must_use]
    pub fn vcl(&self) -> Lsn {
        self.vcl
    }

    /// The last LSN allocated. Until this writer allocates one, it is the last LSN that its recovery kept.
    #[must_use]
    pub fn last(&self) -> Lsn {
        self.last
    }

    /// The next LSN to be allocated.
    #[must_use]
    pub fn next(&self) -> Lsn {
        self.next
    }

    /// The protection group that holds a page.
    #[must_use]
    pub fn group_of(&self, page: PageId) -> GroupIndex {
        self.sizes.group_of(page)
    }

    /// Updates the protection group sizes, before new groups are added.
    pub fn set_sizes(&mut self, sizes: ProtectionGroupPageCounts) {
        self.sizes = sizes;
    }

    /// Whether the volume has segments for a group.
    #[must_use]
    pub fn has_group(&self, group: GroupIndex) -> bool {
        self.groups.contains_key(&group)
    }

    /// How many more LSNs may be allocated before the durable LSN (VDL) must advance. One is reserved for a consistency point,
    /// without which the VDL could not advance.
    #[must_use]
    pub fn space(&self) -> usize {
        (LSN_ALLOCATION_LIMIT as usize - 1).saturating_sub(self.above_vdl())
    }

    fn above_vdl(&self) -> usize {
        self.between + self.incomplete.len()
    }

    /// Allocates the LSN for a record of this page.
    ///
    /// # Errors
    /// When too much waits to become durable, or the page's group has no segments.
    pub fn allocate(
        &mut self,
        page: PageId,
        consistency_point: bool,
    ) -> Result<(GroupIndex, RedoRecordHeader), LsnAllocationError> {
        let index = self.group_of(page);
        let has_space = self.space() > 0
            || (consistency_point && self.above_vdl() < LSN_ALLOCATION_LIMIT as usize);
        let group = self
            .groups
            .get_mut(&index)
            .ok_or(LsnAllocationError::NoGroup(index))?;
        if !has_space {
            return Err(LsnAllocationError::TooFarAhead);
        }
        let header = RedoRecordHeader {
            lsn: self.next,
            previous: group.last,
            epoch: self.epoch,
            consistency_point,
        };
        self.next = self.next.next();
        self.last = header.lsn;
        group.last = header.lsn;
        group.above_tail.push_back(header.lsn);
        self.incomplete
            .push_back((header.lsn, index, consistency_point));
        self.open = (!consistency_point).then_some(header.lsn);
        Ok((index, header))
    }

    /// Records the segment complete LSN (SCL) that one copy of a protection group has acknowledged. Returns true if the volume
    /// durable LSN advances.
    pub fn reached(&mut self, index: GroupIndex, copy: u32, scl: Lsn) -> bool {
        let Some(group) = self.groups.get_mut(&index) else {
            return false;
        };
        let reached = group.reached.entry(copy).or_default();
        if scl <= *reached {
            return false;
        }
        *reached = scl;
        self.recount(index)
    }

    /// Lowers a copy's known position after it has lost records or restarted empty. Report progress through `reached` instead,
    /// which counts quorums.
    pub fn fell_back(&mut self, index: GroupIndex, copy: u32, scl: Lsn) {
        if let Some(group) = self.groups.get_mut(&index) {
            let reached = group.reached.entry(copy).or_default();
            *reached = scl.min(*reached);
        }
    }

    /// Switches a group to a new membership for counting quorums. True if the volume's durable LSN advances.
    pub fn change_membership(&mut self, index: GroupIndex, membership: GroupMembership) -> bool {
        let Some(group) = self.groups.get_mut(&index) else {
            return false;
        };
        if membership.epoch <= group.membership.epoch {
            return false;
        }
        let copies = membership.copies();
        group.reached.retain(|copy, _| copies.contains(copy));
        group.membership = membership;
        group.fill_target = group.tail;
        self.recount(index)
    }

    /// Adds an empty protection group as the volume grows. The catalog response that lists the group must also show this writer's
    /// epoch as the latest: the new segments are not fenced yet, so a deposed writer could write to them.
    pub fn add_group(&mut self, index: GroupIndex, membership: GroupMembership) {
        self.groups.entry(index).or_insert(WriterGroupState {
            membership,
            last: Lsn(0),
            reached: BTreeMap::new(),
            complete: Lsn(0),
            tail: Lsn(0),
            above_tail: VecDeque::new(),
            fill_target: Lsn(0),
        });
    }

    /// The durable LSN (VDL) and the group's last record at or below it, to announce to the group's segments.
    #[must_use]
    pub fn complete(&self, index: GroupIndex) -> AnnouncedDurablePoint {
        AnnouncedDurablePoint {
            vdl: self.vdl,
            tail: self.groups.get(&index).map_or(Lsn(0), |group| group.tail),
        }
    }

    /// The epochs that the writer sends with requests to a group's segments.
    #[must_use]
    pub fn epochs(&self, index: GroupIndex) -> Option<WriterRequestEpochs> {
        let group = self.groups.get(&index)?;
        Some(WriterRequestEpochs {
            epoch: self.epoch,
            membership: group.membership.epoch,
        })
    }

    /// A protection group's set of copies that count towards quorums.
    #[must_use]
    pub fn membership(&self, index: GroupIndex) -> Option<&GroupMembership> {
        Some(&self.groups.get(&index)?.membership)
    }

    /// The indexes of the volume's protection groups.
    pub fn groups(&self) -> impl Iterator<Item = GroupIndex> {
        self.groups.keys().copied()
    }

    /// The known end of a copy's gapless log (its SCL).
    #[must_use]
    pub fn reach_of(&self, index: GroupIndex, copy: u32) -> Lsn {
        let group = self.groups.get(&index);
        let reached = group.and_then(|group| group.reached.get(&copy));
        reached.copied().unwrap_or_default()
    }

    /// The protection group complete LSN (PGCL), up to which a write quorum of the group has all records.
    #[must_use]
    pub fn quorum_has(&self, index: GroupIndex) -> Lsn {
        let group = self.groups.get(&index);
        group.map_or(Lsn(0), |group| group.complete)
    }

    /// The lowest LSN that any copy in the protection group's membership has acknowledged. Every copy has the log up to it.
    #[must_use]
    pub fn all_have(&self, index: GroupIndex) -> Lsn {
        let Some(group) = self.groups.get(&index) else {
            return Lsn(0);
        };
        let copies = group.membership.copies().into_iter();
        let reached = copies.map(|copy| group.reached.get(&copy).copied().unwrap_or_default());
        reached.min().unwrap_or_default()
    }

    /// Whether a replacement copy has caught up, so that the new membership alone has all durable records and the old copy may
    /// go.
    #[must_use]
    pub fn is_filled(&self, index: GroupIndex) -> bool {
        let Some(group) = self.groups.get(&index) else {
            return false;
        };
        let settled = group.membership.end_replacement(true);
        settled.is_some_and(|settled| {
            let second = &settled.sets[0];
            // The new copy must have replied, even in a group without records. Otherwise it has not promised this epoch, and such
            // copies could give a replaced writer a quorum.
            let every = second.difference(&group.membership.sets[0]).all(|new| {
                group
                    .reached
                    .get(new)
                    .is_some_and(|lsn| *lsn >= group.fill_target)
            });
            // Records that reached quorum before the replacement began may be on a write quorum of the old set of copies only. That
            // includes records above the group's last durable one.
            every && settled.reached_by_write_quorum(&group.reached) >= group.complete
        })
    }

    /// The last record, if it is not a consistency point. One must follow before the durable LSN (VDL) can pass it.
    #[must_use]
    pub fn open(&self) -> Option<Lsn> {
        self.open
    }

    fn recount(&mut self, index: GroupIndex) -> bool {
        let group = self
            .groups
            .get_mut(&index)
            .expect("the caller has the group");
        let quorum = group.membership.reached_by_write_quorum(&group.reached);
        group.complete = group.complete.max(quorum);
        let before = self.vdl;
        while let Some((lsn, of, is_point)) = self.incomplete.front().copied() {
            if self.groups[&of].complete < lsn {
                break;
            }
            self.incomplete.pop_front();
            self.vcl = lsn;
            self.between += 1;
            if is_point {
                self.vdl = lsn;
                self.between = 0;
            }
        }
        if self.vdl == before {
            return false;
        }
        let vdl = self.vdl;
        for group in self.groups.values_mut() {
            while let Some(lsn) = group.above_tail.front().filter(|lsn| **lsn <= vdl) {
                group.tail = *lsn;
                group.above_tail.pop_front();
            }
        }
        true
    }
}

#[cfg(test)]
mod tests;
