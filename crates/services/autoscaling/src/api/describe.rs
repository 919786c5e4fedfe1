//! The operations that list.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use quorate_base::UnixMillis;

use crate::api::request::Request;
use crate::model::{Activity, Policy, Rule, Schedule, Suspension, Target};
use crate::refusal::Refusal;

const PAGE_ITEMS_MAX: usize = 50;

fn date(at: UnixMillis) -> f64 {
    at.0 as f64 / 1_000.0
}

impl Request<'_> {
    pub(super) async fn describe_targets(&self) -> Result<Value, Refusal> {
        let shape = |target: &Target| {
            let suspended = BTreeMap::from(
                [Suspension::In, Suspension::Out, Suspension::Scheduled]
                    .map(|what| (what, target.suspended.contains(&what))),
            );
            vec![json!({
                "MinCapacity": target.min, "MaxCapacity": target.max, "CreationTime": date(target.created_at), "SuspendedState": suspended,
                "RoleARN": self.region.role_arn(target), "ScalableTargetARN": self.region.target_arn(target),
            })]
        };
        self.page(
            "ScalableTargets",
            self.items(("ResourceIds", "ResourceId"), shape).await?,
        )
    }

    pub(super) async fn describe_policies(&self) -> Result<Value, Refusal> {
        let shape = |target: &Target, (name, policy): (&String, &Policy)| {
            let (kind, configuration) = match &policy.rule {
                Rule::Tracking(policy) => ("TargetTrackingScaling", json!(policy)),
                Rule::Steps(policy) => ("StepScaling", json!(policy)),
            };
            json!({
                "PolicyName": name, "PolicyARN": self.region.policy_arn(target, name), "CreationTime": date(policy.created_at),
                "PolicyType": kind, format!("{kind}PolicyConfiguration"): configuration, "Alarms": [],
            })
        };
        let shapes = |target: &Target| {
            target
                .policies
                .iter()
                .map(|policy| shape(target, policy))
                .collect()
        };
        self.page(
            "ScalingPolicies",
            self.items(("PolicyNames", "PolicyName"), shapes).await?,
        )
    }

    pub(super) async fn describe_schedules(&self) -> Result<Value, Refusal> {
        let shape = |target: &Target, (name, schedule): (&String, &Schedule)| {
            json!({
                "ScheduledActionName": name, "ScheduledActionARN": self.region.schedule_arn(target, name),
                "Schedule": schedule.expression, "Timezone": schedule.zone, "StartTime": schedule.start_s, "EndTime": schedule.end_s,
                "ScalableTargetAction": schedule.bounds, "CreationTime": date(schedule.created_at),
            })
        };
        let shapes = |target: &Target| {
            target
                .schedules
                .iter()
                .map(|schedule| shape(target, schedule))
                .collect()
        };
        self.page(
            "ScheduledActions",
            self.items(("ScheduledActionNames", "ScheduledActionName"), shapes)
                .await?,
        )
    }

    pub(super) async fn describe_activities(&self) -> Result<Value, Refusal> {
        let shape = |target: &Target, activity: &Activity| {
            json!({
                "ActivityId": activity.id, "Description": format!("Setting {} to {}.", target.of.kind.words(), activity.to),
                "Cause": activity.cause, "StatusCode": activity.status, "StatusMessage": activity.message,
                "StartTime": date(activity.started_at), "EndTime": (!activity.is_open()).then(|| date(activity.changed_at)),
            })
        };
        let shapes = |target: &Target| {
            target
                .activities
                .iter()
                .map(|activity| shape(target, activity))
                .collect()
        };
        let mut items = self.items(("ResourceIds", "ResourceId"), shapes).await?;
        items.sort_by_key(|item| std::cmp::Reverse(item["StartTime"].as_f64().map(f64::to_bits)));
        self.page("ScalingActivities", items)
    }

    /// The items of the targets that the request means. Its list `filter` chooses among them by their `field`.
    async fn items(
        &self,
        (filter, field): (&str, &str),
        shapes: impl Fn(&Target) -> Vec<Value>,
    ) -> Result<Vec<Value>, Refusal> {
        self.required::<String>("ServiceNamespace")?;
        let (chosen, mut items): (Vec<Value>, _) =
            (self.optional(filter)?.unwrap_or_default(), Vec::new());
        for stored in self.region.catalog.list::<Target>().await? {
            let of = &stored.record.of;
            let names = [
                ("ServiceNamespace", of.namespace()),
                ("ResourceId", &of.resource),
                ("ScalableDimension", &of.dimension),
            ];
            if names
                .iter()
                .all(|(name, own)| self.body[name].is_null() || self.body[name] == *own)
            {
                for mut item in shapes(&stored.record) {
                    names.iter().for_each(|(name, own)| item[name] = json!(own));
                    items.push(item);
                }
            }
        }
        items.retain(|item| chosen.is_empty() || chosen.contains(&item[field]));
        Ok(items)
    }

    fn page(&self, list: &str, items: Vec<Value>) -> Result<Value, Refusal> {
        let size = self
            .optional("MaxResults")?
            .unwrap_or(PAGE_ITEMS_MAX)
            .clamp(1, PAGE_ITEMS_MAX);
        let offset = self
            .optional::<String>("NextToken")?
            .map_or(Ok(0), |token| token.parse::<u32>());
        let offset =
            offset.map_err(|_| Refusal::Invalid("The NextToken is not valid.".into()))? as usize;
        let next = (items.len() > offset + size).then(|| (offset + size).to_string());
        Ok(
            json!({ list: Vec::from_iter(items.into_iter().skip(offset).take(size)), "NextToken": next }),
        )
    }
}
