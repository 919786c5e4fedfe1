//! `SimulateCustomPolicy` and `SimulatePrincipalPolicy`: the evaluator's decisions, without a call.

use std::sync::Arc;

use quorate_base::UnixMillis;
use quorate_policy::{
    CallerPermissions, GlobalConditionContext, NamedPolicy, Policy,
    PolicyDocumentKind as PolicyKind, Principal, RequiredPermission,
};
use quorate_wire::framework::ApiHandlerError;
use quorate_wire::xml::XmlElement;

use crate::account_snapshot::AccountSnapshot;
use crate::api::model::{Input, Op};
use crate::api::request_context::{IamRequest, XmlActionResult};
use crate::error::{IamError, Result, require};
use crate::model::{EntityKind, IamEntity};

/// The work limit of a policy simulation: the number of decisions times the bytes of policy that each one evaluates.
const WORK_MAX: usize = 256 << 10;

fn given(member: &str, documents: &[String], kind: PolicyKind) -> Result<Vec<NamedPolicy>> {
    require(
        documents.concat().len() <= 65_536,
        "The policies of a simulation have at most 64 KiB.",
    )?;
    documents
        .iter()
        .zip(1..)
        .map(|(text, number)| {
            Ok((
                format!("{member}.{number}"),
                Arc::new(Policy::parse(text, kind)?),
            ))
        })
        .collect()
}

fn permissions(request: &IamRequest<'_>, account: &AccountSnapshot) -> Result<CallerPermissions> {
    let input = request.input;
    require(
        input
            .resource_owner
            .admits(&format!("arn:aws:iam::{}:root", request.caller.account)),
        "ResourceOwner must be this account: there are no others.",
    )?;
    let mut permissions = if request.action == Op::SimulatePrincipalPolicy {
        let arn = request.input.policy_source_arn.required_text()?;
        let found = account
            .all()
            .find(|it| it.kind != EntityKind::Policy && it.arn() == arn);
        account.permissions_of(found.ok_or_else(|| IamError::NotFound("entity", arn.to_owned()))?)
    } else {
        account.permissions_of(&IamEntity::new(
            EntityKind::User,
            request.caller.account.as_str(),
            "/",
            "simulated",
        ))
    };
    permissions.policies.extend(given(
        input.policy_input_list.name,
        input.policy_input_list.items(),
        PolicyKind::Identity,
    )?);
    permissions.boundary = given(
        input.permissions_boundary_policy_input_list.name,
        input.permissions_boundary_policy_input_list.items(),
        PolicyKind::Identity,
    )?
    .pop()
    .or(permissions.boundary);
    permissions.arn = request
        .input
        .caller_arn
        .non_empty()
        .map_or(permissions.arn, str::to_owned);
    Ok(permissions)
}

pub(super) fn simulate(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let input = request.input;
    let mut permissions = permissions(request, account)?;
    let mut need = RequiredPermission::new("", "").under(
        given(
            input.resource_policy.name,
            input
                .resource_policy
                .cloned()
                .filter(|text| !text.is_empty())
                .as_slice(),
            PolicyKind::Resource,
        )?
        .pop()
        .map(|(_, policy)| policy),
    );
    let mut circumstances = GlobalConditionContext {
        now_s: UnixMillis::now().seconds(),
        ..GlobalConditionContext::default()
    };
    for entry in input.context_entries.items() {
        let name = entry["ContextKeyName"]
            .as_str()
            .ok_or(ApiHandlerError::Missing("ContextKeyName"))?;
        let values = entry["ContextKeyValues"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(serde_json::Value::as_str);
        let first = values.clone().next().unwrap_or_default();
        let invalid = || IamError::Invalid(format!("The value of {name} cannot be read."));
        match name.to_ascii_lowercase().as_str() {
            "aws:currenttime" => {
                circumstances.now_s = UnixMillis::from_iso8601(first)
                    .ok_or_else(invalid)?
                    .seconds()
            }
            "aws:epochtime" => circumstances.now_s = first.parse().map_err(|_| invalid())?,
            "aws:requestedregion" => circumstances.region = first,
            "aws:securetransport" => {
                circumstances.is_secure = first.parse().map_err(|_| invalid())?
            }
            "aws:sourceip" => circumstances.source = Some(first.parse().map_err(|_| invalid())?),
            "aws:useragent" => circumstances.user_agent = Some(first),
            "aws:userid" => permissions.id = first.to_owned(),
            "aws:username" => permissions.principal = Principal::User(first.to_owned()),
            _ => need
                .keys
                .extend(values.map(|value| (name.to_owned().into(), value.to_owned()))),
        }
    }
    permissions.keys.extend(
        need.keys
            .iter()
            .map(|(name, value)| (name.to_string(), value.clone())),
    );
    let [actions, mut resources] = [&input.action_names, &input.resource_arns]
        .map(|list| Vec::from_iter(list.items().iter().map(String::as_str)));
    if resources.is_empty() {
        resources.push("*");
    }
    check_size(input, &actions, &resources)?;
    let mut results = Vec::new();
    for (action, resource) in actions
        .iter()
        .flat_map(|action| resources.iter().map(move |resource| (*action, *resource)))
    {
        (need.action, need.resource) = (action.to_owned(), resource.to_owned());
        let decision = match permissions.evaluate(&need, &circumstances) {
            Ok(()) => "allowed",
            Err(denial) if denial.statement.is_some() => "explicitDeny",
            Err(_) => "implicitDeny",
        };
        let result = XmlElement::new("member")
            .field("EvalActionName", action)
            .field("EvalResourceName", resource)
            .field("EvalDecision", decision);
        results.push((format!("{:04}", results.len()), result));
    }
    request.page("EvaluationResults", results)
}

fn check_size(input: &Input, actions: &[&str], resources: &[&str]) -> Result<()> {
    let longest = actions
        .iter()
        .chain(resources)
        .map(|text| text.len())
        .max()
        .unwrap_or(0);
    let work = actions.len()
        * resources.len()
        * (64
            + longest
            + quorate_wire::in_process_client::texts(
                &serde_json::json!(input.context_entries.items()),
                "ContextKeyValues",
            )
            .iter()
            .map(|value| value.len() + 1)
            .sum::<usize>());
    require(
        (1..=WORK_MAX).contains(&work),
        "A simulation needs an action, and has space for about 1000 pairs of action and resource.",
    )?;
    let documents = [
        input.policy_input_list.items().concat(),
        input
            .permissions_boundary_policy_input_list
            .items()
            .concat(),
        input.resource_policy.cloned().unwrap_or_default(),
    ];
    require(
        work * documents.concat().len() <= WORK_MAX << 10,
        "Ask for fewer decisions with policies of this size.",
    )
}
