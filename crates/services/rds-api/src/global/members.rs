//! Adds and removes a global cluster's member clusters: `CreateDBCluster` with a `GlobalClusterIdentifier`, and
//! `RemoveFromGlobalCluster`.

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{Cluster, CrossRegionClusterSource, GlobalMembership};
use quorate_rds::clusters::record_changes;
use quorate_rds::global::{GlobalCluster, GlobalClusterMember, leave, member_of};
use quorate_rds::offerings::matches_version;

use super::describe::{copies, find, region_of, reply};
use super::lifecycle::{change, require_settled};
use crate::clusters::cluster::create::{check_free, insert, intent, settings};
use crate::clusters::restore::cross_region_replica;
use crate::cross_region_sources::CrossRegionResource;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, cross_version_restore, identifier, invalid,
    refused,
};

/// The most clusters in a global cluster. As at AWS: a primary and ten secondaries.
const MEMBERS_MAX: usize = 11;
pub(super) const NO_MANAGED_PASSWORD: &str =
    "ManageMasterUserPassword isn't supported for global databases.";

/// Refuses the request if this cluster belongs to a global cluster.
pub(crate) fn require_no_member(cluster: &Cluster) -> Result<()> {
    cluster.global.as_ref().map_or(Ok(()), |_| {
        Err(RdsError::InvalidClusterState(String::from(
            "This cluster is a part of a global cluster, please remove it from globalcluster first",
        )))
    })
}

pub(super) fn membership(
    context: &RequestContext<'_>,
    id: &str,
    global: &GlobalCluster,
    cluster: &Cluster,
) -> Result<GlobalMembership> {
    Ok(GlobalMembership {
        global: id.to_owned(),
        name: global.name.clone(),
        history: global.history.clone(),
        copied_at: UnixMillis::now(),
        endpoint: context.reserve_port(cluster.settings.port_asked)?,
        primary: Vec::new(),
        demotion: None,
        is_streaming: false,
        rebuild: None,
    })
}

/// Adds the cluster `name` in `region` to a global cluster's record. The first cluster added becomes the primary.
pub(super) fn enroll(global: &mut GlobalCluster, region: &RegionName, name: &str) {
    if global.members.is_empty() {
        global.move_home(region);
    }
    global.members.insert(
        region.clone(),
        GlobalClusterMember {
            name: name.to_owned(),
            joined_at: UnixMillis::now(),
            gateways: Vec::new(),
            is_connected: false,
        },
    );
}

fn check_vacancy(global: &GlobalCluster, region: &RegionName) -> Result<()> {
    require_settled(global)?;
    if global.members.contains_key(region) || global.members.len() >= MEMBERS_MAX {
        return invalid(format!(
            "Global cluster {} can have one DB cluster in each Region, and {MEMBERS_MAX} in all.",
            global.name
        ));
    }
    Ok(())
}

/// The error for a new cluster whose `setting` differs from the global cluster's value, `own`.
fn mismatch<T>(global: &GlobalCluster, setting: &str, own: &str) -> Result<T> {
    invalid(format!(
        "Value for {setting} should match setting for global cluster {}, which is {own}.",
        global.name
    ))
}

pub(crate) async fn create_member(context: &RequestContext<'_>) -> HandlerResult {
    let here = &context.region.name;
    let name = identifier::new_id(&context.params, "DBClusterIdentifier")?;
    let StoredRecord {
        id, record: read, ..
    } = find(context).await?;
    cross_version_restore::require_switchovers(context).await?;
    check_free(context, &name).await?;
    check_vacancy(&read, here)?;
    if context.params.flag("ManageMasterUserPassword")? {
        return refused(NO_MANAGED_PASSWORD);
    }
    if context.params.required("Engine")? != read.engine {
        return mismatch(&read, "engine", &read.engine);
    }
    if context
        .params
        .text("ReplicationSourceIdentifier")
        .is_some_and(|source| region_of(context, &read, source).as_ref() != Some(&read.home))
    {
        return refused(
            "ReplicationSourceIdentifier must be the global cluster's primary, or be left out.",
        );
    }
    let (mut cluster, following) = if read.members.is_empty() {
        (primary(context, &read).await?, None)
    } else {
        secondary(context, &read).await?
    };
    cluster.global = Some(membership(context, &id, &read, &cluster)?);
    let copies = copies(context);
    copies
        .change(&id, |global| {
            check_vacancy(global, here)?;
            if global.term != read.term
                || global.history != read.history
                || global.members.is_empty() != read.members.is_empty()
            {
                return Err(RdsError::InvalidGlobalClusterState(String::from(
                    "The global cluster's primary has just changed. Try again.",
                )));
            }
            enroll(global, here, &name);
            global.storage_encrypted |= following.is_none() && cluster.settings.storage_encrypted;
            Ok(())
        })
        .await?;
    let created = insert(context, &name, &cluster, || async {
        Ok(following
            .iter()
            .fold(Txn::new(), |txn, it| txn.insert(&cluster.resource_id, it)))
    })
    .await;
    // If creating the cluster definitely failed, remove it from the global cluster. If the outcome is unknown, a background task
    // does that when needed.
    if created
        .as_ref()
        .is_err_and(|error| !matches!(error, RdsError::Catalog(_)))
    {
        copies.change(&id, |global| strike(global, here)).await?;
    }
    copies.sync_with_regions(&id).await?;
    created
}

async fn primary(context: &RequestContext<'_>, global: &GlobalCluster) -> Result<Cluster> {
    let (mut settings, _) = settings(
        context,
        Some(
            context
                .params
                .text_or("EngineVersion", &global.engine_version),
        ),
    )
    .await?;
    if settings.reported_version() != global.engine_version
        && !matches_version(&settings.engine_version, &global.engine_version)
    {
        return mismatch(global, "engineVersion", &global.engine_version);
    }
    settings.storage_encrypted |= global.storage_encrypted;
    settings.database_name = settings
        .database_name
        .or_else(|| global.database_name.clone());
    intent(context, settings, context.tags()?)
}

async fn secondary(
    context: &RequestContext<'_>,
    global: &GlobalCluster,
) -> Result<(Cluster, Option<CrossRegionClusterSource>)> {
    for (parameter, words) in [
        ("MasterUsername", "user name"),
        ("MasterUserPassword", "password"),
        ("DatabaseName", "database name"),
    ] {
        if context.params.text(parameter).is_some() {
            return refused(format!(
                "Cannot specify {words} for cross region replication cluster"
            ));
        }
    }
    let arn = global
        .member_arn(context.account, &global.home)
        .unwrap_or_default();
    let far = CrossRegionResource::of(context, "cluster:", &arn).ok_or_else(|| {
        RdsError::InvalidGlobalClusterState(format!(
            "Global cluster {} has no primary. Fail over to a secondary first.",
            global.name
        ))
    })?;
    let (cluster, following) = cross_region_replica(context, context.tags()?, &arn, far).await?;
    Ok((cluster, Some(following)))
}

fn strike(global: &mut GlobalCluster, region: &RegionName) -> Result<()> {
    if *region == global.home && global.members.len() > 1 {
        return invalid(
            "Can't remove writer cluster when there are other clusters in the global cluster. Remove the secondaries first.",
        );
    }
    global.members.remove(region);
    Ok(())
}

pub(crate) async fn remove(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required("DbClusterIdentifier")?;
    let StoredRecord {
        id, record: read, ..
    } = find(context).await?;
    let Some(region) = region_of(context, &read, name) else {
        return invalid(format!(
            "DB cluster {name} is not found in global cluster {}",
            read.name
        ));
    };
    match change(context, |global| strike(global, &region)).await {
        // A secondary must be able to detach while the primary's region is down. The primary's region learns of it when it
        // recovers.
        Err(RdsError::Catalog(_)) if region == context.region.name && region != read.home => {
            retry(|| async {
                let Some(stored) = member_of(context.catalog().current_view().await?, &id)? else {
                    return Ok(());
                };
                let mut cluster = stored.record.clone();
                leave(&mut cluster);
                context
                    .commit(record_changes::change(&stored, &cluster))
                    .await
                    .map(drop)
            })
            .await?;
            reply(context, &id, read).await
        }
        outcome => outcome,
    }
}
