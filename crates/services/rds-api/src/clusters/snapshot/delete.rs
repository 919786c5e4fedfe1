//! `DeleteDBClusterSnapshot`.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{Cluster, ClusterSnapshot, ClusterStatus};
use quorate_rds::model::{DesiredInstanceState, SnapshotStatus};

use crate::clusters::snapshot::lookup::{find, require_available};
use crate::clusters::snapshot::xml;
use crate::{HandlerResult, RdsError, RequestContext};

/// `DeleteDBClusterSnapshot`. Its archived objects and its record are removed soon afterwards.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required("DBClusterSnapshotIdentifier")?;
    retry(|| async {
        let stored = find(context, name).await?;
        if stored.record.automated {
            return Err(RdsError::InvalidClusterSnapshotState(String::from(
                "Only manual snapshots may be deleted.",
            )));
        }
        if stored.record.status != SnapshotStatus::Failed {
            require_available(&stored)?;
        }
        let clusters: Vec<StoredRecord<Cluster>> = context.list().await?;
        if let Some(reader) = clusters.iter().find(|cluster| reads(cluster, &stored.id)) {
            return Err(RdsError::InvalidClusterSnapshotState(format!(
                "DB cluster snapshot {} is being restored to DB cluster {}.",
                stored.id, reader.id
            )));
        }
        let snapshot = ClusterSnapshot {
            status: SnapshotStatus::Deleting,
            ..stored.record.clone()
        };
        let txn = Txn::new().replace(&stored, &snapshot);
        context.commit(txn).await?;
        Ok(vec![xml::snapshot(context, &stored.id, &snapshot)])
    })
    .await
}

/// Whether this cluster is currently being restored from the given snapshot.
fn reads(cluster: &StoredRecord<Cluster>, snapshot: &str) -> bool {
    let restore = cluster.record.restore.as_ref();
    cluster.record.desired == DesiredInstanceState::Running
        && cluster.record.status != ClusterStatus::IncompatibleRestore
        && restore.and_then(|r| r.source_snapshot()) == Some(snapshot)
}
