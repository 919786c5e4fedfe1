//! Decides whether to stop or start an instance or cluster, from the state of its KMS key.

use quorate_kms::UnusableKeyCause;

use crate::model::KmsKeyLock;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunStateForKeyLock {
    Running,
    Stopped,
    /// An operation on the instance or cluster is in progress. It finishes before the stop, as a half-done upgrade or restore could
    /// not be restarted.
    Busy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KmsKeyLockStep {
    Stop,
    Start,
    Stay,
}

/// Decides whether to stop or start a resource because of its KMS key's state. Also returns the resource's new key lock; none if
/// nothing is due.
pub(crate) fn decide_key_lock(
    phase: RunStateForKeyLock,
    mark: Option<KmsKeyLock>,
    cause: Option<UnusableKeyCause>,
) -> Option<(Option<KmsKeyLock>, KmsKeyLockStep)> {
    let resumes = phase == RunStateForKeyLock::Running || mark.is_some_and(|mark| mark.resumes);
    let next = cause.map(|cause| KmsKeyLock {
        resumes,
        is_final: cause == UnusableKeyCause::Deleted,
    });
    match (phase, next) {
        (RunStateForKeyLock::Busy, _) => None,
        (RunStateForKeyLock::Running, Some(_)) => Some((next, KmsKeyLockStep::Stop)),
        (RunStateForKeyLock::Stopped, None) if resumes => Some((None, KmsKeyLockStep::Start)),
        _ => (next != mark).then_some((next, KmsKeyLockStep::Stay)),
    }
}

#[cfg(test)]
mod tests {
    use super::KmsKeyLockStep::{Start, Stay, Stop};
    use super::RunStateForKeyLock::{Busy, Running, Stopped};
    use super::*;

    #[test]
    fn only_a_resource_that_its_key_stopped_starts_again() {
        let mark = |resumes, is_final| Some(KmsKeyLock { resumes, is_final });
        let ran = mark(true, false);
        let rested = mark(false, false);
        let off = Some(UnusableKeyCause::Disabled);
        let gone = Some(UnusableKeyCause::Deleted);
        for (phase, before, cause, decision) in [
            (Running, None, None, None),
            (Running, None, off, Some((ran, Stop))),
            (Running, ran, off, Some((ran, Stop))),
            (Busy, None, off, None),
            (Busy, ran, None, None),
            (Stopped, ran, off, None),
            (Stopped, ran, None, Some((None, Start))),
            (Stopped, ran, gone, Some((mark(true, true), Stay))),
            (Stopped, None, None, None),
            (Stopped, None, off, Some((rested, Stay))),
            (Stopped, rested, None, Some((None, Stay))),
        ] {
            assert_eq!(
                decide_key_lock(phase, before, cause),
                decision,
                "{phase:?} {before:?} {cause:?}"
            );
        }
    }
}
