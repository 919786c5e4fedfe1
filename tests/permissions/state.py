"""The denied tenant's resources as the administrator sees them: every description, and the data."""

import functools
import re
from collections import defaultdict
from dataclasses import replace

import psycopg
import redis
from botocore.exceptions import ClientError

from harness.poll import until

from .calls import MINE, READING, REGIONS, THEIRS, Call, Ref, Trait, substitute
from .cells import ATTRIBUTE, PARTITION
from .kinds import KINDS, refs_of
from .operations import offered, words
from .requests import build
from .site import READY_S
from .slots import aims_of

# Their answers change without a call, or hold nothing of the resource.
_UNSTEADY_OPERATIONS = words("""
    DescribeAlarmHistory DescribeDBLogFiles DescribeGlobalTable DescribeScalingActivities DownloadDBLogFilePortion
    GetItem GetRecords GetShardIterator ListAllowedNodeTypeModifications SimulatePrincipalPolicy
""")
_UNSTEADY_MEMBERS = words("""
    ResponseMetadata LastAccessedDate ItemCount TableSizeBytes IndexSizeBytes RestoreWindow EarliestRestorableTime
    LatestRestorableTime EarliestRestorableDateTime LatestRestorableDateTime StateReason StateUpdatedTimestamp
""")


@functools.cache
def _descriptions():
    """One call for each pair of a resource and an operation that describes it."""
    calls = {}
    for service, operation in offered():
        if not operation.startswith(READING) or operation in _UNSTEADY_OPERATIONS:
            continue
        for member, slot in aims_of(service, operation).items():
            for ref in (ref for ref in refs_of(THEIRS) if ref.kind in slot.kinds):
                call = build(service, operation, ref.region, member, ref.spelled(slot.spellings[0]))
                # Auto scaling has no other descriptions than its lists.
                if Trait.FILTERS not in call.traits or ref.kind == "target":
                    calls.setdefault((ref, operation), call)
    for ref in (ref for ref in refs_of(THEIRS) if KINDS[ref.kind].has_table_policy):
        calls[ref, "DescribeTable"] = build("dynamodb", "DescribeTable", ref.region, "TableName", ref)
        calls[ref, "Scan"] = Call("dynamodb", "Scan", ref.region, {"TableName": ref, "ConsistentRead": True}, ref)
    return list(calls.values())


def _steady(value):
    if isinstance(value, dict):
        return {name: _steady(inner) for name, inner in value.items() if name not in _UNSTEADY_MEMBERS}
    return [_steady(inner) for inner in value] if isinstance(value, list) else value


def _contents(read):
    """An engine on a busy machine may be away for a moment."""
    return until(lambda: [read()], READY_S, "an engine answers", quiet=(psycopg.Error, redis.RedisError, ClientError))


def read_state(world):
    """A dictionary for each resource, by its name."""
    state = defaultdict(dict)
    for call in _descriptions():
        step = world.admin.make(replace(call, arguments=substitute(call.arguments, world.spell)))
        state[call.aim.name][call.operation] = _steady(step.answer)
    for ref in refs_of(THEIRS):
        if read := world.spellings(ref).get("contents"):
            state[ref.name]["contents"] = _contents(read)
    for region in REGIONS:
        folder = Ref("folder", THEIRS, region)
        files = (world.bucket / world.spell(folder)).rglob("*.*")
        state[folder.name] = {path.name: path.read_bytes() for path in files}
        api = world.admin.client("dynamodb", region)
        items = api.scan(TableName=Ref("shared", MINE, region).name, ConsistentRead=True)["Items"]
        state[Ref(PARTITION, THEIRS, region).name] = {it["sk"]["S"]: it for it in items if it["pk"]["S"] == THEIRS}
        state[Ref(ATTRIBUTE, THEIRS, region).name] = {it["sk"]["S"]: it for it in items if THEIRS in it}
    return dict(state)


def is_settled(state):
    """Whether no status is a passing one, such as `creating` or `backing-up`."""
    return not re.search(r"Status': '\w+ing(-up)?'", repr(state), re.IGNORECASE)
