//! `FailoverDBCluster`, `StopDBCluster`, `StartDBCluster` and `RebootDBCluster`. Each records a status and a request, which the
//! controller carries out.

use quorate_control::StoredRecord;
use quorate_rds::clusters::model::{Cluster, ClusterStatus, QueuedClusterOperation};

use crate::clusters::cluster::find;
use crate::clusters::cluster::lookup::{change, change_with_view};
use crate::global::require_no_member;
use crate::instance::preloaded_records;
use crate::{HandlerResult, RdsError, RequestContext, Result};

/// `FailoverDBCluster`.
pub(crate) async fn failover(context: &RequestContext<'_>) -> HandlerResult {
    let target = context.params.text("TargetDBInstanceIdentifier");
    let target = target.map(|name| preloaded_records::id_of(context, name));
    change(context, |stored| {
        require_available(stored)?;
        let mut cluster = stored.record.clone();
        let able = |id: &String| {
            let member = cluster.members.get(id);
            !cluster.is_writer(id) && member.is_some_and(|member| cluster.runs(member) || member.pause.is_some())
        };
        match &target {
            Some(to) if !cluster.members.contains_key(to) => {
                return Err(RdsError::InvalidInstanceState(format!(
                    "DB instance {to} is not a member of DB cluster {}.",
                    stored.id
                )));
            }
            Some(to) if !able(to) => {
                return Err(RdsError::InvalidInstanceState(format!(
                    "DB instance {to} cannot take over DB cluster {}: it is not an available reader.",
                    stored.id
                )));
            }
            None if !cluster.members.keys().any(able) => {
                return Err(RdsError::InvalidClusterState(format!(
                    "DB cluster {} has no available reader to fail over to.",
                    stored.id
                )));
            }
            _ => {}
        }
        cluster.order = Some(QueuedClusterOperation::Failover { to: target.clone() });
        cluster.status = ClusterStatus::FailingOver;
        Ok(cluster)
    })
    .await
}

/// `StopDBCluster`. As at AWS, the response shows the status from before the call.
pub(crate) async fn stop(context: &RequestContext<'_>) -> HandlerResult {
    let decide = |stored: &StoredRecord<Cluster>| {
        require_available(stored)?;
        let mut cluster = stored.record.clone();
        require_no_member(&cluster)?;
        cluster.stop();
        Ok(cluster)
    };
    change_with_view(context, decide, |cluster| {
        cluster.status = ClusterStatus::Available;
    })
    .await
}

/// `StartDBCluster`.
pub(crate) async fn start(context: &RequestContext<'_>) -> HandlerResult {
    change(context, |stored| {
        let mut cluster = stored.record.clone();
        if cluster.status != ClusterStatus::Stopped {
            return Err(wrong_status(stored, "stopped"));
        }
        context.require_key(&cluster.settings.recorded)?;
        cluster.start();
        Ok(cluster)
    })
    .await
}

/// `RebootDBCluster`, which applies only to Multi-AZ DB clusters, not to Aurora.
pub(crate) async fn reboot(context: &RequestContext<'_>) -> HandlerResult {
    find(context, context.params.required("DBClusterIdentifier")?).await?;
    Err(RdsError::InvalidClusterState(String::from(
        "RebootDBCluster isn't supported for Aurora DB clusters: reboot their DB instances with RebootDBInstance.",
    )))
}

/// Refuses a cluster that has an operation in progress.
pub(crate) fn require_available(stored: &StoredRecord<Cluster>) -> Result<()> {
    if stored.record.status == ClusterStatus::Available {
        return Ok(());
    }
    Err(wrong_status(stored, "available"))
}

fn wrong_status(stored: &StoredRecord<Cluster>, expected: &str) -> RdsError {
    RdsError::InvalidClusterState(format!(
        "DbCluster {} is in {} state but expected it to be one of {expected}.",
        stored.id,
        stored.record.reported_status()
    ))
}
