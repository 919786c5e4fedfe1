//! Requests for another major version.

use quorate_rds::model::HostEngineList;

use super::fixture::ApiFixture;

const MODIFY: &str =
    "Action=ModifyDBInstance&DBInstanceIdentifier=one&AllowMajorVersionUpgrade=true";

#[tokio::test]
async fn later_major_versions_are_targets_of_upgrades() {
    let world = ApiFixture::new().await;
    let describe = "Action=DescribeDBEngineVersions&Engine=postgres&EngineVersion=15.17";
    let answer = world.ok(describe).await;
    let answer = &answer.all("DBEngineVersion")[0];
    let targets = answer.all("ValidUpgradeTarget/UpgradeTarget");
    let reported = targets.iter().map(|target| {
        let text = |name| target.text(name).unwrap();
        (text("EngineVersion"), text("IsMajorVersionUpgrade"))
    });
    assert_eq!(
        reported.collect::<Vec<_>>(),
        [("15.18", "false"), ("16.9", "true")]
    );
}

#[tokio::test]
async fn a_major_version_waits_with_the_parameter_group_that_it_needs() {
    let world = ApiFixture::new().await;
    world.available("one", "&EngineVersion=15.18").await;
    for (requested, view) in [("16", "16.9"), ("16.4", "16.4"), ("16.9", "16.9")] {
        let answer = world
            .ok(&format!("{MODIFY}&EngineVersion={requested}"))
            .await;
        let pending = answer.text("PendingModifiedValues/EngineVersion");
        assert_eq!(pending, Some(view), "{requested}");
        let instance = world.instance("one").await;
        assert_eq!(instance.settings.parameter_group, "default.postgres15");
        let pending = instance.pending;
        assert_eq!(pending.engine_version.as_deref(), Some("16.9"));
        assert_eq!(
            pending.parameter_group.as_deref(),
            Some("default.postgres16")
        );
        assert!(!pending.apply_now);
    }
    world.ok(&format!("{MODIFY}&EngineVersion=15.18")).await;
    assert!(world.instance("one").await.pending.is_empty());
}

#[tokio::test]
async fn a_group_of_ones_own_is_followed_by_one_that_is_named() {
    let world = ApiFixture::new().await;
    for family in ["postgres15", "postgres16"] {
        let create = "Action=CreateDBParameterGroup&Description=d";
        let named = format!("&DBParameterGroupName=of-{family}&DBParameterGroupFamily={family}");
        world.ok(&format!("{create}{named}")).await;
    }
    world
        .available(
            "one",
            "&EngineVersion=15.18&DBParameterGroupName=of-postgres15",
        )
        .await;
    let upgrade = format!("{MODIFY}&EngineVersion=16.9");
    let (_, code, message) = world.refused(&upgrade).await;
    assert_eq!(code, "InvalidParameterCombination");
    assert!(
        message.contains("group of-postgres15 is custom"),
        "{message}"
    );
    let named = |group: &str| format!("{upgrade}&DBParameterGroupName={group}");
    let (_, _, message) = world.refused(&named("of-postgres15")).await;
    assert!(
        message.contains("DBParameterGroupFamily postgres16"),
        "{message}"
    );
    world.ok(&named("of-postgres16")).await;
    let instance = world.instance("one").await;
    assert_eq!(instance.settings.parameter_group, "of-postgres15");
    assert_eq!(
        instance.pending.parameter_group.as_deref(),
        Some("of-postgres16")
    );
    let delete = "Action=DeleteDBParameterGroup&DBParameterGroupName=of-postgres16";
    assert_eq!(
        world.refused(delete).await.1,
        "InvalidDBParameterGroupState"
    );
}

#[tokio::test]
async fn a_replica_goes_with_its_source_and_a_host_without_the_version_stands_in_the_way() {
    let world = ApiFixture::new().await;
    world.available("one", "&EngineVersion=15.18").await;
    let upgrade = format!("{MODIFY}&EngineVersion=16.9");
    let older = world.refused(&format!("{MODIFY}&EngineVersion=14.9")).await;
    assert!(
        older.2.contains("Cannot find upgrade target from 15.18"),
        "{older:?}"
    );

    let replica = "Action=CreateDBInstanceReadReplica&SourceDBInstanceIdentifier=one";
    world
        .ok(&format!("{replica}&DBInstanceIdentifier=copy"))
        .await;
    world.settle("copy").await;
    let of_replica = upgrade.replace("=one", "=copy");
    let refused = world.refused(&of_replica).await;
    assert!(
        refused.2.contains("together with its source: upgrade one"),
        "{refused:?}"
    );
    world.ok(&upgrade).await;

    let without = |host: &mut HostEngineList| {
        host.engines.retain(|engine| engine.version != "16.9");
        true
    };
    world.catalog.update("us-east-1a-1", without).await.unwrap();
    let (_, code, message) = world.refused(&upgrade).await;
    assert_eq!(code, "InsufficientDBInstanceCapacity");
    assert!(
        message.contains("quorate engine add postgres:16.9"),
        "{message}"
    );
}
