//! Verifies a member's files before its engine loads them (`docs/design/damage.md`).
//!
//! While the engine runs, `extent.json` in the member's folder records the lengths and checksums of its append-only files, or else
//! the time of its last save.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_control::{StoredRecord, keep_recording};
use quorate_engines::redis::RedisPaths;
use quorate_engines::{EngineError, blocking, durable_files};
use quorate_integrity::{AofDurableExtent, damage_in_save, has_checksum, saved_at};

use crate::agent::dependencies::SharedAgentContext;
use crate::agent::member_state::{LocalMember, millis};
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::replica_data_preservation::ReplicaDataPreservationRequest;
use crate::decide::non_sentinel_failover::{FORGOTTEN_LOST_MS, is_watched};
use crate::events;
use crate::model::{Cache, MemberLifecycleState, Shard, ShardMember as MemberRecord};

const FORMAT: u32 = 1;
const RECORD_EVERY: Duration = Duration::from_secs(1);
/// A damaged primary leaves the controller this much time to promote a replica.
const SUCCESSOR_WAIT_MS: u64 = FORGOTTEN_LOST_MS + 30_000;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct AofExtentFile {
    format: u32,
    extent: AofDurableExtent,
    /// Of a member without append-only files.
    #[serde(default)]
    saved_at: Option<u32>,
}

/// The verdict on the files since the member's engine last ran.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DataFileIntegrity {
    Unverified,
    Intact,
    Damaged,
}

fn extent_file(paths: &RedisPaths) -> PathBuf {
    paths.root().join("extent.json")
}

/// Why a server would not load all that it had written; none if it would. Blocks.
pub(super) fn damage_in(paths: &RedisPaths) -> Option<String> {
    let stored = std::fs::read(extent_file(paths)).ok();
    let stored = stored.and_then(|bytes| serde_json::from_slice::<AofExtentFile>(&bytes).ok());
    match stored.filter(|it| it.format == FORMAT) {
        Some(AofExtentFile {
            saved_at: Some(at), ..
        }) => damage_in_save(&paths.rdb(), at),
        Some(stored) => stored.extent.damage_in(&paths.log_folder()),
        // Without a record, only a checksum proves anything.
        None => (!paths.has_log() && has_checksum(&paths.rdb()))
            .then(|| damage_in_save(&paths.rdb(), 0))
            .flatten(),
    }
}

/// Brings the record up to date. Blocks.
fn record(
    host: &SharedAgentContext,
    paths: &RedisPaths,
    is_durable: bool,
    known: AofExtentFile,
) -> io::Result<AofExtentFile> {
    let mut next = AofExtentFile {
        format: FORMAT,
        ..AofExtentFile::default()
    };
    if is_durable {
        next.extent = known.extent.advanced(&paths.log_folder())?;
    } else {
        next.saved_at = paths
            .rdb()
            .exists()
            .then(|| saved_at(&paths.rdb()))
            .transpose()?
            .flatten();
        if next.saved_at.is_none() {
            return Ok(known);
        }
    }
    if next != known {
        // The server renames a save into its place, and a replica does not sync that.
        durable_files::sync_parent(&paths.rdb())?;
        durable_files::write_atomically(
            &extent_file(paths),
            &serde_json::to_vec(&next)?,
            0o600,
            &host.account,
        )?;
    }
    Ok(next)
}

impl LocalMember {
    /// Marks the data as incomplete if its files are damaged. Another member's data then takes precedence.
    pub(super) async fn verify_log(
        &mut self,
        cache: &StoredRecord<Cache>,
    ) -> Result<(), ReconcileError> {
        if self.log_state != DataFileIntegrity::Unverified {
            return Ok(());
        }
        let paths = self.paths()?;
        let damage = blocking(move || Ok(damage_in(&paths))).await;
        let damage = damage.map_err(EngineError::io("verify the data files"))?;
        if let Some(why) = &damage {
            self.note_end(false, 0)?;
            let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
            let message =
                format!("The copy of {name} is damaged: {why}. Other nodes' data takes precedence");
            self.host.record_event(cache, &message).await?;
        }
        self.log_state = damage.map_or(DataFileIntegrity::Intact, |_| DataFileIntegrity::Damaged);
        Ok(())
    }

    /// Whether this is a primary with damaged files, or none, that must not start yet: its replicas would copy what it has left.
    pub(super) async fn yields_to_replica(
        &self,
        cache: &Cache,
        shard: &Shard,
        record: &MemberRecord,
    ) -> Result<bool, EngineError> {
        let can_fail_over =
            is_watched(cache, shard) || (cache.settings.cluster_mode && shard.members.len() > 1);
        if shard.primary != Some(self.id.member)
            || !can_fail_over
            || millis(self.down_since) >= SUCCESSOR_WAIT_MS
        {
            return Ok(false);
        }
        let is_damaged = self.log_state == DataFileIntegrity::Damaged;
        let is_empty =
            record.state == MemberLifecycleState::Running && !self.paths()?.rdb().exists();
        let has_successor = cache.settings.durable().is_none()
            && (is_damaged || is_empty)
            && self
                .ask_replicas(shard, ReplicaDataPreservationRequest::Succeed)
                .await;
        Ok(is_damaged || has_successor)
    }

    /// Keeps the files with which a replica starts. Damaged ones are retired at once, as an engine may refuse to load them.
    pub(super) fn prepare_log(&mut self, cache: &Cache, shard: &Shard) -> Result<(), EngineError> {
        let paths = self.paths()?;
        let is_replica = shard
            .primary
            .is_some_and(|primary| primary != self.id.member);
        if is_replica && self.log_state == DataFileIntegrity::Damaged {
            paths.remove_data(&self.replaced("its files were damaged"))?;
            self.log_state = DataFileIntegrity::Intact;
        } else {
            if is_replica {
                paths.hold_data()?;
            }
            // The record holds on, unless the member changes between the two kinds of files.
            if cache.settings.durable().is_some() == paths.has_log()
                && self.log_state == DataFileIntegrity::Intact
            {
                return Ok(());
            }
        }
        durable_files::remove(&extent_file(&paths))
            .map_err(EngineError::io("forget the data files"))
    }

    /// Retires the files with which a replica has started, once it has its primary's data.
    pub(super) fn release_held_data(&self) -> Result<(), EngineError> {
        let info = self.engine.as_ref().and_then(|engine| engine.info.as_ref());
        let is_settled = info.is_some_and(|info| {
            info.replica
                .as_ref()
                .is_none_or(|it| it.linked && !it.copying)
        });
        let paths = self.paths()?;
        if is_settled && paths.holds_data() {
            paths.release_data(&self.replaced("a full resynchronization replaced it"))?;
        }
        Ok(())
    }

    /// Keeps the record current while the engine that has just started runs.
    pub(super) fn record_log(&mut self, is_durable: bool) -> Result<(), EngineError> {
        let (host, paths) = (self.host.clone(), Arc::new(self.paths()?));
        self.recorder.spawn(async move {
            let step = |known| {
                let (host, paths) = (host.clone(), paths.clone());
                blocking(move || record(&host, &paths, is_durable, known))
            };
            keep_recording(host.lease.polling(), RECORD_EVERY, step).await;
        });
        Ok(())
    }

    /// Records the save with which an engine without append-only files has just ended.
    pub(super) fn record_last_save(&self) -> Result<(), EngineError> {
        let recorded = record(&self.host, &self.paths()?, false, AofExtentFile::default());
        recorded
            .map(drop)
            .map_err(EngineError::io("record the last save"))
    }
}
