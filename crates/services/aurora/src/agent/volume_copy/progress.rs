//! Records the progress and failure of an attempt at a snapshot or restore in the catalog.

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{
    Cluster, ClusterSnapshot, VolumeCopyAttempt, VolumeCopyAttemptId,
};
use quorate_rds::clusters::record_changes;

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::volume_copy::catalog_retry::retry_without_quorum;
use crate::agent::volume_copy::error::VolumeCopyError;

/// The snapshot or restore for which a volume's pages are being copied.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum VolumeCopyPurpose {
    /// A DB cluster snapshot that is being taken, by its identifier and its resource id.
    Snapshot(String, String),
    /// A cluster that is restored, by its resource id.
    Restore(String),
}

impl AuroraAgentContext {
    /// Applies `change` to the current attempt at a snapshot or restore. Returns the resulting attempt, if this node still owns
    /// it.
    pub(super) async fn change_attempt(
        &self,
        subject: &VolumeCopyPurpose,
        change: impl Fn(&VolumeCopyAttempt) -> Option<VolumeCopyAttempt>,
    ) -> Result<Option<VolumeCopyAttempt>, CatalogError> {
        retry(|| async {
            let node = &self.base.config.node;
            let (attempt, txn) = match subject {
                VolumeCopyPurpose::Snapshot(id, resource_id) => {
                    let Some(stored) = self.read_snapshot(id, resource_id).await? else {
                        return Ok(None);
                    };
                    let next = record_changes::snapshot_attempt(&stored.record, node, &change);
                    let txn = next.as_ref().map(|next| Txn::new().replace(&stored, next));
                    (next.unwrap_or(stored.record).attempt, txn)
                }
                VolumeCopyPurpose::Restore(resource_id) => {
                    let Some(stored) = self.read_cluster(resource_id).await? else {
                        return Ok(None);
                    };
                    let next = record_changes::restore_attempt(&stored.record, node, &change);
                    let txn = next
                        .as_ref()
                        .map(|next| record_changes::change(&stored, next));
                    let restore = next.unwrap_or(stored.record).restore;
                    (restore.and_then(|restore| restore.attempt), txn)
                }
            };
            let Some(txn) = txn else {
                return Ok(attempt);
            };
            self.base.catalog.commit(txn).await.map(|_| attempt)
        })
        .await
    }

    /// Reads a DB cluster snapshot's record. None if it is gone, or if its identifier belongs to a snapshot with another resource
    /// id.
    pub(super) async fn read_snapshot(
        &self,
        id: &str,
        resource_id: &str,
    ) -> Result<Option<StoredRecord<ClusterSnapshot>>, CatalogError> {
        let stored = self.base.catalog.read::<ClusterSnapshot>(id).await?;
        Ok(stored.filter(|stored| stored.record.resource_id == resource_id))
    }

    /// The cluster with this resource id.
    pub(in crate::agent) async fn read_cluster(
        &self,
        resource_id: &str,
    ) -> Result<Option<StoredRecord<Cluster>>, CatalogError> {
        let clusters = self.base.catalog.list::<Cluster>().await?;
        let mut clusters = clusters.into_iter();
        Ok(clusters.find(|stored| stored.record.resource_id == resource_id))
    }

    /// Records the progress of copying a volume for a snapshot or restore. Fails once another attempt has superseded this one.
    pub(super) async fn note_progress(
        &self,
        subject: &VolumeCopyPurpose,
        run: VolumeCopyAttemptId,
        done: u64,
        total: u64,
    ) -> Result<(), VolumeCopyError> {
        let percent = (done.saturating_mul(100)).checked_div(total).unwrap_or(100);
        let percent = u8::try_from(percent.min(99)).unwrap_or(99);
        let change =
            |attempt: &VolumeCopyAttempt| record_changes::attempt_progress(attempt, run, percent);
        let attempt =
            retry_without_quorum(async || Ok(self.change_attempt(subject, change).await?)).await?;
        match attempt.filter(|attempt| attempt.is_of(run)) {
            Some(_) => Ok(()),
            None => Err(VolumeCopyError::Overruled),
        }
    }

    /// Records in the catalog that this attempt at a snapshot or restore has failed.
    pub(super) async fn note_failure(
        &self,
        subject: &VolumeCopyPurpose,
        run: VolumeCopyAttemptId,
        why: &VolumeCopyError,
    ) -> Result<(), CatalogError> {
        let why = why.to_string();
        let change = |attempt: &VolumeCopyAttempt| {
            record_changes::attempt_failed(attempt, run, &why, UnixMillis::now())
        };
        self.change_attempt(subject, change).await.map(|_| ())
    }
}
