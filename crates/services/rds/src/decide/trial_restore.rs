//! When an instance's backups get a trial restore, and to which point in time.
//!
//! The primary takes checksums first. The trial then restores to their point in time, once the archive has the log up to it.

use quorate_backup::UnrestorableReason;
use quorate_base::{Epoch, UnixMillis};

use crate::model::{InstanceRestoreSource, ReferenceChecksumOutcome, TrialRestoreChecksumRequest};

/// The time limit for computing checksums on the primary: its snapshot keeps old rows from being removed.
const READ_MAX_MS: u64 = 120_000;
/// How long a trial restore waits for the primary's checksums, and for the log up to them. A node of an earlier release computes
/// none.
const WAIT_MAX_MS: u64 = 600_000;

/// The next step towards a trial restore that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialRestoreNextStep {
    /// Ask the primary for new checksums of its data, to compare the trial restore with. This replaces any earlier request.
    Order(TrialRestoreChecksumRequest),
    /// Start the trial restore, from this snapshot and log.
    Begin(InstanceRestoreSource),
}

/// Decides the next step towards a trial restore, which is due every `every_ms`. `choose` plans a restore to a point in time, or to
/// the latest one.
#[must_use]
pub fn decide_trial(
    order: Option<&TrialRestoreChecksumRequest>,
    epoch: Epoch,
    choose: impl Fn(Option<UnixMillis>) -> Result<InstanceRestoreSource, UnrestorableReason>,
    every_ms: u64,
    now: UnixMillis,
) -> Option<TrialRestoreNextStep> {
    let latest = choose(None).ok()?;
    let anew = TrialRestoreNextStep::Order(TrialRestoreChecksumRequest {
        asked_at: now,
        within_ms: READ_MAX_MS.min(every_ms / 4),
        outcome: None,
    });
    let Some(order) = order else {
        return Some(anew);
    };
    let is_late = now.millis_since(order.asked_at) > WAIT_MAX_MS;
    let give_up = |why: &str| {
        is_late.then(|| {
            TrialRestoreNextStep::Order(TrialRestoreChecksumRequest {
                outcome: Some(ReferenceChecksumOutcome::Failed(why.to_owned())),
                ..order.clone()
            })
        })
    };
    match &order.outcome {
        None => give_up("the primary took none"),
        Some(ReferenceChecksumOutcome::Failed(_)) => Some(TrialRestoreNextStep::Begin(latest)),
        Some(ReferenceChecksumOutcome::Taken(taken)) if taken.epoch != epoch => Some(anew),
        Some(ReferenceChecksumOutcome::Taken(taken)) => match choose(Some(taken.ended)) {
            Ok(restore) if restore.object.complete_at < Some(taken.began) => {
                Some(TrialRestoreNextStep::Begin(restore))
            }
            Err(UnrestorableReason::TooLate(_)) => {
                give_up("the log of their point in time was not archived")
            }
            // Request new checksums: the point in time of these may precede the base snapshot, or fall in a gap of the archived
            // log.
            _ => Some(anew),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{LogToReplay, ReferenceChecksums, SnapshotObject};

    /// Plans a restore from a fake backup, which has a snapshot at time 100 and archived log up to time 200.
    fn choose(to: Option<UnixMillis>) -> Result<InstanceRestoreSource, UnrestorableReason> {
        if to > Some(UnixMillis(200)) {
            return Err(UnrestorableReason::TooLate(UnixMillis(200)));
        }
        Ok(InstanceRestoreSource {
            snapshot: String::new(),
            object: SnapshotObject {
                name: String::new(),
                size_bytes: 0,
                data_bytes: 0,
                log_from: None,
                complete_at: Some(UnixMillis(100)),
            },
            log: Some(LogToReplay {
                of: String::new(),
                to,
                runs: Vec::new(),
            }),
        })
    }

    fn taken(epoch: u64, began: u64, ended: u64) -> Option<ReferenceChecksumOutcome> {
        Some(ReferenceChecksumOutcome::Taken(ReferenceChecksums {
            object: String::new(),
            epoch: Epoch(epoch),
            began: UnixMillis(began),
            ended: UnixMillis(ended),
            next: None,
        }))
    }

    #[test]
    fn a_trial_restores_to_the_point_in_time_of_checksums_that_a_restore_can_reach() {
        let late = WAIT_MAX_MS + 1;
        for (outcome, now, expected) in [
            (None, 300, "wait"),
            (None, late, "give up"),
            (taken(2, 110, 150), 300, "restore to Some(150)"),
            (taken(2, 110, 250), 300, "wait"),
            (taken(2, 110, 250), late, "give up"),
            (taken(2, 90, 150), 300, "order"),
            (taken(1, 110, 150), 300, "order"),
            (
                Some(ReferenceChecksumOutcome::Failed(String::new())),
                300,
                "restore to None",
            ),
        ] {
            let order = TrialRestoreChecksumRequest {
                asked_at: UnixMillis(0),
                within_ms: 1,
                outcome,
            };
            let step = match decide_trial(Some(&order), Epoch(2), choose, 8, UnixMillis(now)) {
                None => String::from("wait"),
                Some(TrialRestoreNextStep::Order(next)) if next.outcome.is_none() => {
                    String::from("order")
                }
                Some(TrialRestoreNextStep::Order(_)) => String::from("give up"),
                Some(TrialRestoreNextStep::Begin(restore)) => {
                    format!("restore to {:?}", restore.log.unwrap().to.map(|to| to.0))
                }
            };
            assert_eq!(step, expected, "{order:?} at {now}");
        }
    }
}
