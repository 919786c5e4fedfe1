//! Builds the records of a blue/green deployment's green side. It begins as a single read replica with the blue side's settings.

use quorate_base::UnixMillis;
use quorate_control::{Endpoint, StoredRecord, Txn};
use quorate_rds::blue_green::{BlueGreenDatabase, BlueGreenDeployment, GreenSettings};
use quorate_rds::clusters::model::{
    Cluster, ClusterMember, ClusterSettings, MemberIdentifierIndex, ReplicaClusterSource,
};
use quorate_rds::clusters::record_changes::{self, member_endpoint_id, protocol_of};
use quorate_rds::model::{ClientAccessLevel, Instance, InstanceSettings, resource_id};

use crate::clusters::{cluster, restore};
use crate::instance::{StorageSettings, StorageType, validation};
use crate::{RequestContext, Result, endpoint_allocation, refused};

pub(super) async fn insertion(
    context: &RequestContext<'_>,
    deployment: &mut BlueGreenDeployment,
    blue: &BlueGreenDatabase,
) -> Result<Txn> {
    let mut txn = match blue {
        BlueGreenDatabase::Instance(stored) => {
            of_instance(
                context,
                deployment,
                stored,
                blue.replicas(context.catalog().view())?,
            )
            .await?
        }
        BlueGreenDatabase::Cluster(stored) => of_cluster(context, deployment, stored).await?,
    };
    let replicas = deployment
        .later_replicas
        .iter()
        .map(|(name, it)| (name, it.endpoint));
    for (name, at) in Vec::from_iter(
        replicas.chain(
            deployment
                .later_readers
                .iter()
                .map(|(name, it)| (name, it.endpoint)),
        ),
    ) {
        txn = add_endpoint(
            context,
            txn,
            name,
            Endpoint::without_targets(at, protocol_of(blue.engine().1)),
        )
        .await?;
    }
    Ok(txn)
}

async fn add_endpoint(
    context: &RequestContext<'_>,
    txn: Txn,
    instance: &str,
    endpoint: Endpoint,
) -> Result<Txn> {
    let id = member_endpoint_id(instance);
    endpoint_allocation::claim_new(
        context,
        txn.insert(&id, &endpoint),
        [(id.as_str(), endpoint.at)],
    )
    .await
}

/// Sets the class and parameter group of a green replica or reader. It keeps its own, unless the request or a major upgrade needs
/// others.
fn adapt(
    context: &RequestContext<'_>,
    target: &GreenSettings,
    class: &mut String,
    group: &mut String,
) {
    if context.params.text("TargetDBInstanceClass").is_some() {
        class.clone_from(&target.class);
    }
    if target.is_major || context.params.text("TargetDBParameterGroupName").is_some() {
        group.clone_from(&target.instance_group);
    }
}

fn copy(context: &RequestContext<'_>, original: &Instance) -> Result<Instance> {
    let params = &context.params;
    let settings = &original.settings;
    let kind = params.text("TargetStorageType");
    let storage = StorageSettings {
        kind: StorageType::parse(kind.unwrap_or(&settings.storage_type))?,
        size_gib: validation::amount(params, "TargetAllocatedStorage")?
            .unwrap_or(settings.allocated_storage_gib),
        iops: validation::amount(params, "TargetIops")?
            .or(settings.iops.filter(|_| kind.is_none())),
        size_max_gib: settings.max_allocated_storage_gib,
    }
    .checked()?;
    let settings = InstanceSettings {
        master_secret: None,
        deletion_protection: false,
        multi_az: false,
        storage_type: storage.kind.as_str().to_owned(),
        allocated_storage_gib: storage.size_gib,
        iops: storage.iops,
        ..settings.clone()
    };
    let endpoint = context.reserve_port(settings.port_asked)?;
    Ok(Instance {
        tags: original.tags.clone(),
        ..Instance::new(resource_id("db"), UnixMillis::now(), settings, endpoint)
    })
}

async fn of_instance(
    context: &RequestContext<'_>,
    deployment: &mut BlueGreenDeployment,
    blue: &StoredRecord<Instance>,
    replicas: Vec<StoredRecord<Instance>>,
) -> Result<Txn> {
    context.require_key(&blue.record.settings.recorded)?;
    let name = deployment.green_name(&blue.id);
    let mut green = Instance {
        source: Some(blue.id.clone()),
        access: ClientAccessLevel::ReadOnly,
        ..copy(context, &blue.record)?
    };
    green.settings.backup_retention_days = 0;
    deployment.green.resource_id.clone_from(&green.resource_id);
    for replica in replicas {
        let mut later = copy(context, &replica.record)?;
        later.replica_delay_s = replica.record.replica_delay_s;
        adapt(
            context,
            &deployment.target,
            &mut later.settings.class,
            &mut later.settings.parameter_group,
        );
        deployment
            .later_replicas
            .insert(deployment.green_name(&replica.id), later);
    }
    let txn = Txn::new()
        .hold(blue)
        .insert(&name, &green)
        .require_absent::<MemberIdentifierIndex>(&name);
    add_endpoint(
        context,
        txn,
        &name,
        Endpoint::without_targets(green.endpoint, protocol_of(&green.settings.engine_version)),
    )
    .await
}

async fn of_cluster(
    context: &RequestContext<'_>,
    deployment: &mut BlueGreenDeployment,
    blue: &StoredRecord<Cluster>,
) -> Result<Txn> {
    if let Some(member) = ["TargetAllocatedStorage", "TargetIops", "TargetStorageType"]
        .into_iter()
        .find(|it| context.params.text(it).is_some())
    {
        return refused(format!("{member} doesn't apply to Aurora DB clusters."));
    }
    let source = &blue.record;
    let name = deployment.green_name(&blue.id);
    context.require_key(&source.settings.recorded)?;
    let settings = ClusterSettings {
        master_secret: None,
        deletion_protection: false,
        ..source.settings.clone()
    };
    let mut green = Cluster {
        access: ClientAccessLevel::ReadOnly,
        clone_group: Some(source.group_of_clones()),
        restore: Some(restore::of_volume(context, blue, true).await?),
        replicates: Some(ReplicaClusterSource {
            id: blue.id.clone(),
            resource_id: source.resource_id.clone(),
            promoted: false,
        }),
        ..cluster::create::intent(context, settings, source.tags.clone())?
    };
    deployment.green.resource_id.clone_from(&green.resource_id);
    let mut txn = restore::cloned(blue);
    for (id, member) in &source.members {
        let name = deployment.green_name(id);
        let mut member = ClusterMember {
            endpoint: context.reserve_port(source.settings.port_asked)?,
            ..member.unplaced(UnixMillis::now())
        };
        if source.is_writer(id) {
            txn = txn
                .insert(
                    &name,
                    &MemberIdentifierIndex {
                        cluster: green.resource_id.clone(),
                    },
                )
                .require_absent::<Instance>(&name);
            green.members.insert(name, member);
        } else {
            adapt(
                context,
                &deployment.target,
                &mut member.class,
                &mut member.parameter_group,
            );
            deployment.later_readers.insert(name, member);
        }
    }
    endpoint_allocation::claim_of_cluster(
        context,
        record_changes::insertion(txn, &name, &green),
        &name,
        &green,
    )
    .await
}
