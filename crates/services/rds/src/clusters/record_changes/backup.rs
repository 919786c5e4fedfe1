//! The changes of a cluster's backup that its archiver makes.

use quorate_backup::{add_file, begin_chain, end_chain, record_idle_until};
use quorate_base::{NodeId, UnixMillis};
use quorate_volume::protocol::Lsn;

use crate::clusters::model::{
    ClusterContinuousBackup, VolumeCopyAttempt, VolumeCopyAttemptId, VolumeLogChain,
};
use crate::clusters::record_changes::volume_copy::open_attempt;

/// A file of a volume's log that was stored.
pub type ArchivedVolumeLogFile = quorate_backup::ArchivedLogFile<Lsn>;

/// Applies `change` to the record of the cluster's current log archiver. None if this node is not the archiver, or nothing changes.
#[must_use]
pub fn archiver_attempt(
    backup: &ClusterContinuousBackup,
    node: &NodeId,
    change: impl Fn(&VolumeCopyAttempt) -> Option<VolumeCopyAttempt>,
) -> Option<ClusterContinuousBackup> {
    let attempt = open_attempt(backup.archiver.as_ref(), node)?;
    Some(ClusterContinuousBackup {
        archiver: Some(change(attempt)?),
        ..backup.clone()
    })
}

/// Returns the cluster's backup record with a new gapless range (chain) of archived log, which begins with this file. None if the
/// archiver `run` was superseded, or a chain is still open.
#[must_use]
pub fn log_begun(
    backup: &ClusterContinuousBackup,
    run: VolumeCopyAttemptId,
    file: &ArchivedVolumeLogFile,
    now: UnixMillis,
) -> Option<ClusterContinuousBackup> {
    changed(backup, run, |chains| begin_chain(chains, file, now))
}

/// Appends a file to the cluster's archived log. None if this archiver was superseded, or the file does not follow the last one.
#[must_use]
pub fn log_archived(
    backup: &ClusterContinuousBackup,
    run: VolumeCopyAttemptId,
    file: &ArchivedVolumeLogFile,
) -> Option<ClusterContinuousBackup> {
    changed(backup, run, |chains| add_file(chains, file))
}

/// Records that all writes before this time are archived. None if this archiver was superseded.
#[must_use]
pub fn log_idle(
    backup: &ClusterContinuousBackup,
    run: VolumeCopyAttemptId,
    until: UnixMillis,
) -> Option<ClusterContinuousBackup> {
    changed(backup, run, |chains| record_idle_until(chains, until))
}

/// Ends the current gapless range (chain) of archived log, because the next part of the log is no longer available. None if this
/// archiver was superseded.
#[must_use]
pub fn log_ended(
    backup: &ClusterContinuousBackup,
    run: VolumeCopyAttemptId,
    why: &str,
) -> Option<ClusterContinuousBackup> {
    changed(backup, run, |chains| end_chain(chains, why))
}

/// Applies `change` to the backup's ranges of archived log. None if the archiver that `run` identifies was superseded, or nothing
/// changed.
fn changed(
    backup: &ClusterContinuousBackup,
    run: VolumeCopyAttemptId,
    change: impl FnOnce(&mut Vec<VolumeLogChain>) -> bool,
) -> Option<ClusterContinuousBackup> {
    if !backup.archiver.as_ref().is_some_and(|a| a.is_of(run)) {
        return None;
    }
    let mut record = backup.clone();
    change(&mut record.chains).then_some(record)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clusters::fixture::{NOW, node};

    const OWN: VolumeCopyAttemptId = VolumeCopyAttemptId { number: 1, run: 7 };

    fn backup() -> ClusterContinuousBackup {
        ClusterContinuousBackup {
            archiver: Some(VolumeCopyAttempt {
                number: 1,
                node: node('a'),
                since: NOW,
                reading_epoch: None,
                filling_epoch: None,
                run: Some(7),
                failure: None,
                percent: 0,
            }),
            ..ClusterContinuousBackup::default()
        }
    }

    fn file(folder: &str, number: u64, after: u64, end: u64, until: u64) -> ArchivedVolumeLogFile {
        ArchivedVolumeLogFile {
            folder: folder.to_owned(),
            number,
            after: Lsn(after),
            end: Lsn(end),
            until: UnixMillis(until),
            groups: 1,
        }
    }

    #[test]
    fn only_the_run_that_is_at_it_counts_files() {
        let begun = log_begun(&backup(), OWN, &file("x", 0, 5, 5, 100), NOW).unwrap();
        assert_eq!(log_begun(&begun, OWN, &file("z", 0, 9, 9, 1), NOW), None);
        let next = file("x", 1, 5, 9, 200);
        let more = log_archived(&begun, OWN, &next).unwrap();
        assert_eq!(more.open_chain().unwrap().end(), Lsn(9));
        let other = VolumeCopyAttemptId { number: 1, run: 8 };
        assert_eq!(log_archived(&begun, other, &next), None);
        assert_eq!(log_idle(&begun, other, NOW), None);
        assert_eq!(log_ended(&begun, other, ""), None);
        let ended = log_ended(&more, OWN, "no space").unwrap();
        assert_eq!(log_idle(&ended, OWN, NOW), None);
    }
}
