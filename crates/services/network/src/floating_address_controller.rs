//! The controller that gives each floating address a holder.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{
    CatalogError, Controller, Endpoint, NodeRoster, PlannedCatalogChange, Txn, View, key_of,
};

use crate::address_holders::{
    AddressReport, ApiAddress, FloatingAddress, FloatingAddressNodePreferences, HolderCandidates,
    decide_holder,
};
use crate::registered_settings::{PublishedNetworkSettings, PublishedNetworkSnapshot};
use crate::services_with_endpoints::ServicesWithEndpoints;

/// Keeps a record for each floating address that is in use, and has it follow its server.
pub struct FloatingAddressController {
    services: ServicesWithEndpoints,
    has_addresses: bool,
}

impl FloatingAddressController {
    /// A controller for the endpoints of these services.
    #[must_use]
    pub fn new(services: ServicesWithEndpoints) -> FloatingAddressController {
        FloatingAddressController {
            services,
            has_addresses: false,
        }
    }

    fn demands(
        &self,
        view: &View,
        hosts: &PublishedNetworkSnapshot,
    ) -> Result<BTreeMap<IpAddr, FloatingAddressNodePreferences>, CatalogError> {
        let mut demands: BTreeMap<IpAddr, FloatingAddressNodePreferences> = BTreeMap::new();
        if hosts.floating_nodes().next().is_none() {
            return Ok(demands);
        }
        for endpoint in view.table::<Endpoint>()?.iter().map(|it| &it.record) {
            let Some(address) = endpoint.at.host.filter(|it| hosts.floats(*it)) else {
                continue;
            };
            let servers = endpoint.targets.iter().chain(&endpoint.draining);
            let servers = servers.map(|at| (*at, hosts.node_at(at.ip()).cloned()));
            demands.entry(address).or_default().servers.extend(servers);
        }
        let exposures = self.services.exposures(view)?;
        let mut users: BTreeMap<IpAddr, Vec<_>> = BTreeMap::new();
        for exposure in &exposures {
            let count = if exposure.has_one_host { 1 } else { usize::MAX };
            for endpoint in exposure.endpoints.iter().take(count) {
                if let Some(address) = endpoint.at.host {
                    users.entry(address).or_default().push(endpoint);
                }
            }
        }
        let api = api_address(view)?.filter(|it| hosts.floats(*it));
        for (address, demand) in &mut demands {
            // A shared address follows nobody: one endpoint's failover would cut the connections of the others.
            if let Some([endpoint]) = users.get(address).map(Vec::as_slice)
                && api != Some(*address)
            {
                demand.nodes.clone_from(&endpoint.nodes);
                demand.is_irreplaceable = endpoint.is_irreplaceable;
            }
        }
        demands.extend(api.map(|address| (address, FloatingAddressNodePreferences::default())));
        Ok(demands)
    }
}

pub(crate) fn api_address(view: &View) -> Result<Option<IpAddr>, CatalogError> {
    Ok(view
        .read::<ApiAddress>(ApiAddress::ID)?
        .map(|it| it.record.0))
}

impl Controller for FloatingAddressController {
    fn plans(
        &mut self,
        view: &View,
        roster: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let hosts = PublishedNetworkSnapshot::read(view)?;
        let demands = self.demands(view, &hosts)?;
        let records = view.table::<FloatingAddress>()?;
        let mut plans = obsolete_records(view, &hosts)?;
        self.has_addresses = !demands.is_empty();
        for stored in records.iter() {
            if !stored.id.parse().is_ok_and(|it| demands.contains_key(&it)) {
                plans.push(PlannedCatalogChange {
                    txn: Txn::new().remove(stored),
                    what: format!("address {} is free", stored.id),
                });
            }
        }
        let nodes = LiveAddressReports::of(&roster);
        for (address, demand) in &demands {
            let id = address.to_string();
            let stored = records.get(&id);
            let present = stored.map(|it| it.record.clone()).unwrap_or_default();
            let candidates = nodes.candidates(*address);
            let mut next = decide_holder(&present, demand, &candidates, UnixMillis::now());
            next.has_rival = nodes
                .reports
                .iter()
                .any(|it| it.1.rivals.contains_key(address));
            if next != present {
                plans.push(PlannedCatalogChange {
                    what: format!("address {id}: {}", describe(&next)),
                    txn: match stored {
                        Some(stored) => Txn::new().replace(stored, &next),
                        None => Txn::new().insert(&id, &next),
                    },
                });
            }
        }
        Ok(plans)
    }

    fn rest(&self) -> Duration {
        Duration::from_secs(if self.has_addresses { 1 } else { 60 })
    }

    fn inputs(&self) -> Vec<String> {
        let own = vec![key_of::<Endpoint>(""), key_of::<ApiAddress>("")];
        [own, PublishedNetworkSnapshot::keys(), self.services.keys()].concat()
    }
}

fn describe(record: &FloatingAddress) -> String {
    match (&record.holder, &record.successor) {
        (Some(holder), Some((next, _))) => format!("{holder} hands it to {next}"),
        (Some(holder), None) if record.is_pinned => format!("pinned to {holder}"),
        (Some(holder), None) => format!("held by {holder}"),
        (None, _) => String::from("no node can hold it"),
    }
}

/// Removes the records of gateways that are gone, and an API address that no node lists any more.
fn obsolete_records(
    view: &View,
    hosts: &PublishedNetworkSnapshot,
) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
    let now = UnixMillis::now();
    let mut plans = Vec::new();
    for stored in view.table::<PublishedNetworkSettings>()?.iter() {
        let gateway = stored.record.gateway.as_ref();
        if gateway
            .is_some_and(|it| now.millis_since(it.written_at) > PublishedNetworkSettings::KEPT_MS)
        {
            plans.push(PlannedCatalogChange {
                txn: Txn::new().remove(stored),
                what: format!("{} no longer counts as a host of the region", stored.id),
            });
        }
    }
    let api = view.read::<ApiAddress>(ApiAddress::ID)?;
    if let Some(api) = api.filter(|it| !hosts.floats(it.record.0)) {
        plans.push(PlannedCatalogChange {
            txn: Txn::new().remove(&api),
            what: format!("the API leaves {}, which no longer floats", api.record.0),
        });
    }
    Ok(plans)
}

/// The nodes' sessions, read once for all addresses.
struct LiveAddressReports {
    /// The reports of the living nodes, beginning with the one that holds the fewest addresses.
    reports: Vec<(NodeId, AddressReport)>,
    common: HolderCandidates,
}

impl LiveAddressReports {
    fn of(roster: &NodeRoster) -> LiveAddressReports {
        let alive: BTreeSet<NodeId> = roster.alive();
        let report = |node: &NodeId| Some((node.clone(), roster.report(node, AddressReport::KEY)?));
        let mut reports: Vec<(NodeId, AddressReport)> = alive.iter().filter_map(report).collect();
        let heard = roster.heard();
        reports.sort_by_key(|(node, report)| (!heard.contains(node), report.held.len()));
        let awaited = alive.iter().filter(|node| roster.is_awaited(node));
        LiveAddressReports {
            reports,
            common: HolderCandidates {
                awaited: awaited.cloned().collect(),
                alive,
                leaving: roster.leaving().clone(),
                ready: Vec::new(),
            },
        }
    }

    fn candidates(&self, address: IpAddr) -> HolderCandidates {
        let ready = self
            .reports
            .iter()
            .filter(|it| it.1.ready.contains(&address));
        HolderCandidates {
            ready: ready.map(|(node, _)| node.clone()).collect(),
            ..self.common.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{SERVICES, TestRegion, nodes};

    #[tokio::test]
    async fn an_address_follows_a_primary_only_while_nothing_else_uses_it() {
        let region = TestRegion::with_pool("10.0.0.128/29").await;
        for (name, at) in [
            ("a", "10.0.0.129:1"),
            ("b", "10.0.0.130:1"),
            ("c", "10.0.0.131:1"),
            ("d", "10.0.0.131:2"),
            ("e", "5432"),
        ] {
            region.resource(name, at, |_| {}).await;
        }
        let hosts = PublishedNetworkSnapshot::read(region.view()).unwrap();
        let demands = FloatingAddressController::new(SERVICES).demands(region.view(), &hosts);
        let followed = Vec::from_iter(demands.unwrap().into_values().map(|it| it.nodes));
        assert_eq!(followed, ["", "a", ""].map(nodes));
    }
}
