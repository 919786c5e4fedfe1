//! Applies an instance's pending modifications to its settings when they are due.

use quorate_base::is_within_window;
use quorate_control::{Endpoint, PlannedCatalogChange, StoredRecord, Txn};
use quorate_wire::parameter_tables::ParameterBackedRecord;

use crate::clusters::model::MemberIdentifierIndex;
use crate::clusters::multi_az_endpoints::change_endpoints;
use crate::clusters::record_changes::member_endpoint_id;
use crate::controller::auto_minor_upgrade::{awaits_replica, plan_replica_patch};
use crate::controller::inputs::ControllerInputs;
use crate::controller::major_upgrade_start::{
    begun_upgrade, plan_refusal, plan_replica_upgrade, plan_upgrade,
};
use crate::controller::next_instance_change::{change, closed_endpoint};
use crate::decide::rolling_restart::decide_renewal;
use crate::model::{
    DesiredInstanceState, EventCategory, Instance, InstanceSettings, InstanceStatus,
    NameBeforeRename, PendingChanges, QueuedInstanceOperation,
};

/// Plans a modification's next step: applying the pending changes, or ordering the restart that they need.
#[must_use]
pub fn plan_modification(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    if instance.desired != DesiredInstanceState::Running {
        return None;
    }
    // These statuses end only when no parameter waits for a reboot.
    let in_hand = matches!(
        instance.status,
        InstanceStatus::Modifying | InstanceStatus::Upgrading | InstanceStatus::Renaming
    );
    if let Some(plan) = plan_replica_upgrade(world, stored) {
        return Some(plan);
    }
    if instance.upgrade.is_some() {
        return plan_upgrade(world, stored);
    }
    // A newly promoted primary has not yet reported its parameters.
    let is_settled = instance.order.is_none() && instance.topology.is_serving();
    if in_hand && is_settled && instance.parameters_applied.pending_reboot {
        let mut record = instance.clone();
        record.order = Some(QueuedInstanceOperation::Reboot);
        return Some(change(
            world,
            stored,
            &record,
            &[],
            "restart for the new settings",
        ));
    }
    // A modification may fix an instance that is full or does not start.
    let able = matches!(
        instance.status,
        InstanceStatus::Available
            | InstanceStatus::StorageFull
            | InstanceStatus::IncompatibleParameters
            | InstanceStatus::Failed
    );
    let calls_off = instance.pending.multi_az == Some(false) && instance.awaits_standby();
    if instance.pending.is_empty() || !(able || calls_off) {
        return None;
    }
    let password_only = PendingChanges {
        master_verifier: None,
        ..instance.pending.clone()
    }
    .is_empty();
    let all_due = instance.pending.apply_now
        || is_within_window(&instance.settings.maintenance_window, world.now);
    let due = all_due
        || instance.pending.master_verifier.is_some()
        || instance.pending.endpoint.is_some();
    if !due {
        return None;
    }
    // A password change applies at once; other changes of the same request keep waiting for their window.
    let password_first = instance.pending.master_verifier.is_some() && !instance.pending.apply_now;
    if password_only || password_first {
        return Some(take_password(world, stored));
    }
    if !all_due {
        // Only a port change is due: it never waits for the maintenance window, and applies without the other pending changes.
        return Some(take(world, stored, |pending| PendingChanges {
            endpoint: pending.endpoint.take(),
            ..PendingChanges::default()
        }));
    }
    let of_replica = plan_replica_patch(world, stored);
    if of_replica.is_some() || awaits_replica(world, stored) {
        return of_replica;
    }
    Some(plan_refusal(world, stored).unwrap_or_else(|| take(world, stored, std::mem::take)))
}

fn take_password(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> PlannedCatalogChange {
    let mut record = stored.record.clone();
    if let Some(verifier) = record.pending.master_verifier.take() {
        verifier.mark_unapplied(&mut record.credentials_applied);
        record.settings.master_verifier = verifier;
    }
    if record.pending.is_empty() {
        record.pending.apply_now = false;
    }
    record.status = InstanceStatus::ResettingMasterCredentials;
    change(world, stored, &record, &[], "new master password")
}

fn replace<T>(setting: &mut T, by: Option<T>) {
    if let Some(by) = by {
        *setting = by;
    }
}

/// The restart that pending changes need. A class or version change always needs one, even if the parameters stay the same.
fn restart_for(
    instance: &Instance,
    pending: &PendingChanges,
    is_major: bool,
) -> Option<QueuedInstanceOperation> {
    if pending.class.is_none() && pending.engine_version.is_none() {
        return None;
    }
    // A major upgrade rebuilds the standby, so it needs a plain reboot and no switchover.
    Some(if is_major {
        QueuedInstanceOperation::Reboot
    } else {
        decide_renewal(instance)
    })
}

/// Applies the pending changes that are independent of all others, and need no restart.
fn set_plain(settings: &mut InstanceSettings, pending: PendingChanges) {
    replace(&mut settings.iam_authentication, pending.iam_authentication);
    replace(&mut settings.multi_az, pending.multi_az);
    replace(&mut settings.subnet_group, pending.subnet_group);
    replace(
        &mut settings.recorded.certificate,
        pending.certificate.map(Some),
    );
    if let Some(throughput) = pending.throughput {
        settings.set_member("StorageThroughput", &[throughput]);
    }
    replace(
        &mut settings.backup_retention_days,
        pending.backup_retention_days,
    );
    replace(&mut settings.master_verifier, pending.master_verifier);
}

/// Plans applying those of an instance's pending changes that the function `due` takes out.
fn take(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    due: fn(&mut PendingChanges) -> PendingChanges,
) -> PlannedCatalogChange {
    let mut record = stored.record.clone();
    let mut pending = due(&mut record.pending);
    record.upgrade = begun_upgrade(&mut pending);
    if let Some(verifier) = &pending.master_verifier {
        verifier.mark_unapplied(&mut record.credentials_applied);
    }
    let settings = &mut record.settings;

    record.status = if pending.engine_version.is_some() || record.upgrade.is_some() {
        InstanceStatus::Upgrading
    } else {
        InstanceStatus::Modifying
    };
    if let Some(restart) = restart_for(&stored.record, &pending, record.upgrade.is_some()) {
        record.order = Some(restart);
    }
    if pending.engine_version.is_some() {
        settings.version_asked = None;
    }
    settings.iops = pending
        .iops
        .or(settings.iops.filter(|_| pending.storage_type.is_none()));
    set_plain(settings, pending.clone());
    if !settings.multi_az
        && record
            .order
            .as_ref()
            .is_some_and(QueuedInstanceOperation::needs_standby)
    {
        record.order = Some(QueuedInstanceOperation::Reboot);
    }
    replace(&mut settings.class, pending.class);
    replace(&mut settings.storage_type, pending.storage_type);
    replace(&mut settings.engine_version, pending.engine_version);
    if let Some(size) = pending
        .allocated_storage_gib
        .filter(|size| *size > settings.allocated_storage_gib)
    {
        settings.allocated_storage_gib = size;
        record.storage.grown_at = Some(world.now);
    }
    let requested = pending.endpoint.unwrap_or(record.endpoint);
    // Another endpoint may have claimed this address since the port change was requested.
    let claimed = world
        .ports
        .claim(Txn::new(), requested, &member_endpoint_id(&stored.id));
    let at = claimed.as_ref().map_or(record.endpoint, |_| requested);
    let moved = at != record.endpoint;
    record.endpoint = at;
    if moved {
        record.settings.port_asked = at.port;
    }
    let events = [(
        "Applying modification to the DB instance",
        EventCategory::ConfigurationChange,
    )];
    if let Some(new_id) = pending.new_id {
        return if world.is_instance_id_taken(&new_id) {
            keep_name(world, stored, &record, &new_id)
        } else {
            rename(world, stored, record, &new_id)
        };
    }
    let kept = format!(
        "The DB instance keeps its port: {} is in use",
        requested.port
    );
    let kept = (kept.as_str(), EventCategory::Notification);
    let events: Vec<_> = events
        .into_iter()
        .chain((at != requested).then_some(kept))
        .collect();
    let mut plan = change(world, stored, &record, &events, "modification accepted");
    if moved {
        let endpoint = moved_endpoint(world, stored, &record);
        plan.txn = plan.txn.put(&member_endpoint_id(&stored.id), &endpoint);
        plan.txn = claim(world, plan.txn, &member_endpoint_id(&stored.id), &endpoint);
    }
    plan
}

/// Adds to `txn` the endpoint's claim of its address, which was free in the controller's snapshot of the catalog.
fn claim(world: &ControllerInputs, txn: Txn, id: &str, endpoint: &Endpoint) -> Txn {
    let claimed = world.ports.claim(txn.clone(), endpoint.at, id);
    claimed.unwrap_or(txn)
}

/// The instance's current endpoint record, moved to the address in `record`.
pub(super) fn moved_endpoint(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    record: &Instance,
) -> Endpoint {
    let present = world
        .endpoints
        .get(&member_endpoint_id(&stored.id))
        .map(|e| e.record.clone());
    Endpoint {
        at: record.endpoint,
        ..present.unwrap_or_else(|| closed_endpoint(record))
    }
}

/// Cancels a pending rename, because another resource has taken the name since it was requested.
fn keep_name(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    record: &Instance,
    new_id: &str,
) -> PlannedCatalogChange {
    let message = format!("The DB instance keeps its name: {new_id} is in use");
    let events = [(message.as_str(), EventCategory::Notification)];
    let mut plan = change(world, stored, record, &events, "not renamed");
    if record.endpoint != stored.record.endpoint {
        let endpoint = moved_endpoint(world, stored, record);
        plan.txn = plan.txn.put(&member_endpoint_id(&stored.id), &endpoint);
    }
    plan
}

/// Renames an instance's record, and everything that refers to it. Copies on disk lie under the resource id.
fn rename(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    mut record: Instance,
    new_id: &str,
) -> PlannedCatalogChange {
    record.status = InstanceStatus::Renaming;
    record.former_name = record.cluster.is_none().then(|| NameBeforeRename {
        id: stored.id.clone(),
        at: stored.record.endpoint,
    });
    let endpoint = moved_endpoint(world, stored, &record);
    let message = format!("Renamed instance from {} to {new_id}", stored.id);
    let (event_id, event) = crate::events::instance_event(
        world.now,
        &world.config.owner,
        new_id,
        &message,
        EventCategory::Notification,
    );
    let mut txn = Txn::new()
        .remove(stored)
        .insert(new_id, &record)
        .require_absent::<MemberIdentifierIndex>(new_id)
        .discard::<Endpoint>(&member_endpoint_id(&stored.id))
        .put(&member_endpoint_id(new_id), &endpoint)
        .put(&event_id, &event);
    let before = (&*stored.id, &stored.record);
    let after = (new_id, &record);
    txn = change_endpoints(txn, Some(before), Some(after));
    for replica in world.replicas(&stored.id) {
        let mut renamed = replica.record.clone();
        renamed.source = Some(new_id.to_owned());
        txn = txn.replace(replica, &renamed);
    }
    PlannedCatalogChange {
        txn,
        what: format!("{}: renamed to {new_id}", stored.id),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_region::TestRegion;

    #[tokio::test]
    async fn a_rename_reboots_for_the_parameters_that_it_waits_for() {
        let region = TestRegion::with_instances(&["one"]).await;
        let rename = |instance: &mut Instance| {
            instance.status = InstanceStatus::Renaming;
            instance.parameters_applied.pending_reboot = true;
        };
        region.change("one", rename).await;
        let world = region.poll();
        let plan = plan_modification(&world, world.instances.get("one").unwrap()).unwrap();
        region.catalog.commit(plan.txn).await.unwrap();
        assert_eq!(
            region.instance("one").await.order,
            Some(QueuedInstanceOperation::Reboot)
        );
    }

    #[tokio::test]
    async fn an_instance_keeps_its_name_when_the_new_one_is_taken() {
        let region = TestRegion::with_instances(&["one", "two"]).await;
        // Simulate two concurrent requests for the same name.
        region
            .change("one", |instance| {
                instance.pending.new_id = Some(String::from("two"));
                instance.pending.apply_now = true;
            })
            .await;
        let world = region.poll();
        let stored = world.instances.iter().find(|i| i.id == "one").unwrap();
        let plan = plan_modification(&world, stored).unwrap();
        assert_eq!(plan.what, "one: not renamed");
        region.catalog.commit(plan.txn).await.unwrap();
        assert!(region.instance("one").await.pending.is_empty());
        region.instance("two").await;
    }
}
