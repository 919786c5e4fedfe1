"""botocore's models beside Quorate's tables of members, and a client that keeps count of both."""

import functools
import json
import re
import subprocess
from collections import defaultdict
from pathlib import Path

import botocore.session
from botocore import xform_name

from .aws import client
from .region import BINARY

DOCS = Path(__file__).parents[2] / "docs"
SERVICES = {"rds": "RDS", "elasticache": "ElastiCache"}
IGNORED = "x-quorate-ignored"


def members(*options):
    return subprocess.run([BINARY, "members", *options], capture_output=True, text=True, check=True).stdout


@functools.cache
def rows(service):
    """One for each member of each action of each kind of resource."""
    return json.loads(members("--json"))[service]


@functools.cache
def model(service):
    return botocore.session.get_session().get_service_model(service)


def offered(service):
    page = (DOCS / "reference/operations.md").read_text()
    return re.findall(r"\w+", page.split(f"## {SERVICES[service]}\n")[1].split("##")[0])


def inputs(service, action):
    return model(service).operation_model(action).input_shape.members


def sample(shape):
    """A value of a type that asks for something."""
    if shape.type_name == "structure":
        return {name: sample(inner) for name, inner in shape.members.items()}
    if shape.type_name == "map":
        return {"some": sample(shape.value)}
    if shape.type_name == "list":
        return [sample(shape.member)]
    return {"boolean": True, "string": "some"}.get(shape.type_name, 7)


class Tour:
    """A client that adds members from `values` to each call, and notes what was sent and what the answers had."""

    def __init__(self, region, service, values):
        self.service, self.values, self.api = service, values, client(region, service)
        self.sent, self.ignored, self.given = set(), set(), defaultdict(set)

    def __call__(self, action, of=None, but="", **asked):
        """Calls an action with every member that has a value and is not refused for the resource `of`."""
        taken = [row for row in rows(self.service) if row["action"] == action and of in (None, row["resource"])]
        (resource,) = {row["resource"] for row in taken}
        wanted = {row["member"] for row in taken if row["fate"] != "refused"} & set(inputs(self.service, action))
        asked = {name: self.values[name] for name in (wanted - set(but.split())) & set(self.values)} | asked
        answer = getattr(self.api, xform_name(action))(**asked)
        header = answer["ResponseMetadata"]["HTTPHeaders"].get(IGNORED)
        self.ignored |= {(resource, action, name) for name in (header.split(", ") if header else [])}
        self.sent |= {(resource, action, name) for name in asked}
        self._note(model(self.service).operation_model(action).output_shape, answer)
        return answer

    def _note(self, shape, value):
        if shape is not None and shape.type_name == "structure":
            for name in set(shape.members) & set(value):
                self.given[shape.name].add(name)
                self._note(shape.members[name], value[name])
        elif shape is not None and shape.type_name == "list":
            for item in value:
                self._note(shape.member, item)

    def unsent(self):
        """The members of the model that a table takes, and that no call had."""
        taken = {(r["resource"], r["action"], r["member"]) for r in rows(self.service) if r["fate"] != "refused"}
        return {(of, action, name) for of, action, name in taken - self.sent if name in inputs(self.service, action)}

    def not_given(self):
        """The members that no answer had, by structure. A structure that no answer had is left out with its parent."""
        shapes = {name: set(model(self.service).shape_for(name).members) - seen for name, seen in self.given.items()}
        return {
            name: missing - {"Marker", "NextToken"}
            for name, missing in shapes.items()
            if missing - {"Marker", "NextToken"}
        }
