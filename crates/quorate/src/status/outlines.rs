//! Each resource as a whole: what it is, and whether it takes writes. Its members are the rows that name it.

use serde::Serialize;

use quorate_control::{EndpointAddress, Stored};
use quorate_elasticache::model::{Cache, CacheKind};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, name_told};

/// A DB instance, a DB cluster or a cache.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Outline {
    id: String,
    /// `instance`, `multi-az-cluster`, `aurora`, `replication-group`, `cache-cluster` or `memcached`.
    kind: &'static str,
    engine: String,
    version: String,
    status: String,
    /// The DB instance that it is a read replica of.
    source: Option<String>,
    /// Whether the catalog has a primary that serves. The shards of a cache each have their own.
    is_serving: bool,
    endpoint: EndpointAddress,
}

pub(super) fn of_instance(stored: &Stored<Instance>) -> Outline {
    let instance = &stored.record;
    Outline {
        id: name_told(&stored.id).to_owned(),
        kind: match instance.cluster {
            Some(_) => "multi-az-cluster",
            None => "instance",
        },
        engine: instance.settings.engine.clone(),
        version: instance.settings.engine_version.clone(),
        status: instance.status.to_string(),
        source: instance
            .source
            .as_deref()
            .map(|id| name_told(id).to_owned()),
        is_serving: instance.topology.is_serving(),
        endpoint: instance.endpoint,
    }
}

pub(super) fn of_cluster(stored: &Stored<Cluster>) -> Outline {
    let cluster = &stored.record;
    Outline {
        id: stored.id.clone(),
        kind: "aurora",
        engine: cluster.settings.engine.clone(),
        version: cluster.settings.engine_version.clone(),
        status: cluster.status.to_string(),
        source: None,
        is_serving: cluster.is_serving(),
        endpoint: cluster.endpoints.writer,
    }
}

pub(super) fn of_cache(stored: &Stored<Cache>) -> Outline {
    let cache = &stored.record;
    let (kind, status) = match cache.kind {
        CacheKind::ReplicationGroup => ("replication-group", cache.status.of_group()),
        CacheKind::LoneNode => ("cache-cluster", cache.status.of_cluster()),
        CacheKind::Memcached => ("memcached", cache.status.of_cluster()),
    };
    Outline {
        id: stored.id.clone(),
        kind,
        engine: cache.settings.engine.as_str().to_owned(),
        version: cache.settings.engine_version.clone(),
        status: status.to_owned(),
        source: None,
        is_serving: true,
        endpoint: cache.endpoint,
    }
}
