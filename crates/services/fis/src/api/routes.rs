//! Decodes a call of the FIS REST API into its operation and request parameters.

use quorate_wire::framework::{ApiHandlerError, ServiceProtocol};
use quorate_wire::model::OperationEnum;
use serde_json::{Map, Value, json};

use quorate_wire::service::AuthenticatedApiCall;

use crate::api::model::Op;

/// Method, path with `*` for the name of a resource, and operation.
#[rustfmt::skip]
const ROUTES: &[(&str, &str, Op)] = &[
    ("POST", "/experimentTemplates", Op::CreateExperimentTemplate),
    ("GET", "/experimentTemplates", Op::ListExperimentTemplates),
    ("GET", "/experimentTemplates/*", Op::GetExperimentTemplate),
    ("PATCH", "/experimentTemplates/*", Op::UpdateExperimentTemplate),
    ("DELETE", "/experimentTemplates/*", Op::DeleteExperimentTemplate),
    ("POST", "/experiments", Op::StartExperiment),
    ("GET", "/experiments", Op::ListExperiments),
    ("GET", "/experiments/*", Op::GetExperiment),
    ("DELETE", "/experiments/*", Op::StopExperiment),
    ("GET", "/experiments/*/resolvedTargets", Op::ListExperimentResolvedTargets),
    ("GET", "/actions", Op::ListActions),
    ("GET", "/actions/*", Op::GetAction),
    ("GET", "/targetResourceTypes", Op::ListTargetResourceTypes),
    ("GET", "/targetResourceTypes/*", Op::GetTargetResourceType),
    ("GET", "/tags/*", Op::ListTagsForResource),
    ("POST", "/tags/*", Op::TagResource),
    ("DELETE", "/tags/*", Op::UntagResource),
];

pub(super) fn decode(
    call: &AuthenticatedApiCall,
) -> Result<(String, Map<String, Value>), ApiHandlerError> {
    let (path, query) = call.target.split_once('?').unwrap_or((&call.target, ""));
    let mut parts: Vec<&str> = path.split('/').collect();
    let name = parts.get_mut(2).map(|part| std::mem::replace(part, "*"));
    let pattern = parts.join("/");
    let route = ROUTES
        .iter()
        .find(|route| route.0 == call.method.as_str() && route.1 == pattern);
    let (.., operation) =
        route.ok_or_else(|| ApiHandlerError::NotOffered(format!("{} {pattern}", call.method)))?;
    let in_path = ["id", "experimentId", "resourceArn", "resourceType"]
        .into_iter()
        .find(|member| operation.signature().has(member));
    let in_path = in_path
        .zip(name)
        .map(|(member, name)| format!("{member}={name}"))
        .unwrap_or_default();
    let mut members = if call.body.is_empty() {
        Map::new()
    } else {
        ServiceProtocol::Rest.decode(call)?.1
    };
    let parameters =
        form_urlencoded::parse(query.as_bytes()).chain(form_urlencoded::parse(in_path.as_bytes()));
    let (tag_keys, single): (Vec<_>, Vec<_>) = parameters.partition(|(name, _)| name == "tagKeys");
    members.extend(
        single
            .into_iter()
            .map(|(name, text)| (name.into_owned(), json!(text))),
    );
    if !tag_keys.is_empty() {
        members.insert(
            "tagKeys".into(),
            tag_keys.into_iter().map(|(_, key)| key).collect(),
        );
    }
    Ok((operation.name().to_owned(), members))
}
