//! A node's observations of a member's data, and the work that is still to be done on it. These files lie beside the data folder, so they
//! outlast its damage.
//!
//! ```text
//!   ROOT/flushed           a position up to which the engine's log was on this disk, and a checksum
//!   ROOT/received          likewise the last transaction in a MySQL standby's relay log, with its source's server id
//!   ROOT/checkpoint.json   the extent of PostgreSQL's files at a checkpoint
//!   ROOT/scrub.json        the last scrub
//!   ROOT/scrub-wanted      there until a scrub has ended
//!   ROOT/rebuild-wanted    there until the data is replaced
//! ```
//!
//! Invariant: the position is written only after the engine has reported it as flushed, and removed before the log may go back.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::paths::MemberPaths;
use crate::durable_files;
use crate::engine_folder_layout::fnv1a;
use crate::error::EngineError;
use crate::os_account::EngineOsAccount;

const FORMAT: &str = "quorate-flushed 1";
const RECEIVED_FORMAT: &str = "quorate-received 1";

/// Something that is to be done to a member's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScrubOrRebuildRequest {
    /// Verify its checksums now.
    Scrub,
    /// Replace it with a fresh copy.
    Rebuild,
}

/// The open file of a member's flushed position. Once the file is removed, a late write has no effect.
#[derive(Debug)]
pub struct FlushedPositionFile(File);

impl FlushedPositionFile {
    /// Overwrites one sector in place: that is atomic, and works on a full disk. Blocks.
    ///
    /// # Errors
    /// Any file system error.
    pub fn write(&self, position: u64) -> io::Result<()> {
        self.overwrite(&line(position))
    }

    /// Likewise, in the file of [`MemberPaths::open_received`].
    ///
    /// # Errors
    /// Any file system error.
    pub fn write_received(&self, received: LastRelayLogTransaction) -> io::Result<()> {
        self.overwrite(&received.line())
    }

    fn overwrite(&self, line: &str) -> io::Result<()> {
        self.0.write_all_at(line.as_bytes(), 0)?;
        self.0.sync_data()
    }
}

/// The last transaction that a follower has in its relay log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastRelayLogTransaction {
    /// The server id of its source.
    pub source: u32,
    /// Its number there.
    pub number: u64,
}

impl LastRelayLogTransaction {
    fn line(self) -> String {
        let numbers = format!("{:010} {:020}", self.source, self.number);
        format!(
            "{RECEIVED_FORMAT} {numbers} {:016x}\n",
            fnv1a(numbers.as_bytes())
        )
    }
}

fn open(path: &Path) -> io::Result<FlushedPositionFile> {
    let mut options = File::options();
    options.write(true).create(true).mode(0o600);
    options
        .custom_flags(nix::libc::O_NOFOLLOW)
        .open(path)
        .map(FlushedPositionFile)
}

fn line(position: u64) -> String {
    let checksum = fnv1a(&position.to_be_bytes());
    format!("{FORMAT} {position:020} {checksum:016x}\n")
}

impl MemberPaths {
    fn flushed(&self) -> PathBuf {
        self.root().join("flushed")
    }

    fn received(&self) -> PathBuf {
        self.root().join("received")
    }

    /// The record of the files' extent at a checkpoint.
    #[must_use]
    pub fn checkpoint_extent(&self) -> PathBuf {
        self.root().join("checkpoint.json")
    }

    /// The record of the last scrub of the present data.
    #[must_use]
    pub fn last_scrub(&self) -> PathBuf {
        self.root().join("scrub.json")
    }

    fn request(&self, request: ScrubOrRebuildRequest) -> PathBuf {
        self.root().join(match request {
            ScrubOrRebuildRequest::Scrub => "scrub-wanted",
            ScrubOrRebuildRequest::Rebuild => "rebuild-wanted",
        })
    }

    /// Opens the file of the flushed position, for a server that has just started.
    ///
    /// # Errors
    /// Any file system error.
    pub fn open_flushed(&self) -> io::Result<FlushedPositionFile> {
        open(&self.flushed())
    }

    /// Likewise, the file of the last transaction that was received.
    ///
    /// # Errors
    /// Any file system error.
    pub fn open_received(&self) -> io::Result<FlushedPositionFile> {
        open(&self.received())
    }

    /// A transaction that the relay log is known to have reached. A file that is missing or damaged proves nothing.
    #[must_use]
    pub fn received_transaction(&self) -> Option<LastRelayLogTransaction> {
        let text = fs::read_to_string(self.received()).ok()?;
        let mut numbers = text.split(' ').skip(2);
        let received = LastRelayLogTransaction {
            source: numbers.next()?.parse().ok()?,
            number: numbers.next()?.parse().ok()?,
        };
        (text == received.line()).then_some(received)
    }

    /// The position that the log is known to have reached. A file that is missing or damaged proves nothing.
    #[must_use]
    pub fn flushed_position(&self) -> Option<u64> {
        let text = fs::read_to_string(self.flushed()).ok()?;
        let position = text.split(' ').nth(2)?.parse().ok()?;
        (text == line(position)).then_some(position)
    }

    /// Forgets how far the log and the files had come, because they are about to go back, or their loss is on record.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn forget_flushed(&self) -> Result<(), EngineError> {
        let records = [self.checkpoint_extent(), self.received(), self.flushed()];
        let removed = records
            .iter()
            .try_for_each(|record| durable_files::remove(record));
        removed.map_err(EngineError::io("forget the log's position"))
    }

    /// Forgets what held only for data that is gone.
    pub(super) fn forget_observations(&self) -> Result<(), EngineError> {
        self.forget_flushed()?;
        durable_files::remove(&self.last_scrub())
            .map_err(EngineError::io("forget the last scrub"))?;
        self.withdraw(ScrubOrRebuildRequest::Rebuild)
    }

    /// Records a request.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn ask_for(
        &self,
        request: ScrubOrRebuildRequest,
        account: &EngineOsAccount,
    ) -> Result<(), EngineError> {
        account.write_private(&self.request(request), "")
    }

    /// Whether a request is pending.
    #[must_use]
    pub fn is_asked_for(&self, request: ScrubOrRebuildRequest) -> bool {
        self.request(request).exists()
    }

    /// Removes a request.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn withdraw(&self, request: ScrubOrRebuildRequest) -> Result<(), EngineError> {
        durable_files::remove(&self.request(request)).map_err(EngineError::io("remove a request"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_counts_only_while_its_file_is_intact_and_not_forgotten() {
        let root = tempfile::tempdir().unwrap();
        let paths =
            MemberPaths::new(root.path(), &EngineOsAccount::resolve(None).unwrap()).unwrap();
        let file = paths.open_flushed().unwrap();
        assert_eq!(paths.flushed_position(), None);
        file.write(1_234).unwrap();
        assert_eq!(paths.flushed_position(), Some(1_234));
        fs::write(paths.flushed(), line(1_234).replace("1234", "9234")).unwrap();
        assert_eq!(paths.flushed_position(), None);
        paths.forget_flushed().unwrap();
        file.write(1_235).unwrap();
        assert_eq!(paths.flushed_position(), None);
    }
}
