//! The dependencies of backup jobs.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use quorate_archive::{Archive, ObjectName};
use quorate_base::{NodeId, UnixMillis};
use quorate_control::{Catalog, CrossRegionCaller};

use crate::backups::error::BackupJobError;
use crate::model::TableBackupRecord;
use crate::routing::PartitionClient;

/// The dependencies and settings of the DynamoDB backup jobs on one node.
pub struct BackupJobContext {
    pub(crate) own: NodeId,
    /// The names of this node's running jobs that load data into a table or a GSI.
    pub(crate) fills: watch::Sender<Vec<String>>,
    /// A folder for temporary files. It is emptied at each start.
    pub(crate) scratch: PathBuf,
    /// The interval between base backups of a table that receives writes.
    pub(crate) base_every: Duration,
    /// The size from which a partition is split.
    pub(crate) split_bytes: u64,
    pub(crate) catalog: Catalog,
    pub(crate) calls: Arc<PartitionClient>,
    pub(crate) links: Arc<CrossRegionCaller>,
    pub(crate) archive: Option<Archive>,
}

impl BackupJobContext {
    pub(super) fn archive(&self) -> Result<&Archive, BackupJobError> {
        self.archive.as_ref().ok_or(BackupJobError::NoArchive)
    }
}

impl TableBackupRecord {
    /// The backup's folder in the archive. Regions may share an archive: the table's UUID keeps them apart.
    pub(super) fn folder(&self) -> String {
        format!("dynamodb/{}/{}", self.table.table_id, self.id())
    }

    pub(super) fn object(&self, below: &str) -> Result<ObjectName, BackupJobError> {
        Ok(format!("{}/{below}", self.folder()).parse()?)
    }

    /// The names of the objects needed to restore to `earliest` or later.
    pub(crate) fn objects_since(&self, earliest: UnixMillis) -> Vec<String> {
        let chain = self.chain.since(earliest);
        let log = chain
            .bases
            .first()
            .map_or(0..0, |base| base.log.start..chain.log.end);
        let bases = chain
            .bases
            .iter()
            .flat_map(|base| (0..base.files).map(|number| self.base_file(base.attempt, number)));
        // Skip invalid object names: nothing can have been stored under them.
        let names = bases
            .chain(log.map(|number| self.log_file(number)))
            .flatten();
        names.map(|name| name.to_string()).collect()
    }

    pub(super) fn log_file(&self, number: u64) -> Result<ObjectName, BackupJobError> {
        self.object(&format!("log/{number:010}"))
    }

    pub(super) fn base_file(
        &self,
        attempt: u64,
        number: u64,
    ) -> Result<ObjectName, BackupJobError> {
        self.object(&format!("base/{attempt}/{number:06}"))
    }
}
