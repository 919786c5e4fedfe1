//! `DescribeBlueGreenDeployments`, and a deployment's XML element.

use quorate_rds::blue_green::{BlueGreenDeployment, BlueGreenStage, LoadedBlueGreenDeployment};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::tags::tag_list;
use quorate_wire::xml::XmlElement;

use crate::filter::DescribeFilters;
use crate::{HandlerResult, RdsError, RequestContext, Result};

pub(super) const IDENTIFIER: &str = "BlueGreenDeploymentIdentifier";

pub(super) async fn find(
    context: &RequestContext<'_>,
    id: &str,
) -> Result<LoadedBlueGreenDeployment> {
    let stored = context
        .read(&id.to_ascii_lowercase())
        .await?
        .ok_or_else(|| RdsError::DeploymentNotFound(id.to_owned()))?;
    Ok(LoadedBlueGreenDeployment::read(
        context.catalog().view(),
        stored,
    )?)
}

pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let filters = DescribeFilters::read(
        &context.params,
        &[
            "blue-green-deployment-identifier",
            "blue-green-deployment-name",
            "source",
            "target",
        ],
    )?;
    let all = match context.params.text(IDENTIFIER) {
        Some(id) => vec![find(context, id).await?.stored],
        None => context.list::<BlueGreenDeployment>().await?,
    };
    let mut found = Vec::new();
    for stored in all {
        let pair = LoadedBlueGreenDeployment::read(context.catalog().view(), stored)?;
        let [source, target] = arns(context, &pair);
        let passes = filters.pass(|filter, value| match filter {
            "source" => source == value,
            "target" => target == value,
            "blue-green-deployment-name" => pair.stored.record.name == value,
            _ => pair.stored.id == value,
        });
        if passes {
            found.push((pair.stored.id.clone(), element(context, "member", &pair)?));
        }
    }
    Ok(MarkerPageRequest::read(&context.params)?
        .cut(found, |(id, _)| id.clone())
        .into_result("BlueGreenDeployments", |(_, element)| element))
}

pub(super) fn reply(
    context: &RequestContext<'_>,
    pair: &LoadedBlueGreenDeployment,
) -> HandlerResult {
    Ok(vec![element(context, "BlueGreenDeployment", pair)?])
}

fn arns(context: &RequestContext<'_>, pair: &LoadedBlueGreenDeployment) -> [String; 2] {
    [
        (&pair.blue, &pair.stored.record.blue),
        (&pair.green, &pair.stored.record.green),
    ]
    .map(|(side, state)| {
        side.as_ref()
            .map_or_else(|| state.arn.clone(), |it| context.arn(it.kind(), it.name()))
    })
}

/// A blue/green deployment's `Status` and `StatusDetails`, from the agents' last reports.
pub fn status(deployment: &BlueGreenDeployment) -> (&'static str, Option<String>) {
    status_with(deployment, deployment.reported_trouble())
}

fn status_with(
    deployment: &BlueGreenDeployment,
    trouble: Option<String>,
) -> (&'static str, Option<String>) {
    match &deployment.stage {
        BlueGreenStage::Following if deployment.canceled.is_some() => {
            let mut sentences =
                Vec::from_iter(deployment.canceled.clone().into_iter().chain(trouble));
            sentences.dedup();
            ("SWITCHOVER_FAILED", Some(sentences.join(" ")))
        }
        BlueGreenStage::Following if trouble.is_some() => ("INVALID_CONFIGURATION", trouble),
        BlueGreenStage::Following => ("AVAILABLE", None),
        BlueGreenStage::Comparing(_) | BlueGreenStage::Closed(..) | BlueGreenStage::Opening => {
            ("SWITCHOVER_IN_PROGRESS", trouble)
        }
        BlueGreenStage::Completed => (
            "SWITCHOVER_COMPLETED",
            Some(String::from("Switchover completed")),
        ),
        BlueGreenStage::Invalid(why) => ("INVALID_CONFIGURATION", Some(why.clone())),
        BlueGreenStage::Deleting => (
            "DELETING",
            trouble.or_else(|| {
                Some(String::from(
                    "Both sides must be running to end their replication.",
                ))
            }),
        ),
        _ => ("PROVISIONING", trouble),
    }
}

fn tasks(deployment: &BlueGreenDeployment) -> XmlElement {
    let done = match deployment.stage {
        BlueGreenStage::Publishing | BlueGreenStage::Copying(_) | BlueGreenStage::Detaching(_) => 0,
        BlueGreenStage::Upgrading => 1,
        BlueGreenStage::Subscribing => 2,
        _ => 3,
    };
    let names = [
        "CREATING_READ_REPLICA_OF_SOURCE",
        "DB_ENGINE_VERSION_UPGRADE",
        "CREATING_TOPOLOGY_OF_SOURCE",
    ];
    XmlElement::list("Tasks", names.into_iter().enumerate(), |(at, name)| {
        let status = match deployment.stage {
            BlueGreenStage::Invalid(_) => "FAILED",
            _ if at < done => "COMPLETED",
            _ if at == done => "IN_PROGRESS",
            _ => "PENDING",
        };
        XmlElement::new("member")
            .field("Name", name)
            .field("Status", status)
    })
}

fn element(
    context: &RequestContext<'_>,
    tag: &'static str,
    pair: &LoadedBlueGreenDeployment,
) -> Result<XmlElement> {
    let deployment = &pair.stored.record;
    let ((status, details), [source, target]) =
        (status_with(deployment, pair.trouble()), arns(context, pair));
    let mut members = vec![[source.clone(), target.clone()]];
    if let Some((blue, green)) = pair.sides() {
        for name in blue
            .parts(context.catalog().view())?
            .into_iter()
            .filter(|name| name != green.name())
        {
            let successor = name
                .rsplit_once("-old")
                .filter(|_| deployment.stage == BlueGreenStage::Completed)
                .map_or_else(|| deployment.green_name(&name), |(name, _)| name.to_owned());
            members.push([name, successor].map(|name| context.arn("db", &name)));
        }
    }
    Ok(XmlElement::new(tag)
        .field(IDENTIFIER, &pair.stored.id)
        .field("BlueGreenDeploymentName", &deployment.name)
        .field("Source", source)
        .field("Target", target)
        .with(XmlElement::list(
            "SwitchoverDetails",
            members,
            |[source, target]| {
                XmlElement::new("member")
                    .field("SourceMember", source)
                    .field("TargetMember", target)
                    .field("Status", status)
            },
        ))
        .with(tasks(deployment))
        .field("Status", status)
        .field_if("StatusDetails", details)
        .field("CreateTime", deployment.created_at)
        .with(tag_list(&deployment.tags)))
}
