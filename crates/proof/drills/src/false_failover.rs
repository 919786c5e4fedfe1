//! The calm drill: a lightly loaded region on a busy machine must have no false failovers or failed requests. Then a zone is
//! paused, and that must still be detected promptly.

mod database;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use quorate_base::ZoneName;

use crate::fault::{DrillFaultInjector, DrillFaultKind};
use crate::region::BoxedFuture;
use crate::verdict::{EXIT_BROKEN, EXIT_KEPT, TimelineCallback, seconds};

pub use database::DrillHeartbeatTable;

/// Pause of a client between two requests.
const PAUSE: Duration = Duration::from_millis(100);
/// Interval for polling the region for changes of its resources' leaders.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// The length of a test sleep. How late it wakes up shows how busy the machine is.
const TICK: Duration = Duration::from_millis(20);
/// The deadline for a failover after a zone is paused.
const NOTICED_WITHIN: Duration = Duration::from_secs(10);
/// Maximum failed requests that the drill reports with their messages.
const FAILURES_REPORTED_MAX: usize = 10;

/// A resource, such as a table or a DB instance, to which a drill's client sends requests in a loop.
pub trait DrillWorkloadResource: Send + Sync {
    /// The resource's kind, as in `instance`.
    fn name(&self) -> &str;

    /// Sends one request, with a timeout. Any connection is reused, and reopened after a failure.
    fn ask(&self) -> BoxedFuture<'_, anyhow::Result<()>>;
}

/// A region with resources that were made for the drill.
pub trait FalseFailoverRegion: Send + Sync {
    /// Each resource's leader and the running engines, by name. The drill reports any change.
    fn state(&self) -> BoxedFuture<'_, anyhow::Result<BTreeMap<String, String>>>;

    /// Picks a resource for the drill's failover. Returns its key in the map from `state`, and the zone of its leader. Pausing that
    /// zone must change the key's value in that map.
    fn led(&self) -> BoxedFuture<'_, anyhow::Result<(String, ZoneName)>>;
}

/// The outcomes of the requests to one resource.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestTally {
    /// Requests that succeeded.
    pub done: u64,
    /// The number of requests that were refused or got no response.
    pub failed: u64,
    /// The latency of the slowest request.
    pub longest_ms: u64,
}

/// The result of the drill that checks for false failovers. Times are milliseconds since its clients began.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FalseFailoverVerdict {
    /// How long the clients worked.
    pub seconds: u64,
    /// The requests' outcomes, by resource.
    pub requests: BTreeMap<String, RequestTally>,
    /// Leader changes and engine restarts that happened without any fault.
    pub changes: Vec<(u64, String)>,
    /// The first few failed requests, each with its time and error message.
    pub failures: Vec<(u64, String)>,
    /// The longest delay of one of this process's timers, which shows how busy the machine was.
    pub timers_late_ms: u64,
    /// The milliseconds from pausing a leader's zone until the failover; none if no failover came before the deadline.
    pub noticed_ms: Option<u64>,
}

impl FalseFailoverVerdict {
    /// Whether there was no false failover or failed request, and the paused zone was still detected.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        let all_answered = self.requests.values().all(|r| r.failed == 0 && r.done > 0);
        all_answered && self.changes.is_empty() && self.noticed_ms.is_some()
    }

    /// The exit status of a program that ran this drill.
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        if self.is_kept() {
            EXIT_KEPT
        } else {
            EXIT_BROKEN
        }
    }
}

impl fmt::Display for FalseFailoverVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "Drill: {} s under light load on a busy machine",
            self.seconds
        )?;
        writeln!(f)?;
        for (at_ms, reported) in self.changes.iter().chain(&self.failures) {
            writeln!(f, "  {:>9}  {reported}", seconds(*at_ms))?;
        }
        for (name, requested) in &self.requests {
            writeln!(
                f,
                "  {name:<10} {:>8} requests, {} failed, the longest took {}",
                requested.done + requested.failed,
                requested.failed,
                seconds(requested.longest_ms)
            )?;
        }
        writeln!(
            f,
            "  timers fired up to {} late",
            seconds(self.timers_late_ms)
        )?;
        match self.noticed_ms {
            Some(ms) => writeln!(f, "  a paused zone was replaced after {}", seconds(ms))?,
            None => writeln!(f, "  a paused zone was not replaced in time")?,
        }
        writeln!(f)?;
        if self.is_kept() {
            write!(f, "KEPT: no failover, no engine exit, no failed request.")
        } else {
            write!(
                f,
                "BROKEN: the machine's load disturbed the region, or a paused zone was not replaced."
            )
        }
    }
}

/// Runs the drill: clients work for `lasts`, then a zone is paused.
///
/// # Errors
/// When the drill could not be run: a region that does not say who leads, a zone that cannot be paused.
pub async fn run_calm(
    region: &dyn FalseFailoverRegion,
    resources: Vec<Arc<dyn DrillWorkloadResource>>,
    faults: &dyn DrillFaultInjector,
    lasts: Duration,
    on_progress: &TimelineCallback,
) -> anyhow::Result<FalseFailoverVerdict> {
    let start = Instant::now();
    let clients = PollingClients::start(resources, start);
    let mut verdict = FalseFailoverVerdict::default();
    let mut known = region.state().await?;
    let mut next_poll = start;
    while start.elapsed() < lasts {
        let asleep = Instant::now();
        tokio::time::sleep(TICK).await;
        let late = asleep.elapsed().saturating_sub(TICK);
        verdict.timers_late_ms = verdict.timers_late_ms.max(ms(late));
        if Instant::now() < next_poll {
            continue;
        }
        next_poll = Instant::now() + POLL_EVERY;
        // Ignore errors here: an unresponsive region already shows up as failed client requests.
        if let Ok(state) = region.state().await {
            for change in changes(&known, &state) {
                on_progress(ms(start.elapsed()), &change);
                verdict.changes.push((ms(start.elapsed()), change));
            }
            known = state;
        }
    }
    verdict.seconds = start.elapsed().as_secs();
    (verdict.requests, verdict.failures) = clients.stop().await;
    on_progress(
        ms(start.elapsed()),
        "the clients stop, and a zone is paused",
    );
    verdict.noticed_ms = measure_failover(region, faults).await?;
    Ok(verdict)
}

/// Pauses a leader's zone, and returns the failover time in milliseconds; none if it exceeds the deadline.
async fn measure_failover(
    region: &dyn FalseFailoverRegion,
    faults: &dyn DrillFaultInjector,
) -> anyhow::Result<Option<u64>> {
    let (name, zone) = region.led().await?;
    let before = region.state().await?.remove(&name);
    faults
        .inject(DrillFaultKind::PauseZone, &zone, "")
        .await
        .context("pause a zone")?;
    let paused = Instant::now();
    let replaced = async {
        loop {
            if let Ok(mut state) = region.state().await
                && state.remove(&name) != before
            {
                return ms(paused.elapsed());
            }
            tokio::time::sleep(POLL_EVERY / 4).await;
        }
    };
    let noticed = tokio::time::timeout(NOTICED_WITHIN, replaced).await.ok();
    let healed = faults.heal(DrillFaultKind::PauseZone, &zone, "").await;
    healed.context("resume the zone")?;
    Ok(noticed)
}

fn changes(known: &BTreeMap<String, String>, state: &BTreeMap<String, String>) -> Vec<String> {
    let names = known
        .keys()
        .chain(state.keys().filter(|n| !known.contains_key(*n)));
    let side = |of: &BTreeMap<String, String>, name| of.get(name).cloned().unwrap_or_default();
    names
        .map(|name| (name, side(known, name), side(state, name)))
        .filter(|(_, before, after)| before != after)
        .map(|(name, before, after)| format!("{name}: {before} became {after}"))
        .collect()
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

type PollingClientResult = (String, RequestTally, Vec<(u64, String)>);

/// The drill's running clients, one for each resource.
struct PollingClients {
    stop: watch::Sender<bool>,
    working: JoinSet<PollingClientResult>,
}

impl PollingClients {
    fn start(resources: Vec<Arc<dyn DrillWorkloadResource>>, start: Instant) -> PollingClients {
        let stop = watch::Sender::new(false);
        let mut working = JoinSet::new();
        for resource in resources {
            let stop = stop.subscribe();
            working.spawn(async move {
                let mut requests = RequestTally::default();
                let mut failures = Vec::new();
                while !*stop.borrow() {
                    let sent_at = Instant::now();
                    match resource.ask().await {
                        Ok(()) => requests.done += 1,
                        Err(why) => {
                            requests.failed += 1;
                            let text = format!("{}: {why:#}", resource.name());
                            failures.push((ms(start.elapsed()), text));
                            failures.truncate(FAILURES_REPORTED_MAX);
                        }
                    }
                    requests.longest_ms = requests.longest_ms.max(ms(sent_at.elapsed()));
                    tokio::time::sleep(PAUSE).await;
                }
                (resource.name().to_owned(), requests, failures)
            });
        }
        PollingClients { stop, working }
    }

    async fn stop(self) -> (BTreeMap<String, RequestTally>, Vec<(u64, String)>) {
        self.stop.send_replace(true);
        let mut all = (BTreeMap::new(), Vec::new());
        for (name, requests, failures) in self.working.join_all().await {
            all.0.insert(name, requests);
            all.1.extend(failures);
        }
        all.1.sort();
        all
    }
}

#[cfg(test)]
mod tests;
