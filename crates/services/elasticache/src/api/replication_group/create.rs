//! `CreateReplicationGroup`.

use quorate_base::ZoneName;
use quorate_control::StoredRecord;

use crate::api::engines::{self, AvailableEngines};
use crate::api::replication_group::{auth, tls_and_durability, xml};
use crate::api::shared_cache_logic::{
    NewCachePlan, NewCacheShardPlan, new_settings, restore_source, write_new, zones_of,
};
use crate::api::{
    Reply, RequestContext, Result, invalid, parameter_group, refused, tags, validation,
};
use crate::model::{CacheApiResourceKind, CacheEngine, CacheSettings, SlotRange, Snapshot};
use crate::offerings::{find_node_type, version_key};

/// The most members of a shard, including the primary.
const MEMBERS_MAX: u16 = 6;
/// The most replicas of a shard.
pub(super) const REPLICAS_MAX: i64 = 5;
/// The most shards of a replication group.
pub(super) const SHARDS_MAX: u16 = 500;
const SLOTS: u32 = 16_384;
/// The first version that cluster mode is offered with.
const CLUSTER_VERSION_MIN: &str = "7.0";

/// `CreateReplicationGroup`.
pub(crate) async fn create(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let parameter = "ReplicationGroupId";
    let id = validation::cache_id(parameter, params.required(parameter)?)?;
    params.required("ReplicationGroupDescription")?;
    let source = restore_source(context).await?;
    let tags = tags::of_restored(params, source.as_ref())?;
    let base = source.as_ref().map(|snapshot| &snapshot.record.settings);
    let engine = match params.text("Engine") {
        Some(name) => engines::engine(name)?,
        None => base.map_or(CacheEngine::Redis, |base| base.engine),
    };
    if engine == CacheEngine::Memcached {
        return invalid(
            "The engine of a replication group must be redis or valkey: use CreateCacheCluster for memcached.",
        );
    }
    let by_group = match params.text("CacheParameterGroupName") {
        Some(name) => parameter_group::find(context, name).await?.cluster_mode() == Some(true),
        None => false,
    };
    let layout = ReplicationGroupLayout::read(context, source.as_ref(), by_group)?;
    let mut settings = new_settings(
        context,
        (CacheApiResourceKind::ReplicationGroup, engine),
        base,
        layout.cluster_mode,
    )
    .await?;
    require_cluster_version(&settings)?;
    settings.shards = layout.shards;
    settings.replicas = layout.replicas;
    if let Some(source) = &source {
        check_space(&settings, &source.record)?;
    }
    tls_and_durability::of_new(context, &mut settings).await?;
    settings.auth = auth::of_new(context, engine, settings.transit_encryption).await?;
    settings.zones.clone_from(&layout.zones);
    failover(context, &layout, &mut settings).await?;
    let plan = NewCachePlan {
        kind: CacheApiResourceKind::ReplicationGroup,
        shards: layout.plan(),
        settings,
        restore_from: source.map(|snapshot| snapshot.id),
        tags,
    };
    let stored = write_new(context, &id, plan).await?;
    Ok(vec![xml::to_element(context, &stored)])
}

/// Checks that the node type can hold each of the snapshot's shards. One node loads a whole shard before resharding spreads its
/// keys. A smaller node would evict keys that the replication group has capacity for.
fn check_space(settings: &CacheSettings, snapshot: &Snapshot) -> Result<()> {
    let memory =
        |of: &CacheSettings| find_node_type(&of.node_type).map(|node| node.maxmemory_bytes);
    let spreads = usize::from(settings.shards) > snapshot.shards.len();
    if spreads && memory(settings) < memory(&snapshot.settings) {
        return refused(format!(
            "A restore into more shards needs nodes as large as the snapshot's here. Restore with {}, then change the node type.",
            snapshot.settings.node_type
        ));
    }
    Ok(())
}

/// Reads and checks automatic failover and Multi-AZ.
async fn failover(
    context: &RequestContext<'_>,
    layout: &ReplicationGroupLayout,
    settings: &mut CacheSettings,
) -> Result<()> {
    let params = &context.params;
    let requested = params.boolean("AutomaticFailoverEnabled")?;
    if layout.cluster_mode && requested == Some(false) {
        return invalid(
            "Redis with cluster mode enabled cannot be created with auto failover turned off.",
        );
    }
    settings.automatic_failover = requested.unwrap_or(layout.cluster_mode);
    settings.multi_az = context.params.flag("MultiAZEnabled")?;
    let engines = AvailableEngines::read(context).await?;
    check_failover(settings)?;
    if settings.automatic_failover && !layout.cluster_mode {
        engines.check_sentinels(context)?;
    }
    let engine = settings.engine;
    let version = &settings.engine_version;
    engines.check_zones(context, engine, version, &layout.zones)
}

/// Checks that automatic failover and Multi-AZ have the replicas and the zones that they need.
pub(super) fn check_failover(settings: &CacheSettings) -> Result<()> {
    if settings.durable().is_some() {
        tls_and_durability::check_durable(settings)?;
    }
    if settings.automatic_failover && settings.replicas == 0 && !settings.cluster_mode {
        return refused(
            "When using automatic failover, there must be at least 2 cache clusters in the replication group.",
        );
    }
    if settings.multi_az && !settings.automatic_failover {
        return refused("Automatic failover must be enabled to enable Multi-AZ.");
    }
    if settings.multi_az && settings.replicas == 0 {
        return refused("Multi-AZ needs at least one replica in each shard.");
    }
    let first = settings.zones.first();
    let one_zone = settings.zones.len() > 1 && settings.zones.iter().all(|z| Some(z) == first);
    if settings.multi_az && one_zone {
        return refused("Multi-AZ needs members in more than one availability zone.");
    }
    Ok(())
}

/// A new replication group's numbers of shards and members, and their zones.
struct ReplicationGroupLayout {
    cluster_mode: bool,
    shards: u16,
    replicas: u16,
    /// The requested Availability Zone of each cache node, shard by shard. Empty if the request names none.
    zones: Vec<ZoneName>,
    /// The slots of each shard of the snapshot being restored. A cluster-mode group starts with these shards, and then reshards to
    /// the requested number.
    slots: Option<Vec<Vec<SlotRange>>>,
}

impl ReplicationGroupLayout {
    fn read(
        context: &RequestContext<'_>,
        source: Option<&StoredRecord<Snapshot>>,
        by_group: bool,
    ) -> Result<ReplicationGroupLayout> {
        let params = &context.params;
        let shards = validation::number(params, "NumNodeGroups", 1..=i64::from(SHARDS_MAX))?;
        let replicas = validation::number(params, "ReplicasPerNodeGroup", 0..=REPLICAS_MAX)?;
        let members = validation::number(params, "NumCacheClusters", 1..=i64::from(MEMBERS_MAX))?;
        if members.is_some() && (shards.is_some_and(|n| n > 1) || replicas.is_some()) {
            return refused(
                "Use NumCacheClusters without cluster mode, or NumNodeGroups and ReplicasPerNodeGroup.",
            );
        }
        let cluster_mode = is_cluster_mode(context, shards, source, by_group)?;
        if cluster_mode && !context.region.cluster_mode {
            return refused(
                "Cluster mode is not offered behind published ports: its clients connect to each node's own address. Run the container \
                 with --network host, or create a group without cluster mode.",
            );
        }
        let slots = source.map(|source| {
            if !source.record.settings.cluster_mode {
                return vec![vec![even_slots(0, 1)]];
            }
            let shards = source.record.shards.iter();
            shards
                .map(|(_, slots, ..)| slots.clone())
                .collect::<Vec<_>>()
        });
        let from_snapshot = slots
            .as_ref()
            .and_then(|slots| u16::try_from(slots.len()).ok());
        let mut layout = ReplicationGroupLayout {
            cluster_mode,
            shards: shards.or(from_snapshot).unwrap_or(1),
            replicas: replicas.unwrap_or_else(|| members.map_or(0, |members| members - 1)),
            zones: zones_of(context, "PreferredCacheClusterAZs", "AvailabilityZone")?,
            slots,
        };
        layout.read_configuration(context)?;
        layout.check_zones()?;
        Ok(layout)
    }

    /// Reads the shards' zones and replica count from `NodeGroupConfiguration`. Every shard must have the same number of replicas.
    fn read_configuration(&mut self, context: &RequestContext<'_>) -> Result<()> {
        let given = context
            .params
            .structures("NodeGroupConfiguration", "NodeGroupConfiguration");
        if given.is_empty() {
            return Ok(());
        }
        if given.len() != usize::from(self.shards) {
            return refused(
                "NodeGroupConfiguration must have one entry for each of NumNodeGroups.",
            );
        }
        for (at, shard) in given.iter().enumerate() {
            if shard.text("Slots").is_some() {
                return refused(
                    "Slots in NodeGroupConfiguration is not offered here: slots are spread evenly.",
                );
            }
            let replicas = validation::number(shard, "ReplicaCount", 0..=REPLICAS_MAX)?;
            let replicas = replicas.unwrap_or(self.replicas);
            if at > 0 && replicas != self.replicas {
                return refused(
                    "All shards of a new group must have the same number of replicas here.",
                );
            }
            self.replicas = replicas;
            let primary = shard.text("PrimaryAvailabilityZone");
            let others = shard.texts("ReplicaAvailabilityZones", "AvailabilityZone");
            for zone in primary.into_iter().chain(others.unwrap_or_default()) {
                self.zones.push(validation::zone(context, zone)?);
            }
        }
        Ok(())
    }

    fn check_zones(&self) -> Result<()> {
        let members = usize::from(self.shards) * (usize::from(self.replicas) + 1);
        if self.zones.is_empty() || self.zones.len() == members {
            return Ok(());
        }
        refused(format!(
            "The number of availability zones ({}) must equal the number of cache clusters ({members}).",
            self.zones.len()
        ))
    }

    fn plan(&self) -> Vec<NewCacheShardPlan> {
        let members = usize::from(self.replicas) + 1;
        let shard = |at: u16| NewCacheShardPlan {
            slots: match &self.slots {
                _ if !self.cluster_mode => Vec::new(),
                Some(slots) => slots.get(usize::from(at)).cloned().unwrap_or_default(),
                None => vec![even_slots(at, self.shards)],
            },
            zones: (0..members)
                .map(|member| self.zones.get(usize::from(at) * members + member).cloned())
                .collect(),
        };
        let restored = self.slots.as_ref().map_or(0, Vec::len);
        (0..)
            .take(restored.max(self.shards.into()))
            .map(shard)
            .collect()
    }
}

/// Whether the request creates a replication group in cluster mode. Besides `ClusterMode`, its parameter group, its number of
/// shards or its source snapshot can imply that.
fn is_cluster_mode(
    context: &RequestContext<'_>,
    shards: Option<u16>,
    source: Option<&StoredRecord<Snapshot>>,
    by_group: bool,
) -> Result<bool> {
    let params = &context.params;
    let by_shards = shards.is_some_and(|shards| shards > 1);
    let by_source = source.is_some_and(|source| source.record.settings.cluster_mode);
    match params.text("ClusterMode") {
        Some("enabled") => Ok(true),
        Some("disabled") if by_shards || by_group => refused(
            "ClusterMode disabled cannot be combined with several shards or a cluster parameter group.",
        ),
        Some("disabled") | None => Ok(by_group || by_shards || by_source),
        Some(other) => invalid(format!(
            "Invalid value '{other}' for ClusterMode. Valid values here are: enabled, disabled."
        )),
    }
}

/// Refuses cluster mode before Redis 7.0. That version added two needed features: a configurable bus port, and shards that keep
/// their replicas while they have no slots.
fn require_cluster_version(settings: &CacheSettings) -> Result<()> {
    let version = &settings.engine_version;
    if settings.cluster_mode && version_key(version) < version_key(CLUSTER_VERSION_MIN) {
        return refused(format!(
            "Cluster mode needs engine version {CLUSTER_VERSION_MIN} or newer here, but the group would have {version}."
        ));
    }
    Ok(())
}

/// The slot range of shard `at`, when the slots are divided evenly among `shards`.
pub(super) fn even_slots(at: u16, shards: u16) -> SlotRange {
    let edge = |at: u32| u16::try_from(at * SLOTS / u32::from(shards)).unwrap_or(u16::MAX);
    SlotRange {
        first: edge(u32::from(at)),
        last: edge(u32::from(at) + 1) - 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_spread_without_a_gap() {
        for shards in [1, 2, 3, 7, 90, 500] {
            let mut next = 0;
            for at in 0..shards {
                let range = even_slots(at, shards);
                assert_eq!(range.first, next, "{shards}");
                assert!(range.last >= range.first);
                next = range.last + 1;
            }
            assert_eq!(next, 16_384);
        }
    }
}
