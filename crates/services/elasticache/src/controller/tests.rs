//! The controller's plans, carried out on a catalog in memory.

mod model_agents;
mod random_walk;
mod region;
mod snapshots;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use quorate_base::{Epoch, NodeId, UnixMillis};
use quorate_control::{
    Catalog, Endpoint, NodeRoster, NodeSessionStatus, NodeSessions, StoredRecord, Txn,
};

use self::region::{TestRegion, node};
use crate::controller::ControllerConfig;
use crate::controller::inputs::ControllerInputs;
use crate::controller::plan::plan_cache;
use crate::decide::fixture;
use crate::model::{
    Cache, CacheApiResourceKind, CacheEngine, CacheRunIntent, CacheStatus, Event, HostEngineList,
    HostSentinelsReport, InstalledCacheVersion, MemberLifecycleState, MemberNumber, MemberReport,
    NodeSentinelAddresses, QueuedCacheOperation, ReplicationLink, ReportedEngineState,
    SentinelCacheView, ShardMember, ShardNumber, ShardSnapshotAttempt, Snapshot, SnapshotStatus,
    WATCH_KEY,
};

const SHARD: ShardNumber = ShardNumber(1);
const REPLACE_AFTER_MS: u64 = 60_000;

fn members(cache: &Cache) -> &BTreeMap<MemberNumber, ShardMember> {
    &cache.topology.shards[&SHARD].members
}

#[tokio::test]
async fn a_new_group_is_placed_over_zones_and_available_once_it_runs() {
    let mut cache = fixture::cache(3);
    cache.status = CacheStatus::Creating;
    for member in cache
        .topology
        .shards
        .get_mut(&SHARD)
        .unwrap()
        .members
        .values_mut()
    {
        *member = ShardMember::requested(member.endpoint, None, UnixMillis(0));
    }
    let region = TestRegion::new(&cache).await;
    region.settle().await;
    let placed = region.cache().await.record;
    let zones: std::collections::BTreeSet<_> =
        members(&placed).values().map(ShardMember::zone).collect();
    assert_eq!(zones.len(), 3);
    assert_eq!(placed.status, CacheStatus::Creating);
    region
        .change(|cache| {
            for (number, member) in &mut cache.topology.shards.get_mut(&SHARD).unwrap().members {
                member.state = MemberLifecycleState::Running;
                member.address = Some(fixture::at(number.0));
            }
        })
        .await;
    region.settle().await;
    assert_eq!(region.cache().await.record.status, CacheStatus::Available);
    let primary: StoredRecord<Endpoint> =
        region.catalog.read("elasticache:c").await.unwrap().unwrap();
    assert_eq!(primary.record.targets, [fixture::at(1)]);
    let reader: StoredRecord<Endpoint> = region
        .catalog
        .read("elasticache:c:reader")
        .await
        .unwrap()
        .unwrap();
    assert_eq!(reader.record.targets, [fixture::at(2), fixture::at(3)]);
    let events = region.catalog.view().list::<Event>().unwrap();
    assert_eq!(events[0].record.message, "Replication group created");
}

#[tokio::test]
async fn a_replica_whose_node_stays_away_is_placed_anew_and_a_primary_is_waited_for() {
    let mut region = TestRegion::new(&fixture::cache(3)).await;
    region.settle().await;
    let long_ago = Duration::from_millis(REPLACE_AFTER_MS);
    region.away.insert(node('a'), long_ago);
    assert!(
        !region
            .settle()
            .await
            .iter()
            .any(|what| what.contains("placed again")),
        "a primary moved"
    );
    region.away.clear();
    region.away.insert(node('c'), Duration::ZERO);
    assert!(
        !region
            .settle()
            .await
            .iter()
            .any(|what| what.contains("placed again")),
        "moved too soon"
    );
    region.away.insert(node('c'), long_ago);
    region.settle().await;
    let cache = region.cache().await.record;
    let moved = &members(&cache)[&MemberNumber(3)];
    assert_ne!(moved.node, Some(node('c')));
    assert_eq!(
        (moved.state, moved.address, moved.incarnation),
        (MemberLifecycleState::Placed, None, 1)
    );
}

#[tokio::test]
async fn an_upgrade_restarts_one_member_after_another_the_primary_last() {
    let region = TestRegion::new(&fixture::cache(3)).await;
    region.settle().await;
    region
        .change(|cache| {
            cache.pending.engine_version = Some(String::from("7.0.15"));
            cache.pending.apply_now = true;
        })
        .await;
    let mut order = Vec::new();
    for _ in 0..20 {
        region.settle().await;
        let cache = region.cache().await.record;
        let shard = &cache.topology.shards[&SHARD];
        if let Some(coordinated) = &shard.coordinated {
            order.push(format!("{} leads", coordinated.to.0));
            region
                .change(|cache| {
                    let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
                    shard.primary = shard.coordinated.take().map(|c| c.to);
                })
                .await;
            continue;
        }
        let restarting = shard.members.iter().filter(|(_, m)| m.started < m.restarts);
        let restarting: Vec<u16> = restarting.map(|(number, _)| number.0).collect();
        assert!(restarting.len() <= 1, "{restarting:?} restart together");
        let Some(number) = restarting.first().copied() else {
            break;
        };
        order.push(format!("{number} restarts"));
        region
            .change(|cache| {
                let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
                let member = shard.members.get_mut(&MemberNumber(number)).unwrap();
                member.started = member.restarts;
            })
            .await;
    }
    assert_eq!(order, ["2 restarts", "3 restarts", "2 leads", "1 restarts"]);
    assert_eq!(region.cache().await.record.status, CacheStatus::Available);
}

#[tokio::test]
async fn an_order_waits_for_members_that_are_not_well_unless_it_names_them() {
    let mut region = TestRegion::new(&fixture::cache(3)).await;
    region.settle().await;
    region.down.push(MemberNumber(2));
    region.settle().await;
    let reboot = |number| QueuedCacheOperation::Reboot(SHARD, vec![MemberNumber(number)]);
    region.change(|cache| cache.orders.push(reboot(3))).await;
    region.settle().await;
    assert_eq!(region.cache().await.record.orders.len(), 1);
    region
        .change(|cache| cache.orders.insert(0, reboot(2)))
        .await;
    region.step().await;
    let cache = region.cache().await.record;
    assert_eq!(members(&cache)[&MemberNumber(2)].restarts, 1);
    assert_eq!(cache.orders, [reboot(3)]);
}

#[tokio::test]
async fn fewer_replicas_keep_the_primary_and_memcached_nodes_come_and_go() {
    let region = TestRegion::new(&fixture::cache(3)).await;
    region.settle().await;
    region
        .change(|cache| {
            cache.status = CacheStatus::Modifying;
            let members = vec![MemberNumber(1), MemberNumber(3)];
            cache
                .orders
                .push(QueuedCacheOperation::Remove(SHARD, members));
        })
        .await;
    region.settle().await;
    let cache = region.cache().await.record;
    let states: Vec<MemberLifecycleState> = members(&cache).values().map(|m| m.state).collect();
    assert_eq!(
        states,
        [
            MemberLifecycleState::Running,
            MemberLifecycleState::Running,
            MemberLifecycleState::Leaving
        ]
    );
    assert_eq!(cache.status, CacheStatus::Modifying);

    let region = TestRegion::new(&{
        let mut cache = fixture::memcached(2);
        cache.settings.engine_version = String::from("7.0.15");
        cache
    })
    .await;
    region.settle().await;
    region
        .change(|cache| {
            let added = ShardMember::requested(7200.into(), None, UnixMillis(0));
            let mut nodes = crate::model::PendingMemcachedNodeChange::default();
            nodes.add.insert(MemberNumber(3), added);
            nodes.remove.push(MemberNumber(1));
            cache.pending.nodes = Some(nodes);
            cache.pending.apply_now = true;
        })
        .await;
    region.settle().await;
    let cache = region.cache().await.record;
    assert!(members(&cache)[&MemberNumber(3)].node.is_some());
    assert_eq!(
        members(&cache)[&MemberNumber(1)].state,
        MemberLifecycleState::Leaving
    );
    assert_eq!(cache.topology.shards[&SHARD].last_member, 3);
}

#[tokio::test]
async fn a_deleted_cache_goes_once_its_members_are_gone() {
    let region = TestRegion::new(&fixture::cache(2)).await;
    region.settle().await;
    region
        .change(|cache| {
            cache.desired = CacheRunIntent::Deleted {
                final_snapshot: None,
            }
        })
        .await;
    assert_eq!(region.step().await, None);
    region
        .change(|cache| {
            cache
                .topology
                .shards
                .get_mut(&SHARD)
                .unwrap()
                .members
                .clear()
        })
        .await;
    region.step().await;
    assert!(region.catalog.read::<Cache>("c").await.unwrap().is_none());
    assert!(region.catalog.view().list::<Endpoint>().unwrap().is_empty());
}

#[tokio::test]
async fn a_test_failover_is_a_hand_over_or_a_restart_while_a_sentinel_is_away() {
    let mut region = TestRegion::new(&fixture::cache(3)).await;
    let sentinel = NodeSentinelAddresses {
        plain: None,
        tls: None,
        client_password: String::new(),
    };
    let nodes = ['a', 'b', 'c'].map(node);
    let txn = nodes
        .iter()
        .fold(Txn::new(), |txn, node| txn.put(node.as_str(), &sentinel));
    region.catalog.commit(txn).await.unwrap();
    region.settle().await;
    let order = |cache: &mut Cache| cache.orders.push(QueuedCacheOperation::TestFailover(SHARD));
    region.change(order).await;
    region.settle().await;
    let handed_over = region.cache().await.record;
    let coordinated = handed_over.topology.shards[&SHARD].coordinated.clone();
    let coordinated = coordinated.expect("the primary hands over");
    assert!(coordinated.is_test && coordinated.to == MemberNumber(2));
    assert!(handed_over.orders.is_empty());

    region
        .change(|cache| cache.topology.shards.get_mut(&SHARD).unwrap().coordinated = None)
        .await;
    region.away.insert(node('c'), Duration::ZERO);
    region.change(order).await;
    region.settle().await;
    let restarted = region.cache().await.record;
    assert!(restarted.topology.shards[&SHARD].coordinated.is_none());
    assert_eq!(members(&restarted)[&MemberNumber(1)].restarts, 1);
    let events = region.catalog.view().list::<Event>().unwrap();
    let called = "Test Failover API called for node group 0001";
    assert_eq!(
        events.iter().filter(|e| e.record.message == called).count(),
        2
    );
}

#[tokio::test]
async fn primaries_of_a_cluster_are_spread_over_zones() {
    let mut cache = fixture::cache(2);
    cache.settings.cluster_mode = true;
    cache.status = CacheStatus::Creating;
    let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
    for member in shard.members.values_mut() {
        *member = ShardMember::requested(member.endpoint, None, UnixMillis(0));
    }
    let shard = shard.clone();
    for number in 2..=6 {
        cache
            .topology
            .shards
            .insert(ShardNumber(number), shard.clone());
    }
    let region = TestRegion::new(&cache).await;
    region.step().await;
    let placed = region.cache().await.record;
    let mut primaries: BTreeMap<_, usize> = BTreeMap::new();
    let mut all: BTreeMap<_, usize> = BTreeMap::new();
    for shard in placed.topology.shards.values() {
        *primaries.entry(shard.primary_zone().unwrap()).or_default() += 1;
        let zones: Vec<_> = shard.members.values().map(|m| m.zone().unwrap()).collect();
        assert_ne!(zones[0], zones[1]);
        for zone in zones {
            *all.entry(zone).or_default() += 1;
        }
    }
    assert_eq!(primaries.into_values().collect::<Vec<_>>(), [2, 2, 2]);
    assert_eq!(all.into_values().collect::<Vec<_>>(), [4, 4, 4]);
}

#[tokio::test]
async fn a_lost_primary_without_automatic_failover_is_replaced_on_request() {
    let mut cache = fixture::cache(3);
    cache.settings.automatic_failover = false;
    let mut region = TestRegion::new(&cache).await;
    region.settle().await;
    region.away.insert(node('a'), Duration::ZERO);
    region.headless = true;
    region.settle().await;
    let primary = |cache: &Cache| cache.topology.shards[&SHARD].primary;
    assert_eq!(
        primary(&region.cache().await.record),
        Some(MemberNumber(1)),
        "nobody asked"
    );
    let order = QueuedCacheOperation::MakePrimary(SHARD, MemberNumber(3));
    region.change(|cache| cache.orders.push(order)).await;
    while primary(&region.cache().await.record) == Some(MemberNumber(1)) {
        region.step().await.expect("another member comes to lead");
    }
    assert_eq!(primary(&region.cache().await.record), Some(MemberNumber(2)));
    region.headless = false;
    region.settle().await;
    let shard = region.cache().await.record.topology.shards[&SHARD].clone();
    let next = shard.coordinated.map(|coordinated| coordinated.to);
    assert_eq!(
        next,
        Some(MemberNumber(3)),
        "then the one that was asked for"
    );
}

#[tokio::test]
async fn a_new_leader_of_the_catalog_leaves_the_endpoints_open() {
    let mut region = TestRegion::new(&fixture::cache(3)).await;
    region.settle().await;
    region.has_new_leader = true;
    assert_eq!(region.step().await, None);
}
