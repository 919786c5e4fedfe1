//! `CreateDBSnapshot`, and the last snapshot of an instance that is deleted.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::events::instance_snapshot_event;
use quorate_rds::model::{EventCategory, Instance, Snapshot, Tag};

use crate::clusters::member;
use crate::instance::{RegionDatabaseRecords, require_available};
use crate::snapshot::{lookup, xml};
use crate::{HandlerResult, RdsError, RequestContext, Result};

/// `CreateDBSnapshot`. The agent of the instance's primary takes it.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    const NAME: &str = "DBSnapshotIdentifier";
    let params = &context.params;
    let name = params.required(NAME)?;
    let instance = params.required("DBInstanceIdentifier")?;
    let tags = context.tags()?;
    if member::is_member(context).await? {
        return Err(RdsError::InvalidInstanceState(format!(
            "DB instance {instance} is a member of a DB cluster: use CreateDBClusterSnapshot."
        )));
    }
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let stored = fleet.find(context, instance)?;
        let (id, snapshot, txn) = intent(context, stored, (NAME, name), &tags).await?;
        if !stored.record.awaits_standby() && !stored.record.awaits_password() {
            require_available(stored)?;
        }
        let txn = txn.hold(stored);
        context.commit(txn).await?;
        Ok(vec![xml::snapshot(context, &id, &snapshot)])
    })
    .await
}

/// The record of a snapshot that is to be taken, with its identifier and a transaction that writes it.
pub(crate) async fn intent(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Instance>,
    (parameter, name): (&str, &str),
    tags: &[Tag],
) -> Result<(String, Snapshot, Txn)> {
    context.require_key(&stored.record.settings.recorded)?;
    let instance = &stored.record;
    let id = lookup::free_id(context, parameter, name).await?;
    // The request's tags replace the instance's.
    let own_tags = if instance.settings.copy_tags_to_snapshot && tags.is_empty() {
        &quorate_wire::tags::users_tags(&instance.tags)
    } else {
        tags
    };
    let now = UnixMillis::now();
    let resource_id = quorate_rds::model::resource_id("dbsnapshot");
    let snapshot = Snapshot {
        tags: own_tags.to_vec(),
        ..Snapshot::of(&stored.id, instance, resource_id, now)
    };
    let owner = context.owner();
    let message = "Creating manual snapshot";
    let (event_id, event) =
        instance_snapshot_event(now, &owner, &id, message, EventCategory::Creation);
    let txn = Txn::new().insert(&id, &snapshot).put(&event_id, &event);
    let txn = quorate_rds::events::with_backup_event(txn, now, &owner, &snapshot);
    Ok((id, snapshot, txn))
}
