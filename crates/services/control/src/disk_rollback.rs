//! Finds out that a node's disk went back in time, as after the rollback of a virtual machine.
//!
//! A node raises a counter in its folder, and then in the catalog: at each start, and regularly while it holds copies that depend
//! on it. So a folder whose counter is below the catalog's has lost writes that were synced.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_base::NodeId;

use crate::catalog::Catalog;
use crate::catalog_working_copy::CatalogRewriteDraft;
use crate::engine_polling::next_tick;
use crate::error::CatalogError;
use crate::record::Record;
use crate::txn::Txn;

/// The interval for incrementing the counter that detects disk rollbacks. A rollback by less than this may go unnoticed here.
const ADVANCE_EVERY: Duration = Duration::from_secs(2);

/// A node's counter for detecting a disk rollback. Id in the catalog: the node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskRollbackCounter {
    /// Identifies the disk's timeline, as in PostgreSQL: zero at first, and a new random number after each detected rollback.
    pub timeline: u64,
    /// The disk's write counter, which only grows until a rollback starts a new timeline.
    pub count: u64,
}

impl Record for DiskRollbackCounter {
    const TABLE: &'static str = "region/disk-stamp";
    const VERSION: u32 = 1;
}

impl DiskRollbackCounter {
    /// Whether a disk with this rollback counter (stamp) has all that was synced before `other`.
    #[must_use]
    pub fn covers(self, other: DiskRollbackCounter) -> bool {
        self.timeline == other.timeline && self.count >= other.count
    }
}

/// A detected disk rollback: the counter on disk does not cover the one in the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskRollback {
    /// The disk rollback counter as the node read it from its own disk.
    pub found: DiskRollbackCounter,
    /// The rollback counter recorded in the catalog.
    pub expected: DiskRollbackCounter,
}

/// Why a node's disk rollback counter could not be checked or written.
#[derive(Debug, thiserror::Error)]
pub enum RollbackCounterError {
    /// Reading or writing the disk rollback counter in the catalog failed.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// I/O in the node's folder failed.
    #[error("cannot use the file `disk-stamp`: {0}")]
    File(#[from] io::Error),
}

/// Advances a node's disk rollback counter, on disk and in the catalog.
pub struct DiskRollbackDetector {
    file: PathBuf,
    node: NodeId,
    catalog: Catalog,
    stamp: DiskRollbackCounter,
}

impl DiskRollbackDetector {
    /// Detects a disk rollback, by comparing the folder's counter with the catalog's. Call it before any engine starts. After a
    /// rollback, `mark` records which database copies may have lost commits. It may be called again for the same rollback.
    ///
    /// # Errors
    /// [`RollbackCounterError`]: call it again.
    pub async fn check(
        folder: &Path,
        node: &NodeId,
        catalog: &Catalog,
        mark: impl Fn(&mut CatalogRewriteDraft, DiskRollback) -> Result<(), CatalogError>,
    ) -> Result<DiskRollbackDetector, RollbackCounterError> {
        let file = folder.join("disk-stamp");
        let found = read(&file)?;
        let expected = catalog.read::<DiskRollbackCounter>(node.as_str()).await?;
        let expected = expected.map_or(found, |stored| stored.record);
        let mut stamper = DiskRollbackDetector {
            file,
            node: node.clone(),
            catalog: catalog.clone(),
            stamp: found,
        };
        if !found.covers(expected) {
            tracing::warn!(
                "this node's disk is empty or older than the catalog knows it: its copies count as behind"
            );
            let before = CatalogRewriteDraft::of(catalog.view());
            let mut after = before.clone();
            mark(&mut after, DiskRollback { found, expected })?;
            catalog.commit(after.changes_since(&before)).await?;
            stamper.stamp.timeline = rand::random();
        }
        stamper.advance().await?;
        Ok(stamper)
    }

    /// The id of the disk's timeline, which changes only when a rollback is detected at startup.
    #[must_use]
    pub fn timeline(&self) -> u64 {
        self.stamp.timeline
    }

    /// Advances the disk rollback counter whenever `is_needed` says so. Returns if the catalog's counter is ahead of this
    /// process's, as after the rollback of a virtual machine with its memory. The node must then start anew.
    pub async fn run(mut self, is_needed: impl Fn() -> bool) {
        loop {
            next_tick(ADVANCE_EVERY).await;
            if !is_needed() {
                continue;
            }
            match self.follow_catalog().await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => tracing::debug!(%error, "the disk's stamp was not advanced"),
            }
        }
    }

    /// Takes the counter one step beyond the catalog's. False if that one is ahead.
    async fn follow_catalog(&mut self) -> Result<bool, RollbackCounterError> {
        let Some(stored) = self
            .catalog
            .view()
            .read::<DiskRollbackCounter>(self.node.as_str())?
        else {
            return self.advance().await.map(|()| true);
        };
        if !self.stamp.covers(stored.record) {
            return Ok(false);
        }
        // While the catalog is out of reach, a counter that went on could catch up with the one that it has lost.
        if self.stamp == stored.record {
            self.stamp.count += 1;
        }
        self.write().await?;
        let txn = Txn::new().replace(&stored, &self.stamp);
        self.catalog.commit(txn).await?;
        Ok(true)
    }

    async fn advance(&mut self) -> Result<(), RollbackCounterError> {
        self.stamp.count += 1;
        self.write().await?;
        let txn = Txn::new().put(self.node.as_str(), &self.stamp);
        self.catalog.commit(txn).await?;
        Ok(())
    }

    async fn write(&self) -> io::Result<()> {
        let (file, stamp) = (self.file.clone(), self.stamp);
        tokio::task::spawn_blocking(move || write(&file, stamp)).await?
    }
}

/// Reads the disk's rollback counter (stamp). A file that is missing or damaged proves nothing, and reads as the lowest stamp.
fn read(file: &Path) -> io::Result<DiskRollbackCounter> {
    match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(DiskRollbackCounter::default()),
        bytes => Ok(crate::record::decode("disk-stamp", &bytes?).unwrap_or_default()),
    }
}

/// Overwrites one sector in place: that is atomic, and works on a full disk.
fn write(path: &Path, stamp: DiskRollbackCounter) -> io::Result<()> {
    const FILE_BYTES: usize = 128;
    let mut bytes = crate::record::encode(&stamp).to_vec();
    bytes.resize(FILE_BYTES, b' ');
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    let is_new = file.metadata()?.len() == 0;
    file.write_all(&bytes)?;
    file.sync_data()?;
    match path.parent() {
        Some(folder) if is_new => File::open(folder)?.sync_all(),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    async fn start(folder: &Path, catalog: &Catalog) -> Option<DiskRollback> {
        let seen = Cell::new(None);
        let mark = |_: &mut CatalogRewriteDraft, rollback| {
            seen.set(Some(rollback));
            Ok(())
        };
        let node = "us-east-1a-1".parse().unwrap();
        DiskRollbackDetector::check(folder, &node, catalog, mark)
            .await
            .unwrap();
        seen.get()
    }

    #[tokio::test]
    async fn an_older_disk_is_noticed_once_and_the_right_one_is_recognised() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("disk-stamp");
        let catalog = Catalog::in_memory();
        assert_eq!(start(folder.path(), &catalog).await, None);
        let older = fs::read(&file).unwrap();
        assert_eq!(start(folder.path(), &catalog).await, None);
        let right = fs::read(&file).unwrap();

        fs::write(&file, older).unwrap();
        let rollback = start(folder.path(), &catalog).await.unwrap();
        assert_eq!(start(folder.path(), &catalog).await, None);
        assert!(!read(&file).unwrap().covers(rollback.expected));

        fs::write(&file, right).unwrap();
        let back = start(folder.path(), &catalog).await.unwrap();
        assert!(back.found.covers(rollback.expected));
    }

    #[tokio::test]
    async fn a_process_that_went_back_with_its_disk_leaves_the_catalogs_stamp_alone() {
        let folder = tempfile::tempdir().unwrap();
        let (node, catalog) = ("us-east-1a-1".parse().unwrap(), Catalog::in_memory());
        let checked = DiskRollbackDetector::check(folder.path(), &node, &catalog, |_, _| Ok(()));
        let mut stamper = checked.await.unwrap();
        let snapshot = stamper.stamp;
        assert!(stamper.follow_catalog().await.unwrap());

        stamper.stamp = snapshot;
        stamper.write().await.unwrap();
        assert!(!stamper.follow_catalog().await.unwrap());
        assert!(start(folder.path(), &catalog).await.is_some());
    }

    #[test]
    fn format_1_is_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, r#"{"v":1,"r":{"timeline":7,"count":9}}   "#).unwrap();
        assert_eq!(
            read(file.path()).unwrap(),
            DiskRollbackCounter {
                timeline: 7,
                count: 9
            }
        );
    }
}
