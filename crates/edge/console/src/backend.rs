//! The console's interface to the installation that it shows.

use serde::{Deserialize, Serialize};

use quorate_base::{BoxedFuture, NodeId, RegionName, ZoneName};
use quorate_network::SecurityGroupChange;

use crate::live_state::LiveState;

/// The web console's interface to the regions behind one gateway. Errors are messages for the user.
pub trait ConsoleBackend: Send + Sync {
    /// Keeps `board`, the state that the console shows, up to date. The future is polled only while a browser watches.
    fn watch<'a>(&'a self, board: &'a LiveState) -> BoxedFuture<'a, ()>;

    /// Runs an operator's action, such as a fault or a drill. Background work publishes its progress to the console's state,
    /// `board`.
    fn act<'a>(
        &'a self,
        action: FaultOrDrillAction,
        board: &'a LiveState,
    ) -> BoxedFuture<'a, Result<(), String>>;

    /// The last lines of each log of a node or a resource.
    fn logs<'a>(&'a self, of: &'a str) -> BoxedFuture<'a, Result<Vec<LogTail>, String>>;

    /// The rows of `quorate backups` for the resources of this name. AWS's APIs tell neither gaps nor trial restores.
    fn backups<'a>(
        &'a self,
        region: &'a RegionName,
        id: &'a str,
    ) -> BoxedFuture<'a, Result<serde_json::Value, String>>;

    /// Runs one of the tools of `quorate copies` and `quorate scrub`, and returns its rows or sentences.
    fn copies(
        &self,
        request: CopyRepairToolRequest,
    ) -> BoxedFuture<'_, Result<serde_json::Value, String>>;

    /// Changes a security group, as `quorate security-group` does.
    fn change_group(
        &self,
        request: SecurityGroupChangeRequest,
    ) -> BoxedFuture<'_, Result<(), String>>;

    /// The text of the `/metrics` page. Metrics that are costly to collect may be missing unless `is_interested` is set.
    fn metrics(&self, is_interested: bool) -> String;
}

/// An operator's action in the console: injecting or ending a fault, or running a drill.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "on", rename_all = "lowercase", deny_unknown_fields)]
pub enum FaultOrDrillAction {
    /// Acts on all nodes of a zone.
    Zone {
        /// The target zone.
        zone: ZoneName,
        /// The operation on the zone's nodes.
        verb: NodeFaultOperation,
    },
    /// Kills, starts, pauses or resumes one node.
    Node {
        /// The target node.
        node: NodeId,
        /// The operation on the node.
        verb: NodeFaultOperation,
    },
    /// Cuts, delays or restores the link between two regions, in both directions.
    Link {
        /// The two linked regions.
        ends: [RegionName; 2],
        /// Whether the link between the regions is cut.
        cut: bool,
        /// The latency added to each request and each response.
        delay_ms: u64,
    },
    /// Runs a fault drill, as `quorate drill` does.
    Drill {
        /// The drill's name, as on the command line: `multi-az`.
        kind: String,
        /// The fault to inject, as on the command line: `kill-zone`.
        fault: String,
    },
}

/// A request to change one security group.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SecurityGroupChangeRequest {
    /// The group's region.
    pub region: RegionName,
    /// The group's id.
    pub group: String,
    /// The change to make.
    pub change: SecurityGroupChange,
}

/// A request about the copies of one resource.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CopyRepairToolRequest {
    /// The resource's region.
    pub region: RegionName,
    /// `KIND/NAME`, as on the command line.
    pub resource: String,
    /// The tool to run.
    pub tool: MemberRepairOperation,
}

/// A tool for the copies of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberRepairOperation {
    /// Lists them.
    List,
    /// Verifies them.
    Scrub,
    /// Replaces this node's copy.
    Rebuild(NodeId),
    /// Says what would be lost if this node's copy led, and with `true` makes it lead.
    ContinueFrom(NodeId, bool),
    /// Stores the retired copy with this number as a snapshot of this name.
    Snapshot(u64, String),
}

/// An operation on nodes and their engines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeFaultOperation {
    /// SIGKILL.
    Kill,
    /// Starts those of the targeted nodes that are down.
    Start,
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
}

/// The last lines of one log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LogTail {
    /// A label that names the node and its log.
    pub name: String,
    /// The log's lines, oldest first.
    pub lines: Vec<String>,
}
