//! A Multi-AZ DB cluster as the `DBCluster` element, and its snapshots as `DBClusterSnapshot`.

use quorate_rds::clusters::record_changes::{reader_endpoint_id, writer_endpoint_id};
use quorate_rds::model::{
    Instance, InstanceSettings, InstanceStatus, MultiAzClusterState, PrimaryOrStandby,
    QueuedInstanceOperation, Snapshot, cluster_named, reported_name,
};
use quorate_wire::tags::tag_list;
use quorate_wire::xml::XmlElement;

use crate::clusters::cluster::xml::with_fixed;
use crate::instance::preloaded_records::RegionDatabaseRecords;
use crate::instance::throughput_mibps;
use crate::instance::xml::HOSTED_ZONE_ID;
use crate::master_secret::with_secret;
use crate::parameter_group::instance_status;
use crate::request_param_tables::MULTI_AZ_CLUSTERS;
use crate::roles_and_activity_streams::{self, IamRoleOwnerKind};
use crate::snapshot::snapshot_fields;
use crate::{RequestContext, stored_option_checks};

/// The promotion tier that AWS reports for every instance of a Multi-AZ DB cluster.
pub(crate) const PROMOTION_TIER: u8 = 1;

/// One cluster as the API shows it.
pub(crate) fn db_cluster(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    id: &str,
    instance: &Instance,
) -> XmlElement {
    let name = reported_name(id);
    let fails_over = instance.order == Some(QueuedInstanceOperation::RebootWithFailover);
    let status = if fails_over || instance.topology.failover.is_some() {
        "failing-over"
    } else {
        fleet.reported_status(instance)
    };
    let element = XmlElement::new("DBCluster")
        .field("DBClusterIdentifier", name)
        .field("DbClusterResourceId", &instance.resource_id)
        .field("DBClusterArn", context.arn("cluster", name))
        .field("Status", status)
        .field("ClusterCreateTime", instance.created_at);
    let element = with_settings(element, context, &instance.settings);
    let is_changing = instance.status == InstanceStatus::ResettingMasterCredentials;
    let secret = instance.settings.master_secret.as_ref();
    let element = with_secret(element, context, secret, is_changing);
    let element = match &instance.cluster {
        Some(form) => with_form(element, context, name, instance, form),
        None => element,
    };
    let element = element
        .with(XmlElement::texts(
            "ReadReplicaIdentifiers",
            "ReadReplicaIdentifier",
            fleet.replicas_of(id),
        ))
        .with_all(pending_values(instance))
        .with(tag_list(&instance.tags));
    with_fixed(element)
}

fn with_settings(
    element: XmlElement,
    context: &RequestContext<'_>,
    settings: &InstanceSettings,
) -> XmlElement {
    element
        .with_all(MULTI_AZ_CLUSTERS.fields(settings))
        .with_all(roles_and_activity_streams::fields(
            IamRoleOwnerKind::Cluster,
            &settings.recorded,
        ))
        .with_all(stored_option_checks::lists(
            &settings.recorded,
            &settings.security_groups,
        ))
        .with(XmlElement::texts(
            "AvailabilityZones",
            "AvailabilityZone",
            &context.region.zones,
        ))
        .field("MultiAZ", true)
        .field("StorageThroughput", throughput_mibps(settings))
}

/// Adds a Multi-AZ DB cluster's endpoints and DB instances to its description.
fn with_form(
    element: XmlElement,
    context: &RequestContext<'_>,
    name: &str,
    instance: &Instance,
    form: &MultiAzClusterState,
) -> XmlElement {
    let writer = instance.endpoint;
    let reader = context.address(&reader_endpoint_id(name), form.reader, writer.port);
    let applied = instance_status(context, instance);
    let topology = &instance.topology;
    let members = topology
        .members
        .keys()
        .filter_map(|node| Some((node, form.instance_on(node)?)));
    element
        .field("Endpoint", context.host(&writer_endpoint_id(name), writer))
        .field("Port", writer.port)
        .field("ReaderEndpoint", reader)
        .field("HostedZoneId", HOSTED_ZONE_ID)
        .with(XmlElement::list(
            "DBClusterMembers",
            members,
            |(node, its)| {
                let is_writer = topology.role_of(node) == Some(PrimaryOrStandby::Primary);
                XmlElement::new("DBClusterMember")
                    .field("DBInstanceIdentifier", &its.id)
                    .field("IsClusterWriter", is_writer)
                    .field("DBClusterParameterGroupStatus", applied)
                    .field("PromotionTier", PROMOTION_TIER)
            },
        ))
}

fn pending_values(instance: &Instance) -> Option<XmlElement> {
    let pending = &instance.pending;
    let password = pending.master_verifier.as_ref().map(|_| "****");
    let new_id = pending.new_id.as_deref().map(reported_name);
    (!pending.is_empty()).then(|| {
        XmlElement::new("PendingModifiedValues")
            .field_if("DBClusterIdentifier", new_id)
            .field_if("MasterUserPassword", password)
            .field_if("EngineVersion", pending.engine_version.as_ref())
            .field_if("BackupRetentionPeriod", pending.backup_retention_days)
            .field_if("AllocatedStorage", pending.allocated_storage_gib)
            .field_if("Iops", pending.iops)
            .field_if("StorageType", pending.storage_type.as_ref())
            .field_if(
                "IAMDatabaseAuthenticationEnabled",
                pending.iam_authentication,
            )
    })
}

/// One snapshot as the API shows it.
pub(crate) fn snapshot(context: &RequestContext<'_>, id: &str, snapshot: &Snapshot) -> XmlElement {
    let name = cluster_named(id).unwrap_or(id);
    let arn = context.arn("cluster-snapshot", name);
    let zones = &context.region.zones;
    XmlElement::new("DBClusterSnapshot")
        .field("DBClusterSnapshotIdentifier", name)
        .field("DBClusterSnapshotArn", arn)
        .field("DBClusterIdentifier", reported_name(&snapshot.instance))
        .field("DbClusterResourceId", &snapshot.instance_resource_id)
        .field("ClusterCreateTime", snapshot.instance_created_at)
        .field("EngineMode", "provisioned")
        .with(XmlElement::texts(
            "AvailabilityZones",
            "AvailabilityZone",
            zones,
        ))
        .field("StorageEncrypted", snapshot.settings.storage_encrypted)
        .with_all(snapshot_fields(context, snapshot, snapshot.status.as_str()))
}
