//! `ModifyDBCluster` with a major version upgrade: resolves the target version and its parameter groups.

use quorate_control::{StoredRecord, Txn};
use quorate_rds::clusters::model::{Cluster, ClusterMajorUpgrade};
use quorate_rds::decide::major_upgrade::default_group;
use quorate_rds::global::GlobalCluster;
use quorate_rds::model::MajorUpgrade;
use quorate_rds::offerings::{family_of, is_of_other_format};

use crate::clusters::restore::replicas_of;
use crate::clusters::{host_check, parameter_group};
use crate::engines::AvailableEngines;
use crate::instance::create::{hold_parameter_group, parameter_group_for};
use crate::instance::upgrade_preconditions::{check_host, keeps_stand_in, target};
use crate::{RdsError, RequestContext, Result};

const MEMBER_GROUP: &str = "DBInstanceParameterGroupName";

/// The major upgrade that a request asks for, with transaction conditions that keep it valid; none if the major version stays.
pub(super) async fn requested(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cluster>,
) -> Result<Option<(ClusterMajorUpgrade, Txn)>> {
    let params = &context.params;
    let settings = &stored.record.settings;
    let engine = &settings.engine;
    let current = settings.engine_version.as_str();
    let requested = params.text("EngineVersion");
    let allow_major = params.flag("AllowMajorVersionUpgrade")?;
    let Some(requested) =
        requested.filter(|requested| is_of_other_format(engine, current, requested))
    else {
        return match params.text(MEMBER_GROUP) {
            None => Ok(None),
            Some(_) => Err(RdsError::InvalidCombination(format!(
                "{MEMBER_GROUP} can only be specified with a major version upgrade: modify the DB instances of the cluster instead."
            ))),
        };
    };
    let engines = AvailableEngines::read(context).await?;
    let from = (current, settings.reported_version());
    let target = target(&engines, engine, from, requested, allow_major)?;
    let to = &target.version;
    check_replication_chain(context, stored).await?;
    host_check::check(context, to, None).await?;
    for (id, member) in &stored.record.members {
        check_host(context, id, member.node.as_ref(), to).await?;
    }
    let default = default_group(engine, to);
    let keeps_family = family_of(engine, to) == family_of(engine, current);
    let group = next_group(
        "cluster parameter group",
        params.text("DBClusterParameterGroupName"),
        [&settings.parameter_group].into_iter(),
        if keeps_family {
            &settings.parameter_group
        } else {
            &default
        },
    )?;
    let group = parameter_group::for_version(context, group, engine, to).await?;
    let own = if keeps_family && params.text(MEMBER_GROUP).is_none() {
        None
    } else {
        let members = stored.record.members.values();
        let own = next_group(
            "instance parameter group",
            params.text(MEMBER_GROUP),
            members.map(|member| &member.parameter_group),
            &default,
        )?;
        Some(parameter_group_for(context, own, engine, to).await?)
    };
    let mut txn = Txn::new().hold(&group.stored);
    if let Some(own) = &own {
        txn = hold_parameter_group(context, txn, own).await?;
    }
    let upgrade = ClusterMajorUpgrade {
        major: MajorUpgrade::new(target.version, target.reported, group.name),
        member_group: own,
        is_of_restore: false,
    };
    Ok(Some((upgrade, txn)))
}

/// Whether a request changes only the reported version, because the same installed engine substitutes for both.
pub(super) async fn is_relabelled(context: &RequestContext<'_>, cluster: &Cluster) -> Result<bool> {
    let params = &context.params;
    let settings = &cluster.settings;
    let Some(requested) = params.text("EngineVersion") else {
        return Ok(false);
    };
    let from = (
        settings.engine_version.as_str(),
        settings.reported_version(),
    );
    keeps_stand_in(
        &AvailableEngines::read(context).await?,
        &settings.engine,
        from,
        requested,
        params.flag("AllowMajorVersionUpgrade")?,
    )
}

/// The parameter group to use after a major upgrade. If the present group is custom, the request must name a new one.
fn next_group<'g>(
    kind: &str,
    named: Option<&'g str>,
    mut present: impl Iterator<Item = &'g String>,
    default: &'g str,
) -> Result<&'g str> {
    let custom = present.find(|group| !group.starts_with("default.") && *group != default);
    match (named, custom) {
        (Some(named), _) => Ok(named),
        (None, None) => Ok(default),
        (None, Some(custom)) => Err(RdsError::InvalidCombination(format!(
            "The current DB {kind} {custom} is custom. You must explicitly specify a new DB {kind}, either default or custom, \
             for the engine version upgrade."
        ))),
    }
}

/// Refuses a major upgrade of a cluster that is a replica, has replicas or global secondaries, or has no DB instance.
async fn check_replication_chain(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cluster>,
) -> Result<()> {
    let id = &stored.id;
    let cluster = &stored.record;
    let refused = |why: String| Err(RdsError::InvalidClusterState(why));
    if cluster.replicates.is_some() {
        return refused(format!(
            "DbCluster {id} is a read replica and must have the major version of its source: promote it first."
        ));
    }
    let clusters: Vec<StoredRecord<Cluster>> = context.list().await?;
    let followers = context.list().await?;
    let replicas: Vec<&str> = replicas_of(cluster, &clusters, &followers).collect();
    if !replicas.is_empty() {
        return refused(format!(
            "DbCluster {id} has read replicas, which cannot follow another major version: delete or promote {} first.",
            replicas.join(", ")
        ));
    }
    if let Some(own) = &cluster.global
        && context
            .read::<GlobalCluster>(&own.global)
            .await?
            .is_some_and(|it| it.record.members.len() > 1)
    {
        return refused(format!(
            "DbCluster {id} has secondaries, which cannot follow another major version: remove them first."
        ));
    }
    if cluster.writer.is_none() {
        return refused(format!(
            "DbCluster {id} has no DB instance that could upgrade its data: create one first."
        ));
    }
    Ok(())
}
