//! An instance's continuous backup: which stretches of its engine's log are in the archive.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_backup::{ArchivedLogFile, ArchivedLogRun, LogChain};
use quorate_base::{Epoch, RegionName, UnixMillis};
use quorate_control::Record;
use quorate_engines::{ArchivedLogPosition, TableChecksumCursor};

use crate::model::{
    InstanceRestoreSource, InstanceSettings, PassedTrialRestore, TrialRestore,
    TrialRestoreChecksumRequest,
};

/// A position in an instance's archived log. It counts bytes within a gapless chain of log, and rises over all of the instance's
/// life. An engine's own log positions begin anew, or go back a little, with each promotion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ArchivedLogOffset(pub u64);

/// Identifies the task that archives an instance's log. It runs on the primary's node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogArchiverId {
    /// The failover epoch of the primary whose log this task archives.
    pub epoch: Epoch,
    /// A unique name for this archiver task; a restarted archiver gets another.
    pub run: String,
}

/// An instance's continuous backup. Id in the catalog: the instance's resource id. It outlives the instance until its objects
/// are gone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceContinuousBackup {
    /// The node that archives the log, or did last.
    pub archiver: Option<LogArchiverId>,
    /// The gapless stretches of archived log, oldest first. There is a gap between any two.
    pub chains: Vec<LogChain<ArchivedLogOffset>>,
    /// The WAL or binlog position at which the newest stretch of archived log ends.
    pub end: Option<ArchivedLogPosition>,
    /// Archive folders that are no longer needed, and await deletion.
    pub going: BTreeSet<String>,
    /// The deleted instance, where its backups are retained for the rest of their period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retained: Option<DeletedInstanceWithBackups>,
    /// The current or last trial restore, which verifies the backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<TrialRestore>,
    /// The last successful trial restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proved: Option<PassedTrialRestore>,
    /// The checksums for the trial restore that is due or under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksums: Option<TrialRestoreChecksumRequest>,
    /// The point in the data at which the next trial restore's checksums continue, if the data is too large to checksum at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<TableChecksumCursor>,
    /// The last time that the log was found not to reproduce the primary's data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspect: Option<SuspectLogFinding>,
}

/// A finding that the log does not reproduce the primary's data, made by a trial restore, a scrub, or a standby that stopped at it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspectLogFinding {
    /// When the log was found to be faulty. Later restores need a snapshot from after this.
    pub since: UnixMillis,
    /// The name of the standby's data copy that applied the faulty log, and must be rebuilt.
    pub standby: Option<String>,
}

/// A deleted DB instance whose automated backups are retained.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedInstanceWithBackups {
    /// The deleted instance's identifier.
    pub instance: String,
    /// When the deleted instance was created.
    pub created_at: UnixMillis,
    /// The deleted instance's settings.
    pub settings: InstanceSettings,
    /// The deleted instance's region, if the backups were replicated from another region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<RegionName>,
}

impl InstanceContinuousBackup {
    /// The archive folder of an instance's log.
    #[must_use]
    pub fn folder(resource_id: &str) -> String {
        format!("rds/instance-backup/{resource_id}")
    }

    /// The resource part of the ARN of a DB instance's automated backups, as in `auto-backup:ab-l7bmzbzx…`.
    #[must_use]
    pub fn resource(resource_id: &str) -> String {
        format!(
            "auto-backup:ab-{}",
            resource_id.trim_start_matches("db-").to_lowercase()
        )
    }

    /// The backup's record with `archiver` as its owner. None if an archiver of a later epoch already owns it.
    #[must_use]
    pub fn claimed_by(&self, archiver: &LogArchiverId) -> Option<InstanceContinuousBackup> {
        let is_late = self
            .archiver
            .as_ref()
            .is_some_and(|present| present.epoch > archiver.epoch);
        (!is_late).then(|| InstanceContinuousBackup {
            archiver: Some(archiver.clone()),
            ..self.clone()
        })
    }

    /// The backup with its log chain ended, if that chain predates the major upgrade at epoch `upgraded`.
    #[must_use]
    pub fn since_upgrade(&self, upgraded: Option<Epoch>) -> InstanceContinuousBackup {
        let mut record = self.clone();
        let archived = self.archiver.as_ref().map(|archiver| archiver.epoch);
        if let Some(chain) = record.chains.last_mut().filter(|_| archived < upgraded) {
            let why = || String::from("its DB instance was upgraded to another major version");
            chain.ended.get_or_insert_with(why);
        }
        record
    }

    /// The backup's record after `change`. None if `archiver` no longer owns it, or `change` returns false.
    #[must_use]
    pub fn changed(
        &self,
        archiver: &LogArchiverId,
        change: impl FnOnce(&mut InstanceContinuousBackup) -> bool,
    ) -> Option<InstanceContinuousBackup> {
        if self.archiver.as_ref() != Some(archiver) {
            return None;
        }
        let mut record = self.clone();
        change(&mut record).then_some(record)
    }

    /// Fences the current log archiver, so that its agent starts a new one.
    pub fn restart_archiver(&mut self) {
        if let Some(archiver) = &mut self.archiver {
            archiver.run.clear();
        }
    }

    /// The trial restore that is in progress, if any.
    #[must_use]
    pub fn open_trial(&self) -> Option<&InstanceRestoreSource> {
        self.trial.as_ref()?.restore.as_ref()
    }

    /// Discards the current checksums, and marks their archive objects for deletion.
    pub fn drop_checksums(&mut self, resource_id: &str) {
        let order = self.checksums.take();
        self.going
            .extend(order.map(|order| order.folder(resource_id)));
    }

    /// Appends a log file, starting a new chain if none is open. Returns false if the file does not follow the last one.
    pub fn add(
        &mut self,
        file: &ArchivedLogFile<ArchivedLogOffset>,
        end: &ArchivedLogPosition,
        now: UnixMillis,
    ) -> bool {
        let is_added = quorate_backup::add_file(&mut self.chains, file)
            || quorate_backup::begin_chain(&mut self.chains, file, now);
        if is_added {
            self.end = Some(end.clone());
        }
        is_added
    }

    /// The offset at which the next archived log file begins.
    ///
    /// After a gap, the offset derives from the clock, at a MiB a millisecond. So it is also above any offsets that this region has
    /// lost, but that another region's replicated backups still have.
    #[must_use]
    pub fn next_offset(&self, now: UnixMillis) -> ArchivedLogOffset {
        let of_time = ArchivedLogOffset(now.0 << 20);
        match self.chains.last() {
            Some(chain) if chain.ended.is_none() => chain.end(),
            Some(chain) => ArchivedLogOffset(chain.end().0 + 1).max(of_time),
            None => of_time,
        }
    }
}

impl Record for InstanceContinuousBackup {
    const TABLE: &'static str = "rds/instance-backup";
    const VERSION: u32 = 1;
}

/// The log that a restore replays to reach its target time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogToReplay {
    /// The resource id of the DB instance whose archived log is replayed.
    pub of: String,
    /// The point in time up to which the archived log is replayed; none to replay all of it.
    pub to: Option<UnixMillis>,
    /// The archived log files, starting at or before the base snapshot.
    pub runs: Vec<ArchivedLogRun<ArchivedLogOffset>>,
}

#[cfg(test)]
mod tests {
    use quorate_engines::{ArchivedWalPosition, TimelineId, WalPosition};

    use super::*;

    fn archiver(epoch: u64, run: &str) -> LogArchiverId {
        LogArchiverId {
            epoch: Epoch(epoch),
            run: run.to_owned(),
        }
    }

    fn file(number: u64, after: u64, end: u64) -> ArchivedLogFile<ArchivedLogOffset> {
        ArchivedLogFile {
            folder: String::from("x"),
            number,
            after: ArchivedLogOffset(after),
            end: ArchivedLogOffset(end),
            until: UnixMillis(end),
            groups: 1,
        }
    }

    fn place(position: u64) -> ArchivedLogPosition {
        ArchivedLogPosition::Postgres(ArchivedWalPosition {
            timeline: TimelineId(1),
            position: WalPosition(position),
        })
    }

    #[test]
    fn the_engine_that_leads_now_is_archived_and_no_earlier_one() {
        let old = archiver(1, "a");
        let new = archiver(2, "b");
        let backup = InstanceContinuousBackup::default()
            .claimed_by(&old)
            .unwrap();
        let backup = backup
            .changed(&old, |b| b.add(&file(0, 0, 0), &place(7), UnixMillis(1)))
            .unwrap();
        let backup = backup.claimed_by(&new).unwrap();
        assert_eq!(backup.claimed_by(&old), None);
        let add =
            |b: &mut InstanceContinuousBackup| b.add(&file(1, 0, 9), &place(8), UnixMillis(1));
        assert_eq!(backup.changed(&old, add), None);
        assert_eq!(backup.changed(&new, add).unwrap().end, Some(place(8)));
        assert!(
            backup.claimed_by(&archiver(2, "c")).is_some(),
            "it was started again"
        );
    }

    #[test]
    fn log_of_an_earlier_major_version_is_not_gone_on_with() {
        let mut backup = InstanceContinuousBackup::default()
            .claimed_by(&archiver(3, "a"))
            .unwrap();
        assert!(backup.add(&file(0, 0, 5), &place(1), UnixMillis(1)));
        let goes_on = |upgraded| {
            let backup = backup.since_upgrade(upgraded);
            quorate_backup::open_chain(&backup.chains).is_some()
        };
        assert!(goes_on(None) && goes_on(Some(Epoch(3))));
        assert!(!goes_on(Some(Epoch(4))));
    }

    #[test]
    fn the_places_of_a_later_chain_are_higher() {
        let mut backup = InstanceContinuousBackup::default();
        assert!(backup.add(&file(0, 0, 5), &place(1), UnixMillis(1)));
        assert_eq!(backup.next_offset(UnixMillis(1)), ArchivedLogOffset(5));
        assert!(quorate_backup::end_chain(&mut backup.chains, "gone"));
        assert_eq!(backup.next_offset(UnixMillis(0)), ArchivedLogOffset(6));
        assert_eq!(
            backup.next_offset(UnixMillis(1)),
            ArchivedLogOffset(1 << 20)
        );
        assert!(backup.add(&file(0, 6, 6), &place(9), UnixMillis(1)));
        assert_eq!(backup.chains.len(), 2);
    }
}
