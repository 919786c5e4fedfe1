"""Stacks, and the resources that tests put into them."""

import json
import os
import sys
from pathlib import Path

from .aws import MASTER, PASSWORD, client
from .dynamodb import definitions, keys
from .poll import until

SETTLED_S = 200
# A wrapper for regions: moto and SAM's translator are beside the tests' Python.
WITH_TOOLS = ["env", f"PATH={Path(sys.executable).parent}:{os.environ['PATH']}"]


def resource(kind, **properties):
    return {"Type": f"AWS::{kind}", "Properties": properties}


def table(key="pk", **more):
    usual = {
        "KeySchema": keys(key),
        "AttributeDefinitions": definitions(**{key: "S"}),
        "BillingMode": "PAY_PER_REQUEST",
    }
    return resource("DynamoDB::Table", **usual | more)


def database(**more):
    usual = {"Engine": "postgres", "DBInstanceClass": "db.t3.micro", "AllocatedStorage": 20, "DBName": "shop"}
    properties = usual | {"MasterUsername": MASTER, "MasterUserPassword": PASSWORD} | more
    return resource("RDS::DBInstance", **{name: value for name, value in properties.items() if value is not None})


def failing(*after):
    """A resource that its API refuses."""
    return table(TableName="x") | {"DependsOn": list(after)}


def get(name):
    return {"Fn::GetAtt": name.split(".", 1)} if "." in name else {"Ref": name}


def body(resources, outputs=None, **sections):
    shown = {key: {"Value": value} for key, value in (outputs or {}).items()}
    return json.dumps({"Resources": resources, "Outputs": shown, **sections})


class Stack:
    def __init__(self, region, name, api=None):
        self.api, self.name, self.id = api or client(region, "cloudformation"), name, None

    def begin(self, template, **more):
        call = self.api.update_stack if self.id else self.api.create_stack
        text = template if isinstance(template, str) else body(template)
        self.id = call(StackName=self.name, TemplateBody=text, Capabilities=["CAPABILITY_IAM"], **more)["StackId"]

    def deploy(self, template, expected=None, **more):
        """Returns the reason of its status."""
        expected = expected or ("UPDATE_COMPLETE" if self.id else "CREATE_COMPLETE")
        self.begin(template, **more)
        return self.wait(expected)

    def delete(self, expected="DELETE_COMPLETE", **more):
        self.api.delete_stack(StackName=self.name, **more)
        return self.wait(expected)

    def describe(self):
        return self.api.describe_stacks(StackName=self.id or self.name)["Stacks"][0]

    def settled(self):
        until(lambda: "PROGRESS" not in self.describe()["StackStatus"], SETTLED_S, f"{self.name} settles", pause=0.1)
        return self.describe()

    def wait(self, expected):
        found = self.settled()
        reason = found.get("StackStatusReason", "")
        assert found["StackStatus"] == expected and "cleanup is incomplete" not in reason, (
            found["StackStatus"],
            reason,
        )
        return reason

    def resources(self, field="PhysicalResourceId"):
        found = self.api.describe_stack_resources(StackName=self.name)["StackResources"]
        return {it["LogicalResourceId"]: it[field] for it in found}

    def plan(self, template, **more):
        """Creates the change set `next`, and returns its changes by logical id. None if it is empty."""
        named = {"StackName": self.name, "ChangeSetName": "next"}
        text = template if isinstance(template, str) else body(template)
        made = self.api.create_change_set(**named, TemplateBody=text, Capabilities=["CAPABILITY_IAM"], **more)
        self.id, found = made["StackId"], self.api.describe_change_set(**named)
        if found["Status"] == "FAILED":
            self.api.delete_change_set(**named)
            return None
        return {it["ResourceChange"]["LogicalResourceId"]: it["ResourceChange"] for it in found["Changes"]}

    def execute(self, **more):
        self.api.execute_change_set(StackName=self.name, ChangeSetName="next", **more)

    def drift(self):
        """The drifted resources by logical id: `DELETED`, or the paths and kinds of their differences."""
        detection = self.api.detect_stack_drift(StackName=self.name)["StackDriftDetectionId"]
        outcome = self.api.describe_stack_drift_detection_status(StackDriftDetectionId=detection)
        assert outcome["DetectionStatus"] == "DETECTION_COMPLETE", outcome
        found = self.api.describe_stack_resource_drifts(
            StackName=self.name, StackResourceDriftStatusFilters=["MODIFIED", "DELETED"]
        )["StackResourceDrifts"]
        assert outcome["DriftedStackResourceCount"] == len(found)
        return {
            it["LogicalResourceId"]: {one["PropertyPath"]: one["DifferenceType"] for one in it["PropertyDifferences"]}
            or "DELETED"
            for it in found
        }

    def outputs(self):
        return {it["OutputKey"]: it["OutputValue"] for it in self.describe()["Outputs"]}
