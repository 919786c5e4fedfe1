//! `CreateDBClusterSnapshot`, and the last snapshot of a cluster that is deleted.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{Cluster, ClusterSnapshot, ClusterStatus};
use quorate_rds::clusters::record_changes;
use quorate_rds::events::snapshot_event;
use quorate_rds::model::{EventCategory, Tag};

use crate::clusters::cluster;
use crate::clusters::cluster::lifecycle::require_available;
use crate::clusters::snapshot::lookup::free_id;
use crate::clusters::snapshot::xml;
use crate::{HandlerResult, RdsError, RequestContext, Result};

/// `CreateDBClusterSnapshot`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    const NAME: &str = "DBClusterSnapshotIdentifier";
    let name = params.required(NAME)?;
    let cluster_name = params.required("DBClusterIdentifier")?;
    let tags = context.tags()?;
    retry(|| async {
        let stored = cluster::find(context, cluster_name).await?;
        let (id, snapshot, txn) = intent(context, &stored, (NAME, name), &tags, false).await?;
        require_available(&stored)?;
        let record = Cluster {
            status: ClusterStatus::BackingUp,
            ..stored.record.clone()
        };
        let txn = record_changes::change_in(txn, &stored, &record);
        context.commit(txn).await?;
        Ok(vec![xml::snapshot(context, &id, &snapshot)])
    })
    .await
}

/// Builds the record of a new DB cluster snapshot. Returns its identifier, the record, and the transaction that writes it.
pub(crate) async fn intent(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cluster>,
    (parameter, name): (&str, &str),
    tags: &[Tag],
    is_final: bool,
) -> Result<(String, ClusterSnapshot, Txn)> {
    context.require_key(&stored.record.settings.recorded)?;
    let cluster = &stored.record;
    if cluster.instance_snapshot.is_some() {
        return Err(RdsError::InvalidClusterState(format!(
            "DbCluster {} gets its data with its first DB instance: create one first.",
            stored.id
        )));
    }
    let id = free_id(context, parameter, name).await?;
    // The request's tags replace the cluster's.
    let own_tags = if cluster.settings.copy_tags_to_snapshot && tags.is_empty() {
        &quorate_wire::tags::users_tags(&cluster.tags)
    } else {
        tags
    };
    let now = UnixMillis::now();
    let snapshot = ClusterSnapshot {
        is_final,
        tags: own_tags.to_vec(),
        ..ClusterSnapshot::of(&stored.id, cluster, now)
    };
    let owner = context.owner();
    let message = "Creating manual cluster snapshot";
    let (event_id, event) = snapshot_event(now, &owner, &id, message, EventCategory::Backup);
    let txn = Txn::new().insert(&id, &snapshot).put(&event_id, &event);
    Ok((id, snapshot, txn))
}
