//! Where the logs of nodes and engines lie on this host, and their last lines.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use anyhow::Context;

use quorate_base::NodeId;
use quorate_control::StoredRecord;
use quorate_elasticache::agent::member_folder;
use quorate_elasticache::model::Cache;
use quorate_engines::logs::EngineLogKind;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, reported_name};

/// The most bytes read from a log's end to find its last lines.
const TAIL_BYTES_MAX: u64 = 4 << 20;

/// Finds the log files on this host of the node or resource that `of` names, each with a label. Without `of`, finds those of all
/// nodes.
pub(crate) async fn find(
    layout: &DataFolder,
    regions: &[GatewayInternalRpcClients],
    of: Option<&str>,
) -> anyhow::Result<Vec<(String, PathBuf)>> {
    let nodes: Vec<NodeId> = layout
        .regions()
        .iter()
        .flat_map(|r| layout.nodes(r))
        .collect();
    let mut logs = Vec::new();
    let of_nodes = nodes
        .iter()
        .filter(|node| of.is_none_or(|of| node.as_str() == of));
    logs.extend(of_nodes.map(|node| (node.to_string(), layout.node_log(node))));
    if let Some(id) = of.filter(|_| logs.is_empty()) {
        for region in regions {
            let catalog = region.remote.catalog();
            let id = id.to_lowercase();
            if let Some(stored) = catalog.read::<Cache>(&id).await? {
                logs.extend(cache_logs(layout, &stored.record));
            }
            for stored in catalog.list::<Cluster>().await? {
                logs.extend(cluster_logs(layout, &id, &stored.id, &stored.record));
            }
            let instances = catalog.list::<Instance>().await?;
            let is_meant = |stored: &&StoredRecord<Instance>| {
                let form = stored.record.cluster.as_ref();
                reported_name(&stored.id) == id || form.is_some_and(|f| f.zone_of(&id).is_some())
            };
            let Some(stored) = instances.iter().find(is_meant) else {
                continue;
            };
            let form = stored.record.cluster.as_ref();
            let zone = form.and_then(|form| form.zone_of(&id));
            let members = stored.record.topology.members.keys();
            for node in members.filter(|node| zone.is_none_or(|zone| *zone == node.zone())) {
                let members = layout.node(node).join("members");
                let folder = members.join(&stored.record.resource_id);
                // PostgreSQL has only one log, so label it with the node's name alone.
                let name = |name: &str| name.trim_end_matches(" postgres").to_owned();
                let its = engine_logs(node, &folder);
                logs.extend(its.map(|(reported, path)| (name(&reported), path)));
            }
        }
    }
    logs.retain(|(_, path)| path.exists());
    Ok(logs)
}

/// The logs of a cluster's members, or of one of them: those of their engines, and of their volume mounts.
fn cluster_logs(
    layout: &DataFolder,
    of: &str,
    id: &str,
    cluster: &Cluster,
) -> Vec<(String, PathBuf)> {
    let mut logs = Vec::new();
    for (name, member) in &cluster.members {
        let Some(node) = member.node.as_ref().filter(|_| of == id || of == name) else {
            continue;
        };
        let folder = layout.node(node).join("clusters").join(&member.resource_id);
        logs.push((format!("{node} mount"), folder.join("log/mount.log")));
        logs.extend(engine_logs(node, &folder));
    }
    logs
}

/// The log files that a member's engine may have written, for every kind of engine.
fn engine_logs(node: &NodeId, member: &Path) -> impl Iterator<Item = (String, PathBuf)> {
    EngineLogKind::ALL.into_iter().map(move |log| {
        let path = log.below(member);
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        (format!("{node} {name}"), path)
    })
}

/// The log of each member of a cache.
fn cache_logs(layout: &DataFolder, cache: &Cache) -> Vec<(String, PathBuf)> {
    let mut logs = Vec::new();
    for (shard, its) in &cache.topology.shards {
        for (number, member) in &its.members {
            let Some(node) = &member.node else {
                continue;
            };
            let folder = member_folder(&cache.resource_id, *shard, *number);
            let path = layout.node(node).join("caches").join(folder);
            logs.push((node.to_string(), path.join("log/server.log")));
        }
    }
    logs
}

/// The last lines of a log file, and the offset of its end.
pub(crate) fn tail(path: &Path, lines: usize) -> anyhow::Result<(Vec<String>, u64)> {
    let mut file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let end = file.metadata()?.len();
    file.seek(SeekFrom::Start(end.saturating_sub(TAIL_BYTES_MAX)))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let mut last: Vec<String> = text.lines().rev().take(lines).map(str::to_owned).collect();
    last.reverse();
    Ok((last, end))
}
