//! Runs this node's trial restores one at a time, to bound the disk space of their temporary files.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, HeavyWorkKind, StoredRecord, Txn, next_tick, retry};
use quorate_rds::clusters::model::ClusterContinuousBackup;
use quorate_rds::events::cluster_event;
use quorate_volume::protocol::VolumeId;

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::trial_restore::compare::{TrialRestoreAssignment, try_backup};
use crate::decide::trial_restore::{TrialRestoreOutcome, apply_outcome};

/// The polling interval for the catalog.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// Runs this node's trial restores, for ever. A trial that the controller has ended is stopped.
pub(in crate::agent) async fn run(host: Arc<AuroraAgentContext>) {
    loop {
        let Some(assignment) = assignments(&host).into_iter().min_by_key(|a| a.trial.began) else {
            next_tick(POLL_EVERY).await;
            continue;
        };
        let mut task = JoinSet::new();
        task.spawn(try_and_record(host.clone(), assignment.clone()));
        // Wait while the local catalog view still assigns this trial restore. The view shows the result a little later than it is
        // recorded.
        while assignments(&host).contains(&assignment) {
            tokio::time::sleep(POLL_EVERY).await;
        }
    }
}

fn assignments(host: &AuroraAgentContext) -> Vec<TrialRestoreAssignment> {
    let backups = host
        .base
        .catalog
        .view()
        .select(|backup: &ClusterContinuousBackup| backup.trials.running.is_some());
    let backups = backups.unwrap_or_else(|error| {
        tracing::warn!(%error, "trial restores cannot be listed");
        Vec::new()
    });
    let own = |backup: StoredRecord<ClusterContinuousBackup>| {
        let trials = backup.record.trials;
        Some(TrialRestoreAssignment {
            volume: VolumeId(backup.id),
            trial: trials.running.filter(|t| t.node == host.base.config.node)?,
            next_page: trials.next_page,
        })
    };
    backups.into_iter().filter_map(own).collect()
}

async fn try_and_record(host: Arc<AuroraAgentContext>, assignment: TrialRestoreAssignment) {
    let turn = host.base.turns.join(HeavyWorkKind::Trial);
    turn.granted().await;
    // Run the trial restore in a separate task, so that a panic is recorded as a result too.
    let mut task = JoinSet::new();
    task.spawn(try_backup(host.clone(), assignment.clone()));
    let outcome = task.join_next().await.expect("one task was spawned");
    let outcome = outcome.unwrap_or_else(|e| TrialRestoreOutcome::Abandoned(e.to_string()));
    tracing::info!(volume = %assignment.volume, ?outcome, "a trial restore has ended");
    while let Err(error) = retry(|| record(&host, &assignment, &outcome)).await {
        tracing::debug!(%error, "the result of a trial restore cannot be recorded yet");
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// Records a trial restore's result with its event, unless the trial or its cluster is gone.
async fn record(
    host: &AuroraAgentContext,
    assignment: &TrialRestoreAssignment,
    outcome: &TrialRestoreOutcome,
) -> Result<(), CatalogError> {
    let catalog = &host.base.catalog;
    let id = &assignment.volume.0;
    let cluster = host.read_cluster(id).await?;
    let Some((cluster, backup)) = cluster.zip(catalog.read::<ClusterContinuousBackup>(id).await?)
    else {
        return Ok(());
    };
    let now = UnixMillis::now();
    let Some(end) = apply_outcome(&backup.record, &assignment.trial, outcome, now) else {
        return Ok(());
    };
    let owner = &host.base.config.owner;
    let (event_id, event) = cluster_event(now, owner, &cluster.id, &end.message, end.category);
    let txn = Txn::new().replace(&backup, &end.backup);
    catalog.commit(txn.put(&event_id, &event)).await.map(drop)
}
