//! Associated IAM roles and activity streams. Both are only stored: engines call no other service, and no activity is sent
//! anywhere.

use quorate_control::{Txn, retry};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{
    ActivityStreamSettings, AssociatedRole, Instance, StoredOptions, id_of_cluster,
};
use quorate_wire::xml::XmlElement;

use crate::{HandlerResult, RdsError, RequestContext, Result, invalid};

/// The most IAM roles of a database. AWS's quota is five.
const ROLES_MAX: usize = 20;
const TEXT_CHARS_MAX: usize = 2_048;

/// The kind of resource that has IAM roles: instance or cluster. Its name is a part of request parameters, XML elements and error
/// codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IamRoleOwnerKind {
    Instance,
    Cluster,
}

/// `AddRoleToDBInstance` and `AddRoleToDBCluster`.
pub(crate) async fn add_role(
    context: &RequestContext<'_>,
    owner: IamRoleOwnerKind,
) -> HandlerResult {
    let (id, role) = requested_role(context, owner)?;
    change(context, owner, &id, |recorded, _| {
        if recorded.roles.iter().any(|other| {
            *other == role || (role.feature.is_some() && other.feature == role.feature)
        }) {
            return Err(match owner {
                IamRoleOwnerKind::Instance => RdsError::InstanceRoleExists(role.arn.clone()),
                IamRoleOwnerKind::Cluster => RdsError::ClusterRoleExists(role.arn.clone()),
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
pub(crate) async fn remove_role(
    context: &RequestContext<'_>,
    owner: IamRoleOwnerKind,
) -> HandlerResult {
    let (id, role) = requested_role(context, owner)?;
    change(context, owner, &id, |recorded, _| {
        let found = recorded.roles.iter().position(|other| *other == role);
        recorded.roles.remove(found.ok_or_else(|| match owner {
            IamRoleOwnerKind::Instance => RdsError::InstanceRoleNotFound(role.arn.clone()),
            IamRoleOwnerKind::Cluster => RdsError::ClusterRoleNotFound(role.arn.clone()),
        })?);
        Ok(Vec::new())
    })
    .await
}

fn requested_role(
    context: &RequestContext<'_>,
    owner: IamRoleOwnerKind,
) -> Result<(String, AssociatedRole)> {
    let id = context
        .params
        .required(&format!("DB{owner:?}Identifier"))?
        .to_ascii_lowercase();
    let arn = bounded(context, "RoleArn")?;
    if !arn.starts_with("arn:") || !arn.contains(":role/") {
        return invalid(format!("{arn} is not the ARN of an IAM role."));
    }
    let has_feature =
        owner == IamRoleOwnerKind::Instance || context.params.text("FeatureName").is_some();
    let feature = has_feature
        .then(|| bounded(context, "FeatureName"))
        .transpose()?;
    Ok((id, AssociatedRole { arn, feature }))
}

fn bounded(context: &RequestContext<'_>, name: &str) -> Result<String> {
    match context.params.required(name)? {
        text if text.len() <= TEXT_CHARS_MAX => Ok(text.to_owned()),
        _ => invalid(format!("{name} has at most {TEXT_CHARS_MAX} characters.")),
    }
}

/// `StartActivityStream`.
pub(crate) async fn start_stream(context: &RequestContext<'_>) -> HandlerResult {
    let key = bounded(context, "KmsKeyId")?;
    let mode = context.params.required("Mode")?;
    if !["sync", "async"].contains(&mode) {
        return invalid("Mode must be sync or async.");
    }
    change(
        context,
        IamRoleOwnerKind::Cluster,
        &streamed_cluster(context)?,
        |recorded, resource_id| {
            let stream = ActivityStreamSettings {
                key: key.clone(),
                mode: mode.to_owned(),
                name: format!("aws-rds-das-{resource_id}"),
            };
            let mut answer = stream_answer(&stream, "starting");
            answer.extend([
                XmlElement::text("Mode", mode),
                XmlElement::text("ApplyImmediately", true),
                XmlElement::text("EngineNativeAuditFieldsIncluded", false),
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
pub(crate) async fn stop_stream(context: &RequestContext<'_>) -> HandlerResult {
    change(
        context,
        IamRoleOwnerKind::Cluster,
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
fn streamed_cluster(context: &RequestContext<'_>) -> Result<String> {
    match context
        .params
        .required("ResourceArn")?
        .strip_prefix(&context.arn("cluster", ""))
    {
        Some(id) => Ok(id.to_ascii_lowercase()),
        None => invalid("ResourceArn must be the ARN of a DB cluster in this region."),
    }
}

fn stream_answer(stream: &ActivityStreamSettings, status: &str) -> Vec<XmlElement> {
    vec![
        XmlElement::text("KmsKeyId", &stream.key),
        XmlElement::text("KinesisStreamName", &stream.name),
        XmlElement::text("Status", status),
    ]
}

/// Changes a resource's stored-only settings. `edit` also gets the resource id.
async fn change(
    context: &RequestContext<'_>,
    owner: IamRoleOwnerKind,
    id: &str,
    edit: impl Fn(&mut StoredOptions, &str) -> HandlerResult,
) -> HandlerResult {
    retry(|| async {
        if owner == IamRoleOwnerKind::Cluster
            && let Some(stored) = context.read::<Cluster>(id).await?
        {
            let mut cluster = stored.record.clone();
            let answer = edit(&mut cluster.settings.recorded, &cluster.resource_id)?;
            context
                .commit(record_changes::change(&stored, &cluster))
                .await?;
            return Ok(answer);
        }
        let (key, missing) = match owner {
            IamRoleOwnerKind::Instance => {
                (id.to_owned(), RdsError::InstanceNotFound(id.to_owned()))
            }
            IamRoleOwnerKind::Cluster => {
                (id_of_cluster(id), RdsError::ClusterNotFound(id.to_owned()))
            }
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
pub(crate) fn fields(owner: IamRoleOwnerKind, recorded: &StoredOptions) -> Vec<XmlElement> {
    let roles = XmlElement::list("AssociatedRoles", &recorded.roles, |role| {
        XmlElement::new(format!("DB{owner:?}Role"))
            .field("RoleArn", &role.arn)
            .field_if("FeatureName", role.feature.as_ref())
            .field("Status", "ACTIVE")
    });
    let Some(stream) = &recorded.activity_stream else {
        return vec![roles, XmlElement::text("ActivityStreamStatus", "stopped")];
    };
    vec![
        roles,
        XmlElement::text("ActivityStreamStatus", "started"),
        XmlElement::text("ActivityStreamKmsKeyId", &stream.key),
        XmlElement::text("ActivityStreamKinesisStreamName", &stream.name),
        XmlElement::text("ActivityStreamMode", &stream.mode),
    ]
}
