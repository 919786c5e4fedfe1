//! Copies a MySQL or MariaDB server's data for a snapshot. The server is paused if that is brief, or if no online method exists.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use quorate_base::UnixMillis;
use quorate_engines::{EngineError, truncate_gradually};
use quorate_integrity::{InnodbPages, Scrubber};
use quorate_mysql::{CopyPlace, Pausing, RunningMysql, admin_password};
use quorate_rds::model::SnapshotObject;
use quorate_rds::packs::Packing;
use tokio::task::spawn_blocking;

use crate::assignment::Assignment;
use crate::member::Member;
use crate::snapshot::{SnapshotError, is_last_attempt, not_set_up};
use crate::taking::{Attempt, Source, Taken, Wanted};

pub(super) struct MysqlSource {
    server: Arc<RunningMysql>,
    to: CopyPlace,
    /// The handle that pauses the server while a snapshot copies its data. None for a MariaDB whose tablespaces stream straight
    /// into the archive.
    pausing: Option<Pausing>,
}

impl MysqlSource {
    pub(super) fn new(
        member: &Member,
        assignment: &Assignment,
        server: Arc<RunningMysql>,
        wanted: &Wanted<'_>,
    ) -> Result<MysqlSource, SnapshotError> {
        member.prepare_place(wanted.place)?;
        let (aside, config) = member
            .aside_mysql(assignment, wanted.place)
            .map_err(not_set_up)?;
        let to = CopyPlace {
            server: aside,
            config,
            admin_password: admin_password(),
            keeps_log: wanted.snapshot.replica.is_some(),
        };
        let pausing = if is_last_attempt(wanted.snapshot) {
            Pausing::Always
        } else {
            Pausing::IfNeeded
        };
        Ok(MysqlSource {
            server,
            to,
            pausing: (!wanted.streams).then_some(pausing),
        })
    }
}

#[async_trait]
impl Source for MysqlSource {
    async fn take(self: Box<Self>, attempt: &Attempt) -> Result<Taken, SnapshotError> {
        let MysqlSource {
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
        Ok(Taken { object, wait })
    }
}

/// Fails if a copy has a bad page. Only mariadb-backup checks that itself. Blocks.
fn verify_pages(data: &Path) -> Result<(), EngineError> {
    let scrubber = Scrubber {
        format: &InnodbPages,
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

impl Attempt {
    async fn store_stream(
        &self,
        server: &RunningMysql,
        to: CopyPlace,
    ) -> Result<SnapshotObject, SnapshotError> {
        let (copying, stream) = server.stream_copy(to)?;
        let copied = async { Ok(copying.await.map(|()| UnixMillis::now())?) };
        let fill = move |packer: &mut Packing| {
            packer.mark_unprepared();
            let rest = stream.read(|path, content| packer.add_file(path, content))?;
            packer.add_tree(&rest)
        };
        self.store_packs(copied, fill).await
    }
}
