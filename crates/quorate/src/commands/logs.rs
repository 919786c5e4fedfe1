//! `logs`: of nodes, and of the engines of instances, clusters and caches.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};

use quorate_base::NodeId;
use quorate_control::Stored;
use quorate_elasticache::agent::member_folder;
use quorate_elasticache::model::Cache;
use quorate_engines::logs::EngineLog;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, name_told};

use crate::cli::LogsArgs;
use crate::gateway::GatewayRegion;
use crate::layout::Layout;
use crate::table::say;

/// How much of a log's end is looked at for its last lines.
const TAIL_BYTES_MAX: u64 = 4 << 20;
/// Time between two looks at a log that is followed.
const FOLLOW_EVERY: Duration = Duration::from_millis(300);

/// Prints the ends of logs, and what is added to them.
pub(crate) async fn logs(args: LogsArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    let logs = find(&layout, args.of.as_deref()).await?;
    ensure!(!logs.is_empty(), "that log does not exist yet");
    let mut at = Vec::new();
    for (name, path) in &logs {
        at.push(print_tail(name, path, args.lines)?);
    }
    if !args.follow {
        return Ok(());
    }
    loop {
        tokio::time::sleep(FOLLOW_EVERY).await;
        for ((name, path), at) in logs.iter().zip(&mut at) {
            *at = print_from(name, path, *at)?;
        }
    }
}

async fn find(layout: &Layout, of: Option<&str>) -> anyhow::Result<Vec<(String, PathBuf)>> {
    let regions = layout.regions();
    let nodes: Vec<NodeId> = regions.iter().flat_map(|r| layout.nodes(r)).collect();
    let mut logs = Vec::new();
    let of_nodes = nodes
        .iter()
        .filter(|node| of.is_none_or(|of| node.as_str() == of));
    logs.extend(of_nodes.map(|node| (node.to_string(), layout.node_log(node))));
    if let Some(id) = of.filter(|_| logs.is_empty()) {
        for region in layout.regions() {
            let catalog = GatewayRegion::follow(layout, &region)?.remote.catalog();
            let id = id.to_lowercase();
            if let Some(stored) = catalog.read::<Cache>(&id).await? {
                logs.extend(cache_logs(layout, &stored.record));
            }
            for stored in catalog.list::<Cluster>().await? {
                logs.extend(cluster_logs(layout, &id, &stored.id, &stored.record));
            }
            let instances = catalog.list::<Instance>().await?;
            let is_meant = |stored: &&Stored<Instance>| {
                let form = stored.record.cluster.as_ref();
                name_told(&stored.id) == id || form.is_some_and(|f| f.zone_of(&id).is_some())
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
                // PostgreSQL has one log, which the node's name tells.
                let name = |name: &str| name.trim_end_matches(" postgres").to_owned();
                let its = engine_logs(node, &folder);
                logs.extend(its.map(|(told, path)| (name(&told), path)));
            }
        }
    }
    logs.retain(|(_, path)| path.exists());
    Ok(logs)
}

/// The logs of a cluster's members, or of one of them: those of their engines, and of the mounts below.
fn cluster_logs(layout: &Layout, of: &str, id: &str, cluster: &Cluster) -> Vec<(String, PathBuf)> {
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

/// The logs that the engine of a member may have, whichever it is.
fn engine_logs(node: &NodeId, member: &Path) -> impl Iterator<Item = (String, PathBuf)> {
    EngineLog::ALL.into_iter().map(move |log| {
        let path = log.below(member);
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        (format!("{node} {name}"), path)
    })
}

/// The log of each member of a cache.
fn cache_logs(layout: &Layout, cache: &Cache) -> Vec<(String, PathBuf)> {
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

/// Prints the last lines; returns where the log ended.
fn print_tail(name: &str, path: &PathBuf, lines: usize) -> anyhow::Result<u64> {
    let mut file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let end = file.metadata()?.len();
    file.seek(SeekFrom::Start(end.saturating_sub(TAIL_BYTES_MAX)))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let all: Vec<&str> = text.lines().collect();
    for line in &all[all.len().saturating_sub(lines)..] {
        say(&format!("{name}  {line}"));
    }
    Ok(end)
}

fn print_from(name: &str, path: &PathBuf, at: u64) -> anyhow::Result<u64> {
    let mut file = File::open(path)?;
    // A log that became shorter was begun anew.
    let at = if file.metadata()?.len() < at { 0 } else { at };
    file.seek(SeekFrom::Start(at))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    // Half a line waits for its other half.
    let whole = bytes
        .iter()
        .rposition(|b| *b == b'\n')
        .map_or(0, |end| end + 1);
    for line in String::from_utf8_lossy(&bytes[..whole]).lines() {
        say(&format!("{name}  {line}"));
    }
    Ok(at + whole as u64)
}
