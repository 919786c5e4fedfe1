//! Sends a snapshot to a replica that is behind the start of the log.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use tokio::sync::Semaphore;

use quorate_cipher::{ScratchFile, ScratchReader};

use crate::host::blocking;
use crate::host::config::{
    SNAPSHOT_LOAD_TIMEOUT, SNAPSHOT_PIECE_BYTES, SNAPSHOT_PIECE_TIMEOUT, SNAPSHOTS_SENT_MAX,
};
use crate::host::machine_adapter::AppliedPosition;
use crate::host::messages::{INSTALL, PIECE, SnapshotChunk, SnapshotInstallRequest};
use crate::host::openraft_type_config::{GroupId, Vote};
use crate::host::peer_client::PeerClientContext;
use crate::host::state_machine::DurableStateMachine;
use crate::single_group_types::VoterNodeAddress;

/// Sends snapshots of a host's groups, a few at a time.
pub(crate) struct SnapshotSender {
    hub: Weak<PeerClientContext>,
    folder: PathBuf,
    places: Semaphore,
}

impl SnapshotSender {
    /// Creates the sender of Raft snapshots. It keeps each snapshot's file in `folder` during the transfer.
    pub(crate) fn new(hub: &Arc<PeerClientContext>, folder: PathBuf) -> SnapshotSender {
        SnapshotSender {
            hub: Arc::downgrade(hub),
            folder,
            places: Semaphore::new(SNAPSHOTS_SENT_MAX),
        }
    }

    /// Sends `peer` a snapshot of the group to install, and returns the peer's Raft vote afterwards.
    pub(crate) async fn send(
        &self,
        group: GroupId,
        peer: &VoterNodeAddress,
        vote: Vote,
    ) -> Result<Vote, String> {
        let _place = self.places.acquire().await.map_err(|e| e.to_string())?;
        let hub = self.hub.upgrade().ok_or("the host is stopping")?;
        let cell = hub.registry.get(group).ok_or("the group is stopped")?;
        // Keep the log that follows the snapshot, so that the peer can catch up.
        let _kept = cell.keep_log();
        let transfer = rand::random();
        let folder = self.folder.clone();
        let machine = cell.machine.clone();
        let written = blocking::run(move || write_out(machine.as_ref(), &folder)).await;
        let (file, mark) = written
            .map_err(|e| e.to_string())?
            .map_err(|e| e.to_string())?;
        let length = send_pieces(&hub, group, peer, transfer, &file).await?;
        let install = SnapshotInstallRequest {
            from: hub.pulse.from,
            group,
            transfer,
            length,
            vote,
            meta: mark.meta(),
        };
        tracing::info!(%group, %peer, length, "sent a snapshot");
        hub.transport
            .call(peer, INSTALL, &install, SNAPSHOT_LOAD_TIMEOUT)
            .await
            .map_err(|e| e.to_string())
    }
}

fn write_out(
    machine: &dyn DurableStateMachine,
    folder: &Path,
) -> io::Result<(ScratchFile, AppliedPosition)> {
    let writing = ScratchFile::new_in(folder)?;
    let mut out = io::BufWriter::with_capacity(1 << 18, writing);
    let mark = machine.write_snapshot(&mut out)?;
    let file = out.into_inner()?;
    let mark = AppliedPosition::from_bytes(&mark).map_err(io::Error::other)?;
    Ok((file, mark))
}

async fn send_pieces(
    hub: &PeerClientContext,
    group: GroupId,
    peer: &VoterNodeAddress,
    transfer: u64,
    file: &ScratchFile,
) -> Result<u64, String> {
    let mut reading = file.reader();
    let mut offset = 0;
    loop {
        if !hub.talks_to(peer.id()) {
            return Err(String::from("the link is cut"));
        }
        let read = blocking::run(move || read_piece(reading)).await;
        let (file, bytes) = read
            .map_err(|e| e.to_string())?
            .map_err(|e| e.to_string())?;
        reading = file;
        let length = bytes.len() as u64;
        if length == 0 && offset > 0 {
            return Ok(offset);
        }
        let piece = SnapshotChunk {
            from: hub.pulse.from,
            group,
            transfer,
            offset,
            bytes,
        };
        let sent = hub
            .transport
            .call::<_, ()>(peer, PIECE, &piece, SNAPSHOT_PIECE_TIMEOUT);
        sent.await.map_err(|e| e.to_string())?;
        if length == 0 {
            return Ok(0);
        }
        offset += length;
    }
}

fn read_piece(mut file: ScratchReader) -> io::Result<(ScratchReader, Bytes)> {
    let mut bytes = Vec::with_capacity(SNAPSHOT_PIECE_BYTES);
    Read::by_ref(&mut file)
        .take(SNAPSHOT_PIECE_BYTES as u64)
        .read_to_end(&mut bytes)?;
    Ok((file, bytes.into()))
}
