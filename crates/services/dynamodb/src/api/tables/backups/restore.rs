//! `RestoreTableFromBackup` and `RestoreTableToPointInTime`.

use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn, retry};

use crate::api::constraints::{ConstraintViolations, JsonFields, required};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::tables::backups::continuous::TableWithContinuousBackup;
use crate::api::tables::backups::cross_region::CrossRegionRestoreSource;
use crate::api::tables::backups::on_demand;
use crate::api::tables::create::{GLOBAL_KEYS_MAX, insert};
use crate::api::tables::describe::table_description;
use crate::api::tables::request::{
    IndexDefinitionRequest, KeySchemaElementRequest, SseSpecificationParam, ThroughputParams,
    check_billing,
};
use crate::api::tables::validation::{self, ThroughputSettingTarget};
use crate::model::{
    BackupRestorePoint, BackupState, IndexStatus, KeySchemaEntry, NewTableDataSource,
    TableBackupRecord, TableBillingMode, TableClass, TableOrIndexThroughput, TableRecord,
};

pub(in crate::api::tables) async fn from_backup(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let arn = fields.text("BackupArn")?;
    let far = CrossRegionRestoreSource::of(context, arn);
    let target = RestoreTargetTable::read(context, fields)?;
    let restored = retry(|| async {
        let backup = match &far {
            Some(far) => far.backup(context).await?,
            None => on_demand::find(context, arn).await?,
        };
        let record = &backup.record;
        if record.state != BackupState::Whole {
            return Err(ApiError::dynamodb(
                "BackupInUseException",
                format!("Backup is being created: {arn}"),
            )
            .into());
        }
        let from = BackupRestorePoint {
            backup: backup.id.clone(),
            table_name: record.table_name.clone(),
            point_in_time: record.created_at(),
            region: far.as_ref().map(|far| far.region.clone()),
        };
        let filling = NewTableDataSource::Restore {
            from,
            to_point_in_time: false,
            trouble: None,
            resumes: None,
        };
        target
            .create(context, &record.table, &backup, filling)
            .await
    });
    Ok(restored.await?)
}

pub(in crate::api::tables) async fn to_point_in_time(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let name = fields.table(context, "SourceTableName")?;
    let arn = fields.string("SourceTableArn")?;
    let far = arn.and_then(|arn| CrossRegionRestoreSource::of(context, arn));
    let source = name.xor(if far.is_some() {
        arn
    } else {
        fields.table(context, "SourceTableArn")?
    });
    let point_in_time = fields.time("RestoreDateTime")?;
    let latest = fields.boolean("UseLatestRestorableTime")?;
    let target = RestoreTargetTable::read(context, fields)?;
    let source = source.ok_or_else(|| {
        ApiError::invalid("Exactly one of SourceTableArn and SourceTableName must be specified")
    })?;
    if point_in_time.is_some() == (latest == Some(true)) {
        return Err(ApiError::invalid(
            "Exactly one of RestoreDateTime and UseLatestRestorableTime must be specified",
        ));
    }
    let restored = retry(|| async {
        let source = match &far {
            Some(far) => far.recoverable(context).await?,
            None => TableWithContinuousBackup::find(context, source).await?,
        };
        let from = BackupRestorePoint {
            region: far.as_ref().map(|far| far.region.clone()),
            ..source.point_in_time(point_in_time, "InvalidRestoreTimeException")?
        };
        let filling = NewTableDataSource::Restore {
            from,
            to_point_in_time: true,
            trouble: None,
            resumes: None,
        };
        target
            .create(context, &source.table, &source.backup, filling)
            .await
    });
    Ok(restored.await?)
}

/// A restore's target table, with the settings that override its source's.
struct RestoreTargetTable<'j> {
    name: &'j str,
    billing: Option<&'j str>,
    provisioned: Option<ThroughputParams>,
    on_demand: Option<ThroughputParams>,
    local: Option<Vec<IndexDefinitionRequest<'j>>>,
    global: Option<Vec<IndexDefinitionRequest<'j>>>,
    sse: Option<SseSpecificationParam<'j>>,
}

impl<'j> RestoreTargetTable<'j> {
    /// Parses the request parameters that describe the restore's target table.
    fn read(
        context: &RequestContext<'_>,
        fields: &JsonFields<'j>,
    ) -> Result<RestoreTargetTable<'j>, ApiError> {
        const LOCAL: &str = "LocalSecondaryIndexOverride";
        const GLOBAL: &str = "GlobalSecondaryIndexOverride";
        let target = RestoreTargetTable {
            name: required("TargetTableName", fields.table(context, "TargetTableName")?)?,
            billing: fields.string("BillingModeOverride")?,
            provisioned: ThroughputParams::of(
                fields,
                "ProvisionedThroughputOverride",
                ThroughputParams::PROVISIONED,
            )?,
            on_demand: ThroughputParams::of(
                fields,
                "OnDemandThroughputOverride",
                ThroughputParams::ON_DEMAND,
            )?,
            local: IndexDefinitionRequest::read_list(fields, LOCAL, "LocalSecondaryIndex")?,
            global: IndexDefinitionRequest::read_list(fields, GLOBAL, "GlobalSecondaryIndex")?,
            sse: SseSpecificationParam::read(fields, "SSESpecificationOverride")?,
        };
        fields.all_known()?;
        let mut violations = ConstraintViolations::new();
        check_billing(target.billing, &mut violations);
        ThroughputParams::check_provisioned(target.provisioned, None, &mut violations);
        for (name, list) in [(LOCAL, &target.local), (GLOBAL, &target.global)] {
            IndexDefinitionRequest::check_list(
                name,
                list.as_ref(),
                GLOBAL_KEYS_MAX,
                &mut violations,
            );
        }
        SseSpecificationParam::check(target.sse.as_ref(), &mut violations);
        violations.finish().map(|()| target)
    }

    async fn create(
        &self,
        context: &RequestContext<'_>,
        source: &TableRecord,
        backup: &StoredRecord<TableBackupRecord>,
        filling: NewTableDataSource,
    ) -> Result<Value, CatalogUpdateError> {
        context.require_key(source)?;
        let name = self.name;
        let is_far =
            matches!(&filling, NewTableDataSource::Restore { from, .. } if from.region.is_some());
        if is_far && self.sse.is_none() {
            return Err(ApiError::validation("Invalid Request: sseSpecificationOverride must be provided for cross-region restores").into());
        }
        let backup = (!is_far).then_some(backup);
        let (code, why) = match context
            .catalog()
            .read::<TableRecord>(name)
            .await?
            .map(|there| there.record.filling)
        {
            None => {
                let record = self.record(context, source, filling)?;
                // Rewrite the backup's record unchanged. A concurrent deletion that found no restore or export reading the backup
                // then gets a write conflict.
                let record = insert(context, name, record, |_| Txn::new().hold(backup)).await?;
                return Ok(
                    json!({ "TableDescription": table_description(context, name, &record) }),
                );
            }
            Some(Some(NewTableDataSource::Restore { from, .. })) => {
                let arn = context.backup_arn(&from.table_name, &from.backup);
                (
                    "TableInUseException",
                    format!("Table: {name} is already being restored from backup: {arn}"),
                )
            }
            Some(_) => (
                "TableAlreadyExistsException",
                format!("Table already exists: {name}"),
            ),
        };
        Err(ApiError::dynamodb(code, why).into())
    }

    /// Builds the restored table's record. Keys, indexes, billing and encryption are the source's. AWS restores nothing else.
    fn record(
        &self,
        context: &RequestContext<'_>,
        source: &TableRecord,
        filling: NewTableDataSource,
    ) -> Result<TableRecord, ApiError> {
        let billing = match self.billing {
            Some("PAY_PER_REQUEST") => TableBillingMode::PayPerRequest,
            Some(_) => TableBillingMode::Provisioned,
            None => source.billing,
        };
        let throughput = |owner: ThroughputSettingTarget<'_>,
                          had: &TableOrIndexThroughput,
                          provisioned,
                          on_demand| match (provisioned, on_demand) {
            (None, None) if billing == source.billing => Ok(TableOrIndexThroughput {
                increased_at: None,
                decreased_at: None,
                ..had.clone()
            }),
            _ => validation::created(owner, billing, provisioned, on_demand, None),
        };
        let now = UnixMillis::now();
        let mut record = TableRecord {
            billing,
            on_demand_since: (billing == TableBillingMode::PayPerRequest).then_some(now),
            throughput: throughput(
                ThroughputSettingTarget::Table,
                &source.throughput,
                self.provisioned,
                self.on_demand,
            )?,
            class: TableClass::Standard,
            ..source.copy(filling, now)
        };
        if let Some(sse) = &self.sse {
            record.sse_key_arn = validation::sse(context, sse)?;
        }
        record
            .global_indexes
            .retain(|index| index.status != IndexStatus::Deleting);
        keep_named(&mut record.local_indexes, self.local.as_deref(), |index| {
            (&index.name, &index.keys)
        })?;
        keep_named(
            &mut record.global_indexes,
            self.global.as_deref(),
            |index| (&index.name, &index.keys),
        )?;
        for index in &mut record.global_indexes {
            let requested = self
                .global
                .iter()
                .flatten()
                .find(|requested| requested.name == Some(&index.name));
            let (provisioned, on_demand) = requested.map_or((None, None), |requested| {
                (requested.provisioned, requested.on_demand)
            });
            index.throughput = throughput(
                ThroughputSettingTarget::Index(&index.name),
                &index.throughput,
                provisioned,
                on_demand,
            )?;
            (index.status, index.backfilling) = (IndexStatus::Creating, false);
        }
        record.prune_attributes();
        Ok(record)
    }
}

/// Keeps only the indexes that the request names. A restore may leave indexes out, and cannot add any.
fn keep_named<I>(
    indexes: &mut Vec<I>,
    requested: Option<&[IndexDefinitionRequest<'_>]>,
    parts: impl Fn(&I) -> (&String, &Vec<KeySchemaEntry>),
) -> Result<(), ApiError> {
    let Some(requested) = requested else {
        return Ok(());
    };
    let is = |requested: &IndexDefinitionRequest<'_>, index: &I| {
        let (name, keys) = parts(index);
        requested.name == Some(name)
            && requested
                .keys
                .iter()
                .flatten()
                .map(KeySchemaElementRequest::element)
                .eq(keys.iter().cloned())
    };
    if let Some(unknown) = requested
        .iter()
        .find(|requested| !indexes.iter().any(|index| is(requested, index)))
    {
        let name = unknown.name.unwrap_or_default();
        return Err(ApiError::invalid(format_args!(
            "Index {name} does not match a secondary index of the source table"
        )));
    }
    indexes.retain(|index| requested.iter().any(|requested| is(requested, index)));
    Ok(())
}
