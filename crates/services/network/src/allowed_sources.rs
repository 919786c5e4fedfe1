//! The sources that each endpoint and each engine's port admits. Relays and firewalls all read this one table.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ipnet::IpNet;

use quorate_control::{
    CatalogError, DecodedTableCache, Endpoint, EndpointAddress, ResourceNetworkExposure, View,
    key_of,
};

use crate::registered_settings::PublishedNetworkSnapshot;
use crate::security_groups::SecurityGroup;
use crate::services_with_endpoints::ServicesWithEndpoints;

/// The sources that one port admits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceRestriction {
    /// The resource for which refusals are counted.
    pub resource: String,
    /// The admitted networks, with the region's own hosts.
    pub sources: Arc<[IpNet]>,
}

impl SourceRestriction {
    fn new(resource: &str, sources: Vec<IpNet>) -> SourceRestriction {
        SourceRestriction {
            resource: resource.to_owned(),
            sources: IpNet::aggregate(&sources).into(),
        }
    }

    /// Whether `peer` may connect to the address `local`. The host itself always may.
    #[must_use]
    pub fn admits(&self, peer: IpAddr, local: IpAddr) -> bool {
        let peer = peer.to_canonical();
        peer.is_loopback()
            || peer == local.to_canonical()
            || self.sources.iter().any(|source| source.contains(&peer))
    }
}

/// The restrictions of a region. A port that is not listed admits everybody.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceRestrictionsByPort {
    /// The restricted endpoints.
    pub endpoints: BTreeMap<EndpointAddress, SourceRestriction>,
    /// The engines' ports. An open one is listed with `None`.
    servers: BTreeMap<SocketAddr, Option<SourceRestriction>>,
    /// The restriction of a port that no resource lists; none if no resource can be restricted.
    unlisted: Option<SourceRestriction>,
}

impl SourceRestrictionsByPort {
    /// The catalog keys that the restrictions depend on.
    #[must_use]
    pub fn keys(services: ServicesWithEndpoints) -> Vec<String> {
        let own = vec![key_of::<SecurityGroup>("")];
        [own, PublishedNetworkSnapshot::keys(), services.keys()].concat()
    }

    /// Reads the restrictions. That costs next to nothing in a region without security groups.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn read(
        view: &View,
        services: ServicesWithEndpoints,
    ) -> Result<SourceRestrictionsByPort, CatalogError> {
        let hosts = PublishedNetworkSnapshot::read(view)?;
        if !hosts.closes_by_default() && view.table::<SecurityGroup>()?.is_empty() {
            return Ok(SourceRestrictionsByPort::default());
        }
        // Read the groups after the resources, so that one that was defined before a resource named it is found.
        let endpoints = view.table::<Endpoint>()?;
        let exposures = services.exposures(view)?;
        let mut admission = decide_admission(&exposures, &*view.table()?, &hosts);
        // An endpoint's record may outlast its place in a resource, and must not open then.
        let exposed = exposures.iter().flat_map(|it| &it.endpoints);
        let exposed = BTreeSet::from_iter(exposed.map(|it| it.at));
        let strays = endpoints
            .iter()
            .map(|it| it.record.at)
            .filter(|at| !exposed.contains(at));
        admission
            .endpoints
            .extend(strays.filter_map(|at| Some((at, admission.unlisted.clone()?))));
        Ok(admission)
    }

    /// The restrictions of the engines' ports at one IP address. `recent` are ports that the catalog may not list: until it does,
    /// they admit only the region's hosts.
    #[must_use]
    pub fn servers_at(
        &self,
        address: IpAddr,
        recent: impl IntoIterator<Item = SocketAddr>,
    ) -> BTreeMap<SocketAddr, SourceRestriction> {
        let listed = self.servers.keys().copied().filter(|at| at.ip() == address);
        let restricted = |at| {
            let restriction = self.servers.get(&at).unwrap_or(&self.unlisted);
            Some((at, restriction.clone()?))
        };
        listed.chain(recent).filter_map(restricted).collect()
    }
}

/// The defined groups that bind a resource: those that it names, or else its fallback's.
pub(crate) fn binding_groups<'a>(
    exposure: &'a ResourceNetworkExposure,
    groups: &DecodedTableCache<SecurityGroup>,
) -> Vec<&'a String> {
    let defined =
        |ids: &'a [String]| Vec::from_iter(ids.iter().filter(|id| groups.get(id).is_some()));
    match defined(&exposure.groups) {
        own if own.is_empty() => defined(&exposure.fallback_groups),
        own => own,
    }
}

fn decide_admission(
    exposures: &[ResourceNetworkExposure],
    groups: &DecodedTableCache<SecurityGroup>,
    hosts: &PublishedNetworkSnapshot,
) -> SourceRestrictionsByPort {
    let own = Vec::from_iter(hosts.own_addresses().into_iter().map(IpNet::from));
    let mut admission = SourceRestrictionsByPort {
        unlisted: Some(SourceRestriction::new("unlisted", own.clone())),
        ..SourceRestrictionsByPort::default()
    };
    let closes_by_default = hosts.closes_by_default();
    // Many resources name the same groups, and a group may have a thousand sources.
    let mut known: BTreeMap<BTreeSet<&String>, Arc<[IpNet]>> = BTreeMap::new();
    for exposure in exposures {
        let binding = BTreeSet::from_iter(binding_groups(exposure, groups));
        let restriction = (closes_by_default || !binding.is_empty()).then(|| {
            let sources = known.entry(binding).or_insert_with_key(|binding| {
                let defined = binding.iter().filter_map(|id| groups.get(id));
                let sources = defined
                    .flat_map(|it| &it.record.sources)
                    .map(|it| it.network());
                IpNet::aggregate(&sources.chain(own.iter().copied()).collect()).into()
            });
            SourceRestriction {
                resource: exposure.resource.clone(),
                sources: sources.clone(),
            }
        });
        if let Some(restriction) = &restriction {
            let endpoints = exposure.endpoints.iter();
            admission
                .endpoints
                .extend(endpoints.map(|it| (it.at, restriction.clone())));
        }
        for server in &exposure.servers {
            let entry = admission.servers.entry(*server);
            entry
                .and_modify(|other| *other = widen(other.as_ref(), restriction.as_ref()))
                .or_insert_with(|| restriction.clone());
        }
    }
    admission
}

/// The restriction of a server that two resources share: it admits the clients of both.
fn widen(
    one: Option<&SourceRestriction>,
    other: Option<&SourceRestriction>,
) -> Option<SourceRestriction> {
    let (one, other) = (one?, other?);
    Some(SourceRestriction::new(
        "shared",
        [&*one.sources, &*other.sources].concat(),
    ))
}

#[cfg(test)]
mod tests;
