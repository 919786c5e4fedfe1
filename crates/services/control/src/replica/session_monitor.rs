//! How the catalog's leader watches the nodes' sessions, and wakes the controllers when one changes.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use quorate_base::NodeId;
use quorate_consensus::voter_id;

use super::CatalogReplica;
use crate::catalog::CatalogBackend;
use crate::messages::{NodeSessionStatus, NodeSessions};
use crate::node_record::NodeRecord;
use crate::node_sessions::OWN_PAUSE_MAX;

/// The leader's state that controllers must react to at once: its term, and each node's liveness and a marker that changes with
/// each of its urgent reports.
#[derive(Clone, PartialEq)]
pub(crate) struct UrgentLeaderState {
    term: u64,
    nodes: Vec<(bool, Option<bytes::Bytes>)>,
}

impl UrgentLeaderState {
    pub(crate) fn are_all_alive(&self) -> bool {
        self.nodes.iter().all(|(is_alive, _)| *is_alive)
    }
}

impl CatalogReplica {
    /// Whether the silence of nodes may be this leader's own fault, because it hears no other voter's renewals either.
    pub(crate) fn may_be_isolated(&self, sessions: &NodeSessions) -> bool {
        let others = self.group.other_voters();
        let mut of_voters = sessions
            .sessions
            .iter()
            .filter(|session| others.contains(&voter_id(&session.node)));
        let is_heard = |session: &NodeSessionStatus| {
            session
                .silent_ms
                .is_some_and(|ms| ms < self.lease.lease_ms / 2)
        };
        let has_expired =
            |session: &NodeSessionStatus| !session.alive && session.ended_ms.is_none();
        sessions.sessions.iter().any(has_expired) && !others.is_empty() && !of_voters.any(is_heard)
    }

    /// The session state whose changes must wake the controllers at once. None unless this voter leads.
    fn urgent_state(&self) -> Option<UrgentLeaderState> {
        let leadership = self.group.leadership();
        let now = Instant::now();
        let nodes = self.view().table::<NodeRecord>().unwrap_or_default();
        self.with_table(&leadership, |table| {
            table.poll(now);
            let nodes = nodes.iter().filter_map(|stored| stored.id.parse().ok());
            let state = |node: NodeId| {
                (
                    table.is_alive(&node, now, self.deaths.of(&node)),
                    table.urgent_mark(&node),
                )
            };
            UrgentLeaderState {
                term: leadership.term,
                nodes: nodes.map(state).collect(),
            }
        })
    }

    /// Wakes the controllers when this voter becomes the leader, a node's session ends, or a node sends an urgent report. Runs
    /// until it is dropped.
    pub async fn monitor_sessions(self: Arc<Self>) {
        /// A longer interval would count as a pause of this process.
        const POLL_EVERY: Duration = Duration::from_millis(200);
        let mut wakeup = self.view().subscribe();
        let (mut polled_at, mut running_since) = (Instant::now(), Instant::now());
        let mut led_term = None;
        let mut shortening = JoinSet::new();
        loop {
            if std::mem::replace(&mut polled_at, Instant::now()).elapsed() > OWN_PAUSE_MAX {
                running_since = polled_at;
            }
            let renewed = self.renewed.notified();
            let state = self.urgent_state();
            let term = state.as_ref().map(|state| state.term);
            if std::mem::replace(&mut led_term, term) != term && term.is_some() {
                shortening.spawn(self.clone().shorten_grace(running_since));
            }
            self.urgent
                .send_if_modified(|known| std::mem::replace(known, state) != *known);
            tokio::select! {
                () = renewed => {}
                () = tokio::time::sleep_until(self.next_expiry(POLL_EVERY)) => {}
                Some(_) = shortening.join_next() => {}
                // A follower wakes on catalog changes, because a new term begins with a log entry.
                _ = wakeup.changed(), if term.is_none() => {}
            }
        }
    }

    /// Ends the sessions of the former leader's zone a lease after it fell silent, instead of a lease after the election. Time before
    /// `running_since` does not count: a pause of this process may have been one of the whole machine.
    async fn shorten_grace(self: Arc<Self>, running_since: Instant) {
        let leadership = self.group.leadership();
        let Some(former) = self.group.former_leadership_end().await else {
            return;
        };
        let mut voters = self.leader.voters().iter();
        if let Some(voter) = voters.find(|voter| voter.id() == former.leader)
            && voter.node != self.own
            && self.group.leadership() == leadership
        {
            let renewed_until = former.confirmed_until.max(running_since);
            self.with_table(&leadership, |table| {
                table.shorten_grace(voter.node.zone(), renewed_until)
            });
        }
    }

    pub(crate) fn watch_urgent(&self) -> watch::Receiver<Option<UrgentLeaderState>> {
        self.urgent.subscribe()
    }

    /// Waits for a lease renewal in which a node's reports have changed.
    pub(crate) async fn reported(&self) {
        self.renewed.notified().await;
    }

    /// The time of the next session check: just after the next session would expire, and no later than `at_most` from now.
    fn next_expiry(&self, at_most: Duration) -> Instant {
        let leadership = self.group.leadership();
        let now = Instant::now();
        let nodes = self.view().table::<NodeRecord>().unwrap_or_default();
        let ends = self
            .with_table(&leadership, |table| {
                nodes
                    .iter()
                    .filter_map(|stored| stored.id.parse().ok())
                    .map(|node: NodeId| table.ends_at(&node))
                    .filter(|end| *end > now)
                    .min()
            })
            .flatten();
        ends.unwrap_or(now + at_most).min(now + at_most) + Duration::from_millis(1)
    }

    /// Handles the exit of a node's process at once: wakes the controllers, and starts an election if that node led.
    pub(crate) fn node_ended(self: &Arc<Self>, node: &NodeId) {
        self.renewed.notify_waiters();
        if self.group.leadership().leader == Some(voter_id(node)) {
            let replica = self.clone();
            tokio::spawn(async move { replica.group.replace_dead_leader().await });
        }
    }
}
