//! `RebootDBInstance`, `StopDBInstance`, `StartDBInstance` and `PromoteReadReplica`. Each records a status and a request, which the
//! controller carries out.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::model::{DesiredInstanceState, Instance, InstanceStatus, QueuedInstanceOperation};
use quorate_wire::parameter_tables::ParameterBackedRecord;

use crate::automated_backups::InstanceBackupRecords;
use crate::instance::preloaded_records::RegionDatabaseRecords;
use crate::instance::{time_windows, xml};
use crate::request_param_tables::INSTANCES;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, refused, snapshot, stored_option_checks,
};

/// The default backup retention of a promoted replica.
const RETENTION_DAYS_PROMOTED: u32 = 1;

/// `RebootDBInstance`.
pub(crate) async fn reboot(context: &RequestContext<'_>) -> HandlerResult {
    let failover = context.params.flag("ForceFailover")?;
    change(context, |_, stored| {
        let mut instance = stored.record.clone();
        if !takes_changes(instance.status) && !instance.awaits_password() {
            return Err(RdsError::InvalidInstanceState(String::from(
                "Instance cannot currently reboot due to an in-progress management operation.",
            )));
        }
        if failover && !instance.settings.multi_az {
            return refused(format!(
                "ForceFailover cannot be specified for {}: the DB instance is not Multi-AZ.",
                stored.id
            ));
        }
        instance.order = Some(if failover {
            QueuedInstanceOperation::RebootWithFailover
        } else {
            QueuedInstanceOperation::Reboot
        });
        instance.status = InstanceStatus::Rebooting;
        Ok(instance)
    })
    .await
}

/// `StopDBInstance`.
pub(crate) async fn stop(context: &RequestContext<'_>) -> HandlerResult {
    const SNAPSHOT: &str = "DBSnapshotIdentifier";
    let name = context.params.required("DBInstanceIdentifier")?;
    let requested = context.params.text(SNAPSHOT);
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let stored = fleet.find(context, name)?.clone();
        let mut instance = stoppable(&fleet, &stored)?;
        instance.status = InstanceStatus::Stopping;
        if context.params.flag("DetachFromDBCapacityReservation")? {
            instance
                .settings
                .set_member("DBCapacityReservationIdentifier", &[]);
        }
        let txn = if let Some(snapshot) = requested {
            let (id, _, txn) =
                snapshot::intent(context, &stored, (SNAPSHOT, snapshot), &[]).await?;
            // The request asks for a snapshot before the stop. The instance keeps running until that snapshot is taken, and then
            // stops.
            instance.final_snapshot = Some(id);
            txn
        } else {
            instance.desired = DesiredInstanceState::Stopped;
            Txn::new()
        };
        write(context, fleet, &stored, &instance, txn).await
    })
    .await
}

/// Checks that the DB instance may be stopped, and returns a copy of its record.
fn stoppable(fleet: &RegionDatabaseRecords, stored: &StoredRecord<Instance>) -> Result<Instance> {
    require_available(stored)?;
    if stored.record.source.is_some() {
        return Err(RdsError::InvalidInstanceState(String::from(
            "Cannot stop or start a read replica instance",
        )));
    }
    if fleet.replicas_of(&stored.id).next().is_some() {
        return Err(RdsError::InvalidInstanceState(String::from(
            "Cannot stop or start an instance with read replicas",
        )));
    }
    Ok(stored.record.clone())
}

/// `StartDBInstance`.
pub(crate) async fn start(context: &RequestContext<'_>) -> HandlerResult {
    change(context, |_, stored| {
        let mut instance = stored.record.clone();
        if instance.status != InstanceStatus::Stopped {
            return Err(RdsError::InvalidInstanceState(format!(
                "Instance {} is not in stopped state.",
                stored.id
            )));
        }
        INSTANCES.set(&context.request, &mut instance.settings)?;
        context.require_key(&instance.settings.recorded)?;
        instance.desired = DesiredInstanceState::Running;
        instance.status = InstanceStatus::Starting;
        Ok(instance)
    })
    .await
}

/// `PromoteReadReplica`.
pub(crate) async fn promote(context: &RequestContext<'_>) -> HandlerResult {
    change(context, |_, stored| {
        let mut instance = stored.record.clone();
        if instance.source.is_none() {
            return Err(RdsError::InvalidInstanceState(String::from(
                "DB Instance is not a read replica.",
            )));
        }
        // A read replica may be promoted even while it waits for its source's major upgrade. Its source may be gone, and its own
        // data is intact.
        let waits = instance.status == InstanceStatus::Upgrading
            && instance.upgrade.is_some()
            && instance.program().traits().replicates_pages;
        if !waits {
            require_available(stored)?;
        }
        let settings = &mut instance.settings;
        time_windows::change(context, settings)?;
        settings.backup_retention_days = RETENTION_DAYS_PROMOTED;
        INSTANCES.set(&context.request, settings)?;
        stored_option_checks::change(context, &settings.engine, &mut settings.recorded)?;
        instance.order = Some(QueuedInstanceOperation::Promote);
        instance.status = InstanceStatus::Modifying;
        Ok(instance)
    })
    .await
}

/// Whether an instance can be rebooted or modified. That includes one that is full or does not start, as a change may fix it.
pub(crate) fn takes_changes(status: InstanceStatus) -> bool {
    matches!(
        status,
        InstanceStatus::Available
            | InstanceStatus::StorageFull
            | InstanceStatus::IncompatibleParameters
            | InstanceStatus::Failed
    )
}

/// Refuses an instance that has an operation in progress.
pub(crate) fn require_available(stored: &StoredRecord<Instance>) -> Result<()> {
    if stored.record.status == InstanceStatus::Available {
        return Ok(());
    }
    Err(RdsError::InvalidInstanceState(format!(
        "Instance {} is not in available state.",
        stored.id
    )))
}

/// Reads the instance that the request names, applies `decide`, commits the result and describes it.
pub(crate) async fn change(
    context: &RequestContext<'_>,
    decide: impl Fn(&RegionDatabaseRecords, &StoredRecord<Instance>) -> Result<Instance> + Sync,
) -> HandlerResult {
    let name = context.params.required("DBInstanceIdentifier")?;
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let stored = fleet.find(context, name)?.clone();
        let instance = decide(&fleet, &stored)?;
        write(context, fleet, &stored, &instance, Txn::new()).await
    })
    .await
}

/// Commits an instance's changed record together with `txn`, and describes it.
pub(super) async fn write(
    context: &RequestContext<'_>,
    fleet: RegionDatabaseRecords,
    stored: &StoredRecord<Instance>,
    instance: &Instance,
    txn: Txn,
) -> HandlerResult {
    let latest = InstanceBackupRecords::from_view(context)?
        .latest(&instance.resource_id, &instance.settings);
    let txn = txn.replace(stored, instance);
    context.commit(txn).await?;
    let fleet = fleet.with(&stored.id, instance.clone());
    let view = xml::db_instance(context, &fleet, &stored.id, instance);
    Ok(vec![view.field_if("LatestRestorableTime", latest)])
}
