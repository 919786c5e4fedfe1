//! Each database's PITR window, and its last trial restore.

use serde::Serialize;

use quorate_backup::RestorableRange;
use quorate_base::{RegionName, UnixMillis};
use quorate_control::{Catalog, StoredRecord};
use quorate_dynamodb::model::{
    BackupState, FailedRestore, NewTableDataSource, TableBackupKind, TableBackupRecord, TableRecord,
};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::clusters::backup_roles as cluster_backup;
use quorate_rds::clusters::model::{Cluster, ClusterContinuousBackup, ClusterSnapshot};
use quorate_rds::decide::backup::{automated_of, restorable_to};
use quorate_rds::model::{Instance, InstanceContinuousBackup, Snapshot, reported_name};

#[derive(Serialize)]
pub(crate) struct RestorabilityStatusRow {
    region: RegionName,
    pub(crate) id: String,
    pub(crate) engine: String,
    /// The earliest restorable time.
    pub(crate) earliest: Option<UnixMillis>,
    /// The latest time to which the database can be restored.
    pub(crate) latest: Option<UnixMillis>,
    /// The start and end of each restorable range between gaps.
    stretches: Vec<(UnixMillis, UnixMillis)>,
    /// When a trial restore last succeeded.
    pub(crate) proved_at: Option<UnixMillis>,
    /// How long the last successful trial restore took.
    pub(crate) proved_in_ms: Option<u64>,
    /// Why the last trial restore failed, or the last step of a table's backup.
    pub(crate) failure: Option<String>,
}

impl RestorabilityStatusRow {
    fn new(
        region: &RegionName,
        id: String,
        engine: String,
        stretches: &[RestorableRange],
    ) -> RestorabilityStatusRow {
        RestorabilityStatusRow {
            region: region.clone(),
            id,
            engine,
            earliest: stretches.first().map(|stretch| stretch.earliest),
            latest: stretches.last().map(|stretch| stretch.latest),
            stretches: stretches
                .iter()
                .map(|it| (it.earliest, it.latest))
                .collect(),
            proved_at: None,
            proved_in_ms: None,
            failure: None,
        }
    }
}

/// Lists DynamoDB's continuous backups, and those of its on-demand backups and restores that are failing.
async fn of_tables(
    region: &RegionName,
    catalog: &Catalog,
) -> anyhow::Result<Vec<RestorabilityStatusRow>> {
    let row = |id, failure| RestorabilityStatusRow {
        failure,
        ..RestorabilityStatusRow::new(region, id, String::from("dynamodb"), &[])
    };
    let mut rows = Vec::new();
    for StoredRecord { record, .. } in catalog.list::<TableBackupRecord>().await? {
        let goes_on = record.state == BackupState::Open
            && matches!(record.kind, TableBackupKind::Continuous(_));
        let (earliest, latest) = goes_on.then(|| record.window(UnixMillis::now())).unzip();
        if goes_on || record.trouble.is_some() {
            rows.push(RestorabilityStatusRow {
                earliest,
                latest,
                stretches: Vec::from_iter(earliest.zip(latest)),
                ..row(record.table_name, record.trouble)
            });
        }
    }
    for StoredRecord { id, record, .. } in catalog.list::<TableRecord>().await? {
        if let Some(NewTableDataSource::Restore {
            trouble: Some(why), ..
        }) = record.filling
        {
            rows.push(row(id, Some(format!("the restore is not finished: {why}"))));
        }
    }
    for StoredRecord { id, record, .. } in catalog.list::<FailedRestore>().await? {
        rows.push(row(
            id,
            Some(format!("the restore has failed: {}", record.why)),
        ));
    }
    Ok(rows)
}

/// The automated backups of instances, clusters and tables.
pub(crate) async fn rows(
    region: &GatewayInternalRpcClients,
) -> anyhow::Result<Vec<RestorabilityStatusRow>> {
    let now = UnixMillis::now();
    let mut rows = Vec::new();
    let catalog = region.remote.catalog();
    let snapshots: Vec<StoredRecord<Snapshot>> = catalog.list().await?;
    for StoredRecord { id, record, .. } in catalog.list::<Instance>().await? {
        let log = catalog
            .view()
            .read::<InstanceContinuousBackup>(&record.resource_id)?;
        let log = log.map(|log| log.record).unwrap_or_default();
        let own = automated_of(&snapshots, &record.resource_id);
        let days = record.settings.backup_retention_days;
        let stretches = restorable_to(&log, &own, days, now);
        rows.push(RestorabilityStatusRow {
            proved_at: log.proved.map(|proved| proved.at),
            proved_in_ms: log.proved.map(|proved| proved.took_ms),
            failure: log.trial.and_then(|trial| trial.failure),
            ..RestorabilityStatusRow::new(
                region.name(),
                reported_name(&id).to_owned(),
                record.settings.engine,
                &stretches,
            )
        });
    }
    let snapshots: Vec<StoredRecord<ClusterSnapshot>> = catalog.list().await?;
    for StoredRecord { id, record, .. } in catalog.list::<Cluster>().await? {
        let log = catalog
            .view()
            .read::<ClusterContinuousBackup>(&record.resource_id)?;
        let log = log.map(|log| log.record);
        let stretches = cluster_backup::restorable_to(&record, log.as_ref(), &snapshots, now);
        let trials = log.map(|log| log.trials).unwrap_or_default();
        rows.push(RestorabilityStatusRow {
            proved_at: trials.passed.map(|passed| passed.at),
            proved_in_ms: trials.passed.map(|passed| passed.took_ms),
            failure: trials.failure,
            ..RestorabilityStatusRow::new(region.name(), id, record.settings.engine, &stretches)
        });
    }
    rows.extend(of_tables(region.name(), &catalog).await?);
    Ok(rows)
}
