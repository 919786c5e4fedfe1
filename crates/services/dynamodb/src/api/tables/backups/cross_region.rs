//! Looks up the source table or backup of a cross-region restore.

use serde::de::DeserializeOwned;

use quorate_base::{Arn, RegionName, Revision};
use quorate_control::{CatalogError, StoredRecord};
use quorate_kms::KeyUseError;
use quorate_neighbours::{CrossRegionCallError, NeighbourRegion};

use super::begin_backup::no_table;
use super::continuous::{TableWithContinuousBackup, not_enabled};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::backups::remote_restore_source::{BACKUP, CrossRegionPitrSource, RECOVERY};
use crate::model::{BackupState, TableBackupRecord};

/// A table or a backup of another region.
pub(super) struct CrossRegionRestoreSource {
    pub(super) region: RegionName,
    /// The part of the other region's table or backup ARN that follows `table/`.
    name: String,
}

impl CrossRegionRestoreSource {
    /// Parses the ARN of a table or backup in another region of the caller's account; none for any other text.
    pub(super) fn of(context: &RequestContext<'_>, text: &str) -> Option<CrossRegionRestoreSource> {
        let arn = text.parse::<Arn>().ok()?;
        let name = arn.resource.strip_prefix("table/")?.to_owned();
        let is_far = arn.service == "dynamodb"
            && arn.region != context.region.name
            && arn.account == *context.account;
        is_far.then_some(CrossRegionRestoreSource {
            region: arn.region,
            name,
        })
    }

    async fn ask<A: DeserializeOwned>(
        &self,
        context: &RequestContext<'_>,
        method: &'static str,
        id: &str,
    ) -> Result<Option<A>, ApiError> {
        let neighbour = NeighbourRegion::new(&context.region.links, &self.region);
        neighbour.ask(method, &id).await.map_err(|error| {
            if let CrossRegionCallError::Failed(why) = &error
                && KeyUseError::is_lock(why)
            {
                return ApiError::validation(why);
            }
            let why = format!(
                "The source's region {} cannot be reached: {error}",
                self.region
            );
            if error.is_final() {
                ApiError::validation(why)
            } else {
                CatalogError::Unavailable(why).into()
            }
        })
    }

    pub(super) async fn backup(
        &self,
        context: &RequestContext<'_>,
    ) -> Result<StoredRecord<TableBackupRecord>, ApiError> {
        let (table, id) = self
            .name
            .split_once("/backup/")
            .ok_or_else(|| ApiError::validation("Invalid Backup ARN"))?;
        let found = self.ask::<TableBackupRecord>(context, BACKUP, id).await?;
        let found =
            found.filter(|found| found.table_name == table && found.state != BackupState::Deleting);
        found.map(unstored).ok_or_else(|| {
            ApiError::dynamodb(
                "BackupNotFoundException",
                format!("Backup not found: {}", self.name),
            )
        })
    }

    pub(super) async fn recoverable(
        &self,
        context: &RequestContext<'_>,
    ) -> Result<TableWithContinuousBackup, ApiError> {
        let found = self.ask(context, RECOVERY, &self.name).await?;
        let CrossRegionPitrSource { table, backup } = found.ok_or_else(|| no_table(&self.name))?;
        let (backup, present) = backup.ok_or_else(|| not_enabled(&self.name))?;
        Ok(TableWithContinuousBackup {
            table,
            backup: unstored(backup),
            present,
        })
    }
}

/// Wraps another region's backup record. It has no revision in this region's catalog, so no transaction may depend on it.
fn unstored(record: TableBackupRecord) -> StoredRecord<TableBackupRecord> {
    StoredRecord {
        id: record.id(),
        revision: Revision::default(),
        record,
    }
}
