//! The state of a region's endpoints on the network, for `status`, `doctor` and the console.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::Serialize;

use quorate_base::NodeId;
use quorate_control::{
    CatalogError, NodeSessionStatus, NodeSessions, ResourceNetworkExposure, View,
};

use crate::address_holders::{AddressReport, FloatingAddress};
use crate::address_range::AddressRange;
use crate::allowed_sources::binding_groups;
use crate::floating_address_controller::api_address;
use crate::registered_settings::{EndpointHostKind, PublishedNetworkSnapshot};
use crate::security_groups::SecurityGroup;
use crate::services_with_endpoints::ServicesWithEndpoints;

/// The beginning of the subjects of nodes' warnings about the network.
pub const WARNING_PREFIX: &str = "network ";
/// The subject of a node's warning that it cannot hold floating addresses.
pub const ADDRESSES_WARNING: &str = "network addresses";
/// The subject of a node's warning that the other hosts do not learn of its connections at once.
pub const MIRROR_WARNING: &str = "network mirror";
/// The subject of a node's warning that it cannot filter its engines' ports.
pub const FIREWALL_WARNING: &str = "network firewall";
/// The key in a node's session for the connections that its firewall has refused, by resource.
pub const REFUSALS_KEY: &str = "network/refusals";

/// The name under which the API is listed among an address's users.
const API: &str = "api";

/// A region's floating addresses and security groups, and the ways in which its endpoints are unprotected.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NetworkStatus {
    /// The API's floating address.
    pub api: Option<IpAddr>,
    /// The floating addresses that are in use.
    pub addresses: Vec<AddressStatus>,
    /// The number of floating addresses that nothing uses.
    pub spare: usize,
    /// The groups that are defined, or that a resource names.
    pub security_groups: Vec<SecurityGroupStatusRow>,
    /// The resources that admit every source.
    pub open_to_all: Vec<String>,
    /// The nodes that the region does not reach. If one still runs, it admits the sources that it last knew.
    pub unreached: Vec<NodeId>,
    /// The operator's things to do.
    pub warnings: Vec<NetworkWarning>,
}

/// A floating address that is in use.
#[derive(Debug, Clone, Serialize)]
pub struct AddressStatus {
    /// The address.
    pub address: IpAddr,
    /// The node that reports that it answers there.
    pub holder: Option<NodeId>,
    /// The hardware address of another machine that answers there.
    pub rival: Option<String>,
    /// Whether endpoints share the address because the pool ran out.
    pub is_shared: bool,
    /// The resources that have an endpoint there, with its ports. The API is listed as `api`.
    pub users: BTreeMap<String, BTreeSet<u16>>,
}

/// A security group, with the resources that name it.
#[derive(Debug, Clone, Serialize)]
pub struct SecurityGroupStatusRow {
    /// The group's id.
    pub id: String,
    /// The group's sources; none if nobody has defined it.
    pub sources: Option<BTreeSet<AddressRange>>,
    /// The resources that name the group, or that it binds through their database.
    pub resources: BTreeSet<String>,
}

/// A risk and its remedy, each in whole sentences.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NetworkWarning {
    /// The risk.
    pub found: String,
    /// The remedy.
    pub remedy: &'static str,
}

impl NetworkWarning {
    /// The warning for a region of several hosts that has neither floating addresses nor names.
    #[must_use]
    pub fn unprotected() -> NetworkWarning {
        NetworkWarning {
            found: String::from(
                "Endpoints are not protected: each is one host's address, and is lost with that host even if its database fails over.",
            ),
            remedy: "Set `floating_addresses` or `delegated_dns_port` on every host. docs/reference/endpoints.md has the steps.",
        }
    }

    fn listing(
        before: &str,
        items: impl IntoIterator<Item: ToString>,
        remedy: &'static str,
    ) -> Option<NetworkWarning> {
        let items = BTreeSet::from_iter(items.into_iter().map(|it| it.to_string()));
        (!items.is_empty()).then(|| NetworkWarning {
            found: format!("{before}: {}.", Vec::from_iter(items).join(", ")),
            remedy,
        })
    }
}

impl NetworkStatus {
    /// Reads the status from the catalog and the nodes' sessions.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn read(
        view: &View,
        sessions: &NodeSessions,
        services: ServicesWithEndpoints,
    ) -> Result<NetworkStatus, CatalogError> {
        let hosts = PublishedNetworkSnapshot::read(view)?;
        let exposures = services.exposures(view)?;
        let mut status = NetworkStatus {
            api: api_address(view)?,
            unreached: sessions
                .sessions
                .iter()
                .filter(|it| !it.alive)
                .map(|it| it.node.clone())
                .collect(),
            ..NetworkStatus::default()
        };
        status.read_addresses(view, sessions, &hosts, &exposures)?;
        status.read_groups(view, &hosts, &exposures)?;
        status.warnings = [
            status.advise_on_protection(&hosts, &exposures),
            status.advise_on_addresses(&hosts.pool()),
            Vec::from_iter(status.advise_on_releases(&hosts)),
        ]
        .concat();
        Ok(status)
    }

    /// Whether a resource names security groups, and nobody has defined any of them.
    #[must_use]
    pub fn has_only_undefined_groups(&self, resource: &str) -> bool {
        let groups = self.security_groups.iter();
        let named = Vec::from_iter(groups.filter(|it| it.resources.contains(resource)));
        !named.is_empty() && named.iter().all(|it| it.sources.is_none())
    }

    fn read_addresses(
        &mut self,
        view: &View,
        sessions: &NodeSessions,
        hosts: &PublishedNetworkSnapshot,
        exposures: &[ResourceNetworkExposure],
    ) -> Result<(), CatalogError> {
        let mut users: BTreeMap<IpAddr, BTreeMap<String, BTreeSet<u16>>> = BTreeMap::new();
        users.extend(
            self.api
                .map(|it| (it, [(API.to_owned(), BTreeSet::new())].into())),
        );
        let mut shared = BTreeSet::new();
        for exposure in exposures {
            for at in exposure.endpoints.iter().map(|it| it.at) {
                if let Some(address) = at.host.filter(|it| hosts.floats(*it)) {
                    let own = users.entry(address).or_default();
                    if own
                        .keys()
                        .any(|it| *it != exposure.resource || !exposure.has_one_host)
                    {
                        shared.insert(address);
                    }
                    own.entry(exposure.resource.clone())
                        .or_default()
                        .insert(at.port);
                }
            }
        }
        self.spare = hosts
            .pool()
            .iter()
            .filter(|it| !users.contains_key(it))
            .count();
        let report = |session: &NodeSessionStatus| {
            let bytes = session
                .observed
                .get(AddressReport::KEY)
                .filter(|_| session.alive)?;
            Some((session.node.clone(), serde_json::from_slice(bytes).ok()?))
        };
        let reports: BTreeMap<NodeId, AddressReport> =
            sessions.sessions.iter().filter_map(report).collect();
        let records = view.table::<FloatingAddress>()?;
        for (address, users) in users {
            let holder = records
                .get(&address.to_string())
                .and_then(|it| it.record.holder.clone());
            let report = holder.as_ref().and_then(|node| reports.get(node));
            self.addresses.push(AddressStatus {
                address,
                rival: report.and_then(|it| it.rivals.get(&address).cloned()),
                holder: holder.filter(|_| report.is_some_and(|it| it.held.contains(&address))),
                is_shared: shared.contains(&address),
                users,
            });
        }
        Ok(())
    }

    fn read_groups(
        &mut self,
        view: &View,
        hosts: &PublishedNetworkSnapshot,
        exposures: &[ResourceNetworkExposure],
    ) -> Result<(), CatalogError> {
        let groups = view.table::<SecurityGroup>()?;
        let mut named: BTreeMap<&String, BTreeSet<String>> =
            groups.iter().map(|it| (&it.id, BTreeSet::new())).collect();
        for exposure in exposures {
            let binding = binding_groups(exposure, &groups);
            let sources = binding.iter().filter_map(|id| groups.get(id));
            let mut sources = sources.flat_map(|it| &it.record.sources);
            if (binding.is_empty() && !hosts.closes_by_default())
                || sources.any(|it| it.network().prefix_len() == 0)
            {
                self.open_to_all.push(exposure.resource.clone());
            }
            for id in exposure.groups.iter().chain(binding) {
                named
                    .entry(id)
                    .or_default()
                    .insert(exposure.resource.clone());
            }
        }
        let status = |(id, resources): (&String, _)| SecurityGroupStatusRow {
            sources: groups.get(id).map(|it| it.record.sources.clone()),
            id: id.clone(),
            resources,
        };
        self.security_groups = named.into_iter().map(status).collect();
        Ok(())
    }

    /// Warns of the endpoints that would not outlive their host, or that no host serves.
    fn advise_on_protection(
        &self,
        hosts: &PublishedNetworkSnapshot,
        exposures: &[ResourceNetworkExposure],
    ) -> Vec<NetworkWarning> {
        let with = |is: &dyn Fn(Option<IpAddr>) -> bool| {
            let has = |it: &&ResourceNetworkExposure| it.endpoints.iter().any(|it| is(it.at.host));
            Vec::from_iter(exposures.iter().filter(has).map(|it| &it.resource))
        };
        let is_own = |host: IpAddr| {
            let mut own = hosts.gateways().flat_map(|it| &it.own_addresses);
            host.is_loopback() || own.any(|range| range.network().contains(&host))
        };
        let has_gateways = hosts.gateways().next().is_some();
        let mut all = Vec::from_iter(NetworkWarning::listing(
            "No host has the addresses of",
            with(&|host| has_gateways && host.is_some_and(|it| !hosts.floats(it) && !is_own(it))),
            "Put them back into `floating_addresses`, or give them others with `quorate endpoints move`.",
        ));
        if !hosts.are_several() {
            return all;
        }
        let floating = BTreeSet::from_iter(hosts.floating_nodes().map(|(node, _)| node));
        let has_names = has_gateways
            && hosts
                .gateways()
                .all(|it| it.naming != EndpointHostKind::Address);
        if !floating.is_empty() && hosts.pool().is_empty() {
            let lacking = hosts.nodes.keys().filter(|node| !floating.contains(node));
            let remedy = "Give every host the same `floating_addresses`, and restart them one after another.";
            let before =
                "New endpoints get no floating address, because these nodes lack the setting";
            all.push(NetworkWarning::listing(before, lacking, remedy).unwrap_or_else(|| NetworkWarning {
                found: String::from("New endpoints get no floating address, because the nodes have none in common."),
                remedy,
            }));
        } else if !floating.is_empty() && self.api.is_none() {
            all.push(NetworkWarning {
                found: String::from("New endpoints get no floating address, because no host has found one that it can hold."),
                remedy: "`floating_addresses` must be unused addresses of a network that the hosts are on.",
            });
        } else if !floating.is_empty() && !has_names {
            all.extend(NetworkWarning::listing(
                "These resources have endpoints at a host's own address, which is lost with that host",
                with(&|host| !host.is_some_and(|it| hosts.floats(it))),
                "`quorate endpoints move` gives them floating addresses. Their clients must then use those.",
            ));
        } else if !has_names {
            all.push(NetworkWarning::unprotected());
        }
        all
    }

    fn advise_on_addresses(&self, pool: &BTreeSet<IpAddr>) -> Vec<NetworkWarning> {
        let with = |is: &dyn Fn(&AddressStatus) -> bool| {
            let named = |it: &AddressStatus| {
                let users = Vec::from_iter(it.users.keys().cloned()).join(" and ");
                let rival = it.rival.iter().map(|rival| format!(", taken by {rival}"));
                format!("{} ({users}{})", it.address, String::from_iter(rival))
            };
            Vec::from_iter(self.addresses.iter().filter(|it| is(it)).map(named))
        };
        let advice = [
            NetworkWarning::listing(
                "Some hosts no longer list these, which are gone once none does",
                with(&|it| !pool.is_empty() && !pool.contains(&it.address)),
                "`quorate endpoints move` gives them others.",
            ),
            NetworkWarning::listing(
                "Another machine answers at",
                with(&|it| it.rival.is_some()),
                "Take the address from that machine, or give the endpoint another with `quorate endpoints move`.",
            ),
            NetworkWarning::listing(
                "No host answers at",
                with(&|it| it.holder.is_none() && it.rival.is_none()),
                "Start the hosts that are down. A host that cannot hold an address says why in its own warning.",
            ),
            NetworkWarning::listing(
                "The pool of floating addresses ran out. Endpoints share these, which do not follow their primaries",
                with(&|it| it.is_shared),
                "Add to `floating_addresses` on every host, then run `quorate endpoints move`.",
            ),
        ];
        advice.into_iter().flatten().collect()
    }

    fn advise_on_releases(&self, hosts: &PublishedNetworkSnapshot) -> Option<NetworkWarning> {
        let is_needed =
            hosts.closes_by_default() || self.security_groups.iter().any(|it| it.sources.is_some());
        let older = hosts
            .nodes
            .iter()
            .filter(|(_, (_, own))| is_needed && own.is_none());
        NetworkWarning::listing(
            "Security groups do not bind on the hosts of these nodes, whose release lacks them",
            older.map(|(node, _)| node),
            "Finish the upgrade.",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{SERVICES, TestRegion, node};

    fn read(region: &TestRegion) -> NetworkStatus {
        let report = AddressReport {
            held: (129..135)
                .map(|last| IpAddr::from([10, 0, 0, last]))
                .collect(),
            ..AddressReport::default()
        };
        let report = serde_json::to_vec(&report).unwrap();
        let session = NodeSessionStatus {
            node: node('a'),
            alive: true,
            ended_ms: None,
            silent_ms: Some(0),
            observed: [(AddressReport::KEY.to_owned(), report.into())].into(),
        };
        let sessions = NodeSessions {
            leader: node('a'),
            term: 1,
            sessions: vec![session],
        };
        NetworkStatus::read(region.view(), &sessions, SERVICES).unwrap()
    }

    fn only_warning(region: &TestRegion) -> String {
        let [advice] = read(region).warnings.try_into().unwrap();
        advice.found
    }

    #[tokio::test]
    async fn each_gap_in_the_protection_of_endpoints_is_named() {
        assert_eq!(
            read(&TestRegion::with_pool("").await).warnings,
            [NetworkWarning::unprotected()]
        );
        let region = TestRegion::with_pool("10.0.0.128/29").await;
        assert_eq!(
            only_warning(&region),
            "No host answers at: 10.0.0.129 (api)."
        );
        let held = FloatingAddress::default().passed_to(Some(node('a')), false);
        region.put("10.0.0.129", &held).await;
        assert_eq!(read(&region).warnings, []);
        region.resource("old", "5432", |_| {}).await;
        assert!(only_warning(&region).ends_with("lost with that host: old."));
        region.resource("old", "10.0.0.129:5432", |_| {}).await;
        assert!(only_warning(&region).contains("ran out"));
        region.resource("old", "10.0.0.130:5432", |_| {}).await;
        region.put("10.0.0.130", &held).await;
        region.settings('c', "", false).await;
        assert!(only_warning(&region).ends_with("lack the setting: us-east-1c-1."));
    }

    #[tokio::test]
    async fn resources_without_a_defined_group_or_with_the_whole_world_are_open() {
        let region = TestRegion::with_pool("").await;
        for (name, port) in [("closed", "1"), ("undefined", "2"), ("world", "3")] {
            region
                .resource(name, port, |it| it.groups = vec![format!("sg-{name}")])
                .await;
        }
        region.allow("sg-closed", "10.1.0.0/16").await;
        region.allow("sg-world", "0.0.0.0/0").await;
        assert_eq!(read(&region).open_to_all, ["undefined", "world"]);
        region.settings('a', "", true).await;
        assert_eq!(read(&region).open_to_all, ["world"]);
    }
}
