//! Every status has a way out, whatever keeps its change from ending.

use super::world::World;
use crate::decide::lifecycle::{DiskSpace, StatusFacts, decide_status};
use crate::model::{Instance, MemberState, Status};

/// The statuses of an instance whose engine is to run. A new status must get a place in this chain.
fn statuses() -> impl Iterator<Item = Status> {
    std::iter::successors(Some(Status::Available), |status| match status {
        Status::Available => Some(Status::Modifying),
        Status::Modifying => Some(Status::Rebooting),
        Status::Rebooting => Some(Status::ResettingMasterCredentials),
        Status::ResettingMasterCredentials => Some(Status::Renaming),
        Status::Renaming => Some(Status::Upgrading),
        Status::Upgrading => Some(Status::Starting),
        Status::Starting => Some(Status::StorageFull),
        Status::StorageFull => Some(Status::Failed),
        // The last, one that nothing sets, and those in which an instance has no data yet or needs no engine.
        Status::Failed
        | Status::IncompatibleParameters
        | Status::Creating
        | Status::Stopping
        | Status::Stopped
        | Status::Deleting => None,
    })
}

/// A region whose Multi-AZ instance `shop` met an obstacle in this status, after the controller has done what it can.
async fn held_up(status: Status, obstacle: fn(&mut Instance)) -> World {
    let facts = StatusFacts {
        parameters_in_force: true,
        space: DiskSpace::Enough,
        all_stopped: false,
    };
    let world = World::new().await;
    world.available("shop", "&MultiAZ=true").await;
    let hold_up = |instance: &mut Instance| {
        instance.status = status;
        obstacle(instance);
        while let Some(next) = decide_status(instance, facts) {
            instance.status = next.to;
        }
    };
    world.change("shop", hold_up).await;
    world
}

async fn assert_accepted(obstacle: fn(&mut Instance), calls: &[&str]) {
    for status in statuses() {
        for call in calls {
            let world = held_up(status, obstacle).await;
            let rests_in = world.instance("shop").await.status;
            let body = format!("Version=2014-10-31&DBInstanceIdentifier=shop&Action={call}");
            let (code, answer) = world.call_in("us-east-1", &body).await;
            let why = answer.text("Error/Message");
            assert_eq!(code, 200, "{status}, then {rests_in}: {call}: {why:?}");
        }
    }
}

#[tokio::test]
async fn an_instance_whose_engine_does_not_start_can_be_changed_rebooted_and_deleted() {
    let does_not_start = |instance: &mut Instance| {
        instance.topology.serving = None;
        for member in instance.topology.members.values_mut() {
            member.state = MemberState::Failed;
        }
    };
    let calls = [
        "ModifyDBInstance&DBInstanceClass=db.t3.large&ApplyImmediately=true",
        "RebootDBInstance",
        "DeleteDBInstance&SkipFinalSnapshot=true",
    ];
    assert_accepted(does_not_start, &calls).await;
}

#[tokio::test]
async fn an_instance_that_gets_no_standby_can_do_without_and_keep_its_data() {
    let gets_no_standby = |instance: &mut Instance| instance.topology.in_sync = false;
    let calls = [
        "ModifyDBInstance&MultiAZ=false&ApplyImmediately=true",
        "CreateDBSnapshot&DBSnapshotIdentifier=kept",
        "DeleteDBInstance&FinalDBSnapshotIdentifier=last",
    ];
    assert_accepted(gets_no_standby, &calls).await;
}
