//! `TagResource`, `UntagResource` and `ListTagsOfResource`.

use serde_json::{Value, json};

use crate::api::constraints::JsonRequestBody;
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::tables::request::read_tags;
use crate::api::tables::resource_arn::{change_resource, named_resource, read_resource};
use crate::api::tables::validation;
use crate::model::{TableRecord, TableStatus};

/// `TagResource`: sets tags.
pub(super) async fn tag(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let fields = body.fields();
    let requests = read_tags(&fields)?;
    let resource = named_resource(context, &fields)?;
    let requests = requests.unwrap_or_default();
    if requests.is_empty() {
        return Err(ApiError::validation(
            "Atleast one Tag needs to be provided as Input.",
        ));
    }
    let tags = validation::tags(&requests)?;
    change_resource(context, &resource, |record| {
        settled(resource.name, record)?;
        record.tags.extend(tags.clone());
        if record
            .tags
            .keys()
            .filter(|key| !key.starts_with("aws:"))
            .count()
            > validation::TAGS_MAX
        {
            return Err(validation::too_many_tags());
        }
        Ok(())
    })
    .await?;
    Ok(json!({}))
}

/// `UntagResource`: removes tags; one that is not there is no error.
pub(super) async fn untag(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let fields = body.fields();
    let keys = fields.strings("TagKeys")?;
    let resource = named_resource(context, &fields)?;
    let keys = keys.unwrap_or_default();
    if keys.is_empty() {
        return Err(ApiError::validation(
            "Atleast one Tag Key needs to be provided as Input.",
        ));
    }
    if keys.len() > validation::TAGS_MAX {
        return Err(validation::too_many_tags());
    }
    let keys: Vec<&str> = keys
        .into_iter()
        .map(validation::tag_key)
        .collect::<Result<_, _>>()?;
    if let Some(key) = keys.iter().find(|key| key.starts_with("aws:")) {
        return Err(ApiError::validation(format!(
            "Tag Key cannot be prefixed with aws:, Key: {key}"
        )));
    }
    change_resource(context, &resource, |record| {
        settled(resource.name, record)?;
        for key in &keys {
            record.tags.remove(*key);
        }
        Ok(())
    })
    .await?;
    Ok(json!({}))
}

/// `ListTagsOfResource`: all tags, in the order of their keys. AWS's model has pagination, but AWS never paginates.
pub(super) async fn list(
    context: &RequestContext<'_>,
    body: &JsonRequestBody<'_>,
) -> Result<Value, ApiError> {
    let fields = body.fields();
    fields.string("NextToken")?;
    let resource = named_resource(context, &fields)?;
    let read = read_resource(context, &resource).await?;
    let tags = read.record.tags.iter();
    let tags: Vec<Value> = tags
        .map(|(key, value)| json!({ "Key": key, "Value": value }))
        .collect();
    Ok(json!({ "Tags": tags }))
}

/// Refuses tag changes on a table that is being created or deleted.
fn settled(name: &str, record: &TableRecord) -> Result<(), ApiError> {
    match record.status {
        TableStatus::Creating => Err(ApiError::in_use(format_args!(
            "Table is being created: {name}"
        ))),
        TableStatus::Deleting => Err(ApiError::in_use(format_args!(
            "Table is being deleted: {name}"
        ))),
        TableStatus::Updating | TableStatus::Active => Ok(()),
    }
}
