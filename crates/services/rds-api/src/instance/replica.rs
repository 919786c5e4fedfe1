//! `CreateDBInstanceReadReplica`.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_postgres::RECOVERY_TARGET;
use quorate_rds::cross_region::{arn_in, for_this_region};
use quorate_rds::decide::major_upgrade::default_group;
use quorate_rds::model::{
    Instance, InstanceSettings, ParameterGroup, ReplicaOrBackupReplication, StoredOptions,
    id_of_cluster,
};
use quorate_rds::offerings::{EngineProgram, version_key};

use crate::cross_region_sources::{self, CrossRegionResource};
use crate::engines::AvailableEngines;
use crate::instance::create::{insert, intent, parameter_group_for};
use crate::instance::lifecycle::require_available;
use crate::instance::preloaded_records::{RegionDatabaseRecords, conflict, id_of_kind};
use crate::instance::storage::{StorageSettings, StorageType, check_threshold};
use crate::instance::{iam_auth, validation};
use crate::{
    HandlerResult, RdsError, RequestContext, Result, identifier, option_group,
    stored_option_checks, subnet_group,
};

const SOURCE: &str = "SourceDBInstanceIdentifier";
/// How many replicas one source may have.
const REPLICAS_MAX: usize = 15;
/// The maximum depth of a chain of cascading replicas.
const DEPTH_MAX: usize = 3;

/// `CreateDBInstanceReadReplica`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let id = identifier::new_id(params, "DBInstanceIdentifier")?;
    if let Some(far) = params
        .text(SOURCE)
        .and_then(|name| CrossRegionResource::of(context, "db:", name))
    {
        return create_of_far(context, &id, far).await;
    }
    let tags = context.tags()?;
    let first = RegionDatabaseRecords::read(context).await?;
    let source = source(context, &first)?;
    check_source(&first, source)?;
    let settings = settings(context, &source.record).await?;
    let instance = intent(context, &id, settings, tags, Some(source.id.clone())).await?;
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let source = self::source(context, &fleet)?;
        check_source(&fleet, source)?;
        if instance.source.as_ref() != Some(&source.id) {
            return Err(conflict::<Instance>(&source.id));
        }
        // Rewrite the source's record, so that concurrent creations of replicas conflict and recount them.
        insert(context, &id, &instance, Txn::new().hold(source)).await
    })
    .await
}

/// Finds the source that a `CreateDBInstanceReadReplica` request names: a DB instance, or a Multi-AZ DB cluster.
fn source<'f>(
    context: &RequestContext<'_>,
    fleet: &'f RegionDatabaseRecords,
) -> Result<&'f StoredRecord<Instance>> {
    let Some(cluster) = context.params.text("SourceDBClusterIdentifier") else {
        return fleet.find(context, context.params.required(SOURCE)?);
    };
    let id = id_of_cluster(&id_of_kind(context, "cluster:", cluster));
    let found = fleet.instances.iter().find(|instance| instance.id == id);
    found.ok_or_else(|| RdsError::ClusterNotFound(cluster.to_owned()))
}

/// Creates a replica of an instance in another region. That region learns of it when this region first polls it.
async fn create_of_far(
    context: &RequestContext<'_>,
    id: &str,
    far: CrossRegionResource,
) -> HandlerResult {
    let (following, replicas) = far
        .follow(context, ReplicaOrBackupReplication::Replica)
        .await?;
    check_count(&following.name, replicas)?;
    let mut source = following.source.clone();
    source.settings = for_this_region(&source.settings);
    source.settings.recorded.key =
        cross_region_sources::key(context, source.settings.storage_encrypted)?;
    let arn = arn_in(
        &following.region,
        context.account,
        format!("db:{}", following.name),
    );
    let instance = intent(
        context,
        id,
        settings(context, &source).await?,
        context.tags()?,
        Some(arn),
    )
    .await?;
    retry(|| {
        insert(
            context,
            id,
            &instance,
            Txn::new().insert(&instance.resource_id, &following),
        )
    })
    .await
}

fn check_source(fleet: &RegionDatabaseRecords, source: &StoredRecord<Instance>) -> Result<()> {
    let refused = |why: String| Err(RdsError::InvalidInstanceState(why));
    require_available(source)?;
    let settings = &source.record.settings;
    if settings.backup_retention_days == 0 {
        return refused(String::from(
            "Automated backups are not enabled for this database instance. To enable automated backups, use \
             ModifyDBInstance to set the backup retention period to a non-zero value.",
        ));
    }
    let depth = fleet.sources_of(&source.id).len() + 1;
    let since = source.record.program().traits().cascades_since;
    if depth > 1 && version_key(&settings.engine_version).as_slice() < since {
        return refused(format!(
            "Read replicas of a read replica need PostgreSQL 14.1 or later; {} runs {}.",
            source.id, settings.engine_version
        ));
    }
    if depth > DEPTH_MAX {
        return refused(format!(
            "DB instance {} is already at level {} of a chain of read replicas: a chain can have at most {DEPTH_MAX} levels.",
            source.id,
            depth - 1
        ));
    }
    check_count(&source.id, fleet.replicas_of(&source.id).count())
}

fn check_count(source: &str, replicas: usize) -> Result<()> {
    if replicas >= REPLICAS_MAX {
        return Err(RdsError::InstanceQuotaExceeded(format!(
            "DB instance {source} already has the maximum of {REPLICAS_MAX} read replicas."
        )));
    }
    Ok(())
}

/// Builds a new read replica's settings: those of its source, overridden by the request.
async fn settings(context: &RequestContext<'_>, source: &Instance) -> Result<InstanceSettings> {
    let params = &context.params;
    if params.flag("MultiAZ")? {
        return Err(RdsError::InvalidCombination(String::from(
            "Multi-AZ read replicas are not offered yet: create the replica without MultiAZ.",
        )));
    }
    let mut settings = derived_settings(context, &source.settings).await?;
    if source.cluster.is_some() && params.text("DBParameterGroupName").is_none() {
        // Use the default group: the source cluster's is a cluster parameter group, which an instance cannot use.
        settings.parameter_group = default_group(&settings.engine, &settings.engine_version);
    }
    let group = context
        .read::<ParameterGroup>(&settings.parameter_group)
        .await?;
    let mut names = group.iter().flat_map(|it| it.record.settings.keys());
    let is_target =
        |name: &&String| RECOVERY_TARGET.contains(&name.as_str()) && !name.ends_with("inclusive");
    if let Some(name) = names.find(is_target) {
        return Err(RdsError::InvalidCombination(format!(
            "The parameter group {} sets {name}, at which the new read replica would stop: reset it, or name another group.",
            settings.parameter_group
        )));
    }
    let engines = AvailableEngines::read(context).await?;
    let version = &settings.engine_version;
    engines.check_capacity(context, version, settings.zone.as_ref(), false)?;
    let port_default = EngineProgram::of_version(version).port_default();
    settings.port_asked = validation::port(params, "Port")?.unwrap_or(port_default);
    // As at AWS, a new read replica has automated backups turned off.
    settings.backup_retention_days = 0;
    Ok(settings)
}

/// The settings of a replica or restored instance: its source's, with the request's overrides.
pub(crate) async fn derived_settings(
    context: &RequestContext<'_>,
    source: &InstanceSettings,
) -> Result<InstanceSettings> {
    context.require_key(&source.recorded)?;
    let params = &context.params;
    let mut settings = InstanceSettings {
        master_secret: None,
        // The new instance inherits its source's KMS key, and the stored-only parameters in `others`. The call of `derive` below
        // resets those parameters that are not inherited.
        recorded: StoredOptions {
            key: source.recorded.key.clone(),
            others: source.recorded.others.clone(),
            ..StoredOptions::default()
        },
        ..source.clone()
    };
    context
        .instance_members()
        .derive(&context.request, &mut settings)?;
    stored_option_checks::change(context, &source.engine, &mut settings.recorded)?;
    validation::license(params, &source.engine_version)?;
    iam_auth::check(context, &source.engine_version).await?;
    let engine = &source.engine;
    let version = &source.engine_version;
    if let Some(name) = params.text("DBParameterGroupName") {
        settings.parameter_group = parameter_group_for(context, name, engine, version).await?;
    }
    let before = source.option_group.as_ref();
    settings.option_group = option_group::requested(context, engine, version, before).await?;
    let group_name = params.text_or("DBSubnetGroupName", &settings.subnet_group);
    let (subnet_group, group, _) = subnet_group::find(context, group_name).await?;
    settings.subnet_group = subnet_group;
    settings.zone = params
        .text("AvailabilityZone")
        .map(|text| validation::zone(context, &group, text))
        .transpose()?;
    override_storage(context, &mut settings)?;
    Ok(settings)
}

fn override_storage(context: &RequestContext<'_>, settings: &mut InstanceSettings) -> Result<()> {
    let params = &context.params;
    let requested = params.text("StorageType");
    let iops = validation::iops(params)?;
    let kept_iops = settings.iops.filter(|_| requested.is_none());
    let storage = StorageSettings {
        kind: StorageType::parse(requested.unwrap_or(&settings.storage_type))?,
        size_gib: validation::amount(params, "AllocatedStorage")?
            .unwrap_or(settings.allocated_storage_gib),
        iops: iops.or(kept_iops),
        size_max_gib: validation::amount(params, "MaxAllocatedStorage")?
            .or(settings.max_allocated_storage_gib),
    };
    if storage.size_gib < settings.allocated_storage_gib {
        return Err(RdsError::InvalidCombination(format!(
            "The instance's storage of {} GiB is smaller than its source's of {} GiB.",
            storage.size_gib, settings.allocated_storage_gib
        )));
    }
    let threshold = validation::amount(params, "MaxAllocatedStorage")?;
    check_threshold(storage.size_gib, threshold)?;
    let storage = storage.checked()?;
    settings.allocated_storage_gib = storage.size_gib;
    storage.kind.as_str().clone_into(&mut settings.storage_type);
    settings.iops = storage.iops;
    settings.max_allocated_storage_gib = storage.size_max_gib;
    Ok(())
}
