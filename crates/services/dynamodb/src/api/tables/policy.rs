//! `PutResourcePolicy`, `GetResourcePolicy` and `DeleteResourcePolicy`.

use serde_json::{Value, json};

use crate::api::constraints::{ConstraintViolations, JsonFields, JsonRequestBody, ParameterPath};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::tables::resource_arn::{
    TableResourceArn, change_resource, named_resource, read_resource,
};
use crate::api::tables::validation;
use crate::model::TableRecord;

/// The expected revision with which a caller requires that no policy exists yet.
const NO_POLICY: &str = "NO_POLICY";

/// `PutResourcePolicy`.
pub(super) async fn put(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let fields = body.fields();
    let policy = fields.string("Policy")?;
    let expected = fields.string("ExpectedRevisionId")?;
    // Ignore `ConfirmRemoveSelfResourceAccess`: no policy restricts an administrator's access key, so a policy can always be
    // removed.
    fields.boolean("ConfirmRemoveSelfResourceAccess")?;
    let mut violations = ConstraintViolations::new();
    violations.required(&ParameterPath::of("Policy"), policy);
    violations.finish()?;
    let resource = named_resource(context, &fields)?;
    let policy = validation::policy(policy.unwrap_or_default())?;
    let record = change_resource(context, &resource, |record| {
        check_revision(record, expected)?;
        if record.resource_policy.as_ref() != Some(&policy) {
            record.resource_policy = Some(policy.clone());
            record.resource_policy_revision += 1;
        }
        Ok(())
    })
    .await?;
    Ok(json!({ "RevisionId": record.resource_policy_revision.to_string() }))
}

/// `GetResourcePolicy`.
pub(super) async fn get(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let resource = named_resource(context, &body.fields())?;
    let record = read_resource(context, &resource).await?.record;
    let policy = record.resource_policy.ok_or_else(|| not_found(&resource))?;
    let revision = record.resource_policy_revision.to_string();
    Ok(json!({ "Policy": policy, "RevisionId": revision }))
}

/// `DeleteResourcePolicy`: no error when there is none and none was expected.
pub(super) async fn delete(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let fields: JsonFields<'_> = body.fields();
    let expected = fields.string("ExpectedRevisionId")?;
    let resource = named_resource(context, &fields)?;
    let read = read_resource(context, &resource).await?;
    if read.record.resource_policy.is_none() && expected.is_none() {
        return Ok(json!({}));
    }
    let record = change_resource(context, &resource, |record| {
        check_revision(record, expected)?;
        if record.resource_policy.take().is_some() {
            record.resource_policy_revision += 1;
        }
        Ok(())
    })
    .await?;
    Ok(json!({ "RevisionId": record.resource_policy_revision.to_string() }))
}

/// Checks that the policy is at the revision that the caller expects.
fn check_revision(record: &TableRecord, expected: Option<&str>) -> Result<(), ApiError> {
    let current = match &record.resource_policy {
        Some(_) => record.resource_policy_revision.to_string(),
        None => String::from(NO_POLICY),
    };
    match expected {
        Some(expected) if expected != current => Err(ApiError::dynamodb(
            "PolicyNotFoundException",
            format!("The resource-based policy does not have the revision {expected}"),
        )),
        _ => Ok(()),
    }
}

fn not_found(resource: &TableResourceArn<'_>) -> ApiError {
    ApiError::dynamodb(
        "PolicyNotFoundException",
        format!(
            "Resource-based policy not found for the provided ResourceArn: {}",
            resource.arn
        ),
    )
}
