//! Records whether nodes can use the archive, and which resources' owners were notified that a node cannot.

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;
use quorate_control::Record;

/// The result of a node's last check of the archive, which it sends with each session renewal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeArchiveAccessReport {
    /// Why the node cannot use the archive; none where it can.
    pub trouble: Option<String>,
}

impl NodeArchiveAccessReport {
    /// This report's key among the observations that a node sends with its session.
    pub const KEY: &'static str = "archive";
}

/// Records that an event warned the owner of an instance or cluster that a node cannot use the archive. Id in the catalog: the
/// resource id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchiveOutageNoticeRecord {
    /// The node that the warning named as unable to use the archive.
    pub(crate) node: NodeId,
}

impl Record for ArchiveOutageNoticeRecord {
    const TABLE: &'static str = "rds/archive-notice";
    const VERSION: u32 = 1;
}
