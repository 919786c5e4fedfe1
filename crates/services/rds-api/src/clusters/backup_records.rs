//! The catalog's records of clusters' automated backups, for descriptions and restores.

use quorate_backup::{
    BaseBackup, RestorableRange, RestorePlan, UnrestorableReason, decide_restore,
};
use quorate_base::UnixMillis;
use quorate_control::StoredRecord;
use quorate_rds::clusters::backup_roles::{bases_of, chains_at, restorable_to};
use quorate_rds::clusters::model::{
    Cluster, ClusterContinuousBackup, ClusterRestoreSource, ClusterSnapshot,
};
use quorate_volume::protocol::Lsn;

use crate::{RequestContext, Result, restore_time};

/// The catalog records of all Aurora clusters' continuous backups and snapshots, as one request read them.
pub(super) struct ClusterBackupRecords {
    backups: Vec<StoredRecord<ClusterContinuousBackup>>,
    snapshots: Vec<StoredRecord<ClusterSnapshot>>,
}

impl ClusterBackupRecords {
    pub(super) async fn read(context: &RequestContext<'_>) -> Result<ClusterBackupRecords> {
        Ok(ClusterBackupRecords {
            backups: context.list().await?,
            snapshots: context.list().await?,
        })
    }

    pub(super) fn of(&self, cluster: &Cluster) -> Option<&StoredRecord<ClusterContinuousBackup>> {
        let mut backups = self.backups.iter();
        backups.find(|backup| backup.id == cluster.resource_id)
    }

    fn bases(&self, cluster: &Cluster) -> Vec<BaseBackup<Lsn>> {
        let snapshots = self.snapshots.iter();
        let snapshots = snapshots.map(|snapshot| (snapshot.id.as_str(), &snapshot.record));
        bases_of(snapshots, &cluster.resource_id)
    }

    /// The PITR windows to which a cluster can be restored, oldest first.
    pub(super) fn restorable(&self, cluster: &Cluster, now: UnixMillis) -> Vec<RestorableRange> {
        let backup = self.of(cluster).map(|backup| &backup.record);
        restorable_to(cluster, backup, &self.snapshots, now)
    }

    /// The source of a cluster's restore to a point in time, and the snapshot that is its base.
    pub(super) fn source(
        &self,
        cluster: &StoredRecord<Cluster>,
        to: UnixMillis,
    ) -> Result<(ClusterRestoreSource, &StoredRecord<ClusterSnapshot>)> {
        let record = &cluster.record;
        let plan = match self.of(record) {
            None => Err(UnrestorableReason::Nothing),
            Some(backup) => {
                let bases = self.bases(record);
                let days = record.settings.backup_retention_days;
                let now = UnixMillis::now();
                decide_restore(
                    &chains_at(record, &backup.record, now),
                    &bases,
                    days,
                    to,
                    now,
                )
            }
        };
        let RestorePlan { base, runs, groups } =
            plan.map_err(|why| restore_time::refused(&format!("DB cluster {}", cluster.id), why))?;
        let mut snapshots = self.snapshots.iter();
        let snapshot = snapshots.find(|snapshot| snapshot.id == base);
        let snapshot = snapshot.expect("bases are made of these snapshots");
        let image = snapshot.record.image.clone();
        let source = ClusterRestoreSource::Time {
            id: cluster.id.clone(),
            resource_id: record.resource_id.clone(),
            to,
            base,
            image: image.expect("a base has an image"),
            runs,
            groups,
        };
        Ok((source, snapshot))
    }
}
