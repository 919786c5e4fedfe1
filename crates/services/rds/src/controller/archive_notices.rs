//! Notifies the owners of instances and clusters with automated backups when a node cannot use the archive, and when it can again.
//!
//! Every node counts, because a failover or a move may make it responsible for the backups.

use std::collections::BTreeMap;

use quorate_base::NodeId;
use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};

use crate::controller::inputs::ControllerInputs;
use crate::events::{cluster_event, instance_event};
use crate::model::{
    ArchiveOutageNoticeRecord, DesiredInstanceState, EventCategory, NodeArchiveAccessReport,
};

/// A resource that asks for automated backups, by its identifier.
#[derive(Clone, Copy)]
enum ArchiveOutageEventSubject<'w> {
    Instance(&'w str),
    Cluster(&'w str),
}

/// Plans the events about an archive that became unusable or usable again, and updates the records of which owners were notified.
pub(super) fn plan_notices(
    world: &ControllerInputs,
    notices: &[StoredRecord<ArchiveOutageNoticeRecord>],
) -> Vec<PlannedCatalogChange> {
    let mut untold = backed_up(world);
    let mut plans = Vec::new();
    for notice in notices {
        let resource = untold.remove(notice.id.as_str());
        let node = &notice.record.node;
        let is_known = world.roster.nodes().any(|(known, _)| known == node);
        let txn = Txn::new().remove(notice);
        let txn = match resource {
            Some(resource)
                if report(world, node).is_some_and(|report| report.trouble.is_none()) =>
            {
                let message =
                    format!("Node {node} can use the archive for automated backups again");
                add_event(world, txn, resource, &message, EventCategory::Recovery)
            }
            Some(_) if is_known => continue,
            _ => txn,
        };
        let what = format!("{}: the notice about the archive has ended", notice.id);
        plans.push(PlannedCatalogChange { txn, what });
    }
    let mut alive = world.roster.alive().into_iter();
    let trouble = alive.find_map(|node| Some((report(world, &node)?.trouble?, node)));
    let Some((why, node)) = trouble else {
        return plans;
    };
    let message = format!(
        "Node {node} cannot take automated backups, because it cannot use the archive: {why}"
    );
    let notice = ArchiveOutageNoticeRecord { node };
    plans.extend(untold.into_iter().map(|(resource_id, resource)| {
        let txn = Txn::new().insert(resource_id, &notice);
        PlannedCatalogChange {
            txn: add_event(world, txn, resource, &message, EventCategory::Failure),
            what: format!("{resource_id}: {message}"),
        }
    }));
    plans
}

fn report(world: &ControllerInputs, node: &NodeId) -> Option<NodeArchiveAccessReport> {
    world.roster.report(node, NodeArchiveAccessReport::KEY)
}

/// The resources that have automated backups, by resource id.
fn backed_up(world: &ControllerInputs) -> BTreeMap<&str, ArchiveOutageEventSubject<'_>> {
    let wants = |desired: DesiredInstanceState, days: u32| {
        desired != DesiredInstanceState::Deleted && days > 0
    };
    let instances = world.instances.iter();
    let instances = instances
        .filter(|i| wants(i.record.desired, i.record.settings.backup_retention_days))
        .map(|i| {
            (
                i.record.resource_id.as_str(),
                ArchiveOutageEventSubject::Instance(&i.id),
            )
        });
    let clusters = world.clusters.iter();
    let clusters = clusters
        .filter(|c| wants(c.record.desired, c.record.settings.backup_retention_days))
        .map(|c| {
            (
                c.record.resource_id.as_str(),
                ArchiveOutageEventSubject::Cluster(&c.id),
            )
        });
    instances.chain(clusters).collect()
}

fn add_event(
    world: &ControllerInputs,
    txn: Txn,
    resource: ArchiveOutageEventSubject<'_>,
    message: &str,
    category: EventCategory,
) -> Txn {
    let owner = &world.config.owner;
    let (id, event) = match resource {
        ArchiveOutageEventSubject::Instance(id) => {
            instance_event(world.now, owner, id, message, category)
        }
        ArchiveOutageEventSubject::Cluster(id) => {
            cluster_event(world.now, owner, id, message, category)
        }
    };
    txn.put(&id, &event)
}
