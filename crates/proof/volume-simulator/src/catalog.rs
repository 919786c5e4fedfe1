//! Model of the catalog: one atomic register. In production it is a Raft group.

use std::collections::BTreeMap;

use quorate_volume::protocol::{GroupIndex, GroupMembership, MembershipEpoch, VolumeEpoch};

#[derive(Debug)]
pub(crate) struct SimulatedCatalog {
    pub(crate) epoch: VolumeEpoch,
    pub(crate) groups: BTreeMap<GroupIndex, GroupMembership>,
    next_copy: u32,
}

impl SimulatedCatalog {
    pub(crate) fn new(groups: u32) -> SimulatedCatalog {
        let first = |index| (GroupIndex(index), GroupMembership::first());
        SimulatedCatalog {
            epoch: VolumeEpoch(0),
            groups: (0..groups).map(first).collect(),
            next_copy: 6,
        }
    }

    /// Allocates a unique epoch for a new volume writer. Returns it with each protection group's current set of copies.
    pub(crate) fn take_over(&mut self) -> (VolumeEpoch, BTreeMap<GroupIndex, GroupMembership>) {
        self.epoch = self.epoch.next();
        (self.epoch, self.groups.clone())
    }

    /// Adds a protection group to the volume.
    pub(crate) fn grow(&mut self) -> GroupIndex {
        let index = GroupIndex(self.groups.len() as u32);
        self.groups.insert(index, GroupMembership::first());
        index
    }

    /// Starts replacing a segment that is suspected to have failed, by adding a new copy to its protection group. Returns the new
    /// copy's number.
    pub(crate) fn begin_replacement(&mut self, index: GroupIndex, suspect: u32) -> Option<u32> {
        let doubled = self
            .groups
            .get(&index)?
            .begin_replacement(suspect, self.next_copy)?;
        self.groups.insert(index, doubled);
        self.next_copy += 1;
        Some(self.next_copy - 1)
    }

    /// Completes a segment's replacement by dropping the suspect copy. Only the latest epoch's writer may do so, for the set of
    /// copies that it has confirmed.
    pub(crate) fn finish_replacement(
        &mut self,
        index: GroupIndex,
        writer: VolumeEpoch,
        confirmed: MembershipEpoch,
    ) -> bool {
        let Some(group) = self.groups.get(&index) else {
            return false;
        };
        if writer != self.epoch || confirmed != group.epoch {
            return false;
        }
        let settled = group.end_replacement(true);
        settled.is_some_and(|settled| self.groups.insert(index, settled).is_some())
    }

    /// Rolls a segment's replacement back by dropping the added copy, on which nothing depends.
    pub(crate) fn roll_back_replacement(&mut self, index: GroupIndex) -> bool {
        let settled = self
            .groups
            .get(&index)
            .and_then(|g| g.end_replacement(false));
        settled.is_some_and(|settled| self.groups.insert(index, settled).is_some())
    }
}
