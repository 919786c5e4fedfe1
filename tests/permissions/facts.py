"""Compares the permissions that calls need with each fact of AWS's reference.

A fact is a line of text: "ACTION", "ACTION on TYPE", "ACTION with KEY" or "ACTION needs ACTION".
"""

import json
import re
from dataclasses import replace
from fnmatch import fnmatchcase
from random import Random

from harness.access import deny
from harness.models import DOCS
from harness.poll import until

from . import items, nested
from .calls import EAST, MINE, SPARE, Fresh, Ref, substitute, symbols
from .kinds import KINDS
from .missing import MISSING
from .operations import members, offered
from .reference import ACTIONS, TYPES, action_of, type_of, types_of
from .requests import build
from .slots import aims_of, slots_of
from .values import sample
from .workload import drawer

# The gateway then logs all permissions of each refused call.
LOGGING = ("env", "QUORATE_LOG=warn,openraft=error,quorate_iam=debug")
_LOGGED = re.compile(r'policies refuse a call request="([^"]+)" needs=(.*)')
# The condition makes the services supply all keys.
_DENY_ALL = (deny("*"), deny("*", "*", {"Null": {"aws:TagKeys": "false"}}))
DRAWS = 24
_TAGS = [{"Key": "some", "Value": "some"}]
_BOUNDS = {"Minimum": 1000, "Maximum": 2000}
_LIMITS = {"CacheUsageLimits": {"DataStorage": {**_BOUNDS, "Unit": "GB"}, "ECPUPerSecond": _BOUNDS}}
_IMPORTED = {"ResourceType": "AWS::DynamoDB::Table", "LogicalResourceId": "T", "ResourceIdentifier": {"TableName": "t"}}
# Members whose samples lack a part that gives a key its value.
_FURTHER = {
    "AssumeRole": [{"Tags": _TAGS, "TransitiveTagKeys": ["some"]}],
    "CreateChangeSet": [{"ResourcesToImport": [_IMPORTED]}],
    "CreateGrant": [{"Constraints": {"EncryptionContextEquals": {"some": "some"}}}],
    "CreateServerlessCache": [_LIMITS],
    "GetResourceMetrics": [{"MetricQueries": [{"Metric": "db.load.avg", "GroupBy": {"Group": "db.user"}}]}],
    "ModifyServerlessCache": [_LIMITS],
}


def _plain_calls(service, operation):
    """A call for each kind of resource that each member can name, in each spelling."""
    if (service == "dynamodb" and operation in items.ITEM_OPERATIONS) or operation == "ImportTable":
        return [drawer(service, operation)(Random(seed), MINE) for seed in range(DRAWS)]
    aimed = [
        build(service, operation, EAST, member, Ref(kind, MINE, EAST, spelling))
        for member, slot in aims_of(service, operation).items()
        for kind in slot.kinds
        for spelling in slot.spellings
    ]
    return [build(service, operation, EAST), *aimed]


def _calls(service, operation):
    """The plain calls, and then with each further member in turn: all of them for tags and DynamoDB's choices."""
    plain, shapes = _plain_calls(service, operation), members(service, operation)
    further = [name for name in shapes if name not in slots_of(service, operation)]
    if service in ("dynamodb", "rds-data"):
        # Their values have recursive shapes.
        further = [name for name in further if shapes[name].type_name == "string" or name == "Tags"]
    yield from plain
    for more in _FURTHER.get(operation, ()):
        yield replace(plain[0], arguments=plain[0].arguments | more)
    for name in further:
        is_for_all = name.lower() == "tags" or (service == "dynamodb" and "enum" in shapes[name].metadata)
        for call in plain if is_for_all else plain[:1]:
            yield replace(call, arguments={name: sample(shapes[name])} | call.arguments)


def _with_role(call):
    """The usual role does not exist, and so has no tags."""
    return replace(call, arguments=call.arguments | {"RoleArn": Ref("role", MINE, EAST, "arn")})


def _spelled(world, call):
    """No call is accepted, so none needs a spare resource."""

    def spell(symbol):
        if isinstance(symbol, Fresh):
            return world.fresh_name(symbol.kind)
        return world.spell(replace(symbol, tenant=MINE) if symbol.tenant == SPARE else symbol)

    return replace(call, arguments=substitute(call.arguments, spell))


def _exists(call):
    return all(it.region in KINDS[it.kind].regions for it in symbols(call.arguments) if isinstance(it, Ref))


def _facts_in(operation, needs):
    for need in needs:
        action = need["action"]
        yield action
        yield f"{operation} needs {action}"
        if type_name := type_of(action, need["resource"]):
            yield f"{action} on {type_name}"
        for key in need["keys"]:
            yield f"{action} with {re.sub(r'(?<=Tag/).*|(?<=tag/).*|(?<=Context:).*', '', key)}"


def supplied(world):
    """The facts that hold, from the refusals of a user who may do nothing. The gateway must run with `LOGGING`."""
    user = world.limited_user("prober", _DENY_ALL)
    calls = [call for pair in offered() for call in _calls(*pair)]
    calls += [_with_role(call) for call in calls if "RoleArn" in call.arguments]
    calls += [draw(Random(seed), MINE) for draw in nested.NESTED for seed in range(DRAWS)]
    refused = {}
    for call in filter(_exists, calls):
        if (step := user.make(_spelled(world, call))).is_refused:
            refused[step.answer["ResponseMetadata"]["RequestId"]] = action_of(call.service, call.operation)

    def logged():
        found = dict(_LOGGED.findall(world.region.log.read_text()))
        return refused.keys() <= found.keys() and found

    needs = until(logged, 30, "the log has all refusals")
    return {fact for request, action in refused.items() for fact in _facts_in(action, json.loads(needs[request]))}


def _without_parameter(action):
    """The reference gives the keys of a request's tags to some operations that take none."""
    pair = next((pair for pair in offered() if action_of(*pair) == action), None)
    taken = {name.lower() for name in members(*pair)} if pair else {"tags"}
    if "tags" in taken:
        return set()
    return {"aws:RequestTag/", "rds:req-tag/"} | (set() if "tagkeys" in taken else {"aws:TagKeys"})


def documented(holding):
    """The facts of the reference. A type's keys count only for a type that is among the facts in `holding`."""
    for action, entry in ACTIONS.items():
        yield action
        if action not in holding:
            continue
        yield from (f"{action} needs {dependent}" for dependent in entry["dependents"])
        keys = set(entry["keys"])
        for type_name in types_of(action):
            yield (fact := f"{action} on {type_name}")
            keys.update(TYPES[type_name]["keys"] if fact in holding else ())
        yield from (f"{action} with {key}" for key in keys - _without_parameter(action))


def keys_in_manual(heading):
    """The condition keys in the table below a heading of docs/reference/access.md."""
    section = (DOCS / "reference/access.md").read_text().partition(f"# {heading}\n")[2].partition("\n#")[0]
    rows = re.findall(r"^\| `([\w-]+:)` \| (.*) \|$", section, re.MULTILINE)
    return {prefix + name for prefix, names in rows for name in re.findall(r"`([^`]+)`", names)}


def compare(holding):
    """The facts that neither hold nor are listed as missing, and the entries of that list that match no such fact."""
    missing_keys = keys_in_manual("Missing condition keys")
    lacking = {it for it in documented(holding) if it not in holding and it.partition(" with ")[2] not in missing_keys}
    patterns = [pattern for entry in MISSING.values() for pattern in entry]
    unlisted = [fact for fact in lacking if not any(fnmatchcase(fact, pattern) for pattern in patterns)]
    stale = [pattern for pattern in patterns if not any(fnmatchcase(fact, pattern) for fact in lacking)]
    stale += {key for fact in holding if (key := fact.partition(" with ")[2]) in missing_keys}
    return sorted(unlisted), sorted(stale)
