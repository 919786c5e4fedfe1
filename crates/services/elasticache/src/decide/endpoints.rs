//! Decides the targets of a cache's endpoints.
//!
//! Invariants
//! - The primary endpoint and the endpoints of members follow from the record alone: a node that is briefly silent loses no
//!   connection.
//! - Only the primary endpoint is fenced by the shard's epoch, so a failover does not disconnect clients of remaining replicas.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use quorate_base::{Epoch, RegionName};
use quorate_control::{
    CacheDiscoveryNodeList, Endpoint, EndpointAddress, RelayedProtocol, endpoint_name,
};

use crate::model::{
    Cache, CacheApiResourceKind, CacheRunIntent, MemberLifecycleState, MemberNumber, MemberReport,
    ReportedEngineState, Shard, ShardMember, ShardNumber,
};

/// The observed state of a cache node's server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedServerState {
    /// The cache node's host has stopped renewing its lease with the catalog's leader, and counts as down.
    Away,
    /// The cache node's host is up, but its server does not answer.
    Down,
    /// The cache server answers, as a primary or as a standalone node.
    Leads,
    /// The cache server answers, as a replica.
    Follows {
        /// Whether the replica's link to its primary is up.
        linked: bool,
    },
}

/// The observed states of a cache's members. A missing member's state is unknown, and earlier decisions about it stay.
pub type ObservedMemberStates = BTreeMap<(ShardNumber, MemberNumber), ObservedServerState>;

impl ObservedServerState {
    /// Derives a cache server's observed state from its agent's report.
    #[must_use]
    pub fn of(report: &MemberReport) -> ObservedServerState {
        match report.engine {
            ReportedEngineState::Down | ReportedEngineState::Starting => ObservedServerState::Down,
            ReportedEngineState::Leading => ObservedServerState::Leads,
            ReportedEngineState::Following => ObservedServerState::Follows {
                linked: report.link.is_some_and(|link| link.up && !link.copying),
            },
        }
    }
}

/// The id of a cache's main endpoint: the primary endpoint, the configuration endpoint, or that of a lone node.
#[must_use]
pub fn main_endpoint_id(cache: &str) -> String {
    format!("elasticache:{cache}")
}

/// The id of a cache's reader endpoint.
#[must_use]
pub fn reader_endpoint_id(cache: &str) -> String {
    format!("elasticache:{cache}:reader")
}

/// The id of a member's endpoint.
#[must_use]
pub fn member_endpoint_id(cache: &str, shard: ShardNumber, member: MemberNumber) -> String {
    format!("elasticache:{cache}/{:04}/{:03}", shard.0, member.0)
}

/// The id of the endpoint that routes to this cache node: its own endpoint, or the cache's main one for a standalone node.
#[must_use]
pub fn endpoint_id_of(
    id: &str,
    cache: &Cache,
    (shard, number): (ShardNumber, MemberNumber),
    member: &ShardMember,
) -> String {
    if member.endpoint == cache.endpoint {
        main_endpoint_id(id)
    } else {
        member_endpoint_id(id, shard, number)
    }
}

/// All endpoints that a cache is to have, by id. `present` are those that it has; `gateway` is the address on which
/// clients reach them.
#[must_use]
pub fn decide_endpoints(
    id: &str,
    cache: &Cache,
    sights: &ObservedMemberStates,
    present: &BTreeMap<String, Endpoint>,
    gateway: IpAddr,
) -> BTreeMap<String, Endpoint> {
    let mut wanted = BTreeMap::new();
    let main_id = main_endpoint_id(id);
    let main = main_endpoint(cache, sights, present.get(&main_id), gateway);
    // Every Memcached node's endpoint also serves auto discovery, since clients may ask any node for the list.
    let protocol = main.protocol;
    let cluster = main.cluster.clone();
    wanted.insert(main_id, main);
    if let Some(at) = cache.reader {
        let reader_id = reader_endpoint_id(id);
        let now = present.get(&reader_id);
        wanted.insert(
            reader_id,
            endpoint(at, readers(cache, sights, now), Epoch(1)),
        );
    }
    for (shard_number, shard) in &cache.topology.shards {
        for (number, member) in &shard.members {
            // A standalone cache node has no endpoint of its own: it uses the cache's main endpoint.
            if member.endpoint == cache.endpoint {
                continue;
            }
            let targets = serving(cache, member).into_iter().collect();
            let epoch = Epoch(1 + u64::from(member.incarnation));
            let id = member_endpoint_id(id, *shard_number, *number);
            let own = Endpoint {
                protocol,
                cluster: cluster.clone(),
                draining: Vec::new(),
                direct: cluster.is_none(),
                ..endpoint(member.endpoint, targets, epoch)
            };
            wanted.insert(id, own);
        }
    }
    // Clients must not bypass the gateway if the cache's servers are behind a proxy. The gateway could not identify those direct
    // connections, and so could not close them.
    let mut members = cache
        .topology
        .shards
        .values()
        .flat_map(|s| s.members.values());
    if cache.settings.is_serverless() || members.any(|member| member.parameters.front.is_some()) {
        for endpoint in wanted.values_mut() {
            endpoint.direct = false;
        }
    }
    wanted
}

/// Adds the nodes' DNS names to what a cache's endpoints tell clients about them.
pub(crate) fn name_nodes(
    endpoints: &mut BTreeMap<String, Endpoint>,
    region: &RegionName,
    gateway: IpAddr,
) {
    let names: BTreeMap<SocketAddr, String> = endpoints
        .iter()
        .filter_map(|(id, it)| Some((it.at.on(gateway), endpoint_name(region, id)?)))
        .collect();
    for cluster in endpoints.values_mut().filter_map(|it| it.cluster.as_mut()) {
        let name = |at: &SocketAddr| {
            names
                .get(at)
                .cloned()
                .unwrap_or_else(|| at.ip().to_string())
        };
        cluster.names = cluster.nodes.iter().map(name).collect();
    }
}

fn endpoint(at: EndpointAddress, targets: Vec<SocketAddr>, epoch: Epoch) -> Endpoint {
    Endpoint {
        at,
        targets,
        epoch,
        protocol: RelayedProtocol::Opaque,
        cluster: None,
        draining: Vec::new(),
        direct: true,
    }
}

fn main_endpoint(
    cache: &Cache,
    sights: &ObservedMemberStates,
    present: Option<&Endpoint>,
    gateway: IpAddr,
) -> Endpoint {
    let at = cache.endpoint;
    if cache.settings.is_serverless() {
        let epoch = cache
            .topology
            .shards
            .values()
            .next()
            .map_or(Epoch(1), |shard| shard.epoch);
        return Endpoint {
            // The proxies in front of the servers advertise the gateway's address to clients, so that all nodes report the same
            // one.
            cluster: Some(CacheDiscoveryNodeList {
                version: 1,
                nodes: vec![at.on(gateway)],
                names: Vec::new(),
            }),
            ..endpoint(at, writer(cache).into_iter().collect(), epoch)
        };
    }
    if cache.kind == CacheApiResourceKind::Memcached {
        return Endpoint {
            protocol: RelayedProtocol::Memcached,
            cluster: Some(configuration(cache, present, gateway)),
            // Connections must go through the gateway's relay, which answers Memcached's auto discovery requests.
            draining: Vec::new(),
            direct: false,
            ..endpoint(at, answering(cache, sights, present), Epoch(1))
        };
    }
    if cache.settings.cluster_mode {
        return endpoint(at, answering(cache, sights, present), Epoch(1));
    }
    let shard = cache.topology.shards.values().next();
    let primary = shard.and_then(Shard::primary_member);
    let target = primary.and_then(|member| serving(cache, member));
    let epoch = shard.map_or(Epoch(1), |shard| shard.epoch);
    endpoint(at, target.into_iter().collect(), epoch)
}

/// The address of the member that accepts writes, in a cache with one shard.
fn writer(cache: &Cache) -> Option<SocketAddr> {
    let shard = cache.topology.shards.values().next()?;
    serving(cache, shard.members.get(&shard.writer()?)?)
}

/// The address of a cache node's server, if both the cache and the node should be running.
fn serving(cache: &Cache, member: &ShardMember) -> Option<SocketAddr> {
    let wanted =
        cache.desired == CacheRunIntent::Running && member.state == MemberLifecycleState::Running;
    member.address.filter(|_| wanted)
}

/// Chooses an endpoint's targets: the eligible members, and previous targets whose state is unknown.
fn chosen(
    cache: &Cache,
    sights: &ObservedMemberStates,
    present: Option<&Endpoint>,
    primaries_too: bool,
    fits: impl Fn(ObservedServerState) -> bool,
) -> Vec<SocketAddr> {
    let was_target = |address| present.is_some_and(|e| e.targets.contains(&address));
    let mut targets = Vec::new();
    for (shard_number, shard) in &cache.topology.shards {
        for (number, member) in &shard.members {
            let counts = primaries_too || shard.primary != Some(*number);
            let Some(address) = serving(cache, member).filter(|_| counts) else {
                continue;
            };
            let sight = sights.get(&(*shard_number, *number));
            if sight.map_or_else(|| was_target(address), |sight| fits(*sight)) {
                targets.push(address);
            }
        }
    }
    targets
}

fn answering(
    cache: &Cache,
    sights: &ObservedMemberStates,
    present: Option<&Endpoint>,
) -> Vec<SocketAddr> {
    chosen(cache, sights, present, true, |sight| {
        matches!(
            sight,
            ObservedServerState::Leads | ObservedServerState::Follows { .. }
        )
    })
}

/// The reader endpoint's targets: the replicas whose link is up, or the primary if there are none.
fn readers(
    cache: &Cache,
    sights: &ObservedMemberStates,
    present: Option<&Endpoint>,
) -> Vec<SocketAddr> {
    let mut targets = chosen(cache, sights, present, false, |sight| {
        sight == ObservedServerState::Follows { linked: true }
    });
    if targets.is_empty() {
        targets.extend(writer(cache));
    }
    targets
}

/// A Memcached cluster's auto discovery list: all nodes that have served and are not being removed, whether they answer or not,
/// so that the loss of a node moves no keys.
fn configuration(
    cache: &Cache,
    present: Option<&Endpoint>,
    gateway: IpAddr,
) -> CacheDiscoveryNodeList {
    let members = cache
        .topology
        .shards
        .values()
        .flat_map(|shard| shard.members.values());
    let nodes: Vec<SocketAddr> = members
        .filter(|member| member.address.is_some() && member.state != MemberLifecycleState::Leaving)
        .map(|member| member.endpoint.on(gateway))
        .collect();
    let reported = present.and_then(|endpoint| endpoint.cluster.as_ref());
    let version = reported.map_or(0, |reported| reported.version);
    let same = reported.is_some_and(|reported| reported.nodes == nodes);
    CacheDiscoveryNodeList {
        version: if same { version } else { version + 1 }.max(cache.configuration_version),
        nodes,
        names: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture::{at, cache, memcached};

    const GATEWAY: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
    const SHARD: ShardNumber = ShardNumber(1);

    fn sights(of: &[(u16, ObservedServerState)]) -> ObservedMemberStates {
        let entry =
            |(number, sight): &(u16, ObservedServerState)| ((SHARD, MemberNumber(*number)), *sight);
        of.iter().map(entry).collect()
    }

    fn linked(linked: bool) -> ObservedServerState {
        ObservedServerState::Follows { linked }
    }

    fn decide(cache: &Cache, sights: &ObservedMemberStates) -> BTreeMap<String, Endpoint> {
        decide_endpoints("c", cache, sights, &BTreeMap::new(), GATEWAY)
    }

    #[test]
    fn the_reader_endpoint_has_the_replicas_whose_link_is_up_else_the_primary() {
        let cache = cache(3);
        let table = [
            (vec![(2, linked(true)), (3, linked(true))], vec![2, 3]),
            (vec![(2, linked(false)), (3, linked(true))], vec![3]),
            (
                vec![
                    (2, ObservedServerState::Away),
                    (3, ObservedServerState::Down),
                ],
                vec![1],
            ),
            (
                vec![(2, ObservedServerState::Leads), (3, linked(false))],
                vec![1],
            ),
            (vec![], vec![1]),
        ];
        for (seen, wanted) in table {
            let got = &decide(&cache, &sights(&seen))["elasticache:c:reader"];
            let wanted: Vec<SocketAddr> = wanted.into_iter().map(at).collect();
            assert_eq!(got.targets, wanted, "{seen:?}");
            assert_eq!(got.at, 7001.into());
        }
    }

    #[test]
    fn what_nothing_is_known_of_stays_as_it_was() {
        let cache = cache(3);
        let seen = sights(&[(2, linked(true)), (3, linked(true))]);
        let present = decide(&cache, &seen);
        let after = |seen: &[(u16, ObservedServerState)]| {
            let wanted = decide_endpoints("c", &cache, &sights(seen), &present, GATEWAY);
            wanted["elasticache:c:reader"].targets.clone()
        };
        assert_eq!(after(&[]), [at(2), at(3)]);
        assert_eq!(after(&[(2, ObservedServerState::Away)]), [at(3)]);
    }

    #[test]
    fn a_new_primary_leaves_the_readers_and_cuts_only_the_primary_endpoint() {
        let mut cache = cache(3);
        let before = decide(&cache, &sights(&[(2, linked(true)), (3, linked(true))]));
        let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
        shard.primary = Some(MemberNumber(2));
        shard.epoch = shard.epoch.next();
        let seen = sights(&[(1, ObservedServerState::Away)]);
        let after = decide_endpoints("c", &cache, &seen, &before, GATEWAY);
        assert_eq!(before["elasticache:c"].targets, [at(1)]);
        assert_eq!(after["elasticache:c"].targets, [at(2)]);
        assert!(after["elasticache:c"].epoch > before["elasticache:c"].epoch);
        assert_eq!(after["elasticache:c:reader"].targets, [at(3)]);
        assert_eq!(
            after["elasticache:c:reader"].epoch,
            before["elasticache:c:reader"].epoch
        );
    }

    #[test]
    fn members_are_reached_while_they_run() {
        let mut cache = cache(2);
        let members = &mut cache.topology.shards.get_mut(&SHARD).unwrap().members;
        members.get_mut(&MemberNumber(2)).unwrap().state = MemberLifecycleState::Placed;
        let wanted = decide(&cache, &ObservedMemberStates::new());
        assert_eq!(wanted["elasticache:c/0001/001"].targets, [at(1)]);
        assert!(wanted["elasticache:c/0001/002"].targets.is_empty());
        cache.desired = CacheRunIntent::Deleted {
            final_snapshot: None,
        };
        let wanted = decide(&cache, &ObservedMemberStates::new());
        assert!(wanted.values().all(|endpoint| endpoint.targets.is_empty()));
    }

    #[test]
    fn a_lone_node_has_one_endpoint() {
        let mut cache = cache(1);
        cache.kind = CacheApiResourceKind::LoneNode;
        cache.reader = None;
        let members = &mut cache.topology.shards.get_mut(&SHARD).unwrap().members;
        members.get_mut(&MemberNumber(1)).unwrap().endpoint = cache.endpoint;
        let wanted = decide(&cache, &ObservedMemberStates::new());
        assert_eq!(wanted.keys().collect::<Vec<_>>(), ["elasticache:c"]);
        assert_eq!(wanted["elasticache:c"].targets, [at(1)]);
    }

    #[test]
    fn the_loss_of_a_memcached_node_moves_no_keys_and_a_change_of_nodes_raises_the_version() {
        let mut cache = memcached(3);
        let all = sights(&[
            (1, ObservedServerState::Leads),
            (2, ObservedServerState::Leads),
            (3, ObservedServerState::Leads),
        ]);
        let first = decide(&cache, &all);
        let reported = first["elasticache:c"].cluster.clone().unwrap();
        assert_eq!((reported.version, reported.nodes.len()), (1, 3));
        let node = &first["elasticache:c/0001/002"];
        assert_eq!(
            node.cluster.as_ref(),
            Some(&reported),
            "any node may be asked"
        );
        assert_eq!(node.protocol, RelayedProtocol::Memcached);
        assert_eq!(first["elasticache:c"].protocol, RelayedProtocol::Memcached);

        let lost = sights(&[
            (1, ObservedServerState::Leads),
            (2, ObservedServerState::Away),
            (3, ObservedServerState::Leads),
        ]);
        let second = decide_endpoints("c", &cache, &lost, &first, GATEWAY);
        assert_eq!(second["elasticache:c"].targets, [at(1), at(3)]);
        assert_eq!(second["elasticache:c"].cluster, Some(reported));

        let members = &mut cache.topology.shards.get_mut(&SHARD).unwrap().members;
        members.get_mut(&MemberNumber(2)).unwrap().state = MemberLifecycleState::Leaving;
        let third = decide_endpoints("c", &cache, &lost, &second, GATEWAY);
        let reported = third["elasticache:c"].cluster.clone().unwrap();
        assert_eq!((reported.version, reported.nodes.len()), (2, 2));
    }
}
