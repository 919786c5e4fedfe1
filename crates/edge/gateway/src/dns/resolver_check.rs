//! Checks whether this host resolves the endpoints' DNS names.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::DnsResolverOrHostsFile;
use super::hosts_file;
use super::name_table::DnsNameTable;

/// Interval for polling the file that records the host's DNS setup.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The number of polls of the host's DNS setup between two test lookups, once this host resolves the endpoints' DNS names.
const POLLS_BETWEEN: u32 = 30;
/// Consecutive failed lookups after which the API reports IP addresses instead of DNS names. A single query may be lost.
const MISSES_MAX: u32 = 3;

/// The task that maintains Quorate's entries in the hosts file, and makes the API report DNS names while this host resolves them.
pub(super) struct HostsFileUpdater {
    names: Arc<DnsNameTable>,
    note: PathBuf,
    /// Consecutive failed lookups.
    misses: u32,
    polls: u32,
    /// How this host resolves the endpoints' DNS names, as of the last poll.
    way: Option<DnsResolverOrHostsFile>,
    /// The last poll's error, kept so that it is logged once.
    trouble: Option<String>,
}

impl HostsFileUpdater {
    pub(super) fn new(names: Arc<DnsNameTable>, note: PathBuf) -> HostsFileUpdater {
        HostsFileUpdater {
            names,
            note,
            misses: MISSES_MAX,
            polls: 0,
            way: None,
            trouble: None,
        }
    }

    /// Checks this host's DNS setup for the endpoints' names, periodically and whenever the endpoints change, until the gateway
    /// stops.
    pub(super) async fn watch(mut self, stop: CancellationToken) {
        let mut wakeup = self.names.relay.changes();
        loop {
            tokio::select! {
                changed = wakeup.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(POLL_EVERY) => {}
                () = stop.cancelled() => return,
            }
            self.poll().await;
        }
    }

    pub(super) async fn poll(&mut self) {
        let kept = self.update_hosts_file();
        let trouble = kept.as_ref().err().map(ToString::to_string);
        if let Some(why) = trouble.as_ref().filter(|_| trouble != self.trouble) {
            tracing::warn!(why, "the endpoint names cannot be updated on this host");
        }
        self.trouble = trouble;
        if matches!(kept, Ok(false)) {
            self.misses = MISSES_MAX;
        } else if self.misses > 0 || self.polls == 0 {
            let found = kept.is_ok() && resolves_probe_name(&self.names).await;
            let missed = self.misses.saturating_add(1);
            self.misses = if found { 0 } else { missed };
        }
        self.polls = (self.polls + 1) % POLLS_BETWEEN;
        report(&self.names, self.misses < MISSES_MAX);
    }

    /// Updates Quorate's entries in the hosts file, according to the recorded DNS setup of this host. Returns whether the host is
    /// set up to resolve the endpoints' DNS names.
    fn update_hosts_file(&mut self) -> io::Result<bool> {
        let before = std::mem::replace(&mut self.way, read(&self.note)?);
        match &self.way {
            Some(DnsResolverOrHostsFile::Hosts(file)) => {
                let mut all = self.names.relay.names();
                all.insert(self.names.probe.clone(), self.names.config.listen.ip());
                hosts_file::keep(file, &all)?;
            }
            Some(DnsResolverOrHostsFile::Resolver) => {}
            None => {
                // The DNS setup was just removed together with Quorate's hosts entries. Remove them again, since this task may have
                // rewritten them meanwhile.
                if let Some(DnsResolverOrHostsFile::Hosts(file)) = before {
                    hosts_file::remove_hosts(&file)?;
                }
            }
        }
        Ok(self.way.is_some())
    }
}

fn report(names: &DnsNameTable, found: bool) {
    if names.relay.report_names(found) != found {
        tracing::info!(
            found,
            "this host's ability to resolve endpoint names has changed"
        );
    }
}

/// Reads this host's recorded DNS setup, if any.
fn read(note: &Path) -> io::Result<Option<DnsResolverOrHostsFile>> {
    match std::fs::read(note) {
        Ok(text) => Ok(Some(serde_json::from_slice(&text)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether the system's resolver finds Quorate's probe name, which shows that it resolves the endpoints' DNS names.
async fn resolves_probe_name(names: &DnsNameTable) -> bool {
    let (sender, receiver) = oneshot::channel();
    let probe = names.probe.clone();
    // Resolve on a detached thread: a hung resolver on the blocking pool would keep the runtime from shutting down.
    std::thread::spawn(move || {
        let found: Vec<IpAddr> = (probe.as_str(), 0)
            .to_socket_addrs()
            .map(|all| all.map(|at| at.ip()).collect())
            .unwrap_or_default();
        // Sending fails only if the gateway has stopped waiting.
        let _ = sender.send(found);
    });
    receiver
        .await
        .is_ok_and(|found| found.contains(&names.config.listen.ip()))
}
