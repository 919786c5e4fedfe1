//! Advances a backup: takes a base backup, archives its change log, or removes expired objects.
//!
//! Invariants
//! - Partitions release changes only after the catalog says that the archive has them.
//! - A base backup is usable only together with the log up to its end.
//! - An object is removed only after the catalog has ceased to count on it.

use std::ops::Range;

use quorate_archive::ArchiveError;
use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};
use quorate_dynamo_store::{ChangeLogReadView, ChangeSequence, ItemChange, PartitionId};

use crate::backups::error::BackupJobError;
use crate::backups::file_format::{BackupFileReader, BackupFileWriter};
use crate::backups::job_context::BackupJobContext;
use crate::backups::record_updates::{close, fix_point, is_read};
use crate::messages::{ChangeLogRequest, PartitionResponse, PartitionRpcOperation};
use crate::model::{
    ArchivedLogEnd, BackupChain, BackupState, BaseBackup, IndexNumber, PartitionNumber,
    TableBackupKind, TableBackupRecord, TableRecord, TableStatus,
};
use crate::routing::{PartitionCallError, PartitionRequestTarget};

/// The size limit of one file of a base backup. A node's disk needs this much free space.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// Runs a backup's next archiving or cleanup step, and stores any error in its record.
pub(super) async fn step(site: &BackupJobContext, id: &str) -> Result<(), BackupJobError> {
    // Confirm that this region owns the backup archive before reading the backup's record. A region that was restored from
    // another's archive first closes this backup. Otherwise it would append to the original region's change log.
    let confirmed = async { Ok::<_, BackupJobError>(site.archive()?.owned().await?) }.await;
    let Some(stored) = site.catalog.read::<TableBackupRecord>(id).await? else {
        return Ok(());
    };
    let mut archiver = BackupArchiver { site, stored };
    let done = match confirmed.map(|_| archiver.backup().state) {
        Ok(BackupState::Open) => archiver.go_on().await,
        Ok(BackupState::Whole) => archiver.expire().await,
        Ok(BackupState::Deleting) => archiver.remove().await,
        Err(error) => Err(error),
    };
    if let Err(error) = &done {
        let why = error.to_string();
        let note = |backup: &mut TableBackupRecord| {
            backup.trouble.replace(why.clone()).as_ref() != Some(&why)
        };
        site.catalog.update(id, note).await?;
    }
    done
}

struct BackupArchiver<'a> {
    site: &'a BackupJobContext,
    stored: StoredRecord<TableBackupRecord>,
}

impl BackupArchiver<'_> {
    fn backup(&self) -> &TableBackupRecord {
        &self.stored.record
    }

    async fn go_on(&mut self) -> Result<(), BackupJobError> {
        self.settle_point().await?;
        let base = if self.needs_base() {
            Some(self.copy_items().await?)
        } else {
            None
        };
        let mut chain = self.backup().chain.clone();
        let extents = self.extend_log(&mut chain).await?;
        chain.bases.extend(base.map(|base| BaseBackup {
            log: base.log.start..chain.log.end,
            ..base
        }));
        self.note(&chain).await?;
        let tap = self.backup().tap;
        let point_in_time = self.backup().point_in_time;
        for extent in extents
            .iter()
            .filter(|extent| extent.log.kept(tap) != Some(extent.log.next))
        {
            self.ask(
                extent.partition,
                ChangeLogRequest::Release(tap, extent.log.next),
            )
            .await?;
        }
        if matches!(self.backup().kind, TableBackupKind::Continuous(_)) {
            self.forget_old().await?;
        } else if point_in_time.is_some_and(|point_in_time| chain.reaches(point_in_time)) {
            close(&self.site.catalog, &self.stored, BackupState::Whole).await?;
        }
        Ok(())
    }

    /// Fixes the backup's point in time. If the table is being deleted, first converts its continuous backup into a final backup.
    async fn settle_point(&mut self) -> Result<(), BackupJobError> {
        let catalog = &self.site.catalog;
        let table = catalog
            .view()
            .read::<TableRecord>(&self.backup().table_name)?;
        let table = table.ok_or(BackupJobError::Overtaken)?.record;
        if table.status == TableStatus::Deleting
            && matches!(self.backup().kind, TableBackupKind::Continuous(_))
            && self.restores_latest().await?
        {
            let last = TableBackupRecord {
                kind: TableBackupKind::OfDeleted,
                final_size: Some(self.measure().await?),
                point_in_time: None,
                table,
                ..self.backup().clone()
            };
            self.replace(last).await?;
        }
        if self.backup().point_in_time.is_none() {
            fix_point(catalog, &self.site.calls, self.backup()).await?;
        }
        Ok(())
    }

    /// Reads what a restore to the latest time needs, since that outlasts the table. At damage, a new base backup is due first.
    async fn restores_latest(&mut self) -> Result<bool, BackupJobError> {
        let Some(last) = self.backup().chain.bases.last() else {
            return Ok(true);
        };
        let (attempt, names) = (
            last.attempt,
            self.backup().objects_since(UnixMillis(u64::MAX)),
        );
        for name in names {
            match self.site.archive()?.verify(&name.parse()?).await {
                Err(ArchiveError::Corrupt { .. } | ArchiveError::NotFound { .. }) => {
                    let damaged_attempt = Some(attempt);
                    self.replace(TableBackupRecord {
                        damaged_attempt,
                        ..self.backup().clone()
                    })
                    .await?;
                    return Ok(false);
                }
                verified => verified?,
            }
        }
        Ok(true)
    }

    /// The table's items and bytes.
    async fn measure(&self) -> Result<(u64, u64), BackupJobError> {
        let calls = &self.site.calls;
        let route = calls
            .table(&self.backup().table_name)?
            .ok_or(BackupJobError::Overtaken)?;
        let mut items = 0;
        let mut bytes = 0;
        for partition in route.all(IndexNumber::TABLE) {
            let PartitionResponse::Measured(measured) = calls
                .send_idempotent(
                    &PartitionRequestTarget::Partition(partition.number),
                    PartitionRpcOperation::Measure,
                )
                .await?
            else {
                return Err(PartitionCallError::unexpected().into());
            };
            items += measured.items;
            bytes += measured.bytes;
        }
        Ok((items, bytes))
    }

    fn needs_base(&self) -> bool {
        let backup = self.backup();
        backup.chain.bases.last().is_none_or(|last| {
            let age_ms = UnixMillis::now().millis_since(last.from.max(backup.created_at()));
            let is_old = matches!(backup.kind, TableBackupKind::Continuous(_))
                && backup.chain.log.end > last.log.end
                && u128::from(age_ms) >= self.site.base_every.as_millis();
            is_old || Some(last.attempt) <= backup.damaged_attempt
        })
    }

    async fn copy_items(&mut self) -> Result<BaseBackup, BackupJobError> {
        let mut chain = self.backup().chain.clone();
        chain.attempts += 1;
        self.note(&chain).await?;
        self.remove_bases(chain.attempts).await?;
        let site = self.site;
        let backup = self.backup();
        let extents = site
            .calls
            .extents(&backup.table_name, &backup.table, None)
            .await?;
        let latest = extents.iter().map(|extent| extent.log.clock_ms).max();
        let from = UnixMillis(latest.filter(|_| chain.log.end > 0).unwrap_or(0));
        let mut base = BaseBackup {
            attempt: chain.attempts,
            files: 0,
            items: 0,
            bytes: 0,
            from,
            log: chain.log.end..chain.log.end,
        };
        let mut next = Some(0_u64.to_be_bytes().to_vec());
        while next.is_some() {
            let mut file = BackupFileWriter::begin(site, &ArchivedLogEnd::default())?;
            let full_at = base.bytes + FILE_BYTES_MAX;
            while let Some(row) = next.take_if(|_| base.bytes < full_at) {
                let position = row
                    .first_chunk()
                    .map_or(0, |first| u64::from_be_bytes(*first));
                let to =
                    PartitionRequestTarget::within(&backup.table_name, &backup.table, position);
                let PartitionResponse::Copied(items, row) = site
                    .calls
                    .send_idempotent(
                        &to,
                        PartitionRpcOperation::Changes(ChangeLogRequest::Copy(row)),
                    )
                    .await?
                else {
                    return Err(PartitionCallError::unexpected().into());
                };
                base.items += items.len() as u64;
                base.bytes += items.iter().map(ItemChange::bytes).sum::<usize>() as u64;
                file.add(&items)?;
                next = row;
            }
            file.store(site, &backup.base_file(base.attempt, base.files)?)
                .await?;
            base.files += 1;
        }
        Ok(base)
    }

    /// Archives all changes up to now, and returns the extent of each partition's change log.
    async fn extend_log(
        &self,
        chain: &mut BackupChain,
    ) -> Result<Vec<ChangeLogReadView>, BackupJobError> {
        let site = self.site;
        let backup = self.backup();
        loop {
            let extents = site
                .calls
                .extents(&backup.table_name, &backup.table, Some(0))
                .await?;
            let settled_ms = extents
                .iter()
                .map(|extent| extent.settled_ms)
                .min()
                .unwrap_or(0);
            let end = ArchivedLogEnd {
                places: extents
                    .iter()
                    .map(|extent| (extent.partition, extent.log.next))
                    .collect(),
                settled_ms: settled_ms.max(chain.end.settled_ms),
            };
            if end.places != chain.end.places {
                let mut file = BackupFileWriter::begin(site, &end)?;
                for extent in &extents {
                    let known = chain
                        .end
                        .places
                        .iter()
                        .find(|(id, _)| *id == extent.partition);
                    let from = known.map(|(_, at)| *at).or(extent.log.kept(backup.tap));
                    self.copy_changes(
                        extent.partition,
                        from.ok_or(BackupJobError::Overtaken)?..extent.log.next,
                        &mut file,
                    )
                    .await?;
                }
                let name = backup.log_file(chain.log.end)?;
                chain.log.end += 1;
                match file.store(site, &name).await {
                    // An earlier attempt stored this file of the backup's change log, but died before updating the catalog. That
                    // file begins at the same log positions as ours, so keep it and continue from its end.
                    Err(BackupJobError::Archive(ArchiveError::AlreadyThere { .. })) => {
                        chain.end = BackupFileReader::fetch(site, None, &name).await?.end;
                        continue;
                    }
                    stored => stored?,
                }
            }
            chain.end = end;
            return Ok(extents);
        }
    }

    async fn copy_changes(
        &self,
        of: PartitionId,
        mut range: Range<ChangeSequence>,
        file: &mut BackupFileWriter,
    ) -> Result<(), BackupJobError> {
        while !range.is_empty() {
            let PartitionResponse::Changes(Some(page)) =
                self.ask(of, ChangeLogRequest::Page(range.clone())).await?
            else {
                return Err(BackupJobError::Overtaken);
            };
            file.add(
                &page
                    .changes
                    .into_iter()
                    .map(|(_, change)| change)
                    .collect::<Vec<_>>(),
            )?;
            range.start = page.next;
        }
        Ok(())
    }

    async fn ask(
        &self,
        partition: PartitionId,
        op: ChangeLogRequest,
    ) -> Result<PartitionResponse, PartitionCallError> {
        let to = PartitionRequestTarget::Partition(PartitionNumber(partition.0));
        self.site
            .calls
            .send_idempotent(&to, PartitionRpcOperation::Changes(op))
            .await
    }

    /// Stores the backup's list of base backups and log files in the catalog, unless another job has changed it. Requests may
    /// have changed the rest of the record.
    async fn note(&mut self, chain: &BackupChain) -> Result<(), BackupJobError> {
        let before = self.backup().chain.clone();
        let read = self
            .site
            .catalog
            .read::<TableBackupRecord>(&self.stored.id)
            .await?;
        let read = read
            .filter(|read| read.record.chain == before && read.record.state == BackupState::Open);
        self.stored = read.ok_or(BackupJobError::Overtaken)?;
        let trouble = self
            .backup()
            .trouble
            .clone()
            .filter(|_| chain.end == before.end);
        self.replace(TableBackupRecord {
            chain: chain.clone(),
            trouble,
            ..self.backup().clone()
        })
        .await
    }

    async fn replace(&mut self, record: TableBackupRecord) -> Result<(), BackupJobError> {
        self.stored.revision = self
            .site
            .catalog
            .commit(Txn::new().replace(&self.stored, &record))
            .await?;
        self.stored.record = record;
        Ok(())
    }

    async fn forget_old(&mut self) -> Result<(), BackupJobError> {
        let (earliest, _) = self.backup().window(UnixMillis::now());
        let mut chain = self.backup().chain.since(earliest);
        let old = chain.log.start..chain.bases.first().map_or(0, |base| base.log.start);
        if old.is_empty() || self.is_read()? {
            return Ok(());
        }
        self.replace(TableBackupRecord {
            chain: chain.clone(),
            ..self.backup().clone()
        })
        .await?;
        self.remove_bases(chain.attempts).await?;
        chain.log.start = old.end;
        self.remove_log(old).await?;
        self.note(&chain).await
    }

    /// Removes the files of base backup attempts numbered below `before`, except those that the backup still uses.
    async fn remove_bases(&self, before: u64) -> Result<(), BackupJobError> {
        let archive = self.site.archive()?;
        let backup = self.backup();
        for name in archive.list(Some(&backup.object("base")?)).await? {
            let attempt = name
                .as_str()
                .rsplit('/')
                .nth(1)
                .and_then(|text| text.parse().ok());
            if attempt.is_some_and(|at: u64| {
                at < before && backup.chain.bases.iter().all(|base| base.attempt != at)
            }) {
                archive.remove(&name).await?;
            }
        }
        Ok(())
    }

    /// Removes a backup's archived change log files by number, without listing them. 35 days have more files than one listing
    /// returns.
    async fn remove_log(&self, files: Range<u64>) -> Result<(), BackupJobError> {
        for number in files {
            self.site
                .archive()?
                .remove(&self.backup().log_file(number)?)
                .await?;
        }
        Ok(())
    }

    fn is_read(&self) -> Result<bool, BackupJobError> {
        Ok(is_read(self.site.catalog.view(), &self.stored.id)?)
    }

    async fn expire(&self) -> Result<(), BackupJobError> {
        if self
            .backup()
            .expires_at()
            .is_some_and(|at| at <= UnixMillis::now())
        {
            close(&self.site.catalog, &self.stored, BackupState::Deleting).await?;
        }
        Ok(())
    }

    async fn remove(&self) -> Result<(), BackupJobError> {
        if self.is_read()? {
            return Ok(());
        }
        self.remove_log(self.backup().chain.log.clone()).await?;
        for folder in ["base", "log"] {
            self.site
                .archive()?
                .remove_below(&self.backup().object(folder)?)
                .await?;
        }
        self.site
            .catalog
            .commit(Txn::new().remove(&self.stored))
            .await?;
        Ok(())
    }
}
