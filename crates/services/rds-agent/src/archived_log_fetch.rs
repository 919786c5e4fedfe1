//! Fetches the archived WAL or binlog that a restore needs, and reassembles the engine's log files.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_archive::{Archive, ObjectName};
use quorate_backup::{LogPieceHeader, LogPieceReader};
use quorate_base::UnixMillis;
use quorate_engines::{EngineError, MemberPaths};
use quorate_mysql::{ArchivedBinlogFile, ArchivedPrimaryBinlog};
use quorate_rds::model::LogToReplay;
use tokio::task::spawn_blocking;

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::snapshot::SnapshotError;

/// The destination folder of a restore's log files, by the kind of log.
#[derive(Clone, Copy)]
pub(crate) enum RestoreLogFolder<'a> {
    /// PostgreSQL's WAL, inside this data folder.
    Wal(&'a Path),
    /// The root folder for binlog files, with one subfolder for each primary that wrote a part of the log.
    Binlog(&'a Path),
}

/// The archived WAL or binlog that a restore has written to disk so far.
#[derive(Default)]
pub(crate) struct DownloadedLog {
    /// The binlog files, grouped by the primary that wrote them.
    pub(crate) legs: Vec<ArchivedPrimaryBinlog>,
    /// Whether the log fetched so far has a transaction later than the restore's target time.
    pub(crate) goes_beyond: bool,
    /// The last log file written to disk, and its length so far in bytes.
    end: Option<(PathBuf, u64)>,
}

/// Writes an archived log to disk, up to the first archive object with a transaction past the restore target. If another primary
/// continues the log at that point, one more object follows, because it says how much of the earlier log is valid. `scratch` is a
/// folder for the object being read.
pub(crate) async fn download_log(
    archive: &Archive,
    log: &LogToReplay,
    scratch: &Path,
    layout: RestoreLogFolder<'_>,
) -> Result<DownloadedLog, SnapshotError> {
    let file = scratch.join("piece");
    let mut laid = DownloadedLog::default();
    for run in &log.runs {
        for number in 0..run.files {
            let name: ObjectName = run.file(number).parse()?;
            archive.fetch_file(&name, &file, None).await?;
            let piece = LogPieceReader::open(&file)?;
            fs::remove_file(&file).map_err(EngineError::io("remove a piece of the log"))?;
            let header = &piece.header;
            if header.of != log.of || header.number != number {
                return Err(SnapshotError::Misplaced(name));
            }
            let is_last = laid.goes_beyond;
            // MariaDB logs a statement's start time. One that ran past the restore target is recognized by the archive object
            // that contains it.
            let is_all_later = matches!(layout, RestoreLogFolder::Binlog(_))
                && header
                    .follows
                    .zip(log.to)
                    .is_some_and(|(follows, to)| follows >= to);
            if header.left_at.is_some() || !(is_last || is_all_later) {
                laid.add(piece, layout, log.to).await?;
            } else {
                laid.goes_beyond = true;
            }
            if is_last {
                return Ok(laid);
            }
            if laid.goes_beyond {
                break;
            }
        }
    }
    Ok(laid)
}

impl DownloadedLog {
    async fn add(
        &mut self,
        piece: LogPieceReader,
        layout: RestoreLogFolder<'_>,
        to: Option<UnixMillis>,
    ) -> Result<(), SnapshotError> {
        if self.legs.is_empty() || piece.header.left_at.is_some() {
            self.legs.push(ArchivedPrimaryBinlog {
                files: Vec::new(),
                is_later: self.goes_beyond,
                archived_at: None,
            });
        }
        let folder = match layout {
            RestoreLogFolder::Wal(folder) => folder.to_owned(),
            // Use a new folder each time the primary changes: a node that is primary again may have rewritten the end of its
            // earlier binlogs.
            RestoreLogFolder::Binlog(folder) => folder.join(self.legs.len().to_string()),
        };
        let place = folder.clone();
        let header = spawn_blocking(move || piece.extract_into(&place)).await??;
        self.note_files(&folder, &header);
        match header.marked_at.zip(to) {
            Some((marked, to)) if marked > to => self.goes_beyond = true,
            Some(_) => self.note_all_before_target(),
            None => {}
        }
        Ok(())
    }

    fn note_files(&mut self, folder: &Path, header: &LogPieceHeader) {
        let leg = self.legs.last_mut().expect("each piece is in a leg");
        leg.archived_at = header.marked_at;
        for slice in &header.slices {
            let path = folder.join(&slice.file);
            self.end = Some((path.clone(), slice.at + slice.bytes));
            if leg.files.last().is_none_or(|last| last.path != path) {
                leg.files.push(ArchivedBinlogFile {
                    path,
                    early_bytes: 0,
                });
            }
        }
    }

    /// Records that all binlog downloaded so far was archived before the restore's target time.
    fn note_all_before_target(&mut self) {
        let files = self.legs.iter_mut().flat_map(|leg| &mut leg.files);
        for file in files.rev().take_while(|file| file.early_bytes != u64::MAX) {
            let grows = self.end.as_ref().filter(|(last, _)| *last == file.path);
            file.early_bytes = grows.map_or(u64::MAX, |(_, bytes)| *bytes);
        }
    }
}

impl LocalMember {
    /// Fetches the archived WAL or binlog for replay on the restored data in the folder `place`.
    pub(crate) async fn download_log(
        &self,
        assignment: &MemberAssignment,
        place: &MemberPaths,
        log: &LogToReplay,
        layout: RestoreLogFolder<'_>,
    ) -> Result<DownloadedLog, ReconcileError> {
        let failed = |e: SnapshotError| match e {
            SnapshotError::Engine(e) => ReconcileError::Engine(e),
            other => ReconcileError::Configuration(format!("the log was not restored: {other}")),
        };
        tracing::info!(instance = %assignment.id(), to = ?log.to, "the archived log is replayed");
        self.prepare_place(place)?;
        let archive = self.archive().map_err(failed)?;
        download_log(&archive, log, place.root(), layout)
            .await
            .map_err(failed)
    }
}
