//! Installs a snapshot's data for the first start of a new cache's first members.
//!
//! Invariant: data is installed only for a member that has never run, so nothing that a client wrote is replaced.

use std::fs;
use std::io;

use quorate_archive::{ArchiveError, ObjectName};
use quorate_control::{CatalogError, StoredRecord};
use quorate_engines::EngineError;

use crate::agent::engine::RunningEngine;
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::memory_fit::is_within_limit;
use crate::decide::snapshot::decide_source;
use crate::model::{
    Cache, CacheRunIntent, CacheStatus, MemberLifecycleState, ReportedEngineState, Shard,
    ShardMember as MemberRecord, Snapshot,
};
use crate::offerings::ConfigDirective;

/// The most attempts to restore a new cache's snapshot before the cache is marked as failed.
const RESTORES_MAX: u32 = 5;

/// Why a snapshot could not be fetched, or was rejected by the server.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotRestoreError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error("{doing}: {source}")]
    Io { doing: String, source: io::Error },
    #[error("no archive is configured on node {0}")]
    NoArchive(String),
    #[error("{0}")]
    DoesNotFit(String),
}

impl SnapshotRestoreError {
    /// Whether the error is permanent, so that retrying the snapshot's restore would fail too.
    fn is_final(&self) -> bool {
        matches!(
            self,
            SnapshotRestoreError::NoArchive(_)
                | SnapshotRestoreError::DoesNotFit(_)
                | SnapshotRestoreError::Archive(
                    ArchiveError::NotFound { .. }
                        | ArchiveError::Corrupt { .. }
                        | ArchiveError::BadName { .. }
                )
        )
    }
}

/// The snapshot to restore before this member starts. Only a primary that has never run has one.
pub(crate) fn initial_snapshot<'a>(
    cache: &'a Cache,
    member: &MemberRecord,
    leads: bool,
) -> Option<&'a str> {
    let first = leads && member.state == MemberLifecycleState::Placed && cache.has_snapshots();
    cache.restore_from.as_deref().filter(|_| first)
}

/// Takes the memory limit out of a first start, and returns it. The engine would evict keys before they could be measured. Its
/// next pass gives it the limit.
pub(crate) fn lift_memory_limit(cache: &Cache, directives: &mut [ConfigDirective]) -> Option<u64> {
    if let Some(serverless) = &cache.settings.serverless {
        return serverless.storage_bytes_max();
    }
    let limit = directives.iter_mut().find(|it| it.name == "maxmemory")?;
    std::mem::replace(&mut limit.value, String::from("0"))
        .parse()
        .ok()
}

impl RunningEngine {
    /// Ends this engine, and fails, if the keys that it has loaded do not fit a memory limit.
    pub(crate) async fn end_unless_within(
        &self,
        limit: Option<u64>,
    ) -> Result<(), SnapshotRestoreError> {
        let fits = self.require_fit(limit).await;
        if fits.is_err() {
            self.process().kill().await;
        }
        fits
    }

    async fn require_fit(&self, limit: Option<u64>) -> Result<(), SnapshotRestoreError> {
        let Some((redis, limit)) = self.redis().zip(limit) else {
            return Ok(());
        };
        let bytes = redis.client().memory().await?.data;
        if is_within_limit(bytes, limit) {
            return Ok(());
        }
        Err(SnapshotRestoreError::DoesNotFit(format!(
            "the node has insufficient memory: a shard's keys take {} MiB of {} MiB. Restore it into a larger cache",
            bytes.div_ceil(1 << 20),
            limit >> 20
        )))
    }
}

impl LocalMember {
    /// Whether this cache node must not start, because its cache's initial snapshot could not be restored. It then waits for the
    /// cache's deletion.
    pub(crate) fn cannot_restore(
        &mut self,
        cache: &Cache,
        shard: &Shard,
        record: &MemberRecord,
    ) -> bool {
        let waits = cache.status == CacheStatus::RestoreFailed
            && cache.desired == CacheRunIntent::Running
            && record.state == MemberLifecycleState::Placed
            && self.engine.is_none();
        if waits {
            self.send_report(
                shard,
                ReportedEngineState::Down,
                cache.status_detail.clone(),
            );
        }
        waits
    }

    /// Fetches this shard's snapshot data. Returns false if the cache's restore has failed for good.
    pub(crate) async fn restore(
        &mut self,
        cache: &StoredRecord<Cache>,
        name: &str,
    ) -> Result<bool, ReconcileError> {
        match self.lay_down(&cache.record, name).await {
            Ok(()) => Ok(true),
            Err(e) => {
                self.note_restore_failure(cache, e).await?;
                Ok(false)
            }
        }
    }

    async fn lay_down(&self, cache: &Cache, name: &str) -> Result<(), SnapshotRestoreError> {
        let archive = self.host.archive.as_ref();
        let archive = archive
            .ok_or_else(|| SnapshotRestoreError::NoArchive(self.host.config.node.to_string()))?;
        let snapshot = self.host.catalog.read::<Snapshot>(name).await?;
        let gone = || SnapshotRestoreError::DoesNotFit(String::from("it no longer exists"));
        let snapshot = snapshot.ok_or_else(gone)?;
        let source = decide_source(cache, self.id.shard, &snapshot.record);
        let Some((object, bytes)) = source.map_err(SnapshotRestoreError::DoesNotFit)? else {
            return Ok(());
        };
        let object: ObjectName = object.parse()?;
        let paths = self.paths()?;
        let fetched = self.root.join("restore.rdb");
        let info = archive.fetch_file(&object, &fetched, None).await?;
        if info.size_bytes != bytes {
            return Err(SnapshotRestoreError::DoesNotFit(format!(
                "the object `{object}` has {} bytes, but the snapshot records {bytes}",
                info.size_bytes
            )));
        }
        self.host.account.chown_tree(&fetched)?;
        let doing = format!("put {} in its place", fetched.display());
        let placed = fs::rename(&fetched, paths.rdb())
            .and_then(|()| fs::File::open(paths.data())?.sync_all());
        placed.map_err(|source| SnapshotRestoreError::Io { doing, source })
    }

    /// Counts a failed restore. Marks the cache as failed after too many attempts, or after a permanent error.
    pub(crate) async fn note_restore_failure(
        &mut self,
        cache: &StoredRecord<Cache>,
        error: SnapshotRestoreError,
    ) -> Result<(), ReconcileError> {
        if matches!(error, SnapshotRestoreError::Catalog(_)) {
            return Err(error.into());
        }
        self.restore_failures += 1;
        if !error.is_final() && self.restore_failures < RESTORES_MAX {
            return Err(error.into());
        }
        let name = cache.record.restore_from.clone().unwrap_or_default();
        let message = format!("Restoring from snapshot '{name}' failed: {error}");
        tracing::error!(cache = %cache.id, "{message}");
        let change = |cache: &mut Cache| {
            if cache.restore_from.take().is_some() {
                cache.status = CacheStatus::RestoreFailed;
                cache.status_detail = Some(message.clone());
            }
        };
        Ok(self.host.change(cache, Some(&message), change).await?)
    }
}
