//! `SimulateCustomPolicy` and `SimulatePrincipalPolicy`: the evaluator's decisions, without a call.

use std::sync::Arc;

use quorate_base::UnixMillis;
use quorate_policy::{Circumstances, Kind as PolicyKind, Named, Need, Policy, Principal, Rights};
use quorate_wire::query::Params;
use quorate_wire::xml::Element;

use crate::account::Account;
use crate::api::request::{Reply, Request};
use crate::error::{IamError, Result, require};
use crate::model::{Entity, Kind};

/// Of the number of decisions, times the bytes that each one is about.
const WORK_MAX: usize = 256 << 10;

fn given(request: &Request<'_>, member: &str, kind: PolicyKind) -> Result<Vec<Named>> {
    let documents = request.params.leaves(member);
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

fn rights(request: &Request<'_>, account: &Account) -> Result<Rights> {
    let mut rights = if request.action == "SimulatePrincipalPolicy" {
        let arn = request.params.required("PolicySourceArn")?;
        let found = account
            .all()
            .find(|it| it.kind != Kind::Policy && it.arn() == arn);
        account.rights_of(found.ok_or_else(|| IamError::NotFound("entity", arn.to_owned()))?)
    } else {
        account.rights_of(&Entity::new(
            Kind::User,
            request.caller.account.as_str(),
            "/",
            "simulated",
        ))
    };
    rights
        .policies
        .extend(given(request, "PolicyInputList", PolicyKind::Identity)?);
    rights.boundary = given(
        request,
        "PermissionsBoundaryPolicyInputList",
        PolicyKind::Identity,
    )?
    .pop()
    .or(rights.boundary);
    rights.arn = request
        .params
        .text("CallerArn")
        .map_or(rights.arn, str::to_owned);
    Ok(rights)
}

pub(super) fn simulate(request: &Request<'_>, account: &mut Account) -> Reply {
    let (params, mut rights) = (&request.params, rights(request, account)?);
    let mut need = Need::new("", "").under(
        given(request, "ResourcePolicy", PolicyKind::Resource)?
            .pop()
            .map(|(_, policy)| policy),
    );
    let mut circumstances = Circumstances {
        now_s: UnixMillis::now().seconds(),
        ..Circumstances::default()
    };
    for entry in params.structures("ContextEntries", "member") {
        let (name, values) = (
            entry.required("ContextKeyName")?,
            entry.leaves("ContextKeyValues"),
        );
        let first = values.first().copied().unwrap_or_default();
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
            "aws:userid" => rights.id = first.to_owned(),
            "aws:username" => rights.principal = Principal::User(first.to_owned()),
            _ => need = need.key(name, values),
        }
    }
    rights.keys.extend(need.keys.clone());
    let (actions, mut resources) = (
        params.list("ActionNames", "member"),
        params.list("ResourceArns", "member"),
    );
    if resources.is_empty() {
        resources.push("*");
    }
    check_size(params, &actions, &resources)?;
    let mut results = Vec::new();
    for (action, resource) in actions
        .iter()
        .flat_map(|action| resources.iter().map(move |resource| (*action, *resource)))
    {
        (need.action, need.resource) = (action.to_owned(), resource.to_owned());
        let decision = match rights.judge(&need, &circumstances) {
            Ok(()) => "allowed",
            Err(denial) if denial.statement.is_some() => "explicitDeny",
            Err(_) => "implicitDeny",
        };
        let result = Element::new("member")
            .field("EvalActionName", action)
            .field("EvalResourceName", resource)
            .field("EvalDecision", decision);
        results.push((format!("{:04}", results.len()), result));
    }
    request.page("EvaluationResults", results)
}

fn check_size(params: &Params<'_>, actions: &[&str], resources: &[&str]) -> Result<()> {
    let longest = actions
        .iter()
        .chain(resources)
        .map(|text| text.len())
        .max()
        .unwrap_or(0);
    let work = actions.len()
        * resources.len()
        * (64 + longest + params.leaves("ContextEntries").concat().len());
    require(
        (1..=WORK_MAX).contains(&work),
        "A simulation needs an action, and has room for about 1000 pairs of action and resource.",
    )?;
    let documents = [
        "PolicyInputList",
        "PermissionsBoundaryPolicyInputList",
        "ResourcePolicy",
    ]
    .map(|member| params.leaves(member).concat());
    require(
        work * documents.concat().len() <= WORK_MAX << 10,
        "Ask for fewer decisions with policies of this size.",
    )
}
