//! The end of the WAL in a data folder, read without a server.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use quorate_engines::{ArchivedWalPosition, EngineError, TimelineId, WalPosition};
use quorate_integrity::{
    DroppedFileWalSearch, FirstBadPage, PageDamageKind, RecoverableLogEnd, TimelineWalReader,
};

use crate::controldata::ControlData;
use crate::wal_archiving::{LOG_FOLDER, newest_timeline, read_history};
use crate::wal_record_reader::WalReader;
use crate::wal_segment_ranges::{TimelineHistory, history_file, is_whole_history};

/// The end that the WAL on the folder's newest timeline claims to have; none if it does not continue the last checkpoint. This is
/// quick, and verifies no checksum. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn wal_end(
    data: &Path,
    control: &ControlData,
) -> Result<Option<ArchivedWalPosition>, EngineError> {
    let folder = data.join(LOG_FOLDER);
    let Some(ancestry) = newest_ancestry(&folder, control)? else {
        return Ok(None);
    };
    let timeline = ancestry.timeline();
    let end = WalReader::new(&folder, ancestry, control.segment_bytes).end(control.checkpoint);
    Ok(end
        .map_err(EngineError::io(format!("read {}", folder.display())))?
        .map(|position| ArchivedWalPosition { timeline, position }))
}

/// How far replay would get from the record at `start`, with all checksums verified. None for a base backup that has not started
/// yet, whose control file does not say where its log begins. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn scan_wal(
    data: &Path,
    control: &ControlData,
    start: WalPosition,
) -> Result<Option<RecoverableLogEnd>, EngineError> {
    scan_and_search(data, control, start, None)
}

/// The files that a running server's WAL is known to have dropped or truncated since a checkpoint. With it, a promotion reads
/// only the last seconds of the WAL.
#[derive(Debug, Clone, Default)]
pub struct KnownDroppedFiles {
    /// The checkpoint's position.
    pub redo: u64,
    /// The files that the WAL since then accounts for.
    pub files: BTreeSet<PathBuf>,
    /// All other files were whole when a follower had replayed this far.
    pub others_whole_at: Option<WalPosition>,
}

/// Those of these files that the WAL from the record at `start` on drops or truncates; all of them if that cannot be told. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn removed_by_wal(
    data: &Path,
    control: &ControlData,
    start: WalPosition,
    files: &[PathBuf],
) -> Result<BTreeSet<PathBuf>, EngineError> {
    let mut search = DroppedFileWalSearch::of(files);
    Ok(
        match scan_and_search(data, control, start, Some(&mut search))? {
            Some(_) => search.removed,
            None => files.iter().cloned().collect(),
        },
    )
}

fn scan_and_search(
    data: &Path,
    control: &ControlData,
    start: WalPosition,
    mut search: Option<&mut DroppedFileWalSearch>,
) -> Result<Option<RecoverableLogEnd>, EngineError> {
    if data.join("backup_label").exists() {
        return Ok(None);
    }
    let folder = data.join(LOG_FOLDER);
    let mut best: Option<RecoverableLogEnd> = None;
    // A follower learns of a new timeline before it has that timeline's files.
    let mut next = newest_ancestry(&folder, control)?;
    while let Some(ancestry) = next.filter(|it| it.timeline() >= control.timeline) {
        let path_of = |number| folder.join(ancestry.segment_file(number, control.segment_bytes));
        let scan = TimelineWalReader::new(&path_of, control.segment_bytes)
            .with_search(search.as_deref_mut())
            .scan(start.0);
        let scan = scan.map_err(EngineError::io(format!("read {}", folder.display())))?;
        best = best.filter(|best| best.end >= scan.end).or(Some(scan));
        next = ancestry.parent().map(|(parent, _)| parent);
    }
    // After a clean shutdown nothing follows the checkpoint, whatever an earlier crash has left there.
    let is_clean =
        |scan: &RecoverableLogEnd| control.state == "shut down" && scan.end > control.checkpoint.0;
    Ok(best.map(|scan| RecoverableLogEnd {
        has_hole: scan.has_hole && !is_clean(&scan),
        ..scan
    }))
}

/// The history file of the newest timeline, if it is missing or garbled. A server needs it to start as a follower, to be copied,
/// and to be promoted, but may run for months without reading it. Blocks.
///
/// # Errors
/// [`EngineError::Io`] if the WAL's folder cannot be listed.
pub fn damaged_history(
    data: &Path,
    control: &ControlData,
) -> Result<Option<FirstBadPage>, EngineError> {
    let folder = data.join(LOG_FOLDER);
    let newest = newest_timeline(&folder).map_err(EngineError::io("list the WAL"))?;
    let timeline = newest.max(control.timeline);
    let is_whole = read_history(&folder, timeline).is_ok_and(|it| is_whole_history(&it, timeline));
    Ok((!is_whole).then(|| FirstBadPage {
        file: Path::new(LOG_FOLDER).join(history_file(timeline)),
        page: 0,
        fault: PageDamageKind::Lost,
    }))
}

/// Takes the newest timeline from the history files: the control file records a promotion only at the next checkpoint.
fn newest_ancestry(
    folder: &Path,
    control: &ControlData,
) -> Result<Option<TimelineHistory>, EngineError> {
    let failed = || EngineError::io(format!("read {}", folder.display()));
    let mut timeline = control.timeline;
    for entry in fs::read_dir(folder).map_err(failed())? {
        let name = entry.map_err(failed())?.file_name();
        timeline = timeline.max(name.to_str().and_then(history_of).unwrap_or(timeline));
    }
    Ok(TimelineHistory::parse(
        &read_history(folder, timeline)?,
        timeline,
    ))
}

/// The timeline whose history file has this name.
pub(crate) fn history_of(name: &str) -> Option<TimelineId> {
    let digits = name.strip_suffix(".history")?;
    u32::from_str_radix(digits, 16).ok().map(TimelineId)
}
