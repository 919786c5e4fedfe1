//! Keeps received snapshots on disk until they are installed in their state machines.
//!
//! ```text
//! file received ─► kept: bytes synced, then its mark ─► loaded by the machine ─► the log begins behind it ─► gone
//! ```
//!
//! Installing a snapshot destroys the old state before the new one is complete. The group relies on what this replica has
//! acknowledged, so it must not restart empty. After a crash it installs the same snapshot again.
//!
//! Invariant: a snapshot's marker file exists only while its data file is complete and synced.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use quorate_cipher::Cipher;

use crate::host::incoming_snapshot_file::{SnapshotFile, read_snapshot};
use crate::host::machine_adapter::AppliedPosition;
use crate::host::openraft_type_config::GroupId;
use crate::host::state_machine::DurableStateMachine;

const BYTES: &str = "snapshot";
const MARK: &str = "mark";
const UNFINISHED: &str = "unfinished";

/// A host's on-disk store of snapshots whose install has not finished. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct UninstalledSnapshotStore {
    folder: PathBuf,
    cipher: Cipher,
}

impl UninstalledSnapshotStore {
    /// Opens `folder`, or makes it.
    pub(crate) fn open(folder: &Path, cipher: &Cipher) -> io::Result<UninstalledSnapshotStore> {
        std::fs::create_dir_all(folder)?;
        let kept = UninstalledSnapshotStore {
            folder: folder.to_owned(),
            cipher: cipher.clone(),
        };
        for entry in std::fs::read_dir(folder)? {
            let path = entry?.path();
            let whole = path.extension().is_some_and(|e| e != UNFINISHED)
                && path.with_extension(MARK).exists();
            if !whole {
                std::fs::remove_file(&path)?;
            }
        }
        Ok(kept)
    }

    fn path(&self, group: GroupId, kind: &str) -> PathBuf {
        self.folder.join(format!("{:016x}.{kind}", group.0))
    }

    fn sync_folder(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }

    /// Stores a received snapshot durably, so that its install can be repeated after a crash. Blocks.
    pub(crate) fn keep(
        &self,
        group: GroupId,
        snapshot: SnapshotFile,
        mark: &[u8],
    ) -> io::Result<()> {
        self.drop_kept(group)?;
        snapshot.open()?.sync_all()?;
        snapshot.move_to(&self.path(group, BYTES))?;
        let unfinished = self.path(group, UNFINISHED);
        let mut file = File::create(&unfinished)?;
        file.write_all(mark)?;
        file.sync_all()?;
        self.sync_folder()?;
        std::fs::rename(&unfinished, self.path(group, MARK))?;
        self.sync_folder()
    }

    /// Installs the group's stored snapshot in the state machine, unless that is already done. Blocks.
    ///
    /// # Errors
    /// When the bytes are damaged or the state machine fails. The stored snapshot stays.
    pub(crate) fn load(&self, group: GroupId, machine: &dyn DurableStateMachine) -> io::Result<()> {
        let Some(bytes) = self.mark(group)? else {
            return Ok(());
        };
        let mark = AppliedPosition::from_bytes(&bytes).map_err(io::Error::other)?;
        if let Some(present) = machine.mark()? {
            let present = AppliedPosition::from_bytes(&present).map_err(io::Error::other)?;
            if present.last >= mark.last {
                return Ok(());
            }
        }
        let mut from = read_snapshot(&self.path(group, BYTES), &self.cipher)?;
        machine.read_snapshot(&mut from, &bytes)?;
        if machine.mark()?.as_deref() == Some(&bytes[..]) {
            return Ok(());
        }
        Err(io::Error::other("a snapshot was loaded without its mark"))
    }

    fn mark(&self, group: GroupId) -> io::Result<Option<Vec<u8>>> {
        match std::fs::read(self.path(group, MARK)) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// Removes the group's stored snapshot. Blocks.
    pub(crate) fn drop_kept(&self, group: GroupId) -> io::Result<()> {
        // Delete the marker file that validates the stored snapshot before its data. The next start cleans up data without a
        // marker.
        for kind in [MARK, BYTES] {
            match std::fs::remove_file(self.path(group, kind)) {
                Ok(()) => self.sync_folder()?,
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(folder: &Path) -> Vec<String> {
        let entries = std::fs::read_dir(folder).unwrap();
        let mut names: Vec<_> = entries
            .map(|e| e.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn received(folder: &Path) -> SnapshotFile {
        let (snapshot, mut file) =
            SnapshotFile::create(&folder.join("in"), &Cipher::ephemeral()).unwrap();
        file.write_all(b"bytes").unwrap();
        snapshot
    }

    #[test]
    fn what_is_kept_is_whole_or_gone_after_a_start() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("kept");
        let kept = UninstalledSnapshotStore::open(&folder, &Cipher::ephemeral()).unwrap();
        let group = GroupId(7);
        kept.keep(group, received(home.path()), b"mark").unwrap();
        assert_eq!(names(home.path()), ["kept"]);
        let both = ["0000000000000007.mark", "0000000000000007.snapshot"];
        UninstalledSnapshotStore::open(&folder, &Cipher::ephemeral()).unwrap();
        assert_eq!(names(&folder), both);
        assert_eq!(kept.mark(group).unwrap().unwrap(), b"mark");

        // A second snapshot replaces the first.
        kept.keep(group, received(home.path()), b"later").unwrap();
        assert_eq!(names(&folder), both);
        assert_eq!(kept.mark(group).unwrap().unwrap(), b"later");

        std::fs::rename(
            folder.join(both[0]),
            folder.join("0000000000000007.unfinished"),
        )
        .unwrap();
        UninstalledSnapshotStore::open(&folder, &Cipher::ephemeral()).unwrap();
        assert!(names(&folder).is_empty(), "bytes without a mark");

        kept.keep(group, received(home.path()), b"mark").unwrap();
        kept.drop_kept(group).unwrap();
        kept.drop_kept(group).unwrap();
        assert!(names(&folder).is_empty());
    }
}
