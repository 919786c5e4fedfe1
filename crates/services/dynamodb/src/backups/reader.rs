//! Reads a backup's items at a point in time, or its changes between two.

use tempfile::TempDir;

use quorate_base::UnixMillis;
use quorate_dynamo_store::{ItemChange, NetItemChangeMap};
use quorate_neighbours::NeighbourRegion;

use crate::backups::error::BackupJobError;
use crate::backups::file_format::BackupFileReader;
use crate::backups::job_context::BackupJobContext;
use crate::model::{BackupRestorePoint, BackupState, BaseBackup, TableBackupRecord};

/// The polling interval for another region's backup.
const ASK_EVERY: std::time::Duration = std::time::Duration::from_secs(1);

pub(super) struct BackupReader<'a> {
    site: &'a BackupJobContext,
    far: Option<NeighbourRegion>,
    pub(super) backup: TableBackupRecord,
    point_in_time: UnixMillis,
    changed: NetItemChangeMap,
    _folder: TempDir,
}

impl<'a> BackupReader<'a> {
    /// Opens a backup, waiting until the archive reaches the target time.
    pub(super) async fn open(
        site: &'a BackupJobContext,
        of: &BackupRestorePoint,
    ) -> Result<BackupReader<'a>, BackupJobError> {
        let mut wakeup = site.catalog.view().subscribe();
        let far = of
            .region
            .as_ref()
            .map(|region| NeighbourRegion::new(&site.links, region));
        let backup = loop {
            let backup: Option<TableBackupRecord> = match &far {
                Some(far) => {
                    far.ask(super::remote_restore_source::BACKUP, &of.backup)
                        .await?
                }
                None => site
                    .catalog
                    .view()
                    .read(&of.backup)?
                    .map(|stored| stored.record),
            };
            match backup {
                Some(backup) if backup.chain.reaches(of.point_in_time) => break backup,
                Some(backup) if backup.state == BackupState::Open && far.is_some() => {
                    tokio::time::sleep(ASK_EVERY).await
                }
                Some(backup) if backup.state == BackupState::Open => wakeup
                    .changed()
                    .await
                    .map_err(|_| BackupJobError::Overtaken)?,
                _ => return Err(BackupJobError::NotCovered),
            }
        };
        let folder = TempDir::new_in(&site.scratch)?;
        Ok(BackupReader {
            site,
            far,
            backup,
            point_in_time: of.point_in_time,
            changed: NetItemChangeMap::open(folder.path())?,
            _folder: folder,
        })
    }

    /// Emits each item as of the target time once, as a change that creates it.
    ///
    /// The base is a fuzzy copy, so the log decides every item that it mentions: by the item's last change up to the target time,
    /// or else by the old image of its first later change.
    pub(super) async fn items(
        &self,
        mut each: impl AsyncFnMut(ItemChange) -> Result<(), BackupJobError>,
    ) -> Result<(), BackupJobError> {
        let base = self.read_log(self.point_in_time, |mut change| {
            let old = change.old.take();
            if change.stamp_ms > self.point_in_time.0 {
                if self.changed.has(&change)? {
                    return Ok(());
                }
                change.new = old;
            }
            Ok(self.changed.add(change)?)
        });
        let base = base.await?;
        let fetch = async |number| {
            if number == base.files {
                return Ok(None);
            }
            let name = self.backup.base_file(base.attempt, number)?;
            BackupFileReader::fetch(self.site, self.far.as_ref(), &name)
                .await
                .map(Some)
        };
        let mut next = fetch(0).await?;
        let mut number = 0;
        while let Some(file) = next {
            number += 1;
            (next, ()) = tokio::try_join!(fetch(number), self.unchanged(file, &mut each))?;
        }
        self.hand_over(each).await
    }

    /// Emits the items of a base backup's file that the change log does not mention.
    async fn unchanged(
        &self,
        mut file: BackupFileReader,
        each: &mut impl AsyncFnMut(ItemChange) -> Result<(), BackupJobError>,
    ) -> Result<(), BackupJobError> {
        while let Some(items) = file.next().await? {
            for item in items {
                if !self.changed.has(&item)? {
                    each(item).await?;
                }
            }
        }
        Ok(())
    }

    /// Calls `each` with one change for every item that changed at or after `from`, and before the target point in time.
    pub(super) async fn changes(
        &self,
        from: UnixMillis,
        each: impl AsyncFnMut(ItemChange) -> Result<(), BackupJobError>,
    ) -> Result<(), BackupJobError> {
        let keep = |change: ItemChange| {
            if (from.0..self.point_in_time.0).contains(&change.stamp_ms) {
                self.changed.add(change)?;
            }
            Ok(())
        };
        self.read_log(UnixMillis(from.0.saturating_sub(1)), keep)
            .await?;
        self.hand_over(each).await
    }

    /// Chooses the base backup (full copy) from which the time `from` can be restored, and returns it. Calls `each` with the change
    /// log's entries from that backup's start, until both its end and the target time are passed.
    async fn read_log(
        &self,
        from: UnixMillis,
        each: impl Fn(ItemChange) -> Result<(), BackupJobError>,
    ) -> Result<&BaseBackup, BackupJobError> {
        let chain = &self.backup.chain;
        let base = chain.base_for(from).ok_or(BackupJobError::NotCovered)?;
        for number in base.log.start..chain.log.end {
            let mut file = BackupFileReader::fetch(
                self.site,
                self.far.as_ref(),
                &self.backup.log_file(number)?,
            )
            .await?;
            while let Some(changes) = file.next().await? {
                changes.into_iter().try_for_each(&each)?;
            }
            if number + 1 >= base.log.end && file.end.settled_ms > self.point_in_time.0 {
                break;
            }
        }
        Ok(base)
    }

    async fn hand_over(
        &self,
        mut each: impl AsyncFnMut(ItemChange) -> Result<(), BackupJobError>,
    ) -> Result<(), BackupJobError> {
        for change in self.changed.all() {
            let change = change?;
            if change.old.is_some() || change.new.is_some() {
                each(change).await?;
            }
        }
        Ok(())
    }
}
