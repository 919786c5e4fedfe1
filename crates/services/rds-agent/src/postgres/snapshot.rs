//! Supplies a PostgreSQL instance's data for a DB snapshot: a base backup of its standby or primary.

use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;

use async_trait::async_trait;
use quorate_backup::BackgroundStreamReader;
use quorate_base::UnixMillis;
use quorate_engines::{BackupPipe, EngineError, WalPosition, data_tarball};
use quorate_postgres::{
    PgStatReplicationRow, PostgresTools, RunningPostgres, UpstreamSettings, replication_peers,
};
use quorate_rds::model::{ArchivedLogPosition, SnapshotObject};
use quorate_rds::snapshot_pack_storage::SnapshotChunkPacker;
use tokio::task::spawn_blocking;

use crate::assignment::MemberAssignment;
use crate::engine_config::application_name;
use crate::member_state::LocalMember;
use crate::snapshot::{SnapshotError, not_set_up};
use crate::snapshot_attempt::{
    PACKED, SnapshotAttemptInputs, SnapshotCopyMethod, SnapshotObjectLayout, SnapshotUploadContext,
    UploadedSnapshot,
};

pub(super) struct PostgresSnapshotSource {
    tools: PostgresTools,
    upstream: UpstreamSettings,
    /// The primary's data folder, whose size is reported.
    data: PathBuf,
    /// The pipe through which the base backup streams, with its read end; none if the backup is staged in a file.
    pipe: Option<(BackupPipe, File)>,
}

impl PostgresSnapshotSource {
    pub(super) async fn new(
        member: &LocalMember,
        assignment: &MemberAssignment,
        server: &RunningPostgres,
        wanted: SnapshotAttemptInputs<'_>,
    ) -> Result<PostgresSnapshotSource, SnapshotError> {
        let standby = match wanted.snapshot.failures {
            0 if !wanted.is_last => {
                copied_standby(member, assignment, server, wanted.archived).await?
            }
            _ => None,
        };
        let listen = match standby {
            Some(address) => {
                tracing::info!(instance = %assignment.id(), %address, "the standby is copied for a snapshot");
                address
            }
            None => server.config().await.listen,
        };
        let upstream = UpstreamSettings {
            host: listen.ip().to_string(),
            port: listen.port(),
            application_name: String::from("quorate_snapshot"),
            ..member.no_upstream()
        };
        let host = member.postgres(assignment).map_err(not_set_up)?;
        let pipe = wanted
            .streams
            .then(|| BackupPipe::open(wanted.place.root(), &member.host.account));
        Ok(PostgresSnapshotSource {
            tools: PostgresTools::new(host, wanted.place.clone()),
            upstream,
            data: member.paths.data(),
            pipe: pipe.transpose()?,
        })
    }
}

#[async_trait]
impl SnapshotCopyMethod for PostgresSnapshotSource {
    async fn take(
        self: Box<Self>,
        attempt: &SnapshotUploadContext,
    ) -> Result<UploadedSnapshot, SnapshotError> {
        let object = attempt.take_postgres(*self).await?;
        Ok(UploadedSnapshot { object, wait: None })
    }
}

impl SnapshotUploadContext {
    async fn take_postgres(
        &self,
        source: PostgresSnapshotSource,
    ) -> Result<SnapshotObject, SnapshotError> {
        let PostgresSnapshotSource {
            tools,
            upstream,
            data,
            pipe,
        } = source;
        if let Some((pipe, stream)) = pipe {
            let copied = async {
                tools.streamed_backup(&upstream, pipe).await?;
                Ok(UnixMillis::now())
            };
            return self
                .store_packs(copied, move |packer| {
                    packer.add_tar(BackgroundStreamReader::new(stream)?)
                })
                .await;
        }
        let file = self.place.root().join(PACKED);
        tools.packed_backup(&upstream, &file).await?;
        let complete_at = UnixMillis::now();
        if let SnapshotObjectLayout::OneObject = self.format {
            let data_bytes = spawn_blocking(move || data_tarball::bytes_below(&data)).await?;
            return self.store_file(data_bytes, complete_at).await;
        }
        let fill =
            move |packer: &mut SnapshotChunkPacker| packer.add_tar(data_tarball::open_tar(&file)?);
        self.store_packs(async { Ok(complete_at) }, fill).await
    }
}

/// The standby to back up instead of the busy primary. It must have applied all archived WAL, because later WAL is replayed on
/// top of the backup.
async fn copied_standby(
    member: &LocalMember,
    assignment: &MemberAssignment,
    server: &RunningPostgres,
    archived: Option<&ArchivedLogPosition>,
) -> Result<Option<SocketAddr>, EngineError> {
    let topology = &assignment.instance().topology;
    let standby = topology.standby().filter(|_| topology.in_sync);
    let Some((node, Some(address))) = standby.map(|(node, it)| (node, it.address)) else {
        return Ok(None);
    };
    let archived = match archived {
        Some(ArchivedLogPosition::Postgres(place)) => place.position,
        _ => WalPosition::default(),
    };
    let peers = replication_peers(&*server.admin().await?).await?;
    let name = application_name(node);
    let has_applied = |peer: &PgStatReplicationRow| {
        peer.application_name == name && peer.replay >= Some(archived)
    };
    Ok((peers.iter().any(has_applied) && member.seems_intact_on(node).await).then_some(address))
}
