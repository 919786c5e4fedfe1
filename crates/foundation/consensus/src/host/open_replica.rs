//! Opens a host's folder, and the log and state of each of its replicas.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::host::blocking;
use crate::host::config::RaftHostConfig;
use crate::host::log::{GroupLog, SharedLog};
use crate::host::machine_adapter::AppliedPosition;
use crate::host::openraft_type_config::GroupId;
use crate::host::poison::PoisonFlag;
use crate::host::receive_snapshot::SnapshotReceiver;
use crate::host::received_snapshot_files::UninstalledSnapshotStore;
use crate::host::state_machine::DurableStateMachine;
use crate::single_group_types::VoterId;
use crate::single_group_voter::GroupError;

pub(super) fn unavailable(e: impl std::fmt::Display) -> GroupError {
    GroupError::Unavailable(e.to_string())
}

/// Opens a replica's log and reads its applied position, after finishing any interrupted snapshot install. Blocks.
pub(super) fn open_replica(
    id: GroupId,
    own: VoterId,
    shared: Arc<SharedLog>,
    kept: &UninstalledSnapshotStore,
    machine: &dyn DurableStateMachine,
    birth: Option<AppliedPosition>,
) -> Result<(GroupLog, AppliedPosition), GroupError> {
    let log = GroupLog::open(id, own, shared).map_err(unavailable)?;
    if let Err(e) = kept.load(id, machine) {
        // A snapshot that cannot be installed is not fatal if the old state is intact: the leader will send another.
        tracing::error!(group = %id, error = %e, "a stored snapshot cannot be loaded");
    }
    if !machine.is_complete() {
        let why = "its state was discarded for a snapshot that cannot be loaded";
        return Err(unavailable(why));
    }
    let mark = match (machine.mark().map_err(unavailable)?, birth) {
        (Some(bytes), _) => AppliedPosition::from_bytes(&bytes).map_err(unavailable)?,
        (None, Some(birth)) => {
            // Record the applied position now: a snapshot sent before the first entry is applied needs one.
            machine.apply(&[], &birth.to_bytes()).map_err(unavailable)?;
            birth
        }
        (None, None) => AppliedPosition::default(),
    };
    // The state machine may be ahead of the log, after a snapshot install or because it was created with an initial state.
    if !log.reaches(mark.last).map_err(unavailable)? {
        machine.flush().map_err(unavailable)?;
        log.note_flushed(&mark.meta()).map_err(unavailable)?;
        log.reset_after(mark.last).map_err(unavailable)?;
    }
    kept.drop_kept(id).map_err(unavailable)?;
    Ok((log, mark))
}

pub(super) fn log_folder(folder: &Path) -> PathBuf {
    folder.join("log")
}

pub(super) fn snapshot_folder(folder: &Path) -> PathBuf {
    folder.join("snapshots")
}

pub(super) fn kept_folder(folder: &Path) -> PathBuf {
    folder.join("kept")
}

pub(super) async fn open_folder(
    folder: &Path,
    poison: &Arc<PoisonFlag>,
    config: &RaftHostConfig,
) -> Result<(SharedLog, SnapshotReceiver, UninstalledSnapshotStore), GroupError> {
    let folder = folder.to_owned();
    let poison = poison.clone();
    let faults = config.faults.clone();
    let cipher = config.cipher.clone();
    let open = move || {
        std::fs::create_dir_all(&folder).map_err(unavailable)?;
        let log =
            SharedLog::open(&log_folder(&folder), &cipher, poison, faults).map_err(unavailable)?;
        let incoming =
            SnapshotReceiver::open(&snapshot_folder(&folder), &cipher).map_err(unavailable)?;
        let kept =
            UninstalledSnapshotStore::open(&kept_folder(&folder), &cipher).map_err(unavailable)?;
        Ok((log, incoming, kept))
    };
    blocking::run(open).await.map_err(unavailable)?
}
