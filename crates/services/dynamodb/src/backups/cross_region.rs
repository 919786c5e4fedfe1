//! Backups that another region restores. That region reads their files over the link, and keeps no copy.

use std::sync::Arc;

use quorate_base::RegionName;
use quorate_neighbours::BackupShares;
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::{Catalog, RegionLinks};
use quorate_kms::{KeyError, require_usable};
use quorate_neighbours::offer;
use quorate_region::transport::RpcRouter;

use crate::model::{Backup, TableRecord};
use crate::routing::PartitionClient;

/// The RPC that takes a backup's id, and returns the [`Backup`] if it exists.
pub(crate) const BACKUP: &str = "dynamodb.backup";
/// The RPC that takes a table's name, and returns its [`CrossRegionPitrSource`] if the table exists.
pub(crate) const RECOVERY: &str = "dynamodb.recovery";

#[derive(Serialize, Deserialize)]
pub(crate) struct CrossRegionPitrSource {
    pub(crate) table: TableRecord,
    /// The table's continuous backup, and a timestamp that covers all of the table's acknowledged writes.
    pub(crate) backup: Option<(Backup, UnixMillis)>,
}

/// Registers the RPC handlers through which other regions find this region's backups.
pub(crate) fn route(
    catalog: &Catalog,
    calls: Arc<PartitionClient>,
    links: &Arc<RegionLinks>,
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
) -> Result<Option<Backup>, KeyError> {
    let found = catalog
        .read::<Backup>(&id)
        .await?
        .map(|stored| stored.record);
    let key = found
        .as_ref()
        .and_then(|backup| backup.table.sse_key_arn.as_deref());
    require_usable(catalog.view(), key)?;
    if let Some(backup) = &found {
        BackupShares::of(&catalog, &from)
            .open_folder(backup.folder())
            .await?;
    }
    Ok(found)
}

async fn recovery(
    catalog: Catalog,
    calls: Arc<PartitionClient>,
    name: String,
) -> Result<Option<CrossRegionPitrSource>, KeyError> {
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
            .read::<Backup>(&Backup::id_of(table.number, tap))?
    {
        let present = super::present(&calls, &table, &stored.record).await;
        backup = Some((stored.record, present));
    }
    Ok(Some(CrossRegionPitrSource { table, backup }))
}
