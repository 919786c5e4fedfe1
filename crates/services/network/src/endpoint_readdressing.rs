//! Gives existing endpoints the addresses that new ones would get.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use serde::Serialize;

use quorate_control::{
    CatalogError, CatalogRewriteDraft, Endpoint, EndpointAddress, EndpointAddressRemapping,
    EndpointAddressTable, EndpointWithServingNodes, ResourceNetworkExposure, Txn, View,
};

use crate::address_range::AddressRange;
use crate::endpoint_address_allocation::AddressAllocator;
use crate::registered_settings::PublishedNetworkSnapshot;
use crate::services_with_endpoints::ServicesWithEndpoints;

/// One endpoint's change of address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct EndpointAddressChange {
    /// The endpoint's resource.
    pub resource: String,
    /// The address until now.
    pub from: EndpointAddress,
    /// The new address.
    pub to: EndpointAddress,
}

/// The reason why a resource's endpoints cannot move.
#[derive(Debug, thiserror::Error)]
pub enum EndpointMoveError {
    /// A change of port is pending.
    #[error("{0} has a pending change of its port: apply that first")]
    ChangingPort(String),
    /// All ports of the range are in use.
    #[error("no address has a free port for {0}: widen `endpoint_ports`")]
    NoPort(String),
    /// The catalog cannot be read.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
}

/// Plans the moves of one resource after another.
pub struct EndpointReaddressingPlanner {
    allocator: AddressAllocator,
    /// The ranges of further addresses that gateways serve without floating.
    own: Vec<AddressRange>,
    /// The addresses at which another machine answers.
    occupied: BTreeSet<IpAddr>,
    range: RangeInclusive<u16>,
}

impl EndpointReaddressingPlanner {
    /// A planner that avoids the `occupied` addresses, and takes a port of `range` where the one asked for is in use.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn read(
        view: &View,
        occupied: BTreeSet<IpAddr>,
        range: RangeInclusive<u16>,
    ) -> Result<EndpointReaddressingPlanner, CatalogError> {
        let mut allocator = AddressAllocator::read(view)?;
        occupied.iter().for_each(|it| allocator.exclude(*it));
        let hosts = PublishedNetworkSnapshot::read(view)?;
        Ok(EndpointReaddressingPlanner {
            allocator,
            own: hosts
                .gateways()
                .flat_map(|it| it.own_addresses.clone())
                .collect(),
            occupied,
            range,
        })
    }

    /// The addresses that nothing uses, and that have to be probed before an endpoint gets one.
    #[must_use]
    pub fn spare(&self) -> Vec<IpAddr> {
        self.allocator.spare()
    }

    /// The moves of those endpoints of a resource that can have a better address.
    ///
    /// # Errors
    /// The resource is changing its port, or no port is free.
    pub fn plan(
        &mut self,
        exposure: &ResourceNetworkExposure,
    ) -> Result<Vec<EndpointAddressChange>, EndpointMoveError> {
        if exposure.is_changing_port {
            return Err(EndpointMoveError::ChangingPort(exposure.resource.clone()));
        }
        self.plan_present_ports(exposure)
    }

    fn plan_present_ports(
        &mut self,
        exposure: &ResourceNetworkExposure,
    ) -> Result<Vec<EndpointAddressChange>, EndpointMoveError> {
        let together = if exposure.has_one_host { usize::MAX } else { 1 };
        let mut moves = Vec::new();
        for endpoints in exposure.endpoints.chunks(together) {
            if !self.gains(endpoints) {
                continue;
            }
            let mut host = None;
            for endpoint in endpoints {
                let to = self.choose(endpoint.port_asked, host);
                let to = to.ok_or_else(|| EndpointMoveError::NoPort(exposure.resource.clone()))?;
                self.allocator.take(to);
                host = Some(to.host);
                moves.push(EndpointAddressChange {
                    resource: exposure.resource.clone(),
                    from: endpoint.at,
                    to,
                });
            }
        }
        for left in &moves {
            self.allocator.vacate(left.from);
        }
        Ok(moves)
    }

    /// Whether these endpoints, which have one IP address, can have a better one.
    fn gains(&self, endpoints: &[EndpointWithServingNodes]) -> bool {
        let allocator = &self.allocator;
        let is_served = |host: IpAddr| {
            let mut own = self.own.iter().map(|range| range.network());
            host.is_loopback() || own.any(|it| it.contains(&host))
        };
        match endpoints[0].at.host {
            Some(host) if self.occupied.contains(&host) => true,
            Some(host) if allocator.offers(host) => {
                allocator.users(host) > endpoints.len() && !allocator.spare().is_empty()
            }
            host => allocator.has_pool() || !host.is_none_or(is_served),
        }
    }

    /// A free address and port; at `host` if that is decided.
    fn choose(&self, port: u16, host: Option<Option<IpAddr>>) -> Option<EndpointAddress> {
        let allocator = &self.allocator;
        let host = match (host, allocator.spare().first()) {
            (Some(host), _) => host,
            (None, Some(spare)) => Some(*spare),
            (None, None) if allocator.has_pool() => {
                return allocator.shared(port, self.range.clone()).next();
            }
            (None, None) => None,
        };
        let ports = [port].into_iter().chain(self.range.clone());
        ports
            .map(|port| EndpointAddress { host, port })
            .find(|at| allocator.is_free(*at))
    }
}

impl EndpointAddressChange {
    /// The transaction that makes these moves. None if another endpoint has taken one of the addresses meanwhile.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn transaction(
        moves: &[EndpointAddressChange],
        view: &View,
        services: ServicesWithEndpoints,
    ) -> Result<Option<Txn>, CatalogError> {
        let changes: EndpointAddressRemapping = moves.iter().map(|it| (it.from, it.to)).collect();
        let ports = EndpointAddressTable::seen(view)?;
        let txn = services.readdress(view, &changes)?;
        let endpoints = view.table::<Endpoint>()?;
        Ok(endpoints
            .iter()
            .try_fold(txn, |txn, stored| match changes.get(&stored.record.at) {
                Some(to) => ports.claim(txn, *to, &stored.id),
                None => Some(txn),
            }))
    }
}

/// Moves the endpoints of a restored catalog to the gateways' shared address, unless their address is in `kept`. Otherwise the
/// restored region would send its users to the original's databases.
///
/// # Errors
/// The draft cannot be read, or `range` has too few ports.
pub fn return_foreign_endpoints(
    catalog: &mut CatalogRewriteDraft,
    services: ServicesWithEndpoints,
    kept: Vec<AddressRange>,
    range: RangeInclusive<u16>,
) -> Result<Vec<EndpointAddressChange>, EndpointMoveError> {
    let view = catalog.to_view();
    let mut planner = EndpointReaddressingPlanner::read(&view, BTreeSet::new(), range)?;
    planner.allocator.close_pool();
    planner.own = kept;
    let mut moves = Vec::new();
    for exposure in services.exposures(&view)? {
        moves.extend(planner.plan_present_ports(&exposure)?);
    }
    let changes = moves.iter().map(|it| (it.from, it.to)).collect();
    catalog.apply(services.readdress(&view, &changes)?);
    Ok(moves)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{SERVICES, TestRegion, at, ranges};

    const RANGE: RangeInclusive<u16> = 15_432..=15_440;

    async fn move_all(region: &TestRegion, occupied: &[&str]) -> Vec<String> {
        let occupied = occupied.iter().map(|it| it.parse().unwrap()).collect();
        let mut planner =
            EndpointReaddressingPlanner::read(region.view(), occupied, RANGE).unwrap();
        for exposure in SERVICES.exposures(region.view()).unwrap() {
            let moves = planner.plan(&exposure).unwrap();
            let txn = EndpointAddressChange::transaction(&moves, region.view(), SERVICES).unwrap();
            region.catalog.commit(txn.unwrap()).await.unwrap();
        }
        addresses(region.view())
    }

    fn addresses(view: &View) -> Vec<String> {
        let endpoints = view.list::<Endpoint>().unwrap().into_iter();
        let listed = Vec::from_iter(endpoints.map(|it| it.record.at));
        let exposed = SERVICES.exposures(view).unwrap().into_iter();
        assert_eq!(listed, Vec::from_iter(exposed.map(|it| it.endpoints[0].at)));
        listed.iter().map(ToString::to_string).collect()
    }

    #[tokio::test]
    async fn endpoints_move_into_the_pool_off_an_occupied_address_and_back() {
        let region = TestRegion::with_pool("10.0.0.128/29").await;
        region.resource("one", "5432", |_| {}).await;
        region.resource("two", "15432", |_| {}).await;
        let moved = ["10.0.0.130:5432", "10.0.0.131:5432"];
        assert_eq!(move_all(&region, &[]).await, moved);
        assert_eq!(move_all(&region, &[]).await, moved);
        let moved = move_all(&region, &["10.0.0.130", "10.0.0.132"]).await;
        assert_eq!(moved, ["10.0.0.133:5432", "10.0.0.131:5432"]);
        region.settings('a', "", false).await;
        assert_eq!(move_all(&region, &[]).await, ["5432", "15432"]);
    }

    #[tokio::test]
    async fn of_two_that_share_an_address_one_moves_once_there_is_a_spare_one() {
        let region = TestRegion::with_pool("10.0.0.128/29").await;
        region.resource("one", "10.0.0.130:15432", |_| {}).await;
        region.resource("two", "10.0.0.130:5432", |_| {}).await;
        assert_eq!(
            move_all(&region, &[]).await,
            ["10.0.0.131:5432", "10.0.0.130:5432"]
        );
    }

    #[tokio::test]
    async fn a_restored_region_keeps_only_the_addresses_that_it_is_given() {
        let region = TestRegion::with_pool("10.0.0.128/29").await;
        for (name, address) in [
            ("a", "10.0.0.130:5432"),
            ("b", "10.0.0.131:5432"),
            ("c", "127.77.0.1:5432"),
        ] {
            region.resource(name, address, |_| {}).await;
        }
        let mut draft = CatalogRewriteDraft::of(region.view());
        let moves = return_foreign_endpoints(&mut draft, SERVICES, ranges("10.0.0.131"), RANGE);
        assert_eq!(moves.unwrap()[0].from, at("10.0.0.130:5432"));
        assert_eq!(
            addresses(&draft.to_view()),
            ["5432", "10.0.0.131:5432", "127.77.0.1:5432"]
        );
    }
}
