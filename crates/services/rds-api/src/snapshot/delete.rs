//! `DeleteDBSnapshot`.

use quorate_control::{Txn, retry};
use quorate_rds::model::{Snapshot, SnapshotStatus};

use crate::instance::RegionDatabaseRecords;
use crate::snapshot::{lookup, xml};
use crate::{HandlerResult, RdsError, RequestContext};

/// `DeleteDBSnapshot`. Its archived objects and its record are removed soon afterwards.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required("DBSnapshotIdentifier")?;
    retry(|| async {
        let stored = lookup::find(context, name).await?;
        if stored.record.automated {
            return Err(RdsError::InvalidSnapshotState(String::from(
                "Only manual snapshots may be deleted.",
            )));
        }
        // Deleting a cross-region snapshot copy that is still in transit cancels it.
        let arrives =
            stored.record.status == SnapshotStatus::Creating && stored.record.copied_from.is_some();
        if stored.record.status != SnapshotStatus::Failed && !arrives {
            lookup::require_available(&stored)?;
        }
        let fleet = RegionDatabaseRecords::read(context).await?;
        if let Some(reader) = fleet.restored_from(&stored.id) {
            return Err(RdsError::InvalidSnapshotState(format!(
                "DB snapshot {} is being restored to DB instance {reader}.",
                stored.id
            )));
        }
        if let Some(cluster) = fleet
            .clusters
            .iter()
            .find(|it| it.record.instance_snapshot.as_ref() == Some(&stored.id))
        {
            return Err(RdsError::InvalidSnapshotState(format!(
                "DB snapshot {} is needed until DB cluster {} has its first DB instance.",
                stored.id, cluster.id
            )));
        }
        let snapshot = Snapshot {
            status: SnapshotStatus::Deleting,
            ..stored.record.clone()
        };
        let txn = Txn::new().replace(&stored, &snapshot);
        context.commit(txn).await?;
        Ok(vec![xml::snapshot(context, &stored.id, &snapshot)])
    })
    .await
}
