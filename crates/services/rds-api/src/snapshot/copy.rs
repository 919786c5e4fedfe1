//! `CopyDBSnapshot`. Archived objects are immutable, so a copy within a region shares those of its source.

use std::collections::BTreeSet;

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::cross_region::{CrossRegionLookupRequest, pending_copy};
use quorate_rds::events::instance_snapshot_event;
use quorate_rds::model::{EventCategory, Snapshot, SnapshotStatus};

use crate::cross_region_sources::{self, CrossRegionResource};
use crate::snapshot::{lookup, xml};
use crate::{HandlerResult, RdsError, RequestContext, Result, option_group};

/// `CopyDBSnapshot`.
pub(crate) async fn copy(context: &RequestContext<'_>) -> HandlerResult {
    const TARGET: &str = "TargetDBSnapshotIdentifier";
    let params = &context.params;
    let source = params.required("SourceDBSnapshotIdentifier")?;
    let target = params.required(TARGET)?;
    let with_tags = params.flag("CopyTags")?;
    let tags = context.tags()?;
    retry(|| async {
        let (original, txn) = original(context, source).await?;
        context.require_key(&original.settings.recorded)?;
        let id = lookup::free_id(context, TARGET, target).await?;
        let takes_tags = with_tags && tags.is_empty();
        let own_tags = if takes_tags { &original.tags } else { &tags };
        let now = UnixMillis::now();
        let mut settings = original.settings.clone();
        let is_far = original.status == SnapshotStatus::Creating;
        if let Some(key) = cross_region_sources::key(context, is_far && settings.storage_encrypted)?
        {
            (settings.recorded.key, settings.storage_encrypted) = (Some(key), true);
        }
        let engine = &settings.engine;
        let version = &settings.engine_version;
        settings.option_group =
            option_group::requested(context, engine, version, settings.option_group.as_ref())
                .await?;
        let snapshot = Snapshot {
            settings,
            resource_id: quorate_rds::model::resource_id("dbsnapshot"),
            automated: false,
            created_at: now,
            restorable_by: BTreeSet::new(),
            tags: own_tags.clone(),
            ..original
        };
        let (event_id, event) = instance_snapshot_event(
            now,
            &context.owner(),
            &id,
            if is_far {
                "Started copy of snapshot from another region"
            } else {
                "Manual snapshot created"
            },
            EventCategory::Creation,
        );
        let txn = txn.insert(&id, &snapshot).put(&event_id, &event);
        context.commit(txn).await?;
        // Only the response to a cross-region copy says `pending`, as at AWS. Descriptions never do, because Terraform fails on
        // that word.
        let status = if is_far {
            "pending"
        } else {
            snapshot.status.as_str()
        };
        Ok(vec![xml::with_status(context, &id, &snapshot, status)])
    })
    .await
}

/// The initial record of a snapshot copy, and a transaction that guards its source against concurrent deletion.
async fn original(context: &RequestContext<'_>, name: &str) -> Result<(Snapshot, Txn)> {
    let Some(far) = CrossRegionResource::of(context, "snapshot:", name) else {
        let stored = lookup::find(context, name).await?;
        lookup::require_available(&stored)?;
        let txn = Txn::new().hold(&stored);
        let copied_from = Some(context.arn("snapshot", &stored.id));
        return Ok((
            Snapshot {
                copied_from,
                ..stored.record
            },
            txn,
        ));
    };
    let found = far
        .find::<Snapshot>(context, CrossRegionLookupRequest::Snapshot)
        .await?
        .filter(|found| found.replica.is_none());
    let record = found.ok_or_else(|| RdsError::SnapshotNotFound(name.to_owned()))?;
    let stored = StoredRecord {
        id: far.id,
        revision: quorate_base::Revision::default(),
        record,
    };
    lookup::require_available(&stored)?;
    Ok((
        pending_copy(&context.owner(), &far.region, &stored.id, &stored.record),
        Txn::new(),
    ))
}
