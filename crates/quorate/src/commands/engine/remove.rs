//! `engine remove`, which is refused while something needs the engine.

use std::time::Duration;

use anyhow::{Context, ensure};

use quorate_base::RegionName;
use quorate_elasticache::model::Cache;
use quorate_engines::AddedEngineVersion;
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, reported_name};
use quorate_rds::offerings::{EngineProgram, program_version};

use super::open;
use crate::cli::{EngineNameAndVersion, HostFolderAndConfigOptions};
use crate::output::say;

/// The timeout for listing a region's resources.
const ANSWER_WAIT: Duration = Duration::from_secs(10);

/// Removes an engine that was added.
pub(super) async fn remove(
    host: &HostFolderAndConfigOptions,
    engine: &EngineNameAndVersion,
    force: bool,
) -> anyhow::Result<()> {
    let EngineNameAndVersion {
        engine: name,
        version,
    } = engine;
    let (layout, engines) = open(host, &InstallationConfig::load(host.config.as_deref())?)?;
    let is_it = |one: &&AddedEngineVersion| (&one.engine, &one.version) == (name, version);
    let added = match engines.known.iter().find(is_it) {
        Some(added) => Some(added),
        // The engine's version may have changed since it was added, so search by its present version.
        None => {
            let all = engines.all(&engines.known)?;
            let mut all = all.iter();
            let found =
                all.find(|found| (found.engine, &found.version) == (name.as_str(), version));
            found.and_then(|found| found.entry(&engines.known))
        }
    };
    let added = added.with_context(|| {
        format!("{name}:{version} was not added here: see `quorate engine list`")
    })?;
    if !force {
        for region in layout.regions() {
            let reply = tokio::time::timeout(ANSWER_WAIT, users(&layout, &region, engine)).await;
            let users = reply
                .map_err(anyhow::Error::from)
                .flatten()
                .with_context(|| {
                    format!(
                        "{region} cannot be asked whether it needs {name}:{version}: start it, or remove the engine with --force"
                    )
                })?;
            ensure!(
                users.is_empty(),
                "{name}:{version} is in use by {} in {region}: delete that first, or change its version",
                users.join(", ")
            );
        }
    }
    engines.store.remove(added)?;
    say(&format!("removed {name}:{version}"));
    Ok(())
}

/// The resources that run this engine version on this host.
async fn users(
    layout: &DataFolder,
    region: &RegionName,
    engine: &EngineNameAndVersion,
) -> anyhow::Result<Vec<String>> {
    let catalog = GatewayInternalRpcClients::follow(layout, region)?
        .remote
        .catalog();
    let here = layout.nodes(region);
    let is_it = |recorded: &str| {
        let program = EngineProgram::of_version(recorded).name();
        (program, program_version(recorded)) == (&engine.engine, &engine.version)
    };
    let mut users = Vec::new();
    for stored in catalog.list::<Instance>().await? {
        let mut nodes = stored.record.topology.members.keys();
        if is_it(&stored.record.settings.engine_version) && nodes.any(|node| here.contains(node)) {
            users.push(reported_name(&stored.id).to_owned());
        }
    }
    for stored in catalog.list::<Cluster>().await? {
        let mut nodes = stored
            .record
            .members
            .values()
            .filter_map(|m| m.node.as_ref());
        if is_it(&stored.record.settings.engine_version) && nodes.any(|node| here.contains(node)) {
            users.push(stored.id);
        }
    }
    for stored in catalog.list::<Cache>().await? {
        let settings = &stored.record.settings;
        let shards = stored.record.topology.shards.values();
        let members = shards.flat_map(|shard| shard.members.values());
        let mut nodes = members.filter_map(|member| member.node.as_ref());
        let cache = (settings.engine.as_str(), settings.engine_version.as_str());
        if cache == (&engine.engine, &engine.version) && nodes.any(|node| here.contains(node)) {
            users.push(stored.id);
        }
    }
    Ok(users)
}
