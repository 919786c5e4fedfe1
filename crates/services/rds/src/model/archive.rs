//! Whether nodes can use the archive, and which owners of backups know that one cannot.

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;
use quorate_control::Record;

/// The result of a node's last check of the archive, as its session carries it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveReport {
    /// Why the node cannot use the archive; none where it can.
    pub trouble: Option<String>,
}

impl ArchiveReport {
    /// This report's key among the observations that a node sends with its session.
    pub const KEY: &'static str = "archive";
}

/// An event has told the owner of an instance or cluster that a node cannot take its backups. Id in the catalog: the resource id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchiveNotice {
    /// The node that the event named.
    pub(crate) node: NodeId,
}

impl Record for ArchiveNotice {
    const TABLE: &'static str = "rds/archive-notice";
    const VERSION: u32 = 1;
}
