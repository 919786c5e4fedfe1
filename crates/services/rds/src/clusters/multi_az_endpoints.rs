//! The endpoints that a Multi-AZ DB cluster has beyond those of a plain DB instance: a reader endpoint, and one for each of its
//! instances.
//!
//! Invariant: these endpoints derive from the cluster's record. Every change of its instances' nodes or states also updates the
//! affected endpoints.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::{Epoch, NodeId};
use quorate_control::{CatalogError, Endpoint, EndpointAddress, StoredRecord, Txn, View};

use crate::clusters::record_changes::{
    member_endpoint_id, protocol_of, reader_endpoint_id, write_endpoints,
};
use crate::model::{Instance, InstanceMemberLifecycle, PrimaryOrStandby, cluster_named};

/// The reader and instance endpoints of a Multi-AZ DB cluster, by id; empty for a plain instance.
#[must_use]
pub fn endpoints(id: &str, instance: &Instance) -> BTreeMap<String, Endpoint> {
    let (Some(cluster), Some(form)) = (cluster_named(id), &instance.cluster) else {
        return BTreeMap::new();
    };
    let topology = &instance.topology;
    let endpoint = |at: EndpointAddress, epoch, targets: Vec<SocketAddr>, direct| Endpoint {
        at,
        targets,
        epoch,
        protocol: protocol_of(&instance.settings.engine_version),
        cluster: None,
        draining: Vec::new(),
        direct,
    };
    // Sessions on a reader that keeps running stay connected when the writer changes.
    let reading = |at, targets| endpoint(at, Epoch::FIRST, targets, true);
    // Connections to the writer must not bypass the gateway's relay. The relay intercepts PostgreSQL's cancel requests, which could
    // interrupt a commit.
    let writing = |at, targets| endpoint(at, topology.epoch, targets, false);
    let writer: Vec<SocketAddr> = writer_target(instance).into_iter().collect();
    let readers: Vec<SocketAddr> = topology
        .followers()
        .filter_map(|node| reader_target(instance, node))
        .collect();
    let of_readers = if readers.is_empty() {
        writing(form.reader, writer.clone())
    } else {
        reading(form.reader, readers)
    };
    let mut endpoints = BTreeMap::from([(reader_endpoint_id(cluster), of_readers)]);
    for (zone, its) in &form.instances {
        let node = topology.members.keys().find(|node| node.zone() == *zone);
        let role = node.and_then(|node| topology.role_of(node));
        let own = if role == Some(PrimaryOrStandby::Primary) {
            writing(its.endpoint, writer.clone())
        } else {
            let target = node.and_then(|node| reader_target(instance, node));
            reading(its.endpoint, target.into_iter().collect())
        };
        endpoints.insert(member_endpoint_id(&its.id), own);
    }
    endpoints
}

fn writer_target(instance: &Instance) -> Option<SocketAddr> {
    let topology = &instance.topology;
    let primary = topology.primary_member()?;
    primary.address.filter(|_| topology.is_serving())
}

fn reader_target(instance: &Instance, node: &NodeId) -> Option<SocketAddr> {
    let member = instance.topology.members.get(node)?;
    let is_silent = instance.cluster.as_ref()?.silent.contains(node);
    member
        .address
        .filter(|_| member.state == InstanceMemberLifecycle::Running && !is_silent)
}

/// Adds to a transaction the endpoints that differ between two states of a record. Either state may be absent.
pub fn change_endpoints(
    txn: Txn,
    before: Option<(&str, &Instance)>,
    after: Option<(&str, &Instance)>,
) -> Txn {
    let of = |state: Option<(&str, &Instance)>| {
        state.map_or_else(BTreeMap::new, |(id, instance)| endpoints(id, instance))
    };
    write_endpoints(txn, &of(before), &of(after))
}

/// The instance or Multi-AZ DB cluster whose primary is behind an endpoint's target.
///
/// # Errors
/// When a record cannot be read.
pub fn primary_behind(
    view: &View,
    endpoint: &str,
    target: SocketAddr,
) -> Result<Option<StoredRecord<Instance>>, CatalogError> {
    let mut instances = view.list::<Instance>()?.into_iter();
    Ok(instances.find(|stored| {
        if member_endpoint_id(&stored.id) == endpoint {
            return true;
        }
        let Some(form) = &stored.record.cluster else {
            return false;
        };
        let is_its = cluster_named(&stored.id).map(reader_endpoint_id).as_deref() == Some(endpoint)
            || form
                .instances
                .values()
                .any(|its| member_endpoint_id(&its.id) == endpoint);
        is_its && writer_target(&stored.record) == Some(target)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_writers_endpoint_is_that_of_the_clusters_record() {
        let id = crate::model::id_of_cluster("books");
        assert_eq!(member_endpoint_id(&id), "rds-cluster:books");
    }
}
