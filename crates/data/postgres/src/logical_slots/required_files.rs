//! The files of a data folder that logical slots depend on.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};

use quorate_engines::{
    EngineError, MemberMarker, MemberPaths, MemberRole, TimelineId, WalPosition, durable_files,
};

use super::retention_slots::LOG_HOLD;
use super::saved_slots::DecodingSnapshotFile;
use crate::wal_segment_ranges::{TimelineHistory, history_file};

/// The default WAL segment size of `initdb`.
const SEGMENT_BYTES: u64 = 16 << 20;

/// The folder of the serialized snapshots from which logical decoding restarts.
pub(super) fn snapshots(paths: &MemberPaths) -> PathBuf {
    paths.data().join("pg_logical/snapshots")
}

/// The folder of a replication slot.
pub(super) fn slot_folder(paths: &MemberPaths, name: &str) -> PathBuf {
    paths.data().join("pg_replslot").join(name)
}

/// The first serialized decoding snapshot within these WAL positions. A slot that has not moved since its creation may have none,
/// and needs none.
pub(super) fn first_snapshot(
    paths: &MemberPaths,
    within: &RangeInclusive<WalPosition>,
) -> Result<Option<DecodingSnapshotFile>, EngineError> {
    let folder = snapshots(paths);
    let placed = |name: String| Some((snapshot_position(&name)?, name));
    let all = names_in(&folder)?.into_iter().filter_map(placed);
    let Some((_, name)) = all.filter(|(at, _)| within.contains(at)).min() else {
        return Ok(None);
    };
    let bytes = fs::read(folder.join(&name)).map_err(EngineError::io(format!("read {name}")))?;
    let hex = hex::encode(bytes);
    Ok(Some(DecodingSnapshotFile { name, hex }))
}

/// Lists the logical rewrite mapping files from this WAL position on. They record where catalog rewrites moved rows.
pub(super) fn mappings_from(
    paths: &MemberPaths,
    from: WalPosition,
) -> Result<Vec<String>, EngineError> {
    let names = names_in(&paths.data().join("pg_logical/mappings"))?.into_iter();
    Ok(names
        .filter(|name| mapping_position(name) >= Some(from))
        .collect())
}

/// Lists the WAL segments of this range that are missing on disk. The range's end is exclusive.
pub(super) fn missing_segments(
    paths: &MemberPaths,
    within: &Range<WalPosition>,
) -> Result<Vec<String>, EngineError> {
    let folder = paths.data().join("pg_wal");
    let present = names_in(&folder)?;
    let ancestry = newest_ancestry(&folder, &present)?;
    let numbers = within.start.0 / SEGMENT_BYTES..within.end.0.div_ceil(SEGMENT_BYTES);
    let needed = numbers.map(|number| ancestry.segment_file(number, SEGMENT_BYTES));
    Ok(needed.filter(|name| !present.contains(name)).collect())
}

/// The start of the WAL segment that holds this position.
pub(super) fn segment_start(position: WalPosition) -> WalPosition {
    WalPosition(position.0 - position.0 % SEGMENT_BYTES)
}

/// Reads the history of the newest timeline in the WAL folder. The server is on that timeline, or is switching to it.
fn newest_ancestry(
    folder: &Path,
    names: &BTreeSet<String>,
) -> Result<TimelineHistory, EngineError> {
    const DOING: &str = "read the history of the log";
    let timeline = |name: &String| u32::from_str_radix(name.strip_suffix(".history")?, 16).ok();
    let (newest, history) = match names.iter().filter_map(timeline).max().map(TimelineId) {
        Some(newest) => {
            let history = fs::read_to_string(folder.join(history_file(newest)));
            (newest, history.map_err(EngineError::io(DOING))?)
        }
        None => (TimelineId(1), String::new()),
    };
    TimelineHistory::parse(&history, newest).ok_or_else(|| EngineError::Unexpected {
        doing: DOING.to_owned(),
        answer: history,
    })
}

/// Removes a stopped server's WAL-retaining slot, which would keep it from starting at a lower `wal_level`.
pub(crate) fn remove_log_hold(paths: &MemberPaths) -> Result<(), EngineError> {
    remove_slot(paths, LOG_HOLD)
}

/// Removes the slots that a stopped server has from its time as the primary. They would retain WAL forever, and reappear at a
/// later promotion.
pub(crate) fn remove_stale_slots(paths: &MemberPaths) -> Result<(), EngineError> {
    if MemberMarker::read(paths)?.is_none_or(|marker| marker.role != MemberRole::Primary) {
        return Ok(());
    }
    let names = names_in(&paths.data().join("pg_replslot"))?;
    names.iter().try_for_each(|name| remove_slot(paths, name))
}

/// The name of a lasting logical slot, if the data has one. The server itself reports files that cannot be read.
pub(crate) fn any_logical_slot(paths: &MemberPaths) -> Option<String> {
    /// In `ReplicationSlotOnDisk`, the slot's database and then its persistency.
    const FIELDS: Range<usize> = 80..88;
    let is_logical = |name: &String| {
        let state = fs::read(slot_folder(paths, name).join("state")).unwrap_or_default();
        let fields = state.get(FIELDS).filter(|_| !name.contains('.'));
        fields.is_some_and(|it| it[..4] != [0; 4] && it[4..] == [0; 4])
    };
    let names = names_in(&paths.data().join("pg_replslot")).ok()?;
    names.into_iter().find(is_logical)
}

fn remove_slot(paths: &MemberPaths, name: &str) -> Result<(), EngineError> {
    // Rename to `.tmp` first, as PostgreSQL does. A half-deleted slot would block its start, but it cleans up `.tmp` folders.
    let condemned = slot_folder(paths, &format!("{name}.tmp"));
    let removed = match fs::rename(slot_folder(paths, name), &condemned) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        renamed => renamed.and_then(|()| durable_files::remove_tree(&condemned)),
    };
    removed.map_err(EngineError::io(format!("remove the slot {name}")))
}

fn names_in(folder: &Path) -> Result<BTreeSet<String>, EngineError> {
    let name =
        |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    let names = fs::read_dir(folder).and_then(|entries| entries.map(name).collect());
    names.map_err(EngineError::io(format!("list {}", folder.display())))
}

/// Parses the LSN from the name of a serialized decoding snapshot, such as `0-16B3748.snap` (`snapbuild.c`).
fn snapshot_position(name: &str) -> Option<WalPosition> {
    name.strip_suffix(".snap")?.replace('-', "/").parse().ok()
}

/// Parses the LSN from the name of a rewrite mapping file, such as `map-DATABASE-TABLE-0_16B3748-XID-XID` (`rewriteheap.h`).
fn mapping_position(name: &str) -> Option<WalPosition> {
    let position = name.strip_prefix("map-")?.split('-').nth(2)?;
    position.replace('_', "/").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_files_give_their_positions() {
        let position = Some(WalPosition(0x1_016B_3748));
        assert_eq!(snapshot_position("1-16B3748.snap"), position);
        assert_eq!(snapshot_position("1-16B3748.snap.77.tmp"), None);
        assert_eq!(mapping_position("map-4000-4eb-1_16B3748-2e1-2e2"), position);
    }

    #[test]
    fn the_file_of_an_earlier_timeline_does_not_stand_for_the_one_in_which_it_was_left() {
        let root = tempfile::tempdir().unwrap();
        let account = quorate_engines::EngineOsAccount::resolve(None).unwrap();
        let paths = MemberPaths::new(root.path(), &account).unwrap();
        let log = paths.data().join("pg_wal");
        fs::create_dir_all(&log).unwrap();
        fs::write(log.join("00000002.history"), "1\t0/2000100\tpromoted\n").unwrap();
        for name in ["000000010000000000000001", "000000010000000000000002"] {
            fs::write(log.join(name), "").unwrap();
        }
        let within = WalPosition(SEGMENT_BYTES + 8)..WalPosition(3 * SEGMENT_BYTES);
        let missing = missing_segments(&paths, &within).unwrap();
        assert_eq!(missing, ["000000020000000000000002"]);
    }
}
