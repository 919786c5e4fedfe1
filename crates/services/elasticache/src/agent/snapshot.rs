//! Takes a shard's snapshot: the server saves, and its file goes to the archive.
//!
//! Invariants
//! - The stored file is complete and immutable: it is a hard link, and a later save replaces the original name with a new file.
//! - The file was begun after the save command: it is not the file that existed before.
//! - The same process had its recorded role and complete data both before and after the save: a replica that has just started
//!   anew is empty until it has copied its primary, and would save that.
//! - A replica saves only after it has applied what its primary had when the attempt began, if the primary answers.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_archive::{Archive, ArchiveError, ObjectFingerprint, ObjectName};
use quorate_base::{Epoch, UnixMillis};
use quorate_control::{CatalogError, StoredRecord};
use quorate_engines::EngineError;
use quorate_engines::redis::{AGENT_ACCOUNT, RedisClient, RedisServerInfo};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::{engine, memcached_dump_restore};
use crate::model::{
    Cache, CacheApiResourceKind, CacheRunIntent, QueuedCacheOperation, Shard, Snapshot,
    SnapshotStatus,
};

/// The timeout for writing an RDB file. It covers a background save that is already in progress, and then the snapshot's own.
const SAVE_MAX: Duration = Duration::from_secs(3_600);
/// How long a snapshot waits for the server to have its recorded role and, on a replica, to catch up over a live link.
const FIT_MAX: Duration = Duration::from_secs(60);
/// The timeout for querying the primary's replication offset.
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server may show no save in progress after it has accepted the save command.
const IDLE_MAX: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(100);

/// Why an attempt to take a shard's snapshot failed.
#[derive(Debug, thiserror::Error)]
enum SnapshotAttemptError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("{doing}: {source}")]
    Io {
        doing: &'static str,
        source: io::Error,
    },
    #[error("the server could not write its data to its disk")]
    NotSaved,
    #[error(
        "the server's data is incomplete: it follows no primary, lags behind it, or its role changed"
    )]
    NotWhole,
    #[error("the server restarted during the save")]
    StartedAnew,
    #[error("the server did not save its data within {} s", .0.as_secs())]
    Late(Duration),
    #[error("no archive is configured on node {0}")]
    NoArchive(String),
    #[error("it was abandoned")]
    Ended,
}

/// The task that takes a snapshot. It is cancelled when dropped.
pub(crate) struct ShardSnapshotTask {
    name: String,
    attempt: u32,
    object: String,
    /// The task knows this epoch's roles, and begins anew after a failover.
    epoch: Epoch,
    task: JoinSet<Result<ObjectFingerprint, SnapshotAttemptError>>,
}

impl LocalMember {
    /// Takes the snapshot that the catalog assigns to this cache node, advancing one step at each poll.
    pub(crate) async fn take_snapshot(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Result<(), ReconcileError> {
        let Some((snapshot, attempt)) = self.wanted_snapshot(&cache.record)? else {
            self.taking = None;
            return Ok(());
        };
        let object = snapshot.record.object(&snapshot.id, self.id.shard, attempt);
        let same = |taking: &&mut ShardSnapshotTask| {
            taking.object == object && taking.epoch == shard.epoch
        };
        let Some(taking) = self.taking.as_mut().filter(same) else {
            tracing::info!(cache = %cache.id, snapshot = %snapshot.id, attempt, "a snapshot is taken");
            self.taking = Some(ShardSnapshotTask {
                task: self.spawn_take(&cache.record, shard, &object)?,
                name: snapshot.id,
                attempt,
                object,
                epoch: shard.epoch,
            });
            return Ok(());
        };
        let result = match taking.task.try_join_next() {
            None if !taking.task.is_empty() => return Ok(()),
            None => Err(SnapshotAttemptError::Ended),
            Some(joined) => joined.unwrap_or(Err(SnapshotAttemptError::Ended)),
        };
        let taking = self.taking.take();
        match taking {
            Some(taking) => self.note_taken(cache, shard, &taking, result).await,
            None => Ok(()),
        }
    }

    /// The snapshot that this cache node is assigned to take, and the attempt's number.
    fn wanted_snapshot(
        &self,
        cache: &Cache,
    ) -> Result<Option<(StoredRecord<Snapshot>, u32)>, CatalogError> {
        let name = match (&cache.desired, cache.orders.first()) {
            (CacheRunIntent::Deleted { final_snapshot }, _) => final_snapshot.as_ref(),
            (CacheRunIntent::Running, Some(QueuedCacheOperation::Snapshot { name, .. })) => {
                Some(name)
            }
            (CacheRunIntent::Running, _) => None,
        };
        let Some(name) = name else {
            return Ok(None);
        };
        let snapshot = self.host.catalog.view().read::<Snapshot>(name)?;
        Ok(snapshot.and_then(|snapshot| {
            let record = &snapshot.record;
            let taker = record.takers.get(&self.id.shard)?;
            let wanted = record.resource_id == self.id.resource_id
                && record.status == SnapshotStatus::Creating
                && taker.member == Some(self.id.member);
            let attempt = taker.attempt;
            wanted.then_some((snapshot, attempt))
        }))
    }

    fn spawn_take(
        &self,
        cache: &Cache,
        shard: &Shard,
        object: &str,
    ) -> Result<JoinSet<Result<ObjectFingerprint, SnapshotAttemptError>>, ReconcileError> {
        let paths = self.paths()?;
        let client = RedisClient::new(paths.socket(), AGENT_ACCOUNT, &cache.inner_password)?;
        let leads = shard.primary == Some(self.id.member);
        let primary = match shard.primary_member().and_then(|member| member.address) {
            Some(at) if !leads => Some(self.host.peer_client(cache, at)?),
            _ => None,
        };
        let server = CacheServerToSnapshot {
            client,
            primary,
            memcached: self
                .engine
                .as_ref()
                .and_then(|engine| match &engine.server {
                    engine::CacheServerProcess::Memcached(server) => {
                        Some(memcached_dump_restore::socket_of(server).to_owned())
                    }
                    engine::CacheServerProcess::Redis(_) => None,
                }),
            leads,
            rdb: paths.rdb(),
            link: self.root.join("snapshot.rdb"),
        };
        let archive = self.host.archive.clone();
        let node = self.host.config.node.to_string();
        let object = object.parse::<ObjectName>();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let archive = archive.ok_or(SnapshotAttemptError::NoArchive(node))?;
            server.take(&archive, &object?).await
        });
        Ok(task)
    }

    /// Records the outcome of a snapshot attempt, unless the attempt has been superseded.
    async fn note_taken(
        &self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        taking: &ShardSnapshotTask,
        result: Result<ObjectFingerprint, SnapshotAttemptError>,
    ) -> Result<(), ReconcileError> {
        let number = self.id.shard;
        let member = self.id.member;
        let outcome = result.map_err(|e| e.to_string());
        tracing::info!(snapshot = %taking.name, member = %self.id.folder(), ?outcome, "an attempt at a snapshot has ended");
        let from = shard.members.get(&member).map(|record| {
            let cluster = match cache.record.kind {
                CacheApiResourceKind::ReplicationGroup => {
                    record.cluster_id_in(&cache.id, None, member)
                }
                CacheApiResourceKind::LoneNode | CacheApiResourceKind::Memcached => {
                    cache.id.clone()
                }
            };
            (cluster, self.host.config.node.zone())
        });
        let change = |snapshot: &mut Snapshot| {
            let taker = snapshot.takers.get(&number);
            let own = taker
                .filter(|taker| taker.member == Some(member) && taker.attempt == taking.attempt);
            let same = snapshot.object(&taking.name, number, taking.attempt) == taking.object;
            let (Some(taker), true) = (own, same && snapshot.status == SnapshotStatus::Creating)
            else {
                return false;
            };
            match &outcome {
                Ok(info) => {
                    let slots = shard.slots.clone();
                    let object = taking.object.clone();
                    snapshot
                        .shards
                        .push((number, slots, object, info.size_bytes));
                    snapshot.takers.remove(&number);
                    if !snapshot.settings.cluster_mode {
                        snapshot.taken_from = from.clone();
                    }
                }
                Err(why) => {
                    let failed = taker.failed(why.clone(), UnixMillis::now());
                    snapshot.takers.insert(number, failed);
                }
            }
            true
        };
        let catalog = &self.host.catalog;
        if catalog.read::<Snapshot>(&taking.name).await?.is_some() {
            catalog.update(&taking.name, change).await?;
        }
        Ok(())
    }
}

/// The cache server from which a snapshot is taken.
struct CacheServerToSnapshot {
    client: RedisClient,
    /// A client of the shard's primary, if this server is a replica.
    primary: Option<RedisClient>,
    /// The socket of a Memcached, whose items are read one by one.
    memcached: Option<PathBuf>,
    /// Whether the catalog names this cache server as its shard's primary.
    leads: bool,
    rdb: PathBuf,
    /// The path of the hard link that preserves the server's RDB file for the snapshot.
    link: PathBuf,
}

impl CacheServerToSnapshot {
    async fn take(
        &self,
        archive: &Archive,
        object: &ObjectName,
    ) -> Result<ObjectFingerprint, SnapshotAttemptError> {
        match archive.head(object).await {
            Err(ArchiveError::NotFound { .. }) => {}
            // The snapshot's object exists already, so this agent uploaded it before a restart. Its name is unique to this cache
            // node's attempt.
            stored => return Ok(stored?),
        }
        tokio::time::timeout(SAVE_MAX, self.save())
            .await
            .unwrap_or(Err(SnapshotAttemptError::Late(SAVE_MAX)))?;
        let stored = match archive.store_file(object, &self.link).await {
            Err(ArchiveError::AlreadyThere { .. }) => archive.head(object).await,
            stored => stored,
        };
        remove(&self.link)?;
        Ok(stored?)
    }

    /// Whether this cache server has its shard's current data, so that a snapshot may be taken from it.
    fn is_fit(&self, info: &RedisServerInfo) -> bool {
        let whole = match &info.replica {
            Some(replica) => !self.leads && replica.linked && !replica.copying,
            None => self.leads,
        };
        whole && !info.loading
    }

    /// Makes the server save, and returns once a file begun after that command is hard-linked.
    async fn save(&self) -> Result<(), SnapshotAttemptError> {
        if let Some(socket) = &self.memcached {
            return memcached_dump_restore::save(socket, &self.link)
                .await
                .map_err(io_error("save the items"));
        }
        let (run_id, before) = self.begin().await?;
        let mut idle_since = Instant::now();
        loop {
            let info = self.client.info().await?;
            let is_new = identity(&self.rdb)? != before;
            if info.run_id != run_id {
                return Err(SnapshotAttemptError::StartedAnew);
            } else if info.saving {
                idle_since = Instant::now();
            } else if is_new {
                break;
            } else if !info.save_ok {
                return Err(SnapshotAttemptError::NotSaved);
            } else if idle_since.elapsed() > IDLE_MAX {
                return Err(SnapshotAttemptError::Late(IDLE_MAX));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        pin(&self.rdb, &self.link)?;
        // Check that the server has not restarted during the save. A restarted process may have saved incomplete data.
        let info = self.client.info().await?;
        if info.run_id != run_id {
            return Err(SnapshotAttemptError::StartedAnew);
        }
        self.is_fit(&info)
            .then_some(())
            .ok_or(SnapshotAttemptError::NotWhole)
    }

    /// The replication offset that a replica must reach before it saves. A live link is not enough: after a full sync, the primary
    /// holds back its stream for up to a second. None if the primary does not answer, as the replica may be the best copy left.
    async fn primary_offset(&self) -> Option<u64> {
        let info = self.primary.as_ref()?.info();
        let error = match tokio::time::timeout(PRIMARY_TIMEOUT, info).await {
            Ok(Ok(info)) => return Some(info.offset),
            Ok(Err(error)) => error.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        tracing::warn!(%error, "the primary does not answer: the snapshot may lack its last writes");
        None
    }

    /// Waits until the Redis server has its shard's current data, and starts a background save. Returns the server's run id, and
    /// the inode and modification time of its previous RDB file.
    async fn begin(&self) -> Result<(String, Option<FileChangeStamp>), SnapshotAttemptError> {
        let offset_min = self.primary_offset().await.unwrap_or(0);
        let mut unfit_since = Instant::now();
        loop {
            let info = self.client.info().await?;
            let is_ready = self.is_fit(&info) && info.offset >= offset_min;
            if is_ready {
                unfit_since = Instant::now();
            } else if unfit_since.elapsed() > FIT_MAX {
                return Err(SnapshotAttemptError::NotWhole);
            }
            if is_ready && !info.saving {
                let before = identity(&self.rdb)?;
                // Send the save command over the same connection as the `INFO` above. It then reaches the server process that was
                // just checked, or fails.
                match self.client.background_save().await {
                    Ok(()) => return Ok((info.run_id, before)),
                    Err(e) if e.to_string().contains("in progress") => {}
                    Err(e) => return Err(e.into()),
                }
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }
}

/// A file's inode number, and its modification time in seconds and nanoseconds.
type FileChangeStamp = (u64, i64, i64);

/// Distinguishes an RDB file from its replacement: a server writes a new file and renames it.
fn identity(rdb: &Path) -> Result<Option<FileChangeStamp>, SnapshotAttemptError> {
    match fs::symlink_metadata(rdb) {
        Ok(found) => Ok(Some((found.ino(), found.mtime(), found.mtime_nsec()))),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(io_error("look at the server's data")(e)),
    }
}

/// Hard-links the file into a folder that the server does not use.
fn pin(rdb: &Path, link: &Path) -> Result<(), SnapshotAttemptError> {
    remove(link)?;
    let doing = "keep the server's data for a snapshot";
    fs::hard_link(rdb, link).map_err(io_error(doing))?;
    // Require a regular file: with a symlink, the engine's account could make the agent archive another file.
    let found = fs::symlink_metadata(link).map_err(io_error(doing))?;
    if found.is_file() {
        return Ok(());
    }
    let other = io::Error::other("the server's output is not a regular file");
    Err(io_error(doing)(other))
}

fn remove(link: &Path) -> Result<(), SnapshotAttemptError> {
    match fs::remove_file(link) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            Err(io_error("remove a snapshot's file")(e))
        }
        _ => Ok(()),
    }
}

fn io_error(doing: &'static str) -> impl FnOnce(io::Error) -> SnapshotAttemptError {
    move |source| SnapshotAttemptError::Io { doing, source }
}
