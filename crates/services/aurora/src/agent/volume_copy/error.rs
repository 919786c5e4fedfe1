//! The errors of copying an Aurora volume for a snapshot, a restore or log archiving.

use quorate_archive::ArchiveError;
use quorate_control::CatalogError;
use quorate_volume::image::SnapshotPageFileError;
use quorate_volume::redo_backup::{ArchivedRedoFileError, RedoBackupReadError};
use quorate_volume::{PageIoError, VolumeOpenError};

/// Why an attempt to copy a volume, for a snapshot, a restore or log archiving, failed. Its message is shown to users.
#[derive(Debug, thiserror::Error)]
pub(in crate::agent) enum VolumeCopyError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Pages(#[from] PageIoError),
    #[error(transparent)]
    Open(#[from] VolumeOpenError),
    #[error(transparent)]
    Part(#[from] SnapshotPageFileError),
    #[error(transparent)]
    Redo(#[from] ArchivedRedoFileError),
    #[error(transparent)]
    Read(#[from] RedoBackupReadError),
    #[error("the archived log cannot be used: {0}")]
    Log(String),
    #[error("the archive is too far behind: {0} MiB of log are waiting")]
    Behind(u64),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error("temporary files of the transfer: {0}")]
    Io(#[from] std::io::Error),
    #[error("node {0} has no archive that it can use")]
    NoArchive(String),
    #[error("the snapshot's list of objects cannot be used: {0}")]
    Manifest(String),
    #[error("{0}")]
    Late(&'static str),
    #[error("another attempt has taken over")]
    Overruled,
}

impl VolumeCopyError {
    /// Whether the error comes from damaged or missing archive content, so that a retry would fail too.
    pub(in crate::agent) fn is_damage(&self) -> bool {
        matches!(
            self,
            VolumeCopyError::Archive(ArchiveError::NotFound { .. } | ArchiveError::Corrupt { .. })
                | VolumeCopyError::Part(SnapshotPageFileError::Damaged(_))
                | VolumeCopyError::Redo(ArchivedRedoFileError::Damaged(_))
                | VolumeCopyError::Log(_)
                | VolumeCopyError::Manifest(_)
        )
    }
}
