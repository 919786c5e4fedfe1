//! Tests of binlog mirroring with synthetic binlogs, from the first range to the promotion.

use std::path::Path;
use std::{fs, io};

use quorate_engines::EngineOsAccount;
use tempfile::TempDir;

use super::*;
use crate::binlog::{
    FORMAT, MAGIC, MARIADB_CHECKPOINT, MARIADB_GTID, MARIADB_PREVIOUS, ONE_SEQUENCE, QUERY, event,
    log_files,
};
use crate::gtid_set::GtidSet;

const IN_USE: u8 = 1;
const ROTATE: u8 = 4;

/// A test binlog file of the primary, and the offset of each transaction in it.
struct SyntheticBinlog {
    bytes: Vec<u8>,
    begins: Vec<usize>,
}

/// Builds a binlog file. Each transaction follows a checkpoint event, and has an event without a position, as in MariaDB since
/// 11.4.
fn log(flags: u8, numbers: std::ops::RangeInclusive<u64>) -> SyntheticBinlog {
    let mut log = SyntheticBinlog {
        bytes: MAGIC.to_vec(),
        begins: Vec::new(),
    };
    let before = [
        &1_u32.to_le_bytes()[..],
        &[0; 8],
        &(numbers.start() - 1).to_le_bytes(),
    ];
    log.push(event(FORMAT, 0, flags, &[0; 50]));
    log.push(event(MARIADB_PREVIOUS, 0, 0, &before.concat()));
    for number in numbers {
        log.begins.push(log.bytes.len());
        log.push(event(MARIADB_CHECKPOINT, 0, 0, b"note"));
        log.push(event(MARIADB_GTID, 0, 0, &number.to_le_bytes()));
        log.bytes.extend(event(QUERY, 0, 0, b"INSERT"));
        log.push(event(QUERY, 0, 0, b"COMMIT"));
    }
    log
}

impl SyntheticBinlog {
    fn push(&mut self, mut event: Vec<u8>) {
        let end = u32::try_from(self.bytes.len() + event.len()).unwrap();
        event[13..17].copy_from_slice(&end.to_le_bytes());
        self.bytes.extend(event);
    }
}

/// Feeds these binlog files to a standby's copy of its primary's binlog.
async fn pull(mirror: &mut BinlogMirror, files: &[(&str, &[u8])]) {
    let size = |(name, bytes): &(&str, &[u8])| BinlogFileExtent {
        name: (*name).to_owned(),
        bytes: bytes.len() as u64,
    };
    let sizes: Vec<BinlogFileExtent> = files.iter().map(size).collect();
    for range in mirror.lacking(&sizes).await.unwrap() {
        let (_, bytes) = files.iter().find(|(name, _)| *name == range.name).unwrap();
        let part = bytes[usize::try_from(range.at).unwrap()..].to_vec();
        mirror.add(range, part).await.unwrap();
    }
    mirror.note_complete(sizes);
}

/// Promotes a standby that has received the relay log `relayed`, and applied it up to transaction `applied`. Returns its binlog
/// files.
fn promote(
    root: &Path,
    mirror: BinlogMirror,
    (relayed, applied): (&[u8], u64),
    own_flags: u8,
) -> io::Result<Vec<(String, Vec<u8>)>> {
    let data = root.join("data");
    fs::create_dir(&data)?;
    fs::write(data.join("relay.index"), "./relay.1\n./relay.2\n")?;
    fs::write(data.join("relay.2"), [&MAGIC, relayed].concat())?;
    fs::write(data.join("binlog.index"), "./binlog.1\n")?;
    fs::write(data.join("binlog.1"), log(own_flags, 1..=1).bytes)?;
    let mut set = GtidSet::default();
    set.add(ONE_SEQUENCE, (1, applied));
    let account = EngineOsAccount::resolve(None).unwrap();
    mirror.end_at(&set, &data)?.move_into(&data, &account)?;
    let read = |name: String| Ok((name.clone(), fs::read(data.join(name))?));
    log_files(&data)?.into_iter().map(read).collect()
}

fn standby() -> (TempDir, BinlogMirror) {
    let root = tempfile::tempdir().unwrap();
    let mirror = BinlogMirror::in_folder(root.path().join("mirror"));
    (root, mirror)
}

#[tokio::test]
async fn the_log_ends_with_the_last_applied_transaction_however_far_the_mirror_came() {
    let open = log(IN_USE, 1..=5);
    let closed = log(0, 1..=5);
    for mirrored in 1..=4 {
        let (root, mut mirror) = standby();
        pull(&mut mirror, &[("binlog.1", &open.bytes[..open.begins[0]])]).await;
        pull(
            &mut mirror,
            &[("binlog.1", &open.bytes[..open.begins[mirrored]])],
        )
        .await;
        let relayed = &open.bytes[open.begins[1]..open.begins[3] + 60];
        let files = promote(root.path(), mirror, (relayed, 3), 0).unwrap();
        let end = closed.begins[3] + if mirrored == 3 { 0 } else { 23 };
        let wanted = (String::from("binlog.1"), closed.bytes[..end].to_vec());
        assert_eq!(files, [wanted], "{mirrored} transactions were mirrored");
    }
}

#[tokio::test]
async fn files_that_the_primary_has_removed_or_that_begin_too_late_are_left_out() {
    let [first, second, third] = [1..=2, 3..=5, 6..=7].map(|numbers| log(0, numbers).bytes);
    let (root, mut mirror) = standby();
    pull(&mut mirror, &[("binlog.1", &first), ("binlog.2", &second)]).await;
    pull(&mut mirror, &[("binlog.2", &second), ("binlog.3", &third)]).await;
    assert!(!root.path().join("mirror/binlog.1").exists());
    let files = promote(root.path(), mirror, (&[], 4), 0).unwrap();
    assert_eq!(
        files.iter().map(|(name, _)| name).collect::<Vec<_>>(),
        ["binlog.2"]
    );
}

#[tokio::test]
async fn a_file_that_a_crash_has_shortened_is_mirrored_again() {
    let (long, (root, mut mirror)) = (log(0, 1..=3), standby());
    let short = &long.bytes[..long.begins[1]];
    pull(&mut mirror, &[("binlog.1", &long.bytes)]).await;
    pull(&mut mirror, &[("binlog.1", short)]).await;
    assert_eq!(
        fs::read(root.path().join("mirror/binlog.1")).unwrap(),
        short
    );
}

#[tokio::test]
async fn a_mirror_that_could_mislead_a_reader_is_not_used() {
    let first = log(0, 1..=3);
    let next = log(0, 2..=3);
    let rest = &first.bytes[first.begins[1]..];
    let sent_again = [
        &first.bytes[first.begins[1]..first.begins[2] + 50],
        &first.bytes[first.begins[2]..],
    ]
    .concat();
    let turn = event(ROTATE, 0, 0, b"\x04\0\0\0\0\0\0\0binlog.2");
    let elsewhere = [&turn, rest].concat();
    for (case, relayed, own_flags) in [
        ("the positions are another file's", &elsewhere[..], 0),
        (
            "the relay log begins later",
            &first.bytes[first.begins[2]..],
            0,
        ),
        ("the relay log is gone", &[][..], 0),
        ("the primary began a file", &next.bytes[next.begins[0]..], 0),
        ("a transaction was sent again", &sent_again, 0),
        ("the server was killed", rest, IN_USE),
    ] {
        let (root, mut mirror) = standby();
        pull(
            &mut mirror,
            &[("binlog.1", &first.bytes[..first.begins[1]])],
        )
        .await;
        assert!(
            promote(root.path(), mirror, (relayed, 3), own_flags).is_err(),
            "{case}"
        );
        let own = fs::read(root.path().join("data/binlog.1")).unwrap();
        assert_eq!(own, log(own_flags, 1..=1).bytes, "{case}");
    }
}

#[tokio::test]
async fn only_files_of_a_log_are_written() {
    let (_root, mut mirror) = standby();
    let range = MirroredBinlogRange {
        name: String::from("binlog.1/../../my.cnf"),
        at: 0,
        bytes: 1,
    };
    assert!(mirror.add(range, vec![0]).await.is_err());
}
