//! `RestoreDBInstanceToPointInTime`: a snapshot from before the restore time, and the log from there on.

use quorate_control::{Stored, Txn, retry};

use crate::api::instance::create::{insert, intent};
use crate::api::snapshot::restore::settings;
use crate::api::{Context, RdsError, Reply, backup, identifier, restore_time};
use crate::model::{Instance, InstanceBackup, Snapshot};

/// `RestoreDBInstanceToPointInTime`. The master user's password is the one that the source has.
pub(crate) async fn restore_to_point_in_time(context: &Context<'_>) -> Reply {
    const NAME: &str = "TargetDBInstanceIdentifier";
    let params = &context.params;
    let to = restore_time::requested(params, "RestoreTime")?;
    let id = context.record_id(identifier::new_id(params, NAME)?);
    let tags = context.tags()?;
    let (source, restore) = backup::source(context, to).await?;
    let settings = settings(context, &source.settings).await?;
    let instance = Instance {
        restore: Some(restore),
        ..intent(context, &id, settings, tags, None).await?
    };
    retry(|| async {
        let (now, restore) = backup::source(context, to).await?;
        let instance = Instance {
            restore: Some(restore.clone()),
            ..instance.clone()
        };
        let base: Option<Stored<Snapshot>> = context.read(&restore.snapshot).await?;
        let base = base.ok_or_else(|| RdsError::SnapshotNotFound(restore.snapshot.clone()))?;
        let log = context.read::<InstanceBackup>(&now.resource_id).await?;
        let log = log.ok_or_else(|| RdsError::AutomatedBackupNotFound(now.id.clone()))?;
        insert(context, &id, &instance, Txn::new().hold(&base).hold(&log)).await
    })
    .await
}
