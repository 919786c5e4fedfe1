//! A cluster member as the `DBInstance` element: the fields of any DB instance, plus those inherited from its cluster.

use quorate_control::StoredRecord;
use quorate_rds::clusters::model::{Cluster, ClusterMember};
use quorate_rds::model::{
    Instance, InstanceSettings, InstanceTopology, PendingChanges, StoredOptions,
};
use quorate_wire::xml::XmlElement;

use crate::RequestContext;
use crate::instance::{RegionDatabaseRecords, xml};

/// The `AllocatedStorage` that AWS reports for every Aurora instance, since storage belongs to the cluster.
const ALLOCATED_STORAGE_GIB: u32 = 1;

/// One member as the API shows it.
pub(super) fn db_instance(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    cluster: &StoredRecord<Cluster>,
    id: &str,
    member: &ClusterMember,
) -> XmlElement {
    let instance = as_instance(&cluster.record.as_restored(), member);
    let element = xml::db_instance(context, fleet, id, &instance);
    with_membership(element, &cluster.id, member.promotion_tier)
}

/// Adds the response fields that only a cluster's DB instances have.
pub(crate) fn with_membership(
    element: XmlElement,
    cluster: &str,
    promotion_tier: u8,
) -> XmlElement {
    element
        .field("DBClusterIdentifier", cluster)
        .field("PromotionTier", promotion_tier)
}

/// Converts a cluster's member to a standalone instance record, for describing it. Its endpoint is reported once it has run.
pub(crate) fn as_instance(cluster: &Cluster, member: &ClusterMember) -> Instance {
    let id = member.resource_id.clone();
    let settings = settings(cluster, member);
    Instance {
        pending: PendingChanges {
            apply_now: member.pending.apply_now,
            class: member.pending.class.clone(),
            new_id: member.pending.new_id.clone(),
            ..PendingChanges::default()
        },
        status: member.status,
        key_lock: cluster.key_lock,
        topology: InstanceTopology {
            epoch: cluster.epoch,
            primary: member.node.clone(),
            serving: member.following,
            ..InstanceTopology::default()
        },
        tags: member.tags.clone(),
        parameters_applied: member.parameters_applied.clone(),
        ..Instance::new(id, member.created_at, settings, member.endpoint)
    }
}

fn settings(cluster: &Cluster, member: &ClusterMember) -> InstanceSettings {
    let of_cluster = &cluster.settings;
    let mut others = of_cluster.recorded.others.clone();
    others.extend(member.recorded.others.clone());
    InstanceSettings {
        engine: of_cluster.engine.clone(),
        engine_version: of_cluster.engine_version.clone(),
        version_asked: of_cluster.version_asked.clone(),
        class: member.class.clone(),
        allocated_storage_gib: ALLOCATED_STORAGE_GIB,
        storage_type: of_cluster.storage_type.clone(),
        storage_encrypted: of_cluster.storage_encrypted,
        zone: member.zone.clone(),
        db_name: of_cluster.database_name.clone(),
        master_username: of_cluster.master_username.clone(),
        master_verifier: of_cluster.master_verifier.clone(),
        master_password_at: None,
        parameter_group: member.parameter_group.clone(),
        subnet_group: of_cluster.subnet_group.clone(),
        port_asked: of_cluster.port_asked,
        backup_retention_days: of_cluster.backup_retention_days,
        backup_window: of_cluster.backup_window.clone(),
        maintenance_window: member.maintenance_window.clone(),
        auto_minor_version_upgrade: member.auto_minor_version_upgrade,
        copy_tags_to_snapshot: member.copy_tags_to_snapshot,
        publicly_accessible: member.publicly_accessible,
        iam_authentication: of_cluster.iam_authentication,
        security_groups: of_cluster.security_groups.clone(),
        recorded: StoredOptions {
            key: of_cluster.recorded.key.clone(),
            performance_insights: member
                .recorded
                .performance_insights
                .clone()
                .or_else(|| of_cluster.recorded.performance_insights.clone()),
            others,
            ..member.recorded.clone()
        },
        ..InstanceSettings::default()
    }
}
