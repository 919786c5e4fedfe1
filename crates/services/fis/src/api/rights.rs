//! The rights that each operation needs.
//!
//! An experiment acts as an administrator, not as its role. So whoever writes or starts a template must hold the rights to its faults.

use serde_json::json;

use quorate_wire::access::{Need, pass_role, with_tagging};

use crate::api::request::{Request, parse, with};
use crate::catalogue::{Deed, offer};
use crate::experiment::Experiment;
use crate::refusal::Refusal;
use crate::tags::{Tags, check_tags};
use crate::template::{Plan, Template};

const TEMPLATE: &str = "experiment-template";

pub(super) async fn needs(request: &Request<'_>) -> Result<Vec<Need>, Refusal> {
    let (operation, name) = (request.operation, request.name.as_str());
    let action = format!("fis:{operation}");
    let (kind, id) = match operation {
        "CreateExperimentTemplate" | "ListExperimentTemplates" => (TEMPLATE, "*"),
        "GetExperimentTemplate" | "UpdateExperimentTemplate" | "DeleteExperimentTemplate" => {
            (TEMPLATE, name)
        }
        "StartExperiment" => (
            TEMPLATE,
            request.body["experimentTemplateId"].as_str().unwrap_or("*"),
        ),
        "GetExperiment" | "StopExperiment" | "ListExperimentResolvedTargets" => {
            ("experiment", name)
        }
        "GetAction" => ("action", name),
        "ListTagsForResource" | "TagResource" | "UntagResource" => name
            .rsplit(':')
            .next()
            .and_then(|end| end.split_once('/'))
            .unwrap_or_default(),
        "ListExperiments" | "ListActions" | "GetTargetResourceType" | "ListTargetResourceTypes" => {
            return Ok(vec![Need::new(action, "*")]);
        }
        _ => return Ok(Vec::new()),
    };
    // The ids of templates and of experiments begin differently.
    let catalog = &request.region.catalog;
    let (plan, tags) = catalog
        .read::<Template>(id)
        .await?
        .map(|it| (it.record.plan, it.record.tags))
        .unzip();
    let tags = tags.or(catalog
        .view()
        .read::<Experiment>(id)?
        .map(|it| it.record.tags));
    let own = Need::new(&action, request.arn(kind, id)).resource_tags(tags.unwrap_or_default());
    let added: Tags = request.field("tags")?;
    check_tags(&added)?;
    let (mut needs, plan): (_, Option<Plan>) = match operation {
        "CreateExperimentTemplate" => (
            with_tagging(own, &added, &[]),
            Some(parse(request.body.clone())?),
        ),
        "UpdateExperimentTemplate" => (
            vec![own],
            plan.map(|plan| parse(with(json!(plan), request.body.clone())))
                .transpose()?,
        ),
        "StartExperiment" => {
            let experiment = Need::new(&action, request.arn("experiment", "*"));
            (
                [
                    vec![own.request_tags(&added)],
                    with_tagging(experiment, &added, &[]),
                ]
                .concat(),
                plan,
            )
        }
        "TagResource" => (vec![own.request_tags(&added)], None),
        "UntagResource" => (vec![own.key("aws:TagKeys", request.query("tagKeys"))], None),
        _ => (vec![own], None),
    };
    if let Some(plan) = plan {
        if operation != "StartExperiment" {
            plan.check()?;
            needs.push(pass_role(&plan.role_arn, "fis"));
            needs.extend(plan.actions.values().map(|it| {
                Need::new(&action, request.arn("action", &it.action_id)).request_tags(&added)
            }));
        }
        needs.extend(faults(&plan));
    }
    Ok(needs)
}

fn faults(plan: &Plan) -> Vec<Need> {
    let mut needs = Vec::new();
    for action in plan.actions.values() {
        let deed = offer(&action.action_id).map(|offer| offer.deed);
        let right = match deed {
            Some(Deed::PauseReplication) => "dynamodb:InjectError",
            Some(Deed::InterruptPower) => "elasticache:InterruptClusterAzPower",
            Some(Deed::Failover) => "rds:FailoverDBCluster",
            Some(Deed::Reboot) => "rds:RebootDBInstance",
            Some(Deed::AssertAlarms) => {
                needs.push(Need::anywhere("cloudwatch:DescribeAlarms"));
                continue;
            }
            Some(Deed::Wait) | None => continue,
        };
        for target in action
            .targets
            .values()
            .filter_map(|name| plan.targets.get(name))
        {
            // Tags and parameters choose their resources only when the experiment runs.
            needs.extend(
                target
                    .resource_arns
                    .is_empty()
                    .then(|| Need::anywhere(right)),
            );
            let spelled = |arn: &String| {
                if matches!(deed, Some(Deed::PauseReplication)) {
                    arn.clone()
                } else {
                    arn.to_ascii_lowercase()
                }
            };
            needs.extend(
                target
                    .resource_arns
                    .iter()
                    .map(|arn| Need::new(right, spelled(arn)).with_unknown_keys()),
            );
        }
    }
    needs
}
