//! Copies a MySQL or MariaDB server's data for a snapshot. The server is paused if that is brief, or if no online method exists.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use quorate_base::UnixMillis;
use quorate_engines::{EngineError, truncate_gradually};
use quorate_integrity::{InnodbPageFormat, PageScrubPass};
use quorate_mysql::{DataCopyTargetServer, RunningMysql, ServerPauseForCopy, admin_password};
use quorate_rds::model::SnapshotObject;
use quorate_rds::snapshot_pack_storage::SnapshotChunkPacker;
use tokio::task::spawn_blocking;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::snapshot::{SnapshotError, is_last_attempt, not_set_up};
use crate::snapshot_attempt::{
    SnapshotAttemptInputs, SnapshotCopyMethod, SnapshotUploadContext, UploadedSnapshot,
};

pub(super) struct MysqlSnapshotSource {
    server: Arc<RunningMysql>,
    to: DataCopyTargetServer,
    /// The handle that pauses the server while a snapshot copies its data. None for a MariaDB whose tablespaces stream straight
    /// into the archive.
    pausing: Option<ServerPauseForCopy>,
}

impl MysqlSnapshotSource {
    pub(super) fn new(
        member: &LocalMember,
        assignment: &MemberAssignment,
        server: Arc<RunningMysql>,
        wanted: &SnapshotAttemptInputs<'_>,
    ) -> Result<MysqlSnapshotSource, SnapshotError> {
        member.prepare_place(wanted.place)?;
        let (aside, config) = member
            .aside_mysql(assignment, wanted.place)
            .map_err(not_set_up)?;
        let to = DataCopyTargetServer {
            server: aside,
            config,
            admin_password: admin_password(),
            keeps_log: wanted.snapshot.replica.is_some(),
        };
        let pausing = if is_last_attempt(wanted.snapshot) {
            ServerPauseForCopy::Always
        } else {
            ServerPauseForCopy::IfNeeded
        };
        Ok(MysqlSnapshotSource {
            server,
            to,
            pausing: (!wanted.streams).then_some(pausing),
        })
    }
}

#[async_trait]
impl SnapshotCopyMethod for MysqlSnapshotSource {
    async fn take(
        self: Box<Self>,
        attempt: &SnapshotUploadContext,
    ) -> Result<UploadedSnapshot, SnapshotError> {
        let MysqlSnapshotSource {
            server,
            to,
            pausing,
        } = *self;
        let (object, wait) = match pausing {
            Some(pausing) => {
                let wait = server.copy(to, pausing).await?;
                let data = attempt.place.data();
                spawn_blocking(move || verify_pages(&data)).await??;
                (attempt.store_folder().await?, wait)
            }
            None => (attempt.store_stream(&server, to).await?, None),
        };
        let data = attempt.place.data();
        let worn = spawn_blocking(move || truncate_gradually(&data)).await?;
        worn.map_err(EngineError::io("free the space of the copy"))?;
        Ok(UploadedSnapshot { object, wait })
    }
}

/// Fails if a copy has a bad page. Only mariadb-backup checks that itself. Blocks.
fn verify_pages(data: &Path) -> Result<(), EngineError> {
    let scrubber = PageScrubPass {
        format: &InnodbPageFormat,
        data,
        bytes_per_s: u64::MAX,
        is_cancelled: &|| false,
    };
    let report = scrubber
        .scrub()
        .map_err(EngineError::io("verify the copy"))?;
    report.bad.first().map_or(Ok(()), |bad| {
        Err(EngineError::DataUnusable {
            data: data.to_owned(),
            why: bad.to_string(),
        })
    })
}

impl SnapshotUploadContext {
    async fn store_stream(
        &self,
        server: &RunningMysql,
        to: DataCopyTargetServer,
    ) -> Result<SnapshotObject, SnapshotError> {
        let (copying, stream) = server.stream_copy(to)?;
        let copied = async { Ok(copying.await.map(|()| UnixMillis::now())?) };
        let fill = move |packer: &mut SnapshotChunkPacker| {
            packer.mark_unprepared();
            let rest = stream.read(|path, content| packer.add_file(path, content))?;
            packer.add_tree(&rest)
        };
        self.store_packs(copied, fill).await
    }
}
