//! `ExportTableToPointInTime`.

use bytes::Bytes;
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{Txn, retry};
use quorate_dynamo_files::TypedItemEncoding;

use crate::api::constraints::{JsonFields, required};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::response_format::seconds;
use crate::api::tables::backups::continuous::TableWithContinuousBackup;
use crate::api::tables::backups::export_import_common::{
    EXPORTS, ExportImportCommonParams, TEXT_CHARS_MAX, answer, new_id,
};
use crate::model::{
    DAY_MS, ExportImportRecord, ExportImportResult, ExportOrImport, ExportSettings,
    IncrementalExport,
};

const BAD_TIME: &str = "InvalidExportTimeException";

pub(in crate::api::tables) async fn export(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
    body: &Bytes,
) -> Result<Value, ApiError> {
    let name = required("TableArn", fields.table(context, "TableArn")?)?;
    let request = ExportImportCommonParams::read(body, fields, fields, "S3Prefix")?;
    let encoding = match fields.choice("ExportFormat", &["DYNAMODB_JSON", "ION"])? {
        Some("ION") => TypedItemEncoding::Ion,
        _ => TypedItemEncoding::Json,
    };
    let sse_algorithm = fields
        .choice("S3SseAlgorithm", &["AES256", "KMS"])?
        .unwrap_or("AES256");
    let sse_key = fields.bounded("S3SseKmsKeyId", 2 * TEXT_CHARS_MAX)?;
    let (increment, point_in_time) = read_times(fields)?;
    fields.all_known()?;
    let begun = retry(|| async {
        if let Some(earlier) = request.repeated(context, &EXPORTS).await? {
            return Ok(earlier);
        }
        let source = TableWithContinuousBackup::find(context, name).await?;
        context.require_key(&source.table)?;
        let of = source.point_in_time(point_in_time, BAD_TIME)?;
        let mut increment = increment;
        if let Some(IncrementalExport { from, .. }) = &mut increment {
            *from = source.point_in_time(Some(*from), BAD_TIME)?.point_in_time;
            if !(1..=DAY_MS).contains(&of.point_in_time.millis_since(*from)) {
                let why = "ExportToTime must be after ExportFromTime, by 24 hours at most";
                return Err(CatalogUpdateError::from(ApiError::dynamodb(BAD_TIME, why)));
            }
        }
        let export = ExportSettings {
            of,
            increment,
            encoding,
            sse_algorithm: sse_algorithm.to_owned(),
            sse_key: sse_key.clone(),
        };
        let id = new_id();
        let transfer = request.transfer(
            context.table_arn(name),
            &source.table,
            ExportOrImport::Export(export),
        );
        // Rewrite the backup's record unchanged. A concurrent deletion that found no restore or export reading the backup then gets
        // a write conflict.
        let txn = Txn::new().replace(&source.backup, &source.backup.record);
        context.catalog().commit(txn.insert(&id, &transfer)).await?;
        Ok(answer(context, &id, &transfer))
    });
    Ok(begun.await?)
}

fn read_times(
    fields: &JsonFields<'_>,
) -> Result<(Option<IncrementalExport>, Option<UnixMillis>), ApiError> {
    const NAME: &str = "IncrementalExportSpecification";
    let kind = fields.choice("ExportType", &["FULL_EXPORT", "INCREMENTAL_EXPORT"])?;
    match (
        kind == Some("INCREMENTAL_EXPORT"),
        fields.structure(NAME, NAME)?,
        fields.time("ExportTime")?,
    ) {
        (false, None, point_in_time) => Ok((None, point_in_time)),
        (true, Some(fields), None) => {
            let view = fields.choice("ExportViewType", &["NEW_IMAGE", "NEW_AND_OLD_IMAGES"])?;
            let from = required("ExportFromTime", fields.time("ExportFromTime")?)?;
            Ok((
                Some(IncrementalExport {
                    from,
                    old_images: view != Some("NEW_IMAGE"),
                }),
                fields.time("ExportToTime")?,
            ))
        }
        _ => Err(ApiError::invalid(
            "IncrementalExportSpecification is required for an INCREMENTAL_EXPORT and not allowed otherwise. An \
             INCREMENTAL_EXPORT takes no ExportTime",
        )),
    }
}

/// The response fields that only exports have.
pub(super) fn response_fields(
    id: &str,
    transfer: &ExportImportRecord,
    export: &ExportSettings,
    tally: Option<&ExportImportResult>,
) -> Value {
    let tally = tally.filter(|tally| tally.failure.is_none());
    let point_in_time = seconds(export.of.point_in_time);
    json!({
        "ExportType": export.increment.map_or("FULL_EXPORT", |_| "INCREMENTAL_EXPORT"),
        "ExportFormat": export.encoding.name(),
        "ExportTime": export.increment.is_none().then_some(&point_in_time),
        "IncrementalExportSpecification": export.increment.map(|increment| json!({
            "ExportFromTime": seconds(increment.from),
            "ExportToTime": point_in_time,
            "ExportViewType": increment.view(),
        })),
        "S3Bucket": transfer.place.bucket,
        "S3BucketOwner": transfer.place.owner,
        "S3Prefix": transfer.place.prefix,
        "S3SseAlgorithm": export.sse_algorithm,
        "S3SseKmsKeyId": export.sse_key,
        "ExportManifest": tally.map(|_| transfer.key(&format!("{id}/manifest-summary.json"))),
        "ItemCount": tally.map(|tally| tally.items),
        "BilledSizeBytes": tally.map(|tally| tally.bytes),
    })
}
