"""Stacks, and the resources that tests put into them."""

import json
import os
import sys
from pathlib import Path

from .aws import client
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

    def wait(self, expected):
        until(lambda: "PROGRESS" not in self.describe()["StackStatus"], SETTLED_S, f"{self.name} settles", pause=0.1)
        found = self.describe()
        reason = found.get("StackStatusReason", "")
        assert found["StackStatus"] == expected and "cleanup is incomplete" not in reason, (
            found["StackStatus"],
            reason,
        )
        return reason

    def resources(self, field="PhysicalResourceId"):
        found = self.api.describe_stack_resources(StackName=self.name)["StackResources"]
        return {it["LogicalResourceId"]: it[field] for it in found}

    def outputs(self):
        return {it["OutputKey"]: it["OutputValue"] for it in self.describe()["Outputs"]}
