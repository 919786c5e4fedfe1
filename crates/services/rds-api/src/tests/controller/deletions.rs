//! Deletions with a final snapshot, from the API call through the controller's step.

use quorate_rds::controller::plan_instance;
use quorate_rds::model::{DesiredInstanceState, InstanceStatus, Snapshot, SnapshotStatus};

use super::poll;
use crate::tests::fixture::ApiFixture as Region;

#[tokio::test]
async fn an_instance_goes_with_its_last_snapshot_and_stays_without_it() {
    for (taken, desired, view) in [
        (
            SnapshotStatus::Available,
            DesiredInstanceState::Deleted,
            InstanceStatus::Deleting,
        ),
        (
            SnapshotStatus::Failed,
            DesiredInstanceState::Running,
            InstanceStatus::Available,
        ),
    ] {
        let region = Region::new().await;
        region.available("one", "").await;
        let delete = "Action=DeleteDBInstance&DBInstanceIdentifier=one";
        let delete = format!("{delete}&FinalDBSnapshotIdentifier=last");
        region.ok(&delete).await;
        let end = |snapshot: &mut Snapshot| {
            snapshot.status = taken;
            true
        };
        region.catalog.update("last", end).await.unwrap();
        let world = poll(&region);
        let plan = plan_instance(&world, world.instances.iter().next().unwrap());
        region.catalog.commit(plan.unwrap().txn).await.unwrap();
        let instance = region.instance("one").await;
        assert_eq!((instance.desired, instance.status), (desired, view));
        assert_eq!(instance.final_snapshot, None);
    }
}
