//! `RestoreDBInstanceToPointInTime`: a snapshot from before the restore time, and the log from there on.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::model::{Instance, InstanceContinuousBackup, InstanceSettings, Snapshot};

use crate::instance::create::{insert, intent};
use crate::snapshot::restore::settings;
use crate::{HandlerResult, RdsError, RequestContext, automated_backups, identifier, restore_time};

/// `RestoreDBInstanceToPointInTime`. The master user's password is that of the time, unless the API has set another since.
pub(crate) async fn restore_to_point_in_time(context: &RequestContext<'_>) -> HandlerResult {
    const NAME: &str = "TargetDBInstanceIdentifier";
    let params = &context.params;
    let to = restore_time::requested(params, "RestoreTime")?;
    let id = context.record_id(identifier::new_id(params, NAME)?);
    let tags = context.tags()?;
    let (source, restore) = automated_backups::source(context, to).await?;
    let settings = settings(context, &source.settings).await?;
    let instance = Instance {
        restore: Some(restore),
        ..intent(context, &id, settings, tags, None).await?
    };
    retry(|| async {
        let (now, restore) = automated_backups::source(context, to).await?;
        let base: Option<StoredRecord<Snapshot>> = context.read(&restore.snapshot).await?;
        let base = base.ok_or_else(|| RdsError::SnapshotNotFound(restore.snapshot.clone()))?;
        let log = context
            .read::<InstanceContinuousBackup>(&now.resource_id)
            .await?;
        let log = log.ok_or_else(|| RdsError::AutomatedBackupNotFound(now.id.clone()))?;
        let time = to.or(log.record.chains.last().map(|chain| chain.until));
        let verifier = instance.settings.master_verifier.fingerprint();
        let has_password = verifier == now.settings.master_verifier.fingerprint()
            && !has_later_password(&now.settings, &base.record, time);
        let instance = Instance {
            restore: Some(restore),
            credentials_applied: has_password.then_some(verifier),
            ..instance.clone()
        };
        insert(context, &id, &instance, Txn::new().hold(&base).hold(&log)).await
    })
    .await
}

/// Whether the API has set the master password since `time`. Earlier versions did not record when, but the base snapshot tells whether.
fn has_later_password(
    source: &InstanceSettings,
    base: &Snapshot,
    time: Option<UnixMillis>,
) -> bool {
    match source.master_password_at {
        Some(at) => Some(at) >= time,
        None => source.master_verifier.fingerprint() != base.settings.master_verifier.fingerprint(),
    }
}
