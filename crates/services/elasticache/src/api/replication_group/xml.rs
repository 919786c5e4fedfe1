//! The `ReplicationGroup` element.

use quorate_control::{EndpointAddress, StoredRecord};
use quorate_wire::xml::XmlElement;

use crate::api::RequestContext;
use crate::api::replication_group::tls_and_durability;
use crate::api::request_param_tables::table_of;
use crate::api::shared_cache_logic::{log_delivery_element, member_id};
use crate::decide::automated_snapshots::chosen_for_snapshots;
use crate::decide::endpoints::{endpoint_id_of, main_endpoint_id, reader_endpoint_id};
use crate::model::{
    Cache, CacheStatus, ClientAuth, Durability, MemberNumber, PendingChanges, Shard, ShardMember,
    ShardNumber, SlotRange, TransitEncryption,
};
use crate::offerings::has_data_tiering;

/// The number of the one cache node of a Redis or Valkey cluster.
const CACHE_NODE_ID: &str = "0001";

/// Builds the `ReplicationGroup` XML element of API responses.
pub(super) fn to_element(context: &RequestContext<'_>, stored: &StoredRecord<Cache>) -> XmlElement {
    let cache = &stored.record;
    let settings = &cache.settings;
    let made = !matches!(
        cache.status,
        CacheStatus::Creating | CacheStatus::CreateFailed
    );
    let members = cache.topology.shards.iter().flat_map(|(number, shard)| {
        let members = shard.members.iter();
        members.map(|(member_number, member)| member_id(stored, *number, *member_number, member))
    });
    let mut group = XmlElement::new("ReplicationGroup")
        .field("ReplicationGroupId", &stored.id)
        .with_all(table_of(cache.kind).fields(settings))
        .field_if("Durability", settings.durability.map(Durability::as_str))
        .field(
            "EffectiveDurability",
            tls_and_durability::effective(cache).as_str(),
        )
        .field_if("SnapshottingClusterId", snapshotting_cluster(stored))
        .with(XmlElement::new("GlobalReplicationGroupInfo"))
        .field("Status", cache.status.of_group())
        .with(pending(&cache.pending))
        .with(XmlElement::texts("MemberClusters", "ClusterId", members));
    if made {
        let shards = cache.topology.shards.iter();
        let shards = shards.map(|(number, shard)| node_group(context, stored, *number, shard));
        group = group.with(XmlElement::new("NodeGroups").with_all(shards));
    }
    if made && settings.cluster_mode {
        group = group.with(endpoint(
            context,
            "ConfigurationEndpoint",
            &main_endpoint_id(&stored.id),
            cache.endpoint,
        ));
    }
    let token_changed = match &settings.auth {
        ClientAuth::Token { changed_at, .. } => Some(*changed_at),
        ClientAuth::None | ClientAuth::Users(_) => None,
    };
    group = group
        .field("AutomaticFailover", failover_word(cache))
        .field("MultiAZ", enabled(settings.multi_az))
        .field("SnapshotRetentionLimit", settings.snapshot_retention_days)
        .field("SnapshotWindow", &settings.snapshot_window)
        .field("ClusterEnabled", settings.cluster_mode)
        .field("AuthTokenEnabled", token_changed.is_some())
        .field_if("AuthTokenLastModifiedDate", token_changed)
        .field("TransitEncryptionEnabled", settings.transit_encryption)
        .field("ARN", context.arn("replicationgroup", &stored.id));
    if let ClientAuth::Users(groups) = &settings.auth {
        let ids = XmlElement::texts("UserGroupIds", "member", groups);
        group = group.with(ids);
    }
    group
        .field_if("TransitEncryptionMode", settings.transit().mode())
        .with(log_delivery_element(&settings.log_delivery))
        .field("ReplicationGroupCreateTime", cache.created_at)
        .field(
            "DataTiering",
            enabled(has_data_tiering(&settings.node_type)),
        )
        .field("ClusterMode", enabled(settings.cluster_mode))
        .field("Engine", settings.engine)
}

/// An endpoint's element.
pub(crate) fn endpoint(
    context: &RequestContext<'_>,
    name: &'static str,
    id: &str,
    at: EndpointAddress,
) -> XmlElement {
    XmlElement::new(name)
        .field("Address", context.host(id, at))
        .field("Port", at.port)
}

/// Slots as AWS writes them.
pub(crate) fn slots_text(slots: &[SlotRange]) -> String {
    let ranges = slots.iter().map(|range| {
        if range.first == range.last {
            range.first.to_string()
        } else {
            format!("{}-{}", range.first, range.last)
        }
    });
    ranges.collect::<Vec<_>>().join(",")
}

fn node_group(
    context: &RequestContext<'_>,
    stored: &StoredRecord<Cache>,
    number: ShardNumber,
    shard: &Shard,
) -> XmlElement {
    let cache = &stored.record;
    let mut group = XmlElement::new("NodeGroup")
        .field("NodeGroupId", format!("{:04}", number.0))
        .field("Status", cache.status.of_group());
    if cache.settings.cluster_mode {
        group = group.field("Slots", slots_text(&shard.slots));
    } else {
        let main = main_endpoint_id(&stored.id);
        group = group.with(endpoint(context, "PrimaryEndpoint", &main, cache.endpoint));
        if let Some(at) = cache.reader {
            let reader = reader_endpoint_id(&stored.id);
            group = group.with(endpoint(context, "ReaderEndpoint", &reader, at));
        }
    }
    let members = shard.members.iter().map(|(member_number, member)| {
        let id = member_id(stored, number, *member_number, member);
        let place = (number, *member_number);
        let endpoint = endpoint_id_of(&stored.id, cache, place, member);
        node_group_member(
            context,
            cache,
            shard,
            (*member_number, member),
            id,
            &endpoint,
        )
    });
    group.with(XmlElement::new("NodeGroupMembers").with_all(members))
}

fn node_group_member(
    context: &RequestContext<'_>,
    cache: &Cache,
    shard: &Shard,
    (number, member): (MemberNumber, &ShardMember),
    id: String,
    endpoint_id: &str,
) -> XmlElement {
    let mut element = XmlElement::new("NodeGroupMember")
        .field("CacheClusterId", id)
        .field("CacheNodeId", CACHE_NODE_ID);
    // AWS says neither the role nor the endpoint of a node with cluster mode: clients learn both from the cluster.
    if !cache.settings.cluster_mode {
        let leads = shard.primary == Some(number);
        element = element
            .with(endpoint(
                context,
                "ReadEndpoint",
                endpoint_id,
                member.endpoint,
            ))
            .field("CurrentRole", if leads { "primary" } else { "replica" });
    }
    let zone = member.zone().or_else(|| member.zone_asked.clone());
    element.field_if("PreferredAvailabilityZone", zone)
}

fn pending(pending: &PendingChanges) -> XmlElement {
    let failover = pending.automatic_failover.map(enabled);
    XmlElement::new("PendingModifiedValues")
        .field_if("AutomaticFailoverStatus", failover)
        .field_if(
            "TransitEncryptionEnabled",
            pending.transit.map(|t| t != TransitEncryption::Off),
        )
        .field_if(
            "TransitEncryptionMode",
            pending.transit.and_then(TransitEncryption::mode),
        )
}

/// The member that the daily snapshot is taken from: the chosen one, else the first replica, else the primary.
fn snapshotting_cluster(stored: &StoredRecord<Cache>) -> Option<String> {
    let cache = &stored.record;
    if cache.settings.cluster_mode || cache.settings.snapshot_retention_days == 0 {
        return None;
    }
    let (at, shard) = cache.topology.shards.iter().next()?;
    let chosen = chosen_for_snapshots(&stored.id, cache).map(|(_, number)| number);
    let replica = shard.replicas().next().map(|(number, _)| number);
    let number = chosen.or(replica).or(shard.primary)?;
    Some(member_id(stored, *at, number, shard.members.get(&number)?))
}

fn failover_word(cache: &Cache) -> &'static str {
    match cache.pending.automatic_failover {
        Some(true) => "enabling",
        Some(false) => "disabling",
        None => enabled(cache.settings.automatic_failover),
    }
}

pub(crate) fn enabled(is: bool) -> &'static str {
    if is { "enabled" } else { "disabled" }
}
