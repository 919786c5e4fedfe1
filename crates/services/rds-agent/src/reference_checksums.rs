//! Computes the checksums that a trial restore is compared with, on the local primary.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

use quorate_archive::{Archive, ArchiveError};
use quorate_base::{Epoch, UnixMillis};
use quorate_control::{CatalogError, Txn, retry};
use quorate_engines::{EngineError, RestoreCheckChecksums, TableChecksumCursor};
use quorate_rds::model::{
    InstanceContinuousBackup, ReferenceChecksumOutcome, ReferenceChecksums,
    TrialRestoreChecksumRequest, resource_id,
};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::engine_traits::ServerHandle;
use crate::member_state::LocalMember;

/// A running request for checksums. Dropping it cancels the work.
pub(crate) struct ReferenceChecksumTask {
    asked_at: UnixMillis,
    task: JoinHandle<()>,
}

impl Drop for ReferenceChecksumTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ReferenceChecksumError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("the checksums have an unknown form: {0}")]
    Form(#[from] serde_json::Error),
    #[error("a read replica takes none")]
    Replica,
}

impl LocalMember {
    /// Starts computing table checksums on the primary, if the catalog requests them for a trial restore.
    pub(crate) fn reconcile_checksums(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<(), CatalogError> {
        let backup = self
            .backup()?
            .map(|backup| backup.record)
            .unwrap_or_default();
        let order = backup.checksums.filter(|order| order.outcome.is_none());
        let Some(engine) = self.engine.as_mut() else {
            return Ok(());
        };
        let (Some(order), Some(archive)) = (order, self.host.archive.clone()) else {
            engine.summing = None;
            return Ok(());
        };
        let asked_at = order.asked_at;
        if engine
            .summing
            .as_ref()
            .is_some_and(|own| own.asked_at == asked_at)
        {
            return Ok(());
        }
        let host = self.host.clone();
        let id = self.resource_id.clone();
        let server = engine.server.clone();
        let epoch = assignment.instance().topology.epoch;
        let is_replica = assignment.instance().source.is_some();
        let task = tokio::spawn(async move {
            let taken = match is_replica {
                true => Err(ReferenceChecksumError::Replica),
                false => take(&server, &archive, (&id, epoch), &order, backup.rotation).await,
            };
            let outcome = match taken {
                Ok(taken) => ReferenceChecksumOutcome::Taken(taken),
                Err(error) => ReferenceChecksumOutcome::Failed(error.to_string()),
            };
            if let Err(error) = note(&host, &id, &order, outcome).await {
                tracing::warn!(resource = %id, %error, "the checksums for a trial restore were not recorded");
            }
        });
        engine.summing = Some(ReferenceChecksumTask { asked_at, task });
        Ok(())
    }
}

async fn take(
    server: &ServerHandle,
    archive: &Archive,
    (id, epoch): (&str, Epoch),
    order: &TrialRestoreChecksumRequest,
    from: Option<TableChecksumCursor>,
) -> Result<ReferenceChecksums, ReferenceChecksumError> {
    let began = UnixMillis::now();
    let deadline = Instant::now() + Duration::from_millis(order.within_ms);
    let sums = server.checksums(from, deadline).await?;
    let ended = UnixMillis::now();
    let object = format!("{}/{}.json", order.folder(id), resource_id("checksums"));
    let bytes = serde_json::to_vec(&sums)?;
    archive.store_bytes(&object.parse()?, bytes.into()).await?;
    Ok(ReferenceChecksums {
        object,
        epoch,
        began,
        ended,
        next: sums.next,
    })
}

/// Fetches a trial restore's reference checksums from the archive.
pub(crate) async fn fetch(
    archive: &Archive,
    object: &str,
) -> Result<RestoreCheckChecksums, ReferenceChecksumError> {
    let bytes = archive.fetch_bytes(&object.parse()?).await?;
    Ok(serde_json::from_slice(&bytes)?)
}

/// Records the result of a request for checksums, unless the request has been superseded.
async fn note(
    host: &Arc<NodeAgentContext>,
    id: &str,
    order: &TrialRestoreChecksumRequest,
    outcome: ReferenceChecksumOutcome,
) -> Result<(), CatalogError> {
    retry(|| async {
        let stored = host.catalog.read::<InstanceContinuousBackup>(id).await?;
        let Some(stored) = stored.filter(|stored| stored.record.checksums.as_ref() == Some(order))
        else {
            return Ok(());
        };
        let mut record = stored.record.clone();
        record.checksums = Some(TrialRestoreChecksumRequest {
            outcome: Some(outcome.clone()),
            ..order.clone()
        });
        host.catalog
            .commit(Txn::new().replace(&stored, &record))
            .await
            .map(drop)
    })
    .await
}
