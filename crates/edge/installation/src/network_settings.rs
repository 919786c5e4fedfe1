//! The settings of floating addresses, delegated zones and security groups (`docs/reference/endpoints.md`).

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use anyhow::ensure;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::RemoteCatalog;
use quorate_elasticache::endpoint_source::CacheEndpointSource;
use quorate_network::{
    AddressRange, EndpointHostKind, GatewayNetworkSettings, NetworkStatus,
    PublishedNetworkSettings, ServicesWithEndpoints,
};
use quorate_rds::endpoint_inventory::RdsEndpointSource;

use crate::config::InstallationConfig;
use crate::config::validation::OWN_ADDRESSES_MAX;

/// The services whose resources have endpoints.
pub const EXPOSING_SERVICES: ServicesWithEndpoints =
    ServicesWithEndpoints(&[&RdsEndpointSource, &CacheEndpointSource]);

/// Reads the state of a region's floating addresses and security groups from its catalog's leader.
pub async fn read_status(remote: &Arc<RemoteCatalog>) -> anyhow::Result<NetworkStatus> {
    let (sessions, catalog) = (remote.sessions().await?, remote.catalog());
    Ok(NetworkStatus::read(
        catalog.current_view().await?,
        &sessions,
        EXPOSING_SERVICES,
    )?)
}

impl InstallationConfig {
    pub(crate) fn validate_network(&self) -> anyhow::Result<()> {
        let sizes = self.floating_addresses.iter().map(|range| range.size());
        ensure!(
            sizes.fold(0, usize::saturating_add) <= OWN_ADDRESSES_MAX,
            "floating_addresses: must have at most {OWN_ADDRESSES_MAX} addresses, as a /22 or /118 has: every certificate lists all of them"
        );
        let own = BTreeSet::from_iter(self.own_endpoint_addresses());
        for address in self.floating_pool() {
            let is_link_local = matches!(address, IpAddr::V6(it) if it.is_unicast_link_local());
            let is_special =
                address.is_loopback() || address.is_multicast() || address.is_unspecified();
            ensure!(
                !is_special && !is_link_local && address == address.to_canonical(),
                "floating_addresses: {address} cannot move between hosts"
            );
            ensure!(
                !own.contains(&address),
                "floating_addresses: {address} is in endpoint_addresses too"
            );
        }
        ensure!(
            self.delegated_dns_port != Some(0),
            "delegated_dns_port: must be a port, usually 53"
        );
        ensure!(
            self.delegated_dns_port.is_none() || self.endpoint_host.is_none(),
            "delegated_dns_port, endpoint_host: each says what the API reports, so set one of them"
        );
        Ok(())
    }

    /// The configured floating addresses.
    pub fn floating_pool(&self) -> BTreeSet<IpAddr> {
        let ranges = self.floating_addresses.iter();
        ranges.flat_map(|range| range.addresses()).collect()
    }

    /// The ranges in which a region with this configuration serves endpoints that have an address of their own.
    pub fn served_ranges(&self) -> Vec<AddressRange> {
        self.own_ranges()
            .chain(self.floating_addresses.iter().copied())
            .collect()
    }

    /// The settings that a node registers. `sources` are the addresses from which it connects to the others.
    pub fn node_settings(&self, sources: BTreeSet<IpAddr>) -> PublishedNetworkSettings {
        PublishedNetworkSettings {
            pool: self.floating_addresses.clone(),
            closes_by_default: self.require_security_groups,
            sources,
            gateway: None,
        }
    }

    /// The settings that a gateway registers. `node` is the one in its process.
    pub fn gateway_settings(
        &self,
        sources: BTreeSet<IpAddr>,
        node: Option<NodeId>,
    ) -> PublishedNetworkSettings {
        let gateway = GatewayNetworkSettings {
            address: self.endpoint_address,
            own_addresses: self.own_ranges().collect(),
            naming: self.naming(),
            node,
            written_at: UnixMillis::now(),
        };
        PublishedNetworkSettings {
            gateway: Some(gateway),
            ..self.node_settings(sources)
        }
    }

    /// The kind of host that the API reports for an endpoint without an address of its own.
    pub fn naming(&self) -> EndpointHostKind {
        // `quorate host` lists the hosts' own addresses there, and none of those outlives its host.
        let is_of_one_host =
            |host: &String| host.parse::<IpAddr>().is_ok() && self.endpoint_names.contains(host);
        match &self.endpoint_host {
            _ if self.delegated_dns_port.is_some() => EndpointHostKind::Delegated,
            Some(host) if !is_of_one_host(host) => EndpointHostKind::Operator,
            _ => EndpointHostKind::Address,
        }
    }
}
