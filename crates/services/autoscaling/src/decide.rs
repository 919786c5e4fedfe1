//! Decides the capacity that a scalable target should have. Pure.

use quorate_base::UnixMillis;
use quorate_wire::framework::ApiHandlerError;

use crate::dimension::DimensionKind;
use crate::model::{
    ActivityStatus, AdjustmentType, PolicyConfiguration, ScalableTarget, ScalingActivity,
    StepScalingConfig, SuspendedScalingKind, TargetTrackingConfig,
};

/// The consecutive minutes for which a tracked metric must be below its target value before scaling in.
pub(crate) const LOW_MINUTES: u64 = 15;
/// The backoff after a failed scaling activity. It shrinks when tests shorten the minute.
const AFTER_FAILURE_S: u32 = 300;
/// The timeout after which another gateway takes over a scaling activity that is still pending.
const TAKE_OVER_MS: u64 = 10_000;
const UNFULFILLED_MS: u64 = 3_600_000;

/// A scalable resource's current capacity and state, as its service reports them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ObservedCapacityState {
    pub(crate) present: u32,
    /// The part of the capacity that auto scaling must not remove.
    pub(crate) floor: u32,
    /// Whether the resource's state currently allows a capacity change.
    pub(crate) takes_changes: bool,
    /// Whether all of the present capacity is in service.
    pub(crate) is_ready: bool,
}

/// The capacity that a tracking policy wants. `minutes` are its metric's values, newest first.
pub(crate) fn track(
    policy: &TargetTrackingConfig,
    kind: DimensionKind,
    present: u32,
    minutes: &[Option<f64>],
) -> u32 {
    // A table's throughput can be lowered only four times a day, so scaling in waits for a clear drop in utilization.
    let (high_minutes, low_share) = if kind.is_throughput() {
        (2, 0.7)
    } else {
        (3, 0.9)
    };
    let last = |count: usize| {
        minutes
            .get(..count)?
            .iter()
            .copied()
            .collect::<Option<Vec<f64>>>()
    };
    let fitting =
        |value: f64| (f64::from(present.max(1)) * value / policy.target_value).ceil() as u32;
    if let Some(high) =
        last(high_minutes).filter(|values| values.iter().all(|value| *value > policy.target_value))
    {
        return fitting(high[0]);
    }
    let peak = last(LOW_MINUTES as usize).and_then(|values| values.into_iter().reduce(f64::max));
    let low = peak.filter(|peak| {
        *peak < policy.target_value * low_share && policy.disable_scale_in != Some(true)
    });
    low.map_or(present, |peak| fitting(peak).min(present))
}

/// The capacity that a step scaling policy requests when its alarm's metric exceeds the threshold by `breach`. None if no step
/// adjustment applies.
pub(crate) fn step(policy: &StepScalingConfig, present: u32, breach: f64) -> Option<u32> {
    let inside = policy
        .step_adjustments
        .iter()
        .filter(|step| (step.interval().0..=step.interval().1).contains(&breach));
    // A value on the boundary of two step adjustments belongs to the one that is further from the alarm's threshold.
    let found = inside.max_by(|a, b| {
        (a.interval().0 * breach.signum()).total_cmp(&(b.interval().0 * breach.signum()))
    })?;
    let present = i64::from(present);
    let amount = i64::from(found.scaling_adjustment);
    let wanted = match policy.adjustment_type {
        AdjustmentType::Exact => amount,
        AdjustmentType::Change => present + amount,
        AdjustmentType::Percent => {
            present
                + amount.signum()
                    * (present * amount.abs() / 100)
                        .max(policy.min_adjustment_magnitude.unwrap_or(0).max(1).into())
        }
    };
    Some(wanted.clamp(0, u32::MAX.into()) as u32)
}

/// Decides the next capacity change, with its cause. `wishes` holds each policy's desired capacity. It scales out if any policy
/// wants to, and in only if all do.
pub(crate) fn decide_change(
    target: &ScalableTarget,
    capacity: ObservedCapacityState,
    wishes: &[(&str, u32)],
    now: UnixMillis,
    minute_s: u64,
) -> Option<(u32, String)> {
    let present = capacity.present;
    let last = target.activities.front();
    let bounded = |wanted: u32| wanted.clamp(target.min, target.max).max(capacity.floor);
    if target.has_new_bounds && bounded(present) != present {
        let (which, bound) = if present < target.min {
            ("minimum", target.min)
        } else {
            ("maximum", target.max)
        };
        return Some((
            bounded(present),
            format!("{which} capacity was set to {bound}"),
        ));
    }
    let is_within = |activity: &ScalingActivity, seconds: u32| {
        now.millis_since(activity.changed_at) < u64::from(seconds) * minute_s * 1_000 / 60
    };
    let has_say = |(name, wanted): &&(&str, u32)| {
        *wanted > present
            || !matches!(&target.policies[*name].rule, PolicyConfiguration::Tracking(policy) if policy.disable_scale_in == Some(true))
    };
    let &(name, wanted) = wishes
        .iter()
        .filter(has_say)
        .max_by_key(|(_, wanted)| *wanted)?;
    let to = bounded(wanted);
    let grows = wanted > present;
    let cooldown_s = match &target.policies[name].rule {
        PolicyConfiguration::Tracking(policy) if grows => policy.scale_out_cooldown,
        PolicyConfiguration::Tracking(policy) => policy.scale_in_cooldown,
        PolicyConfiguration::Steps(policy) => policy.cooldown,
    };
    let waits = last.is_some_and(|last| {
        let pause_s = if last.status == ActivityStatus::Failed {
            AFTER_FAILURE_S
        } else {
            cooldown_s.unwrap_or(target.of.kind.default_cooldown_s())
        };
        // A scale-out never waits for the cooldown of a scale-in.
        is_within(last, pause_s) && (!grows || last.to > last.from)
    });
    let is_suspended = target.suspended.contains(if grows {
        &SuspendedScalingKind::Out
    } else {
        &SuspendedScalingKind::In
    });
    let moves = to != present && to.cmp(&present) == wanted.cmp(&present);
    (moves && !waits && !is_suspended).then(|| (to, format!("policy {name} was triggered")))
}

/// The next status of an unfinished scaling activity. `Pending` means that this gateway should claim it.
pub(crate) fn decide_status(
    activity: &ScalingActivity,
    capacity: ObservedCapacityState,
    now: UnixMillis,
) -> Option<ActivityStatus> {
    let is_there = capacity.present == activity.to;
    let is_settled = capacity.takes_changes && capacity.is_ready;
    let is_stale = now.millis_since(activity.changed_at) >= TAKE_OVER_MS;
    match activity.status {
        _ if is_there && is_settled => Some(ActivityStatus::Successful),
        _ if now.millis_since(activity.started_at) > UNFULFILLED_MS => {
            Some(ActivityStatus::Unfulfilled)
        }
        ActivityStatus::Pending if !is_there && is_stale && capacity.takes_changes => {
            Some(ActivityStatus::Pending)
        }
        ActivityStatus::InProgress if is_stale && is_settled => Some(ActivityStatus::Overridden),
        _ => None,
    }
}

/// Applies a scalable target's due scheduled actions to its minimum and maximum, in time order. Missed ones are caught up, a
/// hundred per call.
pub(crate) fn apply_schedules(
    target: &mut ScalableTarget,
    now_s: u64,
) -> Result<(), ApiHandlerError> {
    for _ in 0..100 {
        let planned = target
            .schedules
            .values_mut()
            .filter_map(|schedule| Some((schedule.next_s?, schedule)));
        let Some((due_s, schedule)) = planned
            .filter(|(at_s, _)| *at_s <= now_s)
            .min_by_key(|(at_s, _)| *at_s)
        else {
            break;
        };
        schedule.plan_after(due_s)?;
        if !target.suspended.contains(&SuspendedScalingKind::Scheduled) {
            let min = schedule.bounds.min_capacity;
            let max = schedule.bounds.max_capacity;
            // If a new minimum or maximum crosses the other bound, that one moves with it.
            target.max = max.unwrap_or(target.max.max(min.unwrap_or(0)));
            target.min = min.unwrap_or(target.min.min(target.max));
            target.has_new_bounds = true;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
