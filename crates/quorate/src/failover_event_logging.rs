//! A gateway's log lines about node failures and failovers. Under systemd they go to the journal.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{CatalogError, View};
use quorate_elasticache::model::Event as CacheEvent;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::model::{Event, EventCategory};

const POLL_EVERY: Duration = Duration::from_secs(2);

/// Logs a region's events, and its nodes going down or coming back, from this call on.
pub(crate) async fn follow(region: GatewayInternalRpcClients) {
    let name = region.name();
    let view = region.remote.catalog().view().clone();
    let since = UnixMillis::now();
    let mut down = BTreeSet::<NodeId>::new();
    let mut has_leader = true;
    let mut logged = BTreeMap::new();
    let mut revision = None;
    loop {
        tokio::time::sleep(POLL_EVERY).await;
        let heard = region.remote.sessions().await;
        match (&heard, std::mem::replace(&mut has_leader, heard.is_ok())) {
            (Err(error), true) => {
                tracing::warn!(%error, "{name} does not answer: it needs the nodes of two zones")
            }
            (Ok(_), false) => tracing::info!("{name} answers again"),
            _ => {}
        }
        for session in heard.into_iter().flat_map(|heard| heard.sessions) {
            if !session.alive && down.insert(session.node.clone()) {
                tracing::warn!("the node {} is down", session.node);
            } else if session.alive && session.silent_ms.is_some() && down.remove(&session.node) {
                tracing::info!("the node {} is back", session.node);
            }
        }
        if revision.replace(view.revision()) == revision {
            continue;
        }
        match events(&view, since) {
            Ok(all) => {
                for (_, line) in all.iter().filter(|(id, _)| !logged.contains_key(*id)) {
                    // Sanitize the line: an event may quote an engine's log, and so a user's text.
                    tracing::info!(region = %name, "{}", line.replace(char::is_control, " "));
                }
                logged = all;
            }
            Err(error) => tracing::warn!(%error, "the events of {name} cannot be read"),
        }
    }
}

/// The log lines for events since `since`, keyed by event id, which sorts by time.
fn events(view: &View, since: UnixMillis) -> Result<BTreeMap<String, String>, CatalogError> {
    use EventCategory::{Availability, Failover, Failure, LowStorage, Recovery};
    let matters = |event: &Event| {
        event
            .categories
            .iter()
            .any(|kind| [Availability, Failover, Failure, LowStorage, Recovery].contains(kind))
    };
    let of_databases = view
        .list::<Event>()?
        .into_iter()
        .filter(|event| matters(&event.record));
    let of_databases = of_databases.map(|event| {
        (
            event.id,
            event.record.at,
            event.record.source_id,
            event.record.message,
        )
    });
    // The events of caches have no categories.
    let of_caches = view.list::<CacheEvent>()?.into_iter().map(|event| {
        (
            event.id,
            event.record.at,
            event.record.source_id,
            event.record.message,
        )
    });
    let new = of_databases
        .chain(of_caches)
        .filter(|(_, at, ..)| *at >= since);
    Ok(new
        .map(|(id, _, source, message)| (id, format!("{source}: {message}")))
        .collect())
}
