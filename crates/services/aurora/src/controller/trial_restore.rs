//! Trial restores: names the node for each one, and ends those that cannot finish.

use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};
use quorate_rds::clusters::model::{
    Cluster, ClusterContinuousBackup, ClusterStatus, ClusterTrialRestore,
};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::backup::{bases, is_wanted};
use crate::controller::cluster::{PendingClusterEvent, add_event};
use crate::controller::snapshot::readers_of;
use crate::decide::trial_restore::{
    TrialRestoreDecision, TrialRestoreOutcome, TrialRestoreScheduleInputs, apply_outcome,
    decide_trial,
};
use crate::decide::volume_copy_assignment::{VolumeCopyAccessMode, decide_reading};

/// The next change to a cluster's trial restores, if one is due.
pub(super) fn plan_trial(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    backup: &StoredRecord<ClusterContinuousBackup>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let decision = decide_trial(&TrialRestoreScheduleInputs {
        backup: &backup.record,
        bases: &bases(world, &cluster.resource_id),
        created_at: cluster.created_at,
        every_ms: world.config.backup_trial_every_ms,
        is_backed_up: is_wanted(world, cluster),
        is_readable: cluster.status == ClusterStatus::Available
            && decide_reading(cluster) == VolumeCopyAccessMode::BesideWriter,
        nodes: &readers_of(world, stored),
        writer: cluster.writer_member().and_then(|m| m.node.as_ref()),
        alive: &world.roster.alive(),
        now: world.now,
    });
    let mut txn = Txn::new().require(stored);
    let (record, what) = match decision {
        TrialRestoreDecision::Wait => return None,
        TrialRestoreDecision::Cancel => {
            let mut record = backup.record.clone();
            record.trials.running = None;
            (record, String::from("its trial restore is cancelled"))
        }
        TrialRestoreDecision::Abandon(why) => {
            let trial = backup.record.trials.running.as_ref()?;
            let outcome = TrialRestoreOutcome::Abandoned(why);
            let end = apply_outcome(&backup.record, trial, &outcome, world.now)?;
            let event = PendingClusterEvent::cluster(&end.message, end.category);
            txn = add_event(world, &stored.id, txn, &[event]);
            (end.backup, end.message)
        }
        TrialRestoreDecision::Begin { node, base } => {
            let snapshot = world.snapshots.iter().find(|s| s.id == base)?;
            let what = format!("a trial restore begins on {node}");
            let mut record = backup.record.clone();
            record.trials.began = Some(world.now);
            record.trials.running = Some(ClusterTrialRestore {
                node,
                began: world.now,
                base,
                image: snapshot.record.image.clone()?,
            });
            (record, what)
        }
    };
    Some(PlannedCatalogChange {
        txn: txn.replace(backup, &record),
        what: format!("cluster {}: {what}", stored.id),
    })
}
