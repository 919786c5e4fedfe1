//! A cluster's continuous backup: which stretches of its volume's log are in the archive.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;
use quorate_volume::protocol::Lsn;

use crate::clusters::model::{ClusterRestore, ClusterTrialRestoreHistory, VolumeCopyAttempt};

/// A cluster's continuous backup. Id in the catalog: the cluster's resource id. It outlives the cluster until its objects
/// are gone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterContinuousBackup {
    /// The current or last attempt of an agent to archive the volume's log.
    pub archiver: Option<VolumeCopyAttempt>,
    /// The gapless stretches of archived log, oldest first. There is a gap between any two.
    pub chains: Vec<VolumeLogChain>,
    /// Archive folders that are no longer needed, and await deletion.
    pub going: BTreeSet<String>,
    /// The state of the trial restores, which periodically verify that this backup can be restored.
    #[serde(default, skip_serializing_if = "ClusterTrialRestoreHistory::is_none")]
    pub trials: ClusterTrialRestoreHistory,
    /// If the cluster's volume was lost and recovered from the archive: the lost volume's backup. It is kept until the new volume
    /// has a backup of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former: Option<RetainedPreLossBackup>,
}

/// The backup of a lost volume. It stands apart from the current log chains, because the new volume counts its LSNs anew.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetainedPreLossBackup {
    /// The point in time to which the cluster was restored after its volume was lost.
    pub at: UnixMillis,
    /// The plan of the restore to the point in time that the cluster was recovered to.
    pub restore: ClusterRestore,
    /// The archive folders that hold the log of the cluster's lost volume.
    pub folders: BTreeSet<String>,
}

/// A stretch of a volume's log without a gap.
pub type VolumeLogChain = quorate_backup::LogChain<Lsn>;

/// Files of a volume's log that one archiver wrote.
pub type VolumeLogFileSeries = quorate_backup::ArchivedLogRun<Lsn>;

impl ClusterContinuousBackup {
    /// The archive folder of a cluster's automated backups.
    #[must_use]
    pub fn folder(resource_id: &str) -> String {
        format!("rds/cluster-backup/{resource_id}")
    }

    /// The log chain that is still being extended, if any.
    #[must_use]
    pub fn open_chain(&self) -> Option<&VolumeLogChain> {
        quorate_backup::open_chain(&self.chains)
    }
}

impl Record for ClusterContinuousBackup {
    const TABLE: &'static str = "rds/cluster-backup";
    const VERSION: u32 = 1;
}
