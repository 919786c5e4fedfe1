//! `DeleteDBClusterSnapshot`.

use quorate_control::{Stored, Txn, retry};
use quorate_rds::clusters::model::{Cluster, ClusterSnapshot, ClusterStatus};
use quorate_rds::model::{Desired, SnapshotStatus};

use crate::clusters::snapshot::read::{find, require_available};
use crate::clusters::snapshot::shape;
use crate::{Context, RdsError, Reply};

/// `DeleteDBClusterSnapshot`. Its archived objects and its record are removed soon afterwards.
pub(crate) async fn delete(context: &Context<'_>) -> Reply {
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
        let clusters: Vec<Stored<Cluster>> = context.list().await?;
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
        Ok(vec![shape::snapshot(context, &stored.id, &snapshot)])
    })
    .await
}

/// Whether this cluster is currently being restored from the given snapshot.
fn reads(cluster: &Stored<Cluster>, snapshot: &str) -> bool {
    let restore = cluster.record.restore.as_ref();
    cluster.record.desired == Desired::Running
        && cluster.record.status != ClusterStatus::IncompatibleRestore
        && restore.and_then(|r| r.source_snapshot()) == Some(snapshot)
}
