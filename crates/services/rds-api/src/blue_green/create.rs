//! `CreateBlueGreenDeployment`: the checks of source and target.

use quorate_base::UnixMillis;
use quorate_control::retry;
use quorate_rds::blue_green::{
    BlueGreenDatabase, BlueGreenDeployment, BlueGreenSideState, BlueGreenStage, GreenSettings,
};
use quorate_rds::decide::major_upgrade::default_group;
use quorate_rds::model::{Instance, id_of_cluster};
use quorate_rds::offerings::{family_of, find_class, is_minor_upgrade};

use super::{describe, green};
use crate::clusters::parameter_group;
use crate::instance::create::parameter_group_for;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, cross_version_restore, identifier, invalid,
    refused,
};

/// The length limit of a blue side's identifiers, which leaves space for the green side's suffix.
const NAME_CHARS_MAX: usize = 50;

fn letters(count: usize) -> String {
    (0..count).map(|_| rand::random_range('a'..='z')).collect()
}

pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    const NAME: &str = "BlueGreenDeploymentName";
    identifier::new_id(&context.params, NAME)?;
    let name = context.params.required(NAME)?;
    let id = format!("bgd-{}", letters(16));
    cross_version_restore::require_switchovers(context).await?;
    retry(|| async {
        let others = context.list::<BlueGreenDeployment>().await?;
        let blue = source(context).await?;
        let is_in_the_way = |it: &BlueGreenDeployment| {
            it.name.eq_ignore_ascii_case(name)
                || it.blue.resource_id == blue.resource_id()
                || it.green.resource_id == blue.resource_id()
        };
        if let Some(other) = others.iter().find(|it| is_in_the_way(&it.record)) {
            return Err(RdsError::DeploymentAlreadyExists(other.id.clone()));
        }
        check_source(context, &blue)?;
        let mut deployment = BlueGreenDeployment {
            scan_ms: 0,
            name: name.to_owned(),
            created_at: UnixMillis::now(),
            tags: context.tags()?,
            suffix: format!("-green-{}", letters(6)),
            blue: BlueGreenSideState {
                resource_id: blue.resource_id().to_owned(),
                arn: context.arn(blue.kind(), blue.name()),
                ..BlueGreenSideState::default()
            },
            green: BlueGreenSideState::default(),
            target: target(context, &blue).await?,
            stage: BlueGreenStage::Publishing,
            fork: Default::default(),
            canceled: None,
            later_replicas: Default::default(),
            later_readers: Default::default(),
        };
        deployment.green.arn = context.arn(blue.kind(), &deployment.green_name(blue.name()));
        let txn = green::insertion(context, &mut deployment, &blue).await?;
        context.commit(txn.insert(&id, &deployment)).await
    })
    .await?;
    describe::reply(context, &describe::find(context, &id).await?)
}

async fn source(context: &RequestContext<'_>) -> Result<BlueGreenDatabase> {
    let arn = context.params.required("Source")?.to_ascii_lowercase();
    if let Some(name) = arn.strip_prefix(&context.arn("db", "")) {
        let found = context
            .read::<Instance>(name)
            .await?
            .filter(|it| it.record.cluster.is_none());
        return found
            .map(BlueGreenDatabase::Instance)
            .ok_or_else(|| RdsError::InstanceNotFound(name.to_owned()));
    }
    let Some(name) = arn.strip_prefix(&context.arn("cluster", "")) else {
        return invalid(
            "Source must be the ARN of a DB instance or an Aurora DB cluster in this region.",
        );
    };
    if context
        .read::<Instance>(&id_of_cluster(name))
        .await?
        .is_some()
    {
        return Err(RdsError::SourceClusterNotSupported(String::from(
            "Blue/green deployments don't support Multi-AZ DB clusters.",
        )));
    }
    context
        .read(name)
        .await?
        .map(BlueGreenDatabase::Cluster)
        .ok_or_else(|| RdsError::ClusterNotFound(name.to_owned()))
}

fn check_source(context: &RequestContext<'_>, blue: &BlueGreenDatabase) -> Result<()> {
    let view = context.catalog().view();
    let name = blue.name();
    let [unsupported, unavailable]: [fn(String) -> RdsError; 2] = match blue {
        BlueGreenDatabase::Instance(_) => [
            RdsError::SourceDatabaseNotSupported,
            RdsError::InvalidInstanceState,
        ],
        BlueGreenDatabase::Cluster(_) => [
            RdsError::SourceClusterNotSupported,
            RdsError::InvalidClusterState,
        ],
    };
    if !blue.is_settled()
        || matches!(blue, BlueGreenDatabase::Cluster(it) if it.record.writer.is_none())
    {
        return Err(unavailable(format!(
            "{name} must be available, and have a writer."
        )));
    }
    let why = if blue.is_replica() {
        "is a read replica"
    } else if blue.has_other_followers(view)? {
        "has cascading replicas, replica clusters or followers in other regions, or is in a global cluster"
    } else if matches!(blue, BlueGreenDatabase::Instance(it) if it.record.settings.backup_retention_days == 0)
    {
        "has no automated backups"
    } else if name.len() > NAME_CHARS_MAX
        || blue.parts(view)?.iter().any(|it| it.len() > NAME_CHARS_MAX)
    {
        "or one of its instances has an identifier of more than 50 characters"
    } else {
        return Ok(());
    };
    Err(unsupported(format!(
        "{name} {why}, so it cannot be the source of a blue/green deployment."
    )))
}

async fn target(context: &RequestContext<'_>, blue: &BlueGreenDatabase) -> Result<GreenSettings> {
    let (params, (engine, current, reported)) = (&context.params, blue.engine());
    let later = cross_version_restore::later_version(
        context,
        engine,
        (current, reported),
        params.text("TargetEngineVersion"),
    )
    .await?;
    let (version, version_asked) =
        later.map_or((current.to_owned(), None), |it| (it.version, it.reported));
    let (class, own_group, cluster_group) = match blue {
        BlueGreenDatabase::Instance(it) => (
            &it.record.settings.class,
            &it.record.settings.parameter_group,
            None,
        ),
        BlueGreenDatabase::Cluster(it) => {
            let writer = it.record.writer_member().expect("the source was checked");
            (
                &writer.class,
                &writer.parameter_group,
                Some(&it.record.settings.parameter_group),
            )
        }
    };
    let group = |member: &str, present: &String| match params.text(member) {
        Some(name) => Ok(name.to_owned()),
        None if family_of(engine, &version) == family_of(engine, current) => Ok(present.clone()),
        None if present.starts_with("default.") => Ok(default_group(engine, &version)),
        None => refused(format!(
            "The parameter group {present} is custom. You must specify {member} for the engine version upgrade."
        )),
    };
    let instance_group = parameter_group_for(
        context,
        &group("TargetDBParameterGroupName", own_group)?,
        engine,
        &version,
    )
    .await?;
    let cluster_group = match cluster_group {
        Some(present) => Some(
            parameter_group::for_version(
                context,
                &group("TargetDBClusterParameterGroupName", present)?,
                engine,
                &version,
            )
            .await?
            .name,
        ),
        None if params.text("TargetDBClusterParameterGroupName").is_some() => {
            return refused("TargetDBClusterParameterGroupName is only for DB clusters.");
        }
        None => None,
    };
    let class = match params.text("TargetDBInstanceClass") {
        Some(requested) if requested != class && find_class(requested).is_none() => {
            return invalid(format!("Invalid DB instance class: {requested}"));
        }
        requested => requested.unwrap_or(class).to_owned(),
    };
    Ok(GreenSettings {
        is_major: version != current && !is_minor_upgrade(current, &version),
        version,
        version_asked,
        class,
        instance_group,
        cluster_group,
    })
}
