//! Where a cluster's volume lies: its protection groups, and the six segments of each.
//!
//! Invariants
//! - A group has one set of six segments, or two while one segment is being replaced; the two share five.
//! - A group's `epoch` grows with each change of its sets, and with nothing else.
//! - A copy's number is given once in the life of a group: `next_copy` only grows.
//! - Groups are only added.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;
use quorate_control::Record;
use quorate_volume::protocol::{
    GroupIndex, Lsn, MembershipEpoch, SegmentId, VolumeId, WRITE_QUORUM,
};

/// An Aurora cluster's distributed storage volume. Id in the catalog: the cluster's resource id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeRecord {
    /// The volume's page size, in bytes.
    pub page_bytes: u32,
    /// The number of pages in each of the volume's initial protection groups.
    pub pages_per_group: u64,
    /// The first protection group that has more pages than the initial ones (`GroupSizes`). Only in format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub larger_from: Option<GroupIndex>,
    /// The groups, by their index. Empty until the controller has placed the first one.
    pub groups: Vec<ProtectionGroup>,
    /// The desired number of protection groups: 1 at creation, raised by the writer's agent, never lowered.
    pub wanted_groups: u32,
    /// The volume that this one was cloned from; none if its first segments started empty.
    #[serde(default)]
    pub origin: Option<VolumeCloneSource>,
}

/// The source of a clone. Each of the clone's first segments shares pages with a source segment on the same node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeCloneSource {
    /// The source's volume: the resource id of its cluster.
    pub volume: String,
    /// The source's volume durable LSN (VDL) at which this clone was made.
    pub vdl: Lsn,
    /// The id of the read view that pins the source's pages until all segments are forked.
    pub view: u64,
    /// The source of each of the clone's initial protection groups, by group index.
    pub groups: Vec<SourceProtectionGroup>,
}

/// The protection group of a clone's source volume from which one group of the clone forks its initial segments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceProtectionGroup {
    /// The source group's last record at or below the VDL.
    pub tail: Lsn,
    /// Maps each of the clone's segments to the source segment that it is forked from, both by copy number.
    pub copies: BTreeMap<u32, u32>,
}

/// One protection group of a volume: the placement of the six segments that replicate its pages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionGroup {
    /// The membership epoch: incremented by each change of `sets`, starting at 1.
    pub epoch: MembershipEpoch,
    /// The protection group's set of six segments. While a segment is being replaced, there are two sets: the current one, then the
    /// future one.
    pub sets: Vec<Vec<SegmentPlacement>>,
    /// The copy number for the next replacement segment.
    pub next_copy: u32,
    /// The copy numbers of the segments that were ever created on disk. A lost segment is not recreated, but replaced under a new
    /// number.
    #[serde(default)]
    pub made: BTreeSet<u32>,
}

/// A segment's copy number and node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SegmentPlacement {
    /// The segment's copy number within its protection group.
    pub copy: u32,
    /// The node that holds the segment.
    pub node: NodeId,
}

impl ProtectionGroup {
    /// Every segment of the protection group, including both the outgoing and the incoming one during a replacement.
    #[must_use]
    pub fn segments(&self) -> BTreeSet<&SegmentPlacement> {
        self.sets.iter().flatten().collect()
    }

    /// The incoming segment and the one that it replaces, while a replacement is in progress.
    #[must_use]
    pub fn replacement(&self) -> Option<(&SegmentPlacement, &SegmentPlacement)> {
        let [present, to_come] = self.sets.as_slice() else {
            return None;
        };
        let incoming = to_come.iter().find(|place| !present.contains(place))?;
        let outgoing = present.iter().find(|place| !to_come.contains(place))?;
        Some((incoming, outgoing))
    }
}

impl VolumeRecord {
    /// The segments that a node holds, of all groups.
    #[must_use]
    pub fn segments_of(&self, volume: &VolumeId, node: &NodeId) -> Vec<SegmentId> {
        let mut found = Vec::new();
        for (index, group) in (0..).zip(&self.groups) {
            let here = group.segments().into_iter().filter(|p| p.node == *node);
            found.extend(here.map(|place| SegmentId {
                volume: volume.clone(),
                group: GroupIndex(index),
                copy: place.copy,
            }));
        }
        found
    }

    /// Whether enough of a cloned protection group's initial segments exist for it to accept writes, and so fill the others.
    #[must_use]
    pub fn is_forked(&self, group: usize) -> bool {
        let copies = |origin: &VolumeCloneSource| Some(origin.groups.get(group)?.copies.clone());
        let copies = self.origin.as_ref().and_then(copies).unwrap_or_default();
        let made = self.groups.get(group).map(|group| &group.made);
        let made = made.map_or(0, |made| {
            copies.keys().filter(|copy| made.contains(copy)).count()
        });
        made >= WRITE_QUORUM
    }

    /// Every node that holds a segment.
    #[must_use]
    pub fn nodes(&self) -> BTreeSet<&NodeId> {
        let places = self.groups.iter().flat_map(ProtectionGroup::segments);
        places.map(|place| &place.node).collect()
    }
}

impl Record for VolumeRecord {
    const TABLE: &'static str = "rds/volume";
    const VERSION: u32 = 1;
}
