//! The cross-region polling task's work for global clusters: gossip, and the report on this region's cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{CatalogError, EndpointAddress, NodeRecord};

use super::CrossRegionPoller;
use crate::global::{GlobalCluster, GlobalRecordSynchronizer, member_of};

const RECORDS_AT_ONCE: usize = 32;
/// How long a region may be listed as a global cluster's member without having a cluster record. After that, the cluster has left,
/// or its creation has failed.
const JOIN_MS_MAX: u64 = 30_000;

/// The versions of global clusters' records that another region has acknowledged, by id.
pub(super) type AcknowledgedGlobalRecords = BTreeMap<String, GlobalCluster>;

/// The addresses at which other regions reach an endpoint. `shared` is this host's `endpoint_address`.
fn decide_gateways(
    at: EndpointAddress,
    shared: IpAddr,
    nodes: &BTreeSet<IpAddr>,
) -> Vec<SocketAddr> {
    let is_on_each_host = shared.is_unspecified() || nodes.contains(&shared);
    let mut addresses = if is_on_each_host {
        Vec::from_iter(nodes.iter().map(|ip| at.on(*ip)))
    } else {
        vec![at.on(shared)]
    };
    addresses.dedup();
    // Omit loopback addresses for other machines, where they would lead to a different database.
    addresses
        .retain(|address| !address.ip().is_loopback() || nodes.iter().all(IpAddr::is_loopback));
    addresses
}

impl CrossRegionPoller {
    pub(super) fn copies(&self) -> GlobalRecordSynchronizer {
        GlobalRecordSynchronizer {
            catalog: self.catalog.clone(),
            links: self.links.clone(),
            owner: self.owner.clone(),
        }
    }

    /// Exchanges global clusters' records with another region. A region with member clusters is called even if nothing changed, so
    /// that its outage is noticed.
    pub(super) async fn gossip(
        &self,
        region: &RegionName,
        confirmed: &mut AcknowledgedGlobalRecords,
    ) -> Result<(), CatalogError> {
        let all = self.catalog.view().list::<GlobalCluster>()?;
        let has_members = all.iter().any(|it| it.record.members.contains_key(region));
        let changed = all
            .into_iter()
            .filter(|it| confirmed.get(&it.id) != Some(&it.record));
        let news = AcknowledgedGlobalRecords::from_iter(
            changed.take(RECORDS_AT_ONCE).map(|it| (it.id, it.record)),
        );
        if has_members || !news.is_empty() {
            self.copies().exchange(region, &news).await?;
        }
        confirmed.extend(news);
        Ok(())
    }

    /// Marks an unreachable region's members of global clusters as disconnected. The region reports them again when it is back.
    pub(super) async fn lose_members(&self, region: &RegionName) -> Result<(), CatalogError> {
        let disconnect = |global: &mut GlobalCluster| {
            global
                .members
                .entry(region.clone())
                .and_modify(|it| it.is_connected = false);
            Ok::<_, CatalogError>(())
        };
        for stored in self.catalog.view().select(|it: &GlobalCluster| {
            it.home == self.owner.region && it.members.contains_key(region)
        })? {
            self.copies().change(&stored.id, disconnect).await?;
        }
        Ok(())
    }

    pub(super) async fn report_member(&self, id: &str) -> Result<(), CatalogError> {
        let view = self.catalog.view();
        let here = &self.owner.region;
        let nodes = view
            .list::<NodeRecord>()?
            .iter()
            .map(|it| it.record.address.ip())
            .collect();
        let report = |global: &mut GlobalCluster| {
            let is_home = global.home == *here;
            match (global.members.get_mut(here), member_of(view, id)?) {
                (Some(member), Some(cluster)) => {
                    member.gateways = decide_gateways(
                        cluster.record.endpoints.writer,
                        self.endpoint_address,
                        &nodes,
                    );
                    member.is_connected = cluster.record.is_connected_secondary();
                    member.name = cluster.id;
                    if is_home {
                        cluster
                            .record
                            .settings
                            .reported_version()
                            .clone_into(&mut global.engine_version);
                    }
                }
                (Some(member), None)
                    if UnixMillis::now().millis_since(member.joined_at) > JOIN_MS_MAX =>
                {
                    global.members.remove(here);
                    global.transition.take_if(|_| is_home);
                }
                _ => {}
            }
            Ok::<_, CatalogError>(())
        };
        self.copies().change(id, report).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_regions_get_only_addresses_that_lead_here() {
        let hosts = ["10.0.0.1", "10.0.0.2"];
        for (shared, nodes, expected) in [
            ("127.0.0.1", ["127.0.0.1"; 2], &["127.0.0.1"][..]),
            ("10.0.0.1", hosts, &hosts),
            ("0.0.0.0", hosts, &hosts),
            ("10.0.9.9", hosts, &["10.0.9.9"]),
            ("127.0.0.1", hosts, &[]),
        ] {
            let found = decide_gateways(
                5432.into(),
                shared.parse().unwrap(),
                &nodes.map(|ip| ip.parse().unwrap()).into(),
            );
            assert_eq!(
                Vec::from_iter(found.iter().map(|it| it.ip().to_string())),
                expected
            );
        }
    }
}
