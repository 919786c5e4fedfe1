//! `CreateSnapshot`, `DescribeSnapshots`, `CopySnapshot`, `DeleteSnapshot`.

use std::collections::BTreeMap;

use quorate_base::{UnixMillis, ZoneName};
use quorate_control::{StoredRecord, Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::parameter_tables::RequestParameterTable;
use quorate_wire::tags::read_tags;

use crate::api::replication_group::commit;
use crate::api::request_param_tables::SNAPSHOTS;
use crate::api::shared_cache_logic::CacheInventory;
use crate::api::snapshot::xml;
use crate::api::{
    ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, invalid, refused, tags,
    validation,
};
use crate::model::{
    Cache, CacheApiResourceKind, CacheSettings, CacheStatus, MemberNumber, QueuedCacheOperation,
    ShardNumber, Snapshot, SnapshotStatus, SnapshotTrigger,
};

/// The most snapshots on one page of a response.
const PAGE_MAX: i64 = 50;
/// The length limit of a snapshot's name, which must fit in one segment of an archive object's name.
const SNAPSHOT_NAME_CHARS_MAX: usize = 128;

/// `CreateSnapshot`.
pub(crate) async fn create(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let name = params.required("SnapshotName")?;
    let tags = read_tags(params)?;
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        let (kind, stored, member) = match (
            params.text("ReplicationGroupId"),
            params.text("CacheClusterId"),
        ) {
            (Some(group), None) => (
                ErrorResourceKind::ReplicationGroup,
                caches.group(group)?,
                None,
            ),
            (None, Some(cluster)) => {
                let cluster = caches.cluster(cluster)?;
                (
                    ErrorResourceKind::CacheCluster,
                    cluster.stored,
                    cluster.member,
                )
            }
            _ => {
                return refused("Give either ReplicationGroupId or CacheClusterId.");
            }
        };
        let (id, mut snapshot) = intent(context, stored, kind, name).await?;
        snapshot.tags = tags::inherited(&tags, snapshot.tags)?;
        if kind == ErrorResourceKind::CacheCluster {
            snapshot.taken_from = source(stored, member);
        }
        SNAPSHOTS.set(&context.request(), &mut snapshot.settings)?;
        context.bind_key(&mut snapshot.settings)?;
        if stored.record.status != CacheStatus::Available && !stored.record.is_stuck() {
            let why = format!("Cache {} is not in available state.", stored.id);
            return Err(ElastiCacheError::InvalidState(kind, why));
        }
        let mut cache = stored.record.clone();
        cache.order(QueuedCacheOperation::Snapshot {
            name: id.clone(),
            member,
        });
        if !cache.is_stuck() {
            cache.status = CacheStatus::Snapshotting;
        }
        let txn = Txn::new().insert(&id, &snapshot);
        commit(context, txn, stored, cache).await?;
        Ok(vec![xml::to_element(context, &id, &snapshot, true)])
    })
    .await
}

/// The id and zone of a snapshot's source cache cluster; none in cluster mode. `member` is none for a standalone cache.
fn source(
    stored: &StoredRecord<Cache>,
    member: Option<(ShardNumber, MemberNumber)>,
) -> Option<(String, ZoneName)> {
    let cache = &stored.record;
    let mut shards = cache.topology.shards.values();
    let shard = shards.next().filter(|_| !cache.settings.cluster_mode)?;
    let Some((_, number)) = member else {
        return Some((stored.id.clone(), shard.primary_member()?.zone()?));
    };
    let member = shard.members.get(&number)?;
    Some((
        member.cluster_id_in(&stored.id, None, number),
        member.zone()?,
    ))
}

/// Builds the catalog id and the initial record of a cache snapshot that is yet to be taken.
pub(crate) async fn intent(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cache>,
    kind: ErrorResourceKind,
    name: &str,
) -> Result<(String, Snapshot)> {
    context.require_key(&stored.record.settings)?;
    let cache = &stored.record;
    if !cache.has_snapshots() {
        return Err(ElastiCacheError::SnapshotNotSupported);
    }
    if matches!(
        cache.status,
        CacheStatus::Creating | CacheStatus::CreateFailed | CacheStatus::RestoreFailed
    ) {
        return Err(ElastiCacheError::InvalidState(
            kind,
            format!("Cache {} has no data for a snapshot yet.", stored.id),
        ));
    }
    let id = free_name(context, kind_of(&cache.settings), "SnapshotName", name).await?;
    let snapshot = Snapshot {
        cache: stored.id.clone(),
        resource_id: cache.resource_id.clone(),
        kind: cache.kind,
        settings: cache.settings.clone(),
        copied_from: None,
        source: SnapshotTrigger::Manual,
        status: SnapshotStatus::Creating,
        created_at: UnixMillis::now(),
        shards: Vec::new(),
        takers: BTreeMap::new(),
        tags: quorate_wire::tags::users_tags(&cache.tags),
        taken_from: None,
        export_to: None,
        cache_created_at: Some(cache.created_at),
        is_of_retired_copy: false,
    };
    Ok((id, snapshot))
}

/// `DescribeSnapshots`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let page = MarkerPageRequest::read_within(params, PAGE_MAX)?;
    let with_groups = context.params.flag("ShowNodeGroupConfig")?;
    let mut snapshots: Vec<StoredRecord<Snapshot>> = context.list().await?;
    snapshots.retain(|snapshot| !snapshot.record.settings.is_serverless());
    if let Some(name) = params.text("SnapshotName") {
        snapshots.retain(|snapshot| snapshot.id.eq_ignore_ascii_case(name));
        if snapshots.is_empty() {
            return Err(ElastiCacheError::NotFound(
                ErrorResourceKind::Snapshot,
                name.to_owned(),
            ));
        }
    }
    match params.text("SnapshotSource") {
        None => {}
        Some("user" | "manual") => {
            snapshots.retain(|snapshot| snapshot.record.source == SnapshotTrigger::Manual);
        }
        Some("system" | "automated") => {
            snapshots.retain(|snapshot| snapshot.record.source == SnapshotTrigger::Automated);
        }
        Some(other) => {
            return invalid(format!(
                "Invalid value '{other}' for SnapshotSource. Valid values are: user, system."
            ));
        }
    }
    if let Some(group) = params.text("ReplicationGroupId") {
        snapshots.retain(|StoredRecord { record, .. }| {
            record.kind == CacheApiResourceKind::ReplicationGroup
                && record.cache.eq_ignore_ascii_case(group)
        });
    }
    if let Some(cluster) = params.text("CacheClusterId") {
        snapshots.retain(|StoredRecord { record, .. }| {
            let of = xml::cluster_of(record);
            of.is_some_and(|of| of.eq_ignore_ascii_case(cluster))
        });
    }
    let page = page.cut(snapshots, |snapshot| snapshot.id.clone());
    Ok(page.into_result("Snapshots", |snapshot| {
        xml::to_element(context, &snapshot.id, &snapshot.record, with_groups)
    }))
}

/// `CopySnapshot`.
pub(crate) async fn copy(context: &RequestContext<'_>) -> Reply {
    let (id, snapshot) = begin_copy(
        context,
        ErrorResourceKind::Snapshot,
        SNAPSHOTS,
        "SnapshotName",
    )
    .await?;
    Ok(vec![xml::to_element(context, &id, &snapshot, true)])
}

/// Writes the record of a snapshot copy. The request parameters `Source{member}` and `Target{member}` name the two snapshots.
pub(crate) async fn begin_copy(
    context: &RequestContext<'_>,
    kind: ErrorResourceKind,
    table: &RequestParameterTable,
    member: &str,
) -> Result<(String, Snapshot)> {
    let params = &context.params;
    let target_member = format!("Target{member}");
    let source = params.required(&format!("Source{member}"))?;
    let target = params.required(&target_member)?;
    let tags = read_tags(params)?;
    retry(|| async {
        let stored = find_available(context, kind, source).await?;
        let id = free_name(context, kind, &target_member, target).await?;
        let mut snapshot = stored.record.clone();
        snapshot.copied_from = Some(stored.id.clone());
        snapshot.source = SnapshotTrigger::Manual;
        snapshot.status = SnapshotStatus::Copying;
        snapshot.created_at = UnixMillis::now();
        // The copy starts without shard data. A background task copies the shards from the source snapshot.
        snapshot.shards.clear();
        snapshot.tags = tags::inherited(&tags, snapshot.tags)?;
        table.set(&context.request(), &mut snapshot.settings)?;
        context.bind_key(&mut snapshot.settings)?;
        let txn = Txn::new().hold(&stored).insert(&id, &snapshot);
        context.commit(txn).await?;
        Ok((id, snapshot))
    })
    .await
}

/// `DeleteSnapshot`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> Reply {
    let name = context.params.required("SnapshotName")?;
    let (id, snapshot) = begin_deletion(context, ErrorResourceKind::Snapshot, name).await?;
    Ok(vec![xml::to_element(context, &id, &snapshot, true)])
}

/// Marks a snapshot as `deleting`, unless it is being read, as by a copy.
pub(crate) async fn begin_deletion(
    context: &RequestContext<'_>,
    kind: ErrorResourceKind,
    name: &str,
) -> Result<(String, Snapshot)> {
    retry(|| async {
        let stored = find(context, kind, name).await?;
        if stored.record.status != SnapshotStatus::Failed {
            require_available(&stored)?;
        }
        let copies: Vec<StoredRecord<Snapshot>> = context.list().await?;
        let is_copy = |copy: &&StoredRecord<Snapshot>| {
            copy.record.status == SnapshotStatus::Copying
                && copy.record.copied_from.as_ref() == Some(&stored.id)
        };
        let caches = CacheInventory::read(context).await?;
        let restoring = caches.find(|cache| cache.restore_from.as_ref() == Some(&stored.id));
        let user = copies.iter().find(is_copy).map(|copy| &copy.id);
        if let Some(user) = user.or(restoring.map(|cache| &cache.id)) {
            return Err(ElastiCacheError::InvalidState(
                kind,
                format!("Snapshot {} is being read for {user}.", stored.id),
            ));
        }
        let mut snapshot = stored.record.clone();
        snapshot.status = SnapshotStatus::Deleting;
        let txn = Txn::new().replace(&stored, &snapshot);
        context.commit(txn).await?;
        Ok((stored.id, snapshot))
    })
    .await
}

/// The snapshot with this name. Serverless caches and other caches do not see each other's.
pub(crate) async fn find(
    context: &RequestContext<'_>,
    kind: ErrorResourceKind,
    name: &str,
) -> Result<StoredRecord<Snapshot>> {
    let stored = context.find::<Snapshot>(kind, name).await?;
    match kind_of(&stored.record.settings) == kind {
        true => Ok(stored),
        false => Err(ElastiCacheError::NotFound(kind, name.to_owned())),
    }
}

/// Looks up a snapshot like [`find`], for reading its data. Fails unless the snapshot is available and its KMS key is enabled.
pub(crate) async fn find_available(
    context: &RequestContext<'_>,
    kind: ErrorResourceKind,
    name: &str,
) -> Result<StoredRecord<Snapshot>> {
    let stored = find(context, kind, name).await?;
    require_available(&stored)?;
    context.require_key(&stored.record.settings)?;
    Ok(stored)
}

fn kind_of(settings: &CacheSettings) -> ErrorResourceKind {
    match settings.is_serverless() {
        true => ErrorResourceKind::ServerlessSnapshot,
        false => ErrorResourceKind::Snapshot,
    }
}

fn require_available(stored: &StoredRecord<Snapshot>) -> Result<()> {
    if stored.record.status == SnapshotStatus::Available && stored.record.export_to.is_none() {
        return Ok(());
    }
    Err(ElastiCacheError::InvalidState(
        kind_of(&stored.record.settings),
        format!("Snapshot {} is not in available state.", stored.id),
    ))
}

async fn free_name(
    context: &RequestContext<'_>,
    kind: ErrorResourceKind,
    parameter: &str,
    name: &str,
) -> Result<String> {
    let id = validation::name(parameter, name)?;
    if id.len() > SNAPSHOT_NAME_CHARS_MAX {
        return invalid(format!(
            "The parameter {parameter} is longer than {SNAPSHOT_NAME_CHARS_MAX} characters."
        ));
    }
    if context.read::<Snapshot>(&id).await?.is_some() {
        return Err(ElastiCacheError::AlreadyExists(kind, id));
    }
    Ok(id)
}
