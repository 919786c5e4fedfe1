//! The errors of backup, restore, export and import jobs.

use quorate_archive::ArchiveError;
use quorate_control::CatalogError;
use quorate_dynamo_store::StoreError;

use crate::routing::PartitionCallError;

#[derive(Debug, thiserror::Error)]
pub(super) enum BackupJobError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error(transparent)]
    Route(#[from] PartitionCallError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Neighbour(#[from] quorate_neighbours::CrossRegionCallError),
    #[error("a file of the backup cannot be written or read: {0}")]
    Io(#[from] std::io::Error),
    #[error("the node that leads the catalog has no archive")]
    NoArchive,
    #[error("the backup does not cover that point in time")]
    NotCovered,
    #[error("the table rejects an item of the backup: {0}")]
    Refused(String),
    #[error("too few nodes take the items: {0}")]
    NoQuorum(String),
    #[error("the backup was changed concurrently")]
    Overtaken,
    #[error("the caller's policies do not allow s3:GetObject on every object below the prefix")]
    Denied,
}

impl BackupJobError {
    /// Whether the error is transient, so that a retry may succeed.
    pub(super) fn is_transient(&self) -> bool {
        matches!(self, BackupJobError::Neighbour(error) if !error.is_final())
            || matches!(
                self,
                BackupJobError::Catalog(_)
                    | BackupJobError::Route(_)
                    | BackupJobError::NoQuorum(_)
                    | BackupJobError::Overtaken
                    | BackupJobError::Archive(ArchiveError::Unreachable { .. })
            )
    }
}
