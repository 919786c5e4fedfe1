//! Snapshots of an instance: the agent of its primary copies the data, and brings it to the archive; the first start of an
//! instance that begins with one fetches it.
//!
//! Engines are copied while they work. A MySQL or MariaDB is paused where that is brief, or where it has no other way.

use std::fs;
use std::net::SocketAddr;

use tokio::task::{JoinHandle, spawn_blocking};

use quorate_archive::{Archive, ArchiveError, ObjectName};
use quorate_backup::{LogChain, PieceError, open_chain};
use quorate_base::UnixMillis;
use quorate_control::{CatalogError, NodeRecord, Stored, Txn, View, retry};
use quorate_engines::mysql::{CopyPlace, Pausing};
use quorate_engines::postgres::{
    BackupPipe, MemberPaths, PostgresTools, ReplicationPeer, RunningPostgres, Upstream,
    WalPosition, replication_peers,
};
use quorate_engines::{EngineError, image};

use crate::agent::driver::StepError;
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::agent::mysql::admin_password;
use crate::agent::server::Server;
use crate::agent::settings::{application_name, prepare_folder};
use crate::agent::taking::{Attempt, Format, PACKED, PostgresSource, Source, Taken};
use crate::api::resource_id;
use crate::clusters::model::SnapshotStatus;
use crate::events::instance_snapshot_event;
use crate::model::{
    EventCategory, Host, InstanceBackup, LogPlace, Restore, Snapshot, SnapshotObject,
};
use crate::packs::{self, PacksError};

/// How often a snapshot is tried before it has failed.
const FAILURES_MAX: u32 = 3;

/// Why a snapshot was not taken, or not laid down.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Catalog(CatalogError),
    #[error(transparent)]
    Packs(#[from] PacksError),
    #[error(transparent)]
    Piece(#[from] PieceError),
    #[error("{0} does not contain the expected log")]
    Misplaced(ObjectName),
    #[error("no archive is configured on node {0}")]
    NoArchive(String),
    #[error("the attempt ended: {0}")]
    Ended(#[from] tokio::task::JoinError),
}

/// A snapshot that is being taken. Ends when it is dropped.
pub(crate) struct Taking {
    id: String,
    resource_id: String,
    task: JoinHandle<Result<Taken, SnapshotError>>,
}

impl Drop for Taking {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Member {
    /// Notes what came of the snapshot that was being taken, and begins the oldest that waits.
    pub(crate) async fn keep_snapshots(&mut self, look: &Look) -> Result<(), StepError> {
        if let Some(mut taking) = self.taking.take() {
            if !taking.task.is_finished() {
                self.taking = Some(taking);
                return Ok(());
            }
            let taken = (&mut taking.task).await.unwrap_or_else(|e| Err(e.into()));
            self.paths.discard_image()?;
            let wait = taken.as_ref().ok().and_then(|taken| taken.wait);
            let object = taken.map(|taken| taken.object);
            self.note_taken(&taking.id, &taking.resource_id, object)
                .await?;
            if let Some(wait) = wait {
                look.tell(&self.host, &wait.to_string(), EventCategory::Backup)
                    .await?;
            }
        }
        let waiting = self.host.catalog.view().list::<Snapshot>()?;
        let waiting = waiting.into_iter().filter(|Stored { record, .. }| {
            record.instance_resource_id == self.resource_id
                && record.status == SnapshotStatus::Creating
        });
        let Some(next) = waiting.min_by_key(|snapshot| snapshot.record.created_at) else {
            return Ok(());
        };
        let resource_id = next.record.resource_id.clone();
        match self.begin_taking(look, &next.record).await {
            Ok(task) => {
                tracing::info!(instance = %look.id(), snapshot = %next.id, "a snapshot is taken");
                let id = next.id;
                self.taking = Some(Taking {
                    id,
                    resource_id,
                    task,
                });
                Ok(())
            }
            Err(e) => self.note_taken(&next.id, &resource_id, Err(e)).await,
        }
    }

    async fn begin_taking(
        &self,
        look: &Look,
        snapshot: &Snapshot,
    ) -> Result<JoinHandle<Result<Taken, SnapshotError>>, SnapshotError> {
        let archive = self.archive()?;
        let view = self.host.catalog.view();
        let in_packs = all_read_packs(view).map_err(SnapshotError::Catalog)?;
        let is_last_attempt = snapshot.failures + 1 >= FAILURES_MAX;
        // The last attempt needs room for a copy, and no slot that has a limit.
        let streams = in_packs && !is_last_attempt && self.server().is_some();
        let image = match streams {
            true => self.paths.prepare_passage(&self.host.account)?,
            false => self.paths.prepare_image(&self.host.account)?,
        };
        // Looked at before the copy begins: log of before that is not needed.
        let backup = self.host.catalog.view().read(&self.resource_id);
        let backup: Option<Stored<InstanceBackup>> = backup.map_err(SnapshotError::Catalog)?;
        let backup = backup.map(|backup| backup.record).unwrap_or_default();
        let backup = backup.since_upgrade(look.instance().topology.upgraded);
        let log_from = open_chain(&backup.chains).map(LogChain::end);
        let server = self.engine.as_ref().map(|engine| engine.server.clone());
        let source = match server.ok_or_else(not_running)? {
            Server::Postgres(server) => {
                let standby = match snapshot.failures {
                    0 => copied_standby(look, &server, backup.end.as_ref()).await?,
                    _ => None,
                };
                let listen = match standby {
                    Some(address) => {
                        tracing::info!(instance = %look.id(), %address, "the standby is copied for a snapshot");
                        address
                    }
                    None => server.config().await.listen,
                };
                let upstream = Upstream {
                    host: listen.ip().to_string(),
                    port: listen.port(),
                    application_name: String::from("quorate_snapshot"),
                    ..self.no_upstream()
                };
                let host = self.postgres(look).map_err(unprepared)?;
                let tools = PostgresTools::new(host, image.clone());
                let pipe = streams.then(|| BackupPipe::open(&image, &self.host.account));
                Source::Postgres(Box::new(PostgresSource {
                    tools,
                    upstream,
                    data: self.paths.data(),
                    pipe: pipe.transpose()?,
                }))
            }
            Server::Mysql(running) => {
                let pausing = if is_last_attempt {
                    Pausing::Always
                } else {
                    Pausing::IfNeeded
                };
                let place = self
                    .copy_place(look, &image, snapshot)
                    .map_err(unprepared)?;
                Source::Mysql(Box::new((running, place, pausing)))
            }
        };
        // What a trial could not restore may be damaged.
        let is_suspect = backup.trial.is_some_and(|trial| trial.failure.is_some());
        let earlier = self.newest_in_packs()?.filter(|_| !is_suspect);
        let attempt = Attempt {
            place: image,
            archive,
            stem: format!("{}/{}", snapshot.folder(), resource_id("data")),
            format: if in_packs {
                Format::Packs { earlier }
            } else {
                Format::OneObject
            },
            log_from,
        };
        let done = self.grown.clone();
        Ok(tokio::spawn(async move {
            let taken = attempt.take(source).await;
            done.notify_one();
            taken
        }))
    }

    /// The instance's newest snapshot whose packs the next one may share. None is removed while that one is `creating`.
    fn newest_in_packs(&self) -> Result<Option<SnapshotObject>, SnapshotError> {
        let all = self.host.catalog.view().list::<Snapshot>();
        let all = all
            .map_err(SnapshotError::Catalog)?
            .into_iter()
            .map(|stored| stored.record);
        let own = all.filter(|s| {
            s.instance_resource_id == self.resource_id && s.status == SnapshotStatus::Available
        });
        let objects =
            own.filter_map(|snapshot| snapshot.object.filter(SnapshotObject::is_manifest));
        Ok(objects.max_by_key(|object| object.complete_at))
    }

    fn copy_place(
        &self,
        look: &Look,
        image: &MemberPaths,
        snapshot: &Snapshot,
    ) -> Result<CopyPlace, StepError> {
        prepare_folder(&self.host, image)?;
        let (server, config) = self.aside_mysql(look, image)?;
        Ok(CopyPlace {
            server,
            config,
            admin_password: admin_password(),
            keeps_log: snapshot.replica.is_some(),
        })
    }

    pub(crate) fn archive(&self) -> Result<Archive, SnapshotError> {
        let node = || SnapshotError::NoArchive(self.host.config.node.to_string());
        self.host.archive.clone().ok_or_else(node)
    }

    async fn note_taken(
        &self,
        id: &str,
        resource_id: &str,
        taken: Result<SnapshotObject, SnapshotError>,
    ) -> Result<(), StepError> {
        let why = taken.as_ref().err().map(ToString::to_string);
        if let Some(why) = &why {
            tracing::warn!(snapshot = id, why, "a snapshot was not taken");
        }
        let object = taken.ok();
        let written = retry(|| async {
            let stored = self.host.catalog.read::<Snapshot>(id).await?;
            let is_open = |s: &Stored<Snapshot>| {
                s.record.resource_id == resource_id && s.record.status == SnapshotStatus::Creating
            };
            let Some(stored) = stored.filter(is_open) else {
                return Ok(());
            };
            let mut snapshot = stored.record.clone();
            let word = snapshot.word();
            snapshot.object.clone_from(&object);
            let told = if let Some(why) = &why {
                snapshot.failures += 1;
                let is_over = snapshot.failures >= FAILURES_MAX;
                is_over.then(|| {
                    snapshot.status = SnapshotStatus::Failed;
                    (
                        format!("{word} snapshot failed: {why}"),
                        EventCategory::Failure,
                    )
                })
            } else {
                snapshot.status = SnapshotStatus::Available;
                Some((format!("{word} snapshot created"), EventCategory::Creation))
            };
            let mut txn = Txn::new().replace(&stored, &snapshot);
            if let Some((message, category)) = told.filter(|_| snapshot.replica.is_none()) {
                let owner = &self.host.config.owner;
                let now = UnixMillis::now();
                let (event_id, event) = instance_snapshot_event(now, owner, id, &message, category);
                txn = txn.put(&event_id, &event);
            }
            self.host.catalog.commit(txn).await.map(|_| ())
        });
        Ok(written.await?)
    }

    /// Lays down the data that a new instance begins with.
    pub(crate) async fn lay_down(&self, look: &Look, restore: &Restore) -> Result<(), StepError> {
        let place = self.fetch(restore).await?;
        if let Some(log) = &restore.log {
            self.replay(look, &place, log, None).await?;
        }
        Ok(self.paths.take_image()?)
    }

    /// Fetches a snapshot's data. It lies beside what the member has until it is taken.
    pub(super) async fn fetch(&self, restore: &Restore) -> Result<MemberPaths, StepError> {
        let fetched = async {
            let archive = self.archive()?;
            let name: ObjectName = restore.object.name.parse()?;
            let place = self.paths.prepare_image(&self.host.account)?;
            let (data, account) = (place.data(), self.host.account.clone());
            if restore.object.is_manifest() {
                account.make_private_dir(&data)?;
                packs::unpack(&archive, &restore.object, &data).await?;
                spawn_blocking(move || image::hand_over(&data, &account)).await??;
                return Ok(place);
            }
            let file = place.root().join(PACKED);
            archive.fetch_file(&name, &file, None).await?;
            let packed = file.clone();
            spawn_blocking(move || image::unpack(&packed, &data, &account)).await??;
            fs::remove_file(&file).map_err(EngineError::io("remove the unpacked files"))?;
            Ok::<MemberPaths, SnapshotError>(place)
        };
        let failed = |e| match e {
            SnapshotError::Engine(e) => StepError::Engine(e),
            other => StepError::Configuration(format!(
                "snapshot {} was not restored: {other}",
                restore.snapshot
            )),
        };
        fetched.await.map_err(failed)
    }
}

/// The standby to copy instead of the primary, which has enough to do: one that has applied all of the log that is archived,
/// since what is archived later goes on from the copy.
async fn copied_standby(
    look: &Look,
    server: &RunningPostgres,
    archived: Option<&LogPlace>,
) -> Result<Option<SocketAddr>, EngineError> {
    let topology = &look.instance().topology;
    let standby = topology.standby().filter(|_| topology.in_sync);
    let Some((node, Some(address))) = standby.map(|(node, member)| (node, member.address)) else {
        return Ok(None);
    };
    let archived = match archived {
        Some(LogPlace::Postgres(place)) => place.position,
        _ => WalPosition::default(),
    };
    let peers = replication_peers(&*server.admin().await?).await?;
    let name = application_name(node);
    let has_applied =
        |peer: &ReplicationPeer| peer.application_name == name && peer.replay >= Some(archived);
    Ok(peers.iter().any(has_applied).then_some(address))
}

/// Whether every node of the region has reported that it reads snapshots in packs. An older one would remove packs that are shared.
fn all_read_packs(view: &View) -> Result<bool, CatalogError> {
    let hosts = view.list::<Host>()?;
    let reads = |node: &Stored<NodeRecord>| {
        hosts
            .iter()
            .any(|host| host.id == node.id && host.record.reads_packs)
    };
    Ok(view.list::<NodeRecord>()?.iter().all(reads))
}

fn unprepared(error: StepError) -> EngineError {
    EngineError::io("prepare the copy")(std::io::Error::other(error))
}

fn not_running() -> EngineError {
    EngineError::NotRunning {
        detail: String::from("it ended before its snapshot was taken"),
    }
}
