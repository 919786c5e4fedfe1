//! Chooses floating addresses and ports for endpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use quorate_control::{CatalogError, Endpoint, EndpointAddress, View};

use crate::address_holders::FloatingAddress;
use crate::floating_address_controller::api_address;
use crate::registered_settings::PublishedNetworkSnapshot;

/// A snapshot of a region's pool of floating addresses, and of their use.
#[derive(Debug, Clone, Default)]
pub struct AddressAllocator {
    pool: BTreeSet<IpAddr>,
    api: Option<IpAddr>,
    /// The ports in use at each floating address, and under `None` at the gateways' shared ones.
    ports: BTreeMap<Option<IpAddr>, BTreeSet<u16>>,
    vacated: BTreeSet<EndpointAddress>,
    /// The addresses in use at which another machine answers too.
    contested: BTreeSet<IpAddr>,
}

impl AddressAllocator {
    /// Takes a snapshot. The pool counts as empty until the API has an address, which shows that a host can hold one.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn read(view: &View) -> Result<AddressAllocator, CatalogError> {
        let api = api_address(view)?;
        let mut allocator = AddressAllocator {
            api,
            ..AddressAllocator::default()
        };
        if api.is_some() {
            allocator.pool = PublishedNetworkSnapshot::read(view)?.pool();
        }
        for contested in view
            .table::<FloatingAddress>()?
            .iter()
            .filter(|it| it.record.has_rival)
        {
            allocator.contested.extend(contested.id.parse::<IpAddr>());
        }
        for endpoint in view.table::<Endpoint>()?.iter() {
            allocator.take(endpoint.record.at);
        }
        Ok(allocator)
    }

    /// Whether new endpoints get floating addresses.
    #[must_use]
    pub fn has_pool(&self) -> bool {
        !self.pool.is_empty()
    }

    /// Whether new endpoints may get this address.
    #[must_use]
    pub fn offers(&self, address: IpAddr) -> bool {
        self.pool.contains(&address)
    }

    /// Marks an address and port as used.
    pub fn take(&mut self, at: EndpointAddress) {
        self.ports.entry(at.host).or_default().insert(at.port);
    }

    /// Leaves out an address at which another machine answers.
    pub fn exclude(&mut self, address: IpAddr) {
        self.pool.remove(&address);
    }

    pub(crate) fn close_pool(&mut self) {
        self.pool.clear();
    }

    /// Records that an endpoint has moved away. Its port stays taken: clients that still use it must not reach another database.
    pub(crate) fn vacate(&mut self, at: EndpointAddress) {
        self.vacated.insert(at);
    }

    /// The number of endpoints at an address. The API counts as one.
    #[must_use]
    pub fn users(&self, address: IpAddr) -> usize {
        let host = Some(address);
        let ports = self.ports.get(&host).into_iter().flatten();
        let staying =
            ports.filter(|&&port| !self.vacated.contains(&EndpointAddress { host, port }));
        staying.count() + usize::from(self.api == host)
    }

    /// Whether no endpoint has this address and port.
    #[must_use]
    pub fn is_free(&self, at: EndpointAddress) -> bool {
        let used = self.ports.get(&at.host);
        at.port != 0 && used.is_none_or(|ports| !ports.contains(&at.port))
    }

    /// The addresses that nothing uses. They begin after the highest one in use, so that a deleted database's is not reused first.
    #[must_use]
    pub fn spare(&self) -> Vec<IpAddr> {
        let mut all = Vec::from_iter(self.pool.iter().copied());
        let is_used = |it: &IpAddr| self.api == Some(*it) || self.ports.contains_key(&Some(*it));
        let after_last = all.iter().rposition(is_used);
        all.rotate_left(after_last.map_or(0, |at| at + 1));
        all.retain(|it| !is_used(it));
        all
    }

    /// The free places at addresses that are in use, the best first: with the port that was asked for, then with one of `range`.
    pub fn shared(
        &self,
        port: u16,
        range: RangeInclusive<u16>,
    ) -> impl Iterator<Item = EndpointAddress> {
        let mut used = Vec::from_iter(self.pool.iter().copied().filter(|it| self.users(*it) > 0));
        used.retain(|it| !self.contested.contains(it));
        used.sort_by_key(|it| self.users(*it));
        let with_port = move |port| {
            let hosts = used.clone().into_iter().map(Some);
            hosts.map(move |host| EndpointAddress { host, port })
        };
        let all = [port].into_iter().chain(range).flat_map(with_port);
        all.filter(|at| self.is_free(*at))
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::{TestRegion, at};

    use super::*;

    #[tokio::test]
    async fn endpoints_get_addresses_of_their_own_and_then_share_them() {
        let region = TestRegion::with_pool("10.0.0.128/29").await;
        region.endpoint("one", "10.0.0.131:5432").await;
        let mut allocator = AddressAllocator::read(region.view()).unwrap();
        let last =
            |all: Vec<IpAddr>| Vec::from_iter(all.iter().map(|it| it.to_string().split_off(7)));
        assert_eq!(last(allocator.spare()), ["132", "133", "134", "130"]);
        allocator.exclude("10.0.0.133".parse().unwrap());
        assert_eq!(last(allocator.spare()), ["132", "134", "130"]);

        let best =
            |allocator: &AddressAllocator, port| allocator.shared(port, 15_432..=15_433).next();
        assert_eq!(best(&allocator, 5432), Some(at("10.0.0.129:5432")));
        allocator.take(at("10.0.0.129:5432"));
        assert_eq!(best(&allocator, 6379), Some(at("10.0.0.131:6379")));
        assert_eq!(best(&allocator, 5432), Some(at("10.0.0.131:15432")));
    }

    #[tokio::test]
    async fn the_pool_has_only_what_every_node_lists_and_no_hosts_own_address() {
        let region = TestRegion::with_pool("10.0.0.0/29").await;
        let pool = || {
            PublishedNetworkSnapshot::read(region.view())
                .unwrap()
                .pool()
                .len()
        };
        assert_eq!(pool(), 3);
        region.settings('b', "10.0.0.5", false).await;
        assert_eq!(pool(), 1);
        region.settings('c', "", false).await;
        assert!(!AddressAllocator::read(region.view()).unwrap().has_pool());
    }
}
