//! `DeleteDBCluster`.

use quorate_control::{Stored, Txn, retry};
use quorate_wire::xml::Element;

use crate::api::context::Context;
use crate::api::error::RdsError;
use crate::clusters::api::cluster::{find, shape};
use crate::clusters::api::restore::replicas_of;
use crate::clusters::api::snapshot;
use crate::clusters::model::{Cluster, ClusterStatus, MemberDesired};
use crate::clusters::records;
use crate::model::Desired;

const SNAPSHOT: &str = "FinalDBSnapshotIdentifier";

/// `DeleteDBCluster`. A last snapshot is taken when the members are gone; the cluster goes after it.
pub(crate) async fn delete(context: &Context<'_>) -> Result<Vec<Element>, RdsError> {
    let params = &context.params;
    let name = params.required("DBClusterIdentifier")?;
    let skip_snapshot = params.boolean("SkipFinalSnapshot")?.unwrap_or(false);
    let snapshot = params.text(SNAPSHOT);
    if params.boolean("DeleteAutomatedBackups")? == Some(false) {
        return Err(RdsError::InvalidCombination(String::from(
            "DeleteAutomatedBackups=false isn't supported here: automated backups are deleted with their cluster.",
        )));
    }
    retry(|| async {
        let stored = find(context, name).await?;
        require_no_replicas(context, &stored).await?;
        let cluster = deleted(&stored, skip_snapshot, snapshot)?;
        let mut txn = Txn::new();
        if let Some(name) = snapshot {
            (_, _, txn) = snapshot::intent(context, &stored, (SNAPSHOT, name), &[], true).await?;
        }
        let txn = records::change_in(txn, &stored, &cluster);
        context.catalog().commit(txn).await?;
        Ok(vec![shape::db_cluster(context, &stored.id, &cluster)])
    })
    .await
}

/// A replica goes on with what its source logs, so the source stays until there is none.
async fn require_no_replicas(
    context: &Context<'_>,
    stored: &Stored<Cluster>,
) -> Result<(), RdsError> {
    let clusters: Vec<Stored<Cluster>> = context.list().await?;
    let replicas: Vec<&str> = replicas_of(&stored.record, &clusters).collect();
    if replicas.is_empty() {
        return Ok(());
    }
    Err(RdsError::InvalidClusterState(format!(
        "Cluster {} cannot be deleted: it is the replication source of {}. Promote or delete that first.",
        stored.id,
        replicas.join(", ")
    )))
}

/// The cluster once it is to go, unless something stands against that.
fn deleted(
    stored: &Stored<Cluster>,
    skip_snapshot: bool,
    snapshot: Option<&str>,
) -> Result<Cluster, RdsError> {
    let mut cluster = stored.record.clone();
    if cluster.desired == Desired::Deleted {
        return Err(RdsError::InvalidClusterState(format!(
            "Cluster {} is already being deleted.",
            stored.id
        )));
    }
    check_snapshot(skip_snapshot, snapshot)?;
    if cluster.settings.deletion_protection {
        return Err(RdsError::InvalidCombination(String::from(
            "Cannot delete protected Cluster, please disable deletion protection and try again.",
        )));
    }
    let mut members = cluster.members.values();
    if members.any(|member| member.desired != MemberDesired::Deleted) {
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
    cluster.desired = Desired::Deleted;
    cluster.status = ClusterStatus::Deleting;
    cluster.order = None;
    Ok(cluster)
}

fn check_snapshot(skip: bool, snapshot: Option<&str>) -> Result<(), RdsError> {
    let refused = |why: &str| Err(RdsError::InvalidCombination(why.to_owned()));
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
