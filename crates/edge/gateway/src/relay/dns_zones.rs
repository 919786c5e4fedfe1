//! The addresses to which the DNS names of a relay's endpoints lead.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use quorate_base::RegionName;
use quorate_control::{CatalogError, EndpointAddress, NAME_DOMAINS, View, api_name};
use quorate_network::{ApiAddress, EndpointHostKind, PublishedNetworkSnapshot};

use crate::relay::config::RelayConfig;

/// A snapshot of all names that a gateway answers for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DnsZonesSnapshot {
    pub(crate) names: BTreeMap<String, DnsRecordTarget>,
    /// The gateways to which each region's zones are delegated.
    pub(crate) name_servers: BTreeMap<RegionName, BTreeSet<IpAddr>>,
}

/// The address of a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DnsRecordTarget {
    pub(crate) address: IpAddr,
    /// Whether a failover changes the address.
    pub(crate) may_change: bool,
    /// Whether the address is right even if this gateway has not heard from the catalog for long.
    pub(crate) is_certain: bool,
}

/// The parts of a region's catalog that decide where its names lead.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RegionDnsInputs {
    /// The address of the gateway that runs with each node, by that node's IP address. Empty if names lead to this gateway alone.
    gateways: BTreeMap<IpAddr, IpAddr>,
    name_servers: BTreeSet<IpAddr>,
    api: Option<IpAddr>,
    /// The endpoints whose server no failover replaces.
    irreplaceable: BTreeSet<EndpointAddress>,
}

impl RegionDnsInputs {
    pub(crate) fn read(view: &View, config: &RelayConfig) -> Result<RegionDnsInputs, CatalogError> {
        let hosts = PublishedNetworkSnapshot::read(view)?;
        let delegated = hosts
            .gateways()
            .filter(|it| it.naming == EndpointHostKind::Delegated);
        let mut names = RegionDnsInputs {
            gateways: hosts.gateways_by_node(),
            name_servers: delegated.map(|it| it.address).collect(),
            api: view
                .read::<ApiAddress>(ApiAddress::ID)?
                .map(|it| it.record.0),
            irreplaceable: BTreeSet::new(),
        };
        if config.is_delegated {
            let endpoints = config
                .services
                .exposures(view)?
                .into_iter()
                .flat_map(|it| it.endpoints);
            names.irreplaceable = endpoints
                .filter(|it| it.is_irreplaceable)
                .map(|it| it.at)
                .collect();
        } else if !names.gateways.values().any(|it| *it == config.address) {
            // The clients of a gateway that stands apart may reach no other.
            names.gateways.clear();
        }
        Ok(names)
    }

    /// Whether a change of an endpoint's servers can change its name's address.
    pub(crate) fn follow_servers(&self) -> bool {
        !self.gateways.is_empty()
    }

    /// The host for an endpoint's name: its own address, else a server's host, else this gateway, which serves since it answers.
    pub(crate) fn host(
        &self,
        at: EndpointAddress,
        servers: &[SocketAddr],
        own: IpAddr,
    ) -> DnsRecordTarget {
        let serving = Vec::from_iter(servers.iter().filter_map(|it| self.gateways.get(&it.ip())));
        let nearest = serving.iter().find(|it| ***it == own).or(serving.first());
        DnsRecordTarget {
            address: at.host.or(nearest.map(|it| **it)).unwrap_or(own),
            may_change: at.host.is_none() && self.name_servers.len() + self.gateways.len() > 1,
            is_certain: at.host.is_some() || self.irreplaceable.contains(&at),
        }
    }

    /// Adds the names of the region's API and of its name servers.
    pub(crate) fn add_own(&self, zones: &mut DnsZonesSnapshot, region: &RegionName, own: IpAddr) {
        let at = |host| EndpointAddress { host, port: 0 };
        zones
            .names
            .insert(api_name(region), self.host(at(self.api), &[], own));
        for server in &self.name_servers {
            let host = self.host(at(Some(*server)), &[], own);
            zones.names.insert(name_server(region, *server), host);
        }
        zones
            .name_servers
            .insert(region.clone(), self.name_servers.clone());
    }
}

/// The name of the gateway at this address, as a name server.
pub(crate) fn name_server(region: &RegionName, address: IpAddr) -> String {
    let label = address.to_string().replace(['.', ':'], "-");
    format!(
        "ns-{}.{region}.{}",
        label.trim_end_matches('-'),
        NAME_DOMAINS[0]
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_leads_to_a_servers_gateway_and_else_to_this_one() {
        let [node, gateway] =
            [0, 1].map(|network| move |host| IpAddr::from([10, network, 0, host]));
        let names = RegionDnsInputs {
            gateways: (1..=3).map(|host| (node(host), gateway(host))).collect(),
            ..RegionDnsInputs::default()
        };
        for (servers, wanted) in [(&[][..], 1), (&[2], 2), (&[2, 1], 1), (&[4], 1)] {
            let servers =
                Vec::from_iter(servers.iter().map(|it| SocketAddr::new(node(*it), 20_000)));
            let host = names.host(5432.into(), &servers, gateway(1));
            assert_eq!(
                (host.address, host.may_change, host.is_certain),
                (gateway(wanted), true, false)
            );
        }
    }
}
