//! Where CloudWatch is forwarded, metric alarms stay here, because any of them may stop an experiment.
//! So do the metrics that they can watch.

use serde_json::{Value, json};

use quorate_control::{View, key_of};
use quorate_wire::service::Side;

use crate::alarms::{Alarm, alarm_name};

/// Whether a metric is of an AWS service that Quorate does not have.
fn is_foreign(metric: &Value) -> bool {
    let service = metric["Namespace"]
        .as_str()
        .and_then(|name| name.strip_prefix("AWS/"));
    service.is_some_and(|service| !["RDS", "DynamoDB", "ElastiCache"].contains(&service))
}

pub(super) fn side_of(view: &View, operation: &str, body: &Value) -> Side {
    let listed = body["AlarmNames"].as_array().into_iter().flatten();
    let names = listed.chain([&body["AlarmName"]]).filter_map(Value::as_str);
    let mut names = names.chain(body["ResourceARN"].as_str().and_then(alarm_name));
    let is_ours = match operation {
        "PutMetricAlarm" | "DescribeAlarmHistory" | "DescribeAlarmsForMetric" => true,
        "PutMetricData" | "ListMetrics" | "GetMetricStatistics" => !is_foreign(body),
        "GetMetricData" => !body["MetricDataQueries"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|query| is_foreign(&query["MetricStat"]["Metric"])),
        "DescribeAlarms" => body["AlarmTypes"] != json!(["CompositeAlarm"]),
        _ => names.any(|name| view.entry(&key_of::<Alarm>(name)).is_some()),
    };
    if is_ours { Side::Here } else { Side::There }
}
