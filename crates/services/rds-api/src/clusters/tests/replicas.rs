//! Tests of the API for Aurora replica clusters: creation, description, refused operations and promotion.

use quorate_rds::clusters::model::{ClusterRestoreSource, ClusterStatus};

use crate::tests::fixture::ApiFixture;

const REPLICATE: &str = "Action=CreateDBCluster&Engine=aurora-postgresql&DBClusterIdentifier=";
const OF_ONE: &str = "&ReplicationSourceIdentifier=arn:aws:rds:us-east-1:123456789012:cluster:one";
const PROMOTE: &str = "Action=PromoteReadReplicaDBCluster&DBClusterIdentifier=";

/// Creates the test cluster `one`, and its replica cluster `two`, which has no DB instance yet.
async fn with_replica() -> ApiFixture {
    let world = ApiFixture::new().await;
    world.cluster_with("one", &["one-1"]).await;
    world.with_volume("one").await;
    let answer = world.ok(&format!("{REPLICATE}two{OF_ONE}")).await;
    let source = answer.text("DBCluster/ReplicationSourceIdentifier");
    assert_eq!(source, OF_ONE.split_once('=').map(|(_, arn)| arn));
    world
}

#[tokio::test]
async fn a_replica_begins_as_a_clone_and_both_clusters_report_it() {
    let world = with_replica().await;
    let replica = world.cluster("two").await.record;
    let source = world.cluster("one").await.record;
    assert_eq!(replica.followed(), Some(source.resource_id.as_str()));
    assert_eq!(
        replica.settings.master_verifier,
        source.settings.master_verifier
    );
    let from = replica.restore.unwrap().from;
    assert!(
        matches!(&from, ClusterRestoreSource::Cluster { resource_id, shares_pages: true, .. } if *resource_id == source.resource_id)
    );
    let answer = world
        .ok("Action=DescribeDBClusters&DBClusterIdentifier=one")
        .await;
    let replicas = answer.texts("ReadReplicaIdentifiers/ReadReplicaIdentifier");
    assert_eq!(replicas, ["arn:aws:rds:us-east-1:123456789012:cluster:two"]);
}

#[tokio::test]
async fn what_a_replica_and_its_source_cannot_do_is_refused() {
    let world = with_replica().await;
    let state = "InvalidDBClusterStateFault";
    let chain = OF_ONE.replace(":one", ":two");
    world
        .change_cluster("two", |cluster| {
            cluster.restore = None;
            cluster.status = ClusterStatus::Available;
        })
        .await;
    for (query, code) in [
        (
            format!("{REPLICATE}three{OF_ONE}&MasterUsername=app"),
            "InvalidParameterCombination",
        ),
        (
            format!("{REPLICATE}three&ReplicationSourceIdentifier=none"),
            "DBClusterNotFoundFault",
        ),
        (format!("{REPLICATE}three{chain}"), state),
        (
            "Action=ModifyDBCluster&DBClusterIdentifier=two&MasterUserPassword=other-secret".into(),
            state,
        ),
        (
            "Action=DeleteDBCluster&DBClusterIdentifier=one&SkipFinalSnapshot=true".into(),
            state,
        ),
        (format!("{PROMOTE}one"), state),
    ] {
        let (_, refused, message) = world.refused(&query).await;
        assert_eq!(refused, code, "{query}: {message}");
    }
}

#[tokio::test]
async fn a_promoted_replica_has_its_sources_present_password_and_no_source() {
    let world = with_replica().await;
    world
        .change_cluster("two", |cluster| {
            cluster.restore = None;
            cluster.status = ClusterStatus::Available;
            cluster.writer = Some("two-1".into());
        })
        .await;
    let verifier = quorate_rds::model::PasswordVerifier::scram("changed-since");
    let changed = verifier.clone();
    world
        .change_cluster("one", |cluster| cluster.settings.master_verifier = changed)
        .await;
    let answer = world.ok(&format!("{PROMOTE}two")).await;
    assert_eq!(answer.text("DBCluster/Status"), Some("promoting"));
    let replica = world.cluster("two").await.record;
    assert_eq!(replica.followed(), None, "its writer begins again");
    assert!(replica.replicates.is_some(), "until then it is one");
    assert_eq!(replica.settings.master_verifier, verifier);
}
