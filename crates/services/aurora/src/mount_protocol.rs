//! The protocol between an agent and a mount process: one line of JSON per message.
//!
//! The process is `quorate volume-mount`. It ends, and its mount with it, when its standard input is
//! closed: nothing of an engine outlives its node.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;
use quorate_volume::protocol::{Lsn, VolumeEpoch};
use quorate_volume::{VolumeSegmentLayout, VolumeStatus};

/// The subcommand that runs a mount process.
pub const MOUNT_COMMAND: &str = "volume-mount";

/// The first line to a mount process: what to mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountSpec {
    /// The file of the node's identity.
    pub identity: PathBuf,
    /// The node on which the mount process runs.
    pub node: NodeId,
    /// Where the volume's segments lie.
    pub layout: VolumeSegmentLayout,
    /// Where it is mounted: an empty folder.
    pub mountpoint: PathBuf,
    /// The uid and gid that own the file system's root.
    pub owner: (u32, u32),
    /// The user id that the mounted file system reports as its files' owner, instead of the stored one.
    pub engine_uid: u32,
    /// Bytes of pages that are kept in memory.
    pub cache_bytes: usize,
    /// Whether to mount as the writer or as a reader.
    pub mode: MountMode,
}

/// Whether a volume is mounted by its writer or by a reader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountMode {
    /// The volume is mounted read-write, by its only writer.
    Writer {
        /// The epoch that the catalog handed out for this mount.
        epoch: VolumeEpoch,
        /// Whether to discard the volume's content first: none of it was ever acknowledged.
        format: bool,
    },
    /// The volume is mounted as a read snapshot (view) of its current state. The reader's own writes go to a local overlay file.
    Reader {
        /// The id of this read snapshot (view), unique among all of the volume's.
        view: u64,
        /// The overlay file, which holds the reader's local writes.
        overlay: PathBuf,
        /// Whether the cluster has no writer that this reader could catch up from. The reader's snapshot of the volume must then
        /// include all acknowledged writes.
        alone: bool,
        /// Whether the reader's mount can switch to newer snapshots of the volume and be promoted ([`ReaderMountControlMessage`]s).
        /// That needs an engine that keeps its files equal to the writer's, block by block.
        follows: bool,
    },
}

/// A command to a running mount process: any line of its input after the first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountControlMessage {
    /// Use this new placement of the volume's segments, because some were added or replaced.
    Layout(VolumeSegmentLayout),
    /// A command for a reader's mount, answered by [`MountEvent::Done`] with the same number.
    Step(u64, ReaderMountControlMessage),
}

/// A command that switches a reader's mount to a newer snapshot (view) of the volume, or advances its promotion
/// (`docs/design/aurora-clusters.md`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReaderMountControlMessage {
    /// Open a new read snapshot (view) of the volume, with all acknowledged writes.
    OpenView(VolumeSegmentLayout),
    /// Switch the mount to the volume snapshot (view) that `OpenView` opened. The engine must have replayed the writer's log up to
    /// that snapshot.
    MoveView,
    /// Open the volume for writing, at an epoch that the catalog assigned for this reader's promotion. That fences the old writer.
    /// The mount keeps serving the reader's files.
    Seal(VolumeEpoch, VolumeSegmentLayout),
    /// Add the WAL that the volume has and the reader lacks to the reader's files. The old writer must be fenced already.
    InheritLog,
    /// Make the promoted reader's files the volume's content. The engine must have replayed all of the log.
    HandOver,
    /// Serve the files of the volume that `Seal` opened for writing, instead of the reader's snapshot. No engine may be running on
    /// the mount.
    Remount,
}

/// A message from a mount process to its agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountEvent {
    /// The progress of opening the volume.
    Opening(String),
    /// The mount process has mounted the volume.
    Mounted {
        /// The volume's LSN when it was mounted.
        at: Lsn,
    },
    /// The volume's status, sent periodically by a writer.
    Status(VolumeStatus),
    /// The size of a reader's locally written pages (its overlay) in bytes, sent periodically.
    Overlay(u64),
    /// The result of the command with this sequence number.
    Done(u64, Result<(), String>),
    /// The mount has ended, and its process exits.
    Ended {
        /// Why the mount ended.
        why: String,
        /// Whether another writer has taken the volume over.
        fenced: bool,
    },
}
