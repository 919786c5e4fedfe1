//! The endpoints, engine ports and security groups of instances, clusters and proxies.

use quorate_control::{
    CatalogError, EndpointAddress, EndpointAddressRemapping, EndpointWithServingNodes,
    ResourceNetworkExposure, ServiceEndpointSource, StoredRecord, Txn, View, key_of,
    readdress_table,
};

use crate::clusters::model::Cluster;
use crate::model::{Instance, reported_name};
use crate::proxies::Proxy;

/// Describes RDS's and Aurora's resources to the region's network.
pub struct RdsEndpointSource;

impl ServiceEndpointSource for RdsEndpointSource {
    fn keys(&self) -> Vec<String> {
        vec![
            key_of::<Instance>(""),
            key_of::<Cluster>(""),
            key_of::<Proxy>(""),
        ]
    }

    fn exposures(&self, view: &View) -> Result<Vec<ResourceNetworkExposure>, CatalogError> {
        let (instances, clusters) = (view.table::<Instance>()?, view.table::<Cluster>()?);
        let mut all: Vec<ResourceNetworkExposure> = instances.iter().map(of_instance).collect();
        all.extend(clusters.iter().map(of_cluster));
        for proxy in view.table::<Proxy>()?.iter() {
            let target = proxy.record.group.database.as_deref().unwrap_or_default();
            let instance = instances.indexed(target).map(|it| &it.record);
            let cluster = clusters.indexed(target).map(|it| &it.record);
            let mut groups = instance
                .filter(|it| it.resource_id == target)
                .map(|it| &it.settings.security_groups)
                .chain(
                    cluster
                        .filter(|it| it.resource_id == target)
                        .map(|it| &it.settings.security_groups),
                );
            all.extend(of_proxy(proxy, groups.next().map_or(&[], Vec::as_slice)));
        }
        Ok(all)
    }

    fn readdress(
        &self,
        view: &View,
        txn: Txn,
        changes: &EndpointAddressRemapping,
    ) -> Result<Txn, CatalogError> {
        let txn = readdress_table(view, txn, changes, instance_addresses)?;
        let txn = readdress_table(view, txn, changes, cluster_addresses)?;
        readdress_table(view, txn, changes, |proxy: &mut Proxy| {
            proxy.endpoints.values_mut().map(|it| &mut it.at).collect()
        })
    }
}

fn of_instance(
    StoredRecord { id, record, .. }: &StoredRecord<Instance>,
) -> ResourceNetworkExposure {
    let (topology, port) = (&record.topology, record.settings.port_asked);
    let nodes = topology.primary.iter().chain(topology.followers());
    let mut endpoints = vec![EndpointWithServingNodes {
        is_irreplaceable: topology.primary.is_some() && !topology.in_sync,
        ..EndpointWithServingNodes::new(record.endpoint, port, nodes.cloned())
    }];
    if let Some(form) = &record.cluster {
        endpoints.push(EndpointWithServingNodes::new(form.reader, port, None));
        endpoints.extend(form.instances.iter().map(|(zone, its)| {
            let node = topology.members.keys().find(|node| node.zone() == *zone);
            EndpointWithServingNodes::new(its.endpoint, port, node.cloned())
        }));
    }
    let kind = match record.cluster {
        Some(_) => "cluster",
        None => "instance",
    };
    let members = topology.members.values();
    ResourceNetworkExposure {
        resource: format!("{kind}/{}", reported_name(id)),
        groups: record.settings.security_groups.clone(),
        endpoints,
        servers: members.filter_map(|member| member.address).collect(),
        is_changing_port: record.pending.endpoint.is_some(),
        ..ResourceNetworkExposure::default()
    }
}

fn of_cluster(StoredRecord { id, record, .. }: &StoredRecord<Cluster>) -> ResourceNetworkExposure {
    let port = record.settings.port_asked;
    let mut readers: Vec<_> = record.readers().map(|(_, member)| member).collect();
    readers.sort_by_key(|member| member.promotion_tier);
    let in_turn = record.writer_member().into_iter().chain(readers);
    let nodes: Vec<_> = in_turn.filter_map(|member| member.node.clone()).collect();
    let writing = |at| EndpointWithServingNodes::new(at, port, nodes.clone());
    let spreading = |at| EndpointWithServingNodes::new(at, port, None);
    let mut endpoints = vec![
        writing(record.endpoints.writer),
        spreading(record.endpoints.reader),
    ];
    endpoints.extend(record.endpoints.custom.values().map(|it| spreading(it.at)));
    endpoints.extend(record.global.iter().map(|it| writing(it.endpoint)));
    let members = record.members.values();
    let own = members.clone();
    endpoints
        .extend(own.map(|it| EndpointWithServingNodes::new(it.endpoint, port, it.node.clone())));
    ResourceNetworkExposure {
        resource: format!("cluster/{id}"),
        groups: record.settings.security_groups.clone(),
        endpoints,
        servers: members
            .flat_map(|member| [member.address, member.draining])
            .flatten()
            .collect(),
        is_changing_port: record.pending.endpoint.is_some(),
        ..ResourceNetworkExposure::default()
    }
}

/// Each endpoint of a proxy has groups of its own. Without the fallback, a proxy would open a closed database to everybody.
fn of_proxy<'a>(
    StoredRecord { id, record, .. }: &'a StoredRecord<Proxy>,
    groups_of_database: &'a [String],
) -> impl Iterator<Item = ResourceNetworkExposure> {
    record
        .endpoints
        .iter()
        .map(move |(name, it)| ResourceNetworkExposure {
            resource: match name.as_str() {
                Proxy::DEFAULT => format!("proxy/{id}"),
                _ => format!("proxy-endpoint/{name}"),
            },
            groups: it.network.security_groups.clone(),
            fallback_groups: groups_of_database.to_vec(),
            endpoints: vec![EndpointWithServingNodes::new(
                it.at,
                record.family.port(),
                None,
            )],
            ..ResourceNetworkExposure::default()
        })
}

fn instance_addresses(instance: &mut Instance) -> Vec<&mut EndpointAddress> {
    let mut all = vec![&mut instance.endpoint];
    all.extend(&mut instance.pending.endpoint);
    all.extend(instance.former_name.as_mut().map(|it| &mut it.at));
    if let Some(form) = &mut instance.cluster {
        all.push(&mut form.reader);
        all.extend(form.instances.values_mut().map(|it| &mut it.endpoint));
    }
    all
}

fn cluster_addresses(cluster: &mut Cluster) -> Vec<&mut EndpointAddress> {
    let endpoints = &mut cluster.endpoints;
    let mut all = vec![&mut endpoints.writer, &mut endpoints.reader];
    all.extend(endpoints.custom.values_mut().map(|it| &mut it.at));
    all.extend(cluster.global.as_mut().map(|it| &mut it.endpoint));
    all.extend(cluster.members.values_mut().map(|it| &mut it.endpoint));
    all.extend(&mut cluster.pending.endpoint);
    all.extend(cluster.pending.other_endpoints.values_mut());
    all
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::clusters::{fixture, record_changes};

    #[test]
    fn every_endpoint_of_a_cluster_is_exposed_and_can_be_moved_and_the_first_follows_the_writer() {
        let record = fixture::cluster(3);
        let wanted = BTreeSet::from_iter(
            record_changes::endpoints("c", &record)
                .values()
                .map(|it| it.at),
        );
        let (id, revision) = (String::from("c"), Default::default());
        let mut stored = StoredRecord {
            id,
            revision,
            record,
        };
        let exposure = of_cluster(&stored);
        assert_eq!(
            BTreeSet::from_iter(exposure.endpoints.iter().map(|it| it.at)),
            wanted
        );
        let writer = stored.record.writer_member().unwrap();
        assert_eq!(exposure.endpoints[0].nodes.first(), writer.node.as_ref());
        assert_eq!(
            BTreeSet::from_iter(
                cluster_addresses(&mut stored.record)
                    .into_iter()
                    .map(|it| *it)
            ),
            wanted
        );
    }
}
