//! The operations on the tags of templates and experiments.

use quorate_wire::framework::{ApiCallError, TagMap};
use serde_json::{Value, json};

use quorate_control::{StoredRecord, Txn};

use crate::api::request::FisRequest;
use crate::api::{experiments, templates};
use crate::experiment::Experiment;
use crate::template::ExperimentTemplate;

/// The template or experiment that an ARN names.
enum TaggedResource {
    Template(Box<StoredRecord<ExperimentTemplate>>),
    Experiment(Box<StoredRecord<Experiment>>),
}

impl TaggedResource {
    async fn find(request: &FisRequest<'_>) -> Result<TaggedResource, ApiCallError> {
        let arn = request.name();
        if let Some(id) = arn.strip_prefix(&request.arn("experiment-template", "")) {
            return Ok(TaggedResource::Template(
                templates::find(request, id).await?.into(),
            ));
        }
        if let Some(id) = arn.strip_prefix(&request.arn("experiment", "")) {
            let stored = experiments::find(request, id).await?;
            return Ok(TaggedResource::Experiment(stored.into()));
        }
        Err(ApiCallError::Invalid(format!(
            "{arn} is not the ARN of an experiment or a template in {}.",
            request.region.name
        )))
    }

    fn tags(&self) -> TagMap {
        match self {
            TaggedResource::Template(stored) => stored.record.tags.clone(),
            TaggedResource::Experiment(stored) => stored.record.tags.clone(),
        }
    }

    async fn write(&self, request: &FisRequest<'_>, tags: TagMap) -> Result<Value, ApiCallError> {
        let txn = match self {
            TaggedResource::Template(stored) => {
                let record = stored.record.clone();
                Txn::new().replace(stored, &ExperimentTemplate { tags, ..record })
            }
            TaggedResource::Experiment(stored) => {
                let record = stored.record.clone();
                Txn::new().replace(stored, &Experiment { tags, ..record })
            }
        };
        request.region.catalog.commit(txn).await?;
        Ok(json!({}))
    }
}

pub(super) async fn list(request: &FisRequest<'_>) -> Result<Value, ApiCallError> {
    Ok(json!({ "tags": TaggedResource::find(request).await?.tags() }))
}

pub(super) async fn change(request: &FisRequest<'_>) -> Result<Value, ApiCallError> {
    let tagged = TaggedResource::find(request).await?;
    let tags = request.tag_change()?.apply(&tagged.tags())?;
    tagged.write(request, tags).await
}
