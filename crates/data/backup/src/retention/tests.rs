//! Table-driven tests of base backups, restorable times and retention.

use super::*;

const NOW: UnixMillis = UnixMillis(1_000 * DAY_MS);

fn run(folder: &str, after: u64, end: u64) -> ArchivedLogRun<u64> {
    ArchivedLogRun {
        folder: folder.to_owned(),
        after,
        end,
        files: 1,
    }
}

/// Builds a contiguous range of archived log from `since` to `until`, in hours before now.
fn chain(since: u64, until: u64, runs: &[ArchivedLogRun<u64>], ended: bool) -> LogChain<u64> {
    LogChain {
        since: ago(since),
        until: ago(until),
        groups: 2,
        runs: runs.to_vec(),
        ended: ended.then(|| String::from("no space")),
    }
}

fn ago(hours: u64) -> UnixMillis {
    UnixMillis(NOW.0 - hours * 3_600_000)
}

fn base(id: &str, place: u64, hours_ago: u64) -> BaseBackup<u64> {
    BaseBackup {
        id: id.to_owned(),
        place,
        at: ago(hours_ago),
    }
}

/// Two ranges of archived log and their base backups, with a gap between 30 and 20 hours ago.
fn with_gap() -> (Vec<LogChain<u64>>, Vec<BaseBackup<u64>>) {
    let first = chain(90, 30, &[run("a", 0, 100), run("b", 100, 200)], true);
    let second = chain(21, 0, &[run("c", 300, 400), run("d", 400, 500)], false);
    let bases = vec![
        base("b90", 5, 90),
        base("b66", 90, 66),
        base("b42", 150, 42),
        base("b20", 310, 20),
    ];
    (vec![first, second], bases)
}

#[test]
fn a_base_is_due_when_a_chain_has_none_and_once_in_each_window() {
    let now = UnixMillis::from_iso8601("2026-11-24T04:10:00Z").unwrap();
    let window = "04:00-04:30";
    let hours = |hours: u64| UnixMillis(now.0 - hours * 3_600_000);
    let log = vec![chain(90, 0, &[run("a", 10, 100)], false)];
    let base = |place| [base("x", place, 1)];
    let due =
        |bases: &[BaseBackup<u64>], newest, now| is_base_due(&log, bases, newest, window, now);
    assert!(due(&[], None, now));
    assert!(
        due(&base(9), Some((hours(1), false)), now),
        "before the log"
    );
    assert!(
        !due(&base(200), Some((now, false)), now),
        "the log will come there"
    );
    assert!(due(&base(20), Some((hours(1), false)), now));
    let later = UnixMillis(now.0 + 3_600_000);
    assert!(!due(&base(20), Some((hours(1), false)), later));
    assert!(due(&base(20), Some((hours(25), false)), later), "missed");
    assert!(!due(
        &[],
        Some((now, true)),
        UnixMillis(now.0 + BASE_PAUSE_MS - 1)
    ));
    assert!(due(
        &[],
        Some((now, true)),
        UnixMillis(now.0 + BASE_PAUSE_MS)
    ));
    let ended = vec![chain(90, 0, &[run("a", 10, 100)], true)];
    assert!(!is_base_due(&ended, &[], None, window, now));
}

#[test]
fn a_point_in_time_is_restored_from_the_newest_base_before_it() {
    let (backup, bases) = with_gap();
    let at = |hours, days| decide_restore(&backup, &bases, days, ago(hours), NOW);
    for (hours, wanted, folders) in [
        (90, "b90", "a b"),
        (50, "b66", "a b"),
        (42, "b42", "b"),
        (30, "b42", "b"),
        (20, "b20", "c d"),
        (0, "b20", "c d"),
    ] {
        let plan = at(hours, 35).unwrap();
        let found: Vec<&str> = plan.runs.iter().map(|run| run.folder.as_str()).collect();
        assert_eq!(
            (plan.base.as_str(), found.join(" ").as_str()),
            (wanted, folders)
        );
        assert_eq!(plan.groups, 2);
    }
    assert_eq!(at(91, 35), Err(UnrestorableReason::TooEarly(ago(90))));
    assert_eq!(at(50, 2), Err(UnrestorableReason::TooEarly(ago(48))));
    assert_eq!(at(25, 35), Err(UnrestorableReason::Gap(ago(30), ago(20))));
    let later = UnixMillis(NOW.0 + 1);
    let late = decide_restore(&backup, &bases, 35, later, NOW);
    assert_eq!(late, Err(UnrestorableReason::TooLate(NOW)));
    let none = decide_restore(&backup, &[], 35, NOW, NOW);
    assert_eq!(none, Err(UnrestorableReason::Nothing));
}

#[test]
fn a_base_whose_log_is_not_archived_so_far_is_not_counted() {
    let (backup, _) = with_gap();
    let ahead = [base("x", 501, 1)];
    assert_eq!(restorable(&backup, &ahead, 35, NOW), []);
    let between = [base("x", 250, 25)];
    assert_eq!(restorable(&backup, &between, 35, NOW), []);
}

fn expiry(days: u32) -> Option<(String, String, usize)> {
    let (backup, bases) = with_gap();
    let expired = decide_expiry(&backup, &bases, days, NOW)?;
    let folders: Vec<String> = expired.folders.into_iter().collect();
    Some((
        expired.bases.join(" "),
        folders.join(" "),
        expired.chains.len(),
    ))
}

#[test]
fn what_is_too_old_goes_and_what_the_first_point_in_time_needs_stays() {
    assert_eq!(expiry(35), None);
    // 72 hours ago is between the first two base backups: the first one is needed.
    assert_eq!(expiry(3), None);
    // Restoring to 48 hours ago needs the second base backup. It also needs the first folder of log files, which ends after that
    // backup.
    assert_eq!(expiry(2), Some(("b90".into(), String::new(), 2)));
    // 24 hours ago lies in the gap between the two ranges of archived log, so the first range is of no use.
    assert_eq!(expiry(1), Some(("b90 b66 b42".into(), "a b".into(), 1)));
}

#[test]
fn log_before_the_oldest_base_goes_and_a_chain_that_waits_for_its_base_stays() {
    let runs = [run("a", 0, 100), run("b", 100, 200), run("c", 200, 200)];
    let log = vec![chain(90, 0, &runs, false)];
    assert_eq!(decide_expiry(&log, &[], 35, NOW), None);
    let expired = decide_expiry(&log, &[base("x", 200, 1)], 35, NOW).unwrap();
    assert_eq!(expired.folders.into_iter().collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(expired.chains[0].after(), 200);
    let ended = vec![chain(90, 80, &runs, true)];
    let expired = decide_expiry(&ended, &[], 35, NOW).unwrap();
    assert_eq!((expired.folders.len(), expired.chains.len()), (3, 0));
}

#[test]
fn the_last_restorable_state_stays_until_a_newer_one_is_restorable() {
    for off in [2, 48, 960] {
        let old = chain(off + 5, off, &[run("a", 0, 100)], true);
        let mut chains = vec![old, chain(1, 1, &[run("b", 101, 101)], false)];
        let mut bases = vec![base("old", 0, off + 5)];
        let expiry = |chains: &[LogChain<u64>], bases: &[BaseBackup<u64>]| {
            decide_expiry(chains, bases, 1, retention_start(chains, bases, NOW))
        };
        let before = RestorableRange {
            earliest: ago(off + 5),
            latest: ago(off),
        };
        assert_eq!(restorable(&chains, &bases, 1, NOW), [before], "{off}");
        assert_eq!(expiry(&chains, &bases), None, "{off}");

        // The archived log has not reached the new base backup yet.
        bases.push(base("new", 101, 0));
        assert_eq!(restorable(&chains, &bases, 1, NOW), [before], "{off}");
        assert_eq!(expiry(&chains, &bases), None, "{off}");

        chains[1].until = NOW;
        let gone = expiry(&chains, &bases).map(|expired| expired.bases);
        assert_eq!(gone, (off > 24).then(|| vec![String::from("old")]));
    }
}

#[test]
fn the_only_base_stays_though_no_log_follows_it() {
    let chains = [chain(1, 0, &[run("b", 101, 101)], false)];
    let bases = [base("only", 0, 960)];
    let start = retention_start(&chains, &bases, NOW);
    assert_eq!(decide_expiry(&chains, &bases, 1, start), None);
}

#[test]
fn an_ended_chain_without_writes_since_its_base_stays_for_the_retention_period() {
    let chains = [chain(40, 30, &[run("a", 0, 100)], true)];
    let bases = [base("idle", 100, 39)];
    assert_eq!(decide_expiry(&chains, &bases, 2, NOW), None);
    assert_eq!(decide_expiry(&chains, &bases, 1, NOW).unwrap().chains, []);
}
