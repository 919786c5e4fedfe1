//! Starts and stops the replication of automated backups from another region.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::cross_region::for_this_region;
use quorate_rds::model::{
    CrossRegionInstanceSource, DeletedInstanceWithBackups, InstanceContinuousBackup,
    ReplicaOrBackupReplication, SourceRegionContact,
};

use crate::automated_backups::describe_one;
use crate::cross_region_sources::{self, CrossRegionResource};
use crate::instance::validation;
use crate::{HandlerResult, RdsError, RequestContext, Result, invalid};

const RETENTION_DAYS_DEFAULT: u32 = 7;
const RETENTION_DAYS_MAX: u32 = 35;

fn source(context: &RequestContext<'_>) -> Result<CrossRegionResource> {
    let arn = context.params.required("SourceDBInstanceArn")?;
    CrossRegionResource::of(context, "db:", arn).ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "{arn} is not the ARN of a DB instance in another region."
        ))
    })
}

/// `StartDBInstanceAutomatedBackupsReplication`.
pub(crate) async fn start(context: &RequestContext<'_>) -> HandlerResult {
    let days = validation::amount(&context.params, "BackupRetentionPeriod")?
        .unwrap_or(RETENTION_DAYS_DEFAULT);
    if !(1..=RETENTION_DAYS_MAX).contains(&days) {
        return invalid(format!(
            "Invalid backup retention period: {days}. It must be between 1 and {RETENTION_DAYS_MAX}."
        ));
    }
    let (following, _) = source(context)?
        .follow(context, ReplicaOrBackupReplication::Backups(days))
        .await?;
    let source = &following.source;
    let id = &following.source.resource_id;
    if source.source.is_some() {
        return Err(RdsError::InvalidInstanceState(format!(
            "{} is a read replica, whose log is not archived.",
            following.name
        )));
    }
    let mut settings = for_this_region(&source.settings);
    settings.backup_retention_days = days;
    settings.recorded.key = cross_region_sources::key(context, settings.storage_encrypted)?;
    settings.recorded.backup_tags = context.tags()?;
    let retained = Some(DeletedInstanceWithBackups {
        instance: following.name.clone(),
        created_at: source.created_at,
        settings,
        region: Some(following.region.clone()),
    });
    retry(|| async {
        let txn = match context.read::<CrossRegionInstanceSource>(id).await? {
            None => Txn::new().insert(id, &following),
            Some(stopped) if stopped.record.contact == SourceRegionContact::Ended => {
                Txn::new().replace(&stopped, &following)
            }
            Some(_) => {
                return Err(RdsError::InvalidInstanceState(String::from(
                    "DB instance is already replicating to the current region.",
                )));
            }
        };
        let retained = retained.clone();
        let txn = match context.read::<InstanceContinuousBackup>(id).await? {
            Some(kept) => txn.replace(
                &kept,
                &InstanceContinuousBackup {
                    retained,
                    ..kept.record.clone()
                },
            ),
            None => txn.insert(
                id,
                &InstanceContinuousBackup {
                    retained,
                    ..InstanceContinuousBackup::default()
                },
            ),
        };
        context.commit(txn).await
    })
    .await?;
    describe_one(context, id).await
}

/// `StopDBInstanceAutomatedBackupsReplication`. It needs no answer from the source's region.
pub(crate) async fn stop(context: &RequestContext<'_>) -> HandlerResult {
    let far = source(context)?;
    let is_meant = |StoredRecord { record, .. }: &StoredRecord<CrossRegionInstanceSource>| {
        record.purpose != ReplicaOrBackupReplication::Replica
            && record.contact != SourceRegionContact::Ended
            && record.region == far.region
            && record.name == far.id
    };
    retry(|| async {
        let following = context.list().await?.into_iter().find(is_meant);
        // Keep this exact wording, because Terraform matches on the error message.
        let absent = || {
            RdsError::InvalidInstanceState(String::from(
                "DB instance is not replicating to the current region.",
            ))
        };
        let following = following.ok_or_else(absent)?;
        let ended = CrossRegionInstanceSource {
            contact: SourceRegionContact::Ended,
            ..following.record.clone()
        };
        context
            .commit(Txn::new().replace(&following, &ended))
            .await?;
        describe_one(context, &following.id).await
    })
    .await
}
