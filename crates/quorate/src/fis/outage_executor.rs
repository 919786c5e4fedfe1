//! Simulates a power outage on a node: freezes one replication group's engines, and kills them when the outage ends.
//!
//! A frozen engine is silent like a host without power, and its agent cannot restart it. The kill loses its memory, as a power loss
//! would. Agents and Sentinels know nothing of this, and react as after any crash.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tokio_util::sync::CancellationToken;

use quorate_base::ZoneName;
use quorate_control::{CatalogError, NodeLeaseHandle, View};
use quorate_installation::process_tree::{process_tree, signal_tree};

use crate::agents::AgentStartupInputs;
use crate::fis::cache_outage::{FisCacheOutageRecord, report_key};

/// The polling interval for engines that were started during an outage.
const FREEZE_EVERY: Duration = Duration::from_millis(500);
/// If no gateway ends an outage, it ends this long after its planned duration.
const OVERDUE_AFTER: Duration = Duration::from_secs(30);

/// Carries out simulated power outages of caches on one node.
struct CacheOutageExecutor {
    /// The folder of the node's cache members.
    caches: PathBuf,
    lease: NodeLeaseHandle,
    /// When this node first saw each simulated power outage that FIS has requested.
    seen: BTreeMap<String, Instant>,
    /// For each active simulated power outage, the resource id of the replication group that it affects.
    held: BTreeMap<String, String>,
}

/// Applies FIS's simulated power outages of this zone to the node's caches, until `stop`. All outages end then, because a frozen
/// engine could not shut down cleanly.
pub(crate) fn follow_outages(
    parts: &AgentStartupInputs<'_>,
    stop: CancellationToken,
) -> impl Future<Output = ()> + use<> {
    let switch = CacheOutageExecutor {
        caches: parts.folder.join("caches"),
        lease: parts.lease.clone(),
        seen: BTreeMap::new(),
        held: BTreeMap::new(),
    };
    let view = parts.catalog.view().clone();
    let zone = parts.own.info.id.zone();
    follow(switch, view, zone, stop)
}

async fn follow(
    mut switch: CacheOutageExecutor,
    view: View,
    zone: ZoneName,
    stop: CancellationToken,
) {
    let mut wakeup = view.subscribe();
    loop {
        wakeup.mark_unchanged();
        match switch.ordered(&view, &zone) {
            Ok(ordered) => switch.hold(ordered).await,
            Err(error) => tracing::warn!(%error, "the outages of experiments cannot be read"),
        }
        tokio::select! {
            _ = wakeup.changed() => {}
            () = tokio::time::sleep(FREEZE_EVERY), if !switch.held.is_empty() => {}
            () = stop.cancelled() => return switch.hold(BTreeMap::new()).await,
        }
    }
}

impl CacheOutageExecutor {
    fn ordered(
        &mut self,
        view: &View,
        zone: &ZoneName,
    ) -> Result<BTreeMap<String, String>, CatalogError> {
        let mut outages = view.list::<FisCacheOutageRecord>()?;
        outages.retain(|outage| outage.record.zone == *zone);
        self.seen
            .retain(|id, _| outages.iter().any(|o| o.id == *id));
        outages.retain(|outage| {
            let since = self.seen.entry(outage.id.clone());
            let duration = Duration::from_millis(outage.record.duration_ms);
            since.or_insert_with(Instant::now).elapsed() < duration + OVERDUE_AFTER
        });
        let ordered = outages.into_iter().map(|o| (o.id, o.record.resource_id));
        Ok(ordered.collect())
    }

    async fn hold(&mut self, ordered: BTreeMap<String, String>) {
        for resource in ordered.values() {
            self.signal(resource, Signal::SIGSTOP).await;
        }
        for (id, resource) in &self.held {
            if !ordered.values().any(|other| other == resource) {
                self.signal(resource, Signal::SIGKILL).await;
            }
            if !ordered.contains_key(id) {
                self.lease.observe(&report_key(id), None);
            }
        }
        if ordered != self.held {
            tracing::info!(?ordered, "the outages of experiments have changed");
            for id in ordered.keys() {
                self.lease.observe(&report_key(id), Some(Vec::new()));
            }
            self.lease.renew_now();
            self.held = ordered;
        }
    }

    async fn signal(&self, resource_id: &str, signal: Signal) {
        let members = self.caches.join(format!("{resource_id}-"));
        let sent = tokio::task::spawn_blocking(move || {
            for engine in engines_in(&members) {
                signal_tree(engine, signal);
            }
        });
        if let Err(error) = sent.await {
            tracing::warn!(%error, %signal, "the engines of an outage were not signalled");
        }
    }
}

/// The engine processes whose working folder starts with `members`. Their supervising guard processes are excluded, since those
/// must keep enforcing the lease.
fn engines_in(members: &Path) -> Vec<i32> {
    let begins = members.as_os_str().as_encoded_bytes();
    let is_guard = |pid: &i32| {
        // A process may end while the list is read.
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let args: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
        let names_it = |pair: &[&[u8]]| pair[0] == b"--workdir" && pair[1].starts_with(begins);
        args.get(1).is_some_and(|arg| *arg == b"guard") && args.windows(2).any(names_it)
    };
    let own = process_tree(nix::unistd::getpid().as_raw());
    let guards: Vec<i32> = own.into_iter().filter(is_guard).collect();
    let below = guards.iter().flat_map(|guard| process_tree(*guard));
    below.filter(|pid| !guards.contains(pid)).collect()
}
