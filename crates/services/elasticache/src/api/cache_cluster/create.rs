//! `CreateCacheCluster`.

use quorate_base::ZoneName;

use crate::api::cache::{
    Caches, ClusterRef, Plan, ShardPlan, new_settings, restore_source, write_new, zones_of,
};
use crate::api::cache_cluster::shape;
use crate::api::engines::{self, Engines};
use crate::api::replication_group::add_replica;
use crate::api::{Context, ElastiCacheError, Reply, Result, check, invalid, refused, tags};
use crate::model::{CacheKind, Engine};

/// The most nodes in a Memcached cluster.
pub(super) const NODES_MAX: i64 = 40;

/// `CreateCacheCluster`.
pub(crate) async fn create(context: &Context<'_>) -> Reply {
    let params = &context.params;
    let id = check::cache_id("CacheClusterId", params.required("CacheClusterId")?)?;
    if let Some(group) = params.text("ReplicationGroupId") {
        return create_replica(context, &id, group).await;
    }
    let source = restore_source(context).await?;
    let tags = tags::of_restored(params, source.as_ref())?;
    let base = source.as_ref().map(|snapshot| &snapshot.record.settings);
    let engine = match (params.text("Engine"), base) {
        (Some(name), _) => engines::engine(name)?,
        (None, Some(base)) => base.engine,
        (None, None) => {
            return invalid("The parameter Engine must be provided and must not be blank.");
        }
    };
    let nodes = nodes(context, engine)?;
    let zones = zones(context, nodes)?;
    let has_tls = transit_encryption(context, engine)?;
    if source.is_some() && engine == Engine::Memcached {
        return Err(ElastiCacheError::SnapshotNotSupported);
    }
    let kind = match engine {
        Engine::Memcached => CacheKind::Memcached,
        Engine::Redis | Engine::Valkey => CacheKind::LoneNode,
    };
    let mut settings = new_settings(context, (kind, engine), base, false).await?;
    if engine == Engine::Memcached && settings.snapshot_retention_days > 0 {
        return Err(ElastiCacheError::SnapshotNotSupported);
    }
    settings.replicas = nodes - 1;
    settings.zones.clone_from(&zones);
    let version = &settings.engine_version;
    let engines = Engines::read(context).await?;
    engines.check_zones(context, engine, version, &zones)?;
    if has_tls {
        engines.check_fronts()?;
        settings.transit_encryption = true;
    }
    let plan = Plan {
        kind,
        settings,
        shards: vec![ShardPlan {
            slots: Vec::new(),
            zones: (0..usize::from(nodes))
                .map(|at| zones.get(at).cloned())
                .collect(),
        }],
        restore_from: source.map(|snapshot| snapshot.id),
        tags,
    };
    let stored = write_new(context, &id, plan).await?;
    let cluster = ClusterRef {
        stored: &stored,
        member: None,
    };
    Ok(vec![shape::to_element(context, &id, cluster, false)])
}

async fn create_replica(context: &Context<'_>, id: &str, group: &str) -> Reply {
    let params = &context.params;
    if params
        .integer("NumCacheNodes")?
        .is_some_and(|nodes| nodes != 1)
    {
        return refused("A cache cluster in a replication group has one node.");
    }
    let zone = params.text("PreferredAvailabilityZone");
    let zone = zone.map(|zone| check::zone(context, zone)).transpose()?;
    add_replica(context, group, id, zone).await?;
    let caches = Caches::read(context).await?;
    let cluster = caches.cluster(id)?;
    Ok(vec![shape::to_element(context, id, cluster, false)])
}

fn nodes(context: &Context<'_>, engine: Engine) -> Result<u16> {
    let requested = context.params.integer("NumCacheNodes")?.unwrap_or(1);
    if engine != Engine::Memcached && requested != 1 {
        return invalid(format!(
            "NumCacheNodes should be 1 if engine is {engine}: create a replication group for replicas."
        ));
    }
    if requested > NODES_MAX {
        return Err(ElastiCacheError::NodeQuota(format!(
            "A Memcached cluster has at most {NODES_MAX} nodes."
        )));
    }
    let nodes = check::number(&context.params, "NumCacheNodes", 1..=NODES_MAX)?;
    Ok(nodes.unwrap_or(1))
}

/// Reads the Availability Zones requested for a new cluster's cache nodes: one zone for all, a zone for each node, or none.
fn zones(context: &Context<'_>, nodes: u16) -> Result<Vec<ZoneName>> {
    let params = &context.params;
    let each = zones_of(
        context,
        "PreferredAvailabilityZones",
        "PreferredAvailabilityZone",
    )?;
    let one = params.text("PreferredAvailabilityZone");
    let one = one.map(|zone| check::zone(context, zone)).transpose()?;
    if one.is_some() && !each.is_empty() {
        return refused("Give either PreferredAvailabilityZone or PreferredAvailabilityZones.");
    }
    if !each.is_empty() && each.len() != usize::from(nodes) {
        return refused(format!(
            "The number of PreferredAvailabilityZones ({}) must equal NumCacheNodes ({nodes}).",
            each.len()
        ));
    }
    if params.text("AZMode") == Some("cross-az") && (nodes == 1 || one.is_some()) {
        return refused(
            "AZMode cross-az needs more than one node, and no single PreferredAvailabilityZone.",
        );
    }
    Ok(match one {
        Some(zone) => vec![zone; usize::from(nodes)],
        None => each,
    })
}

fn transit_encryption(context: &Context<'_>, engine: Engine) -> Result<bool> {
    let has_tls = context.params.flag("TransitEncryptionEnabled")?;
    if context.params.text("AuthToken").is_some() || (has_tls && engine != Engine::Memcached) {
        return refused(
            "A Redis or Valkey cache cluster outside a replication group supports neither encryption in transit nor an AUTH \
             token: use CreateReplicationGroup. Memcached has no AUTH token.",
        );
    }
    Ok(has_tls)
}
