//! What an agent and the process that mounts a volume say to each other: a line of JSON for each message.
//!
//! The process is this program again (`quorate volume-mount`). It ends, and its mount with it, when its standard input is
//! closed: nothing of an engine outlives its node.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;
use quorate_volume::protocol::{Lsn, VolumeEpoch};
use quorate_volume::{Layout, VolumeStatus};

/// The word on the command line that makes this program a mount.
pub const MOUNT_COMMAND: &str = "volume-mount";

/// The first line to a mount process: what to mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountSpec {
    /// The file of the node's identity.
    pub identity: PathBuf,
    /// The node.
    pub node: NodeId,
    /// Where the volume's segments lie.
    pub layout: Layout,
    /// Where it is mounted: an empty folder.
    pub mountpoint: PathBuf,
    /// Whom the root of the file system belongs to: user and group.
    pub owner: (u32, u32),
    /// The user id that the mount shows in place of the owner's.
    pub engine_uid: u32,
    /// Bytes of pages that are kept in memory.
    pub cache_bytes: usize,
    /// As what it is mounted.
    pub mode: MountMode,
}

/// As what a volume is mounted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountMode {
    /// By its only writer.
    Writer {
        /// The epoch that the catalog handed out for this mount.
        epoch: VolumeEpoch,
        /// Whether what it holds is thrown away first: nothing in it was ever acknowledged.
        format: bool,
    },
    /// As it is at the moment, with what is written kept beside it.
    Reader {
        /// Names the view among all of the volume's.
        view: u64,
        /// The file that takes what the reader writes itself.
        overlay: PathBuf,
        /// Whether there is no writer whose log has what follows, and the view has to have all that was acknowledged.
        alone: bool,
        /// Whether it takes [`MountStep`]s: its engine keeps its files equal to the writer's, block by block.
        follows: bool,
    },
}

/// Every later line to a mount process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountOrder {
    /// Segments were added or replaced.
    Layout(Layout),
    /// A step, answered by [`MountNews::Done`] with the same number.
    Step(u64, MountStep),
}

/// A step of a reader's mount that follows the volume (`docs/design/aurora-readers.md`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountStep {
    /// Open a view with all that was acknowledged.
    OpenView(Layout),
    /// Move onto that view. The engine has replayed all that it has.
    MoveView,
    /// Open the volume for writing at an epoch that the catalog handed out for this mount. The files stay the reader's.
    Seal(VolumeEpoch, Layout),
    /// Give the reader the rest of the sealed volume's log.
    InheritLog,
    /// Make the reader's files the volume's. The engine has replayed all of the log.
    HandOver,
    /// Serve the sealed volume's files in place of the reader's. No engine runs.
    Remount,
}

/// A line from a mount process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountNews {
    /// Where the opening of the volume stands.
    Opening(String),
    /// The files are there.
    Mounted {
        /// What the volume held when it was mounted.
        at: Lsn,
    },
    /// How the volume stands; from a writer, now and then.
    Status(VolumeStatus),
    /// How large a reader's own pages have become, in bytes; now and then.
    Overlay(u64),
    /// The result of the step with this number.
    Done(u64, Result<(), String>),
    /// It is over: the process ends.
    Ended {
        /// Why.
        why: String,
        /// Whether another writer has taken the volume over.
        fenced: bool,
    },
}
