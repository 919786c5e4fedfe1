//! The `CacheCluster` element.

use quorate_base::ZoneName;
use quorate_control::configuration_alias;
use quorate_wire::parameter_tables::ParameterBackedRecord;
use quorate_wire::xml::XmlElement;

use crate::api::RequestContext;
use crate::api::parameter_group::apply_status;
use crate::api::replication_group::endpoint;
use crate::api::request_param_tables::table_of;
use crate::api::shared_cache_logic::{CacheClusterRef, log_delivery_element};
use crate::decide::endpoints::{endpoint_id_of, main_endpoint_id};
use crate::model::{
    Cache, CacheApiResourceKind, CacheEngine, CacheSettings, CacheStatus, ClientAuth,
    MemberLifecycleState, MemberNumber, QueuedCacheOperation, ShardMember, ShardNumber,
};

/// A cluster as the API shows it.
pub(super) fn to_element(
    context: &RequestContext<'_>,
    id: &str,
    cluster: CacheClusterRef<'_>,
    with_nodes: bool,
) -> XmlElement {
    let cache = &cluster.stored.record;
    let settings = &cache.settings;
    let grouped = cache.kind == CacheApiResourceKind::ReplicationGroup;
    let nodes = members_of(cluster);
    let status = status_of(cluster);
    let made = !matches!(status, "creating" | "incompatible-network");
    let configuration = (cache.kind == CacheApiResourceKind::Memcached && made).then(|| {
        let id = main_endpoint_id(&cluster.stored.id);
        let id = configuration_alias(&id).unwrap_or(id);
        endpoint(context, "ConfigurationEndpoint", &id, cache.endpoint)
    });
    let mut element = XmlElement::new("CacheCluster")
        .field("CacheClusterId", id)
        .with_all(configuration)
        .field("ClientDownloadLandingPage", "")
        .with_all(table_of(CacheApiResourceKind::LoneNode).fields(settings))
        .field("Engine", settings.engine)
        .field("EngineVersion", settings.reported_version())
        .field("CacheClusterStatus", status)
        .field("NumCacheNodes", nodes.len())
        .field_if("PreferredAvailabilityZone", zone_of(&nodes))
        .field("CacheClusterCreateTime", created_at(cluster, &nodes))
        .field("PreferredMaintenanceWindow", &settings.maintenance_window)
        .with(pending(cache))
        .with_all(recorded(settings))
        .with(parameter_group(context, cache, &nodes))
        .field("CacheSubnetGroupName", &settings.subnet_group);
    if with_nodes {
        let view = nodes.iter().map(|(shard, number, member)| {
            let place = (*shard, *number);
            let endpoint = endpoint_id_of(&cluster.stored.id, cache, place, member);
            node(
                context,
                cache,
                *number,
                member,
                status,
                made.then_some(&endpoint),
            )
        });
        element = element.with(XmlElement::new("CacheNodes").with_all(view));
    }
    let token_changed = match &settings.auth {
        ClientAuth::Token { changed_at, .. } => Some(*changed_at),
        ClientAuth::None | ClientAuth::Users(_) => None,
    };
    element = element.field_if("ReplicationGroupId", grouped.then_some(&cluster.stored.id));
    if cache.kind != CacheApiResourceKind::Memcached {
        element = element
            .field("SnapshotRetentionLimit", settings.snapshot_retention_days)
            .field("SnapshotWindow", &settings.snapshot_window);
    }
    with_logs(element, settings, grouped)
        .field_if("TransitEncryptionMode", settings.transit().mode())
        .field("AuthTokenEnabled", token_changed.is_some())
        .field_if("AuthTokenLastModifiedDate", token_changed)
        .field("TransitEncryptionEnabled", settings.transit_encryption)
        .field("AtRestEncryptionEnabled", settings.at_rest_encryption)
        .field("ARN", context.arn("cluster", id))
}

/// The response elements for the security groups and the notification topic.
fn recorded(settings: &CacheSettings) -> impl Iterator<Item = XmlElement> {
    let by_name = XmlElement::list(
        "CacheSecurityGroups",
        settings.member("CacheSecurityGroupNames"),
        |name| {
            XmlElement::new("CacheSecurityGroup")
                .field("CacheSecurityGroupName", name)
                .field("Status", "active")
        },
    );
    let by_id = XmlElement::list("SecurityGroups", &settings.security_groups, |id| {
        XmlElement::new("member")
            .field("SecurityGroupId", id)
            .field("Status", "active")
    });
    let status = settings.member("NotificationTopicStatus").pop();
    let topic = settings.notification_topic_arn.as_ref().map(|topic| {
        XmlElement::new("NotificationConfiguration")
            .field("TopicArn", topic)
            .field("TopicStatus", status.as_deref().unwrap_or("active"))
    });
    [by_name, by_id].into_iter().chain(topic)
}

/// Adds the log delivery fields. A group's member shows only whether its group delivers logs, not the destinations.
fn with_logs(element: XmlElement, settings: &CacheSettings, grouped: bool) -> XmlElement {
    let own = if grouped {
        &[][..]
    } else {
        &settings.log_delivery
    };
    element
        .field(
            "ReplicationGroupLogDeliveryEnabled",
            grouped && !settings.log_delivery.is_empty(),
        )
        .with(log_delivery_element(own))
}

/// The members that a cluster shows as its nodes.
pub(super) fn members_of(
    cluster: CacheClusterRef<'_>,
) -> Vec<(ShardNumber, MemberNumber, &ShardMember)> {
    let shards = cluster.stored.record.topology.shards.iter();
    let all = shards.flat_map(|(shard, record)| {
        let members = record.members.iter();
        members.map(move |(number, member)| (*shard, *number, member))
    });
    all.filter(|(shard, number, _)| cluster.member.is_none_or(|of| of == (*shard, *number)))
        .collect()
}

/// A cache cluster's status. A group's member shows its own state where that is known.
fn status_of(cluster: CacheClusterRef<'_>) -> &'static str {
    let cache = &cluster.stored.record;
    let whole = cache.status.of_cluster();
    let Some((shard, number)) = cluster.member else {
        return whole;
    };
    if matches!(cache.status, CacheStatus::Creating | CacheStatus::Deleting) {
        return whole;
    }
    let member = cache.topology.shards.get(&shard);
    let member = member.and_then(|shard| shard.members.get(&number));
    let ordered = |fits: &dyn Fn(&QueuedCacheOperation) -> bool| cache.orders.iter().any(fits);
    let going = ordered(
        &|order| matches!(order, QueuedCacheOperation::Remove(of, members) if *of == shard && members.contains(&number)),
    );
    let rebooting = ordered(
        &|order| matches!(order, QueuedCacheOperation::Reboot(of, members) if *of == shard && members.contains(&number)),
    );
    match member.map(|member| member.state) {
        _ if going => "deleting",
        Some(MemberLifecycleState::Leaving) | None => "deleting",
        Some(MemberLifecycleState::Placed) => "creating",
        _ if rebooting => "rebooting cluster nodes",
        _ if cache.status == CacheStatus::Rebooting => "available",
        Some(MemberLifecycleState::Running | MemberLifecycleState::Failed) => whole,
    }
}

fn zone_of(nodes: &[(ShardNumber, MemberNumber, &ShardMember)]) -> Option<String> {
    let mut zones: Vec<ZoneName> = nodes
        .iter()
        .filter_map(|(_, _, member)| member.zone().or_else(|| member.zone_asked.clone()))
        .collect();
    zones.sort();
    zones.dedup();
    match zones.as_slice() {
        [] => None,
        [one] => Some(one.to_string()),
        _ => Some(String::from("Multiple")),
    }
}

fn created_at(
    cluster: CacheClusterRef<'_>,
    nodes: &[(ShardNumber, MemberNumber, &ShardMember)],
) -> quorate_base::UnixMillis {
    let of_member = nodes.first().filter(|_| cluster.member.is_some());
    of_member.map_or(cluster.stored.record.created_at, |(_, _, member)| {
        member.created_at
    })
}

fn pending(cache: &Cache) -> XmlElement {
    let pending = &cache.pending;
    let mut element = XmlElement::new("PendingModifiedValues");
    if let Some(nodes) = &pending.nodes {
        let now: usize = cache
            .topology
            .shards
            .values()
            .map(|s| s.members.len())
            .sum();
        let count = now + nodes.add.len() - nodes.remove.len();
        element = element.field("NumCacheNodes", count);
        if !nodes.remove.is_empty() {
            element = element.with(XmlElement::list(
                "CacheNodeIdsToRemove",
                &nodes.remove,
                |node| XmlElement::text("CacheNodeId", format!("{:04}", node.0)),
            ));
        }
    }
    element
        .field_if("EngineVersion", pending.engine_version.as_ref())
        .with_all(table_of(CacheApiResourceKind::LoneNode).pending_fields(pending))
}

fn parameter_group(
    context: &RequestContext<'_>,
    cache: &Cache,
    nodes: &[(ShardNumber, MemberNumber, &ShardMember)],
) -> XmlElement {
    let statuses: Vec<_> = nodes
        .iter()
        .map(|(_, number, member)| (*number, apply_status(context, cache, member)))
        .collect();
    let behind = statuses
        .iter()
        .map(|(_, status)| *status)
        .find(|status| *status != "in-sync");
    let to_reboot = statuses
        .iter()
        .filter(|(_, status)| *status == "pending-reboot");
    XmlElement::new("CacheParameterGroup")
        .field("CacheParameterGroupName", &cache.settings.parameter_group)
        .field("ParameterApplyStatus", behind.unwrap_or("in-sync"))
        .with(XmlElement::list(
            "CacheNodeIdsToReboot",
            to_reboot,
            |(number, _)| XmlElement::text("CacheNodeId", node_id(cache, *number)),
        ))
}

/// A node's `CacheNodeId`. A node of a Redis or Valkey cluster has the number 0001, whatever member of a group it is.
fn node_id(cache: &Cache, number: MemberNumber) -> String {
    match cache.settings.engine {
        CacheEngine::Memcached => format!("{:04}", number.0),
        CacheEngine::Redis | CacheEngine::Valkey => String::from("0001"),
    }
}

fn node(
    context: &RequestContext<'_>,
    cache: &Cache,
    number: MemberNumber,
    member: &ShardMember,
    status: &str,
    endpoint_id: Option<&String>,
) -> XmlElement {
    let status = match member.state {
        MemberLifecycleState::Placed => "creating",
        MemberLifecycleState::Leaving => "deleting",
        MemberLifecycleState::Running | MemberLifecycleState::Failed => status,
    };
    let mut element = XmlElement::new("CacheNode")
        .field("CacheNodeId", node_id(cache, number))
        .field("CacheNodeStatus", status)
        .field("CacheNodeCreateTime", member.created_at);
    if let Some(id) = endpoint_id {
        element = element.with(endpoint(context, "Endpoint", id, member.endpoint));
    }
    let zone = member.zone().or_else(|| member.zone_asked.clone());
    element
        .field("ParameterGroupStatus", apply_status(context, cache, member))
        .field_if("CustomerAvailabilityZone", zone)
}
