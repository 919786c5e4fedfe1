//! Finding the snapshot that a request means.

use quorate_control::StoredRecord;
use quorate_rds::clusters::model::ClusterSnapshot;
use quorate_rds::model::{Snapshot, SnapshotStatus, id_of_cluster};

use crate::clusters::snapshot::ShareableSnapshot;
use crate::instance::preloaded_records::id_of_kind;
use crate::{RdsError, RequestContext, Result, identifier};

/// The catalog id of the snapshot that a request names, either by its case-insensitive identifier or by its ARN in this region.
pub(super) fn id_of(context: &RequestContext<'_>, name: &str) -> String {
    let kind = if context.of_cluster {
        "cluster-snapshot:"
    } else {
        "snapshot:"
    };
    context.record_id(id_of_kind(context, kind, name))
}

/// The snapshot with this identifier, or with this ARN.
pub(crate) async fn find(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<StoredRecord<Snapshot>> {
    let mut stored: Option<StoredRecord<Snapshot>> = context.read(&id_of(context, name)).await?;
    if stored.is_none() && context.of_cluster {
        // The request is about a Multi-AZ DB cluster, and no cluster snapshot has this name. Also try a DB instance's snapshot,
        // from which such a cluster can be restored.
        stored = context
            .read(&id_of_kind(context, "snapshot:", name))
            .await?;
    }
    let stored = stored.filter(|stored| stored.record.replica.is_none());
    stored.ok_or_else(|| RdsError::SnapshotNotFound(name.to_owned()))
}

/// The snapshot that a restore names: of an instance, or of a Multi-AZ DB cluster.
pub(super) async fn named(context: &RequestContext<'_>) -> Result<StoredRecord<Snapshot>> {
    let Some(name) = context.params.text("DBClusterSnapshotIdentifier") else {
        return find(context, context.params.required("DBSnapshotIdentifier")?).await;
    };
    let id = id_of_cluster(&id_of_kind(context, "cluster-snapshot:", name));
    let stored = context.read(&id).await?;
    stored.ok_or_else(|| RdsError::ClusterSnapshotNotFound(name.to_owned()))
}

/// Refuses snapshots that are not in the archive.
pub(crate) fn require_available(stored: &StoredRecord<Snapshot>) -> Result<()> {
    if stored.record.status == SnapshotStatus::Available {
        return Ok(());
    }
    Err(RdsError::InvalidSnapshotState(format!(
        "DB snapshot {} is in {} state but expected it to be available.",
        stored.id,
        stored.record.status.as_str()
    )))
}

/// Checks an identifier for a new snapshot: its form, and that it is free.
pub(super) async fn free_id(
    context: &RequestContext<'_>,
    parameter: &str,
    text: &str,
) -> Result<String> {
    let name = identifier::snapshot_id(parameter, text)?;
    // Snapshots of Aurora clusters and of Multi-AZ DB clusters share one namespace.
    let is_taken = context.of_cluster && context.read::<ClusterSnapshot>(&name).await?.is_some();
    let id = context.record_id(name.clone());
    if is_taken || context.read::<Snapshot>(&id).await?.is_some() {
        return Err(RdsError::SnapshotAlreadyExists(name));
    }
    Ok(id)
}

impl ShareableSnapshot for Snapshot {
    const ELEMENTS: [&'static str; 3] = [
        "DBSnapshotAttributesResult",
        "DBSnapshotAttribute",
        "DBSnapshotAttributes",
    ];
    const IDENTIFIER: &'static str = "DBSnapshotIdentifier";

    async fn find(context: &RequestContext<'_>, name: &str) -> Result<StoredRecord<Snapshot>> {
        find(context, name).await
    }

    fn require_available(stored: &StoredRecord<Snapshot>) -> Result<()> {
        require_available(stored)
    }

    fn accounts(&mut self) -> &mut std::collections::BTreeSet<String> {
        &mut self.restorable_by
    }
}
