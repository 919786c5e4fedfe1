//! One node: a voter of the catalog (the first of its zone), controllers, agents, and its DynamoDB partitions.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use quorate_base::UnixMillis;
use quorate_control::{
    Catalog, CatalogReplica, CrossRegionCaller, NodeHealthChecker, NodeLeaseHandle, NodeRecord,
    Txn, follow_directory, has_duplicate, keep_time, serve_clocks, watch_exits,
};
use quorate_dynamodb::host::PartitionHost;
use quorate_installation::config::InstallationConfig;
use quorate_metrics::MetricRecorder;
use quorate_rds::cross_region::CrossRegionPoller;
use quorate_recovery::{ArchiveScrubber, CatalogArchiver, encrypt_old_backups};
use quorate_region::NodeContactInfo;
use quorate_region::transport::{RpcRouter, RpcServer};
use quorate_views::doctor::serve_time;
use quorate_views::metrics::report_disk;
use quorate_volume::SegmentHost;

use crate::address_firewall_wiring::{source_addresses, spawn_network};
use crate::agents::{AgentStartupInputs, NodeAgents, aurora_agent, cache_agent, rds_agent};
use crate::archive_startup_check::{open_archive, report_archive};
use crate::controllers::spawn_controllers;
use crate::disk_rollback::check_disk;
use crate::engines::HostEngineFinder;
use crate::node_keys_and_stores::NodeContext;
use crate::plaintext_migration::encrypt_old_data;
use crate::retired_copy_cleaner::RetiredCopyCleaner;
use crate::shutdown::NodeShutdownTokens;
use crate::store_quarantine::NodeStoreKind;
use crate::store_scrub::StoreScrubber;

/// The key in a node's session for its join token's generation (renewal count), stored as four bytes.
pub(crate) const GENERATION_KEY: &str = "generation";

/// The delay between attempts to reach the catalog at startup.
const RETRY: Duration = Duration::from_millis(100);

/// Runs the node whose identity lies in `folder`, until `stop`. `added` is the folder of the engines that were added here.
pub(crate) async fn run(
    folder: PathBuf,
    added: PathBuf,
    config: InstallationConfig,
    stop: NodeShutdownTokens,
) -> anyhow::Result<()> {
    let own = NodeContext::load(&folder, &config)?;
    let opened = open_archive(&config);
    tokio::select! {
        current = own.await_current_voter(&folder, opened.as_ref().ok()) => current?,
        () = stop.engines.cancelled() => return Ok(()),
    }
    let server = RpcServer::bind(own.info.address, &own.identity).await?;
    let server = server.with_directory(own.caller.directory().clone());
    let mut router = RpcRouter::default();
    let replica = own.open_replica(&folder, &config).await?;
    let catalog = own.catalog(replica.as_ref(), &mut router);
    let lease = NodeLeaseHandle::new(config.lease());
    let buckets = config.bucket_server(&own.identity.map.region)?;
    let opened = opened.map(|it| own.bind_archive(it.with_buckets_at(buckets), catalog.view()));
    let archive = opened.as_ref().ok().cloned();
    let refuses = crate::confinement::refuses_encrypted(&folder, &config);
    let engines = HostEngineFinder::of_node(&folder, &config, added)?;
    let parts = AgentStartupInputs {
        folder: &folder,
        config: &config,
        own: &own,
        catalog: &catalog,
        lease: &lease,
        archive: archive.as_ref(),
        engines: &engines,
        recorder: &MetricRecorder::new(config.scaling_minute_s),
    };
    let rds = rds_agent(&parts)?;
    rds.route(&mut router);
    crate::cross_region_handlers::route(&parts, rds.issuer.clone(), &mut router);
    let segments = own.open_segments(&folder).await?;
    segments.route(&mut router);
    let aurora = aurora_agent(&folder, &config, &rds, &segments, &own, archive.clone());
    let caches = cache_agent(&parts)?;
    caches.route(&mut router);
    let dynamodb = own.open_dynamodb(&folder, &config, &catalog, parts.recorder);
    let dynamodb = dynamodb.await?;
    dynamodb.route(&mut router);
    let agents = NodeAgents::new(rds, aurora, caches, &parts, &mut router)?;
    let (has_time, is_alone) = (CancellationToken::new(), CancellationToken::new());
    let mut tasks = spawn_upkeep(&parts, replica.as_ref(), &has_time, &mut router);
    tasks.spawn(keep_session(&parts, &is_alone));
    spawn_network(&parts, (&is_alone, &stop.all), &mut router, &mut tasks)?;
    let scrubs = StoreScrubber::route(&folder, segments.clone(), &mut router);

    let old_data = encrypt_old_data(folder.clone(), segments.clone(), lease.clone());
    tasks.spawn(old_data);
    tasks.spawn(server.serve(router));

    tracing::info!(node = %own.info.id, address = %own.info.address, voter = own.info.voter, "node runs");
    tasks.spawn(crate::fis::follow_outages(&parts, stop.engines.clone()));
    tasks.spawn(report_archive(opened, lease.clone()));
    tasks.spawn(after(&has_time, dynamodb.clone().run(stop.all.clone())));
    if let Some(replica) = &replica {
        let on_end = agents.on_end(PartitionHost::on_end(&dynamodb));
        tasks.spawn(watch_exits(replica.clone(), own.caller.clone(), on_end));
        tasks.spawn(after(&has_time, decide(&parts, replica, &dynamodb, &stop)));
    }
    agents.spawn_upkeep(&mut tasks, engines);
    let work = async {
        let joined = async {
            join_region(replica.as_ref(), &own, &config, &is_alone).await?;
            after(&has_time, register(&catalog, &own, &config, refuses)).await;
            anyhow::Ok(check_disk(&folder, &own, &config, &catalog, &lease).await)
        };
        if let Some(stamper) = stop.engines.run_until_cancelled(joined).await.transpose()? {
            agents.run(stamper, &stop.engines).await?;
        }
        stop.all.cancelled().await;
        anyhow::Ok(())
    };
    let work = work_until_damage(work, scrubs.watch(&own, &lease, &config), &stop);
    // Watch the node's logs during startup too: a full disk can stop one while the node still waits for the catalog.
    let (store, why) = tokio::select! {
        done = work => { shut_down(tasks, replica.as_ref(), &own).await; return done; }
        stopped = stopped_log(replica.as_ref(), &segments, &dynamodb) => stopped,
    };
    // The node's lease expires during shutdown. Engines end with this process at the latest, because their supervisors (guards)
    // kill them.
    tasks.abort_all();
    store.find_cause(&folder).await.context(why.clone())?;
    bail!("this node's {why}")
}

async fn shut_down(
    mut tasks: JoinSet<()>,
    replica: Option<&Arc<CatalogReplica>>,
    own: &NodeContext,
) {
    tracing::info!(node = %own.info.id, "node stops");
    tasks.shutdown().await;
    if let Some(replica) = replica {
        replica.shutdown().await;
    }
}

/// Does the node's work. If a scrub finds damage, stops it cleanly and fails, so that the node is started again.
async fn work_until_damage(
    work: impl Future<Output = anyhow::Result<()>>,
    damage: impl Future<Output = std::io::Result<String>>,
    stop: &NodeShutdownTokens,
) -> anyhow::Result<()> {
    let mut work = std::pin::pin!(work);
    let why = tokio::select! {
        done = &mut work => return done,
        damage = damage => damage?,
    };
    stop.everything();
    work.await?;
    bail!("this node restarts to refill a damaged copy: {why}")
}

/// Spawns the node's maintenance tasks: clock checks, reports, and the catalog's backup.
fn spawn_upkeep(
    parts: &AgentStartupInputs<'_>,
    replica: Option<&Arc<CatalogReplica>>,
    has_time: &CancellationToken,
    router: &mut RpcRouter,
) -> JoinSet<()> {
    let AgentStartupInputs {
        folder,
        own,
        catalog,
        lease,
        ..
    } = *parts;
    quorate_control::serve_exit_watch(router);
    serve_time(router);
    serve_clocks(router);
    quorate_region::api_certificate::route(own.identity.clone(), router);

    let mut tasks = JoinSet::new();
    let id = own.info.id.clone();
    let voters = own.voters.clone();
    let caller = own.caller.clone();
    tasks.spawn(follow_directory(
        catalog.view().clone(),
        caller.directory().clone(),
    ));
    let peers = voters
        .iter()
        .filter(|voter| voter.node != id)
        .cloned()
        .collect();
    let health = NodeHealthChecker::new(folder, own.info.address, parts.config.lease(), router);
    tasks.spawn(health.run(peers, caller.clone(), lease.clone(), replica.cloned()));
    tasks.spawn(keep_time(
        id,
        voters,
        caller,
        lease.clone(),
        has_time.clone(),
    ));
    tasks.spawn(report_disk(folder.to_owned(), lease.clone()));
    let retired = RetiredCopyCleaner {
        folder: folder.to_owned(),
        own: own.clone(),
        owner: own.owner(parts.config),
        catalog: catalog.clone(),
        lease: lease.clone(),
    };
    tasks.spawn(after(has_time, retired.run()));
    if let Some(upkeep) = crate::monitoring_wiring::of_node(parts, router, &mut tasks) {
        tasks.spawn(after(has_time, upkeep));
    }
    if let Some(archive) = parts.archive {
        let archiver = CatalogArchiver::new(
            folder,
            &own.identity,
            catalog.clone(),
            replica.cloned(),
            archive.clone(),
        );
        archiver.route(router);
        tasks.spawn(after(has_time, archiver.run(lease.clone())));
        let scrub = ArchiveScrubber {
            archive: archive.clone(),
            catalog: catalog.clone(),
            region: own.identity.map.region.clone(),
            account: parts.config.account_id.clone(),
        };
        scrub.route(router);
        if let Some(voter) = replica.cloned() {
            tasks.spawn(encrypt_old_backups(
                archive.clone(),
                voter.clone(),
                lease.clone(),
            ));
            tasks.spawn(scrub.run(voter, lease.clone(), parts.config.scrub_every_ms));
        }
    }
    tasks
}

/// Delays work until a check at the node's start has passed, as that of its clock against the other nodes'.
fn after<F: Future<Output = ()>>(
    passed: &CancellationToken,
    work: F,
) -> impl Future<Output = ()> + use<F> {
    let passed = passed.clone();
    async move {
        passed.cancelled().await;
        work.await;
    }
}

/// Runs the controllers until the region stops. Engines then stop on all nodes, which must not trigger failovers.
fn decide(
    parts: &AgentStartupInputs<'_>,
    replica: &Arc<CatalogReplica>,
    tables: &Arc<PartitionHost>,
    stop: &NodeShutdownTokens,
) -> impl Future<Output = ()> + use<> {
    let replica = replica.clone();
    let tables = tables.clone();
    let stop = stop.clone();
    let config = parts.config.clone();
    let archive = parts.archive.cloned();
    let owner = parts.own.owner(&config);
    let envoy = CrossRegionPoller {
        catalog: parts.catalog.clone(),
        links: CrossRegionCaller::new(parts.catalog.view().clone()),
        archive: archive.clone(),
        owner: owner.clone(),
        scratch: parts.folder.join("arriving"),
        endpoint_address: config.endpoint_address,
        move_cluster_manifest: quorate_aurora::agent::move_manifest,
    };
    async move {
        let mut controllers = spawn_controllers(&replica, &tables, &config, owner, archive);
        controllers.spawn(envoy.run(replica));
        stop.region_stops().await;
        controllers.shutdown().await;
    }
}

/// Renews the node's session for as long as it is polled, once no other process is found to do so.
fn keep_session(
    parts: &AgentStartupInputs<'_>,
    is_alone: &CancellationToken,
) -> impl Future<Output = ()> + use<> {
    let (own, lease, view) = (parts.own, parts.lease.clone(), parts.catalog.view().clone());
    let generation = own.identity.generation.to_be_bytes().to_vec();
    lease.observe(GENERATION_KEY, Some(generation));
    let (id, voters, caller) = (own.info.id.clone(), own.voters.clone(), own.caller.clone());
    after(is_alone, async move {
        lease.keep(id, voters, caller, view).await
    })
}

/// Waits until one of the node's logs stops accepting writes, and returns which and why.
async fn stopped_log(
    replica: Option<&Arc<CatalogReplica>>,
    segments: &SegmentHost,
    dynamodb: &PartitionHost,
) -> (NodeStoreKind, String) {
    let (store, log, why) = tokio::select! {
        why = broken(replica) => (NodeStoreKind::Catalog, "copy of the catalog", why.to_string()),
        why = segments.stopped() => (NodeStoreKind::Segments, "log of segments", why.to_string()),
        why = dynamodb.stopped() => (NodeStoreKind::Tables, "log of DynamoDB partitions", why.to_string()),
    };
    (store, format!("{log} has stopped and the node ends: {why}"))
}

/// Waits until this node's catalog replica stops by itself, as after a failed fsync, and returns the reason. Never returns on a
/// node without a catalog replica.
async fn broken(replica: Option<&Arc<CatalogReplica>>) -> String {
    match replica {
        Some(replica) => replica.stopped().await,
        None => std::future::pending().await,
    }
}

/// Joins the catalog's Raft group if this node votes. Fails if another process runs as this node, and sets `is_alone` if none does.
async fn join_region(
    replica: Option<&Arc<CatalogReplica>>,
    own: &NodeContext,
    config: &InstallationConfig,
    is_alone: &CancellationToken,
) -> anyhow::Result<()> {
    let form = async {
        match replica {
            Some(replica) => Ok(replica.form().await?),
            None => Ok(()),
        }
    };
    let refuse_twin = async {
        let NodeContactInfo { id, address, .. } = &own.info;
        if has_duplicate(id, own.voters.clone(), own.caller.clone(), config.lease()).await {
            bail!(
                "another host runs as node {id}, at {address}. This one is a copy of it, and is refused: empty its data folder, and \
                 join with `quorate region add`"
            );
        }
        is_alone.cancel();
        Ok(())
    };
    tokio::try_join!(form, refuse_twin).map(drop)
}

/// Registers this node in the catalog, retrying until it succeeds.
async fn register(
    catalog: &Catalog,
    own: &NodeContext,
    config: &InstallationConfig,
    refuses_encrypted: bool,
) {
    let info = &own.info;
    let sources = source_addresses(own.identity.map.nodes.iter().map(|node| node.address));
    let record = NodeRecord {
        reads_sealed: true,
        separates_replication: true,
        refuses_encrypted,
        volume_format: quorate_volume::VOLUME_FORMAT,
        address: info.address,
        voter: info.voter,
        started_at: UnixMillis::now(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let txn = Txn::new().put(info.id.as_str(), &record);
    let txn = txn.put(info.id.as_str(), &config.node_settings(sources));
    while let Err(e) = catalog.commit(txn.clone()).await {
        tracing::debug!(error = %e, "the node is not registered yet");
        tokio::time::sleep(RETRY).await;
    }
}
