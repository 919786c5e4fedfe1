//! Dispatches table operations to their handlers.

use bytes::Bytes;
use serde_json::Value;

use crate::api::constraints::JsonRequestBody;
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::tables::backups::export_import_common::{EXPORTS, IMPORTS};
use crate::api::tables::backups::{continuous, export, import, on_demand, restore};
use crate::api::tables::{
    contributor_insights, create, delete, describe_and_list, kinesis, limits_and_endpoints, policy,
    replicas, tags, ttl, update,
};

/// Runs a table operation; `None` when the name is none of them.
pub(crate) async fn dispatch(
    operation: &str,
    context: &RequestContext<'_>,
    body: &Bytes,
) -> Option<Result<Vec<u8>, ApiError>> {
    if !OPERATIONS.contains(&operation) {
        return None;
    }
    // Boxed, so that these large futures do not inflate those of item requests.
    Some(Box::pin(run(operation, context, body)).await)
}

/// The operations that `run` handles. The name is checked before parsing the body, which may be large and belong to another
/// handler.
const OPERATIONS: &[&str] = &[
    "CreateTable",
    "DescribeTable",
    "ListTables",
    "UpdateTable",
    "DeleteTable",
    "TagResource",
    "UntagResource",
    "ListTagsOfResource",
    "UpdateTimeToLive",
    "DescribeTimeToLive",
    "PutResourcePolicy",
    "GetResourcePolicy",
    "DeleteResourcePolicy",
    "UpdateContributorInsights",
    "DescribeContributorInsights",
    "ListContributorInsights",
    "DescribeLimits",
    "DescribeEndpoints",
    "DescribeContinuousBackups",
    "UpdateContinuousBackups",
    "CreateBackup",
    "DescribeBackup",
    "ListBackups",
    "DeleteBackup",
    "RestoreTableFromBackup",
    "RestoreTableToPointInTime",
    "ExportTableToPointInTime",
    "DescribeExport",
    "ListExports",
    "ImportTable",
    "DescribeImport",
    "ListImports",
    "EnableKinesisStreamingDestination",
    "DisableKinesisStreamingDestination",
    "UpdateKinesisStreamingDestination",
    "DescribeKinesisStreamingDestination",
    "CreateGlobalTable",
    "DescribeGlobalTable",
    "ListGlobalTables",
];

async fn run(
    operation: &str,
    context: &RequestContext<'_>,
    bytes: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let body = JsonRequestBody::parse(bytes)?;
    let fields = body.fields();
    let answer = match operation {
        "CreateTable" => create::create(context, &body).await,
        "DescribeTable" => describe_and_list::describe(context, &body).await,
        "ListTables" => describe_and_list::list(context, &body).await,
        "UpdateTable" => update::update(context, &body).await,
        "DeleteTable" => delete::delete(context, &body).await,
        "TagResource" => tags::tag(context, &body).await,
        "UntagResource" => tags::untag(context, &body).await,
        "ListTagsOfResource" => tags::list(context, &body).await,
        "UpdateTimeToLive" => ttl::update(context, &body).await,
        "DescribeTimeToLive" => ttl::describe(context, &body).await,
        "PutResourcePolicy" => policy::put(context, &body).await,
        "GetResourcePolicy" => policy::get(context, &body).await,
        "DeleteResourcePolicy" => policy::delete(context, &body).await,
        "EnableKinesisStreamingDestination" => kinesis::enable(context, &fields).await,
        "DisableKinesisStreamingDestination" => kinesis::disable(context, &fields).await,
        "UpdateKinesisStreamingDestination" => kinesis::update(context, &fields).await,
        "DescribeKinesisStreamingDestination" => kinesis::describe(context, &body).await,
        "UpdateContributorInsights" => contributor_insights::update(context, &fields).await,
        "DescribeContributorInsights" => contributor_insights::describe(context, &fields).await,
        "ListContributorInsights" => contributor_insights::list(context, &fields).await,
        "DescribeLimits" => Ok(limits_and_endpoints::limits()),
        "DescribeEndpoints" => Ok(limits_and_endpoints::endpoints(context)),
        "DescribeContinuousBackups" => continuous::describe(context, &body).await,
        "UpdateContinuousBackups" => continuous::update(context, &body).await,
        "CreateBackup" => on_demand::create(context, &fields).await,
        "DescribeBackup" => on_demand::describe(context, &fields).await,
        "ListBackups" => on_demand::list(context, &fields).await,
        "DeleteBackup" => on_demand::delete(context, &fields).await,
        "RestoreTableFromBackup" => restore::from_backup(context, &fields).await,
        "RestoreTableToPointInTime" => restore::to_point_in_time(context, &fields).await,
        "ExportTableToPointInTime" => export::export(context, &fields, bytes).await,
        "DescribeExport" => EXPORTS.describe(context, &fields).await,
        "ListExports" => EXPORTS.list(context, &fields).await,
        "ImportTable" => import::import(context, &fields, bytes).await,
        "DescribeImport" => IMPORTS.describe(context, &fields).await,
        "ListImports" => IMPORTS.list(context, &fields).await,
        "CreateGlobalTable" | "DescribeGlobalTable" | "ListGlobalTables" => {
            replicas::answer_legacy(operation, &fields)
        }
        _ => Err(ApiError::unknown_operation()),
    };
    answer.map(|answer: Value| answer.to_string().into_bytes())
}
