//! The status of an open volume, for reporting.

use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;

use crate::protocol::{GroupIndex, Lsn, MembershipEpoch, VolumeEpoch};
use crate::writer::volume::WritableVolume;

/// An open volume as its writer sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeStatus {
    /// The writer's epoch.
    pub epoch: VolumeEpoch,
    /// The volume durable LSN: the last consistency point at or below `vcl`.
    pub vdl: Lsn,
    /// The volume complete LSN: every record at or below it has reached a write quorum.
    pub vcl: Lsn,
    /// The LSN of the last log record.
    pub last: Lsn,
    /// Payload bytes of all log records so far, counted once regardless of the number of copies.
    pub payload_bytes: u64,
    /// Payload bytes sent so far, counted once for each copy that received them.
    pub sent_bytes: u64,
    /// Protection groups that the volume needs.
    pub wanted_groups: u32,
    /// The protection groups.
    pub groups: Vec<WriterGroupStatus>,
}

/// A protection group as the writer sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterGroupStatus {
    /// The group's index.
    pub group: GroupIndex,
    /// The version of the protection group's set of copies by which the writer counts quorums.
    pub membership: MembershipEpoch,
    /// Whether the replacement copy has caught up, so that the copy which it replaces may be removed.
    pub filled: bool,
    /// The protection group complete LSN (PGCL), up to which a write quorum has all records.
    pub complete: Lsn,
    /// The status of each copy of the protection group.
    pub copies: Vec<WriterSegmentStatus>,
}

/// The writer's status of one copy (segment) of a protection group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterSegmentStatus {
    /// The copy's number in its protection group.
    pub copy: u32,
    /// The node that holds the copy.
    pub node: NodeId,
    /// The copy's SCL: the end of its gapless chain of records.
    pub scl: Lsn,
}

impl WritableVolume {
    /// The volume's current status.
    #[must_use]
    pub fn status(&self) -> VolumeStatus {
        let layout = self.shared.reading.layout();
        let wanted_groups = *self.wanted_groups().borrow();
        let inner = self.shared.lock();
        let core = &inner.core;
        let of_group = |index: GroupIndex| {
            let places = layout
                .groups
                .get(&index)
                .into_iter()
                .flat_map(|g| &g.places);
            WriterGroupStatus {
                group: index,
                membership: core.membership(index).map(|m| m.epoch).unwrap_or_default(),
                filled: core.is_filled(index),
                complete: core.quorum_has(index),
                copies: places
                    .map(|(copy, place)| WriterSegmentStatus {
                        copy: *copy,
                        node: place.node.clone(),
                        scl: core.reach_of(index, *copy),
                    })
                    .collect(),
            }
        };
        VolumeStatus {
            epoch: core.epoch(),
            vdl: core.vdl(),
            vcl: core.vcl(),
            last: core.last(),
            payload_bytes: inner.payload_bytes,
            sent_bytes: self.shared.sent_bytes.load(Ordering::Relaxed),
            wanted_groups,
            groups: core.groups().map(of_group).collect(),
        }
    }
}
