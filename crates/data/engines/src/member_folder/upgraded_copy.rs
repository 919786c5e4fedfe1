//! A copy of a member's data in another major version, made beside the current data.
//!
//! ```text
//!   ROOT/upgrade/data/          as `ROOT/data`
//!   ROOT/upgrade/member.json    there once the copy is whole; its incarnation is one that the catalog does not know yet
//! ```
//!
//! The catalog decides which copy is valid: the upgraded one once a transaction gives the member the new incarnation, and the
//! current one before. So a crash at any time leaves one valid copy.

use std::fs;

use quorate_disposal::DisposalReason;

use super::marker::MemberMarker;
use super::paths::MemberPaths;
use crate::durable_files;
use crate::error::EngineError;
use crate::os_account::EngineOsAccount;

impl MemberPaths {
    /// Creates an empty folder for the upgraded copy. A server may run on the current data.
    ///
    /// # Errors
    /// [`EngineError::NoSpaceBeside`] where the file system has no space for another copy of this size; [`EngineError::Io`].
    pub fn prepare_upgrade(&self, account: &EngineOsAccount) -> Result<MemberPaths, EngineError> {
        self.discard_upgrade()?;
        self.require_space()?;
        let place = MemberPaths::new(&self.upgrade(), account)?;
        place.prepare(account)?;
        Ok(place)
    }

    /// Whether a major version upgrade has left a copy of the data, complete or not.
    #[must_use]
    pub fn has_upgrade(&self) -> bool {
        self.upgrade().exists()
    }

    /// Removes the upgraded copy.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn discard_upgrade(&self) -> Result<(), EngineError> {
        let failed = || EngineError::io(format!("remove {}", self.upgrade().display()));
        if !self.has_upgrade() {
            return Ok(());
        }
        // Remove `member.json` first, so that a half-deleted copy is never mistaken for a complete one.
        durable_files::remove(&self.upgrade().join("member.json")).map_err(failed())?;
        durable_files::remove_tree(&self.upgrade()).map_err(failed())
    }

    /// Replaces the current data with the upgraded copy, if that is complete and of this incarnation. No server may run on
    /// either. An interrupted replacement resumes with [`MemberPaths::take_fresh`].
    ///
    /// # Errors
    /// [`EngineError::Io`], [`EngineError::Unexpected`]: the call can be retried.
    pub fn take_upgrade(
        &self,
        incarnation: &str,
        old: &DisposalReason,
        account: &EngineOsAccount,
    ) -> Result<bool, EngineError> {
        let place = MemberPaths::new(&self.upgrade(), account)?;
        let marker = MemberMarker::read(&place)?;
        if marker.is_none_or(|marker| marker.incarnation != incarnation) {
            return Ok(false);
        }
        self.discard_fresh()?;
        let failed = || EngineError::io(format!("take {}", self.upgrade().display()));
        fs::rename(self.upgrade(), self.fresh()).map_err(failed())?;
        durable_files::sync_parent(&self.fresh()).map_err(failed())?;
        self.take_fresh(old, account)
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::Epoch;

    use super::*;
    use crate::member_folder::MemberRole;

    #[test]
    fn the_copy_is_taken_that_the_catalog_names() {
        let root = tempfile::tempdir().unwrap();
        let account = EngineOsAccount::resolve(None).unwrap();
        let paths = MemberPaths::new(root.path(), &account).unwrap();
        let fill = |paths: &MemberPaths, version: &str| {
            fs::create_dir_all(paths.data()).unwrap();
            fs::write(paths.data().join("PG_VERSION"), version).unwrap();
        };
        let marker = |incarnation: &str| MemberMarker {
            resource: String::from("db-X"),
            incarnation: incarnation.to_owned(),
            epoch: Epoch(2),
            role: MemberRole::Primary,
        };
        fill(&paths, "15");
        marker("1").write(&paths, &account).unwrap();
        let place = paths.prepare_upgrade(&account).unwrap();
        fill(&place, "17");
        let version = || fs::read_to_string(paths.data().join("PG_VERSION")).unwrap();

        assert!(
            !paths
                .take_upgrade("2", &DisposalReason::Scratch, &account)
                .unwrap(),
            "it may not be whole"
        );
        marker("2").write(&place, &account).unwrap();
        assert!(
            !paths
                .take_upgrade("1", &DisposalReason::Scratch, &account)
                .unwrap()
        );
        assert!(
            !paths
                .take_fresh(&DisposalReason::Scratch, &account)
                .unwrap()
        );
        assert_eq!(version(), "15");

        // Simulate a crash after the replacement's first rename.
        fs::rename(paths.upgrade(), paths.fresh()).unwrap();
        assert!(
            paths
                .take_fresh(&DisposalReason::Scratch, &account)
                .unwrap()
        );
        assert_eq!(version(), "17");
        assert_eq!(MemberMarker::read(&paths).unwrap(), Some(marker("2")));
        assert!(
            !paths.has_upgrade()
                && !paths
                    .take_upgrade("2", &DisposalReason::Scratch, &account)
                    .unwrap()
        );
    }
}
