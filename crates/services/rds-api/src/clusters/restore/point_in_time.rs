//! `RestoreDBClusterToPointInTime`. A restore to the latest time copies the source's volume; a restore to any other time reads the
//! archive.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};
use quorate_rds::clusters::model::{
    Cluster, ClusterContinuousBackup, ClusterRestore, ClusterRestoreSource, ClusterSettings,
    ClusterStatus, VolumeRecord,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::DesiredInstanceState;
use quorate_rds::offerings::is_of_other_format;

use crate::clusters::backup_records::ClusterBackupRecords;
use crate::clusters::cluster;
use crate::clusters::cluster::create::insert;
use crate::clusters::restore::settings;
use crate::{HandlerResult, RdsError, RequestContext, Result, invalid, refused, restore_time};

/// The accepted values of `RestoreType`.
const TYPES: [&str; 2] = ["full-copy", COPY_ON_WRITE];
/// The new cluster shares its source's pages, and copies those that either one changes.
const COPY_ON_WRITE: &str = "copy-on-write";

/// `RestoreDBClusterToPointInTime`.
pub(crate) async fn restore_to_point_in_time(context: &RequestContext<'_>) -> HandlerResult {
    let to = point(context)?;
    let id = settings::new_id(context).await?;
    let tags = context.tags()?;
    let stored = source(context).await?;
    require_readable(&stored)?;
    let source = source_settings(context, &stored, to).await?;
    let settings = settings::settings(context, &source).await?;
    match to {
        None => {
            let shares_pages = context.params.text("RestoreType") == Some(COPY_ON_WRITE);
            let restore = of_volume(context, &stored, shares_pages).await?;
            let mut cluster = settings::filled(context, settings, tags, restore)?;
            cluster.clone_group = shares_pages.then(|| stored.record.group_of_clones());
            // Once this restore is recorded, a deletion of the source cluster waits until its volume is copied. So only check that
            // no deletion has begun yet.
            let held = || async {
                let now = same(context, &stored).await?;
                Ok(if shares_pages {
                    cloned(&now)
                } else {
                    Txn::new().require(&now)
                })
            };
            insert(context, &id, &cluster, held).await
        }
        Some(to) => {
            let restore = of_archive(context, &stored, to).await?;
            let cluster = settings::filled(context, settings, tags, restore)?;
            let held = || async {
                let now = same(context, &stored).await?;
                of_archive(context, &now, to).await?;
                let backup = context
                    .read::<ClusterContinuousBackup>(&now.record.resource_id)
                    .await?;
                let backup = backup.ok_or_else(|| not_readable(&now))?;
                Ok(Txn::new().hold(&backup).require(&now))
            };
            insert(context, &id, &cluster, held).await
        }
    }
}

/// The source cluster's settings for a point-in-time restore, with the engine version that it had at the time `to`.
async fn source_settings(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cluster>,
    to: Option<UnixMillis>,
) -> Result<ClusterSettings> {
    let present = stored.record.settings.clone();
    let Some(to) = to else {
        return Ok(present);
    };
    let backups = ClusterBackupRecords::read(context).await?;
    let (_, base) = backups.source(stored, to)?;
    let then = &base.record.settings;
    if !is_of_other_format(
        &present.engine,
        &then.engine_version,
        &present.engine_version,
    ) {
        return Ok(present);
    }
    Ok(ClusterSettings {
        engine_version: then.engine_version.clone(),
        version_asked: then.version_asked.clone(),
        ..present
    })
}

/// A transaction that puts the source cluster of a clone into a clone group.
pub(crate) fn cloned(source: &StoredRecord<Cluster>) -> Txn {
    let mut record = source.record.clone();
    record.clone_group = Some(record.group_of_clones());
    record_changes::change(source, &record)
}

/// A restore that copies or clones the current contents of a cluster's volume.
pub(crate) async fn of_volume(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cluster>,
    shares_pages: bool,
) -> Result<ClusterRestore> {
    if stored.record.status == ClusterStatus::Upgrading {
        // During an upgrade, the volume's data may be of either major version.
        return Err(not_readable(stored));
    }
    let volume = context
        .read::<VolumeRecord>(&stored.record.resource_id)
        .await?
        .ok_or_else(|| not_readable(stored))?;
    Ok(ClusterRestore {
        from: ClusterRestoreSource::Cluster {
            id: stored.id.clone(),
            resource_id: stored.record.resource_id.clone(),
            shares_pages,
        },
        holds_files: stored.record.created,
        page_bytes: volume.record.page_bytes,
        pages_per_group: volume.record.pages_per_group,
        asked_at: UnixMillis::now(),
        attempt: None,
    })
}

/// Plans a cluster's restore to the time `to`, from a snapshot and log in the backup archive.
async fn of_archive(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cluster>,
    to: UnixMillis,
) -> Result<ClusterRestore> {
    let backups = ClusterBackupRecords::read(context).await?;
    let (from, base) = backups.source(stored, to)?;
    let image = base.record.image.as_ref();
    let shape = image.ok_or_else(|| not_readable(stored))?;
    Ok(ClusterRestore {
        from,
        holds_files: base.record.holds_files,
        page_bytes: shape.page_bytes,
        pages_per_group: shape.pages_per_group,
        asked_at: UnixMillis::now(),
        attempt: None,
    })
}

/// Rereads the restore's source cluster. Fails if another cluster has taken its identifier.
async fn same(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cluster>,
) -> Result<StoredRecord<Cluster>> {
    let now = source(context).await?;
    if now.record.resource_id != stored.record.resource_id {
        return Err(not_readable(stored));
    }
    require_readable(&now)?;
    Ok(now)
}

/// The requested restore time; none means the latest.
fn point(context: &RequestContext<'_>) -> Result<Option<UnixMillis>> {
    let params = &context.params;
    if let Some(kind) = params.text("RestoreType")
        && !TYPES.contains(&kind)
    {
        return invalid(format!(
            "Invalid value '{kind}' for RestoreType. Must be one of: {}",
            TYPES.join(", ")
        ));
    }
    if params.text("RestoreType") == Some(COPY_ON_WRITE) && params.text("RestoreToTime").is_some() {
        return refused("RestoreToTime cannot be specified when RestoreType is copy-on-write.");
    }
    restore_time::requested(params, "RestoreToTime")
}

async fn source(context: &RequestContext<'_>) -> Result<StoredRecord<Cluster>> {
    let params = &context.params;
    match (
        params.text("SourceDBClusterIdentifier"),
        params.text("SourceDbClusterResourceId"),
    ) {
        (Some(name), None) => cluster::find(context, name).await,
        (None, Some(resource_id)) => {
            let clusters: Vec<StoredRecord<Cluster>> = context.list().await?;
            let mut clusters = clusters.into_iter();
            clusters
                .find(|cluster| cluster.record.public_id() == resource_id)
                .ok_or_else(|| RdsError::ClusterNotFound(resource_id.to_owned()))
        }
        _ => refused(
            "Either SourceDBClusterIdentifier or SourceDbClusterResourceId must be specified.",
        ),
    }
}

pub(super) fn require_readable(stored: &StoredRecord<Cluster>) -> Result<()> {
    let cluster = &stored.record;
    if cluster.desired == DesiredInstanceState::Deleted
        || cluster.restore.is_some()
        || cluster.instance_snapshot.is_some()
    {
        return Err(not_readable(stored));
    }
    Ok(())
}

pub(super) fn not_readable(stored: &StoredRecord<Cluster>) -> RdsError {
    RdsError::InvalidClusterState(format!(
        "DbCluster {} is in {} state and cannot be restored from.",
        stored.id, stored.record.status
    ))
}
