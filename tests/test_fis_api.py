"""FIS and its alarms without a database, by boto3, the aws command line and Terraform."""

import json

import pytest

from harness.aws import client, command_line, error_of
from harness.fis import ROLE, Fis, put_alarm, stopped_by, target, wait
from harness.terraform import terraform_in

pytestmark = pytest.mark.rotates("starts regions with settings of their own")

NOWHERE = "arn:aws:rds:us-east-1:123456789012:db:nowhere"
REBOOT = {"boot": {"actionId": "aws:rds:reboot-db-instances", "targets": {"DBInstances": "db"}}}

MAIN = """
provider "aws" {
  region                  = "us-east-1"
  skip_metadata_api_check = true
}

variable "team" {}

resource "aws_cloudwatch_metric_alarm" "lag" {
  alarm_name          = "lag"
  namespace           = "AWS/RDS"
  metric_name         = "ReplicaLag"
  dimensions          = { DBInstanceIdentifier = "reports" }
  statistic           = "Maximum"
  period              = 60
  evaluation_periods  = 2
  threshold           = 0.5
  comparison_operator = "GreaterThanThreshold"
  tags                = { (var.team) = "yes" }
}

resource "aws_fis_experiment_template" "reboot" {
  description = "by ${var.team}"
  role_arn    = "arn:aws:iam::123456789012:role/fis"
  tags        = { (var.team) = "yes" }
  stop_condition {
    source = "aws:cloudwatch:alarm"
    value  = aws_cloudwatch_metric_alarm.lag.arn
  }
  target {
    name           = "db"
    resource_type  = "aws:rds:db"
    selection_mode = "COUNT(1)"
    parameters     = { availabilityZoneIdentifiers = "all" }
    resource_tag {
      key   = "team"
      value = var.team
    }
    filter {
      path   = "Engine"
      values = ["postgres"]
    }
  }
  action {
    name      = "boot"
    action_id = "aws:rds:reboot-db-instances"
    target {
      key   = "DBInstances"
      value = "db"
    }
  }
  action {
    name        = "rest"
    action_id   = "aws:fis:wait"
    start_after = ["boot"]
    parameter {
      key   = "duration"
      value = "PT1M"
    }
  }
  log_configuration {
    log_schema_version = 2
    s3_configuration {
      bucket_name = "logs"
    }
  }
}
"""


@pytest.fixture(scope="module")
def fis(region):
    return Fis(region)


def test_a_template_is_made_once_changed_tagged_and_deleted(fis):
    made = fis.template({"rest": wait("PT1M")}, clientToken="once", tags={"a": "1"})
    assert fis.template({"rest": wait("PT1M")}, clientToken="once", tags={"a": "1"}) == made
    assert error_of(fis.template, actions={"rest": wait("PT2M")}, clientToken="once")[:2] == ("ConflictException", 409)

    fis.api.update_experiment_template(id=made["id"], description="other")
    fis.api.tag_resource(resourceArn=made["arn"], tags={"b c": "2", "d": "3"})
    fis.api.untag_resource(resourceArn=made["arn"], tagKeys=["a", "b c"])
    found = fis.api.get_experiment_template(id=made["id"])["experimentTemplate"]
    assert (found["description"], found["actions"], found["tags"]) == ("other", made["actions"], {"d": "3"})
    assert fis.api.list_tags_for_resource(resourceArn=made["arn"])["tags"] == {"d": "3"}

    fis.api.delete_experiment_template(id=made["id"])
    code, status, said = error_of(fis.api.start_experiment, experimentTemplateId=made["id"])
    assert (code, status) == ("ResourceNotFoundException", 404)
    assert "aws fis list-experiment-templates" in said


def test_lists_come_in_pages(fis):
    made = {fis.template({"rest": wait("PT1M")})["id"] for _ in range(3)}
    pages = fis.api.get_paginator("list_experiment_templates").paginate(PaginationConfig={"PageSize": 2})
    pages = [[one["id"] for one in page["experimentTemplates"]] for page in pages]
    listed = [one for page in pages for one in page]
    assert len(pages[0]) == 2 and made <= set(listed) and len(listed) == len(set(listed))

    types = [one["resourceType"] for one in fis.api.list_target_resource_types()["targetResourceTypes"]]
    for summary in fis.api.list_actions()["actions"]:
        for wanted in fis.api.get_action(id=summary["id"])["action"]["targets"].values():
            assert wanted["resourceType"] in types
    group = fis.api.get_target_resource_type(resourceType="aws:elasticache:replicationgroup")["targetResourceType"]
    assert group["parameters"]["availabilityZoneIdentifier"]["required"]


def test_mistakes_are_refused_with_a_sentence(fis, region):
    code, _, said = error_of(fis.template, actions={"x": {"actionId": "aws:rds:explode"}})
    assert code == "ValidationException" and "aws:rds:reboot-db-instances" in said
    assert error_of(fis.api.get_safety_lever, id="default")[0] == "UnknownOperationException"
    assert error_of(client(region, "fis", secret="wrong").list_actions)[0] == "SignatureDoesNotMatch"

    missing = fis.start(REBOOT, targets={"db": target("aws:rds:db", resourceArns=[NOWHERE])})
    assert f"names {NOWHERE}, which does not exist. This region has no aws:rds:db." in fis.ended(missing, "failed")
    assert fis.states(missing) == {"boot": "cancelled"}
    empty = fis.start(REBOOT, targets={"db": target("aws:rds:db", resourceTags={"a": "b"})})
    assert "The target db resolved to no resource." in fis.ended(empty, "failed")
    unguarded = fis.start({"rest": wait("PT1M")}, stopConditions=stopped_by("arn:aws:cloudwatch:us-east-1:1:alarm:no"))
    assert "put-metric-alarm" in fis.ended(unguarded, "failed")


def test_the_command_line_runs_actions_in_their_order(fis, region):
    actions = {"a": wait("PT1S", "b"), "b": wait("PT1S")}
    asked = {"description": "d", "roleArn": ROLE, "stopConditions": [{"source": "none"}], "actions": actions}

    def aws(*words):
        result = command_line(region, "fis", *words, "--output", "text")
        assert result.returncode == 0, result.stderr
        return result.stdout.strip()

    template = aws(
        "create-experiment-template", "--cli-input-json", json.dumps(asked), "--query", "experimentTemplate.id"
    )
    experiment = aws("start-experiment", "--experiment-template-id", template, "--query", "experiment.id")
    assert fis.ended(experiment, "completed") == "Experiment completed. Verdict: none. No fault was observed."
    done = fis.get(experiment)["actions"]
    assert done["b"]["startTime"] < done["b"]["endTime"] <= done["a"]["startTime"]
    assert [one["id"] for one in fis.api.list_experiments(experimentTemplateId=template)["experiments"]] == [experiment]


def test_five_experiments_run_at_once_until_they_are_stopped(fis):
    running = [fis.start({"rest": wait("PT1H"), "later": wait("PT1S", "rest")}) for _ in range(5)]
    assert error_of(fis.start, actions={"rest": wait("PT1H")})[:2] == ("ServiceQuotaExceededException", 402)
    for experiment in running:
        fis.wait_running(experiment, "rest")
        assert fis.api.stop_experiment(id=experiment)["experiment"]["state"]["status"] == "stopping"
        assert fis.ended(experiment, "stopped").startswith("Experiment stopped by user.")
        assert fis.states(experiment) == {"rest": "stopped", "later": "cancelled"}


def test_an_alarm_stops_an_experiment_and_keeps_the_next_from_starting(fis, region):
    alarms, arn = client(region, "cloudwatch"), put_alarm(region, "shop errors")
    assert "Unchecked" in alarms.describe_alarms(AlarmNamePrefix="shop")["MetricAlarms"][0]["StateReason"]
    experiment = fis.start({"rest": wait("PT1H")}, stopConditions=stopped_by(arn))
    fis.wait_running(experiment, "rest")
    alarms.set_alarm_state(AlarmName="shop errors", StateValue="ALARM", StateReason="a test")
    assert fis.ended(experiment, "stopped").startswith(f"Experiment halted by stop condition. The alarm {arn}")
    assert "ALARM" in fis.ended(fis.start({"rest": wait("PT1H")}, stopConditions=stopped_by(arn)), "failed")

    for states, status in (("OK,ALARM", "completed"), ("OK", "failed")):
        check = {
            "actionId": "aws:cloudwatch:assert-alarm-state",
            "parameters": {"alarmArns": arn, "alarmStates": states},
        }
        fis.ended(fis.start({"check": check}), status)

    alarms.delete_alarms(AlarmNames=["shop errors"])
    gone = error_of(alarms.set_alarm_state, AlarmName="shop errors", StateValue="OK", StateReason="a test")
    assert gone[:2] == ("ResourceNotFound", 404)
    assert "does not offer" in error_of(alarms.list_dashboards)[2]


def test_terraform_makes_and_changes_a_template_with_its_alarm(fis, region, tmp_path):
    (tmp_path / "main.tf").write_text(MAIN)
    terraform = terraform_in(tmp_path, region, within=180)
    terraform("init")

    def by_teams():
        listed = fis.api.list_experiment_templates()["experimentTemplates"]
        return [(one["description"], one["tags"]) for one in listed if one["description"].startswith("by ")]

    for team in ("a", "b"):
        terraform("apply", "-auto-approve", team=team)
        assert by_teams() == [(f"by {team}", {team: "yes"})]
    terraform("plan", "-detailed-exitcode", team="b")
    terraform("destroy", "-auto-approve", team="b")
    assert not by_teams()
    assert not client(region, "cloudwatch").describe_alarms(AlarmNames=["lag"])["MetricAlarms"]
