//! The `Describe` operations of Application Auto Scaling.

use std::collections::BTreeMap;

use quorate_wire::framework::{ApiHandlerError, TokenPageRequest, by_position, date};
use serde_json::{Value, json};

use crate::api::request_context::AutoScalingApiRequest;
use crate::model::{
    PolicyConfiguration, ScalableTarget, ScalingActivity, ScalingPolicy, ScheduledAction,
    SuspendedScalingKind,
};

const PAGE_ITEMS_MAX: i64 = 50;

impl AutoScalingApiRequest<'_> {
    pub(super) async fn describe_targets(&self) -> Result<Value, ApiHandlerError> {
        let shape = |target: &ScalableTarget| {
            let suspended = BTreeMap::from(
                [
                    SuspendedScalingKind::In,
                    SuspendedScalingKind::Out,
                    SuspendedScalingKind::Scheduled,
                ]
                .map(|what| (what, target.suspended.contains(&what))),
            );
            vec![json!({
                "MinCapacity": target.min, "MaxCapacity": target.max, "CreationTime": date(target.created_at), "SuspendedState": suspended,
                "RoleARN": self.region.role_arn(target), "ScalableTargetARN": self.region.target_arn(target),
            })]
        };
        self.page(
            "ScalableTargets",
            self.items((self.input.resource_ids.items(), "ResourceId"), shape)
                .await?,
        )
    }

    pub(super) async fn describe_policies(&self) -> Result<Value, ApiHandlerError> {
        let shape = |target: &ScalableTarget, (name, policy): (&String, &ScalingPolicy)| {
            let (kind, configuration) = match &policy.rule {
                PolicyConfiguration::Tracking(policy) => ("TargetTrackingScaling", json!(policy)),
                PolicyConfiguration::Steps(policy) => ("StepScaling", json!(policy)),
            };
            json!({
                "PolicyName": name, "PolicyARN": self.region.policy_arn(target, name), "CreationTime": date(policy.created_at),
                "PolicyType": kind, format!("{kind}PolicyConfiguration"): configuration, "Alarms": [],
            })
        };
        let shapes = |target: &ScalableTarget| {
            target
                .policies
                .iter()
                .map(|policy| shape(target, policy))
                .collect()
        };
        self.page(
            "ScalingPolicies",
            self.items((self.input.policy_names.items(), "PolicyName"), shapes)
                .await?,
        )
    }

    pub(super) async fn describe_schedules(&self) -> Result<Value, ApiHandlerError> {
        let shape = |target: &ScalableTarget, (name, schedule): (&String, &ScheduledAction)| {
            json!({
                "ScheduledActionName": name, "ScheduledActionARN": self.region.schedule_arn(target, name),
                "Schedule": schedule.expression, "Timezone": schedule.zone, "StartTime": schedule.start_s, "EndTime": schedule.end_s,
                "ScalableTargetAction": schedule.bounds, "CreationTime": date(schedule.created_at),
            })
        };
        let shapes = |target: &ScalableTarget| {
            target
                .schedules
                .iter()
                .map(|schedule| shape(target, schedule))
                .collect()
        };
        self.page(
            "ScheduledActions",
            self.items(
                (
                    self.input.scheduled_action_names.items(),
                    "ScheduledActionName",
                ),
                shapes,
            )
            .await?,
        )
    }

    pub(super) async fn describe_activities(&self) -> Result<Value, ApiHandlerError> {
        let shape = |target: &ScalableTarget, activity: &ScalingActivity| {
            json!({
                "ActivityId": activity.id, "Description": format!("Setting {} to {}.", target.of.kind.words(), activity.to),
                "Cause": activity.cause, "StatusCode": activity.status, "StatusMessage": activity.message,
                "StartTime": date(activity.started_at), "EndTime": (!activity.is_open()).then(|| date(activity.changed_at)),
            })
        };
        let shapes = |target: &ScalableTarget| {
            target
                .activities
                .iter()
                .map(|activity| shape(target, activity))
                .collect()
        };
        let mut items = self
            .items((self.input.resource_ids.items(), "ResourceId"), shapes)
            .await?;
        items.sort_by_key(|item| std::cmp::Reverse(item["StartTime"].as_f64().map(f64::to_bits)));
        self.page("ScalingActivities", items)
    }

    /// Lists the response items of the scalable targets that match the request. If `chosen` is not empty, an item's `field` must
    /// be in it.
    async fn items(
        &self,
        (chosen, field): (&[String], &str),
        shapes: impl Fn(&ScalableTarget) -> Vec<Value>,
    ) -> Result<Vec<Value>, ApiHandlerError> {
        self.input.service_namespace.required()?;
        let mut items = Vec::new();
        for stored in self.region.catalog.list::<ScalableTarget>().await? {
            let of = &stored.record.of;
            let names = [
                (&self.input.service_namespace, of.namespace()),
                (&self.input.resource_id, &of.resource),
                (&self.input.scalable_dimension, &of.dimension),
            ];
            if names.iter().all(|(member, own)| member.admits(own)) {
                for mut item in shapes(&stored.record) {
                    names
                        .iter()
                        .for_each(|(member, own)| item[member.name] = json!(own));
                    items.push(item);
                }
            }
        }
        items.retain(|item| chosen.is_empty() || chosen.iter().any(|name| item[field] == *name));
        Ok(items)
    }

    fn page(&self, list: &str, items: Vec<Value>) -> Result<Value, ApiHandlerError> {
        let size = self
            .input
            .max_results
            .cloned()
            .unwrap_or(PAGE_ITEMS_MAX)
            .clamp(1, PAGE_ITEMS_MAX);
        let (page, next) = TokenPageRequest::new(size.unsigned_abs(), &self.input.next_token)?
            .cut(by_position(items));
        Ok(json!({ list: page, "NextToken": next }))
    }
}
