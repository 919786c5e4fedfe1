//! Which modifications apply at once, and which become pending.

use quorate_rds::model::InstanceStatus;

use super::fixture::{ApiFixture, CREATE};

const MODIFY: &str = "Action=ModifyDBInstance&DBInstanceIdentifier=one";

async fn world() -> ApiFixture {
    let world = ApiFixture::new().await;
    world.available("one", "&EngineVersion=15.17").await;
    world
}

#[tokio::test]
async fn settings_without_engine_work_change_with_the_answer() {
    let world = world().await;
    world
        .ok(&format!(
            "{MODIFY}&BackupRetentionPeriod=7&CopyTagsToSnapshot=true&PubliclyAccessible=true\
             &PreferredBackupWindow=10:00-11:00&VpcSecurityGroupIds.VpcSecurityGroupId.1=sg-2&MaxAllocatedStorage=100"
        ))
        .await;
    let instance = world.instance("one").await;
    assert!(instance.pending.is_empty() && !instance.pending.apply_now);
    assert_eq!(instance.settings.backup_retention_days, 7);

    assert_eq!(instance.settings.security_groups, ["sg-2"]);
    assert_eq!(instance.settings.max_allocated_storage_gib, Some(100));
}

#[tokio::test]
async fn the_storage_type_and_the_end_of_backups_wait_for_the_window() {
    let world = world().await;
    let answer = world
        .ok(&format!("{MODIFY}&StorageType=gp3&BackupRetentionPeriod=0"))
        .await;
    for (member, present, pending) in [
        ("StorageType", Some("gp2"), "gp3"),
        ("Iops", None, "3000"),
        ("BackupRetentionPeriod", Some("1"), "0"),
    ] {
        assert_eq!(answer.text(&format!("DBInstance/{member}")), present);
        assert_eq!(
            answer.text(&format!("PendingModifiedValues/{member}")),
            Some(pending)
        );
    }
    world
        .ok(&format!("{MODIFY}&StorageType=gp2&BackupRetentionPeriod=1"))
        .await;
    assert!(world.instance("one").await.pending.is_empty());
}

#[tokio::test]
async fn work_for_an_engine_waits_and_shows_as_pending() {
    let world = world().await;
    let answer = world
        .ok(&format!(
            "{MODIFY}&DBInstanceClass=db.t3.small&AllocatedStorage=40&MultiAZ=true&EngineVersion=15.18&DBPortNumber=5433"
        ))
        .await;
    assert_eq!(answer.text("DBInstanceStatus"), Some("available"));
    for (path, text) in [
        ("PendingModifiedValues/DBInstanceClass", "db.t3.small"),
        ("PendingModifiedValues/AllocatedStorage", "40"),
        ("PendingModifiedValues/MultiAZ", "true"),
        ("PendingModifiedValues/EngineVersion", "15.18"),
        ("PendingModifiedValues/Port", "5433"),
    ] {
        assert_eq!(answer.text(path), Some(text), "{path}");
    }
    assert!(!world.instance("one").await.pending.apply_now);
    world.ok(&format!("{MODIFY}&ApplyImmediately=true")).await;
    assert!(world.instance("one").await.pending.apply_now);
}

#[tokio::test]
async fn asking_for_what_is_in_force_takes_a_waiting_change_back() {
    let world = world().await;
    world
        .ok(&format!("{MODIFY}&DBInstanceClass=db.t3.small"))
        .await;
    world
        .ok(&format!(
            "{MODIFY}&DBInstanceClass=db.t3.micro&ApplyImmediately=true"
        ))
        .await;
    let pending = world.instance("one").await.pending;
    assert!(pending.is_empty() && !pending.apply_now);
}

#[tokio::test]
async fn a_password_never_waits_and_is_never_shown() {
    let world = world().await;
    let answer = world
        .ok(&format!("{MODIFY}&MasterUserPassword=another-1"))
        .await;
    assert_eq!(
        answer.text("PendingModifiedValues/MasterUserPassword"),
        Some("****")
    );
    assert!(world.instance("one").await.pending.apply_now);
}

#[tokio::test]
async fn a_new_identifier_must_be_free() {
    let world = world().await;
    world.available("two", "").await;
    let (_, code, _) = world
        .refused(&format!("{MODIFY}&NewDBInstanceIdentifier=Two"))
        .await;
    assert_eq!(code, "DBInstanceAlreadyExists");
    world
        .ok(&format!(
            "{MODIFY}&NewDBInstanceIdentifier=Three&ApplyImmediately=true"
        ))
        .await;
    assert_eq!(
        world.instance("one").await.pending.new_id.as_deref(),
        Some("three")
    );
    let taken = world
        .refused(&format!("{}three", super::fixture::CREATE))
        .await;
    assert_eq!(taken.1, "DBInstanceAlreadyExists");
    world
        .ok(&format!("{MODIFY}&NewDBInstanceIdentifier=one"))
        .await;
    assert_eq!(world.instance("one").await.pending.new_id, None);
}

#[tokio::test]
async fn modifications_that_cannot_be_are_refused() {
    let world = world().await;
    for (change, code, part) in [
        (
            "MaxAllocatedStorage=21",
            "InvalidParameterCombination",
            "Invalid max storage size",
        ),
        (
            "AllocatedStorage=10",
            "InvalidParameterCombination",
            "reduced",
        ),
        (
            "EngineVersion=15.16",
            "InvalidParameterCombination",
            "Cannot find upgrade target from 15.17",
        ),
        (
            "EngineVersion=16.9",
            "InvalidParameterCombination",
            "AllowMajorVersionUpgrade",
        ),
        (
            "DBInstanceClass=db.x",
            "InvalidParameterValue",
            "Invalid DB Instance class",
        ),
        (
            "DBParameterGroupName=none",
            "DBParameterGroupNotFound",
            "none",
        ),
        (
            "DedicatedLogVolume=true",
            "InvalidParameterCombination",
            "DedicatedLogVolume",
        ),
        (
            "MonitoringInterval=60",
            "InvalidParameterCombination",
            "MonitoringRoleARN",
        ),
    ] {
        let (_, found, message) = world.refused(&format!("{MODIFY}&{change}")).await;
        assert_eq!(found, code, "{change}: {message}");
        assert!(message.contains(part), "{message}");
    }
    world
        .change("one", |instance| instance.status = InstanceStatus::Creating)
        .await;
    let (_, code, message) = world.refused(&format!("{MODIFY}&MultiAZ=true")).await;
    assert_eq!(code, "InvalidDBInstanceState");
    assert_eq!(message, "Database instance is not in available state.");
}

#[tokio::test]
async fn a_minor_version_stands_for_older_ones() {
    let world = ApiFixture::with_versions(&["15.18", "15.17"]).await;
    let reported = async |action: &str| {
        let answer = world.ok(action).await;
        answer.text("DBInstance/EngineVersion").unwrap().to_owned()
    };
    let runs = async || world.instance("one").await.settings.engine_version;
    assert_eq!(
        reported(&format!("{CREATE}one&EngineVersion=15.4")).await,
        "15.4"
    );
    assert_eq!(runs().await, "15.18");
    world.settle("one").await;
    assert_eq!(
        reported(&format!("{MODIFY}&EngineVersion=15.4")).await,
        "15.4"
    );
    assert_eq!(
        reported(&format!("{MODIFY}&EngineVersion=15.10")).await,
        "15.10"
    );
    assert!(world.instance("one").await.pending.is_empty());
    let back = world.refused(&format!("{MODIFY}&EngineVersion=15.4")).await;
    assert!(
        back.2.contains("Cannot find upgrade target from 15.10 "),
        "{back:?}"
    );
    assert_eq!(
        reported(&format!("{MODIFY}&EngineVersion=15.18")).await,
        "15.18"
    );

    // An installed version is used exactly, even if a newer one could substitute for it.
    let two = format!("{CREATE}two&EngineVersion=15.17");
    assert_eq!(reported(&two).await, "15.17");
    assert_eq!(world.instance("two").await.settings.engine_version, "15.17");
    let newer = world
        .refused(&format!("{CREATE}three&EngineVersion=15.19"))
        .await;
    assert!(newer.2.contains("Cannot find version 15.19 "), "{newer:?}");
}

#[tokio::test]
async fn storage_grows_by_a_tenth_at_least() {
    let world = world().await;
    for (requested, waits) in [(20, None), (21, Some(22)), (30, Some(30)), (20, None)] {
        world
            .ok(&format!("{MODIFY}&AllocatedStorage={requested}"))
            .await;
        let pending = world.instance("one").await.pending;
        assert_eq!(pending.allocated_storage_gib, waits, "{requested}");
    }
}
