//! Snapshots.

use super::fixture::{ApiFixture, CLUSTER, GROUP};
use crate::model::{CacheStatus, QueuedCacheOperation, Snapshot, SnapshotStatus};

const CREATE: &str = "Action=CreateSnapshot&SnapshotName=S1";

async fn available(world: &ApiFixture, id: &str) {
    let change = |snapshot: &mut Snapshot| {
        snapshot.status = SnapshotStatus::Available;
        true
    };
    world.catalog.update::<Snapshot>(id, change).await.unwrap();
}

#[tokio::test]
async fn a_snapshot_is_ordered_copied_restored_and_deleted() {
    let world = ApiFixture::new().await;
    world.group("shop").await;
    world
        .refuses(CREATE, "InvalidParameterCombination", "either")
        .await;
    world.ok(&format!("{CREATE}&ReplicationGroupId=shop")).await;
    let cache = world.cache("shop").await;
    assert_eq!(cache.status, CacheStatus::Snapshotting);
    let name = String::from("s1");
    assert_eq!(
        cache.orders,
        [QueuedCacheOperation::Snapshot { name, member: None }]
    );
    world.settle("shop").await;
    let again = format!("{CREATE}&ReplicationGroupId=shop");
    world
        .refuses(&again, "SnapshotAlreadyExistsFault", "s1")
        .await;
    let copy = "Action=CopySnapshot&SourceSnapshotName=s1&TargetSnapshotName=s2";
    world
        .refuses(copy, "InvalidSnapshotState", "available")
        .await;
    available(&world, "s1").await;
    let answer = world.ok(copy).await;
    assert_eq!(answer.text("Snapshot/SnapshotStatus"), Some("copying"));
    let delete = "Action=DeleteSnapshot&SnapshotName=s1";
    world.refuses(delete, "InvalidSnapshotState", "s2").await;
    available(&world, "s2").await;

    let restore = GROUP.replace("&CacheNodeType=cache.t3.micro", "");
    world.ok(&format!("{restore}copy&SnapshotName=S1")).await;
    let cache = world.cache("copy").await;
    assert_eq!(cache.restore_from.as_deref(), Some("s1"));
    assert_eq!(cache.settings.node_type, "cache.t3.micro");
    world.refuses(delete, "InvalidSnapshotState", "copy").await;
    world
        .change("copy", |cache| cache.restore_from = None)
        .await;
    let answer = world.ok(delete).await;
    assert_eq!(answer.text("Snapshot/SnapshotStatus"), Some("deleting"));
    let listed = world
        .ok("Action=DescribeSnapshots&ReplicationGroupId=shop&SnapshotSource=user")
        .await;
    assert_eq!(listed.texts("Snapshot/SnapshotName"), ["s1", "s2"]);
    world
        .refuses(
            "Action=DescribeSnapshots&SnapshotName=x",
            "SnapshotNotFoundFault",
            "x",
        )
        .await;
}

#[tokio::test]
async fn tags_go_on_from_caches_to_snapshots_and_back() {
    let world = ApiFixture::new().await;
    let tag = |key: &str, value: &str| format!("&Tags.Tag.1.Key={key}&Tags.Tag.1.Value={value}");
    world
        .ok(&format!("{GROUP}shop{}", tag("team", "books")))
        .await;
    world.settle("shop").await;
    let given = tag("kind", "nightly");
    world
        .ok(&format!("{CREATE}&ReplicationGroupId=shop{given}"))
        .await;
    available(&world, "s1").await;
    let given = tag("kind", "copy");
    let copy = "Action=CopySnapshot&SourceSnapshotName=s1&TargetSnapshotName=s2";
    world.ok(&format!("{copy}{given}")).await;
    available(&world, "s2").await;
    world.ok(&format!("{GROUP}again&SnapshotName=s2")).await;
    for (arn, kind) in [
        ("snapshot:s1", "nightly"),
        ("snapshot:s2", "copy"),
        ("replicationgroup:again", "copy"),
    ] {
        let list = "Action=ListTagsForResource&ResourceName=arn:aws:elasticache:us-east-1";
        let tags = world.ok(&format!("{list}:123456789012:{arn}")).await;
        assert_eq!(tags.texts("Tag/Value"), [kind, "books"], "{arn}");
    }
}

#[tokio::test]
async fn a_members_snapshot_names_the_member_and_its_zone_at_once() {
    let world = ApiFixture::new().await;
    world.group("shop").await;
    let placed = |cache: &mut crate::model::Cache| {
        let shards = cache.topology.shards.values_mut();
        for member in shards.flat_map(|shard| shard.members.values_mut()) {
            member.node = Some("us-east-1b-1".parse().unwrap());
        }
        true
    };
    world.catalog.update("shop", placed).await.unwrap();
    let made = world.ok(&format!("{CREATE}&CacheClusterId=shop-002")).await;
    assert_eq!(made.text("Snapshot/CacheClusterId"), Some("shop-002"));
    let zone = made.text("Snapshot/PreferredAvailabilityZone");
    assert_eq!(zone, Some("us-east-1b"));
}

#[tokio::test]
async fn a_groups_snapshot_is_found_by_the_member_that_had_it() {
    let world = ApiFixture::new().await;
    world.group("shop").await;
    world.ok(&format!("{CREATE}&ReplicationGroupId=shop")).await;
    let change = |snapshot: &mut Snapshot| {
        snapshot.taken_from = Some((String::from("shop-002"), "us-east-1b".parse().unwrap()));
        true
    };
    world
        .catalog
        .update::<Snapshot>("s1", change)
        .await
        .unwrap();
    let describe = "Action=DescribeSnapshots&CacheClusterId";
    let found = world.ok(&format!("{describe}=shop-002")).await;
    let zone = "Snapshot/PreferredAvailabilityZone";
    assert_eq!(found.texts(zone), ["us-east-1b"]);
    assert_eq!(found.texts("Snapshot/CacheClusterCreateTime").len(), 1);
    let other = world.ok(&format!("{describe}=shop-001")).await;
    assert!(other.texts("Snapshot/SnapshotName").is_empty());
}

#[tokio::test]
async fn memcached_has_no_snapshots() {
    let world = ApiFixture::new().await;
    world.ok(&format!("{CLUSTER}mem&Engine=memcached")).await;
    world.settle("mem").await;
    let snapshot = format!("{CREATE}&CacheClusterId=mem");
    world
        .refuses(&snapshot, "SnapshotFeatureNotSupportedFault", "memcached")
        .await;
}
