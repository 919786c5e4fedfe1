//! Tests of the API for serverless caches: invalid input, and their separation from node-based caches.

use super::fixture::{ApiFixture, GROUP};
use crate::model::{HostEngineList, ShardNumber, Snapshot, SnapshotStatus};

const CREATE: &str = "Action=CreateServerlessCache&Engine=redis&ServerlessCacheName=";
const MODIFY: &str = "Action=ModifyServerlessCache&ServerlessCacheName=shop";
const STORAGE: &str = "&CacheUsageLimits.DataStorage";
const ECPUS: &str = "&CacheUsageLimits.ECPUPerSecond";
const VALUE: &str = "InvalidParameterValue";
const COMBINATION: &str = "InvalidParameterCombination";

async fn with_shop() -> ApiFixture {
    let world = ApiFixture::new().await;
    world.ok(&format!("{CREATE}Shop")).await;
    world
        .refuses(MODIFY, "InvalidServerlessCacheStateFault", "creating")
        .await;
    world.settle("shop").await;
    world
}

#[tokio::test]
async fn bad_input_names_its_cause_and_changes_nothing() {
    let world = with_shop().await;
    let before = world.cache("shop").await;
    for (more, code, words) in [
        (
            format!("{STORAGE}.Minimum=3{STORAGE}.Maximum=2"),
            VALUE,
            "greater than",
        ),
        (
            format!("{ECPUS}.Minimum=3000{ECPUS}.Maximum=2000"),
            VALUE,
            "greater than",
        ),
        (format!("{STORAGE}.Maximum=5001"), VALUE, "1 and 5000"),
        (format!("{STORAGE}.Maximum=-1"), VALUE, "1 and 5000"),
        (format!("{STORAGE}.Unit=MB"), VALUE, "GB"),
        (format!("{STORAGE}.Minimum=9"), VALUE, "memory for 8.0 GB"),
        (format!("{ECPUS}.Maximum=999"), VALUE, "1000 and"),
        (format!("&Description={}", "d".repeat(256)), VALUE, "255"),
        ("&DailySnapshotTime=24:00".into(), VALUE, "hh24:mi"),
        ("&SnapshotRetentionLimit=36".into(), VALUE, "35"),
        ("&UserGroupId=none".into(), "UserGroupNotFound", "none"),
        ("&MajorEngineVersion=12".into(), COMBINATION, "7.0.15"),
    ] {
        world
            .refuses(&format!("{CREATE}other{more}"), code, words)
            .await;
        world.refuses(&format!("{MODIFY}{more}"), code, words).await;
    }
    world
        .refuses(
            &format!("{CREATE}old&MajorEngineVersion=6"),
            VALUE,
            "too old",
        )
        .await;
    world
        .refuses(
            &format!("{CREATE}shop"),
            "ServerlessCacheAlreadyExistsFault",
            "shop",
        )
        .await;
    assert_eq!(world.cache("shop").await, before);
}

#[tokio::test]
async fn limits_that_the_hosts_cannot_honour_get_events() {
    let world = with_shop().await;
    for call in [format!("{CREATE}big"), MODIFY.to_owned()] {
        world
            .ok(&format!(
                "{call}{STORAGE}.Maximum=9{ECPUS}.Minimum=15000000"
            ))
            .await;
    }
    let events = world
        .ok("Action=DescribeEvents&SourceType=serverless-cache")
        .await;
    assert!(events.texts("Message").concat().contains("has no effect"));
    assert_eq!(
        events
            .texts("Message")
            .concat()
            .matches("memory for 8.0 GB")
            .count(),
        2
    );
}

#[tokio::test]
async fn each_api_shows_only_its_own_caches() {
    let world = with_shop().await;
    assert_eq!(world.endpoints().await.len(), 2);
    world.group("nodes").await;
    world.ok(&format!("{CREATE}zoo")).await;
    assert_eq!(
        world
            .ok("Action=DescribeReplicationGroups")
            .await
            .texts("ReplicationGroupId"),
        ["nodes"]
    );
    assert_eq!(
        world
            .ok("Action=DescribeCacheClusters")
            .await
            .texts("CacheClusterId")
            .len(),
        3
    );
    world
        .refuses(
            "Action=DeleteServerlessCache&ServerlessCacheName=nodes",
            "ServerlessCacheNotFoundFault",
            "nodes",
        )
        .await;
    let list = "Action=DescribeServerlessCaches&MaxResults=1";
    let first = world.ok(list).await;
    assert_eq!(first.texts("Port"), ["6379", "6380"]);
    let last = world
        .ok(&format!(
            "{list}&NextToken={}",
            first.text("NextToken").unwrap()
        ))
        .await;
    assert_eq!(
        (last.text("ServerlessCacheName"), last.text("NextToken")),
        (Some("zoo"), None)
    );
}

#[tokio::test]
async fn a_snapshot_is_restored_only_where_it_fits() {
    let world = with_shop().await;
    let taken = world.ok("Action=CreateServerlessCacheSnapshot&ServerlessCacheName=shop&ServerlessCacheSnapshotName=s").await;
    world
        .refuses(
            "Action=DeleteServerlessCache&ServerlessCacheName=shop",
            "InvalidServerlessCacheStateFault",
            "snapshot s",
        )
        .await;
    let from = format!(
        "next&SnapshotArnsToRestore.SnapshotArn.1={}",
        taken.text("ARN").unwrap()
    );
    let restore = format!("{CREATE}{from}");
    world
        .refuses(
            &restore,
            "InvalidServerlessCacheSnapshotStateFault",
            "available",
        )
        .await;
    let add_shard = |snapshot: &mut Snapshot| {
        snapshot.status = SnapshotStatus::Available;
        snapshot
            .shards
            .push((ShardNumber(1), Vec::new(), "object".into(), 2 << 30));
        true
    };
    world.catalog.update("s", add_shard).await.unwrap();
    world
        .refuses(
            &format!("{restore}{STORAGE}.Maximum=1"),
            COMBINATION,
            "DataStorage",
        )
        .await;
    world
        .refuses(
            &restore.replace("redis", "memcached"),
            COMBINATION,
            "cannot read",
        )
        .await;
    world
        .refuses(
            &format!("{GROUP}next&SnapshotName=s"),
            "SnapshotNotFoundFault",
            "s",
        )
        .await;
    assert_eq!(
        world
            .ok("Action=DescribeSnapshots")
            .await
            .text("SnapshotName"),
        None
    );
    world.catalog.update("s", add_shard).await.unwrap();
    world.refuses(&restore, COMBINATION, "several shards").await;
}

#[tokio::test]
async fn a_node_of_an_earlier_version_prevents_creation() {
    let world = ApiFixture::new().await;
    let earlier = |host: &mut HostEngineList| host.memory_bytes.take().is_some();
    world.catalog.update("us-east-1b-1", earlier).await.unwrap();
    world
        .refuses(&format!("{CREATE}shop"), COMBINATION, "Upgrade all nodes")
        .await;
}
