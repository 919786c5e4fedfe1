//! A snapshot of the region's nodes, their liveness and their reports, as the catalog's leader sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::de::DeserializeOwned;

use quorate_base::NodeId;
use quorate_consensus::ON_ITS_WAY;

use crate::draining_nodes::DrainingNode;
use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::messages::{NodeSessionStatus, NodeSessions};

/// A snapshot of the region's nodes.
#[derive(Debug, Clone)]
pub struct NodeRoster {
    sessions: BTreeMap<NodeId, NodeSessionStatus>,
    /// For how long nodes have been without a session.
    away: BTreeMap<NodeId, Duration>,
    /// The nodes that are being decommissioned.
    leaving: BTreeSet<NodeId>,
}

impl NodeRoster {
    /// Builds a snapshot of the region's nodes from their sessions. `away` says how long each node without a session has been down.
    ///
    /// # Errors
    /// When the catalog's records of leaving nodes cannot be read.
    pub fn new(
        view: &View,
        sessions: NodeSessions,
        away: BTreeMap<NodeId, Duration>,
    ) -> Result<NodeRoster, CatalogError> {
        let sessions = sessions.sessions.into_iter();
        Ok(NodeRoster {
            sessions: sessions.map(|s| (s.node.clone(), s)).collect(),
            away,
            leaving: DrainingNode::nodes(view)?,
        })
    }

    /// Lists the region's nodes, each with whether its lease may still be valid.
    pub fn nodes(&self) -> impl Iterator<Item = (&NodeId, bool)> {
        let sessions = self.sessions.values();
        sessions.map(|session| (&session.node, session.alive))
    }

    /// Whether the node's lease with the catalog's leader may still be valid.
    #[must_use]
    pub fn is_alive(&self, node: &NodeId) -> bool {
        self.sessions.get(node).is_some_and(|session| session.alive)
    }

    /// The nodes that may still act on their leases.
    #[must_use]
    pub fn alive(&self) -> BTreeSet<NodeId> {
        let alive = self.nodes().filter(|(_, alive)| *alive);
        alive.map(|(node, _)| node.clone()).collect()
    }

    /// The nodes that are certainly up: this leader heard from them well after it last heard from any node whose session expired. A
    /// node that failed at the same time as an expired one may still count as alive. Renewals come several times per half session.
    /// A process exit is detected at once, and puts the other nodes of its zone in doubt until they renew.
    #[must_use]
    pub fn heard(&self) -> BTreeSet<NodeId> {
        let sessions = || self.sessions.values();
        let silences = sessions().filter(|session| !session.alive && session.ended_ms.is_none());
        let on_its_way_ms = u64::try_from(ON_ITS_WAY.as_millis()).unwrap_or(u64::MAX);
        let lost_ms = silences.filter_map(|session| session.silent_ms).min();
        let is_there = |session: &NodeSessionStatus| {
            let silent_ms = session.silent_ms?;
            let mut ended = sessions().filter(|other| other.node.zone() == session.node.zone());
            let after = |ended_ms: u64| silent_ms + on_its_way_ms < ended_ms;
            let after_those = ended.all(|other| other.ended_ms.is_none_or(after));
            Some(after_those && lost_ms.is_none_or(|lost| silent_ms <= lost / 2))
        };
        let heard = sessions().filter(|session| session.alive && is_there(session) == Some(true));
        heard.map(|session| session.node.clone()).collect()
    }

    /// Whether a node counts as alive only because this leader is new. Its reports are unknown, not missing.
    #[must_use]
    pub fn is_awaited(&self, node: &NodeId) -> bool {
        self.sessions
            .get(node)
            .is_some_and(|session| session.alive && session.silent_ms.is_none())
    }

    /// Whether the node is being decommissioned.
    #[must_use]
    pub fn leaves(&self, node: &NodeId) -> bool {
        self.leaving.contains(node)
    }

    /// The nodes that are being decommissioned.
    #[must_use]
    pub fn leaving(&self) -> &BTreeSet<NodeId> {
        &self.leaving
    }

    /// Whether new copies of resources may be placed on the node.
    #[must_use]
    pub fn accepts_placement(&self, node: &NodeId) -> bool {
        self.is_alive(node) && !self.leaves(node)
    }

    /// How long the node has been without a session.
    #[must_use]
    pub fn downtime(&self, node: &NodeId) -> Duration {
        self.away.get(node).copied().unwrap_or_default()
    }

    /// How long the node has been without a session, in milliseconds.
    #[must_use]
    pub fn downtime_ms(&self, node: &NodeId) -> u64 {
        u64::try_from(self.downtime(node).as_millis()).unwrap_or(u64::MAX)
    }

    /// How long the node has been down, and so unfit to hold data; the maximum for a node that is being decommissioned.
    #[must_use]
    pub fn unfit_ms(&self, node: &NodeId) -> u64 {
        if self.leaves(node) {
            u64::MAX
        } else {
            self.downtime_ms(node)
        }
    }

    /// The node's last status report under `key`; none if it is absent, or this build cannot read it.
    #[must_use]
    pub fn report<T: DeserializeOwned>(&self, node: &NodeId, key: &str) -> Option<T> {
        let observed = &self.sessions.get(node)?.observed;
        serde_json::from_slice(observed.get(key)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Catalog;

    fn heard(sessions: &[(&str, Option<u64>, Option<u64>)]) -> Vec<String> {
        let session =
            |(node, silent_ms, ended_ms): &(&str, Option<u64>, Option<u64>)| NodeSessionStatus {
                node: node.parse().unwrap(),
                alive: ended_ms.is_none() && silent_ms.is_some_and(|ms| ms <= 2_000),
                ended_ms: *ended_ms,
                silent_ms: *silent_ms,
                observed: Default::default(),
            };
        let sessions = NodeSessions {
            leader: "us-east-1a-1".parse().unwrap(),
            term: 1,
            sessions: sessions.iter().map(session).collect(),
        };
        let roster =
            NodeRoster::new(Catalog::in_memory().view(), sessions, BTreeMap::new()).unwrap();
        roster.heard().iter().map(NodeId::to_string).collect()
    }

    #[test]
    fn who_may_have_gone_with_a_lost_node_is_not_heard_until_it_renews() {
        let a1 = "us-east-1a-1";
        let a2 = "us-east-1a-2";
        let b1 = "us-east-1b-1";
        // After one session has expired, every node that has been silent about as long may be down too, in any zone.
        let out = [
            (a1, Some(2_100), None),
            (a2, Some(1_500), None),
            (b1, Some(200), None),
        ];
        assert_eq!(heard(&out), [b1]);
        // After a node's process has exited, the other nodes of its zone may be down too.
        let ended = |silent_ms| {
            heard(&[
                (a1, Some(900), Some(600)),
                (a2, Some(silent_ms), None),
                (b1, Some(250), None),
            ])
        };
        assert_eq!(ended(700), [b1]);
        assert_eq!(ended(200), [b1], "that may have been on its way");
        assert_eq!(ended(50), [a2, b1]);
    }
}
