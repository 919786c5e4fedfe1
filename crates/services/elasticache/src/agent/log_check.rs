//! Verifies a durable member's append-only files before its engine loads them (`docs/design/damage.md`).
//!
//! While the engine runs, `extent.json` in the member's folder records their lengths and checksums.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_control::{Stored, next_tick};
use quorate_engines::{EngineError, blocking, durable};
use quorate_integrity::AppendOnlyExtent;

use crate::agent::driver::StepError;
use crate::agent::host::AgentHost;
use crate::agent::member::Member;
use crate::events;
use crate::model::{Cache, Shard};

const FORMAT: u32 = 1;
const RECORD_EVERY: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct ExtentFile {
    format: u32,
    extent: AppendOnlyExtent,
}

/// The verdict on the append-only files since the member's engine last ran.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogState {
    Unverified,
    Intact,
    Damaged,
}

impl Member {
    fn extent_file(&self) -> PathBuf {
        self.root.join("extent.json")
    }

    /// Marks the data as incomplete if its files are damaged. Another member's data then takes precedence.
    pub(super) async fn verify_log(&mut self, cache: &Stored<Cache>) -> Result<(), StepError> {
        if self.log_state != LogState::Unverified {
            return Ok(());
        }
        let (file, folder) = (self.extent_file(), self.paths()?.log_folder());
        let verify = move || {
            // A record that is missing or damaged proves nothing.
            let stored = std::fs::read(file)
                .ok()
                .and_then(|it| serde_json::from_slice::<ExtentFile>(&it).ok());
            Ok(stored
                .filter(|it| it.format == FORMAT)
                .and_then(|it| it.extent.damage_in(&folder)))
        };
        let damage = blocking(verify)
            .await
            .map_err(EngineError::io("verify the append-only files"))?;
        if let Some(why) = &damage {
            self.note_end(false, 0)?;
            let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
            let message =
                format!("The copy of {name} is damaged: {why}. Other nodes' data takes precedence");
            self.host.record_event(cache, &message).await?;
        }
        self.log_state = damage.map_or(LogState::Intact, |_| LogState::Damaged);
        Ok(())
    }

    /// Retires damaged files before a replica starts, which its primary then fills. An engine may refuse to load them.
    pub(super) fn prepare_log(&mut self, cache: &Cache, shard: &Shard) -> Result<(), EngineError> {
        let is_replica = shard
            .primary
            .is_some_and(|primary| primary != self.id.member);
        if self.log_state == LogState::Damaged && is_replica {
            let retired = self
                .replaced("its append-only files were damaged")
                .remove(&self.paths()?.log_folder());
            retired.map_err(EngineError::io("retire the append-only files"))?;
            self.log_state = LogState::Intact;
        } else if cache.settings.durable().is_some() {
            return Ok(());
        }
        durable::remove(&self.extent_file())
            .map_err(EngineError::io("forget the append-only files"))
    }

    /// Keeps the record current while the engine that has just started runs.
    pub(super) fn record_log(&mut self) -> Result<(), EngineError> {
        let (file, folder) = (self.extent_file(), self.paths()?.log_folder());
        self.recorder
            .spawn(keep_recording(self.host.clone(), file, folder));
        Ok(())
    }
}

async fn keep_recording(host: Arc<AgentHost>, file: PathBuf, folder: PathBuf) {
    let mut recorded = AppendOnlyExtent::default();
    loop {
        let (known, folder) = (recorded.clone(), folder.clone());
        let record = async {
            let extent = blocking(move || known.advanced(&folder)).await?;
            if extent != recorded {
                let stored = ExtentFile {
                    format: FORMAT,
                    extent,
                };
                let (text, file, host) = (serde_json::to_vec(&stored)?, file.clone(), host.clone());
                blocking(move || durable::write_atomically(&file, &text, 0o600, &host.account))
                    .await?;
                recorded = stored.extent;
            }
            io::Result::Ok(())
        };
        // The older record stays true.
        if let Err(error) = record.await {
            tracing::debug!(%error, "the extent of the append-only files was not recorded");
        }
        next_tick(host.lease.polling().idle_period().max(RECORD_EVERY)).await;
    }
}
