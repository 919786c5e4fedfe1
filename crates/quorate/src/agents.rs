//! Builds one node's agents, the loops that run its RDS, Aurora and cache engines.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use quorate_elasticache::agent::CacheLogReader;
use quorate_region::transport::RpcRouter;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use quorate_archive::Archive;
use quorate_control::{Catalog, DiskRollbackDetector, NodeLeaseHandle, NodeProcessExitCallback};
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;
use quorate_metrics::MetricRecorder;
use quorate_region::EngineCertificateIssuer;
use quorate_volume::SegmentHost;

use crate::disk_rollback::needs_stamps;
use crate::engines::{HostEngineFinder, follow_engines};
use crate::node_keys_and_stores::NodeContext;
use crate::thread_pools::OwnedTokioRuntime;

/// Instances and caches are large, so they are scrubbed less often than a node's own stores: by default every sixth day.
const SCRUB_PERIODS_OF_ENGINES: u32 = 6;

/// The parts from which the agents of one node are built.
pub(crate) struct AgentStartupInputs<'a> {
    pub(crate) folder: &'a Path,
    pub(crate) config: &'a InstallationConfig,
    pub(crate) own: &'a NodeContext,
    pub(crate) catalog: &'a Catalog,
    pub(crate) lease: &'a NodeLeaseHandle,
    pub(crate) archive: Option<&'a Archive>,
    pub(crate) engines: &'a HostEngineFinder,
    pub(crate) recorder: &'a MetricRecorder,
}

/// A node's RDS, Aurora and cache agents, with the thread pools that they run on.
pub(crate) struct NodeAgents {
    rds: Arc<quorate_rds_agent::NodeAgentContext>,
    aurora: Arc<quorate_aurora::agent::AuroraAgentContext>,
    caches: Arc<quorate_elasticache::agent::SharedAgentContext>,
    insights: quorate_insights::InsightsRegionDependencies,
    threads: OwnedTokioRuntime,
    /// A separate thread pool for cluster members, whose file I/O on volumes may block indefinitely.
    member_threads: OwnedTokioRuntime,
}

impl NodeAgents {
    pub(crate) fn new(
        rds: Arc<quorate_rds_agent::NodeAgentContext>,
        aurora: Arc<quorate_aurora::agent::AuroraAgentContext>,
        caches: Arc<quorate_elasticache::agent::SharedAgentContext>,
        parts: &AgentStartupInputs<'_>,
        router: &mut RpcRouter,
    ) -> std::io::Result<NodeAgents> {
        quorate_insights::route_sessions(&rds, router);
        crate::log_export_wiring::route(rds.clone(), CacheLogReader::new(caches.clone()), router);
        Ok(NodeAgents {
            insights: crate::monitoring_wiring::insights_on_node(parts),
            rds,
            aurora,
            caches,
            threads: OwnedTokioRuntime::start("agents")?,
            member_threads: OwnedTokioRuntime::start("members")?,
        })
    }

    /// Spawns the agents' maintenance tasks, which also run before the engines start and after they stop.
    pub(crate) fn spawn_upkeep(&self, tasks: &mut JoinSet<()>, engines: HostEngineFinder) {
        tasks.spawn(quorate_aurora::agent::run_segments(self.aurora.clone()));
        tasks.spawn(self.rds.clone().answer_logins());
        tasks.spawn(self.threads.run(quorate_insights::sample_sessions(
            self.rds.clone(),
            self.insights.clone(),
        )));
        tasks.spawn(
            self.threads
                .run(quorate_rds_agent::report_metrics(self.rds.clone())),
        );
        tasks.spawn(follow_engines(
            engines,
            self.rds.clone(),
            self.caches.clone(),
        ));
    }

    /// Returns a callback for the exit of another node's process. It alerts this node's agents, and then calls `next`.
    pub(crate) fn on_end(&self, next: NodeProcessExitCallback) -> NodeProcessExitCallback {
        let polling = self.rds.lease.polling().clone();
        Arc::new(move |node| {
            polling.alert(node);
            next(node);
        })
    }

    /// Runs the agents, which start and supervise the node's engines, until `stop`.
    pub(crate) async fn run(
        &self,
        stamper: DiskRollbackDetector,
        stop: &CancellationToken,
    ) -> anyhow::Result<()> {
        self.caches.set_disk_timeline(stamper.timeline());
        let stamps = stamper.run(|| needs_stamps(self.rds.catalog.view(), &self.rds.config.node));
        let instances = quorate_rds_agent::run_agent(self.rds.clone(), stop.clone());
        let members = quorate_aurora::agent::run_agent(self.aurora.clone(), stop.clone());
        let caches = quorate_elasticache::agent::run_agent(self.caches.clone(), stop.clone());
        let agents = async {
            tokio::join!(
                self.threads.run(instances),
                self.member_threads.run(members),
                self.threads.run(caches)
            )
        };
        tokio::select! {
            _ = agents => Ok(()),
            Some(()) = stop.run_until_cancelled(stamps) => bail!(
                "the catalog knows a later state of this node's disk: its machine was rolled back while it ran, or another host runs \
                 as {}. Start it again, and its copies are refilled",
                self.rds.config.node
            ),
        }
    }
}

/// Prepares the node's control group, and notes the outcome for `quorate doctor`, which runs in another group.
fn enable_limits(folder: &Path) {
    let why = quorate_engines::enable_limits()
        .err()
        .map(|why| why.to_string());
    if let Some(why) = &why {
        tracing::info!(%why, "engines run without CPU and memory limits");
    }
    if let Err(error) = std::fs::write(DataFolder::limits_note(folder), why.unwrap_or_default()) {
        tracing::warn!(%error, "the doctor will not know whether limits apply");
    }
}

/// Builds the RDS agent. The engines that it discovers also serve clusters.
pub(crate) fn rds_agent(
    parts: &AgentStartupInputs<'_>,
) -> anyhow::Result<Arc<quorate_rds_agent::NodeAgentContext>> {
    let config = parts.config;
    let own = parts.own;
    let engines = parts.engines;
    enable_limits(parts.folder);
    let agent = quorate_rds_agent::AgentConfig {
        node: own.info.id.clone(),
        owner: own.owner(config),
        engine_ip: own.info.address.ip(),
        endpoint_names: config.certificate_names(&own.info.id.zone().region()),
        folder: parts.folder.join("members"),
        clusters: parts.folder.join("clusters"),
        standby_loss: config.standby_loss(),
        storage_gib_bytes: config.storage_gib_bytes,
        scrub_every: Duration::from_millis(config.scrub_every_ms) * SCRUB_PERIODS_OF_ENGINES,
    };
    let logins = quorate_rds_agent::IamTokenVerifier::open(
        &engines.account,
        config.endpoint_address,
        config.further_names(),
        login_check(parts),
    )?;
    let host = quorate_rds_agent::NodeAgentContext::new(
        agent,
        parts.catalog.clone(),
        parts.lease.clone(),
        issuer(own)?,
        engines.account.clone(),
        engines.databases(&engines.known)?,
        Arc::new(own.caller.separate()),
    );
    let host = host
        .with_archive(parts.archive.cloned())
        .with_recorder(parts.recorder.clone())
        .with_logins(logins);
    Ok(Arc::new(host))
}

/// Builds the Aurora agent, which stores volume segments, mounts volumes and runs engines on them.
pub(crate) fn aurora_agent(
    folder: &Path,
    config: &InstallationConfig,
    rds: &Arc<quorate_rds_agent::NodeAgentContext>,
    segments: &Arc<SegmentHost>,
    own: &NodeContext,
    archive: Option<Archive>,
) -> Arc<quorate_aurora::agent::AuroraAgentContext> {
    let agent = quorate_aurora::agent::AuroraAgentConfig {
        folder: folder.join("clusters"),
        transfers: folder.join("cluster-transfers"),
        backup_every: Duration::from_millis(config.aurora_backup_every_ms),
        trial_bytes_max: config.aurora_trial_bytes,
        identity: folder.join("identity"),
        cache_bytes: config.aurora_cache_bytes,
        overlay_bytes_max: config.aurora_overlay_bytes,
        drain_time: Duration::from_millis(config.aurora_drain_ms),
    };
    let rds = rds.clone();
    let segments = segments.clone();
    let caller = own.caller.clone();
    let host =
        quorate_aurora::agent::AuroraAgentContext::new(agent, rds, segments, caller, archive);
    Arc::new(host)
}

/// Builds the ElastiCache agent. It runs Redis, Valkey and Memcached, and on the first node of a zone also Redis Sentinel.
pub(crate) fn cache_agent(
    parts: &AgentStartupInputs<'_>,
) -> anyhow::Result<Arc<quorate_elasticache::agent::SharedAgentContext>> {
    let config = parts.config;
    let own = parts.own;
    let engines = parts.engines;
    let agent = quorate_elasticache::agent::AgentConfig {
        node: own.info.id.clone(),
        engine_ip: own.info.address.ip(),
        endpoint_address: config.endpoint_address,
        endpoint_names: config.certificate_names(&own.info.id.zone().region()),
        folder: parts.folder.join("caches"),
        sentinels: own.info.voter,
        scrub_every: Duration::from_millis(config.scrub_every_ms) * SCRUB_PERIODS_OF_ENGINES,
    };
    let host = quorate_elasticache::agent::SharedAgentContext::new(
        agent,
        parts.catalog.clone(),
        parts.lease.clone(),
        issuer(own)?,
        engines.account.clone(),
        engines.caches(&engines.known)?,
    );
    let host = host
        .with_recorder(parts.recorder.clone())
        .with_caller(Arc::new(own.caller.separate()))
        .with_access_keys(login_check(parts));
    Ok(Arc::new(host.with_archive(parts.archive.cloned())))
}

/// Verifies IAM login tokens and their keys' permissions, against the node's local catalog view.
fn login_check(
    parts: &AgentStartupInputs<'_>,
) -> quorate_wire::sigv4::login_token::LoginTokenChecker {
    let region = parts.own.info.id.zone().region();
    crate::authorization_wiring::gate(vec![(region, parts.catalog.clone())], parts.config)
        .login_check()
}

fn issuer(own: &NodeContext) -> anyhow::Result<EngineCertificateIssuer> {
    own.identity
        .engine_issuer()
        .context("a node's identity signs its engines' certificates")
}
