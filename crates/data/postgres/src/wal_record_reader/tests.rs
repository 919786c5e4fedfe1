//! Tests of the WAL parser on synthetic WAL, built record by record.

use quorate_engines::TimelineId;

use super::*;

const SEGMENT: u64 = 4 * PAGE_BYTES;
const DATABASE: u8 = 4;

/// A synthetic WAL that begins at position 0, and the start of its last record.
#[derive(Default)]
struct SyntheticWal(Vec<u8>, WalPosition);

impl SyntheticWal {
    fn begin_page(&mut self, continued: u32) {
        let at = self.0.len() as u64;
        if !at.is_multiple_of(PAGE_BYTES) {
            return;
        }
        let is_long = at.is_multiple_of(SEGMENT);
        let mut header = vec![0; if is_long { 40 } else { 24 }];
        let flags = u16::from(continued > 0) | u16::from(is_long) << 1;
        header[2..4].copy_from_slice(&flags.to_ne_bytes());
        header[8..16].copy_from_slice(&at.to_ne_bytes());
        header[16..20].copy_from_slice(&continued.to_ne_bytes());
        self.0.extend(header);
    }

    fn add(&mut self, kind: (u8, u8), data: &[u8]) -> WalPosition {
        self.begin_page(0);
        let at = WalPosition(self.0.len() as u64);
        let mut record = [&[0; RECORD_HEADER_BYTES][..], &[254, 0, 0, 0, 0], data].concat();
        let bytes = u32::try_from(record.len()).unwrap();
        record[..4].copy_from_slice(&bytes.to_ne_bytes());
        (record[17], record[16]) = kind;
        record[8..16].copy_from_slice(&self.1.0.to_ne_bytes());
        self.1 = at;
        for (left, byte) in (1..=bytes).rev().zip(record) {
            self.begin_page(left);
            self.0.push(byte);
        }
        self.pad(8);
        at
    }

    fn commit(&mut self, second: u64) -> WalPosition {
        self.add((XACT, COMMIT), &(second * 1_000_000).to_ne_bytes())
    }

    fn pad(&mut self, to: u64) {
        let length = (self.0.len() as u64).next_multiple_of(to);
        self.0.resize(usize::try_from(length).unwrap(), 0);
    }

    fn commit_of(&mut self, transaction: u32) -> WalPosition {
        let at = self.commit(100);
        let field = usize::try_from(at.0).unwrap() + 4;
        self.0[field..field + 4].copy_from_slice(&transaction.to_ne_bytes());
        at
    }

    fn survey(&self, second: u64) -> RestoreTargetWalScan {
        let to = Some(UnixMillis(YEAR_2000_MS + second * 1_000));
        self.read(|wal, backup| wal.survey(backup, to))
    }

    fn last_seen(&self, snapshot: &str) -> (Option<WalPosition>, bool) {
        let last = self.read(|wal, backup| {
            wal.last_visible_commit(backup, &MvccSnapshot::parse(snapshot).unwrap())
        });
        (last.at, last.has_others)
    }

    fn read<T>(
        &self,
        read: impl FnOnce(&mut WalReader<'_>, BackupStartPositions) -> io::Result<T>,
    ) -> T {
        let folder = tempfile::tempdir().unwrap();
        let ancestry = TimelineHistory::parse("", TimelineId(1)).unwrap();
        let mut whole = SyntheticWal(self.0.clone(), self.1);
        whole.pad(SEGMENT);
        for (number, bytes) in (0..).zip(whole.0.chunks(SEGMENT as usize)) {
            let name = ancestry.segment_file(number, SEGMENT);
            fs::write(folder.path().join(name), bytes).unwrap();
        }
        let backup = BackupStartPositions {
            start: WalPosition(40),
            consistent_at: WalPosition(0),
        };
        read(
            &mut WalReader::new(folder.path(), ancestry, SEGMENT),
            backup,
        )
        .unwrap()
    }
}

#[test]
fn a_snapshot_has_a_place_unless_it_sees_commits_in_another_order() {
    let mut log = SyntheticWal::default();
    let [_, twelve, _, thirteen] = [10, 12, 11, 13].map(|number| log.commit_of(number));
    assert_eq!(log.last_seen("11:13:11"), (Some(twelve), false));
    assert_eq!(log.last_seen("11:14:11"), (Some(thirteen), true));
    assert_eq!(log.last_seen("9:9:"), (None, false));
    log.add((XACT, COMMIT_PREPARED), &101_000_000_u64.to_ne_bytes());
    assert_eq!(log.last_seen("14:14:"), (Some(thirteen), true));
}

#[test]
fn a_restore_ends_with_the_last_transaction_before_its_point_in_time() {
    let mut log = SyntheticWal::default();
    let backup_end = log.add((XLOG, BACKUP_END), &[0; 8]);
    log.add((XLOG, SWITCH), &[]);
    log.pad(SEGMENT);
    let first = log.commit(10);
    log.add((DATABASE, 0), &vec![7; 50_000]);
    let second = log.commit(20);
    log.add((DATABASE, 0x20), &[0; 12]);
    log.commit(30);
    for (timestamp, last) in [
        (5, Some(backup_end)),
        (10, Some(first)),
        (29, Some(second)),
        (30, None),
    ] {
        assert_eq!(log.survey(timestamp).last, last, "{timestamp}");
    }
}

#[test]
fn a_commit_is_read_wherever_a_page_ends_within_it() {
    for filler in 8_040..8_130 {
        let mut log = SyntheticWal::default();
        log.add((DATABASE, 0), &vec![7; filler]);
        let first = log.commit(10);
        log.commit(20);
        assert_eq!(log.survey(15).last, Some(first), "{filler}");
    }
}

#[test]
fn a_record_that_a_crash_cut_short_is_passed_over() {
    let mut log = SyntheticWal::default();
    log.add((DATABASE, 0), &vec![7; 20_000]);
    log.0.truncate(PAGE_BYTES as usize);
    let first = log.commit(10);
    log.commit(20);
    assert_eq!(log.survey(15).last, Some(first));
}

#[test]
fn the_highest_limits_before_the_point_in_time_are_found() {
    let mut log = SyntheticWal::default();
    for (connections, second) in [(300_u32, 10), (100, 20), (900, 30)] {
        log.commit(second);
        let limits = [connections, 8, 25, 0, 64].map(u32::to_ne_bytes);
        log.add((XLOG, PARAMETER_CHANGE), &limits.concat());
    }
    let limits = log.survey(25).limits;
    let found = ["max_connections", "max_locks_per_transaction"].map(|name| limits[name]);
    assert_eq!(found, [300, 64]);
}

#[test]
fn a_promotion_must_fork_at_the_very_end_of_the_newest_timeline() {
    let mut log = SyntheticWal::default();
    let first = log.commit(10);
    log.add((DATABASE, 0), &vec![7; 50_000]);
    let last = log.commit(20);
    let end = WalPosition(log.0.len() as u64);
    let is_accepted = |at: WalPosition, timeline: u32, lacks_first_segment: bool| {
        log.read(|wal, _| {
            let history = wal.folder.join(format!("{timeline:08X}.history"));
            fs::write(history, format!("1\t{at}\tpromoted\n"))?;
            if lacks_first_segment {
                fs::remove_file(wal.folder.join(wal.ancestry.segment_file(0, SEGMENT)))?;
            }
            Ok(crate::shared_standby::check_fork(wal.folder, SEGMENT).is_ok())
        })
    };
    assert!(is_accepted(end, 2, false));
    assert!(!is_accepted(last, 2, false));
    assert!(!is_accepted(first, 2, true));
    assert!(!is_accepted(end, 3, false));
}

#[test]
fn the_end_is_that_of_the_last_whole_record_that_follows_its_predecessor() {
    let end = |log: &SyntheticWal| {
        log.read(|wal, backup| wal.end(backup.start))
            .map(|end| end.0)
    };
    let mut log = SyntheticWal::default();
    assert_eq!(end(&log), None);
    for bytes in [3_000; 40].into_iter().chain([90_000, 10]) {
        log.add((DATABASE, 0), &vec![7; bytes]);
        let written = log.0.len() as u64;
        let header = u64::from(written.is_multiple_of(PAGE_BYTES)) * LONG_HEADER_BYTES;
        assert_eq!(end(&log), Some(written + header));
    }
    let whole = end(&log);
    let mut torn = SyntheticWal(log.0.clone(), log.1);
    torn.add((DATABASE, 0), &vec![7; 90_000]);
    torn.0.truncate(log.0.len() + 70_000);
    assert_eq!(end(&torn), whole);
    log.1 = WalPosition(40);
    log.commit(1);
    assert_eq!(end(&log), whole);
}
