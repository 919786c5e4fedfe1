//! Looks up the DB cluster snapshot that a request names.

use quorate_control::StoredRecord;
use quorate_rds::clusters::model::ClusterSnapshot;
use quorate_rds::model::{Snapshot, SnapshotStatus, id_of_cluster};

use crate::instance::preloaded_records::id_of_kind;
use crate::{RdsError, RequestContext, Result, identifier};

/// The identifier that a request means: a name in any case, or the ARN of a snapshot of this region.
pub(super) fn id_of(context: &RequestContext<'_>, name: &str) -> String {
    id_of_kind(context, "cluster-snapshot:", name)
}

/// The snapshot with this identifier, or with this ARN.
pub(crate) async fn find(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<StoredRecord<ClusterSnapshot>> {
    let stored = context.read(&id_of(context, name)).await?;
    stored.ok_or_else(|| RdsError::ClusterSnapshotNotFound(name.to_owned()))
}

/// Refuses snapshots that are not in the archive.
pub(crate) fn require_available(stored: &StoredRecord<ClusterSnapshot>) -> Result<()> {
    if stored.record.status == SnapshotStatus::Available {
        return Ok(());
    }
    Err(RdsError::InvalidClusterSnapshotState(format!(
        "DB cluster snapshot {} is in {} state but expected it to be available.",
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
    let id = identifier::instance_id(parameter, text)?;
    let of_multi_az = context.read::<Snapshot>(&id_of_cluster(&id)).await?;
    if of_multi_az.is_some() || context.read::<ClusterSnapshot>(&id).await?.is_some() {
        return Err(RdsError::ClusterSnapshotAlreadyExists(id));
    }
    Ok(id)
}
