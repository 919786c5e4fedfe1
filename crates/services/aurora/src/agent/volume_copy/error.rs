//! The errors of copying an Aurora volume for a snapshot, a restore or log archiving.

use quorate_archive::ArchiveError;
use quorate_control::CatalogError;
use quorate_volume::image::ImageFileError;
use quorate_volume::redo::{RedoError, RedoReadError};
use quorate_volume::{OpenError, PageIoError};

/// Why an attempt to copy a volume, for a snapshot, a restore or log archiving, failed. Its message is shown to users.
#[derive(Debug, thiserror::Error)]
pub(in crate::agent) enum VolumeCopyError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Pages(#[from] PageIoError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Part(#[from] ImageFileError),
    #[error(transparent)]
    Redo(#[from] RedoError),
    #[error(transparent)]
    Read(#[from] RedoReadError),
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
                | VolumeCopyError::Part(ImageFileError::Damaged(_))
                | VolumeCopyError::Redo(RedoError::Damaged(_))
                | VolumeCopyError::Log(_)
                | VolumeCopyError::Manifest(_)
        )
    }
}
