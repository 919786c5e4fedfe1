//! `RestoreDBClusterFromSnapshot`.

use quorate_base::UnixMillis;
use quorate_control::Txn;
use quorate_rds::clusters::model::{Cluster, ClusterRestore, ClusterRestoreSource};

use crate::clusters::cluster::create::insert;
use crate::clusters::restore::{from_instance, settings};
use crate::clusters::snapshot;
use crate::{HandlerResult, RdsError, RequestContext};

/// `RestoreDBClusterFromSnapshot`. Master user and password are those of the snapshot.
pub(crate) async fn restore_from_snapshot(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = params.required("SnapshotIdentifier")?;
    params.required("Engine")?;
    let id = settings::new_id(context).await?;
    let tags = context.tags()?;
    if name.starts_with(&context.arn("snapshot", "")) {
        return from_instance::restore(context, &id, tags, name).await;
    }
    let stored = snapshot::find(context, name).await?;
    snapshot::require_available(&stored)?;
    let (settings, upgrades) = settings::upgraded_settings(
        context,
        &stored.record.settings,
        params.text("EngineVersion"),
    )
    .await?;
    let image = stored.record.image.clone();
    let missing =
        || RdsError::InvalidClusterSnapshotState(format!("The data of {} is missing.", stored.id));
    let shape = image.as_ref().ok_or_else(missing)?;
    let restore = ClusterRestore {
        page_bytes: shape.page_bytes,
        pages_per_group: shape.pages_per_group,
        holds_files: stored.record.holds_files,
        from: ClusterRestoreSource::Snapshot {
            id: stored.id.clone(),
            image,
        },
        asked_at: UnixMillis::now(),
        attempt: None,
    };
    let cluster = Cluster {
        upgrades,
        ..settings::filled(context, settings, tags, restore)?
    };
    let held = || async {
        let now = snapshot::find(context, name).await?;
        if now.record.resource_id != stored.record.resource_id {
            return Err(RdsError::ClusterSnapshotNotFound(name.to_owned()));
        }
        snapshot::require_available(&now)?;
        Ok(Txn::new().hold(&now))
    };
    insert(context, &id, &cluster, held).await
}
