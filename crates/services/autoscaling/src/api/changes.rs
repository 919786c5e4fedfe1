//! The operations that change scalable targets, scaling policies, scheduled actions and tags.

use std::collections::BTreeMap;

use quorate_wire::framework::{ApiHandlerError, TrackedParameter, require};
use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::Txn;

use super::request_context::NO_OBJECT;
use crate::api::request_context::AutoScalingApiRequest;
use crate::desired_capacity::minutes;
use crate::dimension::DimensionKind;
use crate::model::{
    CapacityBounds, PolicyConfiguration, ScalableTarget, ScalingPolicy, ScheduledAction,
    StepAdjustment, StepScalingConfig, SuspendedScalingKind, TargetTrackingConfig,
};
use crate::resource_capacity::describe;

const TARGETS_MAX: usize = 2_000;
/// AWS's quotas on scaling policies and their steps.
const POLICIES_MAX: usize = 50;
const STEPS_MAX: usize = 20;

fn check_bounds(
    kind: DimensionKind,
    min: Option<u32>,
    max: Option<u32>,
) -> Result<(), ApiHandlerError> {
    let allowed = kind.bounds();
    require(min.zip(max).is_none_or(|(min, max)| min <= max), || {
        "Maximum capacity cannot be less than minimum capacity".into()
    })?;
    require(
        min.iter().chain(&max).all(|bound| allowed.contains(bound)),
        || {
            format!(
                "Capacity must be from {} to {}.",
                allowed.start(),
                allowed.end()
            )
        },
    )
}

fn check_steps(policy: &StepScalingConfig) -> Result<(), ApiHandlerError> {
    let mut intervals =
        Vec::from_iter(policy.step_adjustments.iter().map(StepAdjustment::interval));
    intervals.sort_by(|a, b| a.0.total_cmp(&b.0));
    require((1..=STEPS_MAX).contains(&intervals.len()), || {
        "A policy has 1 to 20 step adjustments.".into()
    })?;
    require(
        intervals
            .iter()
            .all(|(lower, upper)| lower < upper && (lower.is_finite() || upper.is_finite())),
        || {
            "A step adjustment needs a bound, and its lower bound must be less than its upper bound.".into()
        },
    )?;
    require(
        intervals.windows(2).all(|pair| pair[0].1 == pair[1].0),
        || "Step adjustment intervals cannot overlap or have a gap.".into(),
    )
}

impl AutoScalingApiRequest<'_> {
    pub(super) async fn register(&self) -> Result<Value, ApiHandlerError> {
        let of = self.scalable()?;
        let min = self.input.min_capacity.parse()?;
        let max = self.input.max_capacity.parse()?;
        let all = self.region.catalog.list::<ScalableTarget>().await?;
        let stored = all.iter().find(|stored| stored.id == of.id());
        let mut target = match (stored, min, max) {
            (Some(stored), ..) => stored.record.clone(),
            _ if all.len() >= TARGETS_MAX => {
                return Err(ApiHandlerError::Quota(format!(
                    "A region has at most {TARGETS_MAX} scalable targets."
                )));
            }
            (None, Some(min), Some(max)) => ScalableTarget::new(of, min, max),
            _ => {
                return Err(ApiHandlerError::Invalid(
                    "Minimum and maximum capacity must be specified for a new scalable target"
                        .into(),
                ));
            }
        };
        (target.min, target.max, target.has_new_bounds) =
            (min.unwrap_or(target.min), max.unwrap_or(target.max), true);
        check_bounds(target.of.kind, Some(target.min), Some(target.max))?;
        describe(&self.region.client(), &target.of).await?;
        for (what, is_suspended) in self
            .input
            .suspended_state
            .parse::<BTreeMap<SuspendedScalingKind, bool>>()?
            .unwrap_or_default()
        {
            target.suspended.remove(&what);
            target.suspended.extend(is_suspended.then_some(what));
        }
        target.tags = self.tag_change()?.apply(&target.tags)?;
        self.write(stored, &target).await?;
        Ok(json!({ "ScalableTargetARN": self.region.target_arn(&target) }))
    }

    pub(super) async fn deregister(&self) -> Result<Value, ApiHandlerError> {
        self.region
            .catalog
            .commit(Txn::new().remove(&self.target().await?))
            .await?;
        Ok(json!({}))
    }

    pub(super) async fn put_policy(&self) -> Result<Value, ApiHandlerError> {
        let name = self.name(&self.input.policy_name)?;
        let stored = self.target().await?;
        let mut target = stored.record.clone();
        let rule = self.rule(&stored.record).await?;
        let created_at = target
            .policies
            .remove(&name)
            .map_or_else(UnixMillis::now, |old| old.created_at);
        // A table's read or write capacity has only one target tracking policy, so a new one replaces the old.
        if target.of.kind.is_throughput() && matches!(rule, PolicyConfiguration::Tracking(_)) {
            target
                .policies
                .retain(|_, other| matches!(other.rule, PolicyConfiguration::Steps(_)));
        }
        if target.policies.len() >= POLICIES_MAX {
            return Err(ApiHandlerError::Quota(format!(
                "A target has at most {POLICIES_MAX} policies."
            )));
        }
        target
            .policies
            .insert(name.clone(), ScalingPolicy { created_at, rule });
        self.write(Some(&stored), &target).await?;
        Ok(json!({ "PolicyARN": self.region.policy_arn(&target, &name), "Alarms": [] }))
    }

    async fn rule(&self, target: &ScalableTarget) -> Result<PolicyConfiguration, ApiHandlerError> {
        let tracking = &self.input.target_tracking_scaling_policy_configuration;
        let implied = if tracking.get().is_none() {
            "StepScaling"
        } else {
            "TargetTrackingScaling"
        };
        match self.input.policy_type.text().unwrap_or(implied) {
            "StepScaling" => {
                let policy = self
                    .input
                    .step_scaling_policy_configuration
                    .parse_required()?;
                check_steps(&policy).map(|()| PolicyConfiguration::Steps(policy))
            }
            "TargetTrackingScaling" => {
                let policy: TargetTrackingConfig = tracking.parse_required()?;
                let value = policy.target_value;
                require(value > 0.0, || "TargetValue must be greater than 0.".into())?;
                require(
                    !target.of.kind.is_throughput() || (10.0..=90.0).contains(&value),
                    || {
                        format!(
                            "For target tracking scaling, target value must be between '10.0' and '90.0' for DynamoDB, but was '{value:?}'."
                        )
                    },
                )?;
                // Fail the request now if CloudWatch cannot read the metric, instead of only logging that later.
                minutes(self.region, target, &policy, 1).await?;
                Ok(PolicyConfiguration::Tracking(policy))
            }
            _ => Err(ApiHandlerError::Invalid(
                "PolicyType must be TargetTrackingScaling or StepScaling.".into(),
            )),
        }
    }

    pub(super) async fn delete_policy(&self) -> Result<Value, ApiHandlerError> {
        let name = self.name(&self.input.policy_name)?;
        let stored = self.target().await?;
        let mut target = stored.record.clone();
        target.policies.remove(&name).ok_or_else(|| {
            ApiHandlerError::coded(
                NO_OBJECT,
                format!("No scaling policy found with the name {name}"),
            )
        })?;
        self.write(Some(&stored), &target).await
    }

    /// Creates or updates a scheduled action. As at AWS, an update keeps omitted parameters, except the start and end times.
    pub(super) async fn put_schedule(&self) -> Result<Value, ApiHandlerError> {
        let name = self.name(&self.input.scheduled_action_name)?;
        let stored = self.target().await?;
        let now = UnixMillis::now();
        let mut target = stored.record.clone();
        let old = target.schedules.remove(&name).unwrap_or(ScheduledAction {
            created_at: now,
            ..ScheduledAction::default()
        });
        let time =
            |member: &TrackedParameter<f64>| member.get().map(|seconds| u64::from(*seconds as u32));
        let mut schedule = ScheduledAction {
            expression: self.input.schedule.cloned().unwrap_or(old.expression),
            zone: self.input.timezone.cloned().or(old.zone),
            bounds: self
                .input
                .scalable_target_action
                .parse()?
                .unwrap_or(old.bounds),
            start_s: time(&self.input.start_time),
            end_s: time(&self.input.end_time),
            ..old
        };
        require(schedule.bounds != CapacityBounds::default(), || {
            "At least one of minimum capacity and maximum capacity should be provided.".into()
        })?;
        require(
            schedule.end_s.is_none() || schedule.start_s < schedule.end_s,
            || "The start time must be before the end time.".into(),
        )?;
        check_bounds(
            target.of.kind,
            schedule.bounds.min_capacity,
            schedule.bounds.max_capacity,
        )?;
        schedule.plan_after(now.seconds() - 1)?;
        target.schedules.insert(name, schedule);
        self.write(Some(&stored), &target).await
    }

    pub(super) async fn delete_schedule(&self) -> Result<Value, ApiHandlerError> {
        let name = self.name(&self.input.scheduled_action_name)?;
        let stored = self.target().await?;
        let mut target = stored.record.clone();
        target.schedules.remove(&name).ok_or_else(|| {
            ApiHandlerError::coded(
                NO_OBJECT,
                format!("No scheduled action found with the name {name}"),
            )
        })?;
        self.write(Some(&stored), &target).await
    }

    /// Adds `Tags` and removes `TagKeys`.
    pub(super) async fn change_tags(&self) -> Result<Value, ApiHandlerError> {
        let stored = self.tagged().await?;
        let mut target = stored.record.clone();
        target.tags = self.tag_change()?.apply(&target.tags)?;

        self.write(Some(&stored), &target).await
    }
}
