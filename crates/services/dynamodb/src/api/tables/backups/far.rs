//! Looks up the source table or backup of a cross-region restore.

use serde::de::DeserializeOwned;

use quorate_base::{Arn, RegionName, Revision};
use quorate_control::{CatalogError, Stored};
use quorate_kms::KeyError;
use quorate_neighbours::{Neighbour, NeighbourError};

use super::continuous::{Recoverable, not_enabled};
use super::source::no_table;
use crate::api::context::Context;
use crate::api::error::ApiError;
use crate::backups::far::{BACKUP, RECOVERY, Recovery};
use crate::model::{Backup, BackupState};

/// A table or a backup of another region.
pub(super) struct Far {
    pub(super) region: RegionName,
    /// The part of the other region's table or backup ARN that follows `table/`.
    name: String,
}

impl Far {
    /// Parses the ARN of a table or backup in another region of the caller's account; none for any other text.
    pub(super) fn of(context: &Context<'_>, text: &str) -> Option<Far> {
        let arn = text.parse::<Arn>().ok()?;
        let name = arn.resource.strip_prefix("table/")?.to_owned();
        let is_far = arn.service == "dynamodb"
            && arn.region != context.region.name
            && arn.account == *context.account;
        is_far.then_some(Far {
            region: arn.region,
            name,
        })
    }

    async fn ask<A: DeserializeOwned>(
        &self,
        context: &Context<'_>,
        method: &'static str,
        id: &str,
    ) -> Result<Option<A>, ApiError> {
        let neighbour = Neighbour::new(&context.region.links, &self.region);
        neighbour.ask(method, &id).await.map_err(|error| {
            if let NeighbourError::Failed(why) = &error
                && KeyError::is_lock(why)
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

    pub(super) async fn backup(&self, context: &Context<'_>) -> Result<Stored<Backup>, ApiError> {
        let (table, id) = self
            .name
            .split_once("/backup/")
            .ok_or_else(|| ApiError::validation("Invalid Backup ARN"))?;
        let found = self.ask::<Backup>(context, BACKUP, id).await?;
        let found =
            found.filter(|found| found.table_name == table && found.state != BackupState::Deleting);
        found.map(unstored).ok_or_else(|| {
            ApiError::dynamodb(
                "BackupNotFoundException",
                format!("Backup not found: {}", self.name),
            )
        })
    }

    pub(super) async fn recoverable(&self, context: &Context<'_>) -> Result<Recoverable, ApiError> {
        let found = self.ask(context, RECOVERY, &self.name).await?;
        let Recovery { table, backup } = found.ok_or_else(|| no_table(&self.name))?;
        let (backup, present) = backup.ok_or_else(|| not_enabled(&self.name))?;
        Ok(Recoverable {
            table,
            backup: unstored(backup),
            present,
        })
    }
}

/// Wraps another region's backup record. It has no revision in this region's catalog, so no transaction may depend on it.
fn unstored(record: Backup) -> Stored<Backup> {
    Stored {
        id: record.id(),
        revision: Revision::default(),
        record,
    }
}
