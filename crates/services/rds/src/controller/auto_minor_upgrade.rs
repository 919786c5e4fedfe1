//! Automatic minor version upgrades of instances, in their maintenance windows.

use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::controller::inputs::ControllerInputs;
use crate::controller::next_instance_change::change;
use crate::decide::minor_upgrade_target::{is_patched_now, newer_version};
use crate::model::{EventCategory, HostEngineList, Instance, InstanceStatus};
use crate::offerings::{program_version, series_of, version_key};

/// Plans an automatic upgrade to the newest minor version on the instance's hosts, when that is due.
pub(super) fn plan_patch(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    if !is_patched_now(instance, world.now) {
        return None;
    }
    let nodes = instance.topology.members.keys();
    let hosts: Option<Vec<&HostEngineList>> = nodes.map(|node| world.host(node)).collect();
    let version = newer_version(instance, &hosts?)?;
    let message =
        format!("The DB instance is upgraded to minor version {version} in its maintenance window");
    Some(order_patch(world, stored, version, &message))
}

/// Plans upgrading a read replica to the minor version that its source is about to get, if possible. An older server may not read a
/// newer one's log.
pub(super) fn plan_replica_patch(
    world: &ControllerInputs,
    source: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let version = source.record.pending.engine_version.as_ref()?;
    let replica = world
        .replicas(&source.id)
        .find(|StoredRecord { record, .. }| {
            let program = record.program();
            let present = &record.settings.engine_version;
            let wanted = program_version(version);
            let runs = program_version(present);
            let has_it = |node| {
                world
                    .host(node)
                    .is_some_and(|host| host.has(program.name(), wanted))
            };
            record.status == InstanceStatus::Available
                && record.pending.is_empty()
                && series_of(program, wanted) == series_of(program, runs)
                && version_key(wanted) > version_key(runs)
                && record.topology.members.keys().all(has_it)
        })?;
    let message =
        format!("The read replica is upgraded to minor version {version} before its source");
    Some(order_patch(world, replica, version.clone(), &message))
}

/// Whether the source's minor upgrade must wait for a read replica that is still upgrading. A replica on an unreachable node is not
/// waited for.
pub(super) fn awaits_replica(world: &ControllerInputs, source: &StoredRecord<Instance>) -> bool {
    let Some(version) = &source.record.pending.engine_version else {
        return false;
    };
    world
        .replicas(&source.id)
        .any(|StoredRecord { record, .. }| {
            let takes_it = match record.status {
                InstanceStatus::Available => {
                    record.pending.apply_now
                        && record.pending.engine_version.as_ref() == Some(version)
                }
                status => {
                    status == InstanceStatus::Upgrading
                        && record.settings.engine_version == *version
                }
            };
            takes_it
                && record
                    .topology
                    .members
                    .keys()
                    .all(|node| world.roster.is_alive(node))
        })
}

fn order_patch(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    version: String,
    message: &str,
) -> PlannedCatalogChange {
    let mut record = stored.record.clone();
    record.pending.engine_version = Some(version);
    record.pending.apply_now = true;
    let events = [(message, EventCategory::Maintenance)];
    change(world, stored, &record, &events, "a newer minor version")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_region::TestRegion;

    #[tokio::test]
    async fn an_instance_takes_a_newer_version_in_its_window_alone() {
        let region = TestRegion::with_instances(&["one"]).await;
        let older = |one: &mut Instance| one.settings.engine_version = String::from("15.17");
        region.change("one", older).await;
        let mut world = region.poll();
        let at = |text| quorate_base::UnixMillis::from_iso8601(text).unwrap();
        let mut one = world.instances.get("one").unwrap().clone();
        one.record.settings.maintenance_window = String::from("sun:05:00-sun:05:30");
        world.now = at("2026-12-20T04:10:00Z");
        assert!(plan_patch(&world, &one).is_none());
        world.now = at("2026-12-20T05:10:00Z");
        let plan = plan_patch(&world, &one).unwrap();
        region.catalog.commit(plan.txn).await.unwrap();
        let pending = region.instance("one").await.pending;
        assert_eq!(
            (pending.engine_version.as_deref(), pending.apply_now),
            (Some("15.18"), true)
        );
    }
}
