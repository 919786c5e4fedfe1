"""One wrong clock destroys nothing, and leaves nothing behind."""

import time

import pytest

from harness import runbooks
from harness.disasters import warnings
from harness.dynamodb import dynamodb, eventually, items_of, make_table, moment, put, set_recovery, wait_active
from harness.global_tables import EU, US, all_hold, links, make_global
from harness.node_clocks import NodeClocks

pytestmark = pytest.mark.rotates("loses and recovers whole regions")

DAY_S = 86_400


@pytest.mark.parametrize("ahead_s", [40 * DAY_S, -40 * DAY_S], ids=["ahead", "behind"])
@pytest.mark.parametrize("restarts", [False, True], ids=["running", "starting"])
def test_items_and_moments_outlast_a_jump_of_each_clock(make_region, ahead_s, restarts):
    region = make_region()
    clocks = NodeClocks(region.folder)
    region.wrapper += clocks.wrapper
    region.start()
    tables = dynamodb(region)
    make_table(tables, "sessions")
    set_recovery(tables, "sessions")
    tables.update_time_to_live(
        TableName="sessions", TimeToLiveSpecification={"Enabled": True, "AttributeName": "until"}
    )
    tables.put_item(TableName="sessions", Item={"pk": {"S": "week"}, "until": {"N": str(int(time.time()) + 7 * DAY_S)}})
    before, nodes = moment(), [row["node"] for row in region.zones()]
    for node in nodes:
        if restarts:
            region.kill_node(node)
        clocks.move(node, ahead_s)
        region.start_node(node)
        eventually(lambda: warnings(region), {node: ["clock"]}, "only that node warns")
        assert f"{node}: Its host's clock is {abs(ahead_s)} s" in runbooks.follow(region, "A clock is wrong")
        put(tables, "sessions", node)
        clocks.move(node, 0)
    for name, at, keys in (("early", before, {"week"}), ("late", moment(), {"week", *nodes})):
        tables.restore_table_to_point_in_time(SourceTableName="sessions", TargetTableName=name, RestoreDateTime=at)
        wait_active(tables, name)
        assert set(items_of(tables, name)) == keys
    eventually(lambda: warnings(region), {}, "no node warns")
    region.close()


def test_the_later_write_to_a_global_table_wins_after_a_clock_was_ahead(make_region):
    region = make_region(names=[US, EU])
    clocks = NodeClocks(region.folder)
    region.wrapper += clocks.wrapper
    region.start()
    us, eu = apis = [dynamodb(region, name=name) for name in (US, EU)]
    make_global("carts", *apis)
    for ahead_s in (1800, 0):
        for zone in "abc":
            clocks.move(f"{EU}{zone}-1", ahead_s)
        put(eu, "carts", "other", v=str(ahead_s))
        all_hold(apis, "carts", {"other": str(ahead_s)})
    with links(region, "cut", US, EU):
        for _ in range(5):
            put(us, "carts", "a", v="earlier")
            put(eu, "carts", "b", v="earlier")
        # Only time orders writes that do not see each other.
        time.sleep(3)
        put(eu, "carts", "a", v="later")
        put(us, "carts", "b", v="later")
    all_hold(apis, "carts", {"other": "0", "a": "later", "b": "later"})
    region.close()
