//! Builds a volume's layout, which says where its segments are, from the catalog's records.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::NodeId;
use quorate_control::{CatalogError, NodeRecord, View};
use quorate_rds::clusters::model::{ProtectionGroup, VolumeRecord};
use quorate_volume::protocol::{GroupIndex, GroupMembership, VolumeId};
use quorate_volume::{ProtectionGroupSegments, SegmentNodeAddress, VolumeSegmentLayout};

use crate::volume_format::common_format;

/// The layout of a cluster's volume; none while it is not placed, or a node's address is unknown.
pub(super) fn layout_of(
    view: &View,
    volume: &VolumeId,
) -> Result<Option<VolumeSegmentLayout>, CatalogError> {
    let Some(record) = view.read::<VolumeRecord>(&volume.0)? else {
        return Ok(None);
    };
    let mut addresses = BTreeMap::new();
    for node in record.record.nodes() {
        let Some(known) = view.read::<NodeRecord>(node.as_str())? else {
            return Ok(None);
        };
        addresses.insert(node.clone(), known.record.address);
    }
    let place = |node: &NodeId| SegmentNodeAddress {
        address: addresses[node],
        node: node.clone(),
    };
    let group = |group: &ProtectionGroup| ProtectionGroupSegments {
        membership: GroupMembership {
            epoch: group.epoch,
            sets: group.sets.iter().map(|set| copies(set)).collect(),
        },
        places: group
            .segments()
            .into_iter()
            .map(|segment| (segment.copy, place(&segment.node)))
            .collect(),
    };
    let groups = (0..)
        .map(GroupIndex)
        .zip(record.record.groups.iter().map(group));
    let layout = VolumeSegmentLayout {
        format: common_format(view)?,
        larger_from: record.record.larger_from,
        volume: volume.clone(),
        page_bytes: record.record.page_bytes,
        pages_per_group: record.record.pages_per_group,
        groups: groups.collect(),
    };
    Ok((!layout.groups.is_empty()).then_some(layout))
}

fn copies(set: &[quorate_rds::clusters::model::SegmentPlacement]) -> BTreeSet<u32> {
    set.iter().map(|place| place.copy).collect()
}
