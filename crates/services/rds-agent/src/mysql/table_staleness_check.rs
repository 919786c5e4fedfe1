//! Records the versions of a member's tables, and verifies them against that record (`docs/design/damage.md`).

use std::time::Instant;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_engines::{EngineError, MemberPaths, blocking, durable_files, millis};
use quorate_integrity::{
    BAD_PAGES_MAX, DataFolderTablespaceVersions, FirstBadPage, PageDamageKind, bad_system_tables,
};
use quorate_mysql::{bad_log_indexes, deleted_log};
use quorate_rds::model::EventCategory;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct TableStalenessBaselineFile {
    format: u32,
    versions: DataFolderTablespaceVersions,
}

/// A record that is missing or damaged proves nothing. Blocks.
fn read(paths: &MemberPaths) -> DataFolderTablespaceVersions {
    let bytes = std::fs::read(paths.checkpoint_extent()).unwrap_or_default();
    let stored = serde_json::from_slice::<TableStalenessBaselineFile>(&bytes).ok();
    stored
        .filter(|it| it.format == FORMAT)
        .map(|it| it.versions)
        .unwrap_or_default()
}

impl LocalMember {
    /// The damage in the server's own tables and in the indexes of its logs.
    pub(super) async fn bad_system_files(&self) -> Result<Vec<FirstBadPage>, EngineError> {
        let data = self.paths.data();
        let is_stopped = self.host.server_of(&self.resource_id).is_none();
        let read =
            move || Ok([bad_system_tables(&data), bad_log_indexes(&data, is_stopped)].concat());
        blocking(read)
            .await
            .map_err(EngineError::io("verify the system files"))
    }

    /// The open file of a running server's binary log, if it was deleted.
    pub(super) async fn missing_log(&self) -> Result<Option<FirstBadPage>, EngineError> {
        if self.host.server_of(&self.resource_id).is_none() {
            return Ok(None);
        }
        let data = self.paths.data();
        let file = blocking(move || deleted_log(&data)).await;
        let file = file.map_err(EngineError::io("look for the binary log"))?;
        let (page, fault) = (0, PageDamageKind::Lost);
        Ok(file.map(|file| FirstBadPage { file, page, fault }))
    }

    /// Has the running server's binary log put back if it was deleted, with an event.
    pub(super) async fn restore_log(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        let Some(server) = self.host.mysql_server(&self.resource_id) else {
            return Ok(());
        };
        let Some(file) = server.restore_deleted_log().await? else {
            return Ok(());
        };
        let message = format!(
            "The copy in {} was damaged, and is mended from the engine's open file: {} was missing",
            self.host.config.node.zone(),
            file.display()
        );
        assignment
            .emit_event(&self.host, &message, EventCategory::Failure)
            .await
    }

    /// Brings the record up to date, unless that is not `due` yet. Returns when it is due next: it may take a hundredth of the time.
    pub(super) async fn record_versions(
        &self,
        due: Option<u64>,
    ) -> Result<Option<u64>, EngineError> {
        if due > Some(UnixMillis::now().0) {
            return Ok(due);
        }
        let (paths, host) = (self.paths.clone(), self.host.clone());
        let record = move || {
            let (began, known) = (Instant::now(), read(&paths));
            let versions = known.advanced(&paths.data())?;
            if versions != known {
                let text = serde_json::to_vec(&TableStalenessBaselineFile {
                    format: FORMAT,
                    versions,
                })?;
                durable_files::write_atomically(
                    &paths.checkpoint_extent(),
                    &text,
                    0o600,
                    &host.account,
                )?;
            }
            Ok(Some(UnixMillis::now().0 + millis(began.elapsed() * 100)))
        };
        blocking(record)
            .await
            .map_err(EngineError::io("record the tables' versions"))
    }

    pub(super) async fn older_tables(&self) -> Result<Vec<FirstBadPage>, EngineError> {
        let paths = self.paths.clone();
        let lost = blocking(move || read(&paths).losses(&paths.data())).await;
        let mut lost = lost.map_err(EngineError::io("verify the tables' versions"))?;
        lost.truncate(BAD_PAGES_MAX);
        Ok(lost)
    }
}
