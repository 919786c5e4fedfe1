//! The permissions that each operation needs. Metrics have no ARNs.

use quorate_control::{CatalogError, View};
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::call_permissions::condition_keys;
use quorate_wire::framework::{ApiHandlerError, TrackedParameter, require};
use quorate_wire::model::OperationEnum;

use crate::alarms::Alarm;
use crate::alarms::alarm_name;
use crate::api::model::Op;
use crate::api::request::CloudWatchRequest;

/// Adds an alarm's tags as condition keys to a required permission on that alarm.
///
/// # Errors
/// When its record cannot be read.
pub fn complete(view: &View, need: RequiredPermission) -> Result<RequiredPermission, CatalogError> {
    let alarm = view.read::<Alarm>(alarm_name(&need.resource).unwrap_or_default())?;
    Ok(need.resource_tags(alarm.into_iter().flat_map(|alarm| alarm.record.tags)))
}

impl CloudWatchRequest<'_> {
    pub(super) fn needs(&self, operation: Op) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let action = format!("cloudwatch:{}", operation.name());
        let input = self.input;
        let on = |name: &str| {
            complete(
                self.region.catalog.view(),
                RequiredPermission::new(&action, self.region.alarm_arn(name)),
            )
        };
        let name = input.alarm_name.non_empty().unwrap_or("*");
        Ok(match operation {
            Op::ListMetrics
            | Op::GetMetricStatistics
            | Op::GetMetricData
            | Op::DescribeAlarmsForMetric => vec![RequiredPermission::new(action, "*")],
            Op::GetInsightRuleReport => vec![RequiredPermission::new(
                action,
                format!(
                    "arn:aws:cloudwatch:{}:{}:insight-rule/{}",
                    self.region.name,
                    self.region.account,
                    input.rule_name.non_empty().unwrap_or("*")
                ),
            )],
            Op::PutMetricData => vec![RequiredPermission::new(action, "*").key(
                condition_keys::cloudwatch::Namespace,
                input.namespace.text(),
            )],
            Op::PutMetricAlarm => {
                let actions = [
                    &input.alarm_actions,
                    &input.ok_actions,
                    &input.insufficient_data_actions,
                ]
                .map(TrackedParameter::items)
                .concat();
                let configuration = input.action_configuration.get();
                let switch = configuration.map(|it| &it["AlarmTagsPropagation"]["Enabled"]);
                // The Query protocol sends a boolean as text.
                let propagates = switch.is_some_and(|it| *it == true || *it == "true");
                let tags = self.tag_change()?;
                let is_new = self.region.catalog.view().read::<Alarm>(name)?.is_none();
                let need = on(name)?
                    .resource_tags(tags.added.iter().filter(|_| is_new))
                    .key(condition_keys::cloudwatch::AlarmActions, actions)
                    .key(
                        condition_keys::cloudwatch::AlarmTagsPropagationEnabled,
                        [propagates],
                    );
                tags.needs(need)
            }
            Op::SetAlarmState | Op::DescribeAlarmHistory => vec![on(name)?],
            Op::DescribeAlarms
            | Op::DeleteAlarms
            | Op::EnableAlarmActions
            | Op::DisableAlarmActions => {
                let names = input.alarm_names.items();
                require(names.len() <= 100, || {
                    "A request names at most 100 alarms.".into()
                })?;
                names
                    .iter()
                    .map(String::as_str)
                    .chain(names.is_empty().then_some("*"))
                    .map(on)
                    .collect::<Result<_, _>>()?
            }
            Op::ListTagsForResource | Op::TagResource | Op::UntagResource => {
                let arn = input.resource_arn.text().unwrap_or("*");
                self.tag_change()?.needs(on(arn
                    .strip_prefix(&self.region.alarm_arn(""))
                    .unwrap_or(arn))?)
            }
        })
    }
}
