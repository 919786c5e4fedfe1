//! Tests of the schedule of trial restores, and of how their results change the backup's record.

use quorate_rds::clusters::fixture::node;
use quorate_rds::clusters::model::{SnapshotArchiveLayout, VolumeLogChain};

use super::*;

const DAY_MS: u64 = 86_400_000;

fn chain(after: u64, end: u64) -> VolumeLogChain {
    let run = |after, end| VolumeLogFileSeries {
        folder: format!("from{after}"),
        after: Lsn(after),
        end: Lsn(end),
        files: 1,
    };
    VolumeLogChain {
        since: UnixMillis(0),
        until: UnixMillis(DAY_MS),
        groups: 1,
        runs: vec![run(after, after + 10), run(after + 10, end)],
        ended: None,
    }
}

fn base(id: &str, lsn: u64, at: u64) -> BaseBackup<Lsn> {
    BaseBackup {
        id: id.into(),
        place: Lsn(lsn),
        at: UnixMillis(at),
    }
}

fn trial() -> ClusterTrialRestore {
    ClusterTrialRestore {
        node: node('b'),
        began: UnixMillis(DAY_MS),
        base: "new".into(),
        image: SnapshotArchiveLayout {
            folder: "f".into(),
            manifest: "m".into(),
            page_bytes: 8_192,
            pages_per_group: 64,
            size_bytes: 1,
            lsn: Some(Lsn(150)),
            complete_at: Some(UnixMillis(20)),
        },
    }
}

fn backup() -> ClusterContinuousBackup {
    ClusterContinuousBackup {
        archiver: Some(VolumeCopyAttempt {
            number: 1,
            node: node('c'),
            since: UnixMillis(0),
            reading_epoch: None,
            filling_epoch: None,
            run: Some(7),
            failure: None,
            percent: 0,
        }),
        chains: vec![chain(100, 200)],
        ..ClusterContinuousBackup::default()
    }
}

fn running(mut backup: ClusterContinuousBackup) -> ClusterContinuousBackup {
    backup.trials.began = Some(trial().began);
    backup.trials.running = Some(trial());
    backup
}

/// A test case's edit of the trial scheduler's inputs. The defaults describe an available cluster whose writer is in zone a.
type TrialInputsEdit = fn(&mut TrialRestoreScheduleInputs<'_>);

fn decide(
    backup: &ClusterContinuousBackup,
    alive: &str,
    now: u64,
    change: TrialInputsEdit,
) -> TrialRestoreDecision {
    let nodes = ['b', 'c', 'a'].map(node);
    let bases = [base("old", 105, 10), base("new", 150, 20)];
    let alive = alive.chars().map(node).collect();
    let mut facts = TrialRestoreScheduleInputs {
        backup,
        bases: &bases,
        created_at: UnixMillis(0),
        every_ms: DAY_MS,
        is_backed_up: true,
        is_readable: true,
        nodes: &nodes,
        writer: nodes.last(),
        alive: &alive,
        now: UnixMillis(now),
    };
    change(&mut facts);
    decide_trial(&facts)
}

fn at(backup: &ClusterContinuousBackup, now: u64) -> TrialRestoreDecision {
    decide(backup, "abc", now, |_| {})
}

fn begins_on(zone: char) -> TrialRestoreDecision {
    TrialRestoreDecision::Begin {
        node: node(zone),
        base: "new".into(),
    }
}

fn end(
    backup: ClusterContinuousBackup,
    outcome: &TrialRestoreOutcome,
) -> TrialRestoreResultAndEvent {
    let now = UnixMillis(DAY_MS + 2_500);
    apply_outcome(&running(backup), &trial(), outcome, now).unwrap()
}

fn passed(percent: Option<u64>) -> TrialRestoreOutcome {
    TrialRestoreOutcome::Passed(TrialRestorePageCoverage {
        lsn: Lsn(190),
        pages: 40,
        percent,
        next_page: PageId(77),
    })
}

#[test]
fn the_newest_base_is_tried_once_an_interval_beside_the_writer() {
    assert_eq!(at(&backup(), DAY_MS - 1), TrialRestoreDecision::Wait);
    assert_eq!(at(&backup(), DAY_MS), begins_on('b'));
    assert_eq!(decide(&backup(), "a", DAY_MS, |_| {}), begins_on('a'));
    let after = end(backup(), &passed(None)).backup;
    assert_eq!(at(&after, 2 * DAY_MS - 1), TrialRestoreDecision::Wait);
    assert_eq!(at(&after, 2 * DAY_MS), begins_on('b'));
}

#[test]
fn no_trial_begins_without_a_writer_an_interval_or_a_base_of_the_open_chain() {
    let changes: [TrialInputsEdit; 4] = [
        |facts| facts.every_ms = 0,
        |facts| facts.is_backed_up = false,
        |facts| facts.is_readable = false,
        |facts| facts.bases = &[],
    ];
    for change in changes {
        let decision = decide(&backup(), "abc", DAY_MS, change);
        assert_eq!(decision, TrialRestoreDecision::Wait);
    }
    let mut gap = backup();
    gap.chains[0].ended = Some("no room".into());
    assert_eq!(at(&gap, DAY_MS), TrialRestoreDecision::Wait);
    gap.chains.push(chain(300, 400));
    assert_eq!(at(&gap, DAY_MS), TrialRestoreDecision::Wait);
}

#[test]
fn a_running_trial_outlasts_a_failover_but_not_its_node_its_cluster_or_a_day() {
    let backup = running(backup());
    let failing_over = decide(&backup, "bc", DAY_MS, |facts| facts.is_readable = false);
    assert_eq!(failing_over, TrialRestoreDecision::Wait);
    let deleted = decide(&backup, "abc", DAY_MS, |facts| facts.is_backed_up = false);
    assert_eq!(deleted, TrialRestoreDecision::Cancel);
    let lost = decide(&backup, "ac", DAY_MS, |_| {});
    assert!(matches!(lost, TrialRestoreDecision::Abandon(why) if why.contains("does not answer")));
    let late = at(&backup, DAY_MS + TRIAL_MAX_MS + 1);
    assert!(matches!(late, TrialRestoreDecision::Abandon(why) if why.contains("did not finish")));
}

#[test]
fn an_abandoned_trial_is_repeated_elsewhere_and_only_a_row_of_them_raises_an_alarm() {
    let abandoned = TrialRestoreOutcome::Abandoned("no room".into());
    let mut record = backup();
    for zone in ['c', 'b', 'c'] {
        let ended = end(record, &abandoned);
        assert_eq!(ended.category, EventCategory::Notification);
        record = ended.backup;
        assert_eq!(record.trials.failure, None);
        let soon = DAY_MS + REPEAT_AFTER_MS;
        assert_eq!(at(&record, soon - 1), TrialRestoreDecision::Wait);
        assert_eq!(at(&record, soon), begins_on(zone));
    }
    let TrialRestoreResultAndEvent {
        backup: record,
        category,
        ..
    } = end(record, &abandoned);
    assert_eq!(category, EventCategory::Failure);
    assert!(record.trials.failure.as_ref().unwrap().contains("no room"));
    assert_eq!(record.chains, backup().chains, "nothing speaks against it");
    assert_eq!(at(&record, 2 * DAY_MS - 1), TrialRestoreDecision::Wait);
    let trials = end(record, &passed(None)).backup.trials;
    assert_eq!((trials.misses, trials.failure), (0, None));
}

#[test]
fn a_pass_reports_its_share_and_keeps_the_place() {
    for (percent, words) in [
        (
            None,
            "LSN 190) was restored for a test in 3 s: all 40 pages",
        ),
        (Some(12), "40 pages, about 12% of the volume, equal"),
        (Some(0), "less than 1% of the volume"),
    ] {
        let ended = end(backup(), &passed(percent));
        assert!(ended.message.contains(words), "{}", ended.message);
        assert_eq!(ended.category, EventCategory::Backup);
        assert_eq!(ended.backup.trials.next_page, PageId(77));
    }
}

#[test]
fn a_failure_ends_the_chain_and_its_base_is_not_tried_again() {
    let failed = TrialRestoreOutcome::Failed("damaged".into());
    let ended = end(backup(), &failed);
    assert_eq!(ended.category, EventCategory::Failure);
    let mut record = ended.backup;
    assert_eq!(record.open_chain(), None);
    let archiver = record.archiver.as_ref().unwrap();
    assert!(archiver.is_open() && archiver.number == 2 && archiver.run.is_none());
    // The volume was idle, so its next chain of archived log begins at the LSN of the base snapshot that failed the trial restore.
    record.chains.push(chain(150, 160));
    assert_eq!(at(&record, 9 * DAY_MS), TrialRestoreDecision::Wait);
    assert!(is_trusted(&record, &base("newer", 150, 21)));

    let mut later = backup();
    later.chains[0].ended = Some("no room".into());
    later.chains.push(chain(300, 400));
    let record = end(later.clone(), &failed).backup;
    assert_eq!(record.chains, later.chains, "the open one was not read");
}

#[test]
fn the_result_of_a_trial_that_was_ended_does_not_count() {
    let failed = TrialRestoreOutcome::Failed("gone".into());
    let mut record = backup();
    assert_eq!(
        apply_outcome(&record, &trial(), &failed, UnixMillis(0)),
        None
    );
    record.trials.running = Some(ClusterTrialRestore {
        began: UnixMillis(2 * DAY_MS),
        ..trial()
    });
    assert_eq!(
        apply_outcome(&record, &trial(), &failed, UnixMillis(0)),
        None
    );
}

#[test]
fn log_is_waited_for_while_the_chain_of_the_base_goes_on() {
    let mut record = backup();
    let needed = TrialLogAvailability::Archived(record.chains[0].runs[1..].to_vec());
    assert_eq!(decide_log(&record, Lsn(150), Lsn(200)), needed);
    assert_eq!(
        decide_log(&record, Lsn(150), Lsn(201)),
        TrialLogAvailability::NotYet
    );
    record.chains[0].ended = Some("no room".into());
    record.chains.push(chain(300, 400));
    assert_eq!(decide_log(&record, Lsn(150), Lsn(200)), needed);
    assert_eq!(
        decide_log(&record, Lsn(150), Lsn(350)),
        TrialLogAvailability::Never
    );
}

#[test]
fn a_record_without_trials_keeps_its_stored_form() {
    let stored = r#"{"archiver":null,"chains":[],"going":[]}"#;
    let record: ClusterContinuousBackup = serde_json::from_str(stored).unwrap();
    assert_eq!(serde_json::to_string(&record).unwrap(), stored);
}
