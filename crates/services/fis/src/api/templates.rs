//! The operations on experiment templates.

use quorate_wire::framework::{ApiHandlerError, date};
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};

use crate::api::request::{FisRequest, require_same, with};
use crate::template::ExperimentTemplate;

/// AWS's quota of experiment templates.
const TEMPLATES_MAX: usize = 500;

pub(super) async fn create(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let (id, request_digest) = request.identity("EXT")?;
    let now = UnixMillis::now();
    let template = ExperimentTemplate {
        plan: request.plan(None)?,
        tags: request.tag_change()?.added,
        created_at: now,
        updated_at: now,
        request_digest,
    };
    template.plan.check()?;

    let catalog = &request.region.catalog;
    let all = catalog.list::<ExperimentTemplate>().await?;
    if let Some(first) = all.iter().find(|stored| stored.id == id) {
        require_same(&first.record.request_digest, &template.request_digest)?;
        return Ok(shape(request, &id, &first.record));
    }
    if all.len() >= TEMPLATES_MAX {
        return Err(ApiHandlerError::Quota(format!(
            "A region has at most {TEMPLATES_MAX} experiment templates. Delete one first."
        )));
    }
    catalog.commit(Txn::new().insert(&id, &template)).await?;
    Ok(shape(request, &id, &template))
}

pub(super) async fn find(
    request: &FisRequest<'_>,
    id: &str,
) -> Result<StoredRecord<ExperimentTemplate>, ApiHandlerError> {
    request.find("experiment template", id).await
}

pub(super) async fn get(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let stored = find(request, request.name()).await?;
    Ok(shape(request, &stored.id, &stored.record))
}

pub(super) async fn list(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let all = request.region.catalog.list::<ExperimentTemplate>().await?;
    let item =
        |s: &StoredRecord<ExperimentTemplate>| (s.id.clone(), summary(request, &s.id, &s.record));
    request.page("experimentTemplates", all.iter().map(item).collect())
}

/// Updates a template. Each field that is given replaces the template's.
pub(super) async fn update(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let stored = find(request, request.name()).await?;
    let mut plan = request.plan(Some(&stored.record.plan))?;
    // Terraform removes a configuration by sending an empty one.
    for configuration in [
        &mut plan.log_configuration,
        &mut plan.experiment_report_configuration,
    ] {
        configuration.take_if(|given| *given == json!({}));
    }
    plan.check()?;
    let template = ExperimentTemplate {
        plan,
        updated_at: UnixMillis::now(),
        ..stored.record.clone()
    };
    let txn = Txn::new().replace(&stored, &template);
    request.region.catalog.commit(txn).await?;
    Ok(shape(request, &stored.id, &template))
}

pub(super) async fn delete(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let stored = find(request, request.name()).await?;
    let txn = Txn::new().remove(&stored);
    request.region.catalog.commit(txn).await?;
    Ok(shape(request, &stored.id, &stored.record))
}

fn summary(request: &FisRequest<'_>, id: &str, template: &ExperimentTemplate) -> Value {
    json!({
        "id": id,
        "arn": request.arn("experiment-template", id),
        "description": template.plan.description,
        "creationTime": date(template.created_at),
        "lastUpdateTime": date(template.updated_at),
        "tags": template.tags,
    })
}

fn shape(request: &FisRequest<'_>, id: &str, template: &ExperimentTemplate) -> Value {
    let whole = with(summary(request, id, template), json!(template.plan));
    json!({ "experimentTemplate": whole })
}
