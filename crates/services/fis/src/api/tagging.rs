//! The operations on the tags of templates and experiments.

use quorate_wire::framework::{ApiHandlerError, TagMap};
use serde_json::{Value, json};

use quorate_control::{StoredRecord, Txn};

use crate::api::request::FisRequest;
use crate::api::{experiments, templates};
use crate::experiment::Experiment;
use crate::template::ExperimentTemplate;

/// The template or experiment that an ARN names.
enum TemplateOrExperiment {
    Template(Box<StoredRecord<ExperimentTemplate>>),
    Experiment(Box<StoredRecord<Experiment>>),
}

impl TemplateOrExperiment {
    async fn find(request: &FisRequest<'_>) -> Result<TemplateOrExperiment, ApiHandlerError> {
        let arn = request.name();
        if let Some(id) = arn.strip_prefix(&request.arn("experiment-template", "")) {
            return Ok(TemplateOrExperiment::Template(
                templates::find(request, id).await?.into(),
            ));
        }
        if let Some(id) = arn.strip_prefix(&request.arn("experiment", "")) {
            let stored = experiments::find(request, id).await?;
            return Ok(TemplateOrExperiment::Experiment(stored.into()));
        }
        Err(ApiHandlerError::Invalid(format!(
            "{arn} is not the ARN of an experiment or a template in {}.",
            request.region.name
        )))
    }

    fn tags(&self) -> TagMap {
        match self {
            TemplateOrExperiment::Template(stored) => stored.record.tags.clone(),
            TemplateOrExperiment::Experiment(stored) => stored.record.tags.clone(),
        }
    }

    async fn write(
        &self,
        request: &FisRequest<'_>,
        tags: TagMap,
    ) -> Result<Value, ApiHandlerError> {
        let txn = match self {
            TemplateOrExperiment::Template(stored) => {
                let record = stored.record.clone();
                Txn::new().replace(stored, &ExperimentTemplate { tags, ..record })
            }
            TemplateOrExperiment::Experiment(stored) => {
                let record = stored.record.clone();
                Txn::new().replace(stored, &Experiment { tags, ..record })
            }
        };
        request.region.catalog.commit(txn).await?;
        Ok(json!({}))
    }
}

pub(super) async fn list(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    Ok(json!({ "tags": TemplateOrExperiment::find(request).await?.tags() }))
}

pub(super) async fn change(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let tagged = TemplateOrExperiment::find(request).await?;
    let tags = request.tag_change()?.apply(&tagged.tags())?;
    tagged.write(request, tags).await
}
