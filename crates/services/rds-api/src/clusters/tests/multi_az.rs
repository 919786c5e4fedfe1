//! Tests of Multi-AZ DB clusters: the records that requests write, the requests that are refused, and the responses.

use quorate_base::{Epoch, NodeId, UnixMillis};
use quorate_control::Endpoint;
use quorate_rds::clusters::model::MemberIdentifierIndex;
use quorate_rds::clusters::multi_az_endpoints::endpoints;
use quorate_rds::model::{
    Instance, InstanceMemberLifecycle, InstanceStatus, QueuedInstanceOperation, id_of_cluster,
};

use crate::tests::fixture::ApiFixture;

const CREATE: &str = "Action=CreateDBCluster&Version=2014-10-31&Engine=postgres&DBClusterInstanceClass=db.m5d.large\
     &MasterUsername=app&MasterUserPassword=secret99&AllocatedStorage=100&DBClusterIdentifier=";
const GROUP: &str = "Action=CreateDBClusterParameterGroup&Version=2014-10-31&DBParameterGroupFamily=postgres15\
     &Description=d&DBClusterParameterGroupName=tuned";

fn node(letter: char) -> NodeId {
    format!("us-east-1{letter}-1").parse().unwrap()
}

/// Makes a Multi-AZ DB cluster available as the controller would, with its writer in zone a and its readers in zones b and c.
fn place(instance: &mut Instance) {
    let topology = &mut instance.topology;
    topology.primary = Some(node('a'));
    topology.second = Some(node('c'));
    topology.serving = Some(Epoch::FIRST);
    for (port, letter) in (20_001..).zip(['a', 'b', 'c']) {
        topology.place(&node(letter), UnixMillis(0));
        topology.set_state(
            &node(letter),
            InstanceMemberLifecycle::Running,
            UnixMillis(0),
        );
        topology.set_address(&node(letter), ([127, 0, 0, 1], port).into());
    }
    instance.status = InstanceStatus::Available;
}

async fn trio() -> (ApiFixture, String) {
    let world = ApiFixture::new().await;
    world.ok(&format!("{CREATE}Trio&EngineVersion=15")).await;
    let id = id_of_cluster("trio");
    world.change(&id, place).await;
    (world, id)
}

#[tokio::test]
async fn a_cluster_comes_with_its_instances_endpoints_and_names() {
    let world = ApiFixture::new().await;
    world.ok(GROUP).await;
    let answer = world
        .ok(&format!(
            "{CREATE}Trio&EngineVersion=15&DatabaseName=shop&DBClusterParameterGroupName=tuned&Iops=1000&StorageType=io1"
        ))
        .await;
    for (field, value) in [
        ("DBClusterIdentifier", "trio"),
        ("Status", "creating"),
        ("DBClusterInstanceClass", "db.m5d.large"),
        ("AllocatedStorage", "100"),
        ("Iops", "1000"),
        ("DatabaseName", "shop"),
        ("DBClusterParameterGroup", "tuned"),
        ("MultiAZ", "true"),
    ] {
        assert_eq!(
            answer.text(&format!("DBCluster/{field}")),
            Some(value),
            "{field}"
        );
    }
    let names = ["trio-instance-1", "trio-instance-2", "trio-instance-3"];
    for name in names {
        assert!(
            world
                .catalog
                .read::<MemberIdentifierIndex>(name)
                .await
                .unwrap()
                .is_some()
        );
        let endpoint = format!("rds:{name}");
        assert!(
            world
                .catalog
                .read::<Endpoint>(&endpoint)
                .await
                .unwrap()
                .is_some()
        );
    }
    let taken = format!("{}trio-instance-1", crate::tests::fixture::CREATE);
    assert_eq!(world.refused(&taken).await.1, "DBInstanceAlreadyExists");
    let (_, code, why) = world
        .refused("Action=DeleteDBClusterParameterGroup&Version=2014-10-31&DBClusterParameterGroupName=tuned")
        .await;
    assert_eq!(code, "InvalidDBParameterGroupState", "{why}");
    // Creating a DB instance succeeds although a Multi-AZ DB cluster has the same name.
    world.available("trio", "").await;
}

#[tokio::test]
async fn requests_that_break_a_rule_are_refused_and_leave_nothing() {
    let world = ApiFixture::new().await;
    for (change, code) in [
        ("1x", "InvalidParameterValue"),
        ("x&StorageType=gp2", "InvalidParameterCombination"),
        ("x&MaxAllocatedStorage=500", "InvalidParameterCombination"),
        ("x&OptionGroupName=o", "InvalidParameterCombination"),
        ("x&BackupRetentionPeriod=0", "InvalidParameterValue"),
        ("x&AvailabilityZones.member.1=mars", "InvalidParameterValue"),
        ("x&EngineVersion=9.6", "InvalidParameterCombination"),
        (
            "x&DBClusterParameterGroupName=none",
            "DBClusterParameterGroupNotFound",
        ),
    ] {
        let (_, found, why) = world.refused(&format!("{CREATE}{change}")).await;
        assert_eq!(found, code, "{change}: {why}");
    }
    assert!(world.catalog.list::<Instance>().await.unwrap().is_empty());
}

#[tokio::test]
async fn endpoints_lead_to_the_writer_the_readers_and_each_instance() {
    let (world, id) = trio().await;
    let mut instance = world.instance(&id).await;
    let ports = |instance: &Instance, endpoint: &str| {
        let endpoints = endpoints(&id, instance);
        let targets = &endpoints[endpoint].targets;
        targets
            .iter()
            .map(|target| target.port())
            .collect::<Vec<_>>()
    };
    assert_eq!(ports(&instance, "rds-cluster-ro:trio"), [20_002, 20_003]);
    assert_eq!(ports(&instance, "rds:trio-instance-1"), [20_001]);
    assert_eq!(ports(&instance, "rds:trio-instance-3"), [20_003]);
    for letter in ['b', 'c'] {
        instance.topology.set_state(
            &node(letter),
            InstanceMemberLifecycle::Building,
            UnixMillis(1),
        );
    }
    assert_eq!(
        ports(&instance, "rds-cluster-ro:trio"),
        [20_001],
        "the writer reads, too"
    );
    assert!(ports(&instance, "rds:trio-instance-2").is_empty());
}

#[tokio::test]
async fn a_failover_may_name_a_reader_and_instances_may_only_restart() {
    let (world, id) = trio().await;
    let failover = "Action=FailoverDBCluster&Version=2014-10-31&DBClusterIdentifier=trio&TargetDBInstanceIdentifier=";
    assert_eq!(
        world.refused(&format!("{failover}trio-instance-1")).await.1,
        "InvalidParameterCombination"
    );
    let answer = world.ok(&format!("{failover}trio-instance-3")).await;
    assert_eq!(answer.text("DBCluster/Status"), Some("failing-over"));
    let record = world.instance(&id).await;
    assert_eq!(
        record.order,
        Some(QueuedInstanceOperation::RebootWithFailover)
    );
    assert_eq!(record.cluster.unwrap().next_writer, Some(node('c').zone()));

    let replica = "Action=CreateDBInstanceReadReplica&Version=2014-10-31&SourceDBClusterIdentifier=trio\
                   &DBInstanceIdentifier=copy";
    let (world, id) = trio().await;
    let copy = world.ok(replica).await;
    let source = copy.text("DBInstance/ReadReplicaSourceDBClusterIdentifier");
    assert_eq!(source, Some("trio"));
    assert_eq!(world.instance("copy").await.source, Some(id.clone()));
    let on = |action: &str| {
        format!("Action={action}&Version=2014-10-31&DBInstanceIdentifier=trio-instance-2")
    };
    let (_, code, why) = world.refused(&on("ModifyDBInstance")).await;
    assert_eq!(code, "InvalidDBInstanceState", "{why}");
    let answer = world.ok(&on("RebootDBInstance")).await;
    assert_eq!(
        answer.text("DBInstance/DBInstanceStatus"),
        Some("rebooting")
    );
    let record = world.instance(&id).await;
    assert_eq!(record.cluster.unwrap().restart, Some(node('b').zone()));
    let all = world
        .ok("Action=DescribeDBInstances&Version=2014-10-31")
        .await;
    assert_eq!(all.texts("DBInstance/DBClusterIdentifier"), ["trio"; 3]);
}
