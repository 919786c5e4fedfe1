//! The `Snapshot` element.

use quorate_wire::xml::XmlElement;

use crate::api::RequestContext;
use crate::api::replication_group::{enabled, slots_text};
use crate::api::subnet_group::vpc_of;
use crate::model::{CacheApiResourceKind, Snapshot, SnapshotStatus, SnapshotTrigger};
use crate::offerings::has_data_tiering;

const MIB: u64 = 1 << 20;

/// Builds the `Snapshot` XML element of ElastiCache's API responses.
pub(super) fn to_element(
    context: &RequestContext<'_>,
    id: &str,
    snapshot: &Snapshot,
    with_groups: bool,
) -> XmlElement {
    let settings = &snapshot.settings;
    let grouped = snapshot.kind == CacheApiResourceKind::ReplicationGroup;
    let mut element = XmlElement::new("Snapshot").field("SnapshotName", id);
    element = if grouped {
        element
            .field("ReplicationGroupId", &snapshot.cache)
            .field("ReplicationGroupDescription", &settings.description)
            .field("NumNodeGroups", settings.shards)
            .field("AutomaticFailover", enabled(settings.automatic_failover))
    } else {
        element
    };
    if let Some(cluster) = cluster_of(snapshot) {
        element = element
            .field("CacheClusterId", cluster)
            .field("NumCacheNodes", 1);
    }
    let zone = snapshot.taken_from.as_ref().map(|(_, zone)| zone);
    let shards = snapshot.shards.iter().map(|(number, slots, _, bytes)| {
        let number = format!("{:04}", number.0);
        let mut node = XmlElement::new("NodeSnapshot")
            .field("NodeGroupId", &number)
            .field("CacheNodeId", "0001")
            .field("CacheSize", format!("{} MB", bytes.div_ceil(MIB)))
            .field_if("CacheNodeCreateTime", snapshot.cache_created_at)
            .field("SnapshotCreateTime", snapshot.created_at);
        if with_groups && grouped {
            let mut group = XmlElement::new("NodeGroupConfiguration")
                .field("NodeGroupId", &number)
                .field("ReplicaCount", settings.replicas);
            if !slots.is_empty() {
                group = group.field("Slots", slots_text(slots));
            }
            node = node.with(group);
        }
        node
    });
    element
        .field("SnapshotStatus", status_word(snapshot.status))
        .field("SnapshotSource", source_word(snapshot.source))
        .field("CacheNodeType", &settings.node_type)
        .field("Engine", settings.engine)
        .field("EngineVersion", settings.reported_version())
        .field_if("PreferredAvailabilityZone", zone)
        .field_if("CacheClusterCreateTime", snapshot.cache_created_at)
        .field("PreferredMaintenanceWindow", &settings.maintenance_window)
        .field_if("TopicArn", settings.notification_topic_arn.as_ref())
        .field("Port", settings.port_asked)
        .field("CacheParameterGroupName", &settings.parameter_group)
        .field("CacheSubnetGroupName", &settings.subnet_group)
        .field("VpcId", vpc_of(context, &settings.subnet_group))
        .field(
            "AutoMinorVersionUpgrade",
            settings.auto_minor_version_upgrade,
        )
        .field("SnapshotRetentionLimit", settings.snapshot_retention_days)
        .field("SnapshotWindow", &settings.snapshot_window)
        .with(XmlElement::new("NodeSnapshots").with_all(shards))
        .field_if("KmsKeyId", settings.kms_key.as_ref())
        .field("ARN", context.arn("snapshot", id))
        .field(
            "DataTiering",
            enabled(has_data_tiering(&settings.node_type)),
        )
}

/// A snapshot's source cache cluster. For a replication group this is the member that it was taken from; none in cluster mode.
pub(super) fn cluster_of(snapshot: &Snapshot) -> Option<String> {
    if snapshot.kind != CacheApiResourceKind::ReplicationGroup {
        return Some(snapshot.cache.clone());
    }
    let (cluster, _) = snapshot.taken_from.as_ref()?;
    Some(cluster.clone())
}

pub(crate) fn status_word(status: SnapshotStatus) -> &'static str {
    match status {
        SnapshotStatus::Creating => "creating",
        SnapshotStatus::Available => "available",
        SnapshotStatus::Restoring => "restoring",
        SnapshotStatus::Copying => "copying",
        SnapshotStatus::Deleting => "deleting",
        SnapshotStatus::Failed => "failed",
    }
}

pub(crate) fn source_word(source: SnapshotTrigger) -> &'static str {
    match source {
        SnapshotTrigger::Manual => "manual",
        SnapshotTrigger::Automated => "automated",
    }
}
