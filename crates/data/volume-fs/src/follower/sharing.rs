//! An engine's rules for the files that a reader shares with the volume.

use std::ops::Range;

use quorate_volume::PagesError;

use crate::error::FsError;

/// An engine's rules for which files a reader shares with the volume. Paths are relative to the root, as in `base/5/1259`.
#[derive(Clone)]
pub struct Sharing {
    /// The kind of a file that is shared; none for one that is the reader's alone.
    pub kind_of: fn(&str) -> Option<FileKind>,
    /// Reads the version (page LSN) of a [`FileKind::Versioned`] page, if it has one.
    pub version_of: fn(&[u8]) -> Option<u64>,
    /// The file that says where recovery starts. It is not shared, and is written in place.
    pub checkpoint_file: &'static str,
    /// The bytes of the checkpoint file's first page that locate the start of recovery.
    pub checkpoint_bytes: Range<usize>,
}

/// How to tell that the volume has what a reader wrote to a shared file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    /// The engine's log. A reader only writes what the volume already has.
    Log,
    /// A reader's page is redundant once the volume's page has the same version (page LSN) or a later one.
    Versioned,
    /// A reader's page is redundant once the volume's page has the same bytes.
    Plain,
}

/// Why a reader could not move to a newer view, or take over the volume. Reader and volume are unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FollowError {
    /// Its files or the volume's cannot be read or written.
    #[error(transparent)]
    Files(#[from] FsError),
    /// The reader has begun to take over the volume, so it can no longer move to a newer view.
    #[error("the reader is taking the volume over")]
    HandingOver,
    /// Too many of the reader's pages have no matching block in the volume. Holds their number.
    #[error("{0} pages of the reader are not in the volume")]
    TooDifferent(usize),
}

impl From<PagesError> for FollowError {
    fn from(error: PagesError) -> FollowError {
        FollowError::Files(error.into())
    }
}
