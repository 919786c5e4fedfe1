"""AWS's Service Authorization Reference, as `scripts/authorization_reference.py` has reduced it."""

import functools
import json
import re
from fnmatch import fnmatchcase
from pathlib import Path

_TABLE = json.loads(Path(__file__).with_name("reference.json").read_text())
ACTIONS, TYPES, KEYS = _TABLE["actions"], _TABLE["types"], _TABLE["keys"]
_PREFIXES = {"dynamodbstreams": "dynamodb", "resourcegroupstaggingapi": "tag"}


def action_of(service, operation):
    return f"{_PREFIXES.get(service, service)}:{operation}"


def types_of(action):
    """The names of an action's resource types, each with whether the action requires it."""
    service = action.partition(":")[0]
    return {f"{service}:{word.rstrip('*')}": word.endswith("*") for word in ACTIONS[action]["resources"]}


@functools.cache
def pattern_of(type_name):
    """A type's ARN as a policy would write it for all its resources."""
    return re.sub(r"\$\{\w+\}", "*", TYPES[type_name]["arn"])


def type_of(action, arn):
    """The type of a resource among those of the action's service. An index's ARN also fits the pattern of tables."""
    own = [name for name in TYPES if name.partition(":")[0] == action.partition(":")[0]]
    fitting = [name for name in own if fnmatchcase(arn, pattern_of(name))]
    return max(fitting, key=lambda name: len(pattern_of(name)), default=None)
