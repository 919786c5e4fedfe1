//! Associated IAM roles and activity streams. Both are only stored: engines call no other service, and no activity is sent
//! anywhere.

use quorate_control::{Txn, retry};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::records;
use quorate_rds::model::{ActivityStream, AssociatedRole, Instance, Recorded, id_of_cluster};
use quorate_wire::xml::Element;

use crate::{Context, RdsError, Reply, Result, invalid};

/// The most IAM roles of a database. AWS's quota is five.
const ROLES_MAX: usize = 20;
const TEXT_CHARS_MAX: usize = 2_048;

/// The kind of resource that has IAM roles: instance or cluster. Its name is a part of request parameters, XML elements and error
/// codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    Instance,
    Cluster,
}

/// `AddRoleToDBInstance` and `AddRoleToDBCluster`.
pub(crate) async fn add_role(context: &Context<'_>, owner: Owner) -> Reply {
    let (id, role) = requested_role(context, owner)?;
    change(context, owner, &id, |recorded, _| {
        if recorded.roles.iter().any(|other| {
            *other == role || (role.feature.is_some() && other.feature == role.feature)
        }) {
            return Err(match owner {
                Owner::Instance => RdsError::InstanceRoleExists(role.arn.clone()),
                Owner::Cluster => RdsError::ClusterRoleExists(role.arn.clone()),
            });
        }
        if recorded.roles.len() >= ROLES_MAX {
            return invalid(format!("A database has at most {ROLES_MAX} roles."));
        }
        recorded.roles.push(role.clone());
        Ok(Vec::new())
    })
    .await
}

/// `RemoveRoleFromDBInstance` and `RemoveRoleFromDBCluster`.
pub(crate) async fn remove_role(context: &Context<'_>, owner: Owner) -> Reply {
    let (id, role) = requested_role(context, owner)?;
    change(context, owner, &id, |recorded, _| {
        let found = recorded.roles.iter().position(|other| *other == role);
        recorded.roles.remove(found.ok_or_else(|| match owner {
            Owner::Instance => RdsError::InstanceRoleNotFound(role.arn.clone()),
            Owner::Cluster => RdsError::ClusterRoleNotFound(role.arn.clone()),
        })?);
        Ok(Vec::new())
    })
    .await
}

fn requested_role(context: &Context<'_>, owner: Owner) -> Result<(String, AssociatedRole)> {
    let id = context
        .params
        .required(&format!("DB{owner:?}Identifier"))?
        .to_ascii_lowercase();
    let arn = bounded(context, "RoleArn")?;
    if !arn.starts_with("arn:") || !arn.contains(":role/") {
        return invalid(format!("{arn} is not the ARN of an IAM role."));
    }
    let has_feature = owner == Owner::Instance || context.params.text("FeatureName").is_some();
    let feature = has_feature
        .then(|| bounded(context, "FeatureName"))
        .transpose()?;
    Ok((id, AssociatedRole { arn, feature }))
}

fn bounded(context: &Context<'_>, name: &str) -> Result<String> {
    match context.params.required(name)? {
        text if text.len() <= TEXT_CHARS_MAX => Ok(text.to_owned()),
        _ => invalid(format!("{name} has at most {TEXT_CHARS_MAX} characters.")),
    }
}

/// `StartActivityStream`.
pub(crate) async fn start_stream(context: &Context<'_>) -> Reply {
    let key = bounded(context, "KmsKeyId")?;
    let mode = context.params.required("Mode")?;
    if !["sync", "async"].contains(&mode) {
        return invalid("Mode must be sync or async.");
    }
    change(
        context,
        Owner::Cluster,
        &streamed_cluster(context)?,
        |recorded, resource_id| {
            let stream = ActivityStream {
                key: key.clone(),
                mode: mode.to_owned(),
                name: format!("aws-rds-das-{resource_id}"),
            };
            let mut answer = stream_answer(&stream, "starting");
            answer.extend([
                Element::text("Mode", mode),
                Element::text("ApplyImmediately", true),
                Element::text("EngineNativeAuditFieldsIncluded", false),
            ]);
            match recorded.activity_stream.replace(stream) {
                None => Ok(answer),
                Some(_) => Err(RdsError::InvalidClusterState(String::from(
                    "The activity stream is started already.",
                ))),
            }
        },
    )
    .await
}

/// `StopActivityStream`.
pub(crate) async fn stop_stream(context: &Context<'_>) -> Reply {
    change(
        context,
        Owner::Cluster,
        &streamed_cluster(context)?,
        |recorded, _| {
            let stopped = || {
                RdsError::InvalidClusterState(String::from("The activity stream is not started."))
            };
            Ok(stream_answer(
                &recorded.activity_stream.take().ok_or_else(stopped)?,
                "stopping",
            ))
        },
    )
    .await
}

/// The cluster that an activity stream request names. At AWS, only Oracle and SQL Server have such streams for instances.
fn streamed_cluster(context: &Context<'_>) -> Result<String> {
    match context
        .params
        .required("ResourceArn")?
        .strip_prefix(&context.arn("cluster", ""))
    {
        Some(id) => Ok(id.to_ascii_lowercase()),
        None => invalid("ResourceArn must be the ARN of a DB cluster in this region."),
    }
}

fn stream_answer(stream: &ActivityStream, status: &str) -> Vec<Element> {
    vec![
        Element::text("KmsKeyId", &stream.key),
        Element::text("KinesisStreamName", &stream.name),
        Element::text("Status", status),
    ]
}

/// Changes a resource's stored-only settings. `edit` also gets the resource id.
async fn change(
    context: &Context<'_>,
    owner: Owner,
    id: &str,
    edit: impl Fn(&mut Recorded, &str) -> Reply,
) -> Reply {
    retry(|| async {
        if owner == Owner::Cluster
            && let Some(stored) = context.read::<Cluster>(id).await?
        {
            let mut cluster = stored.record.clone();
            let answer = edit(&mut cluster.settings.recorded, &cluster.resource_id)?;
            context.commit(records::change(&stored, &cluster)).await?;
            return Ok(answer);
        }
        let (key, missing) = match owner {
            Owner::Instance => (id.to_owned(), RdsError::InstanceNotFound(id.to_owned())),
            Owner::Cluster => (id_of_cluster(id), RdsError::ClusterNotFound(id.to_owned())),
        };
        let stored = context.read::<Instance>(&key).await?.ok_or(missing)?;
        let mut instance = stored.record.clone();
        let answer = edit(&mut instance.settings.recorded, &instance.resource_id)?;
        context
            .commit(Txn::new().replace(&stored, &instance))
            .await?;
        Ok(answer)
    })
    .await
}

/// The XML response fields for the associated IAM roles and the activity stream of a DB instance or cluster.
pub(crate) fn fields(owner: Owner, recorded: &Recorded) -> Vec<Element> {
    let roles = Element::list("AssociatedRoles", &recorded.roles, |role| {
        Element::new(format!("DB{owner:?}Role"))
            .field("RoleArn", &role.arn)
            .field_if("FeatureName", role.feature.as_ref())
            .field("Status", "ACTIVE")
    });
    let Some(stream) = &recorded.activity_stream else {
        return vec![roles, Element::text("ActivityStreamStatus", "stopped")];
    };
    vec![
        roles,
        Element::text("ActivityStreamStatus", "started"),
        Element::text("ActivityStreamKmsKeyId", &stream.key),
        Element::text("ActivityStreamKinesisStreamName", &stream.name),
        Element::text("ActivityStreamMode", &stream.mode),
    ]
}
