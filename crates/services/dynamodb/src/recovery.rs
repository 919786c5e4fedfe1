//! Disaster recovery of DynamoDB tables.

use std::collections::BTreeSet;

use quorate_base::{NodeId, UnixMillis, ZoneName};
use quorate_control::{
    BackupDamage, CatalogError, CatalogRewriteDraft, DamagedBackupRemedy, ObjectsNeededForRestore,
    Record, RecoveryHooks, ResourceRecoveryPlan, ResourceRestoreStage, RestorableBackupSummary,
    StoredRecord, key_of,
};

use crate::model::{
    BackupRestorePoint, BackupState, DataFolderId, DynamoDbNodeRecord, FailedRestore, IndexStatus,
    NewTableDataSource, PartitionRecord, PartitionState, PostDisasterTableSettings,
    TableBackupKind, TableBackupRecord, TableChangeConsumers, TableRecord, TableStatus,
};
use crate::transaction_ledger;

/// The disaster recovery hook of DynamoDB's tables.
pub struct TableDisasterRecovery;

impl RecoveryHooks for TableDisasterRecovery {
    fn kind(&self) -> &'static str {
        "table"
    }

    fn local_tables(&self) -> &'static [&'static str] {
        &[
            DynamoDbNodeRecord::TABLE,
            PartitionRecord::TABLE,
            FailedRestore::TABLE,
        ]
    }

    fn backup_tables(&self) -> &'static [&'static str] {
        &[TableBackupRecord::TABLE]
    }

    fn archived(
        &self,
        backups: &CatalogRewriteDraft,
    ) -> Result<Vec<RestorableBackupSummary>, CatalogError> {
        let row = |StoredRecord { id, record, .. }: StoredRecord<TableBackupRecord>| {
            let latest = last_point_in_time(&record)?;
            let (earliest, _) = record.window(latest);
            Some(RestorableBackupSummary {
                name: Some(name_of(&record)),
                earliest,
                ..RestorableBackupSummary::snapshot(
                    &id,
                    &record.table_name,
                    latest,
                    objects_of(&record, earliest),
                    true,
                )
            })
        };
        Ok(backups.list()?.into_iter().filter_map(row).collect())
    }

    fn receive(
        &self,
        backups: &CatalogRewriteDraft,
        id: &str,
        catalog: &mut CatalogRewriteDraft,
    ) -> Result<Option<String>, CatalogError> {
        let Some(backup) = backups.read::<TableBackupRecord>(id)? else {
            return Ok(None);
        };
        let name = name_of(&backup);
        let backup = TableBackupRecord {
            kind: TableBackupKind::Asked(name.clone()),
            ..closed(backup)
        };
        Ok(catalog.add(id, &backup).map(|_| name))
    }

    fn fork(&self, catalog: &mut CatalogRewriteDraft, now: UnixMillis) -> Result<(), CatalogError> {
        let backups = catalog.list::<TableBackupRecord>()?.into_iter();
        backups
            .filter(|stored| stored.record.state == BackupState::Open)
            .try_for_each(|open| begin_anew(catalog, &open.id, open.record, now))
    }

    fn lose(
        &self,
        catalog: &mut CatalogRewriteDraft,
        backup: &RestorableBackupSummary,
        _: &BTreeSet<String>,
        now: UnixMillis,
    ) -> Result<Option<String>, CatalogError> {
        let record = catalog.read::<TableBackupRecord>(&backup.id)?;
        if let Some(open) = record.filter(|record| record.state == BackupState::Open) {
            begin_anew(catalog, &backup.id, open, now)?;
        }
        Ok(Some(key_of::<TableBackupRecord>(&backup.id)))
    }

    fn mend(
        &self,
        catalog: &mut CatalogRewriteDraft,
        backup: &RestorableBackupSummary,
        _: &BackupDamage,
    ) -> Result<DamagedBackupRemedy, CatalogError> {
        let is_growing = |it: &TableBackupRecord| {
            it.state == BackupState::Open && matches!(it.kind, TableBackupKind::Continuous(_))
        };
        let Some(mut record) = catalog
            .read::<TableBackupRecord>(&backup.id)?
            .filter(is_growing)
        else {
            return Ok(DamagedBackupRemedy::None);
        };
        record.damaged_attempt = Some(record.chain.attempts);
        catalog.put(&backup.id, &record);
        Ok(DamagedBackupRemedy::NewBase)
    }

    fn restore(
        &self,
        catalog: &mut CatalogRewriteDraft,
        now: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError> {
        let mut fates = Vec::new();
        let backups = catalog.list::<TableBackupRecord>()?;
        catalog.discard_if(|backup: &TableBackupRecord| backup.state == BackupState::Open)?;
        for StoredRecord { id, record, .. } in catalog.list::<TableRecord>()? {
            if is_users(&id, &record) && record.filling != Some(NewTableDataSource::Replica) {
                fates.push(recreate_from_backup(catalog, &id, record, &backups, now));
            } else {
                catalog.discard::<TableRecord>(&id);
            }
        }
        Ok(fates)
    }

    fn survive(
        &self,
        catalog: &mut CatalogRewriteDraft,
        zone: &ZoneName,
        _: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError> {
        for StoredRecord { id, record, .. } in catalog.list::<DynamoDbNodeRecord>()? {
            if id.parse().is_ok_and(|node: NodeId| node.zone() != *zone) {
                catalog.put(
                    &id,
                    &DynamoDbNodeRecord {
                        home: DataFolderId::LOST,
                        ..record
                    },
                );
            }
        }
        let partitions = catalog.list::<PartitionRecord>()?;
        let records = || partitions.iter().map(|stored| &stored.record);
        // Discard the partitions of a table or index that was still being created: they have never served, and may have no Raft
        // log. The controller creates them again.
        for empty in
            records().filter(|p| p.state == PartitionState::Creating && p.split_off.is_none())
        {
            catalog.discard_if(|p: &PartitionRecord| {
                (p.table, p.index) == (empty.table, empty.index)
            })?;
        }
        catalog.change_all(|partition| keep_zone(partition, zone))?;
        let fate = |table: StoredRecord<TableRecord>| {
            let mut own = records().filter(|partition| partition.table == table.record.number);
            let source = if own.all(|partition| is_settled_in(partition, zone)) {
                "one of three copies, which may lack the last writes"
            } else {
                "a partition was splitting or moving, and MAY NOT SERVE. Restore a backup if so"
            };
            is_users(&table.id, &table.record).then(|| ResourceRecoveryPlan::new(&table.id, source))
        };
        Ok(catalog.list()?.into_iter().filter_map(fate).collect())
    }

    fn progress(
        &self,
        catalog: &CatalogRewriteDraft,
        id: &str,
    ) -> Result<ResourceRestoreStage, CatalogError> {
        Ok(
            match catalog.read::<TableRecord>(id)?.map(|table| table.status) {
                Some(TableStatus::Creating) => ResourceRestoreStage::UnderWay,
                Some(TableStatus::Active | TableStatus::Updating) => ResourceRestoreStage::Back,
                Some(TableStatus::Deleting) | None => ResourceRestoreStage::Failed(
                    catalog.read::<FailedRestore>(id)?.map(|failed| failed.why),
                ),
            },
        )
    }
}

/// In disaster recovery, closes a backup that still captures its table's changes. A continuous backup is replaced by a new one.
fn begin_anew(
    catalog: &mut CatalogRewriteDraft,
    id: &str,
    mut backup: TableBackupRecord,
    now: UnixMillis,
) -> Result<(), CatalogError> {
    let name = backup.table_name.clone();
    if let Some(mut table) = catalog.read::<TableRecord>(&name)? {
        table.taps.end_backup(backup.tap);
        if matches!(backup.kind, TableBackupKind::Continuous(_)) {
            let next = TableBackupRecord::begin(&name, &mut table, backup.kind.clone(), now);
            catalog.put(&next.id(), &next);
            backup.table = table.clone();
        }
        catalog.put(&name, &table);
    }
    catalog.put(id, &closed(backup));
    Ok(())
}

fn is_users(id: &str, table: &TableRecord) -> bool {
    id != transaction_ledger::TABLE && table.status != TableStatus::Deleting
}

/// A backup's latest restorable time.
fn last_point_in_time(backup: &TableBackupRecord) -> Option<UnixMillis> {
    let chain = &backup.chain;
    let point_in_time = match (&backup.kind, backup.state) {
        (_, BackupState::Deleting) => return None,
        (TableBackupKind::Asked(_), _) | (_, BackupState::Whole) => backup.point_in_time?,
        _ => UnixMillis(chain.end.settled_ms.checked_sub(1)?),
    };
    (chain.reaches(point_in_time) && chain.base_for(point_in_time).is_some())
        .then_some(point_in_time)
}

fn name_of(backup: &TableBackupRecord) -> String {
    match &backup.kind {
        TableBackupKind::Asked(name) => name.clone(),
        TableBackupKind::Continuous(_) | TableBackupKind::OfDeleted => {
            format!("{}-continuous", backup.table_name)
        }
    }
}

fn objects_of(backup: &TableBackupRecord, earliest: UnixMillis) -> ObjectsNeededForRestore {
    ObjectsNeededForRestore {
        names: backup.objects_since(earliest),
        manifest: None,
    }
}

/// Closes a backup, so that it stops growing. A continuous one keeps its latest restorable state, as when its table is deleted.
fn closed(mut backup: TableBackupRecord) -> TableBackupRecord {
    backup.point_in_time = last_point_in_time(&backup);
    backup.state = backup
        .point_in_time
        .map_or(BackupState::Deleting, |_| BackupState::Whole);
    backup.trouble = None;
    if matches!(backup.kind, TableBackupKind::Continuous(_)) {
        backup.kind = TableBackupKind::OfDeleted;
    }
    backup
}

fn is_settled_in(partition: &PartitionRecord, zone: &ZoneName) -> bool {
    let is_arriving = partition
        .moving
        .as_ref()
        .is_some_and(|moving| moving.joins.zone() == *zone);
    partition.pending_children().next().is_none()
        && !is_arriving
        && partition.replicas.iter().any(|node| node.zone() == *zone)
}

/// Marks a partition's replicas outside the surviving `zone` as lost. The surviving replica is separately made the only Raft voter,
/// and the others rejoin as new replicas.
fn keep_zone(partition: &mut PartitionRecord, zone: &ZoneName) {
    partition.moving = None;
    for node in partition
        .replicas
        .iter()
        .filter(|node| node.zone() != *zone)
    {
        partition.homes.insert(node.clone(), DataFolderId::LOST);
        partition.joined.insert(node.clone());
    }
}

/// Schedules a table to be recreated from its latest backup.
fn recreate_from_backup(
    catalog: &mut CatalogRewriteDraft,
    name: &str,
    mut table: TableRecord,
    backups: &[StoredRecord<TableBackupRecord>],
    now: UnixMillis,
) -> ResourceRecoveryPlan {
    let backups = || backups.iter().map(|stored| &stored.record);
    let own = || backups().filter(|backup| backup.table.table_id == table.table_id);
    let resumed = PostDisasterTableSettings {
        stream: table.taps.open_stream().map(|stream| stream.view),
        recovery: own()
            .find(|backup| Some(backup.tap) == table.taps.recovery())
            .map(|backup| backup.kind.clone()),
        since: now,
    };
    let latest = own().filter_map(|backup| Some((backup, last_point_in_time(backup)?)));
    let latest = latest.max_by_key(|(_, point_in_time)| *point_in_time);
    (table.status, table.taps) = (TableStatus::Creating, TableChangeConsumers::default());
    table
        .global_indexes
        .retain(|index| index.status != IndexStatus::Deleting);
    for index in &mut table.global_indexes {
        (index.status, index.backfilling) = (IndexStatus::Creating, false);
    }
    table.prune_attributes();
    let mut fate = ResourceRecoveryPlan::new(name, ResourceRecoveryPlan::EMPTY);
    if let Some((backup, point_in_time)) = latest {
        fate.as_of = Some(point_in_time);
        fate.source = format!("backup {}", name_of(backup));
        fate.objects = objects_of(backup, point_in_time);
        let earlier = match table.filling.take() {
            Some(NewTableDataSource::Restore { resumes, .. }) => resumes,
            _ => None,
        };
        table.filling = Some(NewTableDataSource::Restore {
            from: BackupRestorePoint {
                region: None,
                backup: backup.id(),
                table_name: name.to_owned(),
                point_in_time,
            },
            to_point_in_time: false,
            trouble: None,
            resumes: Some(PostDisasterTableSettings {
                since: now,
                ..earlier.unwrap_or(resumed)
            }),
        });
    } else if table.filling.is_some() {
        fate.source = String::from("the restore or import that was under way");
    } else if let Some(backup) = resumed.begin(name, &mut table) {
        catalog.put(&backup.id(), &backup);
    }
    if table.global.take().is_some() {
        fate.source += "; it is no global table any more";
    }
    catalog.put(name, &table);
    fate
}
