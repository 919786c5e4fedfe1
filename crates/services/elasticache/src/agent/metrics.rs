//! The metrics of `AWS/ElastiCache`, which each member measures once a minute.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use quorate_control::Stored;
use quorate_engines::redis::RedisClient;
use quorate_engines::{EngineError, HostUsage};
use quorate_metrics::Subject;

use crate::agent::engine::{Engine, Server};
use crate::agent::member::Member;
use crate::catalogue::find_node_type;
use crate::model::{Cache, CacheKind, Shard};

/// Metrics that are one of an engine's own figures: name, unit, Redis' field and Memcached's.
const LEVELS: [(&str, &str, &str); 5] = [
    (
        "CurrConnections",
        "Count",
        "connected_clients curr_connections",
    ),
    ("CurrItems", "Count", "keys curr_items"),
    ("BytesUsedForCache", "Bytes", "used_memory"),
    ("BytesUsedForCacheItems", "Bytes", "bytes"),
    (
        "MemoryFragmentationRatio",
        "None",
        "mem_fragmentation_ratio",
    ),
];
/// Those that are the rise of one of its totals.
const RISES: [(&str, &str, &str); 11] = [
    ("ElastiCacheProcessingUnits", "Count", "ecpus"),
    ("ThrottledCmds", "Count", "throttled"),
    ("Evictions", "Count", "evicted_keys evictions"),
    ("Reclaimed", "Count", "expired_keys reclaimed"),
    ("CacheHits", "Count", "keyspace_hits"),
    ("CacheMisses", "Count", "keyspace_misses"),
    ("GetHits", "Count", "get_hits"),
    ("GetMisses", "Count", "get_misses"),
    (
        "NewConnections",
        "Count",
        "total_connections_received total_connections",
    ),
    (
        "NetworkBytesIn",
        "Bytes",
        "total_net_input_bytes bytes_read",
    ),
    (
        "NetworkBytesOut",
        "Bytes",
        "total_net_output_bytes bytes_written",
    ),
];
const LAG_POLL: Duration = Duration::from_millis(10);

/// An engine's figures at one moment.
#[derive(Default)]
struct Reading(BTreeMap<String, f64>);

/// The last minute that a member has measured.
#[derive(Default)]
pub(crate) struct Measured {
    /// The start of the minute that is to be reported next.
    minute_s: Option<u64>,
    last: Option<(Instant, Reading)>,
    lag: JoinSet<()>,
}

impl Reading {
    async fn of(engine: &Engine, cache: &Cache) -> Result<Reading, EngineError> {
        let mut figures = BTreeMap::new();
        match &engine.server {
            Server::Memcached(server) => figures.extend(
                server
                    .stats()
                    .await?
                    .into_iter()
                    .map(|(name, value)| (name, value as f64)),
            ),
            Server::Redis(server) => {
                let info: String = server.client().ask(&["INFO"]).await?;
                let fields = || info.lines().filter_map(|line| line.split_once(':'));
                figures.extend(fields().filter_map(|(name, value)| {
                    Some((name.to_owned(), value.parse::<f64>().ok()?))
                }));
                let keys = fields().filter_map(|(_, value)| {
                    value
                        .strip_prefix("keys=")?
                        .split(',')
                        .next()?
                        .parse::<u64>()
                        .ok()
                });
                figures.insert("keys".into(), keys.sum::<u64>() as f64);
            }
        }
        if let Some(open) = engine
            .front
            .as_ref()
            .filter(|_| cache.settings.serverless.is_some())
        {
            let usage = open.front.meter().usage();
            figures.extend([
                ("ecpus".into(), usage.ecpus as f64),
                ("throttled".into(), usage.throttled_commands as f64),
            ]);
        }
        let usage = engine.process().usage().await?;
        figures.extend([
            ("cpu".into(), usage.cpu_s),
            ("resident".into(), usage.memory_bytes),
            ("swap".into(), usage.swap_bytes),
        ]);
        Ok(Reading(figures))
    }

    /// The sum of those of these fields that the engine has.
    fn get(&self, fields: &str) -> Option<f64> {
        fields
            .split(' ')
            .filter_map(|field| self.0.get(field).copied())
            .reduce(|a, b| a + b)
    }
}

impl Member {
    /// Reports a minute once it is over. A failure leaves a gap in the metrics, and the member as it is.
    pub(crate) async fn report_metrics(&mut self, cache: &Stored<Cache>, shard: &Shard) {
        let now_s = self.host.recorder.period().0;
        if let Some(at_s) = self
            .measured
            .minute_s
            .replace(now_s)
            .filter(|at_s| *at_s < now_s)
            && let Err(error) = self.measure(cache, shard, at_s).await
        {
            tracing::debug!(member = %self.id.folder(), %error, "a cache's metrics lack a minute");
        }
    }

    fn subjects(&self, Stored { id, record, .. }: &Stored<Cache>, shard: &Shard) -> Vec<Subject> {
        let (all, number) = (Subject::new("AWS/ElastiCache"), self.id.member.0);
        let (cluster, node) = match record.kind {
            _ if record.settings.serverless.is_some() => return vec![all.with("clusterId", id)],
            CacheKind::Memcached => (id.clone(), number),
            CacheKind::LoneNode => (id.clone(), 1),
            CacheKind::ReplicationGroup if record.settings.cluster_mode => {
                (format!("{id}-{:04}-{number:03}", self.id.shard.0), 1)
            }
            CacheKind::ReplicationGroup => (format!("{id}-{number:03}"), 1),
        };
        let cluster = all.with("CacheClusterId", &cluster);
        let mut subjects = vec![cluster.with("CacheNodeId", &format!("{node:04}")), cluster];
        if record.kind == CacheKind::ReplicationGroup {
            let (group, role) = (
                all.with("ReplicationGroupId", id),
                if shard.primary == Some(self.id.member) {
                    "Primary"
                } else {
                    "Replica"
                },
            );
            subjects.extend([group.with("Role", role), group]);
        }
        subjects
    }

    async fn measure(
        &mut self,
        cache: &Stored<Cache>,
        shard: &Shard,
        at_s: u64,
    ) -> Result<(), EngineError> {
        let Some(engine) = &self.engine else {
            return Ok(());
        };
        let (now, host) = (
            Reading::of(engine, &cache.record).await?,
            HostUsage::read().map_err(EngineError::io("measure the host"))?,
        );
        let (since, before) = self
            .measured
            .last
            .take()
            .filter(|(at, _)| *at > engine.since)
            .unwrap_or((engine.process().started(), Reading::default()));
        // A total falls when a user resets the statistics.
        let rise = |fields| {
            Some(now.get(fields)? - before.get(fields).unwrap_or(0.0)).filter(|rise| *rise >= 0.0)
        };
        let busy = |fields, cpus: f64| {
            Some((100.0 * rise(fields)? / since.elapsed().as_secs_f64() / cpus).min(100.0))
        };
        let full = |without: f64| {
            Some(100.0 * (now.get("used_memory")? - without) / now.get("maxmemory")?)
        };
        let evictable = now.get("mem_not_counted_for_evict").and_then(full);
        let size = find_node_type(&cache.record.settings.node_type);
        let free = size.zip(now.get("resident")).map(|(size, used)| {
            (size.maxmemory_bytes as f64 - used).clamp(0.0, host.available_bytes)
        });
        let mut figures = vec![
            (
                "CPUUtilization",
                "Percent",
                size.and_then(|size| busy("cpu", host.cpus.min(size.vcpus.into()))),
            ),
            (
                "EngineCPUUtilization",
                "Percent",
                busy("used_cpu_sys_main_thread used_cpu_user_main_thread", 1.0),
            ),
            ("DatabaseMemoryUsagePercentage", "Percent", full(0.0)),
            (
                "DatabaseMemoryUsageCountedForEvictPercentage",
                "Percent",
                evictable,
            ),
            (
                "DatabaseCapacityUsageCountedForEvictPercentage",
                "Percent",
                evictable,
            ),
            (
                "CacheHitRate",
                "Percent",
                rise("keyspace_hits")
                    .zip(rise("keyspace_hits keyspace_misses"))
                    .map(|(hits, all)| 100.0 * hits / all),
            ),
            ("FreeableMemory", "Bytes", free),
            ("SwapUsage", "Bytes", now.get("swap")),
        ];
        figures.extend(LEVELS.map(|(name, unit, fields)| (name, unit, now.get(fields))));
        figures.extend(RISES.map(|(name, unit, fields)| (name, unit, rise(fields))));
        let subjects = self.subjects(cache, shard);
        self.host.recorder.sample(&subjects, at_s, &figures);
        self.measured.last = Some((Instant::now(), now));
        self.measure_lag(&cache.record, subjects, at_s)
    }

    fn measure_lag(
        &mut self,
        cache: &Cache,
        subjects: Vec<Subject>,
        at_s: u64,
    ) -> Result<(), EngineError> {
        let recorder = self.host.recorder.clone();
        self.measured.lag.try_join_next();
        if let Some(engine) = &self.engine
            && let Some(primary) = engine.role.filter(|_| self.measured.lag.is_empty())
        {
            // A task of its own: a silent primary must not hold up the agent that is to replace it.
            let clients = [
                self.host.reach(cache, primary)?,
                self.host.reach(cache, engine.listen)?,
            ];
            self.measured.lag.spawn(async move {
                match lag_s(clients).await {
                    Ok(lag_s) => recorder.sample(
                        &subjects,
                        at_s,
                        &[("ReplicationLag", "Seconds", Some(lag_s))],
                    ),
                    Err(error) => tracing::debug!(%error, "a replica's lag is unknown"),
                }
            });
        }
        Ok(())
    }
}

/// The time that a replica takes to get what its primary has now, up to a minute.
async fn lag_s([primary, replica]: [RedisClient; 2]) -> Result<f64, EngineError> {
    let (written, began, mut lag_s) = (primary.info().await?.offset, Instant::now(), 0.0);
    while lag_s < 60.0 && replica.info().await?.offset < written {
        tokio::time::sleep(LAG_POLL.max(began.elapsed() / 10)).await;
        lag_s = began.elapsed().as_secs_f64();
    }
    Ok(lag_s)
}
