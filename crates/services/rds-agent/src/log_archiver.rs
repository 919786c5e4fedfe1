//! Archives the local primary's WAL or binlog. The log written since the last poll becomes one file of the archive.
//!
//! Invariants
//! - An archiver run claims the backup in the catalog before it stores anything; from then on no file of an earlier run counts.
//! - A file counts once the catalog says so, after it was stored; the next one follows it without a gap.
//! - An engine retains a bounded amount of log for the archive. If archiving fails for long, the chain ends, and the reason is
//!   recorded.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinHandle;

use quorate_archive::{Archive, ArchiveError};
use quorate_backup::{
    ArchivedLogFile, ArchivedLogRun, LogPieceError, LogPieceHeader, LogPieceSourceRange,
    PIECE_BYTES_MAX, write_piece,
};
use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Txn, next_tick, retry};
use quorate_engines::{EngineError, TransactionLogByteRange, TransactionLogTail};
use quorate_rds::decide::backup::automated_of;
use quorate_rds::events::instance_event;
use quorate_rds::model::{
    ArchivedLogOffset, ArchivedLogPosition, EventCategory, Instance, InstanceContinuousBackup,
    LogArchiverId, Snapshot, resource_id,
};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::engine_traits::ServerHandle;
use crate::member_state::LocalMember;

/// The polling interval for new log.
const POLL_EVERY: Duration = Duration::from_secs(5);
/// The backoff after archiving the WAL or binlog has failed.
const PAUSE: Duration = Duration::from_secs(10);
/// The delay before a new log chain begins after a gap, so that a persistent fault does not create a flood of chains.
const PAUSE_AFTER_GAP: Duration = Duration::from_secs(1);
/// How long an engine's end waits for its last log to be archived.
const LAST_POLL_MAX: Duration = Duration::from_secs(10);
/// The most log files in one archive folder. Retention deletes whole folders.
const FOLDER_FILES_MAX: u64 = 512;
/// The archiving lag at which the unarchived log is given up.
const BEHIND_BYTES_MAX: u64 = 1 << 30;

/// The archiving of one engine's log. Ends when it is dropped.
pub(crate) struct LogArchiverTask {
    task: JoinHandle<()>,
    /// Cuts the pause between two polls short.
    hurry: Arc<Notify>,
}

impl Drop for LogArchiverTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Debug, thiserror::Error)]
enum ArchiverError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error(transparent)]
    Piece(#[from] LogPieceError),
    #[error("another engine is the primary")]
    Overruled,
    #[error("the archived log has a gap")]
    ChainEnded,
    #[error("the attempt ended: {0}")]
    Ended(#[from] tokio::task::JoinError),
}

impl ArchiverError {
    /// Whether this error means that the next part of the WAL or binlog is no longer available.
    fn is_gap(&self) -> bool {
        matches!(
            self,
            ArchiverError::Piece(LogPieceError::Gone(_))
                | ArchiverError::Engine(
                    EngineError::LogGap { .. } | EngineError::Unexpected { .. }
                )
        )
    }
}

/// Whether an instance's log is archived.
pub(crate) fn is_archived(instance: &Instance) -> bool {
    instance.settings.backup_retention_days > 0
}

struct LogArchiverLoop {
    host: Arc<NodeAgentContext>,
    archive: Archive,
    resource_id: String,
    source: ArchiverLogSource,
    scratch: PathBuf,
    archiver: LogArchiverId,
    /// The sequence number of the current archive folder. The next field numbers the next log file.
    folders: u64,
    number: u64,
    /// When the current archive folder was started.
    folder_since: UnixMillis,
    offset: ArchivedLogOffset,
    /// The WAL or binlog position up to which the log is archived.
    at: ArchivedLogPosition,
    /// Every commit acknowledged before this time is archived. None until the first log file is stored.
    until: Option<UnixMillis>,
    /// The token from `SqlServer::ended` when the log was last archived. While it is unchanged, no transaction has ended, so no new
    /// commit needs archiving.
    ended: String,
}

/// A primary's WAL or binlog, as the archiver reads it.
#[derive(Clone)]
struct ArchiverLogSource {
    server: ServerHandle,
    /// The id of the on-disk copy of the database that the engine runs on.
    copy: String,
}

impl LocalMember {
    /// The time before which all of the instance's log is archived; none if its log is not being archived.
    pub(crate) fn archived_until(&self) -> Result<Option<UnixMillis>, CatalogError> {
        let chains = self
            .backup()?
            .map(|backup| backup.record.chains)
            .unwrap_or_default();
        Ok(quorate_backup::open_chain(&chains).map(|chain| chain.until))
    }

    /// Waits a while until all commits so far are archived, before a stop or a deletion that keeps the backups.
    pub(crate) async fn await_log_archived(&self) -> Result<(), CatalogError> {
        let archiving = self.engine.as_ref().and_then(|it| it.archiving.as_ref());
        let Some(archiving) = archiving else {
            return Ok(());
        };
        let (now, began) = (UnixMillis::now(), tokio::time::Instant::now());
        archiving.hurry.notify_one();
        while self.archived_until()?.is_some_and(|until| until < now) {
            if began.elapsed() > LAST_POLL_MAX || archiving.task.is_finished() {
                tracing::warn!(resource = %self.resource_id, "an engine ends before its last log is archived");
                break;
            }
            tokio::time::sleep(LAST_POLL_MAX / 200).await;
        }
        Ok(())
    }

    /// Keeps the primary's log archiver running, if its instance has backups.
    pub(crate) fn keep_archiving(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<(), EngineError> {
        let archive = self
            .host
            .archive
            .clone()
            .filter(|_| is_archived(assignment.instance()));
        let copy = assignment.instance().copy_name(&self.host.config.node);
        let epoch = assignment.instance().topology.epoch;
        let scratch = self.paths.root().join("log-piece");
        let host = self.host.clone();
        let own_id = self.resource_id.clone();
        let Some(engine) = self.engine.as_mut() else {
            return Ok(());
        };
        let (Some(archive), Some(copy)) = (archive, copy) else {
            engine.archiving = None;
            return Ok(());
        };
        if engine
            .archiving
            .as_ref()
            .is_some_and(|it| !it.task.is_finished())
        {
            return Ok(());
        }
        let source = ArchiverLogSource {
            server: engine.server.clone(),
            copy,
        };
        let upgraded = assignment.instance().topology.upgraded;
        let hurry = Arc::new(Notify::new());
        let hurried = hurry.clone();
        let task = tokio::spawn(async move {
            loop {
                let run = resource_id("run");
                let archiver = LogArchiverId { epoch, run };
                let taken_on = |backup: &InstanceContinuousBackup| {
                    backup.since_upgrade(upgraded).claimed_by(&archiver)
                };
                let run = match write(&host, &own_id, taken_on).await {
                    Ok(backup) => {
                        let at = (own_id.as_str(), scratch.as_path());
                        LogArchiverLoop::begin(&host, &archive, at, &source, archiver, backup).await
                    }
                    Err(e) => Err(e),
                };
                let ended = match run {
                    Ok(mut run) => run.go_on(&hurried).await,
                    Err(e) => Err(e),
                };
                match ended {
                    Err(ArchiverError::Overruled) => return,
                    // Start the next log chain at once, to keep the gap in the PITR window short.
                    Err(ArchiverError::ChainEnded) => continue,
                    Err(error) => {
                        tracing::warn!(resource = %own_id, %error, "the log is not archived")
                    }
                    Ok(never) => match never {},
                }
                tokio::time::sleep(PAUSE).await;
            }
        });
        engine.archiving = Some(LogArchiverTask { task, hurry });
        Ok(())
    }
}

impl LogArchiverLoop {
    /// Resumes log archiving from the position in `backup`, which this archiver has claimed. Without one, begins a new gapless log
    /// chain.
    async fn begin(
        host: &Arc<NodeAgentContext>,
        archive: &Archive,
        (resource_id, scratch): (&str, &std::path::Path),
        source: &ArchiverLogSource,
        archiver: LogArchiverId,
        backup: InstanceContinuousBackup,
    ) -> Result<LogArchiverLoop, ArchiverError> {
        let goes_on = quorate_backup::open_chain(&backup.chains).and(backup.end.clone());
        let begins = goes_on.is_none();
        let at = match goes_on {
            Some(at) => at,
            None => source.server.mark(&source.copy).await?.0,
        };
        let at = at.restart_position();
        let mut run = LogArchiverLoop {
            host: host.clone(),
            archive: archive.clone(),
            resource_id: resource_id.to_owned(),
            source: source.clone(),
            scratch: scratch.to_owned(),
            archiver,
            folders: 0,
            number: 0,
            folder_since: UnixMillis::now(),
            offset: backup.next_offset(UnixMillis::now()),
            at,
            until: quorate_backup::open_chain(&backup.chains).map(|chain| chain.until),
            ended: String::new(),
        };
        if begins {
            // Start the chain of archived log with an empty file, to test the archive. If even that cannot be stored, the engine
            // retains no WAL or binlog for archiving.
            run.source.server.release_archived(&run.at).await?;
            let nothing = TransactionLogTail {
                parts: Vec::new(),
                end: run.at.clone(),
                left_at: None,
            };
            let now = UnixMillis::now();
            run.store(nothing, None, now).await?;
        }
        tracing::info!(resource = %run.resource_id, begins, "the log is archived");
        Ok(run)
    }

    async fn go_on(&mut self, hurry: &Notify) -> Result<!, ArchiverError> {
        loop {
            let before = self.offset;
            let polled = self.poll().await;
            if let Err(error) = &polled
                && (error.is_gap() || self.is_behind().await?)
            {
                self.end_chain(&error.to_string()).await?;
                tokio::time::sleep(PAUSE_AFTER_GAP).await;
                return Err(ArchiverError::ChainEnded);
            }
            polled?;
            // Archivers of idle instances poll at the same instant, so that their catalog writes share an fsync. Busy ones stay
            // spread out.
            let is_idle = self.offset == before;
            tokio::select! {
                () = next_tick(POLL_EVERY), if is_idle => {}
                () = tokio::time::sleep(POLL_EVERY), if !is_idle => {}
                () = hurry.notified() => {}
            }
        }
    }

    /// Records a gap in the archived log, which ends the current log chain, and notifies the instance's users.
    async fn end_chain(&self, why: &str) -> Result<(), ArchiverError> {
        tracing::warn!(resource = %self.resource_id, why, "the archived log has a gap from here on");
        self.update_record(|backup| quorate_backup::end_chain(&mut backup.chains, why))
            .await?;
        let Some(assignment) = MemberAssignment::at(&self.host.catalog, &self.resource_id)? else {
            return Ok(());
        };
        let message = format!(
            "The archived log has a gap ({why}). Times from now until the next automated snapshot cannot be restored"
        );
        let now = UnixMillis::now();
        let owner = &self.host.config.owner;
        let (id, event) =
            instance_event(now, owner, assignment.id(), &message, EventCategory::Backup);
        self.host
            .catalog
            .commit(Txn::new().put(&id, &event))
            .await?;
        Ok(())
    }

    /// Archives the WAL or binlog written since the last poll.
    async fn poll(&mut self) -> Result<(), ArchiverError> {
        let now = UnixMillis::now();
        let ended = self.source.server.ended(&self.source.copy).await?;
        if ended == self.ended {
            self.update_record(|backup| quorate_backup::record_idle_until(&mut backup.chains, now))
                .await?;
            self.until = Some(now);
            return Ok(());
        }
        let (end, ended) = self.source.server.mark(&self.source.copy).await?;
        loop {
            if self.number == FOLDER_FILES_MAX || (self.number > 0 && self.has_later_base()?) {
                (self.folders, self.number) = (self.folders + 1, 0);
                self.folder_since = UnixMillis::now();
                self.at = self.at.clone().restart_position();
            }
            let next = self
                .source
                .server
                .log_between(&self.at, &end, PIECE_BYTES_MAX)
                .await?;
            let is_all = next.end == end;
            let until = if is_all { now } else { UnixMillis(0) };
            self.store(next, is_all.then_some(now), until).await?;
            if is_all {
                break;
            }
        }
        self.source.server.release_archived(&end).await?;
        self.ended = ended;
        Ok(())
    }

    /// Whether an automated snapshot was ordered since the current archive folder was started. A restore reads a log folder from
    /// its first file, and a restore from that snapshot should not depend on older log.
    fn has_later_base(&self) -> Result<bool, CatalogError> {
        let snapshots = self.host.catalog.view().table::<Snapshot>()?;
        let own = automated_of(snapshots.indexed(&self.resource_id), &self.resource_id);
        Ok(own
            .iter()
            .any(|(_, snapshot)| snapshot.created_at > self.folder_since))
    }

    /// Uploads a range of the WAL or binlog to the archive as one file, and records that file in the catalog.
    async fn store(
        &mut self,
        what: TransactionLogTail<ArchivedLogPosition>,
        marked_at: Option<UnixMillis>,
        until: UnixMillis,
    ) -> Result<(), ArchiverError> {
        let bytes: u64 = what.parts.iter().map(|part| part.bytes).sum();
        let file = ArchivedLogFile {
            folder: format!(
                "{}/log/{}-{}",
                InstanceContinuousBackup::folder(&self.resource_id),
                self.archiver.run,
                self.folders
            ),
            number: self.number,
            after: self.offset,
            end: ArchivedLogOffset(self.offset.0 + bytes),
            until,
            groups: 1,
        };
        let scratch = self.scratch.clone();
        let paths: Vec<PathBuf> = what.parts.iter().map(|part| part.path.clone()).collect();
        let slice = |part: &TransactionLogByteRange| LogPieceSourceRange {
            file: part.name.clone(),
            at: part.at,
            bytes: part.bytes,
        };
        let header = LogPieceHeader {
            of: self.resource_id.clone(),
            number: file.number,
            marked_at,
            follows: self.until,
            left_at: what.left_at,
            slices: what.parts.iter().map(slice).collect(),
        };
        tokio::task::spawn_blocking(move || write_piece(&scratch, &header, &paths)).await??;
        let run = ArchivedLogRun {
            folder: file.folder.clone(),
            after: file.after,
            end: file.end,
            files: 0,
        };
        let stored = self
            .archive
            .store_file(&run.file(file.number).parse()?, &self.scratch)
            .await;
        // The next log file gets a fresh scratch file; a leftover only costs disk space.
        fs::remove_file(&self.scratch).map_err(EngineError::io("remove a piece of the log"))?;
        match stored {
            // If the object exists, the reply to an earlier upload was lost: no other archiver uses the name.
            Ok(_) | Err(ArchiveError::AlreadyThere { .. }) => {}
            Err(e) => return Err(e.into()),
        }
        let now = UnixMillis::now();
        self.update_record(|backup| backup.add(&file, &what.end, now))
            .await?;
        self.number += 1;
        self.until = self.until.max(Some(until));
        self.offset = file.end;
        self.at = what.end;
        Ok(())
    }

    /// Whether the archiving backlog is so large that the unarchived log must be given up.
    async fn is_behind(&self) -> Result<bool, ArchiverError> {
        let (end, _) = self.source.server.mark(&self.source.copy).await?;
        let is_behind = self.source.server.unarchived_bytes(&self.at, &end)? > BEHIND_BYTES_MAX;
        if is_behind {
            self.source.server.release_archived(&end).await?;
        }
        Ok(is_behind)
    }

    /// Applies `change` to the backup's record. Fails once another archiver has taken the backup over.
    async fn update_record(
        &self,
        change: impl Fn(&mut InstanceContinuousBackup) -> bool,
    ) -> Result<(), ArchiverError> {
        let changed = |backup: &InstanceContinuousBackup| backup.changed(&self.archiver, &change);
        write(&self.host, &self.resource_id, changed)
            .await
            .map(drop)
    }
}

/// Applies `change` to an instance's backup record, creating it if there is none.
async fn write(
    host: &NodeAgentContext,
    resource_id: &str,
    change: impl Fn(&InstanceContinuousBackup) -> Option<InstanceContinuousBackup>,
) -> Result<InstanceContinuousBackup, ArchiverError> {
    let written = retry(|| async {
        let stored = host
            .catalog
            .read::<InstanceContinuousBackup>(resource_id)
            .await?;
        let present = stored
            .as_ref()
            .map(|stored| stored.record.clone())
            .unwrap_or_default();
        let Some(next) = change(&present) else {
            return Ok(None);
        };
        let txn = match &stored {
            Some(stored) => Txn::new().replace(stored, &next),
            None => Txn::new().insert(resource_id, &next),
        };
        host.catalog.commit(txn).await?;
        Ok::<_, CatalogError>(Some(next))
    });
    written.await?.ok_or(ArchiverError::Overruled)
}
