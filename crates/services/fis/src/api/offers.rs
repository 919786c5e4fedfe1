//! The operations that list the supported FIS actions and resource types.

use quorate_wire::frame::Refusal;
use serde_json::{Value, json};

use crate::api::request::{Request, with};
use crate::offerings::{self, ACTIONS, Offer, Parameter, RESOURCE_TYPES, ResourceType, listed};

pub(super) fn action(request: &Request<'_>) -> Result<Value, Refusal> {
    let offer = offerings::offer(request.name());
    let offer = offer.ok_or_else(|| not_offered(request, ACTIONS.iter().map(|offer| offer.id)))?;
    Ok(json!({ "action": with(of_action(request, offer), parameters(offer.parameters)) }))
}

pub(super) fn actions(request: &Request<'_>) -> Result<Value, Refusal> {
    let item = |offer: &Offer| (offer.id.to_owned(), of_action(request, offer));
    request.page("actions", ACTIONS.iter().map(item).collect())
}

pub(super) fn resource_type(request: &Request<'_>) -> Result<Value, Refusal> {
    let known = offerings::resource_type(request.name());
    let known = known.ok_or_else(|| not_offered(request, RESOURCE_TYPES.iter().map(|t| t.name)))?;
    Ok(json!({ "targetResourceType": with(of_type(known), parameters(known.parameters)) }))
}

pub(super) fn resource_types(request: &Request<'_>) -> Result<Value, Refusal> {
    let item = |known: &ResourceType| (known.name.to_owned(), of_type(known));
    let items = RESOURCE_TYPES.iter().map(item).collect();
    request.page("targetResourceTypes", items)
}

fn not_offered(request: &Request<'_>, offered: impl Iterator<Item = &'static str>) -> Refusal {
    Refusal::NotFound(format!(
        "Quorate does not offer {}. It offers {}.",
        request.name(),
        listed(offered)
    ))
}

fn of_action(request: &Request<'_>, offer: &Offer) -> Value {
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

fn parameters(all: &[Parameter]) -> Value {
    let shape = |p: &Parameter| json!({ "description": p.description, "required": p.is_required });
    json!({ "parameters": all.iter().map(|p| (p.name, shape(p))).collect::<Value>() })
}
