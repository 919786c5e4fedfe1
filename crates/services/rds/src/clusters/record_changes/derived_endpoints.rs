//! The endpoints that follow from a cluster's record.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::Epoch;
use quorate_control::{Endpoint, EndpointAddress, RelayedProtocol};

use crate::clusters::model::{Cluster, CustomEndpointKind};
use crate::model::ClientAccessLevel;
use crate::model::cluster_named;
use crate::offerings::EngineProgram;

/// The id of the cluster endpoint, which leads to the writer.
#[must_use]
pub fn writer_endpoint_id(cluster: &str) -> String {
    format!("rds-cluster:{cluster}")
}

/// The id of the reader endpoint.
#[must_use]
pub fn reader_endpoint_id(cluster: &str) -> String {
    format!("rds-cluster-ro:{cluster}")
}

/// The id of a member's own endpoint, the same as for a standalone DB instance. For a Multi-AZ DB cluster's instance-table id, it
/// is the cluster endpoint's.
#[must_use]
pub fn member_endpoint_id(member: &str) -> String {
    cluster_named(member).map_or_else(|| format!("rds:{member}"), writer_endpoint_id)
}

/// The id of a global cluster's writer endpoint.
pub fn global_endpoint_id(name: &str) -> String {
    format!("rds-global:{name}")
}

/// The id of a custom endpoint.
#[must_use]
pub fn custom_endpoint_id(name: &str) -> String {
    format!("rds-cluster-custom:{name}")
}

/// Records a new address for one of a cluster's endpoints, other than the writer's.
pub fn move_endpoint(id: &str, cluster: &mut Cluster, endpoint: &str, to: EndpointAddress) {
    if endpoint == reader_endpoint_id(id) {
        cluster.endpoints.reader = to;
    }
    if let Some(own) = cluster
        .global
        .as_mut()
        .filter(|own| endpoint == global_endpoint_id(&own.name))
    {
        own.endpoint = to;
    }
    for (name, custom) in &mut cluster.endpoints.custom {
        if endpoint == custom_endpoint_id(name) {
            custom.at = to;
        }
    }
    for (name, member) in &mut cluster.members {
        if endpoint == member_endpoint_id(name) {
            member.endpoint = to;
        }
    }
}

/// The protocol of an engine's clients, as far as gateways have to know it.
#[must_use]
pub fn protocol_of(engine_version: &str) -> RelayedProtocol {
    if EngineProgram::of_version(engine_version)
        .traits()
        .has_cancel_requests
    {
        RelayedProtocol::Postgres
    } else {
        RelayedProtocol::Opaque
    }
}

/// One endpoint of a cluster, with the members to which it should route connections.
pub(super) struct ClusterEndpointRoute<'c> {
    at: EndpointAddress,
    epoch: Epoch,
    pub(super) members: Vec<&'c String>,
    /// The members that get no connections, and keep those from when they did.
    former: Vec<&'c String>,
}

/// Every endpoint of a cluster with the members that it should route to, by endpoint id.
pub(super) fn routes<'c>(
    id: &str,
    cluster: &'c Cluster,
) -> BTreeMap<String, ClusterEndpointRoute<'c>> {
    // A session on a reader that keeps running stays connected when the writer changes.
    let route = |at, writes: bool, members| ClusterEndpointRoute {
        at,
        epoch: if writes { cluster.epoch } else { Epoch::FIRST },
        members,
        former: Vec::new(),
    };
    let writer = Vec::from_iter(
        cluster
            .members
            .keys()
            .filter(|name| cluster.is_writer(name)),
    );
    let readers = cluster
        .readers()
        .filter(|(name, member)| member.pause.is_some() || target(cluster, name).is_some());
    let readers = Vec::from_iter(readers.map(|(name, _)| name));
    let reading = if readers.is_empty() {
        writer.clone()
    } else {
        readers
    };
    let mut routes = BTreeMap::from([
        (
            writer_endpoint_id(id),
            route(cluster.endpoints.writer, true, writer.clone()),
        ),
        (
            reader_endpoint_id(id),
            route(cluster.endpoints.reader, false, reading),
        ),
    ]);
    if let Some(own) = cluster
        .global
        .as_ref()
        .filter(|_| cluster.replicates.is_none())
    {
        routes.insert(
            global_endpoint_id(&own.name),
            route(own.endpoint, true, writer),
        );
    }
    for (name, member) in &cluster.members {
        routes.insert(
            member_endpoint_id(name),
            route(member.endpoint, cluster.is_writer(name), vec![name]),
        );
    }
    for (id, custom) in &cluster.endpoints.custom {
        let (members, former) = cluster
            .members
            .keys()
            .filter(|name| custom.kind == CustomEndpointKind::Any || !cluster.is_writer(name))
            .partition(|name| custom.members.contains(name));
        routes.insert(
            custom_endpoint_id(id),
            ClusterEndpointRoute {
                former,
                ..route(custom.at, false, members)
            },
        );
    }
    routes
}

/// Every endpoint of a cluster, by its id. `id` is the DB cluster identifier.
#[must_use]
pub fn endpoints(id: &str, cluster: &Cluster) -> BTreeMap<String, Endpoint> {
    let endpoint = |ClusterEndpointRoute {
                        at,
                        epoch,
                        members,
                        former,
                    }| {
        let [targets, mut draining] = [false, true].map(|is_paused| {
            let chosen = members
                .iter()
                .filter(|name| cluster.members[**name].is_paused() == is_paused);
            Vec::from_iter(chosen.filter_map(|name| target(cluster, name)))
        });
        let serving = members
            .iter()
            .filter(|name| target(cluster, name).is_some());
        draining.extend(serving.filter_map(|name| cluster.members[*name].draining));
        draining.extend(former.iter().filter_map(|name| target(cluster, name)));
        // Connections that bypass the gateway's relay can only be cut all at once, so allow none while a server is draining.
        let direct = draining.is_empty();
        Endpoint {
            at,
            targets,
            draining,
            epoch,
            protocol: protocol_of(&cluster.settings.engine_version),
            cluster: None,
            direct,
        }
    };
    // On a secondary, the global writer endpoint passes bytes through: the primary region's gateways handle cancel requests.
    let abroad = cluster
        .global
        .iter()
        .filter(|_| cluster.replicates.is_some())
        .map(|own| {
            (
                global_endpoint_id(&own.name),
                Endpoint {
                    targets: own.primary.clone(),
                    ..Endpoint::without_targets(own.endpoint, RelayedProtocol::Opaque)
                },
            )
        });
    routes(id, cluster)
        .into_iter()
        .map(|(id, route)| (id, endpoint(route)))
        .chain(abroad)
        .collect()
}

/// The address at which a member serves. A reader also serves during a failover, with the previous writer's data.
fn target(cluster: &Cluster, name: &str) -> Option<SocketAddr> {
    let member = cluster.members.get(name)?;
    let answers = if cluster.is_writer(name) {
        cluster.writer_runs()
    } else {
        member.runs_at(member.following?)
    };
    member
        .address
        .filter(|_| answers && cluster.access != ClientAccessLevel::Closed)
}
