//! Code shared by exports and imports: buckets, idempotency tokens, lookup and listing.

use bytes::Bytes;
use serde_json::{Value, json};

use quorate_archive::is_bucket_name;
use quorate_base::UnixMillis;

use crate::api::constraints::{JsonFields, split_subresource_arn};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::request_fingerprint::request_token;
use crate::api::response_format::{page, present, seconds};
use crate::api::tables::backups::{export, import};
use crate::model::{ExportImportRecord, ExportOrImport, S3Location, TableRecord};

const PAGE_MAX: usize = 25;
const TOKEN_TTL_MS: u64 = 8 * 3_600_000;
/// The length limit of the string parameters of table exports and imports, such as S3 prefixes and tokens.
pub(super) const TEXT_CHARS_MAX: usize = 1_024;

/// The parameter names and error codes that differ between DynamoDB's export API and its import API.
pub(in crate::api::tables) struct ExportImportApiNames {
    name: &'static str,
    list: &'static str,
    limit: &'static str,
    not_found: &'static str,
    conflict: &'static str,
}

pub(in crate::api::tables) const EXPORTS: ExportImportApiNames = ExportImportApiNames {
    name: "Export",
    list: "ExportSummaries",
    limit: "MaxResults",
    not_found: "ExportNotFoundException",
    conflict: "ExportConflictException",
};
pub(in crate::api::tables) const IMPORTS: ExportImportApiNames = ExportImportApiNames {
    name: "Import",
    list: "ImportSummaryList",
    limit: "PageSize",
    not_found: "ImportNotFoundException",
    conflict: "ImportConflictException",
};

impl ExportImportApiNames {
    fn are_of(&self, transfer: &ExportImportRecord) -> bool {
        self.name.eq_ignore_ascii_case(transfer.word())
    }

    /// Handles `DescribeExport` or `DescribeImport`, depending on which of the two APIs `self` describes.
    pub(in crate::api::tables) async fn describe(
        &self,
        context: &RequestContext<'_>,
        fields: &JsonFields<'_>,
    ) -> Result<Value, ApiError> {
        let arn = fields.text(&format!("{}Arn", self.name))?;
        fields.all_known()?;
        let id = split_subresource_arn(context, arn, &self.name.to_lowercase());
        let (_, id) =
            id.ok_or_else(|| ApiError::validation(format!("Invalid {} ARN", self.name)))?;
        let found = context
            .catalog()
            .read::<ExportImportRecord>(id)
            .await?
            .filter(|found| found.record.arn(id) == arn);
        let found = found.ok_or_else(|| {
            ApiError::dynamodb(self.not_found, format!("{} not found: {arn}", self.name))
        })?;
        Ok(answer(context, id, &found.record))
    }

    /// Handles `ListExports` or `ListImports`, depending on which of the two APIs `self` describes.
    pub(in crate::api::tables) async fn list(
        &self,
        context: &RequestContext<'_>,
        fields: &JsonFields<'_>,
    ) -> Result<Value, ApiError> {
        let table = fields
            .table(context, "TableArn")?
            .map(|name| context.table_arn(name));
        let limit = fields.count(self.limit, PAGE_MAX)?;
        let after = fields.string("NextToken")?;
        fields.all_known()?;
        let mut all = context.catalog().list::<ExportImportRecord>().await?;
        all.retain(|one| {
            self.are_of(&one.record)
                && table
                    .as_ref()
                    .is_none_or(|arn| *arn == one.record.table_arn)
        });
        // Pad the pagination token: SDKs refuse to send one of fewer than 112 digits when they list imports.
        let all = all.iter().map(|one| {
            (
                format!("{:0<112}", hex::encode(&one.id)),
                response_fields(context, &one.id, &one.record),
            )
        });
        let (list, last) = page(all, after, limit);
        Ok(present(json!({ self.list: list, "NextToken": last })))
    }
}

/// The request parameters that exports and imports share.
pub(super) struct ExportImportCommonParams {
    token: Option<(String, String)>,
    place: S3Location,
}

impl ExportImportCommonParams {
    /// Reads the parameters that exports and imports share. `place` is the structure with the S3 bucket's fields, and `prefix`
    /// names its key prefix field.
    pub(super) fn read(
        body: &Bytes,
        fields: &JsonFields<'_>,
        place: &JsonFields<'_>,
        prefix: &str,
    ) -> Result<ExportImportCommonParams, ApiError> {
        let bucket = place.text("S3Bucket")?.to_owned();
        if !is_bucket_name(&bucket) {
            return Err(ApiError::invalid(
                "S3Bucket must be the name of a bucket, without s3:// and without a path",
            ));
        }
        let token = fields
            .bounded("ClientToken", TEXT_CHARS_MAX)?
            .map(|token| request_token(&token, body));
        Ok(ExportImportCommonParams {
            token: token.map(|token| (token.token, token.content)),
            place: S3Location {
                bucket,
                owner: place.bounded("S3BucketOwner", TEXT_CHARS_MAX)?,
                prefix: place.bounded(prefix, TEXT_CHARS_MAX)?,
            },
        })
    }

    /// The response to an earlier export or import request with the same idempotency token; none if there was no such request.
    pub(super) async fn repeated(
        &self,
        context: &RequestContext<'_>,
        words: &ExportImportApiNames,
    ) -> Result<Option<Value>, ApiError> {
        let earlier = context
            .catalog()
            .list::<ExportImportRecord>()
            .await?
            .into_iter()
            .find(|other| {
                let tokens = self.token.as_ref().zip(other.record.token.as_ref());
                let is_fresh = UnixMillis::now().millis_since(other.record.began_at) < TOKEN_TTL_MS;
                is_fresh
                    && words.are_of(&other.record)
                    && tokens.is_some_and(|(own, other)| own.0 == other.0)
            });
        if earlier
            .as_ref()
            .is_some_and(|earlier| earlier.record.token != self.token)
        {
            return Err(ApiError::dynamodb(
                words.conflict,
                "The ClientToken was used with other parameters",
            ));
        }
        Ok(earlier.map(|earlier| answer(context, &earlier.id, &earlier.record)))
    }

    pub(super) fn transfer(
        &self,
        table_arn: String,
        table: &TableRecord,
        way: ExportOrImport,
    ) -> ExportImportRecord {
        ExportImportRecord {
            table_arn,
            table_id: table.table_id.clone(),
            token: self.token.clone(),
            place: self.place.clone(),
            began_at: UnixMillis::now(),
            ended: None,
            way,
        }
    }
}

pub(super) fn new_id() -> String {
    format!("{:014}-{:08x}", UnixMillis::now().0, rand::random::<u32>())
}

pub(super) fn answer(
    context: &RequestContext<'_>,
    id: &str,
    transfer: &ExportImportRecord,
) -> Value {
    let member = if EXPORTS.are_of(transfer) {
        "ExportDescription"
    } else {
        "ImportTableDescription"
    };
    json!({ member: response_fields(context, id, transfer) })
}

fn response_fields(context: &RequestContext<'_>, id: &str, transfer: &ExportImportRecord) -> Value {
    let (ended_at, tally) = transfer
        .ended
        .as_ref()
        .map(|(at, tally)| (*at, tally))
        .unzip();
    let (name, mut view) = match &transfer.way {
        ExportOrImport::Export(way) => (
            EXPORTS.name,
            export::response_fields(id, transfer, way, tally),
        ),
        ExportOrImport::Import(way) => (
            IMPORTS.name,
            import::response_fields(context, &transfer.place, way, tally),
        ),
    };
    let (code, message) = tally.and_then(|tally| tally.failure.clone()).unzip();
    view[format!("{name}Arn")] = json!(transfer.arn(id));
    view[format!("{name}Status")] = json!(match (ended_at, &code) {
        (None, _) => "IN_PROGRESS",
        (_, None) => "COMPLETED",
        _ => "FAILED",
    });
    view["TableArn"] = json!(transfer.table_arn);
    view["TableId"] = json!(transfer.table_id);
    view["ClientToken"] = json!(transfer.token.as_ref().map(|(token, _)| token));
    view["StartTime"] = seconds(transfer.began_at);
    view["EndTime"] = json!(ended_at.map(seconds));
    view["FailureCode"] = json!(code);
    view["FailureMessage"] = json!(message);
    present(view)
}
