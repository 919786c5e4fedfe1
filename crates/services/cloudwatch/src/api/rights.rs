//! The rights that each operation needs. Metrics have no ARNs.

use quorate_wire::access::{Need, with_tagging};

use crate::alarms::{Alarm, Tags};
use crate::api::request::Request;
use crate::refusal::{Refusal, require};

impl Request<'_> {
    pub(super) fn needs(&self, operation: &str) -> Result<Vec<Need>, Refusal> {
        let action = format!("cloudwatch:{operation}");
        let on = |name: &str| -> Result<Need, Refusal> {
            let tags = self
                .region
                .catalog
                .view()
                .read::<Alarm>(name)?
                .map(|alarm| alarm.record.tags);
            Ok(Need::new(&action, self.region.alarm_arn(name))
                .resource_tags(tags.unwrap_or_default()))
        };
        let text = |member: &str| self.body[member].as_str().unwrap_or("*");
        let list = |member| {
            self.optional::<Vec<String>>(member)
                .map(Option::unwrap_or_default)
        };
        let tagged = text("ResourceARN")
            .strip_prefix(&self.region.alarm_arn(""))
            .unwrap_or(text("ResourceARN"));
        Ok(match operation {
            "ListMetrics" | "GetMetricStatistics" | "GetMetricData" | "DescribeAlarmsForMetric" => {
                vec![Need::new(action, "*")]
            }
            "PutMetricData" => vec![
                Need::new(action, "*").key("cloudwatch:namespace", self.body["Namespace"].as_str()),
            ],
            "PutMetricAlarm" => {
                let actions = [
                    list("AlarmActions")?,
                    list("OKActions")?,
                    list("InsufficientDataActions")?,
                ]
                .concat();
                with_tagging(
                    on(text("AlarmName"))?.key("cloudwatch:AlarmActions", actions),
                    &self.tags(Tags::new())?,
                    &[],
                )
            }
            "SetAlarmState" | "DescribeAlarmHistory" => vec![on(text("AlarmName"))?],
            "DescribeAlarms" | "DeleteAlarms" | "EnableAlarmActions" | "DisableAlarmActions" => {
                let names = list("AlarmNames")?;
                require(names.len() <= 100, || {
                    "A request names at most 100 alarms.".to_owned()
                })?;
                names
                    .iter()
                    .map(String::as_str)
                    .chain(names.is_empty().then_some("*"))
                    .map(on)
                    .collect::<Result<_, _>>()?
            }
            "ListTagsForResource" => vec![on(tagged)?],
            "TagResource" | "UntagResource" => {
                with_tagging(on(tagged)?, &self.tags(Tags::new())?, &list("TagKeys")?)
            }
            _ => Vec::new(),
        })
    }
}
