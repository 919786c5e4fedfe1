//! The loop that runs one task for each volume whose log this node must archive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Txn, key_of, next_tick};
use quorate_rds::clusters::model::{
    ClusterContinuousBackup, VolumeCopyAttempt, VolumeCopyAttemptId,
};
use quorate_rds::clusters::record_changes;

use crate::agent::backup::archiver::archive_log;
use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::volume_copy::VolumeCopyError;

/// The longest interval between polls of the catalog.
const POLL_EVERY: Duration = Duration::from_secs(1);
const ENDED: &str = "the archiver ended";

/// Runs the log archivers that the catalog assigns to this node, forever, and cancels superseded ones.
pub(in crate::agent) async fn run(host: Arc<AuroraAgentContext>) {
    let mut wakeup = host
        .base
        .catalog
        .view()
        .watch(&[key_of::<ClusterContinuousBackup>("")]);
    let mut running: BTreeMap<(String, u32), JoinSet<()>> = BTreeMap::new();
    loop {
        wakeup.mark_unchanged();
        let mut wanted = BTreeSet::new();
        match host
            .base
            .catalog
            .view()
            .visit(|id, _, backup| wanted.extend(own(&host, id, backup)))
        {
            Ok(()) => {
                running.retain(|key, _| wanted.contains(key));
                for key in wanted {
                    let (resource_id, number) = key.clone();
                    let host = host.clone();
                    match running.get_mut(&key) {
                        Some(task) => {
                            // The archiving task has ended without recording that in the catalog, as after a panic.
                            if task.try_join_next().is_some() {
                                task.spawn(end(host, resource_id, number, ENDED));
                            }
                        }
                        None => {
                            let mut task = JoinSet::new();
                            task.spawn(attempt(host, resource_id, number));
                            running.insert(key, task);
                        }
                    }
                }
            }
            Err(e) => tracing::warn!(error = %e, "the logs to archive cannot be listed"),
        }
        tokio::select! {
            _ = wakeup.changed() => {}
            () = next_tick(POLL_EVERY) => {}
        }
    }
}

fn own(
    host: &AuroraAgentContext,
    id: &str,
    backup: &ClusterContinuousBackup,
) -> Option<(String, u32)> {
    let attempt = backup.archiver.as_ref()?;
    let is_own = attempt.is_open() && attempt.node == host.base.config.node;
    is_own.then(|| (id.to_owned(), attempt.number))
}

async fn attempt(host: Arc<AuroraAgentContext>, resource_id: String, number: u32) {
    let run = VolumeCopyAttemptId {
        number,
        run: host.run,
    };
    let take_on = |attempt: &VolumeCopyAttempt| {
        let next = attempt.claimed_by(run.run, UnixMillis::now());
        (attempt.number == number && next != *attempt).then_some(next)
    };
    let taken_on = host.change_archiver(&resource_id, take_on).await;
    if !taken_on.is_some_and(|attempt| attempt.is_of(run)) {
        return;
    }
    let error = match archive_log(&host, &resource_id, run).await {
        Err(error) => error,
        Ok(never) => match never {},
    };
    if matches!(error, VolumeCopyError::Overruled) {
        tracing::info!(volume = %resource_id, number, "another archiver has taken over the log");
    } else {
        tracing::warn!(volume = %resource_id, number, %error, "the log cannot be archived here");
    }
    // Mark the archiving attempt as ended even if it seems superseded: a transaction whose reply was lost looks the same.
    end(host, resource_id, number, &error.to_string()).await;
}

/// Marks this agent's archiving attempt as failed, unless it was superseded.
async fn end(host: Arc<AuroraAgentContext>, resource_id: String, number: u32, why: &str) {
    let run = VolumeCopyAttemptId {
        number,
        run: host.run,
    };
    let failed = |attempt: &VolumeCopyAttempt| {
        record_changes::attempt_failed(attempt, run, why, UnixMillis::now())
    };
    host.change_archiver(&resource_id, failed).await;
}

impl AuroraAgentContext {
    /// Applies `change` to this node's attempt to archive a volume's log, retrying without limit. Returns the resulting attempt.
    async fn change_archiver(
        &self,
        resource_id: &str,
        change: impl Fn(&VolumeCopyAttempt) -> Option<VolumeCopyAttempt>,
    ) -> Option<VolumeCopyAttempt> {
        loop {
            let node = &self.base.config.node;
            let changed = self
                .change_backup(resource_id, |backup| {
                    record_changes::archiver_attempt(backup, node, &change)
                })
                .await;
            match changed {
                Ok(backup) => return backup?.archiver,
                Err(e) => {
                    tracing::debug!(error = %e, "the archiver's attempt cannot be updated yet")
                }
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Applies `change` to a backup's record. Returns the resulting record, if it exists.
    pub(super) async fn change_backup(
        &self,
        resource_id: &str,
        change: impl Fn(&ClusterContinuousBackup) -> Option<ClusterContinuousBackup>,
    ) -> Result<Option<ClusterContinuousBackup>, CatalogError> {
        loop {
            let stored = self
                .base
                .catalog
                .read::<ClusterContinuousBackup>(resource_id)
                .await?;
            let Some(stored) = stored else {
                return Ok(None);
            };
            let Some(next) = change(&stored.record) else {
                return Ok(Some(stored.record));
            };
            let txn = Txn::new().replace(&stored, &next);
            match self.base.catalog.commit(txn).await {
                // The controller changed the backup's record concurrently, so reread it and retry.
                Err(CatalogError::Conflict { .. }) => {}
                other => return other.map(|_| Some(next)),
            }
        }
    }
}
