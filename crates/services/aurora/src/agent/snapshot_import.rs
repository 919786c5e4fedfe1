//! Imports a DB instance's snapshot into a new cluster's volume. The cluster's first writer does this.

use std::path::Path;
use std::{fs, io};

use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::EngineError;
use quorate_rds::clusters::model::AuroraEngineState;
use quorate_rds::model::{InstanceRestoreSource, Snapshot, SnapshotStatus};
use quorate_rds_agent::ReconcileError;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::member_state::LocalMemberState;

impl LocalMemberState {
    /// Imports a DB instance's snapshot into the volume. Waits while the snapshot is still being taken. An attempt that is cut
    /// short begins again.
    pub(super) async fn import_snapshot(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        id: &str,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.report_state(
            assignment,
            AuroraEngineState::Starting,
            Some(String::from("copying the data of a DB instance")),
        );
        let base = &self.host.base;
        let object = match base
            .catalog
            .read::<Snapshot>(id)
            .await?
            .map(|it| (it.record.status, it.record.object))
        {
            Some((SnapshotStatus::Available, Some(object))) => object,
            Some((SnapshotStatus::Creating, _)) => {
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            _ => {
                return Err(ReconcileError::Configuration(format!(
                    "snapshot {id} of its source is not available: create the cluster again"
                )));
            }
        };
        empty(&self.paths.data()).map_err(EngineError::io("empty the volume"))?;
        let restore = InstanceRestoreSource {
            snapshot: id.to_owned(),
            object,
            log: None,
        };
        base.fetch_snapshot(
            &restore,
            &self.paths,
            assignment.engine().prepare_snapshot(self, assignment),
        )
        .await?;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }
}

fn empty(volume: &Path) -> io::Result<()> {
    fs::read_dir(volume)?.try_for_each(|entry| {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())
        } else {
            fs::remove_file(entry.path())
        }
    })
}
