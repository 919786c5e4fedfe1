//! The endpoints, engine ports and security groups of caches.

use quorate_control::{
    CatalogError, DecodedTableCache, EndpointAddress, EndpointAddressRemapping,
    EndpointWithServingNodes, ResourceNetworkExposure, ServiceEndpointSource, StoredRecord, Txn,
    View, key_of, readdress_table,
};

use crate::decide::cluster_member_step::bus_port;
use crate::model::{Cache, CacheApiResourceKind, NodeSentinelAddresses};

/// Describes ElastiCache's resources to the region's network.
pub struct CacheEndpointSource;

impl ServiceEndpointSource for CacheEndpointSource {
    fn keys(&self) -> Vec<String> {
        vec![key_of::<Cache>(""), key_of::<NodeSentinelAddresses>("")]
    }

    fn exposures(&self, view: &View) -> Result<Vec<ResourceNetworkExposure>, CatalogError> {
        let (caches, sentinels) = (
            view.table::<Cache>()?,
            view.table::<NodeSentinelAddresses>()?,
        );
        Ok(caches.iter().map(|it| of_cache(it, &sentinels)).collect())
    }

    fn readdress(
        &self,
        view: &View,
        txn: Txn,
        changes: &EndpointAddressRemapping,
    ) -> Result<Txn, CatalogError> {
        readdress_table(view, txn, changes, addresses)
    }
}

fn of_cache(
    StoredRecord { id, record, .. }: &StoredRecord<Cache>,
    sentinels: &DecodedTableCache<NodeSentinelAddresses>,
) -> ResourceNetworkExposure {
    let (settings, port) = (&record.settings, record.settings.port_asked);
    let shards = record.topology.shards.values();
    let members = shards.clone().flat_map(|shard| shard.members.values());
    let has_one_writer = settings.is_serverless()
        || (record.kind != CacheApiResourceKind::Memcached && !settings.cluster_mode);
    let first = shards.clone().next().filter(|_| has_one_writer);
    let in_turn = first.into_iter().flat_map(|shard| {
        let writer = shard.writer().and_then(|it| shard.members.get(&it));
        writer.into_iter().chain(shard.replicas().map(|it| it.1))
    });
    let nodes = in_turn.filter_map(|member| member.node.clone());
    let mut endpoints = vec![EndpointWithServingNodes::new(record.endpoint, port, nodes)];
    let reader_port = port.saturating_add(settings.is_serverless().into());
    let reader = record.reader;
    endpoints.extend(reader.map(|at| EndpointWithServingNodes::new(at, reader_port, None)));
    let own = members.clone().filter(|it| it.endpoint != record.endpoint);
    endpoints
        .extend(own.map(|it| EndpointWithServingNodes::new(it.endpoint, port, it.node.clone())));

    let mut servers: Vec<_> = members.filter_map(|member| member.address).collect();
    if settings.cluster_mode {
        for mut bus in servers.clone() {
            bus.set_port(bus_port(bus.port()));
            servers.push(bus);
        }
    }
    if settings.automatic_failover && !settings.cluster_mode {
        let is_encrypted = settings.transit_encryption;
        servers.extend(
            sentinels
                .iter()
                .filter_map(|it| it.record.place(is_encrypted)),
        );
    }
    ResourceNetworkExposure {
        resource: format!("cache/{id}"),
        groups: settings.security_groups.clone(),
        endpoints,
        servers,
        has_one_host: settings.is_serverless(),
        ..ResourceNetworkExposure::default()
    }
}

fn addresses(cache: &mut Cache) -> Vec<&mut EndpointAddress> {
    let mut all = vec![&mut cache.endpoint];
    all.extend(&mut cache.reader);
    let shards = cache.topology.shards.values_mut();
    let members = shards.flat_map(|shard| shard.members.values_mut());
    all.extend(members.map(|member| &mut member.endpoint));
    all
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::decide::endpoints::{ObservedMemberStates, decide_endpoints};
    use crate::decide::fixture::{at, cache, memcached};

    #[test]
    fn every_endpoint_and_engine_is_exposed_and_can_be_moved() {
        for record in [cache(3), memcached(3)] {
            let endpoints = decide_endpoints(
                "c",
                &record,
                &ObservedMemberStates::new(),
                &BTreeMap::new(),
                at(1).ip(),
            );
            let wanted = BTreeSet::from_iter(endpoints.values().map(|it| it.at));
            let (id, revision) = (String::from("c"), Default::default());
            let mut stored = StoredRecord {
                id,
                revision,
                record,
            };
            let exposure = of_cache(&stored, &DecodedTableCache::default());
            assert_eq!(
                BTreeSet::from_iter(exposure.endpoints.iter().map(|it| it.at)),
                wanted
            );
            assert_eq!(exposure.servers, [1, 2, 3].map(at));
            assert_eq!(
                BTreeSet::from_iter(addresses(&mut stored.record).into_iter().map(|it| *it)),
                wanted
            );
        }
    }
}
