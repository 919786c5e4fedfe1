//! The operations on the tags of templates and experiments.

use quorate_wire::frame::{Refusal, TagMap};
use serde_json::{Value, json};

use quorate_control::{Stored, Txn};

use crate::api::request::Request;
use crate::api::{experiments, templates};
use crate::experiment::Experiment;
use crate::template::Template;

/// The template or experiment that an ARN names.
enum Tagged {
    Template(Box<Stored<Template>>),
    Experiment(Box<Stored<Experiment>>),
}

impl Tagged {
    async fn find(request: &Request<'_>) -> Result<Tagged, Refusal> {
        let arn = request.name();
        if let Some(id) = arn.strip_prefix(&request.arn("experiment-template", "")) {
            return Ok(Tagged::Template(templates::find(request, id).await?.into()));
        }
        if let Some(id) = arn.strip_prefix(&request.arn("experiment", "")) {
            let stored = experiments::find(request, id).await?;
            return Ok(Tagged::Experiment(stored.into()));
        }
        Err(Refusal::Invalid(format!(
            "{arn} is not the ARN of an experiment or a template in {}.",
            request.region.name
        )))
    }

    fn tags(&self) -> TagMap {
        match self {
            Tagged::Template(stored) => stored.record.tags.clone(),
            Tagged::Experiment(stored) => stored.record.tags.clone(),
        }
    }

    async fn write(&self, request: &Request<'_>, tags: TagMap) -> Result<Value, Refusal> {
        let txn = match self {
            Tagged::Template(stored) => {
                let record = stored.record.clone();
                Txn::new().replace(stored, &Template { tags, ..record })
            }
            Tagged::Experiment(stored) => {
                let record = stored.record.clone();
                Txn::new().replace(stored, &Experiment { tags, ..record })
            }
        };
        request.region.catalog.commit(txn).await?;
        Ok(json!({}))
    }
}

pub(super) async fn list(request: &Request<'_>) -> Result<Value, Refusal> {
    Ok(json!({ "tags": Tagged::find(request).await?.tags() }))
}

pub(super) async fn change(request: &Request<'_>) -> Result<Value, Refusal> {
    let tagged = Tagged::find(request).await?;
    let tags = request.tag_change()?.apply(&tagged.tags())?;
    tagged.write(request, tags).await
}
