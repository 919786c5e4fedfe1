//! Validates the class, encryption and stream settings of a DynamoDB table.

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::streams::view_of;
use crate::api::tables::request::{SseSpecificationParam, StreamSpecificationRequest};
use crate::model::{StreamImageSelection, TableClass};

const DEFAULT_KEY: &str = "alias/aws/dynamodb";

/// Parses `TableClass`, for which AWS has a special error message.
pub(in crate::api::tables) fn table_class(text: &str) -> Result<TableClass, ApiError> {
    match text {
        "STANDARD" => Ok(TableClass::Standard),
        "STANDARD_INFREQUENT_ACCESS" => Ok(TableClass::InfrequentAccess),
        _ => Err(ApiError::validation(
            "Invalid table-class parameter provided. Please try again with a valid table-class value: [STANDARD, \
             STANDARD_INFREQUENT_ACCESS].",
        )),
    }
}

/// The ARN of the key that the table is to be encrypted with; `None` where encryption is not asked for.
pub(in crate::api::tables) fn sse(
    context: &RequestContext<'_>,
    request: &SseSpecificationParam<'_>,
) -> Result<Option<String>, ApiError> {
    if !request.enabled.unwrap_or(false) {
        if request.kind.is_some() {
            return Err(ApiError::invalid(
                "SSEType can not be specified if Enabled is false",
            ));
        }
        if request.key.is_some() {
            return Err(ApiError::invalid(
                "KMSMasterKeyId can not be specified if Enabled is false",
            ));
        }
        return Ok(None);
    }
    match (request.kind, request.key) {
        (Some("AES256"), _) => Err(ApiError::invalid("SSEType AES256 is not supported")),
        (None, Some(_)) => Err(ApiError::invalid(
            "SSEType KMS is required if KMSMasterKeyId is specified",
        )),
        (_, key) => {
            let arn = key_arn(context, key.unwrap_or(DEFAULT_KEY));
            Ok(Some(quorate_kms::bind(context.catalog().view(), &arn)?))
        }
    }
}

/// The ARN of a key that is named by ARN, alias or id.
fn key_arn(context: &RequestContext<'_>, key: &str) -> String {
    if key.starts_with("arn:") {
        key.to_owned()
    } else if key.starts_with("alias/") {
        context.arn("kms", key.to_owned())
    } else {
        context.arn("kms", format!("key/{key}"))
    }
}

/// `StreamSpecification` of a table that is being created: what its stream holds, if it has one.
pub(in crate::api::tables) fn stream_at_creation(
    request: &StreamSpecificationRequest<'_>,
) -> Result<Option<StreamImageSelection>, ApiError> {
    match (request.enabled.unwrap_or(false), request.view) {
        (true, None) => Err(ApiError::invalid(
            "Table is being created with a stream enabled, UpdateViewType is required",
        )),
        (false, Some(_)) => Err(ApiError::invalid(
            "Table is being created with a stream disabled, UpdateViewType should not be specified",
        )),
        (_, view) => Ok(view.map(view_of)),
    }
}
