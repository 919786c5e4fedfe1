//! Table-driven tests of the decision on a member's next step.

use super::*;

fn lineage(epoch: u64) -> FollowedPrimaryId {
    FollowedPrimaryId {
        resource_id: String::from("db-X"),
        epoch: Epoch(epoch),
    }
}

fn upstream(epoch: u64) -> UpstreamPrimary {
    UpstreamPrimary {
        address: "127.0.1.1:5000".parse().unwrap(),
        lineage: lineage(epoch),
    }
}

fn primary() -> MemberStepInputs {
    MemberStepInputs {
        desired: DesiredInstanceState::Running,
        leads: true,
        own: lineage(8),
        is_replica: false,
        ever_served: true,
        primary_down: false,
        in_sync: false,
        failed: false,
        behind: false,
        resumes: false,
        upstream: None,
        copy: MemberDataProvenance::Led(lineage(8)),
        engine: ObservedEngineState::Down,
        crashed: false,
        upgrades: false,
        lease_held: true,
    }
}

fn follower() -> MemberStepInputs {
    MemberStepInputs {
        leads: false,
        upstream: Some(upstream(8)),
        copy: MemberDataProvenance::Followed(lineage(8)),
        ..primary()
    }
}

#[test]
fn a_new_instance_is_initialized_once() {
    let new = MemberStepInputs {
        ever_served: false,
        copy: MemberDataProvenance::None,
        ..primary()
    };
    assert_eq!(decide_member(&new), MemberStep::Initialize);
    let lost = MemberStepInputs {
        ever_served: true,
        ..new
    };
    assert!(matches!(decide_member(&lost), MemberStep::Lost(_)));
    let promised = MemberStepInputs {
        primary_down: true,
        failed: true,
        ..lost
    };
    assert!(matches!(decide_member(&promised), MemberStep::Wait(_)));
    let mounted_again = MemberStepInputs {
        copy: primary().copy,
        ..promised
    };
    assert_eq!(decide_member(&mounted_again), MemberStep::Found);
    // A member that merely fails to start is also marked as failed, and must be started again.
    let tried_again = MemberStepInputs {
        primary_down: false,
        ..mounted_again
    };
    assert_eq!(decide_member(&tried_again), MemberStep::StartLeader);
}

#[test]
fn nothing_leads_without_a_lease() {
    for copy in [
        MemberDataProvenance::None,
        MemberDataProvenance::Led(lineage(8)),
        MemberDataProvenance::Followed(lineage(7)),
    ] {
        for ever_served in [false, true] {
            let facts = MemberStepInputs {
                lease_held: false,
                copy: copy.clone(),
                ever_served,
                ..primary()
            };
            assert!(
                matches!(decide_member(&facts), MemberStep::Wait(_)),
                "{facts:?}"
            );
        }
    }
    let running = MemberStepInputs {
        engine: ObservedEngineState::Follows,
        lease_held: false,
        ..primary()
    };
    assert_ne!(decide_member(&running), MemberStep::Promote);
}

#[test]
fn no_server_starts_on_data_that_is_being_upgraded() {
    for lease_held in [false, true] {
        let facts = MemberStepInputs {
            upgrades: true,
            lease_held,
            ..primary()
        };
        assert_eq!(decide_member(&facts), MemberStep::Upgrade);
        let replaced = MemberStepInputs {
            upgrades: true,
            ..follower()
        };
        assert_ne!(decide_member(&replaced), MemberStep::Upgrade);
        let replica = MemberStepInputs {
            is_replica: true,
            ..replaced
        };
        assert_eq!(decide_member(&replica), MemberStep::Upgrade);
    }
}

#[test]
fn a_crashed_engine_is_reported_when_the_standby_can_take_over_and_restarted_when_not() {
    let crashed = MemberStepInputs {
        crashed: true,
        in_sync: true,
        ..primary()
    };
    assert_eq!(decide_member(&crashed), MemberStep::ReportDown);
    let alone = MemberStepInputs {
        crashed: true,
        in_sync: false,
        ..primary()
    };
    assert_eq!(decide_member(&alone), MemberStep::StartLeader);
    let promised = MemberStepInputs {
        primary_down: true,
        ..crashed
    };
    assert!(matches!(decide_member(&promised), MemberStep::Wait(_)));
}

#[test]
fn a_promoted_follower_is_promoted_running_or_not() {
    let facts = MemberStepInputs {
        copy: MemberDataProvenance::Followed(lineage(7)),
        ..primary()
    };
    assert_eq!(decide_member(&facts), MemberStep::StartFollower(None));
    let running = MemberStepInputs {
        engine: ObservedEngineState::Follows,
        ..facts
    };
    assert_eq!(decide_member(&running), MemberStep::Promote);
}

#[test]
fn a_demoted_leader_stops_then_realigns_then_follows() {
    let mut facts = MemberStepInputs {
        copy: MemberDataProvenance::Led(lineage(7)),
        engine: ObservedEngineState::Leads,
        ..follower()
    };
    assert_eq!(decide_member(&facts), MemberStep::Stop);
    facts.engine = ObservedEngineState::Down;
    assert_eq!(decide_member(&facts), MemberStep::Realign(upstream(8)));
    facts.copy = MemberDataProvenance::Followed(lineage(8));
    assert_eq!(
        decide_member(&facts),
        MemberStep::StartFollower(Some(upstream(8)))
    );
    facts.engine = ObservedEngineState::Follows;
    assert_eq!(decide_member(&facts), MemberStep::Supervise);
}

#[test]
fn a_demoted_leader_stops_also_while_nobody_serves_yet() {
    let facts = MemberStepInputs {
        upstream: None,
        copy: MemberDataProvenance::Led(lineage(7)),
        engine: ObservedEngineState::Leads,
        ..follower()
    };
    assert_eq!(decide_member(&facts), MemberStep::Stop);
}

#[test]
fn a_follower_of_an_older_lineage_realigns() {
    for engine in [ObservedEngineState::Down, ObservedEngineState::Follows] {
        let facts = MemberStepInputs {
            copy: MemberDataProvenance::Followed(lineage(7)),
            engine,
            ..follower()
        };
        assert_eq!(decide_member(&facts), MemberStep::Realign(upstream(8)));
    }
}

#[test]
fn a_copy_that_led_never_starts_as_follower_without_realigning() {
    for epoch in 1..9 {
        let facts = MemberStepInputs {
            copy: MemberDataProvenance::Led(lineage(epoch)),
            ..follower()
        };
        assert_eq!(
            decide_member(&facts),
            MemberStep::Realign(upstream(8)),
            "epoch {epoch}"
        );
    }
}

#[test]
fn a_stopped_instance_keeps_its_copy_and_a_deleted_one_does_not() {
    let stopped = MemberStepInputs {
        desired: DesiredInstanceState::Stopped,
        engine: ObservedEngineState::Leads,
        ..primary()
    };
    assert_eq!(decide_member(&stopped), MemberStep::Stop);
    let down = MemberStepInputs {
        engine: ObservedEngineState::Down,
        ..stopped
    };
    assert!(matches!(decide_member(&down), MemberStep::Wait(_)));
    let deleted = MemberStepInputs {
        desired: DesiredInstanceState::Deleted,
        ..primary()
    };
    assert_eq!(decide_member(&deleted), MemberStep::Remove);
}

#[test]
fn a_replica_turns_to_its_sources_new_primary_with_the_copy_that_it_has() {
    for engine in [ObservedEngineState::Down, ObservedEngineState::Follows] {
        let facts = MemberStepInputs {
            is_replica: true,
            copy: MemberDataProvenance::Followed(lineage(7)),
            engine,
            ..follower()
        };
        assert_eq!(decide_member(&facts), MemberStep::Turn(upstream(8)));
    }
}

#[test]
fn a_followers_copy_is_removed_only_with_its_instance() {
    let copies = [
        MemberDataProvenance::None,
        MemberDataProvenance::Outdated,
        MemberDataProvenance::Led(lineage(7)),
        MemberDataProvenance::Followed(lineage(7)),
        MemberDataProvenance::Followed(lineage(8)),
    ];
    for copy in copies {
        for engine in [
            ObservedEngineState::Down,
            ObservedEngineState::Leads,
            ObservedEngineState::Follows,
        ] {
            for (is_replica, upstream) in [(true, None), (false, None), (true, Some(upstream(8)))] {
                let facts = MemberStepInputs {
                    is_replica,
                    upstream,
                    copy: copy.clone(),
                    engine,
                    ..follower()
                };
                assert_ne!(decide_member(&facts), MemberStep::Remove, "{facts:?}");
            }
        }
    }
}

#[test]
fn a_copy_that_is_behind_neither_leads_nor_is_rewound() {
    for copy in [
        MemberDataProvenance::Led(lineage(8)),
        MemberDataProvenance::Followed(lineage(7)),
    ] {
        let step = |facts| {
            decide_member(&MemberStepInputs {
                behind: true,
                copy: copy.clone(),
                ..facts
            })
        };
        assert_eq!(step(primary()), MemberStep::Lost(BEHIND));
        assert!(matches!(
            step(MemberStepInputs {
                in_sync: true,
                ..primary()
            }),
            MemberStep::Wait(_)
        ));
        assert_eq!(step(follower()), MemberStep::Rebuild);
    }
}
