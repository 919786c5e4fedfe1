//! A backup of a table: copies of its items, and its changes since before the first copy began.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{ExpiringEventRecord, Record};
use quorate_dynamo_store::{ChangeConsumerId, ChangeSequence, PartitionId};

use crate::model::{StreamImageSelection, TableNumber, TableRecord};

pub(crate) const DAY_MS: u64 = 86_400_000;
/// How far back a table can be restored at most, and how long the backup of a deleted one is kept.
pub(crate) const DAYS_MAX: u64 = 35;

/// The kind of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableBackupKind {
    /// An on-demand backup, with the name that a user gave it.
    Asked(String),
    /// A continuous backup for PITR, with its retention in days.
    Continuous(u64),
    /// The final state of a deleted table that had PITR.
    OfDeleted,
}

/// A backup's lifecycle state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupState {
    /// The backup still captures its table's changes.
    Open,
    /// The backup is complete, and no longer needs its table.
    Whole,
    /// The backup is being deleted. Its files are removed once no restore or export reads them.
    Deleting,
}

/// A base backup: a fuzzy copy of all items, taken while writes continue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BaseBackup {
    /// The number of the attempt that made this base backup. It names the base backup's folder in the archive.
    pub(crate) attempt: u64,
    pub(crate) files: u64,
    pub(crate) items: u64,
    pub(crate) bytes: u64,
    /// The earliest point in time that this base backup can restore. No change log file from before the base backup has a later
    /// timestamp.
    pub(crate) from: UnixMillis,
    /// The numbers of the log files with the changes made during this base backup.
    pub(crate) log: Range<u64>,
}

/// The position and time up to which a DynamoDB backup's change log is archived.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchivedLogEnd {
    /// For each partition, the sequence number of the next change to archive.
    pub(crate) places: Vec<(PartitionId, ChangeSequence)>,
    /// The log has every change with a timestamp below this.
    pub(crate) settled_ms: u64,
}

/// The archived files of a DynamoDB backup: its full copies of the items (base backups), and its change log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupChain {
    /// How many base backups were begun. Only the last one can still be completed and used.
    pub(crate) attempts: u64,
    /// The base backups, oldest first.
    pub(crate) bases: Vec<BaseBackup>,
    /// The numbers of the backup's archived change log files.
    pub(crate) log: Range<u64>,
    pub(crate) end: ArchivedLogEnd,
}

impl BackupChain {
    /// Whether all that happened up to a point in time is archived.
    pub(crate) fn reaches(&self, point_in_time: UnixMillis) -> bool {
        self.end.settled_ms > point_in_time.0
    }

    /// The base backup that leaves the least log to read for a point in time.
    pub(crate) fn base_for(&self, point_in_time: UnixMillis) -> Option<&BaseBackup> {
        self.bases.iter().rfind(|base| base.from <= point_in_time)
    }

    /// A copy of this backup's file list, without the base backups that no restore to `earliest` or later needs.
    pub(crate) fn since(&self, earliest: UnixMillis) -> BackupChain {
        let first = self.base_for(earliest).map_or(0, |base| base.attempt);
        let mut kept = self.clone();
        kept.bases.retain(|base| base.attempt >= first);
        kept
    }
}

/// A backup. Id in the catalog: [`TableBackupRecord::id_of`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableBackupRecord {
    /// The name of the backed-up table.
    pub table_name: String,
    /// The table's record as the backup saved it.
    pub(crate) table: TableRecord,
    pub(crate) tap: ChangeConsumerId,
    /// The kind of backup.
    pub kind: TableBackupKind,
    /// The DynamoDB backup's lifecycle state.
    pub state: BackupState,
    /// The backup's point in time; for a continuous backup, the earliest. None until every partition captures changes for it.
    #[serde(rename = "moment")]
    pub(crate) point_in_time: Option<UnixMillis>,
    pub(crate) chain: BackupChain,
    /// The table's item count and size when it was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) final_size: Option<(u64, u64)>,
    /// The number of the last base backup that was begun before damage was found. A later one is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) damaged_attempt: Option<u64>,
    /// The error of the backup job's last run, if it failed.
    pub trouble: Option<String>,
}

impl TableBackupRecord {
    /// Creates a backup, and registers it as a consumer of the table's changes. Both records must be written together.
    pub(crate) fn begin(
        name: &str,
        table: &mut TableRecord,
        kind: TableBackupKind,
        now: UnixMillis,
    ) -> TableBackupRecord {
        TableBackupRecord {
            table_name: name.to_owned(),
            tap: table
                .taps
                .begin_backup(matches!(kind, TableBackupKind::Continuous(_)), now),
            table: table.clone(),
            kind,
            state: BackupState::Open,
            point_in_time: None,
            chain: BackupChain::default(),
            final_size: None,
            damaged_attempt: None,
            trouble: None,
        }
    }

    /// A backup's id, which is the last part of its ARN.
    #[must_use]
    pub fn id_of(table: TableNumber, tap: ChangeConsumerId) -> String {
        format!("{:014}-{:08x}", tap.0, table.0)
    }

    pub(crate) fn id(&self) -> String {
        TableBackupRecord::id_of(self.table.number, self.tap)
    }

    pub(crate) fn created_at(&self) -> UnixMillis {
        self.point_in_time.unwrap_or(UnixMillis(self.tap.0))
    }

    pub(crate) fn expires_at(&self) -> Option<UnixMillis> {
        let point_in_time = self
            .point_in_time
            .filter(|_| self.kind == TableBackupKind::OfDeleted)?;
        Some(UnixMillis(point_in_time.0 + DAYS_MAX * DAY_MS))
    }

    /// The earliest restorable time, and the latest archived one.
    #[must_use]
    pub fn window(&self, now: UnixMillis) -> (UnixMillis, UnixMillis) {
        let TableBackupKind::Continuous(days) = self.kind else {
            return (self.created_at(), self.created_at());
        };
        let oldest = self.chain.bases.first().map_or(0, |base| base.from.0);
        // Cap the time at what is archived: after a region's downtime, the archive lags until the backup job next runs.
        let now = UnixMillis(now.0.min(self.chain.end.settled_ms));
        let earliest = self
            .created_at()
            .0
            .max(oldest)
            .max(now.0.saturating_sub(days * DAY_MS));
        (
            UnixMillis(earliest),
            UnixMillis(earliest.max(self.chain.end.settled_ms.saturating_sub(1))),
        )
    }
}

impl Record for TableBackupRecord {
    const TABLE: &'static str = "dynamodb/backup";
    const VERSION: u32 = 1;
}

/// A point in time within a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRestorePoint {
    pub(crate) backup: String,
    pub(crate) table_name: String,
    #[serde(rename = "moment")]
    pub(crate) point_in_time: UnixMillis,
    /// The backup's region, if that is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) region: Option<RegionName>,
}

/// The source of the initial items of a table that is being created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewTableDataSource {
    /// The table's initial items are restored from a backup.
    Restore {
        /// The backup to restore the table from, and the point in time within it.
        from: BackupRestorePoint,
        /// Whether this is a PITR restore, from a continuous backup.
        to_point_in_time: bool,
        /// Why the last attempt to restore the table's items failed. While this is set, the table can be deleted.
        trouble: Option<String>,
        /// For disaster recovery: the table's stream and continuous backup, which are re-enabled only after the restore so that
        /// they do not capture its writes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        resumes: Option<PostDisasterTableSettings>,
    },
    /// The table's initial items come from the import with this id.
    Import(String),
    /// The table's initial items are copied from the other regions of its global table.
    Replica,
}

/// The stream and the continuous backup to re-enable on a table after a disaster recovery restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostDisasterTableSettings {
    pub(crate) stream: Option<StreamImageSelection>,
    pub(crate) recovery: Option<TableBackupKind>,
    /// The time from which the ids of the re-enabled stream and backup derive. It is the same in every restore attempt, as
    /// partitions keep the first ids that they get.
    pub(crate) since: UnixMillis,
}

impl PostDisasterTableSettings {
    /// Re-enables a table's stream and continuous backup. Returns the backup to write with it.
    pub(crate) fn begin(&self, name: &str, table: &mut TableRecord) -> Option<TableBackupRecord> {
        if let Some(view) = self.stream {
            table.taps.begin_stream(view, self.since);
        }
        Some(TableBackupRecord::begin(
            name,
            table,
            self.recovery.clone()?,
            self.since,
        ))
    }
}

/// The record of an abandoned restore. DynamoDB has no status for such a table, so the table is deleted and this record keeps the
/// reason. Its catalog id is the table's name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRestore {
    /// When the restore was abandoned.
    pub at: UnixMillis,
    /// The error of the restore's last attempt.
    pub why: String,
}

impl Record for FailedRestore {
    const TABLE: &'static str = "dynamodb/failed-restore";
    const VERSION: u32 = 1;
}

impl ExpiringEventRecord for FailedRestore {
    fn at(&self) -> UnixMillis {
        self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_base_before_the_earliest_point_in_time_is_kept() {
        let base = |attempt, from| BaseBackup {
            attempt,
            files: 1,
            items: 0,
            bytes: 0,
            from: UnixMillis(from),
            log: 0..0,
        };
        let chain = BackupChain {
            bases: vec![base(1, 5), base(3, 100), base(4, 200)],
            ..BackupChain::default()
        };
        for (earliest, kept) in [(0, 3), (99, 3), (100, 2), (199, 2), (9_000, 1)] {
            assert_eq!(
                chain.since(UnixMillis(earliest)).bases,
                chain.bases[3 - kept..]
            );
        }
    }
}
