"""Nodes that are emptied while what lies on them is used, and nodes that are taken out of the region."""

import concurrent.futures

import pytest
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, connect, primary_of
from harness.database import Database
from harness.faults import member, wait_in_sync
from harness.items import Writers, dynamodb, ids, make_table
from harness.ledger import Ledger
from harness.mysql import MysqlDatabase
from harness.poll import holds, until
from harness.region import CommandFailed

pytestmark = pytest.mark.rotates("sets up hosts of its own")

EMPTIED_S = 120
# Longer than the catalog is asked for one answer.
UNANSWERED_S = 10


@pytest.fixture(scope="module")
def region(make_region):
    """Each zone has another node to move to."""
    region = make_region(nodes_per_zone=2)
    region.start()
    return region


def on_node(region, node):
    """The members and partitions that the node has."""
    status = region.status()
    partitions = [partition for table in status["tables"] for partition in table["partitions"]]
    replicas = [replica for partition in partitions for replica in partition["replicas"]]
    return [row for row in [*status["resources"], *replicas] if row["node"] == node]


def drain(region, node):
    assert on_node(region, node)
    said = region.run("region", "drain", "--node", node, within=EMPTIED_S).stdout
    assert f"Nothing is left on {node}" in said
    assert not on_node(region, node)


def stay(region, node):
    region.run("region", "drain", "--undo", "--node", node)


@pytest.mark.parametrize(("engine", "database"), [("postgres", Database), ("mysql", MysqlDatabase)])
def test_instances_move_with_all_that_was_acknowledged(region, engine, database):
    """A standby, a primary with one, a primary without one, and a read replica."""
    rds = Rds(region)
    lone, wide, copy = (f"{name}-{engine}" for name in ("lone", "wide", "copy"))
    of_lone = database(region, rds.create(lone, Engine=engine))
    of_wide = database(region, rds.create(wide, Engine=engine, MultiAZ=True))
    wait_in_sync(region, wide)
    with Ledger(of_lone) as alone, Ledger(of_wide) as pair:
        of_copy = database(region, rds.replica(copy, wide))
        for instance, role in [(wide, "standby"), (wide, "primary"), (lone, "primary"), (copy, "replica")]:
            node = member(region, instance, role)["node"]
            drain(region, node)
            stay(region, node)
            alone.wait_for_more(20)
            pair.wait_for_more(20)
        wait_in_sync(region, wide)
        alone.check()
        pair.check()
    of_copy.wait("select count(*) from ledger", of_wide.one("select count(*) from ledger"))


def test_a_clusters_writer_and_segments_move(region):
    clusters = Clusters(region)
    clusters.create("shelf", members=1)
    with Ledger(clusters.database("shelf")) as ledger:
        ledger.wait_for_more(20)
        node = clusters.node(clusters.writer("shelf"))
        drain(region, node)
        ledger.wait_for_more(20)
        ledger.check()
    stay(region, node)


def test_a_drain_goes_on_after_the_catalog_had_no_quorum(region):
    caches = Caches(region)
    caches.create_group("only", replicas=0)
    node = member(region, "only-001", "primary")["node"]
    away = [zone for zone in ("us-east-1a", "us-east-1b", "us-east-1c") if not node.startswith(zone)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        drained = pool.submit(region.run, "region", "drain", "--node", node, within=EMPTIED_S)
        until(lambda: len(on_node(region, node)) == 1, EMPTIED_S, "the cache alone is left")
        for zone in away:
            region.zone("pause", zone)
        holds(lambda: not drained.done(), UNANSWERED_S, "the command goes on without a quorum")
        for zone in away:
            region.zone("resume", zone)
        caches.delete_group("only")
        assert f"Nothing is left on {node}" in drained.result().stdout
    stay(region, node)


def test_a_node_is_taken_out(region):
    """What it had of a table and of a cache is elsewhere; the region knows it no more."""
    api, caches = dynamodb(region), Caches(region)
    make_table(api, "orders")
    # One member for each node.
    carts = caches.create_group("carts", replicas=5)
    connect(primary_of(carts)).set("kept", "1")
    node = max(row["node"] for row in region.status()["nodes"] if on_node(region, row["node"]) and not row["voter"])
    with Writers(region, "orders") as writers:
        writers.grow(50)
        said = region.run("region", "remove", "--node", node, within=EMPTIED_S).stdout
        assert "removed from the region" in said
        writers.grow(50)
    writers.assert_kept(ids(api, "orders", ConsistentRead=True))
    assert connect(primary_of(caches.wait_group("carts"))).get("kept") in ("1", b"1")
    assert node not in [row["node"] for row in region.status()["nodes"]]
    region.run("region", "remove", "--node", node)


def test_nodes_that_the_region_needs_stay(make_region):
    """The voters of the catalog, and the last node of a zone."""
    region = make_region()
    region.start()
    node = region.status()["nodes"][0]["node"]
    with pytest.raises(CommandFailed, match="votes in the catalog"):
        region.run("region", "remove", "--node", node)
    with pytest.raises(CommandFailed, match="add one first"):
        region.run("region", "drain", "--node", node)
