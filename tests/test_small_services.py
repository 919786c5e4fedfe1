"""No member of a request to a small service is dropped in silence."""

import pytest

from harness.access import User
from harness.aws import client, error_of
from harness.models import IGNORED
from harness.poll import until

pytestmark = pytest.mark.rotates("details beyond the main path")


def test_a_simulation_refuses_what_would_change_its_result(region):
    user = User(region)
    asked = {"PolicySourceArn": user.arn, "ActionNames": ["rds:DeleteDBInstance"]}
    refusal = error_of(user.iam.simulate_principal_policy, **asked, PolicyExclusionList=[{"PolicyType": "inline"}])
    assert "PolicyExclusionList is not offered" in refusal[2]
    answer = user.iam.simulate_principal_policy(**asked, ResourceHandlingOption="EC2-VPC-EBS")
    assert answer["ResponseMetadata"]["HTTPHeaders"][IGNORED] == "ResourceHandlingOption"


def test_secrets_are_sorted_and_paged(region):
    api = client(region, "secretsmanager")
    for name in "bca":
        api.create_secret(Name=name, SecretString="x")
    pages = api.get_paginator("list_secrets").paginate(SortBy="name", SortOrder="desc", MaxResults=2)
    assert [[secret["Name"] for secret in page["SecretList"]] for page in pages] == [["c", "b"], ["a"]]


def test_an_alarm_waits_for_its_warm_up_and_for_enough_samples(region):
    api = client(region, "cloudwatch")
    rule = {"Namespace": "Shop", "MetricName": "Latency", "ExtendedStatistic": "p99", "Period": 10}
    rule |= {"EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold"}
    warm_up = {"WarmUpPeriodDurationInMinutes": 60, "OnlyStartEvaluatingAfterWarmUpPeriodEnds": True}
    # Alarms are evaluated in the order of their names.
    api.put_metric_alarm(AlarmName="a-warming", **rule, WarmUpConfiguration=warm_up)
    api.put_metric_alarm(AlarmName="b-sparse", **rule, EvaluateLowSampleCountPercentile="ignore")
    api.put_metric_alarm(AlarmName="c-plain", **rule)
    api.put_metric_data(Namespace="Shop", MetricData=[{"MetricName": "Latency", "Value": 9, "StorageResolution": 1}])
    raised = until(lambda: api.describe_alarms(StateValue="ALARM")["MetricAlarms"], 90, "an alarm fires")
    assert [alarm["AlarmName"] for alarm in raised] == ["c-plain"]
