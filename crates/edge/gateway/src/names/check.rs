//! Whether this host finds the names.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::Resolution;
use super::hosts;
use super::known::Names;

/// How often the note is looked for.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// How many looks later a host that finds the names is asked again.
const POLLS_BETWEEN: u32 = 30;
/// Questions without an answer in a row after which names are told no more: one may be lost.
const MISSES_MAX: u32 = 3;

/// Keeps the host's lines, and has the relay tell names while this host finds them.
pub(super) struct Check {
    names: Arc<Names>,
    note: PathBuf,
    /// Questions without an answer in a row.
    misses: u32,
    polls: u32,
    /// The way that was noted at the last look.
    way: Option<Resolution>,
    /// What went wrong at the last look, so that it is told once.
    trouble: Option<String>,
}

impl Check {
    pub(super) fn new(names: Arc<Names>, note: PathBuf) -> Check {
        Check {
            names,
            note,
            misses: MISSES_MAX,
            polls: 0,
            way: None,
            trouble: None,
        }
    }

    /// Goes on looking until the gateway ends.
    pub(super) async fn watch(mut self, stop: CancellationToken) {
        let mut bell = self.names.relay.changes();
        loop {
            tokio::select! {
                changed = bell.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(POLL_EVERY) => {}
                () = stop.cancelled() => return,
            }
            self.poll().await;
        }
    }

    pub(super) async fn poll(&mut self) {
        let kept = self.keep();
        let trouble = kept.as_ref().err().map(ToString::to_string);
        if let Some(why) = trouble.as_ref().filter(|_| trouble != self.trouble) {
            tracing::warn!(why, "the endpoint names cannot be updated on this host");
        }
        self.trouble = trouble;
        if matches!(kept, Ok(false)) {
            self.misses = MISSES_MAX;
        } else if self.misses > 0 || self.polls == 0 {
            let found = kept.is_ok() && finds(&self.names).await;
            let missed = self.misses.saturating_add(1);
            self.misses = if found { 0 } else { missed };
        }
        self.polls = (self.polls + 1) % POLLS_BETWEEN;
        tell(&self.names, self.misses < MISSES_MAX);
    }

    /// Brings the host's lines to what is noted; whether the host was told to find the names.
    fn keep(&mut self) -> io::Result<bool> {
        let before = std::mem::replace(&mut self.way, read(&self.note)?);
        match &self.way {
            Some(Resolution::Hosts(file)) => {
                let mut all = self.names.relay.names();
                all.insert(self.names.probe.clone(), self.names.config.listen.ip());
                hosts::keep(file, &all)?;
            }
            Some(Resolution::Resolver) => {}
            None => {
                // Whoever removed the note removed our lines, too; we may have written them a moment later.
                if let Some(Resolution::Hosts(file)) = before {
                    hosts::remove_hosts(&file)?;
                }
            }
        }
        Ok(self.way.is_some())
    }
}

fn tell(names: &Names, found: bool) {
    if names.relay.tell_names(found) != found {
        tracing::info!(
            found,
            "this host's ability to resolve endpoint names has changed"
        );
    }
}

/// How this host was told to find the names; none while it was not.
fn read(note: &Path) -> io::Result<Option<Resolution>> {
    match std::fs::read(note) {
        Ok(text) => Ok(Some(serde_json::from_slice(&text)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Asks as programs on this host do.
async fn finds(names: &Names) -> bool {
    let (tell, told) = oneshot::channel();
    let probe = names.probe.clone();
    // A thread of its own: a resolver that does not answer would keep the runtime from ending.
    std::thread::spawn(move || {
        let found: Vec<IpAddr> = (probe.as_str(), 0)
            .to_socket_addrs()
            .map(|all| all.map(|at| at.ip()).collect())
            .unwrap_or_default();
        // Nobody waits any more once the gateway ends.
        let _ = tell.send(found);
    });
    told.await
        .is_ok_and(|found| found.contains(&names.config.listen.ip()))
}
