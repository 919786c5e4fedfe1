//! The node processes of a running `up`.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use nix::sys::signal::Signal;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

use quorate_base::{Backoff, NodeId, UnixMillis, ZoneName};
use quorate_installation::control_socket_client::NodeListingRow;
use quorate_installation::layout::DataFolder;
use quorate_installation::process_tree::{
    discard_tree, engines_below, is_stopped, kill_tree, mounts_below, process_tree, runs,
    signal_tree, wait_gone,
};
use quorate_volume_fs::fuse::force_unmount_below;

use crate::shutdown::STOP_ENGINES;

/// The polling interval for nodes that have exited.
const WATCH_EVERY: Duration = Duration::from_secs(1);
/// The minimum and maximum backoff before restarting a node that exited unexpectedly.
const RESTART_PAUSE_MIN: Duration = Duration::from_secs(1);
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(30);

/// How long the last threads of a killed process may take to end.
const END_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout and polling interval for the clean shutdown of all nodes' engines.
const ENGINES_TIMEOUT: Duration = Duration::from_secs(45);
const ENGINES_POLL_EVERY: Duration = Duration::from_millis(20);
/// The timeout for a node's clean shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// The restart backoff of a node that exited unexpectedly.
#[derive(Debug, Clone, Copy, Default)]
struct RestartBackoff {
    /// When the node was last restarted.
    started: Option<Instant>,
    /// The restarts since the node last ran for a while.
    retries: u64,
    /// When the next restart is due, once the node has exited.
    due: Option<Instant>,
}

impl RestartBackoff {
    /// The pause before the next start: doubled each time, unless the node has run for a while since the last.
    fn pause_after_run(&mut self, now: Instant) -> Duration {
        let ran_well = self
            .started
            .is_none_or(|started| now.duration_since(started) > RESTART_PAUSE_MAX);
        self.retries = if ran_well { 0 } else { self.retries + 1 };
        Backoff::new(RESTART_PAUSE_MIN, RESTART_PAUSE_MAX).pause(self.retries)
    }
}

/// Selects the nodes that a zone command applies to.
pub(crate) enum ZoneCommandScope {
    All,
    Zone(ZoneName),
    One(NodeId),
}

impl ZoneCommandScope {
    pub(crate) fn has(&self, node: &NodeId) -> bool {
        match self {
            ZoneCommandScope::All => true,
            ZoneCommandScope::Zone(zone) => node.zone() == *zone,
            ZoneCommandScope::One(one) => node == one,
        }
    }
}

/// Starts, signals and stops nodes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct NodeSupervisor {
    layout: DataFolder,
    config: Option<PathBuf>,
    /// Additional command-line options that every node process is started with.
    options: Vec<String>,
    nodes: Arc<Mutex<BTreeMap<NodeId, Option<Child>>>>,
    /// When each node was last killed or paused, until it is started or resumed.
    struck: Arc<std::sync::Mutex<BTreeMap<NodeId, UnixMillis>>>,
}

impl NodeSupervisor {
    pub(crate) fn new(
        layout: DataFolder,
        config: Option<PathBuf>,
        options: Vec<String>,
        nodes: Vec<NodeId>,
    ) -> NodeSupervisor {
        let nodes = nodes.into_iter().map(|node| (node, None)).collect();
        NodeSupervisor {
            layout,
            config,
            options,
            nodes: Arc::new(Mutex::new(nodes)),
            struck: Arc::default(),
        }
    }

    /// Starts every node that is not running.
    pub(crate) async fn start_all(&self) -> anyhow::Result<()> {
        let mut nodes = self.nodes.lock().await;
        for (node, child) in nodes.iter_mut() {
            self.start_node(node, child).await?;
        }
        Ok(())
    }

    /// Starts a node unless it is running. Waits for one that was just killed: it can be reaped only after its last thread has
    /// exited.
    async fn start_node(&self, node: &NodeId, slot: &mut Option<Child>) -> anyhow::Result<()> {
        if let (Some(pid), Some(child)) = (pid(slot), slot.as_mut()) {
            if runs(pid) {
                return Ok(());
            }
            let ended = tokio::time::timeout(END_TIMEOUT, child.wait()).await;
            ended.with_context(|| format!("the killed process of {node} does not end"))??;
        }
        *slot = Some(self.spawn(node)?);
        self.struck().remove(node);
        Ok(())
    }

    fn spawn(&self, node: &NodeId) -> anyhow::Result<Child> {
        let log = self.layout.node_log(node);
        let out = OpenOptions::new().create(true).append(true).open(&log);
        let out = out.with_context(|| format!("cannot write {}", log.display()))?;
        let mut command = Command::new("/proc/self/exe");
        command
            .arg0("quorate")
            .args(["node", "--child", "--folder"])
            .arg(self.layout.node(node))
            .arg("--archive")
            .arg(self.layout.archive())
            .arg("--engines")
            .arg(self.layout.engines())
            .args(&self.options);
        if let Some(config) = &self.config {
            command.arg("--config").arg(config);
        }
        // The node gets its own session: Ctrl-C reaches only `up`, which then stops its nodes cleanly.
        command
            .stdin(Stdio::piped())
            .stdout(out.try_clone()?)
            .stderr(out)
            .kill_on_drop(true);
        command
            .spawn()
            .with_context(|| format!("cannot start the node {node}"))
    }

    /// Restarts nodes that exit unexpectedly, until the future is dropped. A killed node stays down, to simulate a zone failure.
    pub(crate) async fn watch(self) {
        let mut restarts: BTreeMap<NodeId, RestartBackoff> = BTreeMap::new();
        loop {
            tokio::time::sleep(WATCH_EVERY).await;
            let mut nodes = self.nodes.lock().await;
            for (node, child) in nodes.iter_mut() {
                let status = child
                    .as_mut()
                    .and_then(|child| child.try_wait().ok().flatten());
                if status.and_then(|status| status.code()).is_none() {
                    continue;
                }
                let restart = restarts.entry(node.clone()).or_default();
                let now = Instant::now();
                let due = match restart.due {
                    Some(due) => due,
                    None => {
                        tracing::error!(%node, "a node ended by itself: `quorate logs` shows why");
                        now + restart.pause_after_run(now)
                    }
                };
                restart.due = Some(due);
                if now < due {
                    continue;
                }
                *restart = RestartBackoff {
                    due: None,
                    started: Some(now),
                    ..*restart
                };
                match self.spawn(node) {
                    Ok(started) => *child = Some(started),
                    Err(e) => tracing::error!(%node, error = %e, "a node cannot be started"),
                }
            }
        }
    }

    fn struck(&self) -> std::sync::MutexGuard<'_, BTreeMap<NodeId, UnixMillis>> {
        self.struck.lock().expect("no holder panics")
    }

    /// The state of each node's process; engines and mounts are not listed.
    pub(crate) async fn states(&self) -> Vec<NodeListingRow> {
        let mut nodes = self.nodes.lock().await;
        let row = |(node, child): (&NodeId, &mut Option<Child>)| {
            let pid = pid(child);
            let state = match pid {
                None => "down",
                Some(pid) if is_stopped(pid) => "paused",
                Some(_) => "running",
            };
            NodeListingRow {
                zone: node.zone(),
                node: node.clone(),
                state: state.to_owned(),
                since: self.struck().get(node).copied(),
                pid,
                engines: Vec::new(),
                mounts: Vec::new(),
            }
        };
        nodes.iter_mut().map(row).collect()
    }

    /// SIGKILL to nodes and all their engines at once.
    pub(crate) async fn kill(&self, which: &ZoneCommandScope) -> anyhow::Result<()> {
        self.kill_with(which, kill_tree).await
    }

    /// Ends all nodes at once, because their data is about to be removed.
    pub(crate) async fn discard_all(&self) -> anyhow::Result<()> {
        self.kill_with(&ZoneCommandScope::All, discard_tree).await
    }

    async fn kill_with(
        &self,
        which: &ZoneCommandScope,
        kill: fn(i32) -> bool,
    ) -> anyhow::Result<()> {
        let mut nodes = self.nodes.lock().await;
        // Kill the nodes concurrently, or the region would treat the later ones as survivors.
        let mut killing = Vec::new();
        for (node, child) in chosen(&mut nodes, which)? {
            if let Some(pid) = pid(child) {
                self.struck()
                    .entry(node.clone())
                    .or_insert_with(UnixMillis::now);
                let gone = tokio::task::spawn_blocking(move || kill(pid));
                killing.push((node.clone(), gone));
            }
        }
        for (node, gone) in killing {
            if !gone.await? {
                bail!("processes of {node} are still there");
            }
        }
        for (node, child) in chosen(&mut nodes, which)? {
            if let Some(mut child) = child.take() {
                child.wait().await?;
            }
            self.remove_dead_mounts(node);
        }
        Ok(())
    }

    /// Unmounts a node's mounts whose processes were killed: they would keep the data folder from being removed.
    fn remove_dead_mounts(&self, node: &NodeId) {
        if let Err(error) = force_unmount_below(&self.layout.node(node)) {
            tracing::warn!(%node, %error, "dead mounts cannot be removed");
        }
    }

    /// Starts those of the nodes that are down.
    pub(crate) async fn start(&self, which: &ZoneCommandScope) -> anyhow::Result<()> {
        let mut nodes = self.nodes.lock().await;
        for (node, child) in chosen(&mut nodes, which)? {
            self.start_node(node, child).await?;
        }
        Ok(())
    }

    /// SIGSTOP or SIGCONT to nodes and all their engines.
    pub(crate) async fn signal(
        &self,
        which: &ZoneCommandScope,
        signal: Signal,
    ) -> anyhow::Result<()> {
        let mut nodes = self.nodes.lock().await;
        for (node, child) in chosen(&mut nodes, which)? {
            if let Some(pid) = pid(child) {
                if signal == Signal::SIGSTOP {
                    self.struck()
                        .entry(node.clone())
                        .or_insert_with(UnixMillis::now);
                } else {
                    self.struck().remove(node);
                }
                tokio::task::spawn_blocking(move || signal_tree(pid, signal)).await?;
            }
        }
        Ok(())
    }

    /// Stops all nodes cleanly: first the engines on every node, then the nodes themselves. An Aurora engine writes its last
    /// checkpoint to segments on several nodes, so no node may exit before all engines have.
    pub(crate) async fn stop_all(&self) {
        let mut nodes = self.nodes.lock().await;
        for (node, child) in nodes.iter_mut() {
            if let Some(pid) = pid(child) {
                // A paused node could not receive the stop message.
                signal_tree(pid, Signal::SIGCONT);
            }
            let pipe = child.as_mut().and_then(|child| child.stdin.as_mut());
            if let Some(pipe) = pipe
                && let Err(error) = pipe.write_all(STOP_ENGINES).await
            {
                tracing::debug!(%node, %error, "a node has ended already");
            }
        }
        let until = Instant::now() + ENGINES_TIMEOUT;
        while nodes.values_mut().any(runs_engines) && Instant::now() < until {
            tokio::time::sleep(ENGINES_POLL_EVERY).await;
        }
        // Collect the descendant processes first: the supervisor of a tool such as `initdb` kills it only after its node exits, and
        // is an orphan by then.
        let below: Vec<i32> = nodes
            .values_mut()
            .filter_map(pid)
            .flat_map(process_tree)
            .collect();
        for child in nodes.values_mut() {
            // Closing a node's standard input tells it to stop.
            drop(child.as_mut().and_then(|child| child.stdin.take()));
        }
        for (node, slot) in nodes.iter_mut() {
            let Some(child) = slot.as_mut() else { continue };
            if tokio::time::timeout(STOP_TIMEOUT, child.wait())
                .await
                .is_err()
            {
                tracing::warn!(%node, "a node did not stop in time and is killed");
                if let Some(pid) = pid(slot) {
                    kill_tree(pid);
                }
            }
            *slot = None;
        }
        if !wait_gone(&below) {
            tracing::warn!("processes of the nodes are still there");
        }
        nodes.keys().for_each(|node| self.remove_dead_mounts(node));
    }
}

fn chosen<'a>(
    nodes: &'a mut BTreeMap<NodeId, Option<Child>>,
    which: &'a ZoneCommandScope,
) -> anyhow::Result<impl Iterator<Item = (&'a NodeId, &'a mut Option<Child>)>> {
    if !nodes.keys().any(|node| which.has(node)) {
        let zone = match which {
            ZoneCommandScope::All => bail!("there are no nodes"),
            ZoneCommandScope::Zone(zone) => zone,
            ZoneCommandScope::One(node) => {
                bail!("there is no node {node}: `quorate zone list` shows all nodes")
            }
        };
        let mut zones: Vec<String> = nodes.keys().map(|n| n.zone().to_string()).collect();
        zones.dedup();
        bail!(
            "there is no zone {zone}: the zones are {}",
            zones.join(", ")
        );
    }
    Ok(nodes.iter_mut().filter(move |(node, _)| which.has(node)))
}

/// Whether a node still runs engines or their mounts.
fn runs_engines(child: &mut Option<Child>) -> bool {
    pid(child).is_some_and(|pid| !engines_below(pid).is_empty() || !mounts_below(pid).is_empty())
}

/// The process id of a child that runs.
fn pid(child: &mut Option<Child>) -> Option<i32> {
    let running = child.as_mut()?;
    match running.try_wait() {
        Ok(None) => running.id().and_then(|pid| i32::try_from(pid).ok()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_while_a_node_keeps_ending_and_begin_anew_after_a_good_run() {
        let mut restart = RestartBackoff::default();
        let mut now = Instant::now();
        let mut pauses = Vec::new();
        for _ in 0..7 {
            pauses.push(restart.pause_after_run(now).as_secs());
            restart.started = Some(now);
            now += Duration::from_secs(1);
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 30, 30]);
        now += RESTART_PAUSE_MAX;
        assert_eq!(restart.pause_after_run(now), RESTART_PAUSE_MIN);
    }
}
