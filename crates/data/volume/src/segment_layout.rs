//! The placement of a volume's segments, which the volume's users get from the catalog.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;

use crate::protocol::{GroupIndex, GroupMembership, ProtectionGroupPageCounts, VolumeId};

/// Volume format version 2, which adds compressed log records and larger protection groups.
pub const FORMAT_2: u32 = 2;
/// Volume format version 3, which adds compressed pages in snapshots.
pub(crate) const FORMAT_3: u32 = 3;
/// The newest format of volumes that Quorate reads.
pub const VOLUME_FORMAT: u32 = FORMAT_3;

/// A volume's page size and protection groups, and the nodes that hold its segments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSegmentLayout {
    /// The id of the volume that this layout describes.
    pub volume: VolumeId,
    /// The volume's page size, in bytes.
    pub page_bytes: u32,
    /// The number of pages in a protection group of the initial size. Later groups may be larger.
    pub pages_per_group: u64,
    /// The first protection group that is larger than the initial size: see [`ProtectionGroupPageCounts`].
    pub larger_from: Option<GroupIndex>,
    /// The newest volume format version that every node of the region can read.
    pub format: u32,
    /// The protection groups that exist, from 0 on without gaps.
    pub groups: BTreeMap<GroupIndex, ProtectionGroupSegments>,
}

/// One protection group's segments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionGroupSegments {
    /// The copies that count towards the group's quorums.
    pub membership: GroupMembership,
    /// The node that holds each copy.
    pub places: BTreeMap<u32, SegmentNodeAddress>,
}

/// A node that holds a segment, and its RPC address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SegmentNodeAddress {
    /// The id of the node that holds the segment.
    pub node: NodeId,
    /// The node's address for internal RPCs.
    pub address: SocketAddr,
}

impl VolumeSegmentLayout {
    /// The sizes of the protection groups, which map each page to its group.
    #[must_use]
    pub fn sizes(&self) -> ProtectionGroupPageCounts {
        ProtectionGroupPageCounts {
            pages: self.pages_per_group,
            larger_from: self.larger_from,
        }
    }

    /// Whether records may be compressed.
    #[must_use]
    pub fn compresses(&self) -> bool {
        self.format >= FORMAT_2
    }

    /// Each protection group's set of copies that count towards quorums.
    #[must_use]
    pub fn memberships(&self) -> BTreeMap<GroupIndex, GroupMembership> {
        let groups = self.groups.iter();
        groups
            .map(|(index, group)| (*index, group.membership.clone()))
            .collect()
    }

    /// The node and address of one copy of a protection group.
    #[must_use]
    pub fn place(&self, group: GroupIndex, copy: u32) -> Option<&SegmentNodeAddress> {
        self.groups.get(&group)?.places.get(&copy)
    }
}

impl ProtectionGroupSegments {
    /// The protection group's copy numbers by node, so that one RPC can serve all copies on a node.
    #[must_use]
    pub fn by_node(&self) -> BTreeMap<SegmentNodeAddress, Vec<u32>> {
        let mut nodes: BTreeMap<SegmentNodeAddress, Vec<u32>> = BTreeMap::new();
        for (copy, place) in &self.places {
            nodes.entry(place.clone()).or_default().push(*copy);
        }
        nodes
    }
}
