//! Node sessions as the catalog's leader keeps them, in memory.
//!
//! Invariants
//! - A renewal counts from when it was received, and only after a quorum confirmed the leadership later than that: so no later
//!   leader's term began before it.
//! - A new leader counts every node as renewed at the start of its term. The zone of the former leader is the likely cause of
//!   the election, so its nodes count from the last time at which any former leader can have renewed a lease.
//! - A leader that was itself stopped for a while counts every node as renewed when it goes on.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

use quorate_base::{NodeId, ZoneName};
use quorate_consensus::ON_ITS_WAY;

use crate::messages::{EngineReportsByKey, NodeSessionStatus, URGENT};
use crate::timing_config::LeaseConfig;

/// A longer gap between two iterations of the leader's session loop counts as a pause of the leader's process, not as the nodes'
/// silence.
pub(crate) const OWN_PAUSE_MAX: Duration = Duration::from_millis(400);

/// The nodes' sessions, as the catalog's leader tracks them during one Raft term.
#[derive(Debug)]
pub struct NodeSessionTable {
    lease: LeaseConfig,
    grace_from: Instant,
    last_poll: Instant,
    /// The former leader's zone, and the latest time at which a former leader can have renewed a lease.
    former_zone: Option<(ZoneName, Instant)>,
    renewed: HashMap<NodeId, (Instant, EngineReportsByKey)>,
}

impl NodeSessionTable {
    /// A table in which every node counts as renewed at `now`, the start of the term.
    #[must_use]
    pub fn new(lease: LeaseConfig, now: Instant) -> NodeSessionTable {
        NodeSessionTable {
            lease,
            grace_from: now,
            last_poll: now,
            former_zone: None,
            renewed: HashMap::new(),
        }
    }

    /// Counts the sessions of `zone`'s nodes from `renewed_until` instead of from the term's start, until they renew. No former
    /// leader may have granted a renewal that was sent after that time.
    pub fn shorten_grace(&mut self, zone: ZoneName, renewed_until: Instant) {
        self.former_zone = Some((zone, renewed_until.min(self.grace_from)));
    }

    /// Records a session renewal received at `at`. Returns whether it carries new information besides the node's liveness.
    pub fn renew(&mut self, node: NodeId, at: Instant, observed: EngineReportsByKey) -> bool {
        let known = self.renewed.get(&node);
        if known.is_some_and(|(earlier, _)| *earlier > at) {
            return false;
        }
        let is_news = known.is_none_or(|(_, known)| *known != observed) || self.ends_at(&node) < at;
        self.renewed.insert(node, (at, observed));
        is_news
    }

    /// Records that the leader's session loop is running. Call it more often than `OWN_PAUSE_MAX`, or the gap counts as a pause of
    /// the leader.
    pub fn poll(&mut self, now: Instant) {
        if now.saturating_duration_since(self.last_poll) > OWN_PAUSE_MAX {
            self.grace_from = now;
            self.former_zone = None;
        }
        self.last_poll = now;
    }

    /// The session of a registered node. `ended` is when its process was seen to have ended, if it was: that counts until
    /// the node renews again.
    #[must_use]
    pub fn session(
        &self,
        node: &NodeId,
        now: Instant,
        ended: Option<Instant>,
    ) -> NodeSessionStatus {
        let renewed = self.renewed.get(node);
        let ended = self.exit_seen_at(node, ended);
        let ms_since = |at: Instant| {
            u64::try_from(now.saturating_duration_since(at).as_millis()).unwrap_or(u64::MAX)
        };

        NodeSessionStatus {
            node: node.clone(),
            alive: self.is_alive(node, now, ended),
            ended_ms: ended.map(ms_since),
            silent_ms: renewed.map(|(at, _)| ms_since(*at)),
            observed: renewed
                .map(|(_, observed)| observed.clone())
                .unwrap_or_default(),
        }
    }

    pub(crate) fn is_alive(&self, node: &NodeId, now: Instant, ended: Option<Instant>) -> bool {
        self.exit_seen_at(node, ended).is_none() && now <= self.ends_at(node)
    }

    /// When the node's process was seen to exit, unless the node has renewed its lease since.
    fn exit_seen_at(&self, node: &NodeId, ended: Option<Instant>) -> Option<Instant> {
        let renewed = self.renewed.get(node);
        ended.filter(|at| renewed.is_none_or(|(renewed, _)| *renewed < *at + ON_ITS_WAY))
    }

    /// A marker in a node's reports that changes whenever the node has something urgent to report.
    pub(crate) fn urgent_mark(&self, node: &NodeId) -> Option<bytes::Bytes> {
        self.renewed.get(node)?.1.get(URGENT).cloned()
    }

    /// When a node's session expires if the node does not renew it again.
    #[must_use]
    pub fn ends_at(&self, node: &NodeId) -> Instant {
        let expiry = self.lease.expiry();
        match (self.renewed.get(node), &self.former_zone) {
            (Some((at, _)), _) => (*at).max(self.grace_from) + expiry,
            // A node that runs needs some time to find the new leader.
            (None, Some((zone, renewed_until))) if *zone == node.zone() => {
                (*renewed_until + expiry).max(self.grace_from + 2 * self.lease.renew_every())
            }
            (None, _) => self.grace_from + expiry,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node() -> NodeId {
        "us-east-1a-1".parse().unwrap()
    }

    fn table(now: Instant) -> NodeSessionTable {
        NodeSessionTable::new(
            LeaseConfig {
                lease_ms: 1_000,
                margin_ms: 100,
            },
            now,
        )
    }

    #[test]
    fn a_session_lasts_a_lease_and_the_margin() {
        let start = Instant::now();
        let mut table = table(start);
        table.renew(
            node(),
            start + Duration::from_millis(500),
            EngineReportsByKey::new(),
        );
        assert!(
            table
                .session(&node(), start + Duration::from_millis(1_600), None)
                .alive
        );
        assert!(
            !table
                .session(&node(), start + Duration::from_millis(1_601), None)
                .alive
        );
    }

    #[test]
    fn a_process_that_has_ended_has_no_session_until_it_renews() {
        let start = Instant::now();
        let mut table = table(start);
        let at = |ms| start + Duration::from_millis(ms);
        table.renew(node(), at(100), EngineReportsByKey::new());
        let alive = |table: &NodeSessionTable, ended, now| {
            let session = table.session(&node(), at(now), Some(at(ended)));
            assert_eq!(session.alive, session.ended_ms.is_none());
            session.alive
        };
        assert!(!alive(&table, 200, 201));
        assert!(!alive(&table, 50, 201), "that was on its way when it ended");
        table.renew(node(), at(600), EngineReportsByKey::new());
        assert!(alive(&table, 50, 601), "it has renewed since");
    }

    #[test]
    fn a_new_leader_gives_every_node_a_whole_lease() {
        let start = Instant::now();
        let table = table(start);
        assert!(
            table
                .session(&node(), start + Duration::from_millis(1_100), None)
                .alive
        );
        assert!(
            !table
                .session(&node(), start + Duration::from_millis(1_101), None)
                .alive
        );
    }

    #[test]
    fn the_former_leaders_zone_counts_from_its_last_quorum() {
        let silent_from = Instant::now();
        let at = |ms| silent_from + Duration::from_millis(ms);
        let other: NodeId = "us-east-1b-1".parse().unwrap();
        let elected_at = |ms| {
            let mut table = table(at(ms));
            table.shorten_grace(node().zone(), silent_from);
            table
        };
        let mut table = elected_at(600);
        assert_eq!(table.ends_at(&node()), at(1_100));
        assert_eq!(table.ends_at(&other), at(1_700));
        table.renew(node(), at(700), EngineReportsByKey::new());
        assert_eq!(table.ends_at(&node()), at(1_800));

        let mut late = elected_at(5_000);
        assert_eq!(late.ends_at(&node()), at(5_332), "two renewals");
        late.poll(at(6_000));
        assert_eq!(late.ends_at(&node()), at(7_100), "the leader was stopped");
    }

    #[test]
    fn a_leader_that_was_stopped_starts_all_leases_again() {
        let start = Instant::now();
        let mut table = table(start);
        table.renew(node(), start, EngineReportsByKey::new());
        let resumed = start + Duration::from_secs(60);
        table.poll(resumed);
        assert!(
            table
                .session(&node(), resumed + Duration::from_millis(1_100), None)
                .alive
        );
    }

    #[test]
    fn a_late_renewal_does_not_undo_a_newer_one() {
        let start = Instant::now();
        let mut table = table(start);
        table.renew(
            node(),
            start + Duration::from_millis(900),
            EngineReportsByKey::new(),
        );
        table.renew(
            node(),
            start + Duration::from_millis(100),
            EngineReportsByKey::new(),
        );
        assert!(
            table
                .session(&node(), start + Duration::from_millis(1_900), None)
                .alive
        );
    }

    #[test]
    fn a_renewal_is_news_when_its_report_differs_or_it_was_missed() {
        let start = Instant::now();
        let mut table = table(start);
        let lag = |ms: u8| EngineReportsByKey::from([(String::from("lag"), vec![ms].into())]);
        let mut is_news =
            |at_ms, lag| table.renew(node(), start + Duration::from_millis(at_ms), lag);
        assert!(is_news(0, lag(1)));
        assert!(!is_news(500, lag(1)));
        assert!(is_news(1_000, lag(2)));
        assert!(!is_news(900, lag(1)));
        assert!(is_news(2_200, lag(2)));
    }
}
