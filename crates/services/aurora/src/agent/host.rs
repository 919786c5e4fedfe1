//! The configuration and dependencies of Aurora's agent.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::Rng;
use tokio::sync::mpsc;
use tokio::sync::watch;

use quorate_archive::Archive;
use quorate_base::Epoch;
use quorate_rds::agent::AgentHost;
use quorate_region::transport::Caller;
use quorate_volume::protocol::VolumeId;
use quorate_volume::{Layout, SegmentHost};

use crate::agent::mount::MountState;
use crate::mount::MountOrder;

/// The configuration of Aurora's agent.
#[derive(Debug, Clone)]
pub struct AuroraConfig {
    /// The folder of this node's members: mount points, overlays, logs.
    pub folder: PathBuf,
    /// The folder of files on their way to the archive or from there.
    pub transfers: PathBuf,
    /// How long a file of log may grow before it goes to the archive.
    pub backup_every: Duration,
    /// The most bytes of pages that one trial restore compares.
    pub trial_bytes_max: u64,
    /// The file with the node's credentials, which mount processes use to reach segments.
    pub identity: PathBuf,
    /// Bytes of pages that a mount keeps in memory.
    pub cache_bytes: usize,
    /// The size of a reader's locally written pages (its overlay) at which the reader restarts on a newer view of the volume.
    pub overlay_bytes_max: u64,
    /// How long idle sessions may stay on a reader's replaced engine.
    pub drain_time: Duration,
}

/// The agent's shared dependencies.
pub struct AuroraHost {
    pub(super) config: AuroraConfig,
    /// The DB instance agent's dependencies, which Aurora shares: engines, OS account, certificates, catalog and lease.
    pub(super) base: Arc<AgentHost>,
    pub(super) segments: Arc<SegmentHost>,
    pub(super) caller: Arc<Caller>,
    /// Where snapshots are; none where this node has no archive that it can use.
    pub(super) archive: Option<Archive>,
    /// The id of this incarnation of the agent.
    pub(super) run: u64,
    /// The mounts that run here, by `Slot::name`.
    pub(super) mounts: Mutex<BTreeMap<String, MountHandle>>,
}

/// A mount as the rest of the agent sees it.
#[derive(Clone)]
pub(super) struct MountHandle {
    pub(super) volume: VolumeId,
    /// The epoch at which the mount writes; none for a reader's mount.
    pub(super) at: Option<Epoch>,
    pub(super) orders: mpsc::Sender<MountOrder>,
    pub(super) state: watch::Receiver<MountState>,
    /// The placement of the volume's segments, as last sent to the mount process.
    pub(super) told: Arc<Mutex<Option<Layout>>>,
}

impl AuroraHost {
    /// Creates the agent's shared state.
    #[must_use]
    pub fn new(
        config: AuroraConfig,
        base: Arc<AgentHost>,
        segments: Arc<SegmentHost>,
        caller: Arc<Caller>,
        archive: Option<Archive>,
    ) -> AuroraHost {
        AuroraHost {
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
