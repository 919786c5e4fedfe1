//! Major version upgrades, from the API call through the controller's steps.

use quorate_rds::controller::plan_modification;
use quorate_rds::model::{
    Instance, InstanceStatus, MajorUpgrade, MajorUpgradeStage, Snapshot, SnapshotStatus,
};

use super::poll;
use crate::tests::fixture::ApiFixture as Region;

async fn next(region: &Region) -> Instance {
    let world = poll(region);
    let plan = plan_modification(&world, world.instances.iter().next().unwrap()).unwrap();
    region.catalog.commit(plan.txn).await.unwrap();
    region.instance("one").await
}

#[tokio::test]
async fn the_earlier_version_stays_until_its_data_is_saved_and_brought_over() {
    let region = Region::new().await;
    region.available("one", "&EngineVersion=15.18").await;
    let modify = "Action=ModifyDBInstance&DBInstanceIdentifier=one&EngineVersion=16.9";
    let query = format!("{modify}&AllowMajorVersionUpgrade=true&ApplyImmediately=true");
    region.ok(&query).await;
    let begun = next(&region).await;
    assert_eq!(
        (begun.status, begun.order),
        (InstanceStatus::Upgrading, None)
    );
    assert_eq!(begun.settings.engine_version, "15.18");
    assert_eq!(begun.settings.parameter_group, "default.postgres15");
    let upgrade = begun.upgrade.unwrap();
    assert_eq!(
        (upgrade.to.as_str(), &upgrade.stage),
        ("16.9", &MajorUpgradeStage::Checking)
    );
    assert_eq!(upgrade.parameter_group, "default.postgres16");
    assert!(begun.pending.is_empty());
    let describe = "Action=DescribeDBInstances&DBInstanceIdentifier=one";
    let view = region.ok(describe).await;
    let pending = view.text("PendingModifiedValues/EngineVersion");
    assert_eq!(pending, Some("16.9"));

    let checked = |instance: &mut Instance| {
        instance.upgrade.as_mut().unwrap().stage = MajorUpgradeStage::Checked;
    };
    region.change("one", checked).await;
    let Some(MajorUpgradeStage::Saving(id)) = next(&region).await.upgrade.map(|u| u.stage) else {
        panic!("a snapshot comes first");
    };
    assert!(id.starts_with("rds:preupgrade-one-15-18-to-16-9-"), "{id}");
    let taken = |snapshot: &mut Snapshot| {
        snapshot.status = SnapshotStatus::Available;
        true
    };
    region.catalog.update(&id, taken).await.unwrap();
    let stage = next(&region).await.upgrade.map(|upgrade| upgrade.stage);
    assert_eq!(stage, Some(MajorUpgradeStage::Changing));
}

#[tokio::test]
async fn replicas_are_upgraded_with_their_source_or_keep_their_version_with_it() {
    let region = Region::new().await;
    region.available("one", "&EngineVersion=15.18").await;
    let replica = "Action=CreateDBInstanceReadReplica&SourceDBInstanceIdentifier=one";
    let ask = format!("{replica}&DBInstanceIdentifier=two");
    region.ok(&ask).await;
    region.settle("two").await;
    let plan_two = || {
        let world = poll(&region);
        let two = world.instances.iter().find(|i| i.id == "two").unwrap();
        plan_modification(&world, two)
    };
    let upgrade = MajorUpgrade {
        stage: MajorUpgradeStage::Changing,
        ..MajorUpgrade::new(
            String::from("16.9"),
            None,
            String::from("default.postgres16"),
        )
    };
    let changing = |one: &mut Instance| one.upgrade = Some(upgrade.clone());
    region.change("one", changing).await;
    region
        .catalog
        .commit(plan_two().unwrap().txn)
        .await
        .unwrap();
    let two = region.instance("two").await;
    assert_eq!(
        (two.status, two.upgrade.as_ref()),
        (InstanceStatus::Upgrading, Some(&upgrade))
    );
    assert!(plan_two().is_none(), "its agent waits for the source");
    let promote = "Action=PromoteReadReplica&DBInstanceIdentifier=two";
    region.ok(promote).await;
    let kept = two.clone();
    region.change("two", |two| *two = kept.clone()).await;

    region.change("one", |one| one.upgrade = None).await;
    region
        .catalog
        .commit(plan_two().unwrap().txn)
        .await
        .unwrap();
    let two = region.instance("two").await;
    assert_eq!((two.status, two.upgrade), (InstanceStatus::Available, None));
    assert!(plan_two().is_none());
}

#[tokio::test]
async fn a_paused_replica_keeps_its_source_from_being_upgraded() {
    let region = Region::new().await;
    region.available("one", "&EngineVersion=15.18").await;
    let replica = "Action=CreateDBInstanceReadReplica&SourceDBInstanceIdentifier=one";
    let ask = format!("{replica}&DBInstanceIdentifier=two");
    region.ok(&ask).await;
    region.settle("two").await;
    let pause = |two: &mut Instance| two.is_replication_paused = true;
    region.change("two", pause).await;
    let modify = "Action=ModifyDBInstance&DBInstanceIdentifier=one&EngineVersion=16.9";
    let query = format!("{modify}&AllowMajorVersionUpgrade=true&ApplyImmediately=true");
    region.ok(&query).await;
    let kept = next(&region).await;
    assert!(kept.upgrade.is_none() && kept.pending.is_empty());
}

#[tokio::test]
async fn an_instance_that_failed_meanwhile_keeps_its_version() {
    let region = Region::new().await;
    region.available("one", "&EngineVersion=15.18").await;
    let modify = "Action=ModifyDBInstance&DBInstanceIdentifier=one&EngineVersion=16.9";
    let query = format!("{modify}&AllowMajorVersionUpgrade=true&ApplyImmediately=true");
    region.ok(&query).await;
    assert!(next(&region).await.upgrade.is_some());
    region
        .change("one", |one| one.status = InstanceStatus::Failed)
        .await;
    let kept = next(&region).await;
    assert_eq!((kept.status, kept.upgrade), (InstanceStatus::Failed, None));
    region.ok(&query).await;
    assert!(next(&region).await.pending.is_empty());
    let events = region.ok("Action=DescribeEvents").await;
    let reported = events.texts("Event/Message");
    let refused = reported
        .iter()
        .filter(|reported| reported.contains("is not upgraded to version 16.9"));
    assert_eq!(refused.count(), 2, "{reported:?}");
}
