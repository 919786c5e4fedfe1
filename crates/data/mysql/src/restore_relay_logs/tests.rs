//! Table-driven tests of which transactions a restore replays.

use super::*;
use crate::binlog::{FORMAT, MARIADB_GTID, MARIADB_PREVIOUS, ONE_SEQUENCE, event};

const ROWS: u8 = 23;

/// Builds a MariaDB binlog file that follows the transaction `before`, with transactions at these seconds.
fn file(folder: &Path, name: &str, before: u64, seconds: &[u32]) -> ArchivedBinlogFile {
    let mut bytes = [&MAGIC[..], &event(FORMAT, 0, 1, &[0; 100])].concat();
    let list = [&1_u32.to_le_bytes()[..], &[0; 8], &before.to_le_bytes()].concat();
    bytes.extend(event(MARIADB_PREVIOUS, 0, 0, &list));
    for (number, second) in (before + 1..).zip(seconds) {
        bytes.extend(event(MARIADB_GTID, *second, 0, &number.to_le_bytes()));
        bytes.extend(event(ROWS, *second, 0, name.as_bytes()));
    }
    let path = folder.join(name);
    fs::write(&path, bytes).unwrap();
    ArchivedBinlogFile {
        path,
        early_bytes: 0,
    }
}

/// The numbers and timestamps of the transactions that a restore replays, onto a backup that has those up to number `has`.
fn chosen(
    legs: &[&[ArchivedBinlogFile]],
    has: u64,
    to_ms: Option<u64>,
) -> io::Result<Vec<(u64, u64)>> {
    let folder = tempfile::tempdir()?;
    let leg = |files: &&[ArchivedBinlogFile]| ArchivedPrimaryBinlog {
        files: files.to_vec(),
        is_later: false,
        archived_at: Some(UnixMillis(30_000)),
    };
    let legs: Vec<ArchivedPrimaryBinlog> = legs.iter().map(leg).collect();
    let mut set = GtidSet::default();
    set.add(ONE_SEQUENCE, (1, has));
    let relay = RestoreRelayLogs::write(
        (folder.path(), "relay"),
        &legs,
        set,
        ReplayTarget::PointInTime(to_ms.map(UnixMillis)),
    )?;
    let mut found = Vec::new();
    let mut changes = 0;
    for name in relay.files {
        let mut log = BinlogReader::open(&folder.path().join(name))?;
        assert!(matches!(
            log.next_event()?,
            Some(BinlogEventKind::Format { in_use: false })
        ));
        while let Some(event) = log.next_event()? {
            match event {
                BinlogEventKind::Begin(begun) => {
                    found.push((begun.number, begun.time_us / 1_000_000))
                }
                BinlogEventKind::Change => changes += 1,
                _ => {}
            }
        }
    }
    assert_eq!(changes, found.len(), "each is whole");
    Ok(found)
}

#[test]
fn a_copy_gets_what_it_lacks_up_to_the_point_in_time() {
    let folder = tempfile::tempdir().unwrap();
    for (has, to_ms, wanted) in [
        (1, None, &[(2, 11), (3, 12), (4, 13)][..]),
        (3, None, &[(4, 13)]),
        (4, None, &[]),
        (0, Some(12_000), &[(1, 10), (2, 11)]),
        (0, Some(12_001), &[(1, 10), (2, 11), (3, 12)]),
    ] {
        let files = [
            file(folder.path(), "1", 0, &[10, 11]),
            file(folder.path(), "2", 2, &[12, 13]),
        ];
        assert_eq!(chosen(&[&files], has, to_ms).unwrap(), wanted);
    }
}

#[test]
fn what_only_a_dead_leader_had_is_left_out() {
    let folder = tempfile::tempdir().unwrap();
    let dead = [file(folder.path(), "a", 0, &[10, 11, 12])];
    let next = [file(folder.path(), "b", 1, &[11, 20])];
    let found = chosen(&[&dead, &next], 0, None).unwrap();
    assert_eq!(found, [(1, 10), (2, 11), (3, 20)]);

    let restarted = [
        file(folder.path(), "1", 0, &[10, 11]),
        file(folder.path(), "2", 1, &[20]),
    ];
    assert_eq!(chosen(&[&restarted], 0, None).unwrap(), [(1, 10), (2, 20)]);
}

#[test]
fn a_time_that_a_session_has_set_ends_no_restore_to_a_later_point_in_time() {
    let folder = tempfile::tempdir().unwrap();
    let mut early = file(folder.path(), "1", 0, &[10, 29, 11]);
    early.early_bytes = fs::metadata(&early.path).unwrap().len();
    let files = [early, file(folder.path(), "2", 3, &[9_999, 20, 30])];
    assert_eq!(chosen(&[&files], 0, Some(25_000)).unwrap().len(), 5);
}

#[test]
fn a_gap_in_the_log_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let files = [
        file(folder.path(), "1", 0, &[10]),
        file(folder.path(), "3", 5, &[12]),
    ];
    let error = chosen(&[&files], 0, None).unwrap_err();
    assert_eq!(error.to_string(), "3: transactions before it are missing");
}
