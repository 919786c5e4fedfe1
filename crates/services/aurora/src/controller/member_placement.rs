//! Plans the placement of a cluster's instances on nodes, and their removal.

use quorate_base::{NodeId, UnixMillis, ZoneName};
use quorate_control::{PlannedCatalogChange, StoredRecord};
use quorate_rds::clusters::model::{
    Cluster, ClusterMember, MemberDeletionIntent, MemberIdentifierIndex,
};
use quorate_rds::clusters::record_changes::{self, set_state};
use quorate_rds::decide::placement::{PlacementCandidate, decide_placement};
use quorate_rds::model::{DesiredInstanceState, EventCategory, InstanceMemberLifecycle};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::{PendingClusterEvent, add_event, change};

/// Takes Aurora members on unresponsive nodes out of the endpoints, by marking them as `Building`. Their agents report `Running`
/// again when the nodes are back.
pub(super) fn plan_unresponsive_members(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let mut record = stored.record.clone();
    let mut silent = Vec::new();
    for (id, member) in &mut record.members {
        let away = member
            .node
            .as_ref()
            .is_some_and(|n| !world.roster.is_alive(n));
        if away && member.state == InstanceMemberLifecycle::Running {
            set_state(member, InstanceMemberLifecycle::Building, world.now);
            silent.push(id.as_str());
        }
    }
    if silent.is_empty() {
        return None;
    }
    let what = format!("the node of {} does not answer", silent.join(", "));
    Some(change(world, stored, &record, &[], &what))
}

/// Removes a deleted member from the cluster once its node has cleaned it up, or is down. A node that is down cleans up when it
/// returns.
pub(super) fn plan_departure(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let gone = |(id, member): &(&String, &ClusterMember)| match &member.node {
        // A deleted member without a node has already been cleaned up, so remove it even if other members were added since.
        None => member.desired == MemberDeletionIntent::Deleted,
        Some(node) => {
            !world.roster.is_alive(node) && record_changes::may_stop_deleted_member(cluster, id)
        }
    };
    let (id, _) = cluster.members.iter().find(gone)?;
    let mut record = cluster.clone();
    record.members.remove(id);
    for custom in record.endpoints.custom.values_mut() {
        custom.members.names_mut().remove(id);
    }
    if cluster.is_writer(id) {
        // The writer is being removed, so advance the epoch: the next writer must open the volume at an unused one.
        record.writer = None;
        record.serving = None;
        record.failover = None;
        record.epoch = cluster.epoch.next();
    }
    let txn = record_changes::change(stored, &record).discard::<MemberIdentifierIndex>(id);
    let events = [PendingClusterEvent::member(
        id,
        "DB instance deleted",
        EventCategory::Deletion,
    )];
    Some(PlannedCatalogChange {
        txn: add_event(world, &stored.id, txn, &events),
        what: format!("cluster {}: {id} is gone", stored.id),
    })
}

/// Places a member that has no node. Also moves a reader whose node has long been down, or is being decommissioned.
pub(super) fn plan_placement(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    if cluster.desired != DesiredInstanceState::Running {
        return None;
    }
    let wanted = |member: &ClusterMember| member.desired == MemberDeletionIntent::Running;
    for (id, member) in cluster.members.iter().filter(|(_, member)| wanted(member)) {
        let node = match &member.node {
            None => for_member(world, cluster, id, member),
            Some(away)
                if !cluster.is_writer(id)
                    && world.roster.unfit_ms(away) >= world.aurora.replace_after_ms =>
            {
                replacement_node(world, cluster, away)
            }
            Some(_) => None,
        };
        let Some(node) = node else {
            continue;
        };
        let mut record = cluster.clone();
        let what = format!("{id} placed on {node}");
        place(record.members.get_mut(id)?, node, world.now);
        return Some(change(world, stored, &record, &[], &what));
    }
    None
}

/// Assigns a member to a node, where it starts without any local state.
pub(super) fn place(member: &mut ClusterMember, node: NodeId, now: UnixMillis) {
    member.node = Some(node);
    member.address = None;
    member.following = None;
    // Use the time in seconds as the incarnation number, so that no earlier incarnation on this node has the same.
    member.incarnation = u32::try_from(now.0 / 1_000).unwrap_or(u32::MAX);
    member.state = InstanceMemberLifecycle::Placed;
    member.since = now;
}

/// Chooses a member's node: one in the zone asked for; else in a zone that has no other member of the cluster; else any.
fn for_member(
    world: &AuroraPlanningSnapshot,
    cluster: &Cluster,
    id: &str,
    member: &ClusterMember,
) -> Option<NodeId> {
    let places = places(world, cluster);
    if let Some(zone) = &member.zone {
        return decide_placement(&places, Some(zone), &[]);
    }
    let others = cluster.members.iter().filter(|(other, _)| *other != id);
    let taken: Vec<ZoneName> = others
        .filter_map(|(_, other)| other.node.as_ref().map(NodeId::zone))
        .collect();
    decide_placement(&places, None, &taken).or_else(|| decide_placement(&places, None, &[]))
}

/// Chooses a new node for a member whose node is down or leaving. Prefers a zone without a member of the cluster, then another
/// zone, then any other node.
pub(super) fn replacement_node(
    world: &AuroraPlanningSnapshot,
    cluster: &Cluster,
    away: &NodeId,
) -> Option<NodeId> {
    let mut places = places(world, cluster);
    places.retain(|place| place.node != *away);
    let nodes = cluster.members.values().filter_map(|m| m.node.as_ref());
    let taken: Vec<ZoneName> = nodes.map(NodeId::zone).collect();
    decide_placement(&places, None, &taken)
        .or_else(|| decide_placement(&places, None, &[away.zone()]))
        .or_else(|| decide_placement(&places, None, &[]))
}

fn places(world: &AuroraPlanningSnapshot, cluster: &Cluster) -> Vec<PlacementCandidate> {
    world.mount_places(&cluster.settings.engine_version)
}
