//! `DeleteDBInstance`.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::model::{
    DeletedInstanceWithBackups, DesiredInstanceState, Instance, InstanceContinuousBackup,
    InstanceStatus, KmsKeyLock,
};

use crate::instance::lifecycle::write;
use crate::instance::preloaded_records::RegionDatabaseRecords;
use crate::{HandlerResult, RdsError, RequestContext, Result, refused, snapshot};

/// `DeleteDBInstance`. An instance with a final snapshot is deleted once that is taken, and one with a new read replica
/// once that has its data.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    const SNAPSHOT: &str = "FinalDBSnapshotIdentifier";
    let params = &context.params;
    let name = params.required("DBInstanceIdentifier")?;
    let skips = params.flag("SkipFinalSnapshot")?;
    let requested = params.text(SNAPSHOT);
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let stored = fleet.find(context, name)?.clone();
        check(&stored, skips, requested)?;
        fleet.require_no_cluster_follows(&stored)?;
        let mut instance = stored.record.clone();
        instance.status = InstanceStatus::Deleting;
        instance.order = None;
        let txn = if let Some(snapshot) = requested {
            let (id, _, txn) =
                snapshot::intent(context, &stored, (SNAPSHOT, snapshot), &[]).await?;
            instance.final_snapshot = Some(id);
            // The engine must run to take the final snapshot.
            instance.desired = DesiredInstanceState::Running;
            txn
        } else {
            let mut replicas = fleet.instances.indexed(&stored.id);
            if !replicas.any(|it| it.record.copies_from(&stored.id)) {
                instance.desired = DesiredInstanceState::Deleted;
            }
            Txn::new()
        };
        let txn = retain_backups(context, &stored, txn).await?;
        write(context, fleet, &stored, &instance, txn).await
    })
    .await
}

/// Adds to `txn` whether a deleted instance's automated backups are retained or deleted, as the request says.
async fn retain_backups(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Instance>,
    txn: Txn,
) -> Result<Txn> {
    let goes = context
        .params
        .boolean("DeleteAutomatedBackups")?
        .unwrap_or(true);
    let instance = &stored.record;
    let Some(backup) = context
        .read::<InstanceContinuousBackup>(&instance.resource_id)
        .await?
    else {
        return Ok(txn);
    };
    let retained = (!goes).then(|| DeletedInstanceWithBackups {
        region: None,
        instance: stored.id.clone(),
        created_at: instance.created_at,
        settings: instance.settings.clone(),
    });
    if retained == backup.record.retained {
        return Ok(txn);
    }
    let record = InstanceContinuousBackup {
        retained,
        ..backup.record.clone()
    };
    Ok(txn.replace(&backup, &record))
}

pub(crate) fn check(
    stored: &StoredRecord<Instance>,
    skips: bool,
    snapshot: Option<&str>,
) -> Result<()> {
    let instance = &stored.record;
    if instance.status == InstanceStatus::Deleting
        || instance.desired == DesiredInstanceState::Deleted
        || instance.final_snapshot.is_some()
    {
        return Err(RdsError::InvalidInstanceState(format!(
            "Instance {} is already being deleted.",
            stored.id
        )));
    }
    let is_replica = instance.source.is_some();
    match snapshot {
        Some(_) if skips => {
            return refused(
                "FinalDBSnapshotIdentifier can not be specified when SkipFinalSnapshot is specified.",
            );
        }
        Some(_) if is_replica => {
            return refused(
                "FinalDBSnapshotIdentifier can not be specified when deleting a replica instance",
            );
        }
        Some(_) if !instance.topology.is_serving() || instance.status == InstanceStatus::Failed => {
            return Err(RdsError::InvalidInstanceState(format!(
                "Instance {} is in {} state: a final snapshot cannot be taken.",
                stored.id, instance.status
            )));
        }
        None if !skips && !is_replica => {
            return refused(
                "FinalDBSnapshotIdentifier is required unless SkipFinalSnapshot is specified.",
            );
        }
        _ => {}
    }
    if instance.settings.deletion_protection && KmsKeyLock::keeps_protection(instance.key_lock) {
        return refused(
            "Cannot delete protected DB Instance, please disable deletion protection and try again.",
        );
    }
    Ok(())
}
