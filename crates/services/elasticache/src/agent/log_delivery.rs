//! A member's engine log and slow log, in the formats of AWS's log delivery.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use quorate_base::NodeId;
use quorate_control::{CatalogError, StoredRecord, View};
use quorate_engines::logs::{EngineLogKind, LogExportChunk, LogFolder};
use quorate_engines::redis::RedisClient;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::assignment::member_folder;
use super::dependencies::SharedAgentContext;
use crate::events::member_name;
use crate::model::{Cache, LogDestination};

const NODE_ID: &str = "0001";
/// The most slow log entries read per poll. Further ones count as dropped.
const SLOW_ENTRIES_MAX: &str = "512";
const CLIENTS_MAX: usize = 256;

/// A SLOWLOG entry: id, time, duration in microseconds, command arguments, and the client's address and name.
type SlowLogEntry = (u64, u64, u64, Vec<Vec<u8>>, String, String);

/// The engine log or the slow log of one cache node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MemberLogSource {
    cache: String,
    name: String,
    folder: String,
    address: Option<SocketAddr>,
    log_type: String,
    is_json: bool,
}

impl MemberLogSource {
    /// Lists all logs that have delivery configured, with their nodes and destinations.
    pub fn all(
        view: &View,
    ) -> Result<Vec<(MemberLogSource, NodeId, LogDestination)>, CatalogError> {
        let mut all = Vec::new();
        for StoredRecord { id, record, .. } in view.table::<Cache>()?.iter() {
            for log in &record.settings.log_delivery {
                for (&shard, members) in &record.topology.shards {
                    all.extend(members.members.iter().filter_map(|(&number, member)| {
                        let own = MemberLogSource {
                            cache: id.clone(),
                            name: member_name(id, record, shard, number),
                            folder: member_folder(&record.resource_id, shard, number),
                            address: member.address,
                            log_type: log.log_type.clone(),
                            is_json: log.format == "json",
                        };
                        Some((own, member.node.clone()?, log.destination.clone()))
                    }));
                }
            }
        }
        Ok(all)
    }

    /// The log's id, which is unique among all logs on its host, and never reused.
    pub fn id(&self) -> String {
        format!("{}/{}", self.folder, self.log_type)
    }

    /// The name of the log's stream in CloudWatch Logs.
    pub fn stream(&self) -> String {
        format!("elasticache/{}/{NODE_ID}/{}", self.name, self.log_type)
    }

    fn line(&self, fields: Vec<(&str, Value)>) -> String {
        let fields = [
            ("CacheClusterId", json!(self.name)),
            ("CacheNodeId", json!(NODE_ID)),
        ]
        .into_iter()
        .chain(fields);
        if self.is_json {
            return Value::from(Map::from_iter(
                fields.map(|(name, value)| (name.to_owned(), value)),
            ))
            .to_string()
                + "\n";
        }
        Vec::from_iter(fields.map(|(_, value)| {
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned)
        }))
        .join(",")
            + "\n"
    }

    /// Converts a line of the engine's log, whose form is `PID:ROLE DAY MONTH YEAR TIME LEVEL MESSAGE`.
    fn engine_line(&self, line: &str) -> String {
        let words = Vec::from_iter(line.splitn(7, ' '));
        let (level, role, time, message) = match words[..] {
            [
                process,
                _,
                _,
                _,
                _,
                level @ ("." | "-" | "*" | "#"),
                message,
            ] => (
                level,
                process.rsplit(':').next().unwrap_or_default(),
                words[1..5].join(" "),
                message,
            ),
            _ => ("#", "", String::new(), line),
        };
        let level = match level {
            "#" => "WARNING",
            "*" => "NOTICE",
            _ => "VERBOSE",
        };
        self.line(vec![
            ("LogLevel", json!(level)),
            ("Role", json!(role)),
            ("Time", json!(time)),
            ("Message", json!(message)),
        ])
    }

    /// Formats a slow log entry. As at AWS, keys and values are left out.
    fn slow_line(&self, (id, at, micros, words, client, name): SlowLogEntry) -> String {
        let command = format!(
            "{} ({} more arguments)",
            words
                .first()
                .map(|it| it.escape_ascii().to_string())
                .unwrap_or_default(),
            words.len().saturating_sub(1)
        );
        self.line(vec![
            ("Id", json!(id)),
            ("Timestamp", json!(at)),
            ("Duration (us)", json!(micros)),
            ("Command", json!(command)),
            ("ClientAddress", json!(client)),
            ("ClientName", json!(name)),
        ])
    }
}

/// Reads the logs of a node's members.
pub struct CacheLogReader {
    host: Arc<SharedAgentContext>,
    clients: Mutex<BTreeMap<MemberLogSource, Arc<RedisClient>>>,
}

impl CacheLogReader {
    /// Creates the reader of the engine logs and slow logs of this host's cache nodes.
    pub fn new(host: Arc<SharedAgentContext>) -> CacheLogReader {
        CacheLogReader {
            host,
            clients: Mutex::default(),
        }
    }

    /// Reads the log entries after the position `after`, one per line.
    pub async fn read(
        &self,
        log: MemberLogSource,
        after: (u64, u64),
    ) -> Result<LogExportChunk, String> {
        if log.log_type == "slow-log" {
            return self.read_slow(&log, after).await;
        }
        let folder = LogFolder::new(&self.host.config.folder, &log.folder)
            .ok_or("no member has this name")?;
        let excerpt = folder
            .excerpt(EngineLogKind::Cache, after)
            .await
            .map_err(|error| error.to_string())?;
        Ok(LogExportChunk {
            text: excerpt
                .text
                .lines()
                .map(|line| log.engine_line(line))
                .collect(),
            ..excerpt
        })
    }

    fn client(&self, log: &MemberLogSource) -> Result<Arc<RedisClient>, String> {
        let mut clients = self.clients.lock().expect("no holder panics");
        if let Some(known) = clients.get(log) {
            return Ok(known.clone());
        }
        // Clear the client cache when it is full: the entries of deleted members would otherwise stay forever.
        if clients.len() >= CLIENTS_MAX {
            clients.clear();
        }
        let cache = self
            .host
            .catalog
            .view()
            .read::<Cache>(&log.cache)
            .map_err(|error| error.to_string())?;
        let (cache, address) = cache.zip(log.address).ok_or("the member does not run")?;
        let client = self
            .host
            .peer_client(&cache.record, address)
            .map_err(|error| error.to_string())?;
        Ok(clients
            .entry(log.clone())
            .or_insert(Arc::new(client))
            .clone())
    }

    async fn read_slow(
        &self,
        log: &MemberLogSource,
        after: (u64, u64),
    ) -> Result<LogExportChunk, String> {
        let client = self.client(log)?;
        let request = async {
            Ok((
                client.ask::<String>(&["INFO", "server"]).await?,
                client
                    .ask::<Vec<SlowLogEntry>>(&["SLOWLOG", "GET", SLOW_ENTRIES_MAX])
                    .await?,
            ))
        };
        let (info, mut entries) =
            request
                .await
                .map_err(|error: quorate_engines::EngineError| {
                    self.clients.lock().expect("no holder panics").remove(log);
                    error.to_string()
                })?;
        // Slow log ids restart with the engine, so the position includes the engine's run id.
        let run = info
            .lines()
            .find_map(|line| u64::from_str_radix(line.strip_prefix("run_id:")?.get(..12)?, 16).ok())
            .ok_or("the engine has no run_id")?;
        let next = if after.0 == run { after.1 } else { 0 };
        entries.retain(|entry| entry.0 >= next);
        entries.reverse();
        Ok(LogExportChunk {
            end: (run, entries.last().map_or(next, |entry| entry.0 + 1)),
            dropped: entries
                .first()
                .filter(|_| after != (0, 0))
                .map_or(0, |entry| entry.0 - next),
            text: entries
                .into_iter()
                .map(|entry| log.slow_line(entry))
                .collect(),
        })
    }
}
