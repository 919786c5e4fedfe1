//! `ImportTable`.

use bytes::Bytes;
use serde_json::{Value, json};

use quorate_control::{Txn, retry};
use quorate_dynamo_files::{Compression, FileFormat, TypedItemEncoding};

use crate::api::constraints::{JsonFields, required};
use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::tables::backups::begin_backup::require_archive;
use crate::api::tables::backups::export_import_common::{
    ExportImportCommonParams, IMPORTS, answer, new_id,
};
use crate::api::tables::create::{insert, requested_table};
use crate::api::tables::describe::{billing_mode, table_description};
use crate::model::{
    ExportImportResult, ExportOrImport, ImportSettings, NewTableDataSource, S3Location,
    TableBillingMode, TableRecord,
};

/// The size limit of a `HeaderList`, which is kept in the catalog.
const HEADER_BYTES_MAX: usize = 64 << 10;

pub(in crate::api::tables) async fn import(
    context: &RequestContext<'_>,
    fields: &JsonFields<'_>,
    body: &Bytes,
) -> Result<Value, ApiError> {
    let part = |name| required(name, fields.structure(name, name)?);
    let request =
        ExportImportCommonParams::read(body, fields, &part("S3BucketSource")?, "S3KeyPrefix")?;
    let format = read_format(fields)?;
    let compression = match fields.choice("InputCompressionType", &["GZIP", "ZSTD", "NONE"])? {
        Some("GZIP") => Compression::Gzip,
        Some("ZSTD") => Compression::Zstd,
        _ => Compression::None,
    };
    let (name, mut table) = requested_table(context, &part("TableCreationParameters")?)?;
    fields.all_known()?;
    require_archive(context).await?;
    let id = new_id();
    table.filling = Some(NewTableDataSource::Import(id.clone()));
    let transfer = |table: &TableRecord| {
        let import = ImportSettings {
            table_name: name.to_owned(),
            table: table.clone(),
            format: format.clone(),
            scope: context.scope.cloned(),
            compression,
        };
        request.transfer(
            context.table_arn(name),
            table,
            ExportOrImport::Import(Box::new(import)),
        )
    };
    let begun = retry(|| async {
        if let Some(earlier) = request.repeated(context, &IMPORTS).await? {
            return Ok(earlier);
        }
        let table = insert(context, name, table.clone(), |table| {
            Txn::new().insert(&id, &transfer(table))
        })
        .await?;
        Ok::<_, CatalogUpdateError>(answer(context, &id, &transfer(&table)))
    });
    Ok(begun.await?)
}

fn read_format(fields: &JsonFields<'_>) -> Result<FileFormat, ApiError> {
    let format = required(
        "InputFormat",
        fields.choice("InputFormat", &["DYNAMODB_JSON", "ION", "CSV"])?,
    )?;
    let options = fields
        .structure("InputFormatOptions", "InputFormatOptions")?
        .unwrap_or_default();
    let csv = match (format, options.structure("Csv", "CsvOptions")?) {
        ("CSV", csv) => csv.unwrap_or_default(),
        (_, Some(_)) => {
            return Err(ApiError::invalid(
                "InputFormatOptions can only be specified when InputFormat is CSV",
            ));
        }
        ("ION", None) => return Ok(FileFormat::Typed(TypedItemEncoding::Ion)),
        (_, None) => return Ok(FileFormat::Typed(TypedItemEncoding::Json)),
    };
    let delimiter = csv
        .choice("Delimiter", &[",", ";", ":", "|", "\t", " "])?
        .map_or(b',', |text| text.as_bytes()[0]);
    let header: Option<Vec<String>> = csv.strings("HeaderList")?.map(|names| {
        names
            .iter()
            .map(|name| name.unwrap_or_default().to_owned())
            .collect()
    });
    if header
        .as_ref()
        .is_some_and(|names| !(1..=HEADER_BYTES_MAX).contains(&names.join(",").len()))
    {
        return Err(ApiError::invalid(
            "HeaderList must name at least one column and must not exceed 64 KB",
        ));
    }
    Ok(FileFormat::Csv { delimiter, header })
}

/// The response fields that only imports have.
pub(super) fn response_fields(
    context: &RequestContext<'_>,
    place: &S3Location,
    import: &ImportSettings,
    tally: Option<&ExportImportResult>,
) -> Value {
    let table = table_description(context, &import.table_name, &import.table);
    let (format, options) = match &import.format {
        FileFormat::Typed(encoding) => (encoding.name(), Value::Null),
        FileFormat::Csv { delimiter, header } => (
            "CSV",
            json!({ "Csv": { "Delimiter": char::from(*delimiter), "HeaderList": header } }),
        ),
    };
    let tally = tally.cloned().unwrap_or_default();
    json!({
        "S3BucketSource": { "S3Bucket": place.bucket, "S3BucketOwner": place.owner, "S3KeyPrefix": place.prefix },
        "InputFormat": format,
        "InputFormatOptions": options,
        "InputCompressionType": match import.compression {
            Compression::None => "NONE",
            Compression::Gzip => "GZIP",
            Compression::Zstd => "ZSTD",
        },
        "TableCreationParameters": {
            "TableName": table["TableName"],
            "AttributeDefinitions": table["AttributeDefinitions"],
            "KeySchema": table["KeySchema"],
            "BillingMode": billing_mode(import.table.billing),
            "ProvisionedThroughput": (import.table.billing == TableBillingMode::Provisioned).then_some(&table["ProvisionedThroughput"]),
            "OnDemandThroughput": table["OnDemandThroughput"],
            "GlobalSecondaryIndexes": table["GlobalSecondaryIndexes"],
        },
        "ProcessedSizeBytes": tally.bytes,
        "ProcessedItemCount": tally.items + tally.skipped,
        "ImportedItemCount": tally.items,
        "ErrorCount": tally.skipped,
    })
}
