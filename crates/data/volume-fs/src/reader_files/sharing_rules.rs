//! A database engine's rules for which files a reader instance shares with the cluster volume.

use std::ops::Range;

use quorate_volume::PageIoError;

use crate::error::FsError;

/// An engine's rules for which files a reader shares with the volume. Paths are relative to the root, as in `base/5/1259`.
#[derive(Clone)]
pub struct FileSharingRules {
    /// Classifies a file that the reader instance shares with the volume, by path; none if the file is private to the reader.
    pub kind_of: fn(&str) -> Option<ReaderWriteRedundancyRule>,
    /// Reads the version (page LSN) of a [`ReaderWriteRedundancyRule::Versioned`] page, if it has one.
    pub version_of: fn(&[u8]) -> Option<u64>,
    /// The database's file that records where crash recovery starts. A reader does not share it with the volume, and it is written
    /// in place.
    pub checkpoint_file: &'static str,
    /// The bytes of the checkpoint file's first page that locate the start of recovery.
    pub checkpoint_bytes: Range<usize>,
}

/// The rule that decides when a reader instance's local write to a file is redundant, because the volume has it too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReaderWriteRedundancyRule {
    /// The database's WAL. A reader instance only writes log data that the volume already has.
    Log,
    /// A reader's page is redundant once the volume's page has the same version (page LSN) or a later one.
    Versioned,
    /// A reader instance's locally written page is redundant once the volume's page has the same bytes.
    Plain,
}

/// Why a reader instance could not switch to a newer volume snapshot, or take over the volume. Reader and volume are unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotSwitchError {
    /// The reader instance's files or the volume's cannot be read or written.
    #[error(transparent)]
    Files(#[from] FsError),
    /// The reader instance's promotion has begun, so it can no longer switch to a newer volume snapshot.
    #[error("the reader is taking the volume over")]
    HandingOver,
    /// Too many of the reader instance's pages have no matching file block in the volume. The value is their count.
    #[error("{0} pages of the reader are not in the volume")]
    TooDifferent(usize),
}

impl From<PageIoError> for SnapshotSwitchError {
    fn from(error: PageIoError) -> SnapshotSwitchError {
        SnapshotSwitchError::Files(error.into())
    }
}
