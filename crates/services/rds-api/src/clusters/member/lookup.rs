//! Looks up the cluster's DB instance that a request names, and commits changes to it.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{Cluster, ClusterMember, MemberIdentifierIndex};
use quorate_rds::clusters::record_changes;

use crate::clusters::member::xml;
use crate::instance::RegionDatabaseRecords;
use crate::instance::preloaded_records::{conflict, id_of};
use crate::{HandlerResult, RdsError, RequestContext, Result};

/// Whether the request's `DBInstanceIdentifier` names a member of a cluster.
pub(crate) async fn is_member(context: &RequestContext<'_>) -> Result<bool> {
    let Some(name) = context.params.text("DBInstanceIdentifier") else {
        return Ok(false);
    };
    let known = context
        .read::<MemberIdentifierIndex>(&id_of(context, name))
        .await?;
    Ok(known.is_some())
}

/// The error for an action that a cluster's DB instances do not support.
pub(crate) fn not_for_members(action: &str) -> RdsError {
    match action {
        "StopDBInstance" | "StartDBInstance" => RdsError::InvalidInstanceState(String::from(
            "A DB instance that is a member of a DB cluster cannot be stopped or started by itself: use StopDBCluster and \
             StartDBCluster.",
        )),
        "PromoteReadReplica" => RdsError::InvalidInstanceState(String::from(
            "DB Instance is not a read replica. FailoverDBCluster makes a member of a DB cluster its writer.",
        )),
        other => RdsError::UnknownAction(other.to_owned()),
    }
}

/// A DB instance of an Aurora cluster, with that cluster's record, as a request read them.
pub(super) struct MemberWithCluster<'f> {
    pub(super) fleet: &'f RegionDatabaseRecords,
    pub(super) id: &'f str,
    pub(super) cluster: &'f StoredRecord<Cluster>,
    pub(super) member: &'f ClusterMember,
}

/// Reads the cluster member that the request names, applies `decide`, commits the result and describes it.
pub(super) async fn change(
    context: &RequestContext<'_>,
    decide: impl Fn(&MemberWithCluster<'_>, &mut ClusterMember) -> Result<()> + Sync,
) -> HandlerResult {
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let found = find(context, &fleet)?;
        let mut member = found.member.clone();
        decide(&found, &mut member)?;
        write(context, &found, member, Txn::new()).await
    })
    .await
}

/// The member that the request names.
pub(super) fn find<'f>(
    context: &RequestContext<'_>,
    fleet: &'f RegionDatabaseRecords,
) -> Result<MemberWithCluster<'f>> {
    let name = context.params.required("DBInstanceIdentifier")?;
    let id = id_of(context, name);
    let found = fleet.members().find(|(_, other, _)| *other == id);
    let (cluster, id, member) = found.ok_or_else(|| RdsError::InstanceNotFound(name.to_owned()))?;
    Ok(MemberWithCluster {
        fleet,
        id,
        cluster,
        member,
    })
}

/// Writes a changed member into its cluster, together with `txn`, and describes it.
pub(super) async fn write(
    context: &RequestContext<'_>,
    found: &MemberWithCluster<'_>,
    member: ClusterMember,
    txn: Txn,
) -> HandlerResult {
    let mut cluster = found.cluster.clone();
    cluster.record.members.insert(found.id.to_owned(), member);
    context
        .commit(record_changes::change_in(
            txn,
            found.cluster,
            &cluster.record,
        ))
        .await?;
    let fleet = found
        .fleet
        .clone()
        .with_cluster(&cluster.id, cluster.record);
    describe(context, &fleet, &cluster.id, found.id)
}

/// One member as the API shows it.
pub(super) fn describe(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    cluster: &str,
    id: &str,
) -> HandlerResult {
    let view = fleet
        .members()
        .find(|(owner, member, _)| owner.id == cluster && *member == id)
        .map(|(owner, _, member)| xml::db_instance(context, fleet, owner, id, member));
    Ok(vec![view.ok_or_else(|| conflict::<Cluster>(cluster))?])
}
