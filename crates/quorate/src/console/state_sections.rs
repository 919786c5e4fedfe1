//! The sections of the state that the console streams to browsers. Each is refreshed by its own loop, since a dead or paused node
//! stalls some of them.

use std::net::IpAddr;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use quorate_base::UnixMillis;
use quorate_console::LiveState;
use quorate_control::{CatalogError, RegionLink, View};
use quorate_installation::control_socket_client::{ControlSocketCommand, ask_control};
use quorate_installation::delivery_targets::DeliveryTargetNames;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_views::status::region_status;

/// The key prefix of the sections of the console's state that this module refreshes.
const LIVE: &str = "live/";
const POLL_EVERY: Duration = Duration::from_millis(100);
/// The minimum interval between refreshes when the catalog changes constantly.
const REST: Duration = Duration::from_millis(20);
/// The timeout after which a region is shown as not responding. It is longer than an election.
const SILENCE_MAX: Duration = Duration::from_secs(5);
const EVENTS_MAX: usize = 200;

/// A guard that removes the live sections from the console's state when refreshing stops.
struct ConsoleSectionsCleanupGuard<'a>(&'a LiveState);

impl Drop for ConsoleSectionsCleanupGuard<'_> {
    fn drop(&mut self) {
        self.0.forget(LIVE);
    }
}

/// Refreshes the console's live state until the future is dropped.
pub(super) async fn keep_fresh(
    layout: &DataFolder,
    regions: &[GatewayInternalRpcClients],
    endpoint_address: IpAddr,
    receivers: &DeliveryTargetNames,
    board: &LiveState,
) {
    let _fresh = ConsoleSectionsCleanupGuard(board);
    let names: Vec<_> = regions
        .iter()
        .map(GatewayInternalRpcClients::name)
        .collect();
    let authorities = regions
        .iter()
        .map(|region| (region.name().as_str(), region.identity.root_pem()));
    let node_types = quorate_elasticache::offerings::node_types();
    board.show(
        &format!("{LIVE}regions"),
        &json!({
            "names": names,
            "data_folder": layout.root().to_string_lossy(),
            "endpoint_address": endpoint_address,
            "authorities": Value::from_iter(authorities),
            "cache_node_types": Value::from_iter(node_types.iter().map(|one| one.name)),
        }),
    );
    let mut loops = JoinSet::new();
    loops.spawn(processes(layout.clone(), board.clone()));
    for region in regions {
        loops.spawn(status(region.clone(), receivers.clone(), board.clone()));
        loops.spawn(tables(region.clone(), board.clone()));
        loops.spawn(records(region.clone(), board.clone()));
    }
    loops.join_all().await;
}

/// Publishes to the console which nodes are running, paused or down. Only `quorate up` knows that; a standalone gateway publishes
/// null.
async fn processes(layout: DataFolder, board: LiveState) {
    loop {
        let rows = ask_control(&layout, &ControlSocketCommand::States).await;
        board.show(&format!("{LIVE}processes"), &rows.ok());
        tokio::time::sleep(POLL_EVERY).await;
    }
}

async fn status(
    region: GatewayInternalRpcClients,
    receivers: DeliveryTargetNames,
    board: LiveState,
) {
    let key = format!("{LIVE}status/{}", region.name());
    let mut changes = region.remote.catalog().view().subscribe();
    loop {
        changes.mark_unchanged();
        let call = region_status(region.name(), &region.remote, None);
        let reported = match tokio::time::timeout(SILENCE_MAX, call).await {
            Ok(Ok(mut status)) => {
                status.mark_undelivered(&receivers);
                // Clear `silent_ms`: it changes on every poll, which would resend the whole status to browsers.
                status
                    .nodes
                    .iter_mut()
                    .for_each(|node| node.silent_ms = None);
                json!({"outlines": status.outlines, "volumes": status.volumes, "status": status})
            }
            Ok(Err(error)) => json!({"trouble": format!("{error:#}")}),
            Err(_) => json!({"trouble": "the catalog has no leader"}),
        };
        board.show(&key, &reported);
        tokio::time::sleep(REST).await;
        tokio::select! {
            Ok(()) = changes.changed() => {}
            () = tokio::time::sleep(POLL_EVERY) => {}
        }
    }
}

async fn tables(region: GatewayInternalRpcClients, board: LiveState) {
    let key = format!("{LIVE}tables/{}", region.name());
    let surveyor = region.partition_status_client();
    loop {
        match surveyor.survey().await {
            Ok(tables) => board.show(&key, &tables),
            // Only log this: the region's status already shows that its catalog does not answer.
            Err(error) => tracing::debug!(%error, "the console keeps the tables that it has"),
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// Publishes a region's events and inter-region links to the console, from the gateway's catalog view.
async fn records(region: GatewayInternalRpcClients, board: LiveState) {
    let view = region.remote.catalog().view().clone();
    let mut changes = view.subscribe();
    loop {
        for (part, read) in [("events", events(&view)), ("links", links(&view))] {
            match read {
                Ok(value) => board.show(&format!("{LIVE}{part}/{}", region.name()), &value),
                Err(error) => tracing::warn!(%error, "the console cannot read the {part}"),
            }
        }
        tokio::time::sleep(POLL_EVERY).await;
        if changes.changed().await.is_err() {
            return;
        }
    }
}

#[derive(Serialize)]
struct ConsoleEvent {
    at: UnixMillis,
    source: String,
    message: String,
}

/// The newest events of all services, newest first.
fn events(view: &View) -> Result<Value, CatalogError> {
    let event = |at, source, message| ConsoleEvent {
        at,
        source,
        message,
    };
    let databases = view.list::<quorate_rds::model::Event>()?.into_iter();
    let caches = view
        .list::<quorate_elasticache::model::Event>()?
        .into_iter();
    let mut all: Vec<ConsoleEvent> = databases
        .map(|e| event(e.record.at, e.record.source_id, e.record.message))
        .chain(caches.map(|e| event(e.record.at, e.record.source_id, e.record.message)))
        .collect();
    all.sort_by_key(|event| event.at);
    Ok(json!(Vec::from_iter(all.iter().rev().take(EVENTS_MAX))))
}

/// The links between regions, without their secret tokens.
fn links(view: &View) -> Result<Value, CatalogError> {
    let links = view.list::<RegionLink>()?.into_iter();
    let linked = links.filter(|link| link.record.token.is_some());
    Ok(linked
        .map(|link| json!({"to": link.id, "cut": link.record.is_cut, "delay_ms": link.record.delay_ms}))
        .collect())
}
