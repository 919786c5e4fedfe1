//! The health of each resource's automated backups: the figures behind `quorate backups`.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, StoredRecord, View};
use quorate_dynamodb::model::{BackupState, TableBackupKind, TableBackupRecord};
use quorate_rds::clusters::backup_roles as cluster_backup;
use quorate_rds::clusters::model::{Cluster, ClusterContinuousBackup, ClusterSnapshot};
use quorate_rds::decide::backup::{automated_of, restorable_to};
use quorate_rds::model::{Instance, InstanceContinuousBackup, Snapshot, cluster_named};

use crate::metrics::database_availability::is_at_rest;

/// The backups of one resource.
#[derive(Default)]
pub(super) struct BackupHealth {
    /// The latest restorable time, or the resource's creation before there is one.
    pub(super) latest: Option<UnixMillis>,
    /// Whether the last trial restore failed, or a table's backup is stuck; none where neither is known.
    pub(super) is_failing: Option<bool>,
}

/// Backup health by resource kind and id.
pub(super) type BackupHealthMap = BTreeMap<(&'static str, String), BackupHealth>;

pub(super) fn backups(view: &View, now: UnixMillis) -> Result<BackupHealthMap, CatalogError> {
    let mut all = BackupHealthMap::new();
    of_instances(view, now, &mut all)?;
    of_clusters(view, now, &mut all)?;
    for StoredRecord { record, .. } in view.list::<TableBackupRecord>()? {
        let goes_on = record.state == BackupState::Open
            && matches!(record.kind, TableBackupKind::Continuous(_));
        if goes_on || record.trouble.is_some() {
            let health = all.entry(("table", record.table_name.clone())).or_default();
            health.latest = health.latest.or(goes_on.then(|| record.window(now).1));
            health.is_failing = health.is_failing.max(Some(record.trouble.is_some()));
        }
    }
    Ok(all)
}

fn of_instances(
    view: &View,
    now: UnixMillis,
    all: &mut BackupHealthMap,
) -> Result<(), CatalogError> {
    let snapshots = view.list::<Snapshot>()?;
    for StoredRecord { id, record, .. } in view.list::<Instance>()? {
        let days = record.settings.backup_retention_days;
        if days == 0 || record.source.is_some() || is_at_rest(record.status.as_str()) {
            continue;
        }
        let log = view.read::<InstanceContinuousBackup>(&record.resource_id)?;
        let log = log.map(|log| log.record).unwrap_or_default();
        let own = automated_of(&snapshots, &record.resource_id);
        let last = restorable_to(&log, &own, days, now).pop();
        let key = match cluster_named(&id) {
            Some(cluster) => ("db-cluster", cluster.to_owned()),
            None => ("db-instance", id),
        };
        let health = BackupHealth {
            latest: Some(last.map_or(record.created_at, |stretch| stretch.latest)),
            is_failing: Some(log.trial.is_some_and(|trial| trial.failure.is_some())),
        };
        all.insert(key, health);
    }
    Ok(())
}

fn of_clusters(
    view: &View,
    now: UnixMillis,
    all: &mut BackupHealthMap,
) -> Result<(), CatalogError> {
    let snapshots = view.list::<ClusterSnapshot>()?;
    for StoredRecord { id, record, .. } in view.list::<Cluster>()? {
        // Report no backup health for an Aurora cluster without a running writer. Its data does not change, and no log is archived.
        if record.writer.is_none() || is_at_rest(&record.status.to_string()) {
            continue;
        }
        let log = view.read::<ClusterContinuousBackup>(&record.resource_id)?;
        let log = log.map(|log| log.record);
        let last = cluster_backup::restorable_to(&record, log.as_ref(), &snapshots, now).pop();
        let health = BackupHealth {
            latest: Some(last.map_or(record.created_at, |stretch| stretch.latest)),
            is_failing: Some(log.is_some_and(|log| log.trials.failure.is_some())),
        };
        all.insert(("db-cluster", id), health);
    }
    Ok(())
}
