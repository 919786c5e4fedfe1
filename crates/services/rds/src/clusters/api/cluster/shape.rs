//! The `DBCluster` element, complete as SDKs, the command line and Terraform read it.

use std::collections::BTreeSet;

use quorate_base::NodeId;
use quorate_control::{EndpointAddress, Stored};
use quorate_wire::tags::tag_list;
use quorate_wire::xml::Element;

use crate::api::context::Context;
use crate::api::instance::shape::HOSTED_ZONE_ID;
use crate::api::recorded;
use crate::clusters::api::restore::replicas_of;
use crate::clusters::model::{Cluster, ClusterSettings, ClusterStatus, ClusterUpgrade};
use crate::clusters::records::{custom_endpoint_id, reader_endpoint_id, writer_endpoint_id};
use crate::secrets::with_secret;

/// The storage type that AWS does not tell.
const STORAGE_TYPE_UNTOLD: &str = "aurora";

/// One cluster as answers to changes show it: by itself.
pub(crate) fn db_cluster(context: &Context<'_>, id: &str, cluster: &Cluster) -> Element {
    db_cluster_among(context, id, cluster, &[])
}

/// One cluster with its replicas among `all`, and its source by the identifier that it has there.
pub(super) fn db_cluster_among(
    context: &Context<'_>,
    id: &str,
    cluster: &Cluster,
    all: &[Stored<Cluster>],
) -> Element {
    let element = Element::new("DBCluster")
        .field("DBClusterIdentifier", id)
        .field("DbClusterResourceId", &cluster.resource_id)
        .field("DBClusterArn", context.arn("cluster", id))
        .field("Status", cluster.status)
        .field("ClusterCreateTime", cluster.created_at);
    let restore = cluster.restore.as_ref();
    let percent = restore.map(|r| r.attempt.as_ref().map_or(0, |attempt| attempt.percent));
    let element = element
        .field_if("PercentProgress", percent)
        .field_if("CloneGroupId", cluster.clone_group.as_ref());
    let element = with_replication(element, context, cluster, all);
    let element = with_settings(element, &cluster.settings);
    let is_changing = cluster.status == ClusterStatus::ResettingMasterCredentials;
    let secret = cluster.settings.master_secret.as_ref();
    let element = with_secret(element, context, secret, is_changing);
    let element = with_endpoints(element, context, id, cluster);
    let element = with_members(element, cluster);
    let element = element
        .with(recorded::security_groups(&cluster.settings.security_groups))
        .with_all(pending_values(cluster))
        .with(tag_list(&cluster.tags));
    with_fixed(element, true)
}

/// An endpoint other than the cluster's own. No other field tells its port: it stands with the address where it is not the
/// cluster's.
pub(crate) fn address(
    context: &Context<'_>,
    cluster: &Cluster,
    endpoint: &str,
    at: EndpointAddress,
) -> String {
    let host = context.host(endpoint, at);
    if at.port == cluster.endpoints.writer.port {
        host
    } else {
        format!("{host}:{}", at.port)
    }
}

fn with_settings(element: Element, settings: &ClusterSettings) -> Element {
    let storage_type = Some(&settings.storage_type).filter(|kind| *kind != STORAGE_TYPE_UNTOLD);
    recorded::show(element, &settings.recorded)
        .field("Engine", &settings.engine)
        .field("EngineVersion", settings.version_told())
        .field("EngineMode", "provisioned")
        .field("MasterUsername", &settings.master_username)
        .field_if("DatabaseName", settings.database_name.as_ref())
        .field("DBClusterParameterGroup", &settings.parameter_group)
        .field("DBSubnetGroup", &settings.subnet_group)
        .with(Element::list(
            "AvailabilityZones",
            &settings.zones,
            |zone| Element::text("AvailabilityZone", zone),
        ))
        // Aurora's storage grows by itself: AWS always tells 1.
        .field("AllocatedStorage", 1)
        .field_if("StorageType", storage_type)
        .field("StorageEncrypted", settings.storage_encrypted)
        .field("BackupRetentionPeriod", settings.backup_retention_days)
        .field("PreferredBackupWindow", &settings.backup_window)
        .field("PreferredMaintenanceWindow", &settings.maintenance_window)
        .field("CopyTagsToSnapshot", settings.copy_tags_to_snapshot)
        .field("DeletionProtection", settings.deletion_protection)
        .field(
            "IAMDatabaseAuthenticationEnabled",
            settings.iam_authentication,
        )
}

fn with_endpoints(element: Element, context: &Context<'_>, id: &str, cluster: &Cluster) -> Element {
    let endpoints = &cluster.endpoints;
    let writer = context.host(&writer_endpoint_id(id), endpoints.writer);
    let reader = address(context, cluster, &reader_endpoint_id(id), endpoints.reader);
    element
        .field("Endpoint", writer)
        .field("Port", endpoints.writer.port)
        .field("ReaderEndpoint", reader)
        .with(Element::list(
            "CustomEndpoints",
            &endpoints.custom,
            |(name, custom)| {
                let endpoint = custom_endpoint_id(name);
                Element::text("member", address(context, cluster, &endpoint, custom.at))
            },
        ))
        .field("HostedZoneId", HOSTED_ZONE_ID)
}

fn with_replication(
    element: Element,
    context: &Context<'_>,
    cluster: &Cluster,
    all: &[Stored<Cluster>],
) -> Element {
    let source = cluster.replicates.as_ref().map(|source| {
        let now = all
            .iter()
            .find(|other| other.record.resource_id == source.resource_id);
        context.arn("cluster", now.map_or(&source.id, |now| &now.id))
    });
    element
        .field_if("ReplicationSourceIdentifier", source)
        .with(Element::list(
            "ReadReplicaIdentifiers",
            replicas_of(cluster, all),
            |id| Element::text("ReadReplicaIdentifier", context.arn("cluster", id)),
        ))
}

fn with_members(element: Element, cluster: &Cluster) -> Element {
    let nodes = cluster.members.values().filter_map(|m| m.node.as_ref());
    let zones: BTreeSet<_> = nodes.map(NodeId::zone).collect();
    element
        .field("MultiAZ", zones.len() > 1)
        .with(Element::list(
            "DBClusterMembers",
            &cluster.members,
            |(id, member)| {
                let applied = if member.parameters_applied.pending_reboot {
                    "pending-reboot"
                } else {
                    "in-sync"
                };
                Element::new("DBClusterMember")
                    .field("DBInstanceIdentifier", id)
                    .field("IsClusterWriter", cluster.is_writer(id))
                    .field("DBClusterParameterGroupStatus", applied)
                    .field("PromotionTier", member.promotion_tier)
            },
        ))
}

fn pending_values(cluster: &Cluster) -> Option<Element> {
    let pending = &cluster.pending;
    let upgrade = pending
        .upgrade
        .as_ref()
        .or(cluster.upgrades.present.as_ref());
    let version =
        upgrade.map(|ClusterUpgrade { major, .. }| major.told.as_ref().unwrap_or(&major.to));
    let version = version.or(pending.minor_version.as_ref());
    let password = pending.master_verifier.as_ref().map(|_| "****");
    (!pending.is_empty() || version.is_some()).then(|| {
        Element::new("PendingModifiedValues")
            .field_if("EngineVersion", version)
            .field_if("DBClusterIdentifier", pending.new_id.as_ref())
            .field_if("MasterUserPassword", password)
            .field_if(
                "IAMDatabaseAuthenticationEnabled",
                pending.iam_authentication,
            )
    })
}

/// What is the same for every cluster, because Quorate has no other.
pub(crate) fn with_fixed(element: Element, upgrades: bool) -> Element {
    let empty = ["AssociatedRoles", "DomainMemberships"];
    element
        .field("ActivityStreamStatus", "stopped")
        .field("AutoMinorVersionUpgrade", upgrades)
        .field("CrossAccountClone", false)
        .field(
            "EngineLifecycleSupport",
            "open-source-rds-extended-support-disabled",
        )
        .field("HttpEndpointEnabled", false)
        .field("LocalWriteForwardingStatus", "disabled")
        .field("NetworkType", "IPV4")
        .with_all(empty.map(Element::new))
}
