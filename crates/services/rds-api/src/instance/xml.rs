//! The `DBInstance` element, complete as SDKs, the command line and Terraform read it.

use quorate_rds::clusters::record_changes::member_endpoint_id;
use quorate_rds::decide::major_upgrade::can_follow;
use quorate_rds::model::{
    Instance, InstanceSettings, InstanceStatus, SourceRegionContact, cluster_named, reported_name,
};
use quorate_rds::offerings::EngineProgram;
use quorate_wire::tags::tag_list;
use quorate_wire::xml::XmlElement;

use crate::certificate::VALID_TILL;
use crate::clusters::multi_az;
use crate::instance::preloaded_records::RegionDatabaseRecords;
use crate::instance::storage::throughput_mibps;
use crate::master_secret::with_secret;
use crate::parameter_group::{instance_status, member_status};
use crate::request_param_tables::INSTANCES;
use crate::roles_and_activity_streams::{self, IamRoleOwnerKind};
use crate::{RequestContext, option_group, stored_option_checks, subnet_group};

/// The zone id that clients expect of an endpoint's DNS name; there is no DNS here.
pub(crate) const HOSTED_ZONE_ID: &str = "ZQUORATE";

/// One instance as the API shows it.
pub(crate) fn db_instance(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    id: &str,
    instance: &Instance,
) -> XmlElement {
    if context.of_cluster {
        return multi_az::db_cluster(context, fleet, id, instance);
    }
    // AWS reports no creation time while an instance is being created. Earlier releases did, so it is omitted only for
    // cross-region replicas.
    let is_far = instance
        .source
        .as_ref()
        .is_some_and(|source| source.starts_with("arn:"));
    let has_time = !is_far || instance.status != InstanceStatus::Creating;
    let element = XmlElement::new("DBInstance")
        .field("DBInstanceIdentifier", id)
        .field("DbiResourceId", &instance.resource_id)
        .field("DBInstanceArn", context.arn("db", id))
        .field("DBInstanceStatus", fleet.reported_status(instance))
        .field_if(
            "InstanceCreateTime",
            has_time.then_some(instance.created_at),
        );
    let element = with_settings(element, &instance.settings);
    let is_changing = instance.status == InstanceStatus::ResettingMasterCredentials;
    let secret = instance.settings.master_secret.as_ref();
    let element = with_secret(element, context, secret, is_changing);
    let element = with_place(element, context, fleet, id, instance);
    let element = with_replication(element, fleet, id, instance);
    let element = with_memberships(
        element,
        context,
        instance,
        apply_status(context, fleet, id, instance),
    );
    with_fixed(element)
}

fn with_settings(element: XmlElement, settings: &InstanceSettings) -> XmlElement {
    element
        .with_all(INSTANCES.fields(settings))
        .with_all(roles_and_activity_streams::fields(
            IamRoleOwnerKind::Instance,
            &settings.recorded,
        ))
        .with_all(stored_option_checks::lists(
            &settings.recorded,
            &settings.security_groups,
        ))
        .field(
            "LicenseModel",
            EngineProgram::of_version(&settings.engine_version).license(),
        )
        .field("StorageThroughput", throughput_mibps(settings))
}

fn with_place(
    element: XmlElement,
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    id: &str,
    instance: &Instance,
) -> XmlElement {
    let settings = &instance.settings;
    let topology = &instance.topology;
    let zone = topology.primary_zone().or_else(|| settings.zone.clone());
    let standby = topology.standby().filter(|_| topology.primary.is_some());
    let standby_zone = standby
        .filter(|_| settings.multi_az)
        .map(|(node, _)| node.zone());
    // Report the DB instance's `Endpoint` only once its primary has served clients.
    let endpoint = topology.serving.map(|_| {
        let at = instance.endpoint;
        XmlElement::new("Endpoint")
            .field("Address", context.host(&member_endpoint_id(id), at))
            .field("Port", at.port)
            .field("HostedZoneId", HOSTED_ZONE_ID)
    });
    let group = fleet.subnet_group(context, &settings.subnet_group);
    element
        .with_all(endpoint)
        .field("DbInstancePort", 0)
        .field_if("AvailabilityZone", zone)
        .field_if("SecondaryAvailabilityZone", standby_zone)
        .with(subnet_group::to_element(
            context,
            &settings.subnet_group,
            &group,
        ))
}

fn with_replication(
    element: XmlElement,
    fleet: &RegionDatabaseRecords,
    id: &str,
    instance: &Instance,
) -> XmlElement {
    let replicas = XmlElement::texts(
        "ReadReplicaDBInstanceIdentifiers",
        "ReadReplicaDBInstanceIdentifier",
        fleet.replicas_of(id),
    );
    let source = instance.source.as_deref();
    let of_source = if source.and_then(cluster_named).is_some() {
        "ReadReplicaSourceDBClusterIdentifier"
    } else {
        "ReadReplicaSourceDBInstanceIdentifier"
    };
    element
        .with(replicas)
        .with(crate::automated_backups::replications(fleet, id))
        .with(XmlElement::texts(
            "ReadReplicaDBClusterIdentifiers",
            "ReadReplicaDBClusterIdentifier",
            fleet.clusters_following(instance),
        ))
        .field_if(of_source, source.map(reported_name))
        .with(XmlElement::list(
            "StatusInfos",
            replication_status(fleet, instance),
            |(normal, status)| {
                XmlElement::new("DBInstanceStatusInfo")
                    .field("StatusType", "read replication")
                    .field("Normal", normal)
                    .field("Status", status)
            },
        ))
}

/// Whether a replica's replication is healthy, and AWS's status string for it.
fn replication_status(
    fleet: &RegionDatabaseRecords,
    instance: &Instance,
) -> Option<(bool, &'static str)> {
    instance.source.as_ref()?;
    instance.topology.serving?;
    let far = fleet
        .following
        .iter()
        .find(|following| following.id == instance.resource_id);
    let far = far.map(|following| &following.record);
    Some(match instance.status {
        _ if far.is_some_and(|far| far.contact == SourceRegionContact::Ended) => {
            (false, "terminated")
        }
        _ if far.is_some_and(|far| {
            far.contact != SourceRegionContact::Made || !can_follow(instance, &far.source)
        }) =>
        {
            (false, "error")
        }
        InstanceStatus::Stopped | InstanceStatus::Stopping => (false, "stopped"),
        InstanceStatus::Failed
        | InstanceStatus::StorageFull
        | InstanceStatus::IncompatibleParameters => (false, "error"),
        _ if instance.is_replication_paused => (false, "stopped"),
        _ if instance.is_replication_broken => (false, "error"),
        _ => (true, "replicating"),
    })
}

/// A DB instance's `ParameterApplyStatus`. For a cluster's instance, that also covers the cluster's parameter group.
fn apply_status(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    id: &str,
    instance: &Instance,
) -> &'static str {
    match fleet.members().find(|(_, name, _)| *name == id) {
        Some((cluster, _, member)) => member_status(context, &cluster.record, member),
        None => instance_status(
            context,
            multi_az::member(fleet, id).map_or(instance, |cluster| &cluster.record),
        ),
    }
}

fn with_memberships(
    element: XmlElement,
    context: &RequestContext<'_>,
    instance: &Instance,
    apply_status: &str,
) -> XmlElement {
    let settings = &instance.settings;
    let certificate = settings.recorded.certificate.as_ref();
    let certificate = certificate.unwrap_or(&context.region.ca_identifier);
    let parameter_group = XmlElement::new("DBParameterGroup")
        .field("DBParameterGroupName", &settings.parameter_group)
        .field("ParameterApplyStatus", apply_status);
    let option_group = XmlElement::new("OptionGroupMembership")
        .field("OptionGroupName", option_group::of_settings(settings))
        .field("Status", "in-sync");
    element
        .with(XmlElement::new("DBParameterGroups").with(parameter_group))
        .with(XmlElement::new("OptionGroupMemberships").with(option_group))
        .with(XmlElement::new("DBSecurityGroups"))
        .with(pending_values(instance))
        .with(tag_list(&instance.tags))
        .field("CACertificateIdentifier", certificate)
        .with(
            XmlElement::new("CertificateDetails")
                .field("CAIdentifier", certificate)
                .field("ValidTill", VALID_TILL),
        )
}

fn pending_values(instance: &Instance) -> XmlElement {
    let pending = &instance.pending;
    // A major version is shown as pending until the data has been upgraded.
    let upgrade = instance.upgrade.as_ref();
    let version = pending.version_asked.as_ref();
    let version = version.or(pending.engine_version.as_ref());
    let version = version.or(upgrade.and_then(|it| it.reported.as_ref().or(Some(&it.to))));
    let password = pending.master_verifier.as_ref().map(|_| "****");
    XmlElement::new("PendingModifiedValues")
        .with_all(INSTANCES.pending_fields(pending))
        .field_if("AllocatedStorage", pending.allocated_storage_gib)
        .field_if("MasterUserPassword", password)
        .field_if("Port", pending.endpoint.map(|at| at.port))
        .field_if("BackupRetentionPeriod", pending.backup_retention_days)
        .field_if("EngineVersion", version)
        .field_if("Iops", pending.iops)
        .field_if("DBInstanceIdentifier", pending.new_id.as_ref())
        .field_if("StorageType", pending.storage_type.as_ref())
        .field_if("StorageThroughput", pending.throughput.as_ref())
        .field_if("CACertificateIdentifier", pending.certificate.as_ref())
        .field_if("DBSubnetGroupName", pending.subnet_group.as_ref())
}

/// Adds the `DBInstance` XML fields that have the same value for every instance.
fn with_fixed(element: XmlElement) -> XmlElement {
    let empty = ["DomainMemberships", "ProcessorFeatures"];
    element
        .field("IsStorageConfigUpgradeAvailable", false)
        .with_all(empty.map(XmlElement::new))
}
