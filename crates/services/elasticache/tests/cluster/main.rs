//! Three agents and the controller's decisions over one catalog, with real servers in cluster mode.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod client;
mod region;
mod resharding;

use std::net::SocketAddr;
use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Trial};

use quorate_base::Epoch;
use quorate_elasticache::decide::slot_assignment::slots_of;
use quorate_elasticache::model::{
    Cache, CacheRunIntent, CacheStatus, Event, MemberLifecycleState, MemberNumber,
    QueuedCacheOperation, ShardNumber,
};

use client::ClusterClient;
use region::{ClusterTestRegion, record};
use resharding::{
    add_shard, shards_come_and_go_under_writes, slots_go_on_moving_when_primaries_die,
    slots_that_came_back_are_moved_with_their_keys,
    slots_that_nobody_has_come_to_who_is_to_have_them,
};

const FIRST: ShardNumber = ShardNumber(1);

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    if args.next().is_some_and(|arg| arg == "guard") {
        return quorate_engines::guard::main(args);
    }
    // The agents' log is printed with a failed test.
    tracing_subscriber::fmt()
        .with_ansi(false)
        .with_writer(std::io::stderr)
        .init();
    let mut arguments = Arguments::from_args();
    // Run the tests one at a time: each starts a whole region's engines.
    arguments.test_threads.get_or_insert(1);
    macro_rules! trials {
        ($($test:ident),*) => {
            vec![$(Trial::test(stringify!($test), || {
                tokio::runtime::Runtime::new()?.block_on($test());
                Ok(())
            })),*]
        };
    }
    let mut trials = trials!(
        three_shards_form_and_elect,
        two_shards_are_taken_over_and_handed_over,
        a_takeover_leaves_the_lost_primarys_epoch_behind,
        a_replica_that_lacks_nothing_leads_where_no_sentinel_can_elect
    );
    let slow = trials!(
        one_shard_forms_and_is_taken_over_with_tls,
        shards_come_and_go_under_writes,
        slots_go_on_moving_when_primaries_die,
        slots_that_nobody_has_come_to_who_is_to_have_them,
        slots_that_came_back_are_moved_with_their_keys
    );
    trials.extend(slow.into_iter().map(|it| it.with_ignored_flag(true)));
    libtest_mimic::run(&arguments, trials).exit_code()
}

fn cli(at: SocketAddr, args: &[&str]) -> String {
    let ip = at.ip().to_string();
    let port = at.port().to_string();
    let mut command = Command::new("redis-cli");
    command.args(["-c", "-h", &ip, "-p", &port]).args(args);
    let output = command.output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    String::from_utf8_lossy(&said).trim().to_owned()
}

fn is_available(cache: &Cache) -> bool {
    cache.status == CacheStatus::Available
}

fn slot_counts(cache: &Cache) -> Vec<usize> {
    let shards = cache.topology.shards.values();
    shards.map(|shard| slots_of(&shard.slots).len()).collect()
}

async fn formed(shards: u16, tls: bool) -> ClusterTestRegion {
    let region = ClusterTestRegion::start().await;
    region.put(&record(shards, 1, tls)).await;
    let took = region.until("the cluster has formed", is_available).await;
    println!("{shards} shards formed in {} ms", took.as_millis());
    region
}

/// Kills a shard's primary under a client that writes to it, and waits until another member leads and clients are served.
async fn kill_and_wait(
    region: &ClusterTestRegion,
    number: ShardNumber,
    client: &mut ClusterClient,
) {
    let before = region.shard(number);
    let old = before.primary.unwrap();
    let key = client.key_of(number.0, &before).await;
    client.set_and_wait(&key, "kept").await;
    region.kill_primary(number);
    let served = client.set(&key, "after").await;
    let turned = |cache: &Cache| cache.topology.shards[&number].primary != Some(old);
    let recorded = region.until("another member leads", turned).await;
    println!(
        "shard {}: first acknowledged write {} ms after the kill, record {} ms after that",
        number.0,
        served.as_millis(),
        recorded.as_millis()
    );
    let shard = region.shard(number);
    assert_eq!(shard.epoch, before.epoch.next());
    assert!(shard.elected > before.elected);
    assert_eq!(shard.takeover, None, "{}", region.story().join("\n"));
    let name = format!(
        "Failover from master node orders-{:04}-{:03}",
        number.0, old.0
    );
    let events = region.catalog.view().list::<Event>().unwrap();
    assert!(events.iter().any(|e| e.record.message.starts_with(&name)));
    region
        .until_seen("the old primary follows", |report| {
            report
                .of(number, old)
                .is_some_and(|r| r.link.is_some_and(|l| l.up))
        })
        .await;
    assert_eq!(client.get(&key).await.as_deref(), Some("after"));
}

async fn three_shards_form_and_elect() {
    let region = formed(3, false).await;
    assert_eq!(slot_counts(&region.cache()), [5_462, 5_461, 5_461]);
    let any = region.shard(FIRST).members[&MemberNumber(2)]
        .address
        .unwrap();
    for at in 0..60 {
        let key = format!("key-{at}");
        let value = format!("value-{at}");
        assert_eq!(cli(any, &["SET", &key, &value]), "OK");
    }
    for (number, shard) in &region.cache().topology.shards {
        let primary = shard.primary_member().unwrap().address.unwrap();
        let size: usize = cli(primary, &["DBSIZE"]).parse().unwrap();
        assert!(size > 0, "shard {} has keys", number.0);
    }
    let mut client = region.client();
    kill_and_wait(&region, ShardNumber(2), &mut client).await;
    for at in 0..60 {
        let key = format!("key-{at}");
        let value = format!("value-{at}");
        assert_eq!(client.get(&key).await, Some(value));
    }
    members_restart_and_replicas_come_and_go(&region).await;
    region
        .change(|cache| {
            cache.desired = CacheRunIntent::Deleted {
                final_snapshot: None,
            }
        })
        .await;
    region.until_gone().await;
    region.stop().await;
}

async fn members_restart_and_replicas_come_and_go(region: &ClusterTestRegion) {
    region.until("it is well", is_available).await;
    region
        .change(|cache| {
            let primary = cache.topology.shards[&FIRST].primary.unwrap();
            let other = MemberNumber(3 - primary.0);
            cache.orders = vec![
                QueuedCacheOperation::Reboot(FIRST, vec![other]),
                QueuedCacheOperation::MakePrimary(FIRST, other),
                QueuedCacheOperation::Reboot(FIRST, vec![primary]),
            ];
            cache.status = CacheStatus::Rebooting;
        })
        .await;
    region.until("both have restarted", is_available).await;
    let shard = region.shard(FIRST);
    assert_eq!(shard.epoch, Epoch(2), "led by the other since");
    assert!(shard.members.values().all(|member| member.started == 1));
    let (victim, _) = shard.replicas().next().unwrap();
    region
        .change(|cache| {
            let shard = cache.topology.shards.get_mut(&FIRST).unwrap();
            let member = shard.members[&victim].clone();
            let mut replaced = member.clone();
            replaced.incarnation += 1;
            replaced.state = MemberLifecycleState::Placed;
            replaced.address = None;
            replaced.started = 0;
            shard.members.insert(victim, replaced);
            cache.status = CacheStatus::Modifying;
        })
        .await;
    region.until("a replica was made anew", is_available).await;
    let primary = region
        .shard(FIRST)
        .primary_member()
        .unwrap()
        .address
        .unwrap();
    region
        .until("everybody forgot the old one", |_| {
            cli(primary, &["CLUSTER", "NODES"]).lines().count() == 6
        })
        .await;
}

async fn two_shards_are_taken_over_and_handed_over() {
    let region = formed(2, false).await;
    let mut client = region.client();
    kill_and_wait(&region, FIRST, &mut client).await;
    region.until("it is well again", is_available).await;
    let before = region.shard(FIRST);
    region
        .change(|cache| {
            cache.orders.push(QueuedCacheOperation::TestFailover(FIRST));
            cache.status = CacheStatus::Modifying;
        })
        .await;
    region
        .until("the test has failed over", |cache| {
            cache.topology.shards[&FIRST].primary != before.primary && is_available(cache)
        })
        .await;
    assert_eq!(client.get("missing").await, None);
    region.stop().await;
}

async fn one_shard_forms_and_is_taken_over_with_tls() {
    let region = formed(1, true).await;
    let mut client = region.client();
    kill_and_wait(&region, FIRST, &mut client).await;
    add_shard(&region, 2).await;
    assert_eq!(slot_counts(&region.cache()), [8_192, 8_192]);
    region.stop().await;
}

/// Runs a command on an engine, logged in with the agents' account.
fn as_agent(at: SocketAddr, args: &[&str]) -> String {
    let login = [
        "--user",
        "quorate",
        "--pass",
        region::PASSWORD,
        "--no-auth-warning",
    ];
    cli(at, &[&login, args].concat())
}

fn field(at: SocketAddr, name: &str) -> u64 {
    let said = as_agent(at, &["CLUSTER", "INFO"]);
    let mut lines = said.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap().trim().parse().unwrap()
}

/// A replica can have the same configuration epoch as its primary after the cluster forms. The test reproduces that by bumping
/// both epochs before they gossip.
async fn a_takeover_leaves_the_lost_primarys_epoch_behind() {
    let region = formed(2, false).await;
    let shard = region.shard(FIRST);
    let primary = shard.primary_member().unwrap().address.unwrap();
    let (number, replica) = shard.replicas().next().unwrap();
    let replica = replica.address.unwrap();
    let third = region.shard(ShardNumber(2));
    let third = third.primary_member().unwrap().address.unwrap();
    let bump = |at| as_agent(at, &["CLUSTER", "BUMPEPOCH"]);
    let equal = |_: &Cache| {
        let [_, one, other] = [third, primary, replica].map(bump);
        let own = field(primary, "cluster_my_epoch");
        let known = field(replica, "cluster_current_epoch");
        one == other && one.starts_with("BUMPED") && known == own
    };
    region.until("both are at one epoch", equal).await;
    let lost = field(primary, "cluster_my_epoch");
    let mut client = region.client();
    kill_and_wait(&region, FIRST, &mut client).await;
    assert_eq!(region.shard(FIRST).primary, Some(number));
    assert!(field(replica, "cluster_my_epoch") > lost);
    region.stop().await;
}

/// A replica with complete data is promoted after its primary crashes, without cluster mode and with no Sentinel running. The
/// primary would otherwise restart with possibly incomplete data.
async fn a_replica_that_lacks_nothing_leads_where_no_sentinel_can_elect() {
    let region = ClusterTestRegion::start().await;
    let mut group = record(1, 1, false);
    group.settings.cluster_mode = false;
    region.put(&group).await;
    let follows = |report: &region::TestAgentReports| {
        let report = report.of(FIRST, MemberNumber(2));
        report.is_some_and(|r| r.is_whole && r.link.is_some_and(|link| link.up))
    };
    region.until_seen("the replica follows", follows).await;
    let address = |number| region.shard(FIRST).members[&MemberNumber(number)].address;
    assert_eq!(cli(address(1).unwrap(), &["SET", "k", "kept"]), "OK");
    let has_it = |_: &Cache| cli(address(2).unwrap(), &["GET", "k"]) == "kept";
    region.until("the replica has it", has_it).await;
    region.kill_primary(FIRST);
    let leads = |cache: &Cache| cache.topology.shards[&FIRST].primary == Some(MemberNumber(2));
    region.until("the replica is named", leads).await;
    region
        .until_seen("the old one follows", |reports| {
            let report = reports.of(FIRST, MemberNumber(1));
            report.is_some_and(|r| r.link.is_some_and(|link| link.up))
        })
        .await;
    assert_eq!(cli(address(1).unwrap(), &["GET", "k"]), "kept");
    region.stop().await;
}
