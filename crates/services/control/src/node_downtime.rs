//! How long nodes have been down, by the leader's own monotonic clock. Pure: time comes in.
//!
//! A leader counts only from the start of its own term.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use quorate_base::NodeId;

use crate::messages::NodeSessions;

/// When each node went down, within one leader's term.
#[derive(Debug, Default)]
pub struct NodeDownSinceTimes {
    term: u64,
    since: BTreeMap<NodeId, Instant>,
}

impl NodeDownSinceTimes {
    /// Records which nodes are up, and returns each other node's downtime.
    pub fn note(&mut self, sessions: &NodeSessions, now: Instant) -> BTreeMap<NodeId, Duration> {
        if self.term != sessions.term {
            self.term = sessions.term;
            self.since.clear();
        }
        let (here, away): (Vec<_>, Vec<_>) = sessions.sessions.iter().partition(|s| s.alive);
        for session in here {
            self.since.remove(&session.node);
        }
        let lasts = away.into_iter().map(|session| {
            let since = *self.since.entry(session.node.clone()).or_insert(now);
            (session.node.clone(), now.saturating_duration_since(since))
        });
        lasts.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::NodeSessionStatus;

    #[test]
    fn an_absence_is_counted_within_one_term() {
        let node: NodeId = "us-east-1a-1".parse().unwrap();
        let sessions = |term, alive| NodeSessions {
            leader: node.clone(),
            term,
            sessions: vec![NodeSessionStatus {
                node: node.clone(),
                alive,
                ended_ms: None,
                silent_ms: None,
                observed: Default::default(),
            }],
        };
        let start = Instant::now();
        let mut absence = NodeDownSinceTimes::default();
        let mut away = |term, alive, s| {
            let now = start + Duration::from_secs(s);
            let away = absence.note(&sessions(term, alive), now);
            away.get(&node).map(Duration::as_secs)
        };
        assert_eq!(away(1, true, 0), None);
        assert_eq!(away(1, false, 1), Some(0));
        assert_eq!(away(1, false, 11), Some(10));
        assert_eq!(away(1, true, 12), None);
        assert_eq!(away(1, false, 13), Some(0));
        assert_eq!(away(2, false, 30), Some(0));
        assert_eq!(away(2, false, 40), Some(10));
    }
}
