//! A status summary of each resource: its kind, and whether it accepts writes. Its members have separate status rows.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use quorate_base::RegionName;
use quorate_control::{EndpointAddress, StoredRecord};
use quorate_elasticache::api::request_param_tables::{SERVERLESS, table_of};
use quorate_elasticache::model::{Cache, CacheApiResourceKind};
use quorate_network::NetworkStatus;
use quorate_rds::blue_green::BlueGreenDeployment;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::global::GlobalCluster;
use quorate_rds::model::{Instance, reported_name};
use quorate_rds::proxies::Proxy;
use quorate_rds_api::deployment_status;
use quorate_rds_api::request_param_tables::{
    AURORA_CLUSTERS, AURORA_INSTANCES, INSTANCES, MULTI_AZ_CLUSTERS,
};

use super::delivery_settings::ResourceDeliverySettings;

/// A DB instance, a DB cluster, a DB proxy, a blue/green deployment, a global cluster or a cache.
#[derive(Debug, Clone, Default, Serialize)]
pub struct ResourceSummary {
    pub(super) id: String,
    /// The resource's user-visible name, if its id is a generated one.
    name: Option<String>,
    /// `instance`, `multi-az-cluster`, `aurora`, `proxy`, `blue-green`, `global-cluster`,
    /// `replication-group`, `cache-cluster`, `serverless-cache` or `memcached`.
    kind: &'static str,
    engine: String,
    version: String,
    status: String,
    /// The DB instance that this resource is a read replica of.
    source: Option<String>,
    /// Whether the catalog has a primary that serves. The shards of a cache each have their own.
    is_serving: bool,
    endpoint: Option<EndpointAddress>,
    /// Its settings and parameters, and those of its DB instances, that are stored but have no effect.
    pub(super) without_effect: BTreeSet<String>,
    #[serde(skip)]
    pub(super) deliveries: ResourceDeliverySettings,
}

impl ResourceSummary {
    /// Counts the resource's security groups among its settings without effect, if none of them is defined.
    pub(super) fn with_undefined_groups(mut self, network: &NetworkStatus) -> ResourceSummary {
        let (kind, member) = match self.kind {
            "serverless-cache" | "replication-group" | "cache-cluster" | "memcached" => {
                ("cache", "SecurityGroupIds")
            }
            "aurora" | "multi-az-cluster" => ("cluster", "VpcSecurityGroupIds"),
            other => (other, "VpcSecurityGroupIds"),
        };
        if network.has_only_undefined_groups(&format!("{kind}/{}", self.id)) {
            self.without_effect.insert(member.to_owned());
        }
        self
    }
}

/// For each resource that has any, the settings that are stored but have no effect.
pub(super) fn without_effect(outlines: &[ResourceSummary]) -> BTreeMap<String, BTreeSet<String>> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for outline in outlines
        .iter()
        .filter(|outline| !outline.without_effect.is_empty())
    {
        all.entry(outline.id.clone())
            .or_default()
            .extend(outline.without_effect.clone());
    }
    all
}

pub(super) fn of_instance(stored: &StoredRecord<Instance>) -> ResourceSummary {
    let instance = &stored.record;
    let (kind, members) = match instance.cluster {
        Some(_) => ("multi-az-cluster", &MULTI_AZ_CLUSTERS),
        None => ("instance", &INSTANCES),
    };
    ResourceSummary {
        id: reported_name(&stored.id).to_owned(),
        name: None,
        kind,
        engine: instance.settings.engine.clone(),
        version: instance.settings.engine_version.clone(),
        status: instance.reported_status().to_owned(),
        source: instance
            .source
            .as_deref()
            .map(|id| reported_name(id).to_owned()),
        is_serving: instance.topology.is_serving(),
        endpoint: Some(instance.endpoint),
        without_effect: names(
            members
                .without_effect(&instance.settings)
                .into_iter()
                .chain(instance.settings.recorded.attachments())
                .collect(),
            instance.parameters_applied.without_effect.keys(),
        ),
        deliveries: ResourceDeliverySettings::of_database([&instance.settings.recorded]),
    }
}

pub(super) fn of_cluster(stored: &StoredRecord<Cluster>) -> ResourceSummary {
    let cluster = &stored.record;
    let mut without_effect = AURORA_CLUSTERS.without_effect(&cluster.settings);
    without_effect.extend(cluster.settings.recorded.attachments());
    without_effect.extend(
        cluster
            .members
            .values()
            .flat_map(|member| AURORA_INSTANCES.without_effect(member)),
    );
    ResourceSummary {
        id: stored.id.clone(),
        name: None,
        kind: "aurora",
        engine: cluster.settings.engine.clone(),
        version: cluster.settings.engine_version.clone(),
        status: cluster.reported_status().to_owned(),
        source: None,
        is_serving: cluster.is_serving(),
        endpoint: Some(cluster.endpoints.writer),
        without_effect: names(
            without_effect,
            cluster
                .members
                .values()
                .flat_map(|member| member.parameters_applied.without_effect.keys()),
        ),
        deliveries: ResourceDeliverySettings::of_database(
            (cluster.members.values().map(|member| &member.recorded))
                .chain([&cluster.settings.recorded]),
        ),
    }
}

pub(super) fn of_proxy(stored: &StoredRecord<Proxy>) -> ResourceSummary {
    let proxy = &stored.record;
    ResourceSummary {
        id: stored.id.clone(),
        name: None,
        kind: "proxy",
        engine: proxy.family.as_str().to_lowercase(),
        version: String::new(),
        status: String::from("available"),
        source: None,
        is_serving: true,
        endpoint: Some(proxy.endpoints[Proxy::DEFAULT].at),
        ..ResourceSummary::default()
    }
}

pub(super) fn of_deployment(stored: &StoredRecord<BlueGreenDeployment>) -> ResourceSummary {
    ResourceSummary {
        id: stored.id.clone(),
        name: Some(stored.record.name.clone()),
        kind: "blue-green",
        status: deployment_status(&stored.record).0.to_owned(),
        ..ResourceSummary::default()
    }
}

/// Summarizes a global cluster, if this region has its primary or a secondary. Other linked regions have its record but do not list
/// it.
pub(super) fn of_global(global: &GlobalCluster, region: &RegionName) -> Option<ResourceSummary> {
    let is_here = global.home == *region || global.members.contains_key(region);
    (is_here && !global.is_deleted).then(|| ResourceSummary {
        id: global.name.clone(),
        kind: "global-cluster",
        engine: global.engine.clone(),
        version: global.engine_version.clone(),
        status: global.status().to_owned(),
        ..ResourceSummary::default()
    })
}

pub(super) fn of_cache(stored: &StoredRecord<Cache>) -> ResourceSummary {
    let cache = &stored.record;
    let members = cache
        .topology
        .shards
        .values()
        .flat_map(|shard| shard.members.values());
    let is_serverless = cache.settings.is_serverless();
    let table = if is_serverless {
        SERVERLESS
    } else {
        table_of(cache.kind)
    };
    let (kind, status) = match cache.kind {
        _ if is_serverless => ("serverless-cache", cache.status.of_serverless()),
        CacheApiResourceKind::ReplicationGroup => ("replication-group", cache.status.of_group()),
        CacheApiResourceKind::LoneNode => ("cache-cluster", cache.status.of_cluster()),
        CacheApiResourceKind::Memcached => ("memcached", cache.status.of_cluster()),
    };
    ResourceSummary {
        id: stored.id.clone(),
        name: None,
        kind,
        engine: cache.settings.engine.as_str().to_owned(),
        version: cache.settings.engine_version.clone(),
        status: status.to_owned(),
        source: None,
        is_serving: true,
        endpoint: Some(cache.endpoint),
        without_effect: names(
            table.without_effect(&cache.settings),
            members.flat_map(|member| member.parameters.without_effect.keys()),
        ),
        deliveries: ResourceDeliverySettings::of_cache(cache),
    }
}

fn names<'a>(
    settings: BTreeSet<&str>,
    parameters: impl Iterator<Item = &'a String>,
) -> BTreeSet<String> {
    settings
        .into_iter()
        .map(str::to_owned)
        .chain(parameters.cloned())
        .collect()
}
