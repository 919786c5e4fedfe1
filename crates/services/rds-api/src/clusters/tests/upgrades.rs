//! Tests of clusters' version upgrades.

use quorate_rds::clusters::model::{ClusterStatus, ReplicaClusterSource};

use crate::tests::fixture::ApiFixture;

const MODIFY: &str = "Action=ModifyDBCluster&DBClusterIdentifier=one&EngineVersion=16.9";
const ALLOW: &str = "&AllowMajorVersionUpgrade=true";

#[tokio::test]
async fn an_upgrade_waits_with_its_groups_and_is_taken_back() {
    let world = ApiFixture::new().await;
    world.cluster_with("one", &["a"]).await;
    let (_, code, message) = world.refused(MODIFY).await;
    assert_eq!(code, "InvalidParameterCombination");
    assert!(message.contains("AllowMajorVersionUpgrade"), "{message}");
    let answer = world.ok(&format!("{MODIFY}{ALLOW}")).await;
    let text = answer.text("PendingModifiedValues/EngineVersion");
    assert_eq!(text, Some("16.9"));
    assert_eq!(answer.text("DBCluster/Status"), Some("available"));
    let cluster = world.cluster("one").await.record;
    assert!(cluster.settings.engine_version.starts_with("15."));
    let upgrade = cluster.pending.upgrade.unwrap();
    let groups = (upgrade.major.parameter_group, upgrade.member_group);
    let default = "default.aurora-postgresql16";
    assert_eq!(groups, (default.to_owned(), Some(default.to_owned())));

    let present = MODIFY.replace("16.9", "15");
    world.ok(&present).await;
    assert!(world.cluster("one").await.record.pending.is_empty());
    let at_once = format!("{MODIFY}{ALLOW}&ApplyImmediately=true");
    let answer = world.ok(&at_once).await;
    assert_eq!(answer.text("DBCluster/Status"), Some("upgrading"));
}

#[tokio::test]
async fn groups_of_ones_own_are_followed_by_others_that_are_named() {
    let world = ApiFixture::new().await;
    world.cluster_with("one", &["a"]).await;
    let create = "Action=CreateDBParameterGroup&DBParameterGroupName=own&DBParameterGroupFamily=aurora-postgresql16";
    world.ok(&format!("{create}&Description=d")).await;
    let custom = |name: &str| name.to_owned();
    world
        .change_cluster("one", |cluster| {
            let member = cluster.members.get_mut("a").unwrap();
            member.parameter_group = custom("own15");
        })
        .await;
    let (_, _, message) = world.refused(&format!("{MODIFY}{ALLOW}")).await;
    assert!(
        message.contains("DB instance parameter group own15 is custom"),
        "{message}"
    );
    let named = format!("{MODIFY}{ALLOW}&DBInstanceParameterGroupName=own");
    world.ok(&named).await;
    let delete = "Action=DeleteDBParameterGroup&DBParameterGroupName=own";
    assert_eq!(
        world.refused(delete).await.1,
        "InvalidDBParameterGroupState"
    );
    let alone = "Action=ModifyDBCluster&DBClusterIdentifier=one&DBInstanceParameterGroupName=own";
    assert_eq!(world.refused(alone).await.1, "InvalidParameterCombination");
}

#[tokio::test]
async fn clusters_that_follow_or_have_no_engine_keep_their_version() {
    let world = ApiFixture::new().await;
    world.cluster_with("one", &["a"]).await;
    let upgrade = format!("{MODIFY}{ALLOW}");
    let source = ReplicaClusterSource {
        id: "two".into(),
        resource_id: "cluster-TWO".into(),
        promoted: false,
    };
    let replicates = |source| {
        move |cluster: &mut quorate_rds::clusters::model::Cluster| cluster.replicates = source
    };
    world.change_cluster("one", replicates(Some(source))).await;
    let (_, code, message) = world.refused(&upgrade).await;
    assert_eq!(code, "InvalidDBClusterStateFault");
    assert!(message.contains("promote it first"), "{message}");
    world.change_cluster("one", replicates(None)).await;
    world
        .change_cluster("one", |cluster| cluster.writer = None)
        .await;
    let (_, _, message) = world.refused(&upgrade).await;
    assert!(message.contains("no DB instance"), "{message}");

    // Cloning a cluster must be refused during its major upgrade, because the volume's data may be of either version.
    world
        .change_cluster("one", |cluster| cluster.status = ClusterStatus::Upgrading)
        .await;
    world.with_volume("one").await;
    let clone = "Action=RestoreDBClusterToPointInTime&SourceDBClusterIdentifier=one&DBClusterIdentifier=two";
    let (_, code, _) = world
        .refused(&format!("{clone}&UseLatestRestorableTime=true"))
        .await;
    assert_eq!(code, "InvalidDBClusterStateFault");
}

#[tokio::test]
async fn a_later_minor_version_that_hosts_have_waits_or_is_applied_at_once() {
    let world = ApiFixture::new().await;
    world.cluster_with("one", &["a"]).await;
    world
        .change_cluster("one", |c| c.settings.engine_version = "15.17".into())
        .await;
    let to = |version| MODIFY.replace("16.9", version);
    let (_, _, message) = world.refused(&to("15.19")).await;
    assert!(message.contains("Cannot find upgrade target"), "{message}");
    let answer = world.ok(&to("15.18")).await;
    let text = answer.text("PendingModifiedValues/EngineVersion");
    assert_eq!(text, Some("15.18"));
    assert_eq!(answer.text("DBCluster/EngineVersion"), Some("15.17"));
    world.ok(&to("15.17")).await;
    assert!(world.cluster("one").await.record.pending.is_empty());
    let at_once = format!("{}&ApplyImmediately=true", to("15.18"));
    let answer = world.ok(&at_once).await;
    assert_eq!(answer.text("DBCluster/Status"), Some("upgrading"));
}
