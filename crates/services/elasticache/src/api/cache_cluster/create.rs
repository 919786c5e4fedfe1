//! `CreateCacheCluster`.

use quorate_base::ZoneName;

use crate::api::cache_cluster::xml;
use crate::api::engines::{self, AvailableEngines};
use crate::api::replication_group::add_replica;
use crate::api::shared_cache_logic::{
    CacheClusterRef, CacheInventory, NewCachePlan, NewCacheShardPlan, new_settings, restore_source,
    write_new, zones_of,
};
use crate::api::{
    ElastiCacheError, Reply, RequestContext, Result, invalid, refused, tags, validation,
};
use crate::model::{CacheApiResourceKind, CacheEngine};

/// The most nodes in a Memcached cluster.
pub(super) const NODES_MAX: i64 = 40;

/// `CreateCacheCluster`.
pub(crate) async fn create(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let id = validation::cache_id("CacheClusterId", params.required("CacheClusterId")?)?;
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
    if source.is_some() && engine == CacheEngine::Memcached {
        return Err(ElastiCacheError::SnapshotNotSupported);
    }
    let kind = match engine {
        CacheEngine::Memcached => CacheApiResourceKind::Memcached,
        CacheEngine::Redis | CacheEngine::Valkey => CacheApiResourceKind::LoneNode,
    };
    let mut settings = new_settings(context, (kind, engine), base, false).await?;
    if engine == CacheEngine::Memcached && settings.snapshot_retention_days > 0 {
        return Err(ElastiCacheError::SnapshotNotSupported);
    }
    settings.replicas = nodes - 1;
    settings.zones.clone_from(&zones);
    let version = &settings.engine_version;
    let engines = AvailableEngines::read(context).await?;
    engines.check_zones(context, engine, version, &zones)?;
    if has_tls {
        engines.check_fronts()?;
        settings.transit_encryption = true;
    }
    let plan = NewCachePlan {
        kind,
        settings,
        shards: vec![NewCacheShardPlan {
            slots: Vec::new(),
            zones: (0..usize::from(nodes))
                .map(|at| zones.get(at).cloned())
                .collect(),
        }],
        restore_from: source.map(|snapshot| snapshot.id),
        tags,
    };
    let stored = write_new(context, &id, plan).await?;
    let cluster = CacheClusterRef {
        stored: &stored,
        member: None,
    };
    Ok(vec![xml::to_element(context, &id, cluster, false)])
}

async fn create_replica(context: &RequestContext<'_>, id: &str, group: &str) -> Reply {
    let params = &context.params;
    if params
        .integer("NumCacheNodes")?
        .is_some_and(|nodes| nodes != 1)
    {
        return refused("A cache cluster in a replication group has one node.");
    }
    let zone = params.text("PreferredAvailabilityZone");
    let zone = zone
        .map(|zone| validation::zone(context, zone))
        .transpose()?;
    add_replica(context, group, id, zone).await?;
    let caches = CacheInventory::read(context).await?;
    let cluster = caches.cluster(id)?;
    Ok(vec![xml::to_element(context, id, cluster, false)])
}

fn nodes(context: &RequestContext<'_>, engine: CacheEngine) -> Result<u16> {
    let requested = context.params.integer("NumCacheNodes")?.unwrap_or(1);
    if engine != CacheEngine::Memcached && requested != 1 {
        return invalid(format!(
            "NumCacheNodes should be 1 if engine is {engine}: create a replication group for replicas."
        ));
    }
    if requested > NODES_MAX {
        return Err(ElastiCacheError::NodeQuota(format!(
            "A Memcached cluster has at most {NODES_MAX} nodes."
        )));
    }
    let nodes = validation::number(&context.params, "NumCacheNodes", 1..=NODES_MAX)?;
    Ok(nodes.unwrap_or(1))
}

/// Reads the Availability Zones requested for a new cluster's cache nodes: one zone for all, a zone for each node, or none.
fn zones(context: &RequestContext<'_>, nodes: u16) -> Result<Vec<ZoneName>> {
    let params = &context.params;
    let each = zones_of(
        context,
        "PreferredAvailabilityZones",
        "PreferredAvailabilityZone",
    )?;
    let one = params.text("PreferredAvailabilityZone");
    let one = one
        .map(|zone| validation::zone(context, zone))
        .transpose()?;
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

fn transit_encryption(context: &RequestContext<'_>, engine: CacheEngine) -> Result<bool> {
    let has_tls = context.params.flag("TransitEncryptionEnabled")?;
    if context.params.text("AuthToken").is_some() || (has_tls && engine != CacheEngine::Memcached) {
        return refused(
            "A Redis or Valkey cache cluster outside a replication group supports neither encryption in transit nor an AUTH \
             token: use CreateReplicationGroup. Memcached has no AUTH token.",
        );
    }
    Ok(has_tls)
}
