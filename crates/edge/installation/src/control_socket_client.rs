//! Commands to a running `quorate up`, over its control socket: one JSON line each way.

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use quorate_base::{NodeId, UnixMillis, ZoneName};
use quorate_console::NodeFaultOperation;

use crate::layout::DataFolder;
use crate::process_tree::NodeChildEngineProcess;

/// Longest line that is read.
pub const LINE_BYTES_MAX: u64 = 1 << 20;

/// A command to a running `quorate up`, which lists, kills, starts, pauses or resumes a zone or a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ControlSocketCommand {
    /// Lists the state of the nodes of all zones.
    List,
    /// Sends SIGKILL to the zone's nodes and their engines.
    Kill(ZoneName),
    /// Starts the zone's nodes.
    Start(ZoneName),
    /// Sends SIGSTOP to the zone's nodes and their engines.
    Pause(ZoneName),
    /// SIGCONT to its nodes and engines.
    Resume(ZoneName),
    /// Kill, start, pause or resume a single node.
    Node(NodeId, NodeFaultOperation),
    /// Lists the state of all nodes without searching for their engine processes, so it is cheap to poll.
    States,
}

/// A node as `zone list` shows it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeListingRow {
    /// Its zone.
    pub zone: ZoneName,
    /// The node's name.
    pub node: NodeId,
    /// `running`, `paused` or `down`.
    pub state: String,
    /// When a command last killed or paused the node; none while it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<UnixMillis>,
    /// Its process, while it has one.
    pub pid: Option<i32>,
    /// The processes of the database engines that run on the node.
    pub engines: Vec<NodeChildEngineProcess>,
    /// The PIDs of the FUSE processes that serve Aurora volumes on this node.
    pub mounts: Vec<i32>,
}

/// The reply of `quorate up` to a command on a zone or a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ControlSocketReply {
    /// The action succeeded. Lists the nodes of the affected zone, or of all zones.
    Done(Vec<NodeListingRow>),
    /// The action failed, with this error message.
    Failed(String),
}

/// Sends a command over the control socket of the `quorate up` that runs on a data folder.
pub async fn ask_control(
    layout: &DataFolder,
    action: &ControlSocketCommand,
) -> anyhow::Result<Vec<NodeListingRow>> {
    let mut stream = UnixStream::connect(layout.socket())
        .await
        .with_context(|| {
            format!(
                "no `quorate up` runs on {}: start one first",
                layout.root().display()
            )
        })?;
    let mut line = serde_json::to_vec(action)?;
    line.push(b'\n');
    stream.write_all(&line).await?;
    let mut answer = String::new();
    stream
        .take(LINE_BYTES_MAX)
        .read_to_string(&mut answer)
        .await?;
    match serde_json::from_str(&answer).context("`quorate up` ended before it answered")? {
        ControlSocketReply::Done(rows) => Ok(rows),
        ControlSocketReply::Failed(why) => bail!(why),
    }
}
