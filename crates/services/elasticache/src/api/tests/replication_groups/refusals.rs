//! Requests for replication groups that are refused.

use super::*;

/// Test cases: the query string from the group's name on, the expected error code, and part of the message.
const REFUSALS: &[(&str, &str, &str)] = &[
    ("a&CacheNodeType=x", "MalformedQueryString", ""),
    ("a--b", "InvalidParameterValue", "two consecutive hyphens"),
    ("1a", "InvalidParameterValue", "begin with a letter"),
    (
        "a&NumCacheClusters=7",
        "InvalidParameterValue",
        "between 1 and 6",
    ),
    (
        "a&NumCacheClusters=0",
        "InvalidParameterValue",
        "between 1 and 6",
    ),
    (
        "a&NumNodeGroups=0",
        "InvalidParameterValue",
        "between 1 and 500",
    ),
    (
        "a&NumNodeGroups=501",
        "InvalidParameterValue",
        "between 1 and 500",
    ),
    (
        "a&ReplicasPerNodeGroup=6",
        "InvalidParameterValue",
        "between 0 and 5",
    ),
    (
        "a&AutomaticFailoverEnabled=true",
        "InvalidParameterCombination",
        "at least 2",
    ),
    (
        "a&NumCacheClusters=2&MultiAZEnabled=true",
        "InvalidParameterCombination",
        "Automatic failover",
    ),
    ("a&Engine=oracle", "InvalidParameterValue", "redis, valkey"),
    (
        "a&Engine=memcached",
        "InvalidParameterValue",
        "CreateCacheCluster",
    ),
    (
        "a&Engine=valkey",
        "InsufficientCacheClusterCapacity",
        "valkey-server",
    ),
    (
        "a&EngineVersion=5.0.6",
        "InvalidParameterCombination",
        "7.0.15",
    ),
    (
        "a&AuthToken=0123456789abcdef",
        "InvalidParameterCombination",
        "TransitEncryptionEnabled",
    ),
    (
        "a&TransitEncryptionEnabled=true&AuthToken=short",
        "InvalidParameterValue",
        "AuthToken",
    ),
    (
        "a&UserGroupIds.member.1=g&TransitEncryptionEnabled=true",
        "UserGroupNotFound",
        "g",
    ),
    ("a&SnapshotName=none", "SnapshotNotFoundFault", "none"),
    (
        "a&CacheParameterGroupName=none",
        "CacheParameterGroupNotFound",
        "none",
    ),
    (
        "a&EngineVersion=7.0&CacheParameterGroupName=default.redis6.x",
        "InvalidParameterCombination",
        "redis7",
    ),
    (
        "a&CacheSubnetGroupName=none",
        "CacheSubnetGroupNotFoundFault",
        "none",
    ),
    (
        "a&PreferredCacheClusterAZs.AvailabilityZone.1=eu-west-1a",
        "InvalidParameterValue",
        "us-east-1a",
    ),
    (
        "a&SnapshotRetentionLimit=36",
        "InvalidParameterValue",
        "SnapshotRetentionLimit",
    ),
    (
        "a&SnapshotWindow=04:00",
        "InvalidParameterValue",
        "SnapshotWindow",
    ),
    ("a&Port=80", "InvalidParameterValue", "Port"),
    (
        "a&NumNodeGroups=2&AutomaticFailoverEnabled=false",
        "InvalidParameterValue",
        "cluster mode",
    ),
    (
        "a&NumNodeGroups=2&EngineVersion=6.2.7",
        "InvalidParameterCombination",
        "version 7.0",
    ),
    (
        "a&TransitEncryptionMode=preferred",
        "InvalidParameterCombination",
        "requires TransitEncryptionEnabled",
    ),
    (
        "a&PrimaryClusterId=x",
        "InvalidParameterCombination",
        "PrimaryClusterId",
    ),
];

#[tokio::test]
async fn bad_input_is_refused_with_a_sentence() {
    let world = ApiFixture::new().await;
    let token = "&AuthToken=0123456789abcdef";
    for (more, code, words) in REFUSALS {
        world.refuses(&format!("{GROUP}{more}"), code, words).await;
    }
    let both = format!("{GROUP}a{token}&UserGroupIds.member.1=g&TransitEncryptionEnabled=true");
    world
        .refuses(&both, "InvalidParameterCombination", "both")
        .await;
    let node = GROUP.replace("cache.t3.micro", "cache.t9.huge");
    world
        .refuses(
            &format!("{node}a"),
            "InvalidParameterValue",
            "cache.t9.huge",
        )
        .await;
    assert!(world.endpoints().await.is_empty());
}

#[tokio::test]
async fn hosts_without_sentinel_or_engine_are_named() {
    let redis = [(CacheEngine::Redis, "7.0.15")];
    let world = ApiFixture::with(&redis, false, false).await;
    let failover = format!("{GROUP}a&NumCacheClusters=2&AutomaticFailoverEnabled=true");
    world
        .refuses(
            &failover,
            "InsufficientCacheClusterCapacity",
            "redis-sentinel",
        )
        .await;
    world.ok(&format!("{GROUP}a&NumCacheClusters=2")).await;
    let cluster = format!("{GROUP}b&NumNodeGroups=2");
    world
        .refuses(&cluster, "InvalidParameterCombination", "--network host")
        .await;
    let empty = ApiFixture::with(&[], true, true).await;
    empty
        .refuses(
            &format!("{GROUP}a"),
            "InsufficientCacheClusterCapacity",
            "redis-server",
        )
        .await;
    let starting = ApiFixture::over(quorate_control::Catalog::in_memory(), true);
    starting
        .refuses(&format!("{GROUP}a"), "ServiceUnavailable", "yet")
        .await;
}

#[tokio::test]
async fn a_change_that_is_stuck_lets_a_snapshot_and_the_removal_of_a_replica_pass() {
    use crate::model::{Cache, CacheStatus, MemberNumber, QueuedCacheOperation, ShardNumber};
    let world = ApiFixture::new().await;
    world.group("g").await;
    let (shard, failing) = (ShardNumber(1), MemberNumber(3));
    let hold_up = |cache: &mut Cache| {
        cache.status = CacheStatus::Modifying;
        cache.status_detail = Some(String::from("an engine does not start"));
        cache.orders = vec![QueuedCacheOperation::MakePrimary(shard, failing)];
    };
    world.change("g", hold_up).await;
    let snapshot = "Action=CreateSnapshot&ReplicationGroupId=g&SnapshotName=kept";
    world.ok(snapshot).await;
    let cache = world.cache("g").await;
    assert!(cache.is_stuck() && matches!(cache.orders[0], QueuedCacheOperation::Snapshot { .. }));
    let decrease = "Action=DecreaseReplicaCount&ReplicationGroupId=g&ApplyImmediately=true";
    let named = format!("{decrease}&ReplicasToRemove.member.1=g-003");
    world.ok(&named).await;
    let orders = world.cache("g").await.orders;
    assert_eq!(orders.len(), 2, "{orders:?}");
    assert_eq!(
        orders[0],
        QueuedCacheOperation::Remove(shard, vec![failing])
    );
}
