//! The record of a scalable target.
//!
//! Invariant: only the newest scaling activity can be in progress, and it names an absolute capacity, not an increment. So
//! carrying it out twice changes nothing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quorate_wire::framework::ApiHandlerError;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{Record, View, key_of};

use crate::dimension::ScalableResourceDimension;
use crate::schedule::next_s;

const ACTIVITIES_MAX: usize = 30;
/// The id prefix of Quorate's own scalable targets, which tells their ARNs from those of an external auto scaling endpoint.
pub(crate) const ID_PREFIX: &str = "0d26db";

/// A scalable target. Id in the catalog: [`ScalableResourceDimension::id`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScalableTarget {
    pub(crate) of: ScalableResourceDimension,
    /// The unique part of the scalable target's ARNs.
    pub(crate) id: String,
    pub(crate) created_at: UnixMillis,
    pub(crate) min: u32,
    pub(crate) max: u32,
    /// Whether the minimum or maximum has changed, and the capacity has yet to be brought within them.
    pub(crate) has_new_bounds: bool,
    /// The fields of `SuspendedState` that are true.
    pub(crate) suspended: BTreeSet<SuspendedScalingKind>,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) policies: BTreeMap<String, ScalingPolicy>,
    pub(crate) schedules: BTreeMap<String, ScheduledAction>,
    /// The target's scaling activities, newest first.
    pub(crate) activities: VecDeque<ScalingActivity>,
    /// The replica regions of the global table to which this target has been copied.
    pub(crate) copied_to: BTreeSet<RegionName>,
}

impl Record for ScalableTarget {
    const TABLE: &'static str = "autoscaling/target";
    const VERSION: u32 = 1;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum SuspendedScalingKind {
    #[serde(rename = "DynamicScalingInSuspended")]
    In,
    #[serde(rename = "DynamicScalingOutSuspended")]
    Out,
    #[serde(rename = "ScheduledScalingSuspended")]
    Scheduled,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScalingPolicy {
    pub(crate) created_at: UnixMillis,
    pub(crate) rule: PolicyConfiguration,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum PolicyConfiguration {
    Tracking(TargetTrackingConfig),
    Steps(StepScalingConfig),
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct TargetTrackingConfig {
    pub(crate) target_value: f64,
    pub(crate) predefined_metric_specification: Option<Value>,
    pub(crate) customized_metric_specification: Option<Value>,
    pub(crate) scale_in_cooldown: Option<u32>,
    pub(crate) scale_out_cooldown: Option<u32>,
    pub(crate) disable_scale_in: Option<bool>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct StepScalingConfig {
    pub(crate) adjustment_type: AdjustmentType,
    pub(crate) step_adjustments: Vec<StepAdjustment>,
    pub(crate) min_adjustment_magnitude: Option<u32>,
    pub(crate) cooldown: Option<u32>,
    pub(crate) metric_aggregation_type: Option<MetricAggregation>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum AdjustmentType {
    #[serde(rename = "ChangeInCapacity")]
    Change,
    #[serde(rename = "PercentChangeInCapacity")]
    Percent,
    #[serde(rename = "ExactCapacity")]
    Exact,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum MetricAggregation {
    Average,
    Minimum,
    Maximum,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct StepAdjustment {
    metric_interval_lower_bound: Option<f64>,
    metric_interval_upper_bound: Option<f64>,
    pub(crate) scaling_adjustment: i32,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScheduledAction {
    pub(crate) created_at: UnixMillis,
    pub(crate) expression: String,
    pub(crate) zone: Option<String>,
    pub(crate) start_s: Option<u64>,
    pub(crate) end_s: Option<u64>,
    pub(crate) bounds: CapacityBounds,
    pub(crate) next_s: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CapacityBounds {
    pub(crate) min_capacity: Option<u32>,
    pub(crate) max_capacity: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScalingActivity {
    pub(crate) id: String,
    pub(crate) cause: String,
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) started_at: UnixMillis,
    /// When the activity's status was set, or a gateway last claimed the activity.
    pub(crate) changed_at: UnixMillis,
    pub(crate) status: ActivityStatus,
    pub(crate) message: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ActivityStatus {
    /// The scaled resource's service has not accepted the capacity change yet, as far as is known.
    Pending,
    InProgress,
    Successful,
    Overridden,
    Unfulfilled,
    Failed,
}

impl ScalableTarget {
    pub(crate) fn new(of: ScalableResourceDimension, min: u32, max: u32) -> ScalableTarget {
        ScalableTarget {
            of,
            id: format!("{ID_PREFIX}{:030x}", rand::random::<u128>() >> 8),
            created_at: UnixMillis::now(),
            min,
            max,
            has_new_bounds: true,
            suspended: BTreeSet::new(),
            tags: BTreeMap::new(),
            policies: BTreeMap::new(),
            schedules: BTreeMap::new(),
            activities: VecDeque::new(),
            copied_to: BTreeSet::new(),
        }
    }

    pub(crate) fn open_activity(&self) -> Option<&ScalingActivity> {
        self.activities
            .front()
            .filter(|activity| activity.is_open())
    }

    pub(crate) fn begin(&mut self, from: u32, to: u32, cause: String, now: UnixMillis) {
        let id = format!("{:032x}", rand::random::<u128>());
        self.activities.push_front(ScalingActivity {
            id,
            cause,
            from,
            to,
            started_at: now,
            changed_at: now,
            status: ActivityStatus::Pending,
            message: None,
        });
        self.activities.truncate(ACTIVITIES_MAX);
    }

    /// Sets the status of this scalable target's newest scaling activity.
    pub(crate) fn set_status(
        &mut self,
        status: ActivityStatus,
        message: Option<String>,
        now: UnixMillis,
    ) {
        if let Some(activity) = self.activities.front_mut() {
            (activity.status, activity.message, activity.changed_at) = (status, message, now);
        }
    }
}

impl ScalingActivity {
    pub(crate) fn is_open(&self) -> bool {
        matches!(
            self.status,
            ActivityStatus::Pending | ActivityStatus::InProgress
        )
    }
}

impl StepAdjustment {
    pub(crate) fn interval(&self) -> (f64, f64) {
        (
            self.metric_interval_lower_bound
                .unwrap_or(f64::NEG_INFINITY),
            self.metric_interval_upper_bound.unwrap_or(f64::INFINITY),
        )
    }
}

impl ScheduledAction {
    pub(crate) fn plan_after(&mut self, after_s: u64) -> Result<(), ApiHandlerError> {
        let next = next_s(
            &self.expression,
            self.zone.as_deref(),
            self.start_s.unwrap_or(self.created_at.seconds()),
            after_s,
        )?;
        self.next_s = next.filter(|next_s| self.end_s.is_none_or(|end_s| *next_s <= end_s));
        Ok(())
    }
}

/// Whether the write throughput of a table, or of one of its indexes, is a scalable target.
#[must_use]
pub fn scales_writes(view: &View, table: &str, index: Option<&str>) -> bool {
    ScalableResourceDimension::of_table(table, index, "Write")
        .is_ok_and(|of| view.entry(&key_of::<ScalableTarget>(&of.id())).is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_released_target_keeps_its_form() {
        let tracking = json!({"Tracking": {
            "TargetValue": 50.0, "ScaleInCooldown": 90, "ScaleOutCooldown": 20, "DisableScaleIn": true,
            "PredefinedMetricSpecification": {"PredefinedMetricType": "RDSReaderAverageCPUUtilization"},
            "CustomizedMetricSpecification": null,
        }});
        let steps = |kind: &str, aggregation: &str| {
            json!({"created_at": 2, "rule": {"Steps": {
                "AdjustmentType": kind, "MinAdjustmentMagnitude": 2, "Cooldown": 60, "MetricAggregationType": aggregation,
                "StepAdjustments": [{"MetricIntervalLowerBound": 0.0, "MetricIntervalUpperBound": 9.5, "ScalingAdjustment": 1}],
            }}})
        };
        let policies = json!({
            "a": {"created_at": 2, "rule": tracking}, "b": steps("ChangeInCapacity", "Average"),
            "c": steps("PercentChangeInCapacity", "Minimum"), "d": steps("ExactCapacity", "Maximum"),
        });
        let schedule = json!({
            "created_at": 3, "expression": "rate(1 day)", "zone": "Europe/Berlin", "start_s": 4, "end_s": 6,
            "bounds": {"MinCapacity": 2, "MaxCapacity": 3}, "next_s": 5,
        });
        let statuses = [
            "Pending",
            "InProgress",
            "Successful",
            "Overridden",
            "Unfulfilled",
            "Failed",
        ];
        let activities = statuses.map(|status| {
            json!({
                "id": "00", "cause": "a", "from": 1, "to": 2, "started_at": 7, "changed_at": 8, "status": status, "message": "b",
            })
        });
        let stored = json!({
            "of": {"resource": "cluster:Shop", "dimension": "rds:cluster:ReadReplicaCount", "kind": "Readers"},
            "id": "0d26db00", "created_at": 1, "min": 1, "max": 8, "has_new_bounds": true, "tags": {"team": "red"},
            "suspended": ["DynamicScalingInSuspended", "DynamicScalingOutSuspended", "ScheduledScalingSuspended"],
            "policies": policies, "schedules": {"daily": schedule}, "activities": activities, "copied_to": ["eu-west-1"],
        });
        assert_eq!(
            (ScalableTarget::TABLE, ScalableTarget::VERSION),
            ("autoscaling/target", 1)
        );
        let target = ScalableTarget::deserialize(&stored).unwrap();
        assert!(target.id.starts_with(ID_PREFIX));
        assert_eq!(json!(target), stored);
    }

    #[test]
    fn released_targets_are_found_under_their_ids() {
        #[rustfmt::skip]
        let cases = [
            ("dynamodb:table:ReadCapacityUnits", "table/A", "table/A", "Reads"),
            ("dynamodb:index:WriteCapacityUnits", "table/A/index/B", "table/A/index/B", "Writes"),
            ("rds:cluster:ReadReplicaCount", "cluster:A", "cluster:a", "Readers"),
            ("elasticache:replication-group:Replicas", "replication-group/A", "replication-group/a", "Replicas"),
            ("elasticache:replication-group:NodeGroups", "replication-group/A", "replication-group/a", "Shards"),
        ];
        for (dimension, resource, id, kind) in cases {
            let (namespace, _) = dimension.split_once(':').unwrap();
            let of = ScalableResourceDimension::new(namespace, resource, dimension).unwrap();
            assert_eq!(of.id(), format!("{dimension}/{id}"));
            assert_eq!(json!(of.kind), kind);
        }
    }
}
