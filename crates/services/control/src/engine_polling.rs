//! How often a node polls its idle engines.
//!
//! Waking up costs more than a poll itself. So polls are aligned to shared ticks, and a node with many engines polls seldom. Alerts
//! about other nodes' failures keep failovers as quick as on a node with few engines.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, Sleep};

use quorate_base::{NodeId, UnixMillis};

/// A node with more database and cache copies than this counts as crowded, and polls the idle ones less often.
const FEW_MEMBERS: usize = 8;
const MANY_MEMBERS: usize = 20;
/// How long agents poll quickly after another node has failed. Engines notice the loss a little later than their node does.
const ALERT_FOR: Duration = Duration::from_secs(2);

/// Sleeps until the next multiple of `period`, when other polls wake too.
pub fn next_tick(period: Duration) -> Sleep {
    tokio::time::sleep(until_tick(UnixMillis::now(), period))
}

/// Calls `record` at each tick with what it returned last, until the future is dropped. It is for records that stay true when they
/// are old, so a failure is only logged: the member's own poll reports an engine or a disk that fails.
pub async fn keep_recording<
    S: Clone + Default,
    E: std::fmt::Display,
    F: Future<Output = Result<S, E>>,
>(
    polling: &EnginePollPacer,
    every: Duration,
    record: impl Fn(S) -> F,
) {
    let mut recorded = S::default();
    loop {
        match record(recorded.clone()).await {
            Ok(next) => recorded = next,
            Err(error) => tracing::debug!(%error, "a record beside a member's data is not current"),
        }
        next_tick(polling.idle_period().max(every)).await;
    }
}

pub(crate) fn until_tick(now: UnixMillis, period: Duration) -> Duration {
    let period_ms = u64::try_from(period.as_millis()).unwrap_or(u64::MAX).max(1);
    Duration::from_millis(period_ms - now.0 % period_ms)
}

/// The polling rates and node failure alerts that all agents of a node share. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct EnginePollPacer {
    /// Counts the node's database and cache copies: the reconcile loop of each holds one receiver.
    members: watch::Sender<()>,
    alerts: watch::Sender<BTreeMap<NodeId, Instant>>,
}

impl EnginePollPacer {
    /// Counts one database or cache copy on this node, until the returned receiver is dropped.
    pub(crate) fn count_member(&self) -> watch::Receiver<()> {
        self.members.subscribe()
    }

    fn members(&self) -> usize {
        self.members.receiver_count()
    }

    /// Whether the node has so many database and cache copies that idle ones should be polled less often.
    #[must_use]
    pub fn is_crowded(&self) -> bool {
        self.members() > FEW_MEMBERS
    }

    /// The time between two polls of an idle member.
    #[must_use]
    pub fn idle_period(&self) -> Duration {
        Duration::from_millis(match self.members() {
            _ if !self.is_crowded() => 500,
            ..=14 => 1_000,
            15..=MANY_MEMBERS => 2_500,
            _ => 5_000,
        })
    }

    /// Reports that a node has just ended, fallen silent or failed its health check.
    pub fn alert(&self, node: &NodeId) {
        self.alerts
            .send_modify(|alerts| alerts.extend([(node.clone(), Instant::now())]));
    }

    /// Whether there is a recent failure alert about one of the nodes that `matters` picks.
    pub fn is_alert(&self, matters: impl Fn(&NodeId) -> bool) -> bool {
        self.alerts
            .borrow()
            .iter()
            .any(|(node, at)| at.elapsed() < ALERT_FOR && matters(node))
    }

    /// The time since the last failure alert about a node.
    #[must_use]
    pub fn alert_age(&self, node: &NodeId) -> Option<Duration> {
        self.alerts.borrow().get(node).map(Instant::elapsed)
    }

    /// Waits for the next report that a node has exited, fallen silent or failed its health check.
    pub async fn alerted(&self) {
        self.alerts
            .subscribe()
            .changed()
            .await
            .expect("the sender is in `self`");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polls_thin_out_with_the_members_and_share_their_ticks() {
        let polling = EnginePollPacer::default();
        let members: Vec<_> = (0..30).map(|_| polling.clone().count_member()).collect();
        assert_eq!(
            until_tick(UnixMillis(11_200), polling.idle_period()).as_millis(),
            3_800
        );
        drop(members);
        assert_eq!(
            until_tick(UnixMillis(11_200), polling.idle_period()).as_millis(),
            300
        );
    }

    #[tokio::test(start_paused = true)]
    async fn an_alert_wakes_and_then_expires() {
        let polling = EnginePollPacer::default();
        let lost: NodeId = "us-east-1a-1".parse().unwrap();
        tokio::join!(polling.alerted(), async { polling.alert(&lost) });
        assert!(polling.is_alert(|node| *node == lost) && !polling.is_alert(|node| *node != lost));
        tokio::time::sleep(ALERT_FOR).await;
        assert!(!polling.is_alert(|_| true));
    }
}
