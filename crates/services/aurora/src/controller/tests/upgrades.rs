//! A cluster gets another major version: a snapshot first, then its writer's agent upgrades the data.

use quorate_rds::clusters::model::{Cluster, ClusterMajorUpgrade, ClusterSnapshot, ClusterStatus};
use quorate_rds::clusters::record_changes::{self, MemberAgentAtEpoch};
use quorate_rds::model::{
    InstanceMemberLifecycle, InstanceStatus, MajorUpgrade, MajorUpgradeStage, SnapshotStatus,
};

use super::region::TestRegion;

async fn region_with_upgrade() -> TestRegion {
    let mut region = TestRegion::running(2).await;
    region.backs_up = true;
    region.decide().await;
    region
        .change(|cluster| {
            cluster.status = ClusterStatus::Upgrading;
            cluster.pending.apply_now = true;
            cluster.pending.upgrade = Some(ClusterMajorUpgrade {
                major: MajorUpgrade::new("17.5".into(), None, "g17".into()),
                member_group: Some("m17".into()),
                is_of_restore: false,
            });
        })
        .await;
    region.decide().await;
    region
}

async fn stage(region: &TestRegion) -> Option<MajorUpgradeStage> {
    let cluster = region.cluster().await.record;
    cluster.upgrades.present.map(|upgrade| upgrade.major.stage)
}

/// Records that the upgrade's compatibility check has passed, as the writer's agent would.
async fn check(region: &TestRegion) {
    let checked = |cluster: &mut Cluster| {
        let upgrade = cluster.upgrades.present.as_mut().unwrap();
        upgrade.major.stage = MajorUpgradeStage::Checked;
    };
    region.change(checked).await;
    region.decide().await;
}

async fn end_snapshot(region: &TestRegion, id: &str, status: SnapshotStatus) {
    let end = |snapshot: &mut ClusterSnapshot| {
        snapshot.status = status;
        true
    };
    region.catalog.update(id, end).await.unwrap();
    region.decide().await;
}

#[tokio::test]
async fn the_data_is_saved_before_it_is_brought_over() {
    let region = region_with_upgrade().await;
    assert_eq!(stage(&region).await, Some(MajorUpgradeStage::Checking));
    let cluster = region.cluster().await.record;
    assert!(cluster.pending.is_empty() && !cluster.pending.apply_now);
    assert!(
        cluster
            .members
            .values()
            .all(|m| m.status == InstanceStatus::Upgrading)
    );
    check(&region).await;
    let Some(MajorUpgradeStage::Saving(id)) = stage(&region).await else {
        panic!("a snapshot comes first");
    };
    assert!(id.contains("-to-17-5-"), "{id}");
    end_snapshot(&region, &id, SnapshotStatus::Available).await;
    // The cluster's first automated snapshot is also in progress. It must capture the engine version in its own record.
    let bases: Vec<quorate_control::StoredRecord<ClusterSnapshot>> =
        region.catalog.view().list().unwrap();
    for base in bases.iter().filter(|base| base.id != id) {
        assert_ne!(stage(&region).await, Some(MajorUpgradeStage::Changing));
        end_snapshot(&region, &base.id, SnapshotStatus::Available).await;
    }
    assert_eq!(stage(&region).await, Some(MajorUpgradeStage::Changing));
}

#[tokio::test]
async fn a_cluster_whose_data_cannot_be_saved_keeps_its_version() {
    let region = region_with_upgrade().await;
    check(&region).await;
    let Some(MajorUpgradeStage::Saving(id)) = stage(&region).await else {
        panic!("a snapshot comes first");
    };
    end_snapshot(&region, &id, SnapshotStatus::Failed).await;
    let cluster = region.cluster().await.record;
    assert_eq!(
        (cluster.status, stage(&region).await),
        (ClusterStatus::Available, None)
    );
    let events = region.events();
    assert!(
        events
            .iter()
            .any(|events| events.contains("is not upgraded to version 17.5")),
        "{events:?}"
    );
}

#[tokio::test]
async fn the_later_version_begins_with_the_next_epoch() {
    let region = region_with_upgrade().await;
    let before = region.cluster().await.record;
    let writer = before.writer.clone().unwrap();
    let node = before.members[&writer].node.clone().unwrap();
    let at = |epoch| MemberAgentAtEpoch {
        member: &writer,
        node: &node,
        epoch,
        now: before.created_at,
    };
    assert_eq!(
        record_changes::upgraded(&before, &at(before.epoch.next())),
        None
    );
    let after = record_changes::upgraded(&before, &at(before.epoch)).unwrap();
    assert_eq!(after.epoch, before.epoch.next());
    assert_eq!(
        (after.upgrades.last, after.serving),
        (Some(after.epoch), None)
    );
    assert_eq!(after.settings.engine_version, "17.5");
    assert_eq!(after.settings.parameter_group, "g17");
    for member in after.members.values() {
        assert_eq!(
            (member.parameter_group.as_str(), member.state),
            ("m17", InstanceMemberLifecycle::Building)
        );
    }
    assert_eq!(record_changes::upgraded(&after, &at(after.epoch)), None);
}

#[tokio::test]
async fn a_minor_upgrade_ends_when_the_members_have_restarted() {
    for members in [0, 2] {
        let region = TestRegion::running(members).await;
        region
            .change(|cluster| {
                cluster.status = ClusterStatus::Upgrading;
                cluster.pending.apply_now = true;
                cluster.pending.minor_version = Some("15.99".into());
            })
            .await;
        region.decide().await;
        let cluster = region.cluster().await.record;
        assert_eq!(cluster.settings.engine_version, "15.99");
        assert_eq!(cluster.status == ClusterStatus::Upgrading, members > 0);
        assert!(cluster.members.values().all(|m| m.order.is_some()));
        region.settle().await;
        let cluster = region.cluster().await.record;
        assert_eq!(cluster.status, ClusterStatus::Available);
        assert!(cluster.pending.is_empty() && !cluster.pending.apply_now);
        let mut members = cluster.members.values();
        assert!(members.all(|m| m.status == InstanceStatus::Available));
    }
}

#[tokio::test]
async fn an_upgrade_is_called_off_when_the_last_instance_is_deleted() {
    use quorate_rds::clusters::model::MemberDeletionIntent;
    let region = region_with_upgrade().await;
    let delete = |cluster: &mut Cluster| {
        for member in cluster.members.values_mut() {
            member.desired = MemberDeletionIntent::Deleted;
        }
    };
    region.change(delete).await;
    region.settle().await;
    let cluster = region.cluster().await.record;
    assert!(cluster.members.is_empty() && cluster.upgrades.present.is_none());
    assert_eq!(cluster.status, ClusterStatus::Available);
}
