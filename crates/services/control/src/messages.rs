//! RPC messages for the catalog's voters.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, Revision};
use quorate_consensus::VoterNodeAddress;

use crate::key_value_map::{CatalogKeyValueMap, KeyChange};

pub(crate) const COMMIT: &str = "catalog.commit";
pub(crate) const BARRIER: &str = "catalog.barrier";
pub(crate) const WATCH: &str = "catalog.watch";
pub(crate) const RENEW: &str = "session.renew";
pub(crate) const SESSIONS: &str = "session.list";
/// The beginning of the keys under which a node reports warnings.
pub(crate) const WARNING: &str = "warning/";

/// A key among the status reports that a node sends with each session renewal. Its value changes with each urgent report, which
/// makes the catalog's leader wake its controllers.
pub(crate) const URGENT: &str = "urgent";

/// A voter's reply to a request that only the catalog's leader can answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LeaderReply<T> {
    /// This voter is the catalog's leader, and this is its answer.
    Answer(T),
    /// This voter is not the catalog's leader. The named voter may be.
    Elsewhere(Option<VoterNodeAddress>),
    /// This voter may be the catalog's leader, but no quorum answered.
    NoQuorum(String),
}

/// Asks for what changed after a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WatchRequest {
    /// The revision of the caller's catalog view.
    pub(crate) since: Revision,
}

/// The reply to a watch request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WatchResponse {
    /// All changes after the request's revision, up to this one.
    Changes(Revision, Vec<KeyChange>),
    /// The whole catalog, sent when the voter no longer has the individual changes.
    Whole(CatalogKeyValueMap),
}

/// A node's status reports on its engines, by a key that the service chose. They are opaque to this crate. `Bytes` serializes like
/// a `Vec<u8>`, but is read in one piece, not byte by byte.
pub type EngineReportsByKey = BTreeMap<String, Bytes>;

/// Renews a node's session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseRenewalRequest {
    /// The node that renews: it must be the caller.
    pub(crate) node: NodeId,
    /// All of the node's current status reports.
    pub(crate) observed: EngineReportsByKey,
}

/// A session as the leader sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSessionStatus {
    /// The node that the session belongs to.
    pub node: NodeId,
    /// Whether the node's lease may still be in force.
    pub alive: bool,
    /// Milliseconds since the node's process was seen to exit; none if it was not, or the node has renewed its session since.
    pub ended_ms: Option<u64>,
    /// Milliseconds since the last renewal; none when this leader has not heard of it.
    pub silent_ms: Option<u64>,
    /// The status reports from the node's last session renewal.
    pub observed: EngineReportsByKey,
}

impl NodeSessionStatus {
    /// The node's warnings for the operator, by their subjects; none while it is down.
    #[must_use]
    pub fn warnings(&self) -> BTreeMap<String, String> {
        let warning = |(key, sentence): (&String, &Bytes)| {
            Some((
                key.strip_prefix(WARNING)?.to_owned(),
                String::from_utf8_lossy(sentence).into_owned(),
            ))
        };
        self.observed
            .iter()
            .filter(|_| self.alive)
            .filter_map(warning)
            .collect()
    }
}

/// The sessions of all nodes, as the catalog's leader sees them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSessions {
    /// The leader that sent this reply.
    pub leader: NodeId,
    /// The leader's Raft term.
    pub term: u64,
    /// Every registered node.
    pub sessions: Vec<NodeSessionStatus>,
}
