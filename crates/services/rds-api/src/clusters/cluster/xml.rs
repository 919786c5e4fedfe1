//! The `DBCluster` element, complete as SDKs, the command line and Terraform read it.

use std::collections::BTreeSet;

use quorate_base::NodeId;
use quorate_control::StoredRecord;
use quorate_rds::clusters::model::{Cluster, ClusterMajorUpgrade, ClusterSettings, ClusterStatus};
use quorate_rds::clusters::record_changes::{
    custom_endpoint_id, reader_endpoint_id, writer_endpoint_id,
};
use quorate_rds::model::RemoteFollowerRegistration;
use quorate_wire::tags::tag_list;
use quorate_wire::xml::XmlElement;

use crate::clusters::restore::replicas_of;
use crate::clusters::serverless;
use crate::instance::xml::HOSTED_ZONE_ID;
use crate::master_secret::with_secret;
use crate::parameter_group::member_status;
use crate::request_param_tables::AURORA_CLUSTERS;
use crate::roles_and_activity_streams::{self, IamRoleOwnerKind};
use crate::{RequestContext, stored_option_checks};

/// The storage type that AWS omits from responses.
const STORAGE_TYPE_OMITTED: &str = "aurora";

/// The `DBCluster` XML element for the response to an action that changes the cluster. It does not list the cluster's read
/// replicas.
pub(crate) fn db_cluster(context: &RequestContext<'_>, id: &str, cluster: &Cluster) -> XmlElement {
    db_cluster_among(context, id, cluster, &[], &[])
}

/// A cluster's XML element, with its replicas and its source's current identifier looked up in `all`.
pub(super) fn db_cluster_among(
    context: &RequestContext<'_>,
    id: &str,
    cluster: &Cluster,
    all: &[StoredRecord<Cluster>],
    followers: &[StoredRecord<RemoteFollowerRegistration>],
) -> XmlElement {
    let cluster = &cluster.as_restored();
    let element = XmlElement::new("DBCluster")
        .field("DBClusterIdentifier", id)
        .field("DbClusterResourceId", cluster.public_id())
        .field("DBClusterArn", context.arn("cluster", id))
        .field("Status", cluster.reported_status())
        .field("ClusterCreateTime", cluster.created_at);
    let restore = cluster.restore.as_ref();
    let percent = restore.map(|r| r.attempt.as_ref().map_or(0, |attempt| attempt.percent));
    let element = element
        .field_if("PercentProgress", percent)
        .field_if("CloneGroupId", cluster.clone_group.as_ref());
    let element = with_replication(element, context, cluster, all, followers);
    let element = with_settings(element, &cluster.settings);
    let is_changing = cluster.status == ClusterStatus::ResettingMasterCredentials;
    let secret = cluster.settings.master_secret.as_ref();
    let element = with_secret(element, context, secret, is_changing);
    let element = with_endpoints(element, context, id, cluster);
    let element = with_members(element, context, cluster);
    let element = element
        .with_all(pending_values(cluster))
        .with(tag_list(&cluster.tags));
    with_fixed(element)
}

fn with_settings(element: XmlElement, settings: &ClusterSettings) -> XmlElement {
    let storage_type = Some(&settings.storage_type).filter(|kind| *kind != STORAGE_TYPE_OMITTED);
    element
        .with_all(AURORA_CLUSTERS.fields(settings))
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
            &settings.zones,
        ))
        // Aurora's storage grows by itself: AWS always tells 1.
        .field("AllocatedStorage", 1)
        .field_if("StorageType", storage_type)
        .with_all(settings.scaling.map(serverless::shape))
}

fn with_endpoints(
    element: XmlElement,
    context: &RequestContext<'_>,
    id: &str,
    cluster: &Cluster,
) -> XmlElement {
    let endpoints = &cluster.endpoints;
    let port = cluster.endpoints.writer.port;
    let writer = context.host(&writer_endpoint_id(id), endpoints.writer);
    let reader = context.address(&reader_endpoint_id(id), endpoints.reader, port);
    let custom = endpoints.custom.iter();
    let custom = custom.map(|(name, it)| context.address(&custom_endpoint_id(name), it.at, port));
    element
        .field("Endpoint", writer)
        .field("Port", port)
        .field("ReaderEndpoint", reader)
        .with(XmlElement::texts("CustomEndpoints", "member", custom))
        .field("HostedZoneId", HOSTED_ZONE_ID)
}

fn with_replication(
    element: XmlElement,
    context: &RequestContext<'_>,
    cluster: &Cluster,
    all: &[StoredRecord<Cluster>],
    followers: &[StoredRecord<RemoteFollowerRegistration>],
) -> XmlElement {
    let arn = |name: &str| {
        if name.starts_with("arn:") {
            name.to_owned()
        } else {
            context.arn("cluster", name)
        }
    };
    let source = cluster.replicates.as_ref().map(|source| {
        let now = all
            .iter()
            .find(|other| other.record.resource_id == source.resource_id);
        arn(now.map_or(&source.id, |now| &now.id))
    });
    let replicas = replicas_of(cluster, all, followers).map(arn);
    let replicas = XmlElement::texts("ReadReplicaIdentifiers", "ReadReplicaIdentifier", replicas);
    element
        // Omit `ReplicationSourceIdentifier` for a global cluster's secondary. Terraform would otherwise promote that cluster.
        .field_if(
            "ReplicationSourceIdentifier",
            source.filter(|_| cluster.global.is_none()),
        )
        .field_if(
            "GlobalClusterIdentifier",
            cluster.global.as_ref().map(|own| &own.name),
        )
        .with(replicas)
}

fn with_members(
    element: XmlElement,
    context: &RequestContext<'_>,
    cluster: &Cluster,
) -> XmlElement {
    let nodes = cluster.members.values().filter_map(|m| m.node.as_ref());
    let zones: BTreeSet<_> = nodes.map(NodeId::zone).collect();
    element
        .field("MultiAZ", zones.len() > 1)
        .with(XmlElement::list(
            "DBClusterMembers",
            &cluster.members,
            |(id, member)| {
                let applied = member_status(context, cluster, member);
                XmlElement::new("DBClusterMember")
                    .field("DBInstanceIdentifier", id)
                    .field("IsClusterWriter", cluster.is_writer(id))
                    .field("DBClusterParameterGroupStatus", applied)
                    .field("PromotionTier", member.promotion_tier)
            },
        ))
}

fn pending_values(cluster: &Cluster) -> Option<XmlElement> {
    let pending = &cluster.pending;
    let upgrade = pending
        .upgrade
        .as_ref()
        .or(cluster.upgrades.present.as_ref());
    let version = upgrade
        .map(|ClusterMajorUpgrade { major, .. }| major.reported.as_ref().unwrap_or(&major.to));
    let version = version.or(pending.minor_version.as_ref());
    let password = pending.master_verifier.as_ref().map(|_| "****");
    (!pending.is_empty() || version.is_some()).then(|| {
        XmlElement::new("PendingModifiedValues")
            .field_if("EngineVersion", version)
            .field_if("DBClusterIdentifier", pending.new_id.as_ref())
            .field_if("MasterUserPassword", password)
            .with_all(AURORA_CLUSTERS.pending_fields(pending))
    })
}

/// Adds the fields of the `DBCluster` element that have the same value for every cluster.
pub(crate) fn with_fixed(element: XmlElement) -> XmlElement {
    element
        .field("CrossAccountClone", false)
        .field("LocalWriteForwardingStatus", "disabled")
        .with(XmlElement::new("DomainMemberships"))
}
