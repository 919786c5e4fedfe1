//! Receives snapshots in chunks, one transfer at a time for each Raft group.
//!
//! Invariant: a snapshot's temporary file exists only during its transfer. A newer transfer, an idle timeout, stopping the group
//! or a host restart deletes it.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use quorate_cipher::{Cipher, EncryptingWriter};

use crate::host::blocking;
use crate::host::boot_clock::BootTime;
use crate::host::config::SNAPSHOT_IDLE_MAX;
use crate::host::incoming_snapshot_file::SnapshotFile;
use crate::host::messages::SnapshotChunk;
use crate::host::openraft_type_config::GroupId;

struct IncomingSnapshot {
    id: u64,
    snapshot: SnapshotFile,
    file: EncryptingWriter<File>,
    length: u64,
    touched: BootTime,
}

/// A host's incoming snapshot transfers. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SnapshotReceiver {
    folder: PathBuf,
    cipher: Cipher,
    transfers: Arc<Mutex<HashMap<GroupId, IncomingSnapshot>>>,
}

impl SnapshotReceiver {
    /// Starts with an empty `folder`: what is in it was left by transfers that ended with the host.
    pub(crate) fn open(folder: &Path, cipher: &Cipher) -> io::Result<SnapshotReceiver> {
        match std::fs::remove_dir_all(folder) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
            _ => std::fs::create_dir_all(folder)?,
        }
        Ok(SnapshotReceiver {
            folder: folder.to_owned(),
            cipher: cipher.clone(),
            transfers: Arc::default(),
        })
    }

    /// Stores a snapshot chunk. The first chunk of a transfer aborts the group's previous transfer.
    pub(crate) async fn take(&self, piece: SnapshotChunk) -> Result<(), String> {
        let incoming = self.clone();
        let taken = blocking::run(move || incoming.take_now(&piece)).await;
        taken.map_err(|e| e.to_string())?.map_err(|e| e.to_string())
    }

    fn take_now(&self, piece: &SnapshotChunk) -> io::Result<()> {
        let mut transfer = self.taken_out(piece)?;
        if transfer.length != piece.offset {
            return Err(io::Error::other("a piece is missing"));
        }
        let bytes: &Bytes = &piece.bytes;
        transfer.file.write_all(bytes)?;
        transfer.length += bytes.len() as u64;
        transfer.touched = BootTime::now();
        self.lock().insert(piece.group, transfer);
        Ok(())
    }

    /// Removes a snapshot transfer from the table while a chunk is written, so that an error drops the transfer and its file.
    fn taken_out(&self, piece: &SnapshotChunk) -> io::Result<IncomingSnapshot> {
        let earlier = self.lock().remove(&piece.group);
        if piece.offset > 0 {
            return earlier
                .filter(|transfer| transfer.id == piece.transfer)
                .ok_or_else(|| io::Error::other("no such transfer"));
        }
        drop(earlier);
        let name = format!("in-{}-{:016x}", piece.group.0, piece.transfer);
        let (snapshot, file) = SnapshotFile::create(&self.folder.join(name), &self.cipher)?;
        Ok(IncomingSnapshot {
            id: piece.transfer,
            snapshot,
            file,
            length: 0,
            touched: BootTime::now(),
        })
    }

    /// Completes a transfer, and returns the received snapshot.
    pub(crate) fn finish(
        &self,
        group: GroupId,
        id: u64,
        length: u64,
    ) -> Result<SnapshotFile, String> {
        let transfer = self.lock().remove(&group);
        match transfer {
            Some(transfer) if transfer.id == id && transfer.length == length => {
                Ok(transfer.snapshot)
            }
            _ => Err(String::from("the transfer is not complete here")),
        }
    }

    /// Aborts the group's incoming snapshot transfer.
    pub(crate) fn forget(&self, group: GroupId) {
        self.lock().remove(&group);
    }

    /// Aborts snapshot transfers that have been idle for too long.
    pub(crate) fn sweep(&self, now: BootTime) {
        self.lock()
            .retain(|_, transfer| now.since(transfer.touched) < SNAPSHOT_IDLE_MAX);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<GroupId, IncomingSnapshot>> {
        self.transfers.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::incoming_snapshot_file::read_snapshot;

    fn piece(transfer: u64, offset: u64, bytes: &'static [u8]) -> SnapshotChunk {
        SnapshotChunk {
            from: 1,
            group: GroupId(7),
            transfer,
            offset,
            bytes: Bytes::from_static(bytes),
        }
    }

    fn files(folder: &Path) -> usize {
        std::fs::read_dir(folder).unwrap().count()
    }

    #[test]
    fn an_interrupted_transfer_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().join("snapshots");
        let incoming = SnapshotReceiver::open(&folder, &Cipher::ephemeral()).unwrap();
        incoming.take_now(&piece(1, 0, b"half")).unwrap();
        incoming.take_now(&piece(2, 0, b"wh")).unwrap();
        assert_eq!(files(&folder), 1, "a second transfer ends the first");
        assert!(incoming.take_now(&piece(1, 4, b"late")).is_err());
        assert_eq!(files(&folder), 0);

        incoming.take_now(&piece(3, 0, b"wh")).unwrap();
        assert!(incoming.take_now(&piece(3, 3, b"gap")).is_err());
        assert_eq!(files(&folder), 0);

        incoming.take_now(&piece(4, 0, b"idle")).unwrap();
        incoming.sweep(BootTime::now());
        assert_eq!(files(&folder), 1);
        incoming.sweep(BootTime::now() + SNAPSHOT_IDLE_MAX);
        assert_eq!(files(&folder), 0);

        std::fs::write(folder.join("in-7-left"), b"by a crash").unwrap();
        SnapshotReceiver::open(&folder, &Cipher::ephemeral()).unwrap();
        assert_eq!(files(&folder), 0);
    }

    #[test]
    fn a_whole_transfer_is_handed_over() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().join("snapshots");
        let incoming = SnapshotReceiver::open(&folder, &Cipher::ephemeral()).unwrap();
        incoming.take_now(&piece(1, 0, b"wh")).unwrap();
        incoming.take_now(&piece(1, 2, b"ole")).unwrap();
        let snapshot = incoming.finish(GroupId(7), 1, 5).unwrap();
        let file = folder.read_dir().unwrap().next().unwrap().unwrap().path();
        let text = io::read_to_string(read_snapshot(&file, &Cipher::ephemeral()).unwrap()).unwrap();
        assert_eq!(text, "whole");
        drop(snapshot);
        assert_eq!(files(&folder), 0);
    }
}
