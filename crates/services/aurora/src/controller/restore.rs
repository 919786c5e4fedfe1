//! Plans the filling of a cluster's volume from a snapshot or from another cluster's volume.

use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};
use quorate_rds::clusters::model::{Cluster, ClusterRestore, ClusterStatus, VolumeCopyAttempt};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{DesiredInstanceState, EventCategory};

use crate::controller::AuroraPlanningSnapshot;
use crate::controller::cluster::{PendingClusterEvent, change};
use crate::controller::snapshot::{open_reading, readers_of};
use crate::decide::volume_copy_assignment::{
    SnapshotOrRestoreInputs, VolumeCopyAccessMode, VolumeCopyAttemptDecision, decide_reading,
    decide_transfer,
};

const NO_VOLUME: &str = "its volume could not be placed";
const NO_SOURCE: &str = "the source DB cluster no longer exists";
const NO_READING: &str = "the source DB cluster has no running writer";

/// The next step of a restore that is not over.
pub(super) fn plan_restore(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
) -> Option<PlannedCatalogChange> {
    let cluster = &stored.record;
    let restore = cluster
        .restore
        .as_ref()
        .filter(|_| !cluster.awaits_seed())?;
    if cluster.desired != DesiredInstanceState::Running
        || cluster.status == ClusterStatus::IncompatibleRestore
    {
        return None;
    }
    let source = restore.source_cluster().map(|id| world.cluster_of(id));
    let way = match source {
        None => Ok(VolumeCopyAccessMode::BesideWriter),
        Some(None) => Err(NO_SOURCE),
        Some(Some(source)) => match decide_reading(&source.record) {
            VolumeCopyAccessMode::NotYet => Err(NO_READING),
            way => Ok(way),
        },
    };
    let placed = world.volumes.get(&cluster.resource_id).is_some();
    let waits_for = way.err().or((!placed).then_some(NO_VOLUME));
    let decision = decide_transfer(&SnapshotOrRestoreInputs {
        attempt: restore.attempt.as_ref(),
        asked_at: restore.asked_at,
        nodes: &readers_of(world, stored),
        alive: &world.roster.alive(),
        waits_for,
        now: world.now,
    });
    match decision {
        VolumeCopyAttemptDecision::Wait => None,
        VolumeCopyAttemptDecision::Over(why) => {
            let attempt = restore.attempt.as_ref()?.failed(why.clone(), world.now);
            let record = with_attempt(cluster, restore, attempt);
            Some(change(world, stored, &record, &[], &why))
        }
        VolumeCopyAttemptDecision::Fail(why) => {
            let mut record = cluster.clone();
            record.status = ClusterStatus::IncompatibleRestore;
            record.status_detail = Some(why.clone());
            let message = format!("The DB cluster could not be restored: {why}");
            let events = [PendingClusterEvent::cluster(
                &message,
                EventCategory::Failure,
            )];
            Some(change(world, stored, &record, &events, &message))
        }
        VolumeCopyAttemptDecision::Begin { node, number } => {
            let what = format!("cluster {}: restore, attempt {number} on {node}", stored.id);
            let attempt = VolumeCopyAttempt {
                number,
                node,
                since: world.now,
                reading_epoch: None,
                filling_epoch: Some(cluster.epoch),
                run: None,
                failure: None,
                percent: 0,
            };
            let txn = begin(world, stored, restore, attempt, way.ok()?)?;
            Some(PlannedCatalogChange { txn, what })
        }
    }
}

/// Builds the transaction that begins an attempt to restore a cluster. It allocates an epoch for the target volume, and one for the
/// source volume if that has no writer.
fn begin(
    world: &AuroraPlanningSnapshot,
    stored: &StoredRecord<Cluster>,
    restore: &ClusterRestore,
    mut attempt: VolumeCopyAttempt,
    way: VolumeCopyAccessMode,
) -> Option<Txn> {
    let mut txn = Txn::new();
    if let Some(source) = restore.source_cluster() {
        (txn, attempt.reading_epoch) = open_reading(txn, world.cluster_of(source)?, way);
    }
    let mut record = with_attempt(&stored.record, restore, attempt);
    record.epoch = stored.record.epoch.next();
    Some(record_changes::change_in(txn, stored, &record))
}

fn with_attempt(
    cluster: &Cluster,
    restore: &ClusterRestore,
    attempt: VolumeCopyAttempt,
) -> Cluster {
    Cluster {
        restore: Some(ClusterRestore {
            attempt: Some(attempt),
            ..restore.clone()
        }),
        ..cluster.clone()
    }
}

/// Whether a snapshot or restore still reads this cluster's volume, which must be kept meanwhile.
pub(super) fn is_read(world: &AuroraPlanningSnapshot, cluster: &Cluster) -> bool {
    let mut restores = world.clusters.iter().filter_map(|other| {
        let restore = other.record.restore.as_ref()?;
        let fails = other.record.status == ClusterStatus::IncompatibleRestore;
        let is_over = fails || other.record.desired == DesiredInstanceState::Deleted;
        restore.source_cluster().filter(|_| !is_over)
    });
    restores.any(|source| source == cluster.resource_id)
        || world.is_snapshotted(&cluster.resource_id)
}
