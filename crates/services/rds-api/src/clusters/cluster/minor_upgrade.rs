//! `ModifyDBCluster` with a minor version upgrade.

use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::HostEngineList;
use quorate_rds::offerings::{
    ApiEngine, EngineProgram, is_downgrade, is_minor_upgrade, matches_version, program_version,
};

use crate::engines::AvailableEngines;
use crate::{RdsError, RequestContext, Result, refused};

/// The later minor version that a request asks for. None if it names no version, or one for which the current version substitutes.
pub(super) async fn requested(
    context: &RequestContext<'_>,
    cluster: &Cluster,
) -> Result<Option<String>> {
    let settings = &cluster.settings;
    let current = &settings.engine_version;
    let Some(requested) = context.params.text("EngineVersion") else {
        return Ok(None);
    };
    let engines = AvailableEngines::read(context).await?;
    let is_offered = ApiEngine::find(&settings.engine)
        .into_iter()
        .flat_map(|engine| engines.versions(engine))
        .any(|version| version == requested);
    if is_offered && is_minor_upgrade(current, requested) {
        check_hosts(context, cluster, requested).await?;
        return Ok(Some(requested.to_owned()));
    }
    if matches_version(current, requested) && !is_downgrade(settings.reported_version(), requested)
    {
        return Ok(None);
    }
    refused(format!(
        "Cannot find upgrade target from {current} with requested version {requested}."
    ))
}

/// Checks that the host of each of the cluster's DB instances has exactly the engine version `to`. An instance would otherwise
/// restart with its old version.
async fn check_hosts(context: &RequestContext<'_>, cluster: &Cluster, to: &str) -> Result<()> {
    let program = EngineProgram::of_version(to);
    let version = program_version(to);
    for (id, member) in &cluster.members {
        let Some(node) = &member.node else {
            continue;
        };
        let host = context.read::<HostEngineList>(node.as_str()).await?;
        if host.is_some_and(|host| !host.record.versions(program.name()).any(|v| v == version)) {
            return Err(RdsError::InsufficientCapacity(format!(
                "The host of node {node} runs DB instance {id} and does not have {} {version}. Add it there: quorate engine \
                 add {}:{version}",
                program.title(),
                program.name()
            )));
        }
    }
    Ok(())
}
