//! Snapshots of instances: asked for, described, copied, shared, restored, deleted, refused.

use quorate_control::{StoredRecord, Txn};
use quorate_rds::model::SnapshotStatus;
use quorate_rds::model::{DesiredInstanceState, InstanceStatus, Snapshot, SnapshotObject};

use crate::tests::fixture::ApiFixture;

const TAKE: &str = "Action=CreateDBSnapshot&DBInstanceIdentifier=one&DBSnapshotIdentifier=";
const RESTORE: &str =
    "Action=RestoreDBInstanceFromDBSnapshot&DBSnapshotIdentifier=snap&DBInstanceIdentifier=";

impl ApiFixture {
    async fn snapshot_of_instance(&self, id: &str) -> StoredRecord<Snapshot> {
        self.catalog.read(id).await.unwrap().unwrap()
    }

    /// An instance with a snapshot that is in the archive.
    async fn with_instance_snapshot() -> ApiFixture {
        let world = ApiFixture::new().await;
        world.available("one", "&Port=5433").await;
        world.ok(&format!("{TAKE}Snap")).await;
        let change = |snapshot: &mut Snapshot| {
            snapshot.status = SnapshotStatus::Available;
            snapshot.object = Some(SnapshotObject {
                name: format!("{}/data", snapshot.folder()),
                size_bytes: 1 << 20,
                data_bytes: 5 << 20,
                log_from: None,
                complete_at: None,
            });
            true
        };
        world.catalog.update("snap", change).await.unwrap();
        world
    }

    async fn described_snapshots(&self, query: &str) -> String {
        let answer = self.ok(&format!("Action=DescribeDBSnapshots{query}")).await;
        answer
            .texts("DBSnapshots/DBSnapshot/DBSnapshotIdentifier")
            .join(" ")
    }
}

#[tokio::test]
async fn a_snapshot_is_an_intent_with_the_current_settings() {
    let world = ApiFixture::new().await;
    world.available("one", "").await;
    let answer = world.ok(&format!("{TAKE}Snap")).await;
    assert_eq!(answer.text("DBSnapshot/Status"), Some("creating"));
    assert_eq!(answer.text("DBSnapshot/SnapshotType"), Some("manual"));
    let snapshot = world.snapshot_of_instance("snap").await.record;
    assert_eq!(snapshot.settings, world.instance("one").await.settings);
    let (_, code, _) = world.refused(&format!("{TAKE}snap")).await;
    assert_eq!(code, "DBSnapshotAlreadyExists");
    let (_, code, _) = world.refused(&format!("{RESTORE}two")).await;
    assert_eq!(code, "InvalidDBSnapshotState", "it is not there yet");
    world
        .change("one", |instance| {
            instance.status = InstanceStatus::Modifying
        })
        .await;
    let (_, code, _) = world.refused(&format!("{TAKE}other")).await;
    assert_eq!(code, "InvalidDBInstanceState");
}

#[tokio::test]
async fn a_restored_instance_has_the_accounts_of_the_snapshot_and_what_the_request_says() {
    let world = ApiFixture::with_instance_snapshot().await;
    let restored = format!("{RESTORE}two&DBInstanceClass=db.m5.large&MultiAZ=true");
    let answer = world.ok(&restored).await;
    assert_eq!(answer.text("DBInstance/DBInstanceStatus"), Some("creating"));
    let one = world.instance("one").await;
    let two = world.instance("two").await;
    assert_eq!(two.settings.master_verifier, one.settings.master_verifier);
    assert_eq!(
        (two.settings.class.as_str(), two.settings.multi_az),
        ("db.m5.large", true)
    );
    assert_eq!(two.settings.port_asked, 5_433);
    assert!(
        two.credentials_applied.is_some(),
        "its accounts come with the data"
    );
    let (_, code, message) = world
        .refused("Action=DeleteDBSnapshot&DBSnapshotIdentifier=snap")
        .await;
    assert_eq!(code, "InvalidDBSnapshotState");
    assert!(message.contains("restored to DB instance two"), "{message}");
    for (more, code) in [
        ("two", "DBInstanceAlreadyExists"),
        ("three&Engine=mysql", "InvalidParameterCombination"),
        (
            "three&MultiAZ=true&AvailabilityZone=us-east-1a",
            "InvalidParameterCombination",
        ),
    ] {
        assert_eq!(
            world.refused(&format!("{RESTORE}{more}")).await.1,
            code,
            "{more}"
        );
    }
}

#[tokio::test]
async fn copies_outlive_their_source_and_automated_ones_are_nobodys_to_delete() {
    let world = ApiFixture::with_instance_snapshot().await;
    let copy = "Action=CopyDBSnapshot&SourceDBSnapshotIdentifier=snap&TargetDBSnapshotIdentifier=";
    world.ok(&format!("{copy}again")).await;
    let unlinked = "arn:aws:rds:eu-west-1:123456789012:snapshot:snap";
    let far = format!(
        "Action=CopyDBSnapshot&SourceDBSnapshotIdentifier={unlinked}&TargetDBSnapshotIdentifier=far"
    );
    assert_eq!(world.refused(&far).await.1, "InvalidParameterValue");
    let source = world.snapshot_of_instance("snap").await;
    let copied = world.snapshot_of_instance("again").await.record;
    assert_eq!(copied.object, source.record.object);
    let daily = Snapshot {
        automated: true,
        ..source.record.clone()
    };
    let txn = Txn::new().insert("rds:one-2026-12-22-04-05", &daily);
    world.catalog.commit(txn).await.unwrap();
    assert_eq!(
        world.described_snapshots("").await,
        "again rds:one-2026-12-22-04-05 snap"
    );
    assert_eq!(
        world.described_snapshots("&SnapshotType=manual").await,
        "again snap"
    );
    assert_eq!(
        world.described_snapshots("&DBInstanceIdentifier=two").await,
        ""
    );
    let delete = "Action=DeleteDBSnapshot&DBSnapshotIdentifier=";
    let (_, _, why) = world
        .refused(&format!("{delete}rds:one-2026-12-22-04-05"))
        .await;
    assert_eq!(why, "Only manual snapshots may be deleted.");
    let answer = world.ok(&format!("{delete}snap")).await;
    assert_eq!(answer.text("DBSnapshot/Status"), Some("deleting"));
    let (_, code, _) = world.refused(&format!("{delete}none")).await;
    assert_eq!(code, "DBSnapshotNotFound");
}

#[tokio::test]
async fn a_snapshot_is_shared_and_tagged() {
    let world = ApiFixture::with_instance_snapshot().await;
    let share = "Action=ModifyDBSnapshotAttribute&DBSnapshotIdentifier=snap&AttributeName=restore";
    let answer = world
        .ok(&format!(
            "{share}&ValuesToAdd.AttributeValue.1=210987654321"
        ))
        .await;
    let path = "DBSnapshotAttributesResult/DBSnapshotAttributes/DBSnapshotAttribute/AttributeValues/AttributeValue";
    assert_eq!(answer.texts(path), ["210987654321"]);
    let arn = "arn:aws:rds:us-east-1:123456789012:snapshot:snap";
    world
        .ok(&format!(
            "Action=AddTagsToResource&ResourceName={arn}&Tags.Tag.1.Key=a&Tags.Tag.1.Value=b"
        ))
        .await;
    assert_eq!(
        world.snapshot_of_instance("snap").await.record.tags.len(),
        1
    );
}

#[tokio::test]
async fn an_instance_that_leaves_a_snapshot_waits_for_it() {
    let world = ApiFixture::new().await;
    world.available("one", "").await;
    let delete = "Action=DeleteDBInstance&DBInstanceIdentifier=one";
    let last = format!("{delete}&FinalDBSnapshotIdentifier=last");
    let answer = world.ok(&last).await;
    assert_eq!(answer.text("DBInstance/DBInstanceStatus"), Some("deleting"));
    let instance = world.instance("one").await;
    assert_eq!(
        (instance.desired, instance.final_snapshot.as_deref()),
        (DesiredInstanceState::Running, Some("last"))
    );
    let (_, code, _) = world
        .refused(&format!("{delete}&SkipFinalSnapshot=true"))
        .await;
    assert_eq!(code, "InvalidDBInstanceState");
}

#[tokio::test]
async fn an_instance_is_backing_up_while_a_snapshot_is_taken_and_can_be_modified() {
    let world = ApiFixture::new().await;
    world.available("one", "").await;
    let status = async || {
        let answer = world.ok("Action=DescribeDBInstances").await;
        let status = answer.text("DBInstances/DBInstance/DBInstanceStatus");
        status.unwrap().to_owned()
    };
    world.ok(&format!("{TAKE}snap")).await;
    assert_eq!(status().await, "backing-up");
    let modify = "Action=ModifyDBInstance&DBInstanceIdentifier=one&AllocatedStorage=30";
    world.ok(modify).await;
    let end = |snapshot: &mut Snapshot| {
        snapshot.status = SnapshotStatus::Available;
        true
    };
    world.catalog.update("snap", end).await.unwrap();
    assert_eq!(status().await, "available");
}
