//! The operations that list the supported FIS actions and resource types.

use quorate_wire::framework::ApiHandlerError;
use serde_json::{Value, json};

use crate::api::request::{FisRequest, with};
use crate::offerings::{
    self, ACTIONS, ActionDefinition, ParameterDefinition, RESOURCE_TYPES, ResourceType, listed,
};

pub(super) fn action(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let offer = offerings::offer(request.name());
    let offer = offer.ok_or_else(|| not_offered(request, ACTIONS.iter().map(|offer| offer.id)))?;
    Ok(json!({ "action": with(of_action(request, offer), parameters(offer.parameters)) }))
}

pub(super) fn actions(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let item = |offer: &ActionDefinition| (offer.id.to_owned(), of_action(request, offer));
    request.page("actions", ACTIONS.iter().map(item).collect())
}

pub(super) fn resource_type(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let known = offerings::resource_type(request.name());
    let known = known.ok_or_else(|| not_offered(request, RESOURCE_TYPES.iter().map(|t| t.name)))?;
    Ok(json!({ "targetResourceType": with(of_type(known), parameters(known.parameters)) }))
}

pub(super) fn resource_types(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    let item = |known: &ResourceType| (known.name.to_owned(), of_type(known));
    let items = RESOURCE_TYPES.iter().map(item).collect();
    request.page("targetResourceTypes", items)
}

fn not_offered(
    request: &FisRequest<'_>,
    offered: impl Iterator<Item = &'static str>,
) -> ApiHandlerError {
    ApiHandlerError::NotFound(format!(
        "Quorate does not offer {}. It offers {}.",
        request.name(),
        listed(offered)
    ))
}

fn of_action(request: &FisRequest<'_>, offer: &ActionDefinition) -> Value {
    let targets = offer.target.into_iter();
    let targets = targets.map(|(key, name)| (key, json!({ "resourceType": name })));
    json!({
        "id": offer.id,
        "arn": request.arn("action", offer.id),
        "description": offer.description,
        "targets": targets.collect::<Value>(),
        "tags": {},
    })
}

fn of_type(known: &ResourceType) -> Value {
    json!({ "resourceType": known.name, "description": known.description })
}

fn parameters(all: &[ParameterDefinition]) -> Value {
    let shape = |p: &ParameterDefinition| json!({ "description": p.description, "required": p.is_required });
    json!({ "parameters": all.iter().map(|p| (p.name, shape(p))).collect::<Value>() })
}
