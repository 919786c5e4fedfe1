//! `DeleteDBCluster`.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{Cluster, ClusterStatus, MemberDeletionIntent};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{DesiredInstanceState, InstanceStatus, KmsKeyLock};

use crate::clusters::cluster::{find, xml};
use crate::clusters::restore::replicas_of;
use crate::clusters::snapshot;
use crate::global::require_no_member;
use crate::{HandlerResult, RdsError, RequestContext, Result, refused};

const SNAPSHOT: &str = "FinalDBSnapshotIdentifier";

/// `DeleteDBCluster`. The final snapshot is taken once the members are deleted, and the cluster is removed after it.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = params.required("DBClusterIdentifier")?;
    let skip_snapshot = params.flag("SkipFinalSnapshot")?;
    let with_members = params.flag("DeleteDBInstances")?;
    let snapshot = params.text(SNAPSHOT);
    if params.boolean("DeleteAutomatedBackups")? == Some(false) {
        return refused(
            "DeleteAutomatedBackups=false isn't supported here: automated backups are deleted with their cluster.",
        );
    }
    retry(|| async {
        let stored = find(context, name).await?;
        require_no_member(&stored.record)?;
        require_no_replicas(context, &stored).await?;
        let cluster = deleted(&stored, skip_snapshot, snapshot, with_members)?;
        let mut txn = Txn::new();
        if let Some(name) = snapshot {
            (_, _, txn) = snapshot::intent(context, &stored, (SNAPSHOT, name), &[], true).await?;
        }
        let txn = record_changes::change_in(txn, &stored, &cluster);
        context.commit(txn).await?;
        Ok(vec![xml::db_cluster(context, &stored.id, &cluster)])
    })
    .await
}

/// Refuses to delete a cluster that has replicas, which depend on its log.
async fn require_no_replicas(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cluster>,
) -> Result<()> {
    let clusters: Vec<StoredRecord<Cluster>> = context.list().await?;
    let followers = context.list().await?;
    let replicas: Vec<&str> = replicas_of(&stored.record, &clusters, &followers).collect();
    if replicas.is_empty() {
        return Ok(());
    }
    Err(RdsError::InvalidClusterState(format!(
        "Cluster {} cannot be deleted: it is the replication source of {}. Promote or delete that first.",
        stored.id,
        replicas.join(", ")
    )))
}

/// The cluster's record marked for deletion, or the reason that it cannot be deleted.
pub(crate) fn deleted(
    stored: &StoredRecord<Cluster>,
    skip_snapshot: bool,
    snapshot: Option<&str>,
    with_members: bool,
) -> Result<Cluster> {
    let mut cluster = stored.record.clone();
    if cluster.desired == DesiredInstanceState::Deleted {
        return Err(RdsError::InvalidClusterState(format!(
            "Cluster {} is already being deleted.",
            stored.id
        )));
    }
    check_snapshot(skip_snapshot, snapshot)?;
    if cluster.settings.deletion_protection && KmsKeyLock::keeps_protection(cluster.key_lock) {
        return refused(
            "Cannot delete protected Cluster, please disable deletion protection and try again.",
        );
    }
    // Delete auto scaling's readers with the cluster: a CloudFormation stack does not know them, and could not delete them first.
    let goes = |name: &str| with_members || name.starts_with("application-autoscaling-");
    for (_, member) in cluster.members.iter_mut().filter(|(name, _)| goes(name)) {
        member.desired = MemberDeletionIntent::Deleted;
        member.status = InstanceStatus::Deleting;
        member.order = None;
    }
    let mut members = cluster.members.values();
    if members.any(|member| member.desired != MemberDeletionIntent::Deleted) {
        return Err(RdsError::InvalidClusterState(String::from(
            "Cluster cannot be deleted, it still contains DB instances in non-deleting state.",
        )));
    }
    if snapshot.is_some() && cluster.restore.is_some() {
        return Err(RdsError::InvalidClusterState(format!(
            "Cluster {} has no data for a final snapshot yet.",
            stored.id
        )));
    }
    cluster.desired = DesiredInstanceState::Deleted;
    cluster.status = ClusterStatus::Deleting;
    cluster.order = None;
    Ok(cluster)
}

fn check_snapshot(skip: bool, snapshot: Option<&str>) -> Result<()> {
    match snapshot {
        Some(_) if skip => refused(
            "FinalDBSnapshotIdentifier can not be specified when SkipFinalSnapshot is specified.",
        ),
        None if !skip => {
            refused("FinalDBSnapshotIdentifier is required unless SkipFinalSnapshot is specified.")
        }
        _ => Ok(()),
    }
}
