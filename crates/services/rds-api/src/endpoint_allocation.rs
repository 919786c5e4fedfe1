//! Allocation of endpoint addresses. Each IP and port leads to one database.

use std::collections::BTreeMap;

use quorate_control::{Endpoint, EndpointAddress, EndpointAddressTable, Txn};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::record_changes::{endpoints, writer_endpoint_id};

use crate::instance::preloaded_records::{RegionDatabaseRecords, conflict};
use crate::{RdsError, RequestContext, Result};

/// Adds new endpoints' claims of their addresses to a transaction. The addresses were free on this gateway. If another gateway
/// claimed one concurrently, the request is retried and gets another.
pub(crate) async fn claim_new<'e>(
    context: &RequestContext<'_>,
    txn: Txn,
    endpoints: impl IntoIterator<Item = (&'e str, EndpointAddress)>,
) -> Result<Txn> {
    let table = EndpointAddressTable::read(context.catalog()).await?;
    endpoints.into_iter().try_fold(txn, |txn, (id, at)| {
        let claimed = table.claim(txn, at, id);
        claimed.ok_or_else(|| conflict::<Endpoint>(id))
    })
}

/// Adds the address claims of all endpoints of a cluster to a transaction. Existing endpoints keep their addresses.
pub(crate) async fn claim_of_cluster(
    context: &RequestContext<'_>,
    txn: Txn,
    id: &str,
    cluster: &Cluster,
) -> Result<Txn> {
    let endpoints = endpoints(id, cluster);
    let addresses = endpoints
        .iter()
        .map(|(id, endpoint)| (id.as_str(), endpoint.at));
    claim_new(context, txn, addresses).await
}

/// Adds a write to `txn` that reserves a new address (IP and port) for an existing endpoint.
pub(crate) async fn claim_other(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    txn: Txn,
    endpoint: &str,
    at: EndpointAddress,
) -> Result<Txn> {
    let promised = fleet
        .promised_addresses()
        .any(|(id, promised)| promised == at && id != endpoint);
    let table = EndpointAddressTable::read(context.catalog()).await?;
    let claimed = table.claim(txn, at, endpoint).filter(|_| !promised);
    claimed.ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "Port {} is in use by another endpoint of this region.",
            at.port
        ))
    })
}

/// The new addresses of a cluster's other endpoints, by id, when its writer endpoint moves to this port. As at AWS they get the
/// same port; any that cannot is omitted. Call it once per request, after moving the writer's.
pub(crate) fn others_of_cluster(
    context: &RequestContext<'_>,
    id: &str,
    cluster: &Cluster,
    port: u16,
) -> BTreeMap<String, EndpointAddress> {
    let mut others = endpoints(id, cluster);
    others.remove(&writer_endpoint_id(id));
    let moved = others.into_iter().filter_map(|(id, endpoint)| {
        let present = cluster.pending.other_endpoints.get(&id);
        let present = present.copied().unwrap_or(endpoint.at);
        let reserve = || context.region.ports.reserve(present.with_port(port));
        let at = if present.port == port {
            Some(present)
        } else {
            reserve()
        };
        Some((id, at.filter(|at| at.port == port)?))
    });
    moved.collect()
}

/// Reserves an address with a new port for an existing endpoint, on its current IP if the port is free there. `pending` is an
/// address to which the endpoint is already about to move. Call it once per request: the gateway starts listening at once.
pub(crate) fn other_port(
    context: &RequestContext<'_>,
    present: EndpointAddress,
    pending: Option<EndpointAddress>,
    port: u16,
) -> Result<EndpointAddress> {
    let known = [Some(present), pending].into_iter().flatten();
    if let Some(known) = known.into_iter().find(|known| known.port == port) {
        return Ok(known);
    }
    let reserved = context.region.ports.reserve(present.with_port(port));
    reserved.filter(|at| at.port == port).ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "Port {port} is in use on {}.",
            context.region.endpoint_address
        ))
    })
}
