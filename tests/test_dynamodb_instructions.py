"""Reads stay cheap. Rates vary by a quarter on one machine, so this counts instructions."""

import platform
from functools import partial

import pytest

from harness.dynamodb import make_table
from harness.instructions import counted_region

pytestmark = [
    pytest.mark.rotates("runs a region under callgrind"),
    pytest.mark.needs("valgrind"),
    pytest.mark.alone,
    pytest.mark.timeout(600),
    pytest.mark.skipif(platform.machine() != "x86_64", reason="the bounds are counts of x86-64"),
]

ITEMS = 20
# Of the debug build, in the gateway and the nodes together: a quarter above the highest counts.
# A new compiler or library may move them. Raise them only if bench/instructions.py shows no growth.
INSTRUCTIONS_MAX = {"get": 1_350_000, "query": 5_500_000, "scan": 5_300_000, "batch": 9_400_000}


def test_reads_of_whole_items_keep_to_their_instructions():
    with counted_region() as region:
        client = region.client("dynamodb")
        make_table(client, "counted", sort="sk")
        keys = [{"pk": {"S": "one"}, "sk": {"S": f"{number:02}"}} for number in range(ITEMS)]
        attributes = {f"attribute-{number}": {"S": "x" * 40} for number in range(20)}
        for key in keys:
            client.put_item(TableName="counted", Item=key | attributes)
        read = {"TableName": "counted", "ConsistentRead": True}
        of_key = {"KeyConditionExpression": "pk = :pk", "ExpressionAttributeValues": {":pk": {"S": "one"}}}
        get = partial(client.get_item, **read, Key=keys[0])
        cases = {
            "query": partial(client.query, **read, **of_key),
            "scan": partial(client.scan, **read),
            "batch": partial(client.batch_get_item, RequestItems={"counted": {"Keys": keys, "ConsistentRead": True}}),
        }
        assert cases["query"]()["Items"] == [key | attributes for key in keys]
        # The nodes' own work comes in bursts, so cheap calls must be many.
        measured = region.measure({"get": get}, calls=100) | region.measure(cases, calls=20)
    counted = {name: round(sum(each)) for name, each in measured.items()}
    print(counted)
    assert all(0 < counted[name] <= bound for name, bound in INSTRUCTIONS_MAX.items()), counted
