//! The configuration and dependencies of Aurora's agent.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::RngExt;
use tokio::sync::mpsc;
use tokio::sync::watch;

use quorate_archive::Archive;
use quorate_base::Epoch;
use quorate_rds_agent::NodeAgentContext;
use quorate_region::transport::RpcClient;
use quorate_volume::protocol::VolumeId;
use quorate_volume::{SegmentHost, VolumeSegmentLayout};

use crate::agent::mount_process::MountState;
use crate::mount_protocol::MountControlMessage;

/// The configuration of Aurora's agent.
#[derive(Debug, Clone)]
pub struct AuroraAgentConfig {
    /// The folder of this node's Aurora members: their mount points, readers' local page files (overlays), and logs.
    pub folder: PathBuf,
    /// The folder for temporary files that are being uploaded to the backup archive, or downloaded from it.
    pub transfers: PathBuf,
    /// How long a spooled log file may grow before it is uploaded to the archive.
    pub backup_every: Duration,
    /// The most bytes of pages that one trial restore compares.
    pub trial_bytes_max: u64,
    /// The file with the node's credentials, which mount processes use to reach segments.
    pub identity: PathBuf,
    /// Bytes of pages that a mount keeps in memory.
    pub cache_bytes: usize,
    /// The size of a reader's locally written pages (its overlay) at which the reader restarts on a newer snapshot (view) of the
    /// volume.
    pub overlay_bytes_max: u64,
    /// How long idle sessions may stay on a reader's old engine process after a new one has replaced it.
    pub drain_time: Duration,
}

/// The dependencies that all Aurora instances on a node share.
pub struct AuroraAgentContext {
    pub(super) config: AuroraAgentConfig,
    /// The DB instance agent's dependencies, which Aurora shares: engines, OS account, certificates, catalog and lease.
    pub(super) base: Arc<NodeAgentContext>,
    pub(super) segments: Arc<SegmentHost>,
    pub(super) caller: Arc<RpcClient>,
    /// The backup archive that holds snapshots; none if this node has no usable archive.
    pub(super) archive: Option<Archive>,
    /// The id of this agent process. It changes with each restart of the node.
    pub(super) run: u64,
    /// The FUSE mounts of volumes on this node, by the unique name from `MemberMountSlot::name`.
    pub(super) mounts: Mutex<BTreeMap<String, MountHandle>>,
}

/// A handle through which the Aurora agent's other tasks send commands to a volume's FUSE mount, and watch its state.
#[derive(Clone)]
pub(super) struct MountHandle {
    pub(super) volume: VolumeId,
    /// The epoch at which the mount writes; none for a reader's mount.
    pub(super) at: Option<Epoch>,
    pub(super) orders: mpsc::Sender<MountControlMessage>,
    pub(super) state: watch::Receiver<MountState>,
    /// The placement of the volume's segments, as last sent to the mount process.
    pub(super) sent_layout: Arc<Mutex<Option<VolumeSegmentLayout>>>,
}

impl AuroraAgentContext {
    /// Creates the agent's shared state.
    #[must_use]
    pub fn new(
        config: AuroraAgentConfig,
        base: Arc<NodeAgentContext>,
        segments: Arc<SegmentHost>,
        caller: Arc<RpcClient>,
        archive: Option<Archive>,
    ) -> AuroraAgentContext {
        AuroraAgentContext {
            config,
            base,
            segments,
            caller,
            archive,
            run: rand::rng().random(),
            mounts: Mutex::default(),
        }
    }

    pub(super) fn mounts(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, MountHandle>> {
        self.mounts.lock().expect("no holder panics")
    }
}
