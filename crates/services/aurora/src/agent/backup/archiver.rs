//! One attempt at archiving a volume's log: reads it from segments into files, stores these, and updates the catalog.
//!
//! ```text
//!             held for us ──────────────┐
//!  ───────────┼─────────────────────────┼──────────────▶ LSN
//!   archived  │ in files on this disk   │ not read yet
//!          `stored`                   `read`
//! ```

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::RngExt;
use tokio::time::Instant;

use quorate_archive::{Archive, ArchiveError};
use quorate_base::UnixMillis;
use quorate_control::next_tick;
use quorate_rds::clusters::backup_roles::is_archived_asleep;
use quorate_rds::clusters::model::{Cluster, ClusterContinuousBackup, VolumeCopyAttemptId};
use quorate_rds::clusters::record_changes::{self, ArchivedVolumeLogFile};
use quorate_volume::VolumeSegmentLayout;
use quorate_volume::protocol::{Lsn, VolumeId};
use quorate_volume::redo_backup::{
    ArchivedRedoEntry, ArchivedRedoFileHeader, BackupRedoReader, LsnTimestamp, RedoBackupReadError,
};

use crate::agent::backup::spool::{ClosedSpoolFile, LogUploadSpool};
use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::segment_locations::layout_of;
use crate::agent::volume_copy::VolumeCopyError;

/// The longest interval between polls of the log.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The interval for renewing the hold that makes segments retain unarchived log.
const HOLD_EVERY: Duration = Duration::from_secs(2);
/// The interval for renewing the segments' hold on unarchived log while the cluster is paused. Segments keep a hold for a minute.
const ASLEEP_HOLD_EVERY: Duration = Duration::from_secs(25);
/// How long uploads of log may fail before another node takes over the archiving.
const STORE_WITHIN: Duration = Duration::from_secs(30);

struct VolumeLogArchiver<'a> {
    host: &'a Arc<AuroraAgentContext>,
    archive: Archive,
    resource_id: &'a str,
    run: VolumeCopyAttemptId,
    layout: VolumeSegmentLayout,
    source: BackupRedoReader,
    spool: LogUploadSpool,
    /// The LSN up to which the volume's log is archived.
    stored: Lsn,
    /// The LSN up to which the archiver has read the log from the segments.
    read: Lsn,
    /// An LSN and a time, such that all writes acknowledged before that time are at or below the LSN.
    bound: Option<(Lsn, UnixMillis)>,
    /// Pairs of an LSN that has been read, and the time before which it covers all acknowledged writes. They advance the
    /// restorable time once archived.
    claims: VecDeque<(Lsn, UnixMillis)>,
    /// Every write acknowledged before this time is archived.
    until: UnixMillis,
    /// When this archiver last updated the backup's record in the catalog.
    recorded_at: Instant,
    held: Option<Instant>,
    /// When uploads to the archive began to fail.
    failing: Option<Instant>,
}

/// Archives a volume's log until an error stops it.
pub(super) async fn archive_log(
    host: &Arc<AuroraAgentContext>,
    resource_id: &str,
    run: VolumeCopyAttemptId,
) -> Result<!, VolumeCopyError> {
    let mut archiver = VolumeLogArchiver::begin(host, resource_id, run).await?;
    let every = host.config.backup_every;
    loop {
        let read = archiver.read_on().await;
        if let Err(
            VolumeCopyError::Read(RedoBackupReadError::Gone(_)) | VolumeCopyError::Behind(_),
        ) = &read
        {
            archiver.end_chain(&read).await?;
        }
        read?;
        archiver.store(every).await?;
        archiver.hold().await;
        next_tick(POLL_EVERY.min(every)).await;
        archiver.wait_while_paused().await?;
    }
}

impl<'a> VolumeLogArchiver<'a> {
    /// Resumes log archiving from the position in the catalog. Without one, begins a new gapless log chain.
    async fn begin(
        host: &'a Arc<AuroraAgentContext>,
        resource_id: &'a str,
        run: VolumeCopyAttemptId,
    ) -> Result<VolumeLogArchiver<'a>, VolumeCopyError> {
        let archive = host.archive_or_error()?.clone();
        let volume = VolumeId(resource_id.to_owned());
        let layout = layout_of(host.base.catalog.view(), &volume)?;
        let layout = layout.ok_or(VolumeCopyError::Late("the volume is not placed"))?;
        let own = host.base.config.node.clone();
        let id = rand::rng().random();
        let source = BackupRedoReader::new(host.caller.clone(), layout.clone(), own, id);
        let backup = host
            .base
            .catalog
            .read::<ClusterContinuousBackup>(resource_id)
            .await?;
        let backup = backup.ok_or(VolumeCopyError::Overruled)?.record;
        let goes_on = backup.open_chain().map(|chain| (chain.end(), chain.until));
        let now = UnixMillis::now();
        let (after, until) = match goes_on {
            Some(end) => end,
            // A new backup chain starts at the volume's durable LSN. The time up to which that covers acknowledged writes is not
            // known yet.
            None => (source.complete().await?.vdl, UnixMillis(0)),
        };
        let header = ArchivedRedoFileHeader {
            compresses: layout.compresses(),
            volume,
            page_bytes: layout.page_bytes,
            pages_per_group: layout.pages_per_group,
            number: 0,
            after,
        };
        let mut archiver = VolumeLogArchiver {
            spool: LogUploadSpool::new(&host.config.transfers, header),
            host,
            archive,
            resource_id,
            run,
            layout,
            source,
            stored: after,
            read: after,
            bound: None,
            claims: VecDeque::new(),
            until,
            recorded_at: Instant::now(),
            held: None,
            failing: None,
        };
        if goes_on.is_none() {
            archiver.begin_chain(now).await?;
        }
        archiver.hold().await;
        tracing::info!(volume = %resource_id, lsn = %after, goes_on = goes_on.is_some(), "the log is archived");
        Ok(archiver)
    }

    /// Begins a log chain by uploading an empty first file. If that fails, no chain begins and segments retain no log for
    /// archiving.
    async fn begin_chain(&mut self, now: UnixMillis) -> Result<(), VolumeCopyError> {
        let begin = LsnTimestamp {
            lsn: self.read,
            at: UnixMillis::now(),
        };
        self.spool.put(vec![ArchivedRedoEntry::TimeMark(begin)])?;
        self.spool.end_when_older(Duration::ZERO)?;
        let first = self.spool.waiting.pop_front();
        let first = first.expect("only a file that ends with a time mark is closed");
        let file = self.describe(&first);
        self.store_file(&file, &first).await?;
        let run = self.run;
        self.update_record(|backup| record_changes::log_begun(backup, run, &file, now))
            .await
    }

    fn describe(&self, waiting: &ClosedSpoolFile) -> ArchivedVolumeLogFile {
        let folder = ClusterContinuousBackup::folder(self.resource_id);
        let VolumeCopyAttemptId { number, run } = self.run;
        ArchivedVolumeLogFile {
            folder: format!("{folder}/log/{number}-{run:016x}-{}", waiting.folder),
            number: waiting.number,
            after: waiting.after,
            end: waiting.end.lsn,
            until: self.until,
            groups: u32::try_from(self.layout.groups.len()).unwrap_or(u32::MAX),
        }
    }

    async fn store_file(
        &self,
        file: &ArchivedVolumeLogFile,
        from: &ClosedSpoolFile,
    ) -> Result<(), VolumeCopyError> {
        let name = format!("{}/{:08}.log", file.folder, file.number);
        match self.archive.store_scratch(&name.parse()?, &from.file).await {
            // If the object exists, the reply to an earlier upload was lost: no other archiver uses the name.
            Ok(_) | Err(ArchiveError::AlreadyThere { .. }) => Ok(()),
            Err(e) => Err(e.into()),
        }
    }

    /// Applies `change` to the backup's record in the catalog. Fails once this archiver has been superseded.
    async fn update_record(
        &mut self,
        change: impl Fn(&ClusterContinuousBackup) -> Option<ClusterContinuousBackup>,
    ) -> Result<(), VolumeCopyError> {
        let was_recorded = AtomicBool::new(false);
        let noted = |backup: &ClusterContinuousBackup| {
            let next = change(backup);
            was_recorded.store(next.is_some(), Ordering::Relaxed);
            next
        };
        self.host.change_backup(self.resource_id, noted).await?;
        if !was_recorded.load(Ordering::Relaxed) {
            return Err(VolumeCopyError::Overruled);
        }
        self.recorded_at = Instant::now();
        Ok(())
    }

    /// Reads more of the volume's log, up to its durable LSN.
    async fn read_on(&mut self) -> Result<(), VolumeCopyError> {
        let volume = VolumeId(self.resource_id.to_owned());
        if let Some(layout) = layout_of(self.host.base.catalog.view(), &volume)?
            && layout != self.layout
        {
            self.source.set_layout(layout.clone());
            self.spool.set_compresses(layout.compresses());
            self.layout = layout;
        }
        let asked_at = UnixMillis::now();
        let complete = match self.source.complete().await {
            Ok(complete) => complete,
            Err(e) => {
                tracing::debug!(volume = %volume, error = %e, "the log could not be read");
                return Ok(());
            }
        };
        // The old and the new LSN bound both cover all writes acknowledged before the old bound's time, so keep the lower LSN.
        self.bound = match (self.bound, complete.bound) {
            (Some((bound, at)), Some(newer)) => Some((bound.min(newer), at)),
            (bound, newer) => bound.or(newer.map(|newer| (newer, asked_at))),
        };
        if complete.vdl > self.read {
            let now = UnixMillis::now();
            let mut reading = self.source.read(&complete, self.read, now).await;
            loop {
                let entries = match reading.next_entries().await {
                    Ok(entries) => entries,
                    Err(e @ RedoBackupReadError::Gone(_)) => return Err(e.into()),
                    Err(e) => {
                        tracing::debug!(volume = %volume, error = %e, "reading the log cannot continue");
                        break;
                    }
                };
                self.read = reading.at();
                if entries.is_empty() {
                    break;
                }
                self.spool.put(entries)?;
                self.spool.check_bound()?;
            }
        }
        if let Some((bound, at)) = self.bound
            && self.read >= bound
        {
            self.claims.push_back((bound, at));
            self.bound = None;
        }
        Ok(())
    }

    /// Uploads the pending files, and records the progress in the catalog, even if there were no writes.
    async fn store(&mut self, every: Duration) -> Result<(), VolumeCopyError> {
        self.spool.end_when_older(every)?;
        while let Some(first) = self.spool.waiting.front() {
            let file = self.describe(first);
            if let Err(e) = self.store_file(&file, first).await {
                let since = *self.failing.get_or_insert_with(Instant::now);
                tracing::warn!(volume = %self.resource_id, error = %e, "the log could not be written to the archive");
                return if since.elapsed() < STORE_WITHIN {
                    Ok(())
                } else {
                    Err(e)
                };
            }
            self.failing = None;
            self.advance_restorable_time(file.end);
            let run = self.run;
            let until = self.until;
            let file = ArchivedVolumeLogFile { until, ..file };
            self.update_record(|backup| record_changes::log_archived(backup, run, &file))
                .await?;
            self.stored = file.end;
            self.spool.waiting.pop_front();
        }
        if self.spool.is_empty() && self.recorded_at.elapsed() >= every {
            self.advance_restorable_time(self.stored);
            let run = self.run;
            let until = self.until;
            self.update_record(|backup| record_changes::log_idle(backup, run, until))
                .await?;
        }
        Ok(())
    }

    /// Advances the restorable time, given that the log is archived up to `archived`.
    fn advance_restorable_time(&mut self, archived: Lsn) {
        while let Some((bound, at)) = self.claims.front().copied()
            && bound <= archived
        {
            self.until = self.until.max(at);
            self.claims.pop_front();
        }
    }

    /// Waits while the cluster is paused.
    async fn wait_while_paused(&mut self) -> Result<(), VolumeCopyError> {
        let view = self.host.base.catalog.view();
        let mut wakeup = view.subscribe();
        let mut holds = tokio::time::interval(ASLEEP_HOLD_EVERY);
        while let Some(cluster) =
            view.find(|cluster: &Cluster| cluster.resource_id == self.resource_id)?
            && let Some(log) = view.read(self.resource_id)?
            && is_archived_asleep(&cluster.record, &log.record)
        {
            while view.revision_of::<Cluster>(&cluster.id) == Some(cluster.revision)
                && view.revision_of::<ClusterContinuousBackup>(&log.id) == Some(log.revision)
            {
                tokio::select! {
                    _ = wakeup.changed() => {}
                    _ = holds.tick() => self.hold().await,
                }
            }
        }
        Ok(())
    }

    /// Makes segments retain the unarchived log.
    async fn hold(&mut self) {
        if self.held.is_none_or(|held| held.elapsed() >= HOLD_EVERY) {
            self.source.hold(self.stored).await;
            self.held = Some(Instant::now());
        }
    }

    /// Records that the archived log has a gap from here on, and releases the segments' hold.
    async fn end_chain(
        &mut self,
        read: &Result<(), VolumeCopyError>,
    ) -> Result<(), VolumeCopyError> {
        let why = read.as_ref().err().map(ToString::to_string);
        let why = why.unwrap_or_default();
        self.source.release_hold().await;
        let run = self.run;
        self.update_record(|backup| record_changes::log_ended(backup, run, &why))
            .await
    }
}
