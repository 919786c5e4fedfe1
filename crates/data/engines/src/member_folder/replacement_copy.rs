//! Builds a replacement copy of a member's data beside the current one, and swaps them.
//!
//! ```text
//!   ROOT/fresh/data/          as `ROOT/data`: whole, or not there
//!   ROOT/fresh/member.json    there once the copy is to replace the present one
//! ```
//!
//! Invariant: the current copy is removed only when the fresh one is complete and has its marker file. From then on, an
//! interrupted replacement resumes.

use std::fs;

use quorate_disposal::DisposalReason;

use super::marker::MemberMarker;
use super::paths::{DataFolderState, MemberPaths};
use crate::data_tarball::bytes_below;
use crate::durable_files;
use crate::error::EngineError;
use crate::os_account::EngineOsAccount;

impl MemberPaths {
    /// Creates an empty folder for a replacement copy of the data. A server may run on the current copy.
    ///
    /// # Errors
    /// [`EngineError::NoSpaceBeside`] where the file system has no space for another copy of this size; [`EngineError::Io`].
    pub fn prepare_fresh(&self, account: &EngineOsAccount) -> Result<MemberPaths, EngineError> {
        self.discard_fresh()?;
        let failed = || EngineError::io(format!("remove {}", self.copying().display()));
        durable_files::remove_tree(&self.copying()).map_err(failed())?;
        if self.data_state() != DataFolderState::Missing {
            self.require_space()?;
        }
        let fresh = MemberPaths::new(&self.fresh(), account)?;
        for folder in [self.fresh(), self.fresh().join("log")] {
            account.make_private_dir(&folder)?;
        }
        Ok(fresh)
    }

    /// Removes the replacement copy of a database's data folder, complete or not.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn discard_fresh(&self) -> Result<(), EngineError> {
        let fresh = self.fresh();
        let failed = || EngineError::io(format!("remove {}", fresh.display()));
        // Remove the replacement copy's `member.json` first. That file marks the copy as complete, so a half-deleted copy must not
        // have it.
        if fresh.exists() {
            durable_files::remove(&fresh.join("member.json")).map_err(failed())?;
        }
        durable_files::remove_tree(&fresh).map_err(failed())
    }

    /// Replaces a database's data folder and `member.json` with those of its replacement copy. False if no such copy is marked
    /// complete. No server may run on either.
    ///
    /// # Errors
    /// [`EngineError::Io`], [`EngineError::Unexpected`]: the call can be retried.
    pub fn take_fresh(
        &self,
        old: &DisposalReason,
        account: &EngineOsAccount,
    ) -> Result<bool, EngineError> {
        let fresh = MemberPaths::new(&self.fresh(), account)?;
        let Some(marker) = MemberMarker::read(&fresh)? else {
            return Ok(false);
        };
        let failed = || EngineError::io(format!("replace {}", self.data().display()));
        let data = self.data();
        // If the replacement copy's data folder is missing, an interrupted earlier attempt has already moved it into place.
        if fresh.data().is_dir() {
            old.remove(&data).map_err(failed())?;
            fs::rename(fresh.data(), &data).map_err(failed())?;
            durable_files::sync_parent(&data).map_err(failed())?;
            durable_files::sync_parent(&fresh.data()).map_err(failed())?;
        }
        self.forget_observations()?;
        durable_files::remove(&self.rewinding()).map_err(failed())?;
        marker.write(self, account)?;
        self.discard_fresh()?;
        Ok(true)
    }

    /// Creates an empty staging folder for a backup or restore. A server may run on the current data.
    ///
    /// # Errors
    /// As [`MemberPaths::prepare_fresh`].
    pub fn prepare_image(&self, account: &EngineOsAccount) -> Result<MemberPaths, EngineError> {
        self.discard_image()?;
        self.require_space()?;
        self.prepare_streamed_image(account)
    }

    /// As [`MemberPaths::prepare_image`], for a copy that is only streamed, and needs no disk space.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn prepare_streamed_image(
        &self,
        account: &EngineOsAccount,
    ) -> Result<MemberPaths, EngineError> {
        self.discard_image()?;
        let image = MemberPaths::new(&self.image(), account)?;
        for folder in [self.image(), self.image().join("log")] {
            account.make_private_dir(&folder)?;
        }
        Ok(image)
    }

    /// Removes the staging copy of a backup or restore.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn discard_image(&self) -> Result<(), EngineError> {
        let failed = EngineError::io(format!("remove {}", self.image().display()));
        durable_files::remove_tree(&self.image()).map_err(failed)
    }

    /// Replaces the current data with the staging copy, which must be durable. No server may run on either.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn take_image(&self, old: &DisposalReason) -> Result<(), EngineError> {
        self.remove_data(old)?;
        let taken = fs::rename(self.image().join("data"), self.data());
        let taken = taken.and_then(|()| durable_files::sync_parent(&self.data()));
        taken.map_err(EngineError::io(format!("make {}", self.data().display())))?;
        self.discard_image()
    }

    /// Checks that the disk has space for a second copy of the data. The current copy stays until the new one is complete, and a
    /// full disk would stop its server.
    ///
    /// # Errors
    /// [`EngineError::NoSpaceBeside`], [`EngineError::Io`].
    pub fn require_space(&self) -> Result<(), EngineError> {
        let data = self.data();
        let needed = bytes_below(&data) + RESERVE_BYTES;
        let stat = nix::sys::statvfs::statvfs(self.root())
            .map_err(|e| EngineError::io(format!("inspect {}", data.display()))(e.into()))?;
        let free = stat.blocks_available() * stat.fragment_size();
        if free >= needed {
            return Ok(());
        }
        Err(EngineError::NoSpaceBeside {
            data,
            needed_mib: needed >> 20,
            free_mib: free >> 20,
        })
    }
}

/// Disk space that must stay free besides a database's current copy and its replacement.
const RESERVE_BYTES: u64 = 128 << 20;

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_base::Epoch;

    use super::*;
    use crate::member_folder::MemberRole;

    fn marker(epoch: u64) -> MemberMarker {
        MemberMarker {
            resource: String::from("db-X"),
            incarnation: String::from("1"),
            epoch: Epoch(epoch),
            role: MemberRole::Standby,
        }
    }

    fn fill(data: &Path, content: &str) {
        fs::create_dir_all(data).unwrap();
        fs::write(data.join("PG_VERSION"), content).unwrap();
    }

    fn content(paths: &MemberPaths) -> String {
        fs::read_to_string(paths.data().join("PG_VERSION")).unwrap()
    }

    /// Creates a database server's folder with old data, and a replacement copy beside it.
    fn member(root: &Path) -> (EngineOsAccount, MemberPaths, MemberPaths) {
        let account = EngineOsAccount::resolve(None).unwrap();
        let paths = MemberPaths::new(root, &account).unwrap();
        fill(&paths.data(), "old");
        marker(1).write(&paths, &account).unwrap();
        let fresh = paths.prepare_fresh(&account).unwrap();
        fill(&fresh.data(), "new");
        (account, paths, fresh)
    }

    #[test]
    fn a_copy_is_replaced_only_by_one_that_is_marked() {
        let root = tempfile::tempdir().unwrap();
        let (account, paths, fresh) = member(root.path());
        assert!(
            !paths
                .take_fresh(&DisposalReason::Scratch, &account)
                .unwrap()
        );
        assert_eq!(content(&paths), "old");
        marker(2).write(&fresh, &account).unwrap();
        assert!(
            paths
                .take_fresh(&DisposalReason::Scratch, &account)
                .unwrap()
        );
        assert_eq!(content(&paths), "new");
        assert_eq!(MemberMarker::read(&paths).unwrap(), Some(marker(2)));
        assert!(!paths.fresh().exists());
        assert!(
            !paths
                .take_fresh(&DisposalReason::Scratch, &account)
                .unwrap()
        );
    }

    #[test]
    fn a_replacement_that_was_cut_short_goes_on() {
        type Cut = fn(&MemberPaths, &MemberPaths);
        let away: Cut = |paths, _| fs::remove_dir_all(paths.data()).unwrap();
        let moved: Cut = |paths, fresh| {
            fs::remove_dir_all(paths.data()).unwrap();
            fs::rename(fresh.data(), paths.data()).unwrap();
        };
        for cut in [away, moved] {
            let root = tempfile::tempdir().unwrap();
            let (account, paths, fresh) = member(root.path());
            // Simulate old data that a failed `pg_rewind` left behind.
            fs::write(paths.rewinding(), "").unwrap();
            marker(2).write(&fresh, &account).unwrap();
            cut(&paths, &fresh);
            assert!(
                paths
                    .take_fresh(&DisposalReason::Scratch, &account)
                    .unwrap()
            );
            assert_eq!(content(&paths), "new");
            assert_eq!(paths.data_state(), DataFolderState::Whole);
            assert_eq!(MemberMarker::read(&paths).unwrap(), Some(marker(2)));
        }
    }

    #[test]
    fn another_fresh_copy_begins_from_nothing() {
        let root = tempfile::tempdir().unwrap();
        let (account, paths, fresh) = member(root.path());
        marker(2).write(&fresh, &account).unwrap();
        let again = paths.prepare_fresh(&account).unwrap();
        assert_eq!(again.data_state(), DataFolderState::Missing);
        assert!(
            !paths
                .take_fresh(&DisposalReason::Scratch, &account)
                .unwrap()
        );
        assert_eq!(content(&paths), "old");
    }
}
