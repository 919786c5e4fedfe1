//! Records the progress and failure of an attempt at a snapshot or restore in the catalog.

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Stored, Txn, retry};
use quorate_rds::clusters::model::{Attempt, Cluster, ClusterSnapshot, RunOf};
use quorate_rds::clusters::records;

use crate::agent::host::AuroraHost;
use crate::agent::transfer::error::TransferError;
use crate::agent::transfer::patience::patiently;

/// The snapshot or restore for which a volume's pages are being copied.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// A DB cluster snapshot that is being taken, by its identifier and its resource id.
    Snapshot(String, String),
    /// A cluster that is restored, by its resource id.
    Restore(String),
}

impl AuroraHost {
    /// Applies `change` to the current attempt at a snapshot or restore. Returns the resulting attempt, if this node still owns
    /// it.
    pub(super) async fn change_attempt(
        &self,
        subject: &Subject,
        change: impl Fn(&Attempt) -> Option<Attempt>,
    ) -> Result<Option<Attempt>, CatalogError> {
        retry(|| async {
            let node = &self.base.config.node;
            let (attempt, txn) = match subject {
                Subject::Snapshot(id, resource_id) => {
                    let Some(stored) = self.read_snapshot(id, resource_id).await? else {
                        return Ok(None);
                    };
                    let next = records::snapshot_attempt(&stored.record, node, &change);
                    let txn = next.as_ref().map(|next| Txn::new().replace(&stored, next));
                    (next.unwrap_or(stored.record).attempt, txn)
                }
                Subject::Restore(resource_id) => {
                    let Some(stored) = self.read_cluster(resource_id).await? else {
                        return Ok(None);
                    };
                    let next = records::restore_attempt(&stored.record, node, &change);
                    let txn = next.as_ref().map(|next| records::change(&stored, next));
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
    ) -> Result<Option<Stored<ClusterSnapshot>>, CatalogError> {
        let stored = self.base.catalog.read::<ClusterSnapshot>(id).await?;
        Ok(stored.filter(|stored| stored.record.resource_id == resource_id))
    }

    /// The cluster with this resource id.
    pub(in crate::agent) async fn read_cluster(
        &self,
        resource_id: &str,
    ) -> Result<Option<Stored<Cluster>>, CatalogError> {
        let clusters = self.base.catalog.list::<Cluster>().await?;
        let mut clusters = clusters.into_iter();
        Ok(clusters.find(|stored| stored.record.resource_id == resource_id))
    }

    /// Records the progress of copying a volume for a snapshot or restore. Fails once another attempt has superseded this one.
    pub(super) async fn note_progress(
        &self,
        subject: &Subject,
        run: RunOf,
        done: u64,
        total: u64,
    ) -> Result<(), TransferError> {
        let percent = (done.saturating_mul(100)).checked_div(total).unwrap_or(100);
        let percent = u8::try_from(percent.min(99)).unwrap_or(99);
        let change = |attempt: &Attempt| records::attempt_progress(attempt, run, percent);
        let attempt = patiently(async || Ok(self.change_attempt(subject, change).await?)).await?;
        match attempt.filter(|attempt| attempt.is_of(run)) {
            Some(_) => Ok(()),
            None => Err(TransferError::Overruled),
        }
    }

    /// Records in the catalog that this attempt at a snapshot or restore has failed.
    pub(super) async fn note_failure(
        &self,
        subject: &Subject,
        run: RunOf,
        why: &TransferError,
    ) -> Result<(), CatalogError> {
        let why = why.to_string();
        let change =
            |attempt: &Attempt| records::attempt_failed(attempt, run, &why, UnixMillis::now());
        self.change_attempt(subject, change).await.map(|_| ())
    }
}
