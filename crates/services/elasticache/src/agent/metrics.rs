//! The metrics of `AWS/ElastiCache`, which each member measures once a minute.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use quorate_control::StoredRecord;
use quorate_engines::redis::RedisClient;
use quorate_engines::{EngineError, HostCapacity};
use quorate_metrics::{MetricRecorder, MetricSubject};

use crate::agent::engine::{CacheServerProcess, RunningEngine};
use crate::agent::member_state::LocalMember;
use crate::agent::user_traffic_counts::{
    COMMAND_METRICS, InternalConnectionCounter, command_totals,
};
use crate::model::{Cache, CacheApiResourceKind, Shard};
use crate::offerings::find_node_type;

/// Gauges read directly from an engine's statistics: name, unit, and the field names in Redis and Memcached.
const LEVELS: [(&str, &str, &[&str]); 6] = [
    ("SaveInProgress", "Count", &["rdb_bgsave_in_progress"]),
    ("CurrConnections", "Count", &["user_connections"]),
    ("CurrItems", "Count", &["keys", "curr_items"]),
    ("BytesUsedForCache", "Bytes", &["used_memory"]),
    ("BytesUsedForCacheItems", "Bytes", &["bytes"]),
    (
        "MemoryFragmentationRatio",
        "None",
        &["mem_fragmentation_ratio"],
    ),
];
/// Metrics that are the increase of one of the engine's counters.
const RISES: [(&str, &str, &[&str]); 12] = [
    (
        "ReplicationBytes",
        "Bytes",
        &["total_net_repl_output_bytes"],
    ),
    ("ElastiCacheProcessingUnits", "Count", &["ecpus"]),
    ("ThrottledCmds", "Count", &["throttled"]),
    ("Evictions", "Count", &["evicted_keys", "evictions"]),
    ("Reclaimed", "Count", &["expired_keys", "reclaimed"]),
    ("CacheHits", "Count", &["keyspace_hits"]),
    ("CacheMisses", "Count", &["keyspace_misses"]),
    ("GetHits", "Count", &["get_hits"]),
    ("GetMisses", "Count", &["get_misses"]),
    (
        "NewConnections",
        "Count",
        &[
            "total_connections_received",
            "total_connections",
            "minus_own_connections",
        ],
    ),
    (
        "NetworkBytesIn",
        "Bytes",
        &["total_net_input_bytes", "bytes_read"],
    ),
    (
        "NetworkBytesOut",
        "Bytes",
        &["total_net_output_bytes", "bytes_written"],
    ),
];
const LAG_POLL: Duration = Duration::from_millis(10);

/// A snapshot of an engine's statistics.
#[derive(Default)]
struct EngineStatsSample(BTreeMap<String, f64>);

/// The state that a cache node keeps between its once-a-minute metric measurements.
#[derive(Default)]
pub(crate) struct MetricsSamplerState {
    /// The start of the minute that is to be reported next.
    minute_s: Option<u64>,
    last: Option<(Instant, EngineStatsSample)>,
    lag: JoinSet<()>,
    own: InternalConnectionCounter,
    /// The connections to the primary and to this replica for measuring replication lag. They are reused, or the `NewConnections`
    /// metric would count them.
    lag_clients: Option<([SocketAddr; 2], Arc<[RedisClient; 2]>)>,
}

impl EngineStatsSample {
    async fn of(
        engine: &RunningEngine,
        cache: &Cache,
        own: &mut InternalConnectionCounter,
    ) -> Result<EngineStatsSample, EngineError> {
        let mut figures = BTreeMap::new();
        match &engine.server {
            CacheServerProcess::Memcached(server) => {
                let stats = server.stats().await?;
                figures.extend(stats.get("curr_connections").map(|all| {
                    (
                        String::from("user_connections"),
                        all.saturating_sub(1) as f64,
                    )
                }));
                figures.extend(stats.into_iter().map(|(name, value)| (name, value as f64)));
                own.total = server.polls();
            }
            CacheServerProcess::Redis(server) => {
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
                let clients: String = server.client().ask(&["CLIENT", "LIST"]).await?;
                figures.insert("user_connections".into(), own.count(&clients) as f64);
                figures.extend(command_totals(server.client()).await?);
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
            ("minus_own_connections".into(), -(own.total as f64)),
            ("cpu".into(), usage.cpu_s),
            ("resident".into(), usage.memory_bytes),
            ("swap".into(), usage.swap_bytes),
        ]);
        Ok(EngineStatsSample(figures))
    }

    fn figures(
        &self,
        before: &EngineStatsSample,
        seconds: f64,
        cache: &Cache,
        host: &HostCapacity,
    ) -> Vec<(&'static str, &'static str, Option<f64>)> {
        let rise = |fields| self.rise(before, fields);
        let busy = |fields, cpus: f64| Some((100.0 * rise(fields)? / seconds / cpus).min(100.0));
        let full = |without: f64| {
            Some(100.0 * (self.get("used_memory")? - without) / self.get("maxmemory")?)
        };
        let evictable = self.get("mem_not_counted_for_evict").and_then(full);
        let size = find_node_type(&cache.settings.node_type);
        let free = size.zip(self.get("resident")).map(|(size, used)| {
            (size.maxmemory_bytes as f64 - used).clamp(0.0, host.available_bytes)
        });
        let mut figures = vec![
            (
                "CPUUtilization",
                "Percent",
                size.and_then(|size| busy(&["cpu"], host.cpus.min(size.vcpus.into()))),
            ),
            (
                "EngineCPUUtilization",
                "Percent",
                busy(
                    &["used_cpu_sys_main_thread", "used_cpu_user_main_thread"],
                    1.0,
                ),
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
                rise(&["keyspace_hits"])
                    .zip(rise(&["keyspace_hits", "keyspace_misses"]))
                    .map(|(hits, all)| 100.0 * hits / all),
            ),
            ("FreeableMemory", "Bytes", free),
            ("SwapUsage", "Bytes", self.get("swap")),
        ];
        figures.extend(LEVELS.map(|(name, unit, fields)| (name, unit, self.sum(fields))));
        figures.extend(RISES.map(|(name, unit, fields)| (name, unit, rise(fields))));
        figures
    }

    /// The increase of these counters since `before`. None after a user has reset the statistics.
    fn rise(&self, before: &EngineStatsSample, fields: &[&str]) -> Option<f64> {
        Some(self.sum(fields)? - before.sum(fields).unwrap_or(0.0)).filter(|rise| *rise >= 0.0)
    }

    /// Records the metrics for each kind of command. As at AWS, a kind of command has no metrics until its first use.
    fn record_commands(
        &self,
        before: &EngineStatsSample,
        recorder: &MetricRecorder,
        subjects: &[MetricSubject],
        at_s: u64,
    ) {
        for (name, _) in COMMAND_METRICS
            .into_iter()
            .filter(|(name, _)| self.get(name) > Some(0.0))
        {
            let latency = format!("{name}Latency");
            let calls = self.rise(before, &[name]);
            let each_us = self
                .rise(before, &[&latency])
                .zip(calls)
                .map(|(us, calls)| us / calls);
            recorder.sample(
                subjects,
                at_s,
                &[(name, "Count", calls), (&latency, "Microseconds", each_us)],
            );
        }
    }

    fn get(&self, field: &str) -> Option<f64> {
        self.0.get(field).copied()
    }

    /// Sums the cache server's statistics with these names, skipping those that it lacks. None if it has none of them.
    fn sum(&self, fields: &[&str]) -> Option<f64> {
        fields
            .iter()
            .filter_map(|field| self.get(field))
            .reduce(|a, b| a + b)
    }
}

impl LocalMember {
    /// Reports the cache node's CloudWatch metrics after each full minute. A failure only leaves a gap in the metrics.
    pub(crate) async fn report_metrics(&mut self, cache: &StoredRecord<Cache>, shard: &Shard) {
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

    fn subjects(
        &self,
        StoredRecord { id, record, .. }: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Vec<MetricSubject> {
        let all = MetricSubject::new("AWS/ElastiCache");
        let number = self.id.member.0;
        let (cluster, node) = match record.kind {
            _ if record.settings.serverless.is_some() => return vec![all.with("clusterId", id)],
            CacheApiResourceKind::Memcached => (id.clone(), number),
            CacheApiResourceKind::LoneNode => (id.clone(), 1),
            CacheApiResourceKind::ReplicationGroup if record.settings.cluster_mode => {
                (format!("{id}-{:04}-{number:03}", self.id.shard.0), 1)
            }
            CacheApiResourceKind::ReplicationGroup => (format!("{id}-{number:03}"), 1),
        };
        let cluster = all.with("CacheClusterId", &cluster);
        let mut subjects = vec![cluster.with("CacheNodeId", &format!("{node:04}")), cluster];
        if record.kind == CacheApiResourceKind::ReplicationGroup {
            let group = all.with("ReplicationGroupId", id);
            let role = if shard.primary == Some(self.id.member) {
                "Primary"
            } else {
                "Replica"
            };
            subjects.extend([group.with("Role", role), group]);
        }
        subjects
    }

    async fn measure(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        at_s: u64,
    ) -> Result<(), EngineError> {
        let Some(engine) = &self.engine else {
            return Ok(());
        };
        if self
            .measured
            .last
            .as_ref()
            .is_none_or(|(at, _)| *at <= engine.since)
        {
            self.measured.own = InternalConnectionCounter::default();
            self.measured.lag_clients = None;
        }
        let now = EngineStatsSample::of(engine, &cache.record, &mut self.measured.own).await?;
        let host = HostCapacity::read().map_err(EngineError::io("measure the host"))?;
        let (since, before) = self
            .measured
            .last
            .take()
            .filter(|(at, _)| *at > engine.since)
            .unwrap_or((engine.process().started(), EngineStatsSample::default()));
        let figures = now.figures(&before, since.elapsed().as_secs_f64(), &cache.record, &host);
        let subjects = self.subjects(cache, shard);
        self.host.recorder.sample(&subjects, at_s, &figures);
        now.record_commands(&before, &self.host.recorder, &subjects, at_s);
        self.measured.last = Some((Instant::now(), now));
        self.measure_lag(&cache.record, subjects, at_s)
    }

    fn measure_lag(
        &mut self,
        cache: &Cache,
        subjects: Vec<MetricSubject>,
        at_s: u64,
    ) -> Result<(), EngineError> {
        let recorder = self.host.recorder.clone();
        self.measured.lag.try_join_next();
        if let Some(engine) = &self.engine
            && let Some(primary) = engine.role.filter(|_| self.measured.lag.is_empty())
        {
            let ends = [primary, engine.listen];
            let clients = match self.measured.lag_clients.take() {
                Some((kept, clients)) if kept == ends => clients,
                _ => Arc::new([
                    self.host.peer_client(cache, primary)?,
                    self.host.peer_client(cache, engine.listen)?,
                ]),
            };
            self.measured.lag_clients = Some((ends, clients.clone()));
            // Measure the lag in a separate task: a silent primary must not hold up the agent that is to replace it.
            self.measured.lag.spawn(async move {
                match lag_s(&clients).await {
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
async fn lag_s([primary, replica]: &[RedisClient; 2]) -> Result<f64, EngineError> {
    let written = primary.info().await?.offset;
    let began = Instant::now();
    let mut lag_s = 0.0;
    while lag_s < 60.0 && replica.info().await?.offset < written {
        tokio::time::sleep(LAG_POLL.max(began.elapsed() / 10)).await;
        lag_s = began.elapsed().as_secs_f64();
    }
    Ok(lag_s)
}
