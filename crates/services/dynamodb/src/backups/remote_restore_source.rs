//! Backups that another region restores. That region reads their files over the link, and keeps no copy.

use std::sync::Arc;

use quorate_base::RegionName;
use quorate_neighbours::LinkedRegionBackupAccess;
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::{Catalog, CrossRegionCaller};
use quorate_kms::{KeyUseError, require_usable};
use quorate_neighbours::offer;
use quorate_region::transport::RpcRouter;

use crate::model::{TableBackupRecord, TableRecord};
use crate::routing::PartitionClient;

/// The RPC that takes a backup's id, and returns the [`TableBackupRecord`] if it exists.
pub(crate) const BACKUP: &str = "dynamodb.backup";
/// The RPC that takes a table's name, and returns its [`CrossRegionPitrSource`] if the table exists.
pub(crate) const RECOVERY: &str = "dynamodb.recovery";

#[derive(Serialize, Deserialize)]
pub(crate) struct CrossRegionPitrSource {
    pub(crate) table: TableRecord,
    /// The table's continuous backup, and a timestamp that covers all of the table's acknowledged writes.
    pub(crate) backup: Option<(TableBackupRecord, UnixMillis)>,
}

/// Registers the RPC handlers through which other regions find this region's backups.
pub(crate) fn route(
    catalog: &Catalog,
    calls: Arc<PartitionClient>,
    links: &Arc<CrossRegionCaller>,
    router: &mut RpcRouter,
) {
    let backups = catalog.clone();
    let tables = catalog.clone();
    offer(links, router, BACKUP, move |from, id: String| {
        backup(backups.clone(), from, id)
    });
    offer(links, router, RECOVERY, move |_, name| {
        recovery(tables.clone(), calls.clone(), name)
    });
}

async fn backup(
    catalog: Catalog,
    from: RegionName,
    id: String,
) -> Result<Option<TableBackupRecord>, KeyUseError> {
    let found = catalog
        .read::<TableBackupRecord>(&id)
        .await?
        .map(|stored| stored.record);
    let key = found
        .as_ref()
        .and_then(|backup| backup.table.sse_key_arn.as_deref());
    require_usable(catalog.view(), key)?;
    if let Some(backup) = &found {
        LinkedRegionBackupAccess::of(&catalog, &from)
            .open_folder(backup.folder())
            .await?;
    }
    Ok(found)
}

async fn recovery(
    catalog: Catalog,
    calls: Arc<PartitionClient>,
    name: String,
) -> Result<Option<CrossRegionPitrSource>, KeyUseError> {
    let Some(table) = catalog
        .read::<TableRecord>(&name)
        .await?
        .map(|stored| stored.record)
    else {
        return Ok(None);
    };
    require_usable(catalog.view(), table.sse_key_arn.as_deref())?;
    let mut backup = None;
    if let Some(tap) = table.taps.recovery()
        && let Some(stored) = catalog
            .view()
            .read::<TableBackupRecord>(&TableBackupRecord::id_of(table.number, tap))?
    {
        let present = super::present(&calls, &table, &stored.record).await;
        backup = Some((stored.record, present));
    }
    Ok(Some(CrossRegionPitrSource { table, backup }))
}
