//! Sources: the user guide of Application Auto Scaling, and `docs/reference/scaling.md`.

use serde_json::json;

use super::*;
use crate::dimension::ScalableResourceDimension;
use crate::model::{CapacityBounds, ScalingPolicy, ScheduledAction};

const FOUR: ObservedCapacityState = ObservedCapacityState {
    present: 4,
    floor: 2,
    takes_changes: true,
    is_ready: true,
};

fn half() -> TargetTrackingConfig {
    TargetTrackingConfig {
        target_value: 50.0,
        ..TargetTrackingConfig::default()
    }
}

fn readers() -> ScalableTarget {
    let of =
        ScalableResourceDimension::new("rds", "cluster:c", "rds:cluster:ReadReplicaCount").unwrap();
    let policy = |name: &str| {
        (
            name.to_owned(),
            ScalingPolicy {
                created_at: UnixMillis(0),
                rule: PolicyConfiguration::Tracking(half()),
            },
        )
    };
    ScalableTarget {
        policies: ["a", "b"].map(policy).into(),
        ..ScalableTarget::new(of, 1, 8)
    }
}

#[test]
fn a_table_grows_after_two_minutes_and_shrinks_after_fifteen() {
    let wanted = |minutes: &[Option<f64>]| track(&half(), DimensionKind::Reads, 10, minutes);
    assert_eq!(wanted(&[Some(90.0), Some(60.0)]), 18);
    assert_eq!(wanted(&[Some(90.0), Some(40.0)]), 10);
    assert_eq!(wanted(&[Some(90.0), None]), 10);
    assert_eq!(wanted(&[Some(10.0); 14]), 10);
    assert_eq!(wanted(&[Some(10.0); 15]), 2);
    assert_eq!(wanted(&[Some(40.0); 15]), 10);
}

#[test]
fn steps_follow_the_breach() {
    let policy = json!({"AdjustmentType": "PercentChangeInCapacity", "StepAdjustments": [
        {"MetricIntervalUpperBound": -10, "ScalingAdjustment": -35},
        {"MetricIntervalLowerBound": -10, "MetricIntervalUpperBound": 10, "ScalingAdjustment": 0},
        {"MetricIntervalLowerBound": 10, "ScalingAdjustment": 1},
    ]});
    let policy: StepScalingConfig = serde_json::from_value(policy).unwrap();
    assert_eq!(
        [-10.0, -9.0, 9.0, 10.0].map(|breach| step(&policy, 10, breach).unwrap()),
        [7, 10, 10, 11]
    );
}

#[test]
fn any_policy_grows_all_shrink_and_cooldowns_hold() {
    let mut target = readers();
    let to = |target: &ScalableTarget, a, b, now_s: u64| {
        decide_change(
            target,
            FOUR,
            &[("a", a), ("b", b)],
            UnixMillis(now_s * 1_000),
            60,
        )
        .map(|change| change.0)
    };
    assert_eq!(
        [
            to(&target, 1, 99, 0),
            to(&target, 1, 4, 0),
            to(&target, 1, 0, 0)
        ],
        [Some(8), None, Some(2)]
    );
    target.begin(5, 4, String::new(), UnixMillis(0));
    assert_eq!(
        [
            to(&target, 3, 3, 299),
            to(&target, 3, 3, 300),
            to(&target, 5, 3, 1)
        ],
        [None, Some(3), Some(5)]
    );
    target.suspended.insert(SuspendedScalingKind::Out);
    assert_eq!(to(&target, 5, 3, 1), None);
}

#[test]
fn an_activity_of_a_dead_gateway_is_taken_on_only_if_it_had_no_effect() {
    let mut target = readers();
    target.begin(4, 5, String::new(), UnixMillis(0));
    let next =
        |capacity, now_ms| decide_status(&target.activities[0], capacity, UnixMillis(now_ms));
    assert_eq!(
        [next(FOUR, 1), next(FOUR, TAKE_OVER_MS)],
        [None, Some(ActivityStatus::Pending)]
    );
    assert_eq!(
        next(
            ObservedCapacityState {
                present: 5,
                is_ready: false,
                ..FOUR
            },
            TAKE_OVER_MS
        ),
        None
    );
    assert_eq!(
        next(ObservedCapacityState { present: 5, ..FOUR }, 1),
        Some(ActivityStatus::Successful)
    );
}

fn change(target: &ScalableTarget, wishes: &[(&str, u32)], now_s: u64) -> Option<u32> {
    decide_change(target, FOUR, wishes, UnixMillis(now_s * 1_000), 60).map(|change| change.0)
}

#[test]
fn readers_grow_after_three_minutes_and_shrink_after_fifteen_below_nine_tenths() {
    let calm_but = |oldest| [vec![Some(10.0); 14], vec![oldest]].concat();
    for (minutes, expected) in [
        (vec![Some(51.0); 2], 10),
        (vec![Some(51.0); 3], 11),
        (vec![Some(45.0); 15], 10),
        (vec![Some(44.0); 15], 9),
        (calm_but(Some(30.0)), 6),
        (calm_but(None), 10),
        (vec![None; 15], 10),
    ] {
        assert_eq!(
            track(&half(), DimensionKind::Readers, 10, &minutes),
            expected,
            "{minutes:?}"
        );
    }
}

#[test]
fn a_policy_without_scale_in_neither_shrinks_nor_holds_others_back() {
    let mut policy = half();
    policy.disable_scale_in = Some(true);
    assert_eq!(
        track(&policy, DimensionKind::Readers, 4, &[Some(1.0); 15]),
        4
    );
    let mut target = readers();
    target.policies.get_mut("a").unwrap().rule = PolicyConfiguration::Tracking(policy);
    assert_eq!(change(&target, &[("a", 4), ("b", 3)], 0), Some(3));
    assert_eq!(change(&target, &[("a", 6), ("b", 3)], 0), Some(6));
}

#[test]
fn percentages_round_towards_zero_but_move_at_least_one() {
    for (kind, amount, least, expected) in [
        ("ChangeInCapacity", 5, None, 15),
        ("ChangeInCapacity", -11, None, 0),
        ("ExactCapacity", 5, None, 5),
        ("PercentChangeInCapacity", 127, None, 22),
        ("PercentChangeInCapacity", 6, None, 11),
        ("PercentChangeInCapacity", -5, None, 9),
        ("PercentChangeInCapacity", -66, None, 4),
        ("PercentChangeInCapacity", 10, Some(3), 13),
    ] {
        let policy = json!({
            "AdjustmentType": kind, "MinAdjustmentMagnitude": least,
            "StepAdjustments": [{"MetricIntervalLowerBound": 0, "ScalingAdjustment": amount}],
        });
        let policy = serde_json::from_value(policy).unwrap();
        assert_eq!(
            [0.0, -1.0].map(|breach| step(&policy, 10, breach)),
            [Some(expected), None],
            "{kind} {amount}"
        );
    }
}

#[test]
fn a_cooldown_goes_by_direction_and_kind_and_counts_from_the_end_of_the_last_change() {
    let mut own = half();
    (own.scale_out_cooldown, own.scale_in_cooldown) = (Some(20), Some(90));
    for (kind, policy, status, from, wanted, wait_s) in [
        (
            DimensionKind::Reads,
            half(),
            ActivityStatus::Successful,
            3,
            5,
            0,
        ),
        (
            DimensionKind::Readers,
            half(),
            ActivityStatus::Successful,
            3,
            8,
            300,
        ),
        (
            DimensionKind::Shards,
            half(),
            ActivityStatus::Successful,
            3,
            5,
            600,
        ),
        (
            DimensionKind::Replicas,
            half(),
            ActivityStatus::Successful,
            5,
            3,
            600,
        ),
        (
            DimensionKind::Readers,
            own.clone(),
            ActivityStatus::Successful,
            3,
            5,
            20,
        ),
        (
            DimensionKind::Readers,
            own.clone(),
            ActivityStatus::Successful,
            5,
            3,
            90,
        ),
        (
            DimensionKind::Readers,
            own.clone(),
            ActivityStatus::Successful,
            5,
            5,
            0,
        ),
        (
            DimensionKind::Reads,
            half(),
            ActivityStatus::Failed,
            3,
            5,
            300,
        ),
    ] {
        let mut target = readers();
        target.of.kind = kind;
        target.policies.get_mut("a").unwrap().rule = PolicyConfiguration::Tracking(policy);
        target.begin(from, 4, String::new(), UnixMillis(0));
        target.set_status(status, None, UnixMillis(50_000));
        let first = (0..=600).find(|s| change(&target, &[("a", wanted)], 50 + s) == Some(wanted));
        assert_eq!(first, Some(wait_s), "{kind:?} from {from} to {wanted}");
    }
}

#[test]
fn each_suspension_stops_only_its_own_direction() {
    for (suspension, expected) in [
        (SuspendedScalingKind::In, [None, Some(5)]),
        (SuspendedScalingKind::Out, [Some(3), None]),
        (SuspendedScalingKind::Scheduled, [Some(3), Some(5)]),
    ] {
        let mut target = readers();
        target.suspended.insert(suspension);
        assert_eq!([3, 5].map(|to| change(&target, &[("a", to)], 0)), expected);
    }
}

#[test]
fn new_bounds_ignore_cooldowns_but_spare_the_users_own_readers() {
    for (min, max, expected) in [
        (6, 8, Some(6)),
        (1, 3, Some(3)),
        (0, 0, Some(2)),
        (4, 4, None),
    ] {
        let mut target = readers();
        (target.min, target.max) = (min, max);
        target.begin(3, 4, String::new(), UnixMillis(0));
        assert_eq!(change(&target, &[], 1), expected, "{min} to {max}");
    }
}

#[test]
fn a_wish_to_grow_never_shrinks_a_resource_that_is_above_its_maximum() {
    let mut target = readers();
    (target.max, target.has_new_bounds) = (3, false);
    assert_eq!(change(&target, &[("a", 9)], 0), None);
}

#[test]
fn missed_schedules_apply_in_the_order_of_their_times_unless_suspended() {
    let mut target = readers();
    for (name, start_s, min_capacity, max_capacity) in
        [("a", 200, None, Some(3)), ("b", 100, Some(10), None)]
    {
        let mut schedule = ScheduledAction {
            expression: "rate(1 day)".into(),
            start_s: Some(start_s),
            end_s: Some(1_000),
            bounds: CapacityBounds {
                min_capacity,
                max_capacity,
            },
            ..ScheduledAction::default()
        };
        schedule.plan_after(0).unwrap();
        target.schedules.insert(name.into(), schedule);
    }
    for (now_s, expected) in [
        (99, (1, 8)),
        (100, (10, 10)),
        (200, (3, 3)),
        (86_500, (3, 3)),
    ] {
        let mut target = target.clone();
        apply_schedules(&mut target, now_s).unwrap();
        assert_eq!((target.min, target.max), expected, "at {now_s}");
    }
    for suspended in [Some(SuspendedScalingKind::Scheduled), None] {
        target.suspended = suspended.into_iter().collect();
        apply_schedules(&mut target, 300).unwrap();
        assert_eq!((target.min, target.max), (1, 8));
    }
}
