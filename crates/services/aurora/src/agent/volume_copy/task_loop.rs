//! The loop that runs a task for each snapshot or restore attempt that is assigned to this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, StoredRecord, next_tick};
use quorate_rds::clusters::model::{
    Cluster, ClusterSnapshot, VolumeCopyAttempt, VolumeCopyAttemptId,
};
use quorate_rds::model::{DesiredInstanceState, SnapshotStatus};

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::volume_copy::error::VolumeCopyError;
use crate::agent::volume_copy::progress::VolumeCopyPurpose;

/// The longest interval between polls of the catalog.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// The catalog record that an Aurora snapshot or restore works from: the snapshot to take, or the cluster to restore.
#[derive(Debug, Clone)]
enum SnapshotOrRestoreRecord {
    Snapshot(Box<StoredRecord<ClusterSnapshot>>),
    Restore(Box<StoredRecord<Cluster>>),
}

/// Runs the snapshots and restores that the catalog assigns to this node, forever, and cancels superseded attempts.
pub(in crate::agent) async fn run(host: Arc<AuroraAgentContext>) {
    clear(&host);
    let mut wakeup = host.base.catalog.view().watch(&[String::from("rds/")]);
    let mut running: BTreeMap<(VolumeCopyPurpose, u32), JoinSet<()>> = BTreeMap::new();
    loop {
        wakeup.mark_unchanged();
        match wanted(&host) {
            Ok(wanted) => {
                running.retain(|key, _| wanted.contains_key(key));
                for (key, work) in wanted {
                    let (subject, number) = key.clone();
                    let host = host.clone();
                    running.entry(key).or_insert_with(|| {
                        let mut task = JoinSet::new();
                        task.spawn(attempt(host, subject, number, work));
                        task
                    });
                }
            }
            Err(e) => tracing::warn!(error = %e, "the volumes to copy cannot be listed"),
        }
        tokio::select! {
            _ = wakeup.changed() => {}
            () = next_tick(POLL_EVERY) => {}
        }
    }
}

/// Creates an empty folder for temporary transfer files, discarding those from before the agent restarted.
fn clear(host: &AuroraAgentContext) {
    let folder = &host.config.transfers;
    let cleared = match std::fs::remove_dir_all(folder) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(e),
        _ => std::fs::create_dir_all(folder),
    };
    if let Err(e) = cleared {
        tracing::error!(folder = %folder.display(), error = %e, "temporary files for the archive cannot be stored");
    }
}

/// The snapshot and restore attempts that the catalog assigns to this node.
fn wanted(
    host: &AuroraAgentContext,
) -> Result<BTreeMap<(VolumeCopyPurpose, u32), SnapshotOrRestoreRecord>, CatalogError> {
    let view = host.base.catalog.view();
    let own = |attempt: Option<&VolumeCopyAttempt>| {
        let own = |a: &&VolumeCopyAttempt| a.is_open() && a.node == host.base.config.node;
        attempt.filter(own).map(|attempt| attempt.number)
    };
    let mut wanted = BTreeMap::new();
    for stored in
        view.select(|snapshot: &ClusterSnapshot| snapshot.status == SnapshotStatus::Creating)?
    {
        if let Some(number) = own(stored.record.attempt.as_ref()) {
            let resource_id = stored.record.resource_id.clone();
            let subject = VolumeCopyPurpose::Snapshot(stored.id.clone(), resource_id);
            wanted.insert(
                (subject, number),
                SnapshotOrRestoreRecord::Snapshot(Box::new(stored)),
            );
        }
    }
    for stored in view.select(|cluster: &Cluster| cluster.restore.is_some())? {
        let is_open = stored.record.desired == DesiredInstanceState::Running;
        let restore = stored.record.restore.as_ref().filter(|_| is_open);
        if let Some(number) = own(restore.and_then(|r| r.attempt.as_ref())) {
            let subject = VolumeCopyPurpose::Restore(stored.record.resource_id.clone());
            wanted.insert(
                (subject, number),
                SnapshotOrRestoreRecord::Restore(Box::new(stored)),
            );
        }
    }
    Ok(wanted)
}

async fn attempt(
    host: Arc<AuroraAgentContext>,
    subject: VolumeCopyPurpose,
    number: u32,
    work: SnapshotOrRestoreRecord,
) {
    let run = VolumeCopyAttemptId {
        number,
        run: host.run,
    };
    // Only automated snapshots wait in the heavy-work queue. A user's snapshot or restore must reflect the time of its request.
    let is_routine =
        matches!(&work, SnapshotOrRestoreRecord::Snapshot(snapshot) if snapshot.record.automated);
    let turn = is_routine.then(|| {
        host.base
            .turns
            .join(quorate_control::HeavyWorkKind::Snapshot)
    });
    if let Some(turn) = &turn {
        turn.granted().await;
    }
    let taken_on = loop {
        match host.claim_attempt(&subject, run).await {
            Ok(taken_on) => break taken_on,
            Err(e) => tracing::debug!(error = %e, "an attempt cannot be claimed yet"),
        }
        tokio::time::sleep(POLL_EVERY).await;
    };
    let Some(attempt) = taken_on else {
        return;
    };
    match host.copy(&subject, &work, &attempt, run).await {
        Ok(()) => tracing::info!(?subject, number, "a volume's pages are copied"),
        Err(VolumeCopyError::Overruled) => {
            tracing::info!(
                ?subject,
                number,
                "another attempt has taken over the copy of a volume"
            );
        }
        Err(e) => {
            tracing::warn!(?subject, number, error = %e, "a volume's pages could not be copied");
            host.report_failure(&subject, run, &e).await;
        }
    }
}

impl AuroraAgentContext {
    /// Claims a snapshot or restore attempt in the catalog. None if it has ended, or another agent process claimed it.
    async fn claim_attempt(
        &self,
        subject: &VolumeCopyPurpose,
        run: VolumeCopyAttemptId,
    ) -> Result<Option<VolumeCopyAttempt>, CatalogError> {
        let change = |attempt: &VolumeCopyAttempt| {
            let next = attempt.claimed_by(run.run, UnixMillis::now());
            (attempt.number == run.number && next != *attempt).then_some(next)
        };
        let attempt = self.change_attempt(subject, change).await?;
        Ok(attempt.filter(|attempt| attempt.is_of(run)))
    }

    async fn copy(
        self: &Arc<Self>,
        subject: &VolumeCopyPurpose,
        work: &SnapshotOrRestoreRecord,
        attempt: &VolumeCopyAttempt,
        run: VolumeCopyAttemptId,
    ) -> Result<(), VolumeCopyError> {
        match work {
            SnapshotOrRestoreRecord::Snapshot(snapshot) => {
                self.take_snapshot(subject, &snapshot.id, &snapshot.record, attempt, run)
                    .await
            }
            SnapshotOrRestoreRecord::Restore(cluster) => {
                let restore = cluster.record.restore.as_ref();
                let restore = restore.ok_or(VolumeCopyError::Overruled)?;
                self.fill_volume(subject, restore, attempt, run).await
            }
        }
    }

    /// Records a snapshot's or restore's failure, retrying without limit: no other node can know that this attempt has stopped.
    async fn report_failure(
        &self,
        subject: &VolumeCopyPurpose,
        run: VolumeCopyAttemptId,
        why: &VolumeCopyError,
    ) {
        while let Err(e) = self.note_failure(subject, run, why).await {
            tracing::debug!(error = %e, "a failure cannot be recorded yet");
            tokio::time::sleep(POLL_EVERY).await;
        }
    }
}
