//! Tests of the table of admitted sources.

use super::*;
use crate::fixture::{SERVICES, TestRegion, at, server};

const SENTINEL: &str = "10.0.0.1:26379";

fn admitted(restriction: Option<&SourceRestriction>) -> Vec<&'static str> {
    let local = "10.0.0.130".parse().unwrap();
    let peers = ["10.0.0.2", "10.1.0.9", "10.2.0.9", "fd00::9"].into_iter();
    let admits = |peer: &&str| restriction.is_none_or(|it| it.admits(peer.parse().unwrap(), local));
    peers.filter(admits).collect()
}

fn at_endpoint(region: &TestRegion, endpoint: &str) -> Vec<&'static str> {
    let admission = SourceRestrictionsByPort::read(region.view(), SERVICES).unwrap();
    admitted(admission.endpoints.get(&at(endpoint)))
}

fn at_server(region: &TestRegion, address: SocketAddr) -> Vec<&'static str> {
    let admission = SourceRestrictionsByPort::read(region.view(), SERVICES).unwrap();
    admitted(admission.servers_at(address.ip(), [address]).get(&address))
}

#[tokio::test]
async fn only_defined_groups_bind_and_the_regions_hosts_always_pass() {
    let region = TestRegion::with_pool("").await;
    region
        .resource("shop", "5432", |it| {
            it.groups = vec!["sg-1".into(), "sg-2".into()]
        })
        .await;
    assert_eq!(at_endpoint(&region, "5432").len(), 4);
    region.allow("sg-1", "").await;
    assert_eq!(at_endpoint(&region, "5432"), ["10.0.0.2"]);
    region.allow("sg-2", "10.1.0.0/16 fd00::/8").await;
    assert_eq!(
        at_endpoint(&region, "5432"),
        ["10.0.0.2", "10.1.0.9", "fd00::9"]
    );
    assert_eq!(
        at_server(&region, server('a')),
        at_endpoint(&region, "5432")
    );
    region.allow("sg-1", "0.0.0.0/0").await;
    assert_eq!(at_endpoint(&region, "5432").len(), 4);
}

#[tokio::test]
async fn one_hosts_setting_closes_resources_without_a_group() {
    let region = TestRegion::with_pool("").await;
    region.resource("shop", "5432", |_| {}).await;
    region.endpoint("stray", "5433").await;
    region.settings('b', "", true).await;
    assert_eq!(at_endpoint(&region, "5433"), ["10.0.0.2"]);
    assert_eq!(at_endpoint(&region, "5432"), ["10.0.0.2"]);
}

#[tokio::test]
async fn the_fallback_counts_only_without_a_defined_group_of_ones_own() {
    let region = TestRegion::with_pool("").await;
    region.allow("sg-db", "10.1.0.0/16").await;
    let groups = (vec!["sg-proxy".to_owned()], vec!["sg-db".to_owned()]);
    region
        .resource("proxy", "5432", |it| {
            (it.groups, it.fallback_groups) = groups
        })
        .await;
    assert_eq!(at_endpoint(&region, "5432"), ["10.0.0.2", "10.1.0.9"]);
    region.allow("sg-proxy", "10.2.0.0/16").await;
    assert_eq!(at_endpoint(&region, "5432"), ["10.0.0.2", "10.2.0.9"]);
}

#[tokio::test]
async fn a_shared_server_admits_the_clients_of_each_resource_and_an_unlisted_one_nobody() {
    let region = TestRegion::with_pool("").await;
    let sentinel: SocketAddr = SENTINEL.parse().unwrap();
    assert_eq!(at_server(&region, sentinel).len(), 4);
    region.allow("sg-1", "10.1.0.0/16").await;
    region.allow("sg-2", "10.2.0.0/16").await;
    for (group, port, count) in [("sg-1", "1", 2), ("sg-2", "2", 3), ("sg-3", "3", 4)] {
        assert_eq!(at_server(&region, sentinel).len(), count - 1);
        let of = (vec![group.to_owned()], vec![sentinel]);
        region
            .resource(group, port, |it| (it.groups, it.servers) = of)
            .await;
        assert_eq!(at_server(&region, sentinel).len(), count);
    }
}
