//! Schedules trial restores, which verify that a DB instance's newest backup can be restored, and chooses the node for each.

use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};

use crate::controller::backup::automated;
use crate::controller::inputs::ControllerInputs;
use crate::decide::backup::choose_restore;
use crate::decide::trial_restore::{TrialRestoreNextStep, decide_trial};
use crate::model::{Instance, InstanceContinuousBackup, InstanceStatus, TrialRestore};
use crate::offerings::major_of;

/// The timeout of a trial restore.
const TRIAL_MAX_MS: u64 = 24 * 3_600_000;

/// The next change to an instance's trial restores, if one is due.
pub(super) fn plan_trial(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let backup = world.backups.get(&stored.record.resource_id)?;
    if let Some(trial) = backup
        .record
        .trial
        .as_ref()
        .filter(|trial| trial.restore.is_some())
    {
        let is_lost = !world.roster.is_alive(&trial.node)
            || world.now.millis_since(trial.began) > TRIAL_MAX_MS;
        let mut record = backup.record.clone();
        record.drop_checksums(&backup.id);
        record.trial = Some(TrialRestore {
            restore: None,
            failure: Some(format!("node {} did not finish it", trial.node)),
            ..trial.clone()
        });
        return is_lost.then(|| plan(stored, backup, &record, "a trial restore is abandoned"));
    }
    let every_ms = world.config.backup_trial_every_ms;
    let last = backup
        .record
        .trial
        .as_ref()
        .map_or(stored.record.created_at, |trial| trial.began);
    let is_due = every_ms > 0 && world.now.millis_since(last) >= every_ms;
    if !is_due || stored.record.status != InstanceStatus::Available {
        return None;
    }
    let id = &stored.record.resource_id;
    let log = &backup.record;
    let days = stored.record.settings.backup_retention_days;
    let own = automated(world, id);
    let choose = |to| choose_restore(id, log, &own, days, to, world.now);
    // Run no trial restore of a snapshot from before a major version upgrade. A new snapshot is taken right after the upgrade.
    let base = world.snapshots.get(&choose(None).ok()?.snapshot)?;
    let versions =
        [&stored.record.settings, &base.record.settings].map(|s| major_of(&s.engine_version));
    if versions[0] != versions[1] {
        return None;
    }
    let mut record = log.clone();
    let epoch = stored.record.topology.epoch;
    let what = match decide_trial(log.checksums.as_ref(), epoch, choose, every_ms, world.now)? {
        TrialRestoreNextStep::Order(order) => {
            if order.outcome.is_none() {
                record.drop_checksums(id);
            }
            record.checksums = Some(order);
            String::from("the request for a trial's checksums is updated")
        }
        TrialRestoreNextStep::Begin(restore) => {
            let node = place(world, &stored.record)?;
            let what = format!("its newest backup is restored for a test on {node}");
            record.trial = Some(TrialRestore {
                node,
                began: world.now,
                restore: Some(restore),
                failure: None,
            });
            what
        }
    };
    Some(plan(stored, backup, &record, &what))
}

fn plan(
    stored: &StoredRecord<Instance>,
    backup: &StoredRecord<InstanceContinuousBackup>,
    record: &InstanceContinuousBackup,
    what: &str,
) -> PlannedCatalogChange {
    PlannedCatalogChange {
        txn: Txn::new().replace(backup, record).require(stored),
        what: format!("{}: {what}", stored.id),
    }
}

/// Chooses a trial restore's node, if possible outside the primary's zone, to disturb the primary least.
fn place(world: &ControllerInputs, instance: &Instance) -> Option<quorate_base::NodeId> {
    let version = &instance.settings.engine_version;
    let busy: Vec<_> = instance.topology.primary_zone().into_iter().collect();
    world
        .place(version, None, &busy)
        .or_else(|| world.place(version, None, &[]))
}
