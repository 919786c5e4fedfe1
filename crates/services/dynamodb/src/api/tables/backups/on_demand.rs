//! `CreateBackup`, `DescribeBackup`, `ListBackups` and `DeleteBackup`.

use serde_json::{Value, json};

use quorate_control::{StoredRecord, retry};

use crate::api::constraints::{JsonFields, check, required, split_subresource_arn};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::response_format::{page, present, seconds};
use crate::api::tables::backups::begin_backup;
use crate::api::tables::describe::{billing_mode, table_description};
use crate::backups::{close, is_read};
use crate::model::{
    BackupState, TableBackupKind, TableBackupRecord, TableRecord, TableStatus, TtlStatus,
};

const PAGE_MAX: usize = 100;

pub(in crate::api::tables) async fn create(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let table = required("TableName", fields.table(context, "TableName")?)?;
    let name = fields.text("BackupName")?;
    fields.all_known()?;
    check("BackupName", |violations, at| {
        violations.name(at, name);
        violations.length(at, name, 3, 255);
    })?;
    let begin = || async {
        begin_backup::begin(
            context,
            &begin_backup::table(context, table).await?,
            TableBackupKind::Asked(name.to_owned()),
        )
        .await
    };
    Ok(json!({ "BackupDetails": details(context, &retry(begin).await?) }))
}

/// Whether the API lists this backup. Continuous backups and those being deleted are hidden.
fn is_visible(backup: &TableBackupRecord) -> bool {
    backup.state != BackupState::Deleting && !matches!(backup.kind, TableBackupKind::Continuous(_))
}

pub(super) async fn find(
    context: &RequestContext<'_>,
    arn: &str,
) -> Result<StoredRecord<TableBackupRecord>, ApiError> {
    let (table, id) = split_subresource_arn(context, arn, "backup")
        .ok_or_else(|| ApiError::validation("Invalid Backup ARN"))?;
    let found = context.catalog().read::<TableBackupRecord>(id).await?;
    let found = found.filter(|found| found.record.table_name == table && is_visible(&found.record));
    found.ok_or_else(|| {
        ApiError::dynamodb(
            "BackupNotFoundException",
            format!("Backup not found: {arn}"),
        )
    })
}

pub(in crate::api::tables) async fn describe(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let arn = fields.text("BackupArn")?;
    fields.all_known()?;
    Ok(description(context, &find(context, arn).await?.record))
}

pub(in crate::api::tables) async fn delete(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let arn = fields.text("BackupArn")?;
    fields.all_known()?;
    let deleted = retry(|| async {
        let backup = find(context, arn).await?;
        if backup.record.kind == TableBackupKind::OfDeleted {
            let why = format!(
                "User is not allowed to delete the system backup with arn {arn}. It expires by itself"
            );
            return Err(CatalogUpdateError::from(ApiError::validation(why)));
        }
        if is_read(context.catalog().view(), &backup.id)? {
            return Err(ApiError::dynamodb(
                "BackupInUseException",
                format!("Backup is being used to restore a table: {arn}"),
            )
            .into());
        }
        close(context.catalog(), &backup, BackupState::Deleting).await?;
        Ok(TableBackupRecord {
            state: BackupState::Deleting,
            ..backup.record
        })
    });
    Ok(description(context, &deleted.await?))
}

pub(in crate::api::tables) async fn list(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
) -> Result<Value, ApiError> {
    let table = fields.table(context, "TableName")?;
    let from = fields.time("TimeRangeLowerBound")?;
    let to = fields.time("TimeRangeUpperBound")?;
    let kind = fields
        .choice("BackupType", &["USER", "SYSTEM", "AWS_BACKUP", "ALL"])?
        .unwrap_or("USER");
    let limit = fields.count("Limit", PAGE_MAX)?;
    let after = fields.string("ExclusiveStartBackupArn")?;
    fields.all_known()?;
    let all = context.catalog().list::<TableBackupRecord>().await?;
    let wanted = all.iter().map(|stored| &stored.record).filter(|backup| {
        is_visible(backup)
            && table.is_none_or(|table| table == backup.table_name)
            && from.is_none_or(|from| from <= backup.created_at())
            && to.is_none_or(|to| backup.created_at() < to)
    });
    let view = wanted.map(|backup| {
        let mut view = details(context, backup);
        view["TableName"] = json!(backup.table_name);
        view["TableId"] = json!(backup.table.table_id);
        view["TableArn"] = json!(context.table_arn(&backup.table_name));
        (context.backup_arn(&backup.table_name, &backup.id()), view)
    });
    let (backups, last) = page(
        view.filter(|(_, view)| kind == "ALL" || view["BackupType"] == kind),
        after,
        limit,
    );
    Ok(present(
        json!({ "BackupSummaries": backups, "LastEvaluatedBackupArn": last }),
    ))
}

/// A backup's item count and size: as of its table's deletion, or else as of its newest full copy of the items.
fn size(backup: &TableBackupRecord) -> (u64, u64) {
    let of_base = backup
        .chain
        .bases
        .last()
        .map(|base| (base.items, base.bytes));
    backup.final_size.or(of_base).unwrap_or_default()
}

fn details(context: &RequestContext<'_>, backup: &TableBackupRecord) -> Value {
    let (kind, name) = match &backup.kind {
        TableBackupKind::Asked(name) => ("USER", name.clone()),
        _ => (
            "SYSTEM",
            format!("{}$DeletedTableBackup", backup.table_name),
        ),
    };
    present(json!({
        "BackupArn": context.backup_arn(&backup.table_name, &backup.id()),
        "BackupName": name,
        "BackupType": kind,
        "BackupStatus": match backup.state {
            BackupState::Open => "CREATING",
            BackupState::Whole => "AVAILABLE",
            BackupState::Deleting => "DELETED",
        },
        "BackupSizeBytes": size(backup).1,
        "BackupCreationDateTime": seconds(backup.created_at()),
        "BackupExpiryDateTime": backup.expires_at().map(seconds),
    }))
}

fn description(context: &RequestContext<'_>, backup: &TableBackupRecord) -> Value {
    let record = TableRecord {
        status: TableStatus::Active,
        ..backup.table.clone()
    };
    let table = table_description(context, &backup.table_name, &record);
    let ttl = record.ttl.filter(|ttl| ttl.status == TtlStatus::Enabled);
    present(json!({ "BackupDescription": {
        "BackupDetails": details(context, backup),
        "SourceTableDetails": {
            "TableName": table["TableName"],
            "TableId": table["TableId"],
            "TableArn": table["TableArn"],
            "KeySchema": table["KeySchema"],
            "TableCreationDateTime": table["CreationDateTime"],
            "ProvisionedThroughput": table["ProvisionedThroughput"],
            "OnDemandThroughput": table["OnDemandThroughput"],
            "BillingMode": billing_mode(record.billing),
            "ItemCount": size(backup).0,
            "TableSizeBytes": size(backup).1,
        },
        "SourceTableFeatureDetails": {
            "LocalSecondaryIndexes": table["LocalSecondaryIndexes"],
            "GlobalSecondaryIndexes": table["GlobalSecondaryIndexes"],
            "StreamDescription": table["StreamSpecification"],
            "SSEDescription": table["SSEDescription"],
            "TimeToLiveDescription": ttl.map(|ttl| json!({ "TimeToLiveStatus": "ENABLED", "AttributeName": ttl.attribute })),
        },
    } }))
}
