//! Decides which CloudWatch calls Quorate answers itself when the service is forwarded to another endpoint. Those are the calls on
//! metric alarms, which may stop FIS experiments, and on the metrics that such alarms can watch.

use quorate_control::{View, key_of};
use quorate_wire::service::LocalOrUpstreamHandling;

use crate::alarms::{Alarm, alarm_name};
use crate::api::model::{Input, Op};

/// Whether a metric is of an AWS service that Quorate does not have.
fn is_foreign(namespace: Option<&str>) -> bool {
    let service = namespace.and_then(|name| name.strip_prefix("AWS/"));
    service.is_some_and(|service| !["RDS", "DynamoDB", "ElastiCache"].contains(&service))
}

pub(super) fn side_of(view: &View, operation: Op, input: &Input) -> LocalOrUpstreamHandling {
    let listed = input.alarm_names.items().iter().map(String::as_str);
    let mut names = listed
        .chain(input.alarm_name.text())
        .chain(input.resource_arn.text().and_then(alarm_name));
    let is_ours = match operation {
        Op::PutMetricAlarm | Op::DescribeAlarmHistory | Op::DescribeAlarmsForMetric => true,
        Op::PutMetricData | Op::ListMetrics | Op::GetMetricStatistics => {
            !is_foreign(input.namespace.text())
        }
        Op::GetMetricData => !input
            .metric_data_queries
            .items()
            .iter()
            .any(|query| is_foreign(query["MetricStat"]["Metric"]["Namespace"].as_str())),
        Op::GetInsightRuleReport => input
            .rule_name
            .text()
            .is_some_and(|name| name.starts_with("DynamoDBContributorInsights-")),
        Op::DescribeAlarms => input.alarm_types.items() != ["CompositeAlarm"],
        _ => names.any(|name| view.entry(&key_of::<Alarm>(name)).is_some()),
    };
    if is_ours {
        LocalOrUpstreamHandling::Here
    } else {
        LocalOrUpstreamHandling::There
    }
}
