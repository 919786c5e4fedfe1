//! A cluster's volume: its first placement, its growth, the replacement of lost segments.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::NodeId;
use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};
use quorate_rds::clusters::model::{
    Cluster, ProtectionGroup, SegmentPlacement, VolumeRecord, VolumeReport,
};
use quorate_rds::model::{DesiredInstanceState, EventCategory};
use quorate_rds::offerings::{EngineProgram, version_notice};
use quorate_volume::FORMAT_2;
use quorate_volume::protocol::{EVEN_GROUPS, GroupIndex, MembershipEpoch, VolumeEpoch};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::{PendingClusterEvent, add_event};
use crate::decide::segment_placement::{SegmentPlacementCandidate, decide_group};
use crate::decide::segment_repair::{
    SegmentRepairDecision, SegmentRepairInputs, apply_repair, decide_repair,
};

/// Plans creating the catalog record of an Aurora cluster's volume, if the cluster has none.
pub(super) fn plan_creation(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    if world.volumes.get(&cluster.resource_id).is_some()
        || cluster.desired == DesiredInstanceState::Deleted
    {
        return None;
    }
    let config = &world.aurora;
    let of_source = cluster.restore.as_ref();
    let own_bytes = EngineProgram::of_version(&cluster.settings.engine_version).page_bytes();
    let page_bytes = of_source.map_or(own_bytes, |restore| restore.page_bytes);
    let own_pages = config.pages_per_group(page_bytes);
    let volume = VolumeRecord {
        page_bytes,
        pages_per_group: of_source.map_or(own_pages, |restore| restore.pages_per_group),
        larger_from: None,
        groups: vec![new_group(world)?],
        wanted_groups: 1,
        origin: None,
    };
    let txn = Txn::new()
        .insert(&cluster.resource_id, &volume)
        .require(stored);
    let notice = version_notice(
        &cluster.settings.engine_version,
        cluster.settings.reported_version(),
    );
    let notices = [
        notice.as_deref(),
        world.without_aurora_tables(&cluster.settings.engine_version),
    ];
    let reported = notices.into_iter().flatten();
    let reported: Vec<PendingClusterEvent<'_>> = reported
        .map(|notice| PendingClusterEvent::cluster(notice, EventCategory::Notification))
        .collect();
    Some(PlannedCatalogChange {
        txn: add_event(world, &stored.id, txn, &reported),
        what: format!("cluster {}: volume placed", stored.id),
    })
}

/// Plans the growth of an Aurora volume, or else the repair of its segments, if either is due.
pub(crate) fn plan_volume(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<VolumeRecord>,
) -> Option<PlannedCatalogChange> {
    plan_growth(world, stored).or_else(|| plan_repair(world, stored))
}

fn plan_growth(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<VolumeRecord>,
) -> Option<PlannedCatalogChange> {
    let volume = &stored.record;
    let index = u32::try_from(volume.groups.len()).ok()?;
    if index >= volume.wanted_groups {
        return None;
    }
    let mut record = volume.clone();
    if index >= EVEN_GROUPS && world.volume_format >= FORMAT_2 {
        record.larger_from.get_or_insert(GroupIndex(index));
    }
    record.groups.push(new_group(world)?);
    let what = format!("grows to {} protection groups", record.groups.len());
    Some(change(stored, &record, &what))
}

fn plan_repair(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<VolumeRecord>,
) -> Option<PlannedCatalogChange> {
    let nodes = nodes(world);
    let silent_ms = |node: &NodeId| world.roster.unfit_ms(node);
    let report_of = |node: &SegmentPlacementCandidate| {
        Some((
            node.node.clone(),
            world.volume_report(&node.node, &stored.id)?,
        ))
    };
    let reports: BTreeMap<NodeId, VolumeReport> = nodes.iter().filter_map(report_of).collect();
    let filled = filled(world, stored, &reports);
    for (index, group) in (0..).zip(&stored.record.groups) {
        let group_index = GroupIndex(index);
        let health = |place: &SegmentPlacement| {
            let segment = reports.get(&place.node)?.segment(group_index, place.copy)?;
            Some((segment.membership, segment.health))
        };
        let decision = decide_repair(
            group,
            &SegmentRepairInputs {
                nodes,
                silent_ms: &silent_ms,
                health: &health,
                filled: filled.contains(&(group_index, group.epoch)),
                replace_after_ms: world.aurora.replace_after_ms,
            },
        );
        if let Some(after) = apply_repair(group, &decision) {
            let mut record = stored.record.clone();
            *record.groups.get_mut(usize::try_from(index).ok()?)? = after;
            let mut plan = change(
                stored,
                &record,
                &format!("group {index}: {}", describe(&decision)),
            );
            // Emit one event for all protection groups that are repaired together.
            if let SegmentRepairDecision::Replace { away, by } = &decision
                && stored.record.groups.iter().all(|it| it.sets.len() == 1)
                && let Some(cluster) = world.cluster_of(&stored.id)
            {
                let message = format!(
                    "A copy is rebuilt: the volume's segments on {} are replaced on {}",
                    away.node, by.node
                );
                plan.txn = add_event(
                    world,
                    &cluster.id,
                    plan.txn,
                    &[PendingClusterEvent::cluster(
                        &message,
                        EventCategory::Recovery,
                    )],
                );
            }
            return Some(plan);
        }
    }
    None
}

/// The protection groups whose replacement segment has caught up, according to the writer of the cluster's current epoch.
fn filled(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<VolumeRecord>,
    reports: &BTreeMap<NodeId, VolumeReport>,
) -> BTreeSet<(GroupIndex, MembershipEpoch)> {
    let epoch = world
        .cluster_of(&stored.id)
        .map(|cluster| VolumeEpoch(cluster.record.epoch.0));
    let writers = reports.values().filter_map(|report| report.writer.as_ref());
    writers
        .filter(|writer| Some(writer.epoch) == epoch)
        .flat_map(|writer| writer.filled.iter().copied())
        .collect()
}

fn describe(decision: &SegmentRepairDecision) -> String {
    match decision {
        SegmentRepairDecision::Leave => String::from("left as it is"),
        SegmentRepairDecision::Replace { away, by } => format!(
            "segment {} on {} is to replace {} on {}",
            by.copy, by.node, away.copy, away.node
        ),
        SegmentRepairDecision::Finish => String::from("segment replaced"),
        SegmentRepairDecision::GoBack => String::from("replacement abandoned"),
    }
}

fn change(
    stored: &StoredRecord<VolumeRecord>,
    record: &VolumeRecord,
    what: &str,
) -> PlannedCatalogChange {
    PlannedCatalogChange {
        txn: Txn::new().replace(stored, record),
        what: format!("volume {}: {what}", stored.id),
    }
}

fn new_group(world: &AuroraPlanningSnapshot) -> Option<ProtectionGroup> {
    let places = decide_group(nodes(world))?;
    Some(ProtectionGroup {
        epoch: MembershipEpoch(1),
        next_copy: u32::try_from(places.len()).ok()?,
        made: BTreeSet::new(),
        sets: vec![places],
    })
}

fn nodes(world: &AuroraPlanningSnapshot) -> &[SegmentPlacementCandidate] {
    world.segment_nodes.get_or_init(|| count_segments(world))
}

fn count_segments(world: &AuroraPlanningSnapshot) -> Vec<SegmentPlacementCandidate> {
    let mut held: BTreeMap<&NodeId, usize> = BTreeMap::new();
    let groups = world
        .volumes
        .iter()
        .flat_map(|volume| &volume.record.groups);
    for place in groups.flat_map(ProtectionGroup::segments) {
        *held.entry(&place.node).or_default() += 1;
    }
    world
        .roster
        .nodes()
        .map(|(node, _)| SegmentPlacementCandidate {
            node: node.clone(),
            alive: world.roster.accepts_placement(node),
            segments: held.get(node).copied().unwrap_or_default(),
        })
        .collect()
}
