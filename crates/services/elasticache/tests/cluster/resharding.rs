//! Tests of adding and removing shards, which migrates slots with their keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::Epoch;
use quorate_elasticache::decide::slot_assignment::slots_of;
use quorate_elasticache::model::{Cache, CacheStatus, QueuedCacheOperation, Shard, ShardNumber};
use tokio_util::sync::CancellationToken;

use crate::client::ClusterClient;
use crate::region::{ClusterTestRegion, new_shard};
use crate::{FIRST, as_agent, cli, formed, is_available, slot_counts};

/// The number of keys written before resharding.
const KEYS: usize = 3_000;

async fn ask_for_shard(region: &ClusterTestRegion, number: u16) {
    region
        .change(|cache| {
            let shard: Shard = new_shard(number, 1);
            cache.topology.shards.insert(ShardNumber(number), shard);
            cache.settings.shards += 1;
            cache.status = CacheStatus::Modifying;
        })
        .await;
}

pub(crate) async fn add_shard(region: &ClusterTestRegion, number: u16) {
    ask_for_shard(region, number).await;
    let took = region.until("the slots have moved", is_available).await;
    println!("a shard came in {} ms", took.as_millis());
}

async fn ask_to_remove(region: &ClusterTestRegion, number: u16) {
    region
        .change(|cache| {
            cache.orders = vec![QueuedCacheOperation::RemoveShards(vec![ShardNumber(
                number,
            )])];
            cache.settings.shards -= 1;
            cache.status = CacheStatus::Modifying;
        })
        .await;
}

async fn remove_shard(region: &ClusterTestRegion, number: u16) {
    ask_to_remove(region, number).await;
    let took = region.until("the shard is gone", is_available).await;
    println!("a shard went in {} ms", took.as_millis());
}

/// Writes the test keys, and waits until they are replicated.
async fn fill(client: &mut ClusterClient) {
    for at in 0..KEYS {
        client.set(&format!("kept-{at}"), &at.to_string()).await;
    }
    // The last keys cover all shards. Once they are replicated, so are the earlier writes on the same connections.
    for at in KEYS - 20..KEYS {
        let key = format!("kept-{at}");
        client.set_and_wait(&key, &at.to_string()).await;
    }
}

async fn check_kept(client: &mut ClusterClient) {
    for at in 0..KEYS {
        let value = client.get(&format!("kept-{at}")).await;
        assert_eq!(value, Some(at.to_string()), "kept-{at}");
    }
}

fn keys_of(shard: &Shard) -> usize {
    let primary = shard.primary_member().and_then(|member| member.address);
    let said = primary.map(|at| cli(at, &["DBSIZE"]));
    said.and_then(|said| said.parse().ok()).unwrap_or(0)
}

pub(crate) async fn slots_go_on_moving_when_primaries_die() {
    const THIRD: ShardNumber = ShardNumber(3);
    let region = formed(2, false).await;
    let mut client = region.client();
    fill(&mut client).await;
    ask_for_shard(&region, THIRD.0).await;
    let moving = |cache: &Cache| keys_of(&cache.topology.shards[&THIRD]) > 100;
    region.until("keys are moving", moving).await;
    region.kill_primary(FIRST);
    let took = region.until("the slots have moved", is_available).await;
    println!(
        "source killed: all slots moved {} ms later",
        took.as_millis()
    );
    assert_eq!(slot_counts(&region.cache()), [5_462, 5_461, 5_461]);
    assert!(region.shard(FIRST).epoch > Epoch(1), "another member led");
    check_kept(&mut client).await;

    region.until("all is well", is_well).await;
    let before = keys_of(&region.shard(THIRD));
    ask_to_remove(&region, THIRD.0).await;
    let moving = |cache: &Cache| keys_of(&cache.topology.shards[&THIRD]) + 100 < before;
    region.until("keys are moving back", moving).await;
    region.kill_primary(ShardNumber(2));
    let took = region.until("the shard is gone", is_available).await;
    println!(
        "target killed: the shard was gone {} ms later",
        took.as_millis()
    );
    assert_eq!(slot_counts(&region.cache()), [8_192, 8_192]);
    check_kept(&mut client).await;
    println!("the client saw: {:?}", client.other_errors);
    region.stop().await;
}

/// A hash slot can be left without an owner, as when a primary dies shortly after receiving it. The shard to which the catalog
/// assigns it must claim it.
pub(crate) async fn slots_that_nobody_has_come_to_who_is_to_have_them() {
    let region = formed(2, false).await;
    let mut client = region.client();
    region.change(note_given).await;
    let shards = region.cache().topology.shards;
    let members = shards.values().flat_map(|shard| shard.members.values());
    for member in members {
        let order = ["CLUSTER", "DELSLOTSRANGE", "8000", "8191"];
        let said = as_agent(member.address.unwrap(), &order);
        assert!(
            said == "OK" || said.contains("already unassigned"),
            "{said}"
        );
    }
    region.change(ask_for_given).await;
    region.until("the slots have an owner", is_available).await;
    assert_eq!(slot_counts(&region.cache()), [8_000, 8_384]);
    fill(&mut client).await;
    check_kept(&mut client).await;
    region.stop().await;
}

/// An election can return slots to a shard that had given them away. Their keys must be migrated, not lost.
pub(crate) async fn slots_that_came_back_are_moved_with_their_keys() {
    let region = formed(2, false).await;
    let mut client = region.client();
    fill(&mut client).await;
    region
        .change(|cache| {
            note_given(cache);
            ask_for_given(cache);
        })
        .await;
    region.until("the slots have moved", is_available).await;
    assert_eq!(slot_counts(&region.cache()), [8_000, 8_384]);
    check_kept(&mut client).await;
    region.stop().await;
}

/// Changes the cache's record to say that the first shard has migrated its highest slots away.
fn note_given(cache: &mut Cache) {
    let first = cache.topology.shards.get_mut(&FIRST).unwrap();
    first.slots[0].last = 7_999;
}

/// Assigns the slots that the first shard gave away to the second shard.
fn ask_for_given(cache: &mut Cache) {
    for shard in cache.topology.shards.values_mut() {
        shard.slots_wanted = Some(shard.slots.clone());
    }
    let second = cache.topology.shards.get_mut(&ShardNumber(2)).unwrap();
    second.slots_wanted.as_mut().unwrap()[0].first = 8_000;
    cache.status = CacheStatus::Modifying;
}

/// Whether every replica's link is up, as its own engine says.
fn is_well(cache: &Cache) -> bool {
    let mut shards = cache.topology.shards.values();
    shards.all(|shard| {
        shard.replicas().all(|(_, member)| {
            let said = member.address.map(|at| cli(at, &["INFO", "replication"]));
            said.is_some_and(|said| said.contains("master_link_status:up"))
        })
    })
}

pub(crate) async fn shards_come_and_go_under_writes() {
    let region = formed(2, false).await;
    let mut client = region.client();
    fill(&mut client).await;
    let stop = CancellationToken::new();
    let region = Arc::new(region);
    let writer = tokio::spawn(write_on(region.client(), stop.clone()));
    add_shard(&region, 3).await;
    assert_eq!(slot_counts(&region.cache()), [5_462, 5_461, 5_461]);
    remove_shard(&region, 3).await;
    let cache = region.cache();
    assert_eq!(slot_counts(&cache), [8_192, 8_192]);
    let shards = cache.topology.shards.values();
    let all: BTreeSet<u16> = shards.flat_map(|shard| slots_of(&shard.slots)).collect();
    assert_eq!(all.len(), 16_384);
    stop.cancel();
    let (writes, longest) = writer.await.unwrap();
    println!(
        "{writes} writes, the longest took {} ms",
        longest.as_millis()
    );
    check_kept(&mut client).await;
    println!("a cluster-aware client saw: {:?}", client.other_errors);
    Arc::into_inner(region).unwrap().stop().await;
}

/// Increments counters in turn until stopped, and checks each against its last acknowledged value.
async fn write_on(mut client: ClusterClient, stop: CancellationToken) -> (u64, Duration) {
    const COUNTERS: u64 = 500;
    let mut writes = 0;
    let mut longest = Duration::ZERO;
    while !stop.is_cancelled() {
        let key = format!("counter-{}", writes % COUNTERS);
        let round = writes / COUNTERS;
        let before = client.get(&key).await;
        let expected = round.checked_sub(1).map(|last| last.to_string());
        assert_eq!(before, expected, "{key} lost a write");
        let took = client.set(&key, &round.to_string()).await;
        longest = longest.max(took);
        writes += 1;
    }
    for at in 0..COUNTERS {
        let key = format!("counter-{at}");
        let rounds = writes / COUNTERS + u64::from(at < writes % COUNTERS);
        let expected = rounds.checked_sub(1).map(|last| last.to_string());
        assert_eq!(client.get(&key).await, expected, "{key}");
    }
    println!("the writer saw: {:?}", client.other_errors);
    (writes, longest)
}
