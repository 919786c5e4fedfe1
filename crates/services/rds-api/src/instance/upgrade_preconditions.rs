//! Resolves the version that an instance can be upgraded to, and checks the preconditions of a major upgrade.

use quorate_base::NodeId;
use quorate_control::StoredRecord;
use quorate_rds::decide::major_upgrade::{default_group, replicas_behind};
use quorate_rds::model::{HostEngineList, Instance};
use quorate_rds::offerings::{
    ApiEngine, EngineProgram, is_major_upgrade, is_minor_upgrade, is_of_other_format, major_of,
    matches_version, program_version, requested_major, version_key,
};

use crate::engines::AvailableEngines;
use crate::instance::preloaded_records::RegionDatabaseRecords;
use crate::{RdsError, RequestContext, Result, refused};

const NEEDS_FLAG: &str =
    "The AllowMajorVersionUpgrade flag must be present when upgrading to a new major version.";

/// The target version of an instance's or cluster's upgrade.
pub(crate) struct ResolvedUpgradeVersion {
    /// The engine version to upgrade to, which at least one host has installed.
    pub(crate) version: String,
    /// The version that the API reports instead of the installed target version, if they differ.
    pub(crate) reported: Option<String>,
}

/// Resolves an upgrade's target: an installed version newer than the present one, with the version to report to users.
pub(crate) fn target(
    engines: &AvailableEngines,
    engine_name: &str,
    (current, current_reported): (&str, &str),
    requested: &str,
    allow_major: bool,
) -> Result<ResolvedUpgradeVersion> {
    if requested == current || requested == major_of(current) {
        return Ok(ResolvedUpgradeVersion {
            version: current.to_owned(),
            reported: None,
        });
    }
    let is_major = is_of_other_format(engine_name, current, requested);
    if is_major && !allow_major {
        return refused(NEEDS_FLAG);
    }
    let engine = ApiEngine::find(engine_name);
    let present = || {
        engine
            .into_iter()
            .flat_map(|engine| engines.versions(engine))
    };
    // Only a major upgrade may resolve to a substitute for the requested version. A minor upgrade needs exactly that version on
    // some host.
    let is_match = |version: &&str| is_major && matches_version(version, requested);
    let found = present().find(|version| *version == requested);
    let found = found
        .or_else(|| present().find(is_match))
        .or_else(|| engines.substitute(engine?, requested).filter(|_| is_major));
    let fits = |version: &&str| {
        if is_major {
            is_major_upgrade(engine_name, current, version)
        } else {
            is_minor_upgrade(current, version)
        }
    };
    let version = found.filter(fits).ok_or_else(|| {
        RdsError::InvalidCombination(format!(
            "Cannot find upgrade target from {current_reported} with requested version {requested}."
        ))
    })?;
    Ok(ResolvedUpgradeVersion {
        version: version.to_owned(),
        reported: engine
            .and_then(|engine| engines.reported_version(engine, version, Some(requested))),
    })
}

/// Whether the running engine version also substitutes for the requested one, so that only the reported version changes. The
/// upgrade rules then apply between the reported versions.
pub(crate) fn keeps_stand_in(
    engines: &AvailableEngines,
    engine: &str,
    (current, reported): (&str, &str),
    requested: &str,
    allow_major: bool,
) -> Result<bool> {
    let Some(engine) = ApiEngine::find(engine) else {
        return Ok(false);
    };
    let stays = engines
        .substitute(engine, requested)
        .is_some_and(|it| major_of(it) == major_of(current));
    let ends =
        engines.substitute(engine, reported).is_some() && matches_version(current, requested);
    if !stays && !ends {
        return Ok(false);
    }
    let from = version_key(reported);
    let to = version_key(requested);
    if to < from && !from.starts_with(&to) {
        return refused(format!(
            "Cannot find upgrade target from {reported} with requested version {requested}."
        ));
    }
    if requested_major(engine, reported) != requested_major(engine, requested) && !allow_major {
        return refused(NEEDS_FLAG);
    }
    Ok(stays)
}

/// Checks that a DB instance can be upgraded to the major version `to`. Returns the name of its parameter group after the upgrade.
pub(super) async fn check_major(
    context: &RequestContext<'_>,
    (fleet, engines): (&RegionDatabaseRecords, &AvailableEngines),
    stored: &StoredRecord<Instance>,
    to: &str,
    multi_az: bool,
) -> Result<String> {
    let instance = &stored.record;
    check_replication_chain(fleet, stored, to)?;
    fleet.require_no_cluster_follows(stored)?;
    engines.check_capacity(context, to, None, multi_az)?;
    check_host(context, &stored.id, instance.topology.primary.as_ref(), to).await?;
    if instance.program().traits().replicates_pages {
        for replica in fleet.cascading_replicas(&stored.id) {
            let node = replica.record.topology.primary.as_ref();
            check_host(context, &replica.id, node, to).await?;
        }
    }
    let engine = &instance.settings.engine;
    let present = &instance.settings.parameter_group;
    let default = default_group(engine, to);
    match context.params.text("DBParameterGroupName") {
        Some(name) => Ok(name.to_owned()),
        None if present.starts_with("default.") => Ok(default),
        None => refused(format!(
            "The current DB instance parameter group {present} is custom. You must explicitly specify a new DB instance \
             parameter group, either default or custom, for the engine version upgrade."
        )),
    }
}

/// Checks that a DB instance's source and replicas allow its major upgrade to `to`: a replication chain is upgraded in a fixed
/// order.
fn check_replication_chain(
    fleet: &RegionDatabaseRecords,
    stored: &StoredRecord<Instance>,
    to: &str,
) -> Result<()> {
    let id = &stored.id;
    let replicates_pages = stored.record.program().traits().replicates_pages;
    let upgraded = fleet
        .cascading_replicas(id)
        .into_iter()
        .filter(|_| replicates_pages)
        .chain([stored]);
    let is_behind =
        |version: &String| is_major_upgrade(&stored.record.settings.engine, version, to);
    let mut far = upgraded.flat_map(|instance| fleet.followers_of(&instance.id));
    if let Some(far) = far.find(|far| far.engine_version.as_ref().is_some_and(is_behind)) {
        let remedy = if replicates_pages {
            "promote or delete"
        } else {
            "upgrade"
        };
        return refused(format!(
            "A read replica in another region could not follow DB instance {id} after the upgrade: {remedy} {} first.",
            far.arn
        ));
    }
    if replicates_pages {
        return match fleet.sources_of(id).last() {
            Some(first) if first.starts_with("arn:") => refused(format!(
                "DB instance {id} follows a source in another region, and must have its major version: promote it first."
            )),
            Some(first) => refused(format!(
                "DB instance {id} is a read replica, which is upgraded together with its source: upgrade {first}."
            )),
            None => Ok(()),
        };
    }
    let below = fleet.instances.iter();
    let below = below.filter(|instance| instance.record.source.as_ref() == Some(id));
    let behind = replicas_behind(below, to);
    if behind.is_empty() {
        return Ok(());
    }
    refused(format!(
        "DB instance {id} has read replicas of an earlier version, which could not replicate from it after the \
         upgrade: upgrade {} first.",
        behind.join(", ")
    ))
}

/// Checks that `node`, which holds a DB instance's data, has the upgrade's target version `to` installed.
pub(crate) async fn check_host(
    context: &RequestContext<'_>,
    id: &str,
    node: Option<&NodeId>,
    to: &str,
) -> Result<()> {
    let program = EngineProgram::of_version(to);
    let version = program_version(to);
    let Some(node) = node else {
        return Ok(());
    };
    let host = context.read::<HostEngineList>(node.as_str()).await?;
    if host.is_none_or(|host| host.record.can_run(program, version)) {
        return Ok(());
    }
    Err(RdsError::InsufficientCapacity(format!(
        "The host of node {node} holds the data of DB instance {id} and does not have {} {version}. Add it there: \
         quorate engine add {}:{version}",
        program.title(),
        program.name()
    )))
}
