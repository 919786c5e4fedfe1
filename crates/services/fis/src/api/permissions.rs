//! The permissions that each operation needs.
//!
//! An experiment acts as an administrator, not as its role. So the permissions for its faults are checked when a template is written
//! or started. The role must hold them, as at AWS, or else the caller.

use quorate_wire::call_permissions::{
    OwnerDataToFetch, PermissionViaServiceRole, RequiredPermission, ServiceRole, pass_role,
};
use quorate_wire::framework::ApiHandlerError;
use quorate_wire::model::OperationEnum;

use crate::api::model::Op;
use crate::api::request::FisRequest;
use crate::experiment::Experiment;
use crate::offerings::{ActionKind, offer};
use crate::targets::{ExperimentApiClient, reachable};
use crate::template::TemplateTarget;
use crate::template::{ExperimentDefinition, ExperimentTemplate};

const TEMPLATE: &str = "experiment-template";

pub(super) async fn needs(
    request: &FisRequest<'_>,
) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
    let operation = request.operation;
    let name = request.name();
    let action = format!("fis:{}", operation.name());
    let (kind, id) = match operation {
        Op::CreateExperimentTemplate | Op::ListExperimentTemplates => (TEMPLATE, "*"),
        Op::GetExperimentTemplate | Op::UpdateExperimentTemplate | Op::DeleteExperimentTemplate => {
            (TEMPLATE, name)
        }
        Op::StartExperiment => (
            TEMPLATE,
            request.input.experiment_template_id.text().unwrap_or("*"),
        ),
        Op::GetExperiment | Op::StopExperiment | Op::ListExperimentResolvedTargets => {
            ("experiment", name)
        }
        Op::GetAction => ("action", name),
        Op::ListTagsForResource | Op::TagResource | Op::UntagResource => name
            .rsplit(':')
            .next()
            .and_then(|end| end.split_once('/'))
            .unwrap_or_default(),
        Op::ListExperiments
        | Op::ListActions
        | Op::GetTargetResourceType
        | Op::ListTargetResourceTypes => {
            return Ok(vec![RequiredPermission::new(action, "*")]);
        }
    };
    // Look the resource's id up among both FIS templates and experiments. Their ids have different prefixes, so at most one
    // matches.
    let catalog = &request.region.catalog;
    let (plan, tags) = catalog
        .read::<ExperimentTemplate>(id)
        .await?
        .map(|it| (it.record.plan, it.record.tags))
        .unzip();
    let tags = tags.or(catalog
        .view()
        .read::<Experiment>(id)?
        .map(|it| it.record.tags));
    let own = RequiredPermission::new(&action, request.arn(kind, id))
        .resource_tags(tags.unwrap_or_default());
    let tags = request.tag_change()?;
    let (mut needs, plan) = match operation {
        Op::CreateExperimentTemplate => (tags.needs(own), Some(request.plan(None)?)),
        Op::UpdateExperimentTemplate => (
            vec![own],
            plan.map(|plan| request.plan(Some(&plan))).transpose()?,
        ),
        Op::StartExperiment => {
            let experiment = RequiredPermission::new(&action, request.arn("experiment", "*"))
                .resource_tags(&tags.added);
            (
                [vec![own.request_tags(&tags.added)], tags.needs(experiment)].concat(),
                plan,
            )
        }
        _ => (tags.needs(own), None),
    };
    if let Some(plan) = plan {
        if operation != Op::StartExperiment {
            plan.check()?;
            needs.push(pass_role(&plan.role_arn, "fis"));
            needs.extend(plan.actions.values().map(|it| {
                RequiredPermission::new(&action, request.arn("action", &it.action_id))
                    .request_tags(&tags.added)
            }));
        }
        let by_role = PermissionViaServiceRole::IfAllowed(ServiceRole {
            role: plan.role_arn.clone(),
            service: "fis".into(),
            source: request.arn("experiment", "*"),
        });
        let faults = faults(request, &plan).await?.into_iter();
        needs.extend(faults.map(|need| need.delegated(Some(by_role.clone()))));
    }
    Ok(needs)
}

async fn faults(
    request: &FisRequest<'_>,
    plan: &ExperimentDefinition,
) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
    let mut needs = Vec::new();
    for action in plan.actions.values() {
        let (right, kind) = match offer(&action.action_id).map(|offer| offer.deed) {
            Some(ActionKind::PauseReplication) => ("dynamodb:InjectError", "table/"),
            Some(ActionKind::InterruptPower) => {
                ("elasticache:InterruptClusterAzPower", "replicationgroup:")
            }
            Some(ActionKind::Failover) => ("rds:FailoverDBCluster", "cluster:"),
            Some(ActionKind::Reboot) => ("rds:RebootDBInstance", "db:"),
            Some(ActionKind::AssertAlarms) => {
                let names = action
                    .list("alarmArns")
                    .into_iter()
                    .filter_map(quorate_cloudwatch::alarm_name);
                let arns = names.map(|name| {
                    request
                        .region
                        .arn("cloudwatch", request.account, &format!("alarm:{name}"))
                });
                needs.extend(arns.map(|arn| {
                    RequiredPermission::new("cloudwatch:DescribeAlarms", arn)
                        .looked_up(OwnerDataToFetch::Resource)
                }));
                continue;
            }
            Some(ActionKind::Wait) | None => continue,
        };
        for target in action
            .targets
            .values()
            .filter_map(|name| plan.targets.get(name))
        {
            needs.extend(on_target(request, target, right, kind).await?);
        }
    }
    Ok(needs)
}

/// The permissions needed on the resources that an FIS template's target selects. An experiment resolves its targets when it
/// starts, so it may affect any resource that matches now.
async fn on_target(
    request: &FisRequest<'_>,
    target: &TemplateTarget,
    action: &str,
    kind: &str,
) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
    let FisRequest {
        region, account, ..
    } = *request;
    let (service, _) = action.split_once(':').unwrap_or_default();
    let mut arns = target.resource_arns.clone();
    if arns.is_empty() {
        arns = reachable(
            &ExperimentApiClient {
                region,
                account,
                experiment: "authorization",
            },
            target,
        )
        .await?;
    }
    if arns.is_empty() {
        let any = region.arn(service, account, &format!("{kind}*"));
        return Ok(vec![
            RequiredPermission::new(action, any).resource_tags(&target.resource_tags),
        ]);
    }
    if service != "dynamodb" {
        arns.iter_mut().for_each(|arn| arn.make_ascii_lowercase());
    }
    Ok(arns
        .into_iter()
        .map(|arn| RequiredPermission::new(action, arn).looked_up(OwnerDataToFetch::Resource))
        .collect())
}
