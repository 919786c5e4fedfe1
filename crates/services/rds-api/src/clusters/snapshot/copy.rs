//! `CopyDBClusterSnapshot`. Archived objects are immutable, so a copy within a region shares those of its source. They are deleted
//! with the last snapshot that uses them.

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::ClusterSnapshot;
use quorate_rds::cross_region::{CrossRegionLookupRequest, pending_cluster_copy};
use quorate_rds::events::snapshot_event;
use quorate_rds::model::{EventCategory, SnapshotStatus};

use crate::clusters::snapshot::lookup::{find, free_id, require_available};
use crate::clusters::snapshot::xml;
use crate::cross_region_sources::{self, CrossRegionResource};
use crate::{HandlerResult, RdsError, RequestContext, Result};

/// `CopyDBClusterSnapshot`.
pub(crate) async fn copy(context: &RequestContext<'_>) -> HandlerResult {
    const TARGET: &str = "TargetDBClusterSnapshotIdentifier";
    let params = &context.params;
    let source = params.required("SourceDBClusterSnapshotIdentifier")?;
    let target = params.required(TARGET)?;
    let with_tags = params.flag("CopyTags")?;
    let tags = context.tags()?;
    retry(|| async {
        let (mut original, txn) = original(context, source).await?;
        context.require_key(&original.settings.recorded)?;
        let is_far = original.status == SnapshotStatus::Creating;
        let settings = &mut original.settings;
        if let Some(key) = cross_region_sources::key(context, is_far && settings.storage_encrypted)?
        {
            if !settings.storage_encrypted {
                return crate::refused(
                    "Cannot encrypt an unencrypted DB cluster snapshot when copying it.",
                );
            }
            settings.recorded.key = Some(key);
        }
        let id = free_id(context, TARGET, target).await?;
        let own_tags = if with_tags && tags.is_empty() {
            &original.tags
        } else {
            &tags
        };
        let now = UnixMillis::now();
        let snapshot = ClusterSnapshot {
            resource_id: quorate_rds::model::resource_id("dbcluster-snapshot"),
            created_at: now,
            automated: false,
            is_final: false,
            attempt: None,
            restorable_by: std::collections::BTreeSet::new(),
            tags: own_tags.clone(),
            ..original
        };
        let message = if is_far {
            "Started copy of snapshot from another region"
        } else {
            "Manual cluster snapshot created"
        };
        let (event_id, event) =
            snapshot_event(now, &context.owner(), &id, message, EventCategory::Backup);
        let txn = txn.insert(&id, &snapshot).put(&event_id, &event);
        context.commit(txn).await?;
        Ok(vec![xml::snapshot(context, &id, &snapshot)])
    })
    .await
}

/// The initial record of a snapshot copy, and a transaction that guards its source against concurrent deletion.
async fn original(context: &RequestContext<'_>, name: &str) -> Result<(ClusterSnapshot, Txn)> {
    let Some(far) = CrossRegionResource::of(context, "cluster-snapshot:", name) else {
        let stored = find(context, name).await?;
        require_available(&stored)?;
        let txn = Txn::new().hold(&stored);
        let copied_from = Some(context.arn("cluster-snapshot", &stored.id));
        return Ok((
            ClusterSnapshot {
                copied_from,
                ..stored.record
            },
            txn,
        ));
    };
    let found = far
        .find(context, CrossRegionLookupRequest::ClusterSnapshot)
        .await?;
    let record = found.ok_or_else(|| RdsError::ClusterSnapshotNotFound(name.to_owned()))?;
    let stored = StoredRecord {
        id: far.id,
        revision: quorate_base::Revision::default(),
        record,
    };
    require_available(&stored)?;
    let mut copy = pending_cluster_copy(&context.region.name, name.to_owned(), stored.record);
    copy.settings.zones.clone_from(&context.region.zones);
    Ok((copy, Txn::new()))
}
