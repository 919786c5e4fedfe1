"""Experiments of AWS FIS, as a chaos test runs them."""

from .aws import client
from .poll import until

ROLE = "arn:aws:iam::123456789012:role/fis"
END_S = 120
ENDED = ("completed", "stopped", "failed")


def wait(duration, *after):
    return {"actionId": "aws:fis:wait", "parameters": {"duration": duration}, "startAfter": list(after)}


def target(kind, **more):
    return {"resourceType": kind, "selectionMode": "ALL", **more}


def stopped_by(arn):
    return [{"source": "aws:cloudwatch:alarm", "value": arn}]


def put_alarm(region, name, **more):
    """Makes an alarm, and returns its ARN."""
    api = client(region, "cloudwatch")
    settings = {
        "Namespace": "Shop",
        "MetricName": "Errors",
        "Statistic": "Maximum",
        "Period": 10,
        "EvaluationPeriods": 1,
        "Threshold": 1,
        "ComparisonOperator": "GreaterThanThreshold",
        **more,
    }
    api.put_metric_alarm(AlarmName=name, **settings)
    return api.describe_alarms(AlarmNames=[name])["MetricAlarms"][0]["AlarmArn"]


class Fis:
    """The FIS client of one region."""

    def __init__(self, region):
        self.api = client(region, "fis")

    def template(self, actions, **more):
        asked = {"description": "a test", "roleArn": ROLE, "stopConditions": [{"source": "none"}], **more}
        return self.api.create_experiment_template(actions=actions, **asked)["experimentTemplate"]

    def start(self, actions, mode="run-all", **more):
        """Starts an experiment from a template of its own, and returns its id."""
        template = self.template(actions, **more)["id"]
        started = self.api.start_experiment(experimentTemplateId=template, experimentOptions={"actionsMode": mode})
        return started["experiment"]["id"]

    def get(self, experiment):
        return self.api.get_experiment(id=experiment)["experiment"]

    def states(self, experiment):
        """The status of each action."""
        return {name: action["state"]["status"] for name, action in self.get(experiment)["actions"].items()}

    def wait_running(self, experiment, action):
        until(lambda: self.states(experiment)[action] == "running", END_S, f"{action} runs")

    def ended(self, experiment, status):
        """The reason, once the experiment has ended with this status."""
        until(lambda: self.get(experiment)["state"]["status"] in ENDED, END_S, "the experiment ends", pause=0.3)
        state = self.get(experiment)["state"]
        assert state["status"] == status, state
        return state["reason"]

    def resolved(self, experiment):
        """What is told of each resource, by the last part of its ARN."""
        found = self.api.list_experiment_resolved_targets(experimentId=experiment)["resolvedTargets"]
        return {one["targetInformation"]["arn"].rpartition(":")[2]: one["targetInformation"] for one in found}
