//! A snapshot of a region's status, and the rows of its nodes and instances.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use quorate_base::{Epoch, NodeId, RegionName, ZoneName};
use quorate_control::{NodeRecord, NodeSessionStatus, RemoteCatalog, StoredRecord};
use quorate_dynamodb::operator_table_status::{TableStatusCollector, TableStatusReport};
use quorate_elasticache::model::{Cache, NodeSentinelAddresses, SentinelCacheView};
use quorate_installation::network_settings::EXPOSING_SERVICES;
use quorate_network::NetworkStatus;
use quorate_rds::blue_green::BlueGreenDeployment;
use quorate_rds::clusters::model::{Cluster, VolumeRecord};
use quorate_rds::global::GlobalCluster;
use quorate_rds::model::{
    EventSubscription, Instance, MemberReport, PrimaryOrStandby, reported_name,
};
use quorate_rds::proxies::Proxy;

use super::caches;
use super::clusters::{self, ClusterStatus};
use super::delivery_settings::ResourceDeliverySettings;
use super::multi_az_clusters;
use super::resource_summaries::{self, ResourceSummary};
use super::volumes::{self, ClusterVolumeStatus};

/// A snapshot of one region's status: its catalog leader, its nodes and its resources.
#[derive(Debug, Clone, Serialize)]
pub struct RegionStatus {
    /// The region's name.
    pub region: RegionName,
    /// The node that leads the catalog's Raft group.
    pub leader: NodeId,
    /// The Raft term of the catalog's leader.
    pub term: u64,
    /// The status of each of the region's nodes.
    pub nodes: Vec<NodeStatus>,
    /// One row for each member of each resource.
    pub resources: Vec<MemberStatusRow>,
    /// DB clusters; their members are among the resources.
    pub clusters: Vec<ClusterStatus>,
    /// A summary of each resource, for the console.
    #[serde(skip)]
    pub outlines: Vec<ResourceSummary>,
    /// The settings that are stored but have no effect, by resource.
    pub without_effect: BTreeMap<String, BTreeSet<String>>,
    /// The enabled event subscriptions, by name.
    #[serde(skip)]
    pub(super) subscriptions: Vec<(String, ResourceDeliverySettings)>,
    /// The volumes of clusters, which `volume show` prints.
    #[serde(skip)]
    pub volumes: Vec<ClusterVolumeStatus>,
    /// The Sentinels that fail caches over, where there are any.
    pub sentinels: Vec<NodeSentinelStatus>,
    /// DynamoDB's tables with their partitions; empty if the nodes were not queried.
    pub tables: Vec<TableStatusReport>,
    /// Floating addresses, security groups, and the endpoints that lack protection.
    pub network: NetworkStatus,
}

/// The status of one node of a region.
#[derive(Debug, Clone, Serialize)]
pub struct NodeStatus {
    /// The node's id.
    pub node: NodeId,
    /// The node's Availability Zone.
    pub zone: ZoneName,
    /// The address on which the node listens for RPCs.
    pub address: std::net::SocketAddr,
    /// Whether the node's session (lease) with the catalog's leader is still valid.
    pub alive: bool,
    /// Whether the node is a Raft voter of the region's catalog.
    pub voter: bool,
    /// The time since the catalog's leader last heard from the node.
    pub silent_ms: Option<u64>,
    /// The version of Quorate that the node last started with.
    pub version: String,
    /// The node's warnings for the operator, keyed by their subject.
    pub warnings: BTreeMap<String, String>,
}

/// The Sentinels on one node.
#[derive(Debug, Clone, Serialize)]
pub struct NodeSentinelStatus {
    /// The node on which the Redis Sentinels run.
    pub node: NodeId,
    /// The Availability Zone of the Sentinels' node.
    pub zone: ZoneName,
    /// The address of the Sentinel for caches without transit encryption.
    pub address: Option<std::net::SocketAddr>,
    /// The TLS address of the Sentinel for caches with transit encryption.
    pub tls_address: Option<std::net::SocketAddr>,
    /// The Sentinel's report on each cache that it watches; empty while its node is down.
    pub caches: BTreeMap<String, SentinelCacheView>,
}

/// The status of one member of a DB instance, cluster or cache, such as a primary, standby or reader.
#[derive(Debug, Clone, Serialize)]
pub struct MemberStatusRow {
    /// The member's identifier.
    pub id: String,
    /// The instance, cluster or cache that it is a member of.
    pub resource: String,
    /// The number of the member's shard, if it belongs to a cache.
    pub shard: Option<u16>,
    /// The kind of the member's resource.
    pub kind: &'static str,
    /// The status that the AWS API reports for this member.
    pub status: String,
    /// The member's role, as in `primary`, `standby` or `reader`.
    pub role: &'static str,
    /// The node that hosts the member; none until it is placed.
    pub node: Option<NodeId>,
    /// The member's Availability Zone.
    pub zone: Option<ZoneName>,
    /// The member's state, as the catalog records it.
    pub state: String,
    /// The node's report on the engine; none when it does not report.
    pub engine: Option<String>,
    /// The failover epoch of the member's instance, cluster or cache.
    pub epoch: Epoch,
    /// Whether the member is in sync with the primary.
    pub in_sync: bool,
    /// The member's replication lag, in bytes of log.
    pub lag_bytes: Option<u64>,
    /// The member's replication lag, in milliseconds.
    pub lag_ms: Option<u64>,
    /// The free part of a DB instance's storage.
    pub free_storage_bytes: Option<u64>,
    /// The address on which the member's engine listens.
    pub address: Option<std::net::SocketAddr>,
    /// The port of the member's endpoint.
    pub endpoint_port: u16,
    /// The IP address of the member's endpoint, if that has one of its own.
    pub endpoint_host: Option<std::net::IpAddr>,
    /// A sentence that describes the member's problem, if it has one.
    pub detail: Option<String>,
}

/// Reads a region's status from its catalog and the catalog's leader. With a `surveyor`, also queries the nodes about their
/// DynamoDB partitions.
pub async fn region_status(
    region: &RegionName,
    remote: &std::sync::Arc<RemoteCatalog>,
    surveyor: Option<&TableStatusCollector>,
) -> anyhow::Result<RegionStatus> {
    let sessions = remote.sessions().await?;
    let catalog = remote.catalog();
    let nodes = catalog.list::<NodeRecord>().await?;
    // Read the local catalog view, which the preceding query to the leader has brought up to date.
    let view = catalog.view();
    let instances = view.list::<Instance>()?;
    let clusters = view.list::<Cluster>()?;
    let stored_volumes = view.list::<VolumeRecord>()?;
    let proxies = view.list::<Proxy>()?;
    let deployments = view.list::<BlueGreenDeployment>()?;
    let globals = view.list::<GlobalCluster>()?;
    let caches = view.list::<Cache>()?;
    let sentinels = view.list::<NodeSentinelAddresses>()?;
    let tables = match surveyor {
        Some(surveyor) => surveyor.survey().await?,
        None => Vec::new(),
    };
    let session = |node: &NodeId| sessions.sessions.iter().find(|s| s.node == *node);
    let network = NetworkStatus::read(view, &sessions, EXPOSING_SERVICES)?;
    let outlines: Vec<ResourceSummary> = (instances.iter().map(resource_summaries::of_instance))
        .chain(clusters.iter().map(resource_summaries::of_cluster))
        .chain(proxies.iter().map(resource_summaries::of_proxy))
        .chain(deployments.iter().map(resource_summaries::of_deployment))
        .chain(
            globals
                .iter()
                .filter_map(|it| resource_summaries::of_global(&it.record, region)),
        )
        .chain(caches.iter().map(resource_summaries::of_cache))
        .map(|outline| outline.with_undefined_groups(&network))
        .collect();
    Ok(RegionStatus {
        region: region.clone(),
        leader: sessions.leader.clone(),
        term: sessions.term,
        nodes: nodes
            .into_iter()
            .filter_map(|stored| node_status(stored, |node| session(node)))
            .collect(),
        resources: instances
            .iter()
            .flat_map(|stored| members(stored, &session))
            .chain(
                clusters
                    .iter()
                    .flat_map(|stored| clusters::members(stored, &session)),
            )
            .chain(
                caches
                    .iter()
                    .flat_map(|stored| caches::members(stored, &session)),
            )
            .collect(),
        without_effect: resource_summaries::without_effect(&outlines),
        outlines,
        subscriptions: ResourceDeliverySettings::of_subscriptions(
            &view.list::<EventSubscription>()?,
        ),
        volumes: volumes::of_clusters(&clusters, &stored_volumes, &sessions),
        clusters: clusters
            .iter()
            .map(clusters::cluster)
            .chain(instances.iter().filter_map(multi_az_clusters::cluster))
            .collect(),
        sentinels: sentinels
            .iter()
            .filter_map(|stored| caches::sentinel(stored, &session))
            .collect(),
        tables,
        network,
    })
}

fn node_status<'a>(
    stored: StoredRecord<NodeRecord>,
    session: impl Fn(&NodeId) -> Option<&'a NodeSessionStatus>,
) -> Option<NodeStatus> {
    let node: NodeId = stored.id.parse().ok()?;
    let session = session(&node);
    Some(NodeStatus {
        zone: node.zone(),
        address: stored.record.address,
        alive: session.is_some_and(|s| s.alive),
        voter: stored.record.voter,
        silent_ms: session.and_then(|s| s.silent_ms),
        version: stored.record.version,
        warnings: session.map(NodeSessionStatus::warnings).unwrap_or_default(),
        node,
    })
}

fn members<'a>(
    stored: &StoredRecord<Instance>,
    session: &impl Fn(&NodeId) -> Option<&'a NodeSessionStatus>,
) -> Vec<MemberStatusRow> {
    let instance = &stored.record;
    let topology = &instance.topology;
    let row = |node: &NodeId| {
        let member = topology.members.get(node)?;
        let session = session(node).filter(|s| s.alive);
        let report: Option<MemberReport> = session
            .and_then(|s| s.observed.get(&MemberReport::key(&instance.resource_id)))
            .and_then(|bytes| serde_json::from_slice(bytes).ok());
        let role = match topology.role_of(node)? {
            PrimaryOrStandby::Primary if instance.source.is_some() => "replica",
            PrimaryOrStandby::Primary => "primary",
            PrimaryOrStandby::Standby => "standby",
        };
        let row = MemberStatusRow {
            id: stored.id.clone(),
            resource: reported_name(&stored.id).to_owned(),
            shard: None,
            kind: "db-instance",
            status: instance.reported_status().to_owned(),
            role,
            node: Some(node.clone()),
            zone: Some(node.zone()),
            state: word(&member.state),
            engine: report
                .as_ref()
                .map(|r| engine_word(&r.engine, session, &instance.resource_id)),
            epoch: topology.epoch,
            in_sync: topology.in_sync && !report.as_ref().is_some_and(|r| r.takeover.is_slow),
            lag_bytes: report.as_ref().and_then(|r| r.lag_bytes),
            lag_ms: report.as_ref().and_then(|r| r.lag_ms),
            free_storage_bytes: report.as_ref().and_then(|r| r.data.free_bytes),
            address: member.address,
            endpoint_port: instance.endpoint.port,
            endpoint_host: instance.endpoint.host,
            detail: report.and_then(|r| r.detail),
        };
        Some(multi_az_clusters::named(stored, row))
    };
    topology.members.keys().filter_map(row).collect()
}

/// The state that a SQL engine's agent has reported, unless its node warns that it makes no progress.
pub(super) fn engine_word(
    state: &impl Serialize,
    session: Option<&NodeSessionStatus>,
    resource_id: &str,
) -> String {
    let subject = MemberReport::stall_subject(resource_id);
    if session.is_some_and(|session| session.warnings().contains_key(&subject)) {
        return String::from("stalled");
    }
    word(state)
}

/// The serialized name of a state.
pub(super) fn word(state: &impl Serialize) -> String {
    match serde_json::to_value(state) {
        Ok(serde_json::Value::String(word)) => word,
        _ => String::from("?"),
    }
}
