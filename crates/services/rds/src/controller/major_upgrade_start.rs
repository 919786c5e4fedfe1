//! Starts major version upgrades, and requests the pre-upgrade snapshot.

use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};

use crate::controller::backup::ordered_snapshot;
use crate::controller::inputs::ControllerInputs;
use crate::controller::next_instance_change::change;
use crate::decide::major_upgrade::{
    MajorUpgradeStep, ReplicaUpgradeStep, decide_replica, decide_upgrade, replicas_behind,
};
use crate::desired_parameters::lost_replica_settings;
use crate::model::{
    EventCategory, Instance, InstanceStatus, MajorUpgrade, MajorUpgradeStage, PendingChanges,
};

/// The major upgrade that these pending changes start, if any. Its version is then not applied as a plain setting.
pub(super) fn begun_upgrade(pending: &mut PendingChanges) -> Option<MajorUpgrade> {
    let group = pending.parameter_group.take()?;
    let to = pending.engine_version.take()?;
    Some(MajorUpgrade::new(to, pending.version_asked.take(), group))
}

/// Plans the refusal of an upgrade that is due when the instance's state no longer allows it.
pub(super) fn plan_refusal(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    instance.pending.parameter_group.as_ref()?;
    let to = instance.pending.engine_version.as_deref()?;
    let behind = replicas_behind(world.replicas(&stored.id), to);
    if !behind.is_empty() {
        let why = format!(
            "its read replicas could not follow it: upgrade {} first",
            behind.join(", ")
        );
        return Some(give_up(world, stored, &why));
    }
    // Such a replica is copied afresh, and would lose the state that its pause keeps.
    let mut replicas = world.replicas(&stored.id);
    let is_copied = instance.program().traits().replicates_pages;
    if let Some(paused) = replicas.find(|it| is_copied && it.record.is_replication_paused) {
        let why = format!(
            "its read replica {} is paused: resume, promote or delete it first",
            paused.id
        );
        return Some(give_up(world, stored, &why));
    }
    (instance.status != InstanceStatus::Available).then(|| give_up(world, stored, NOT_AVAILABLE))
}

const NOT_AVAILABLE: &str = "it is not in available state";

/// Abandons the upgrade: the instance keeps its version, and an event says why.
fn give_up(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
    why: &str,
) -> PlannedCatalogChange {
    let mut record = stored.record.clone();
    let pending = &mut record.pending;
    let requested = pending
        .parameter_group
        .take()
        .and_then(|_| pending.engine_version.take());
    pending.version_asked = None;
    pending.apply_now &= !pending.is_empty();
    let begun = record.upgrade.take().map(|upgrade| upgrade.to);
    if record.status == InstanceStatus::Upgrading {
        record.status = InstanceStatus::Available;
    }
    let to = begun.or(requested).unwrap_or_default();
    let message = format!("The DB instance is not upgraded to version {to}: {why}");
    let events = [(message.as_str(), EventCategory::Failure)];
    change(world, stored, &record, &events, "not upgraded")
}

/// Plans the next step for a replica that is upgraded together with its source.
pub(super) fn plan_replica_upgrade(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let source = instance.source.as_ref()?;
    let source = world.instances.get(source)?;
    let mut record = instance.clone();
    let is_able = instance.status == InstanceStatus::Available
        || instance.status == InstanceStatus::StorageFull;
    match decide_replica(instance, &source.record)? {
        ReplicaUpgradeStep::Join(upgrade) => {
            let warning = delay_warning(world, instance, &upgrade.parameter_group);
            record.upgrade = Some(upgrade);
            if is_able {
                record.status = InstanceStatus::Upgrading;
            }
            // This is AWS's event message.
            let message =
                "Waiting for the DB engine version upgrade to finish on the primary DB instance.";
            let messages = std::iter::once(message).chain(warning.as_deref());
            let events = Vec::from_iter(messages.map(|it| (it, EventCategory::Maintenance)));
            let what = "upgraded with its source";
            Some(change(world, stored, &record, &events, what))
        }
        ReplicaUpgradeStep::Stay => {
            record.upgrade = None;
            if instance.status == InstanceStatus::Upgrading {
                record.status = InstanceStatus::Available;
            }
            let message = "The DB instance keeps its version, because its source was not upgraded";
            let events = [(message, EventCategory::Notification)];
            let what = "not upgraded, because its source was not";
            Some(change(world, stored, &record, &events, what))
        }
    }
}

/// The event for a read replica whose parameter group in the later version lacks its delay.
fn delay_warning(world: &ControllerInputs, replica: &Instance, next: &str) -> Option<String> {
    let lost = lost_replica_settings(&world.view, [&replica.settings.parameter_group, next])
        .inspect_err(|error| tracing::warn!(%error, "a replica's parameter groups cannot be read"))
        .ok()?;
    let lost = lost.first()?;
    Some(format!(
        "The read replica gets the parameter group {next}, which lacks {lost}: give it a group with that after the upgrade"
    ))
}

/// Plans the next step of the upgrade that is under way. The primary's agent does the rest.
pub(super) fn plan_upgrade(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let upgrade = instance.upgrade.as_ref()?;
    if instance.source.is_some() && instance.program().traits().replicates_pages {
        // A replica's upgrade ends with its source's.
        return None;
    }
    if instance.status == InstanceStatus::Failed {
        // Give up the upgrade, so that a modification that fixes the instance is not blocked.
        return Some(give_up(world, stored, NOT_AVAILABLE));
    }
    let saved = match &upgrade.stage {
        MajorUpgradeStage::Saving(id) => world.snapshots.get(id).map(|saved| saved.record.status),
        _ => None,
    };
    // An upgrade that is part of a restore needs no pre-upgrade snapshot: the restored one serves as that.
    let days = if instance.status == InstanceStatus::Creating {
        0
    } else {
        instance.settings.backup_retention_days
    };
    let mut record = instance.clone();
    let enter = |stage| {
        Some(MajorUpgrade {
            stage,
            ..upgrade.clone()
        })
    };
    match decide_upgrade(upgrade, days, saved)? {
        MajorUpgradeStep::Save => {
            let versions = [&instance.settings.engine_version, &upgrade.to];
            let versions = versions.map(|version| version.replace('.', "-"));
            let (id, ordered) = ordered_snapshot(world, stored, |minute| {
                // Name the snapshot as AWS does.
                format!(
                    "rds:preupgrade-{}-{}-to-{}-{minute}",
                    stored.id, versions[0], versions[1]
                )
            })?;
            record.upgrade = enter(MajorUpgradeStage::Saving(id));
            let txn: Txn = ordered.replace(stored, &record);
            Some(PlannedCatalogChange {
                txn,
                what: format!("{}: a snapshot is taken before its upgrade", stored.id),
            })
        }
        MajorUpgradeStep::Change => {
            record.upgrade = enter(MajorUpgradeStage::Changing);
            Some(change(
                world,
                stored,
                &record,
                &[],
                "its data is being upgraded",
            ))
        }
        MajorUpgradeStep::GiveUp => {
            let why = "the snapshot before the upgrade could not be taken";
            Some(give_up(world, stored, why))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{ApplyMethod, ParameterGroup, ParameterSetting};
    use crate::test_region::TestRegion;

    #[tokio::test]
    async fn a_replica_is_warned_that_the_later_group_lacks_its_delay() {
        let region = TestRegion::with_instances(&["one"]).await;
        let delay = ParameterSetting {
            value: String::from("3600000"),
            apply_method: ApplyMethod::Immediate,
            ignored: None,
        };
        let group = ParameterGroup {
            family: String::from("postgres15"),
            description: String::new(),
            settings: [(quorate_postgres::APPLY_DELAY.to_owned(), delay)].into(),
            tags: Vec::new(),
        };
        let txn = quorate_control::Txn::new().insert("late", &group);
        region.catalog.commit(txn).await.unwrap();
        let mut replica = region.instance("one").await;
        replica.settings.parameter_group = String::from("late");
        let warning = |next| delay_warning(&region.poll(), &replica, next);
        assert!(
            warning("default.postgres16")
                .unwrap()
                .contains("lacks recovery_min_apply_delay")
        );
        assert_eq!(warning("late"), None);
    }
}
