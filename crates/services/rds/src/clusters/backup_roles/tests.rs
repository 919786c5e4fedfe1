//! Table-driven tests of the choice of a cluster's log archiver.

use super::*;
use crate::clusters::fixture::{NOW, node};

fn attempt(letter: char, failure: Option<&str>) -> VolumeCopyAttempt {
    VolumeCopyAttempt {
        number: 1,
        node: node(letter),
        since: NOW,
        reading_epoch: None,
        filling_epoch: None,
        run: None,
        failure: failure.map(str::to_owned),
        percent: 0,
    }
}

fn archiver(
    last: Option<&VolumeCopyAttempt>,
    wanted: bool,
    alive: &str,
    later_ms: u64,
) -> RedoArchiverAssignmentStep {
    let nodes = [node('c'), node('a'), node('b')];
    let alive = alive.chars().map(node).collect();
    decide_archiver(last, wanted, &nodes, &alive, UnixMillis(NOW.0 + later_ms))
}

fn begins(number: u32, letter: char) -> RedoArchiverAssignmentStep {
    let node = node(letter);
    RedoArchiverAssignmentStep::Begin { node, number }
}

#[test]
fn one_node_archives_and_another_goes_on_at_once_when_it_is_lost() {
    assert_eq!(archiver(None, true, "abc", 0), begins(1, 'c'));
    assert_eq!(
        archiver(None, false, "abc", 0),
        RedoArchiverAssignmentStep::Wait
    );
    let open = attempt('c', None);
    assert_eq!(
        archiver(Some(&open), true, "abc", 0),
        RedoArchiverAssignmentStep::Wait
    );
    for (wanted, alive) in [(true, "ab"), (false, "abc")] {
        let over = archiver(Some(&open), wanted, alive, 0);
        assert!(
            matches!(over, RedoArchiverAssignmentStep::Over(_)),
            "{over:?}"
        );
    }
    let lost = attempt('c', Some("does not answer"));
    assert_eq!(archiver(Some(&lost), true, "ab", 0), begins(2, 'b'));
    assert_eq!(
        archiver(Some(&lost), true, "", 0),
        RedoArchiverAssignmentStep::Wait
    );
}

#[test]
fn an_attempt_that_failed_by_itself_is_followed_after_a_pause() {
    let failed = attempt('c', Some("no space"));
    let early = archiver(Some(&failed), true, "abc", ARCHIVER_PAUSE_MS - 1);
    assert_eq!(early, RedoArchiverAssignmentStep::Wait);
    assert_eq!(
        archiver(Some(&failed), true, "abc", ARCHIVER_PAUSE_MS),
        begins(2, 'a')
    );
    let ninth = VolumeCopyAttempt {
        number: 9,
        ..failed
    };
    let later = |ms| archiver(Some(&ninth), true, "abc", ms);
    assert_eq!(
        later(3 * ARCHIVER_PAUSE_MS - 1),
        RedoArchiverAssignmentStep::Wait
    );
    assert_eq!(later(3 * ARCHIVER_PAUSE_MS), begins(10, 'c'));
}
