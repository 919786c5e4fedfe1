"""The operator's tools for the copies of a resource: `quorate copies` and `quorate scrub`."""

import time

import pytest

from harness import faults, roots, runbooks
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, connect, follow_slots, primary_of
from harness.damage import flip
from harness.damage_steps import (
    ROWS,
    assert_both_copies_have_all,
    copies,
    open_retired,
    retired,
    scrub_cleanly,
    shops,
    table_file,
    wait_rebuilt,
)
from harness.database import Database
from harness.items import dynamodb, ids, make_table
from harness.poll import until

pytestmark = [pytest.mark.rotates("replaces copies"), pytest.mark.takes_turns("engine")]

DAY_MS = 86_400_000
DURABLE = {"Engine": "valkey", "Durability": "sync", "NumNodeGroups": 1, "ReplicasPerNodeGroup": 1}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(standby_replace_after_ms=600_000)
    roots.configure_mysql(region, "mysql-8.4")
    with region.config.open("a") as config:
        config.write(f'cache_bin_dirs = ["{roots.place_prefix(region, "valkey-9.1")}"]\n')
    region.start()
    return region


@pytest.fixture
def shop(rds, whole):
    with shops(rds) as make:
        yield make


def refusal(region, *words):
    done = region.run(*words, check=False)
    assert done.returncode == 1, done
    return done.stdout + done.stderr


def nodes_of(region, name):
    return {row["role"].split()[0]: row["node"] for row in copies(region, name)}


@pytest.mark.parametrize("engine", ["postgres", "mariadb", "mysql"])
def test_a_standby_is_rebuilt_and_its_old_copy_is_opened(region, rds, shop, engine):
    database = shop(engine)
    nodes, tool = nodes_of(region, database.identifier), ("copies", database.identifier)
    assert "Fail over first" in refusal(region, *tool, "--rebuild", nodes["primary"])
    assert "Use a failover" in refusal(region, *tool, "--continue-from", nodes["standby"], "--accept-loss")
    region.run(*tool, "--rebuild", nodes["standby"])
    wait_rebuilt(database)
    assert_both_copies_have_all(database)
    database.ask("delete from sales")
    assert "must begin with a letter" in refusal(region, *tool, "--open", "1", "--as", "Old one")
    rds.modify(database.identifier, MasterUserPassword="a-later-password")
    database = type(database)(region, rds.describe(database.identifier), "a-later-password")
    opened = open_retired(database, "fresh copy", f"old-{engine}")
    opened.ask("insert into sales values (-1, 'x')")
    assert (opened.one("select count(*) from sales"), database.one("select count(*) from sales")) == (ROWS + 1, 0)
    rds.delete(opened.identifier)


def test_a_retired_copy_outlasts_its_day_until_another_was_read(region, shop):
    database = shop()
    region.run("copies", database.identifier, "--rebuild", nodes_of(region, database.identifier)["standby"])
    (copy,) = until(lambda: retired(database), 90, "the old copy is retired")
    (entry,) = region.node_folder(copy["node"]).glob("retired/*")
    entry = entry.rename(entry.with_name(str(copy["id"] - DAY_MS)))
    faults.wait_in_sync(region, database.identifier)
    # A node looks for such copies at each full minute.
    looked = (time.time() // 60 + 1) * 60 + 5
    until(lambda: time.time() > looked or not entry.exists(), 70, "the node has looked", pause=1)
    assert entry.exists()
    region.run("scrub", database.identifier)
    until(lambda: not entry.exists(), 70, "the copy is removed", pause=1)


@pytest.mark.parametrize("target", ["standby", "replica"])
def test_no_copy_is_rebuilt_from_one_with_a_bad_page_that_nobody_has_read(region, rds, shop, target):
    database = shop(MultiAZ=target == "standby")
    name = database.identifier
    if target == "replica":
        name = rds.replica(f"{name}-replica", name)["DBInstanceIdentifier"]
    scrub_cleanly(database)
    node = nodes_of(region, name)[target]
    flip(table_file(database, "primary"), 100)
    assert "is damaged, so nothing was changed" in refusal(region, "copies", name, "--rebuild", node)
    if target == "replica":
        Database(region, rds.describe(name)).wait("select count(note) from sales", ROWS)
        rds.delete(name)
    else:
        wait_rebuilt(database)
        assert_both_copies_have_all(database)


def test_the_position_of_mysql_goes_on_after_a_failover(region, shop):
    database = shop("mysql")

    def positions():
        return [int(row["position"].split()[-1]) for row in copies(region, database.identifier) if row["position"]]

    assert_both_copies_have_all(database)
    database.ask("delete from sales")
    until(lambda: min(positions()) == max(positions()) > 0, 30, "both copies have the new primary's commit")


@pytest.mark.parametrize("shape", [{"replicas": 1}, DURABLE | {"ClusterMode": "enabled"}], ids=["plain", "durable"])
def test_a_caches_files_are_mended_from_memory_and_a_replaced_replica_is_opened(region, shape):
    caches = Caches(region)

    def client(group):
        return follow_slots(group) if "Durability" in shape else connect(primary_of(group))

    carts = client(caches.create_group("carts", **shape))
    carts.set("cart", "full")
    # This has the replica save.
    caches.api.create_snapshot(ReplicationGroupId="carts", SnapshotName=f"carts-{len(shape)}")
    caches.wait_group("carts")
    nodes = nodes_of(region, "carts")
    (folder,) = region.node_folder(nodes["replica"]).glob("caches/*-0001-*/data")
    file = max(folder.glob("appendonlydir/*.incr.aof" if "Durability" in shape else "dump.rdb"))
    until(lambda: b"full" in file.read_bytes(), 20, "the key is on the disk")
    recorded = folder.with_name("extent.json")
    until(lambda: recorded.stat().st_mtime >= file.stat().st_mtime, 20, "it is recorded", quiet=(OSError,))
    flip(file, file.read_bytes().index(b"full"))
    assert "fails its checksum" in refusal(region, "scrub", "carts")
    until(lambda: region.run("scrub", "carts", check=False).returncode == 0, 30, "the files are mended")
    assert "Fail over first" in refusal(region, "copies", "carts", "--rebuild", nodes["primary"])
    assert "Use a failover" in refusal(region, "copies", "carts", "--continue-from", nodes["replica"])
    region.run("copies", "carts", "--rebuild", nodes["replica"])
    (copy,) = until(lambda: [row for row in copies(region, "carts") if row["id"]], 60, "the old copy is retired")
    region.run("wait", within=120)
    carts.delete("cart")
    name = f"old-{len(shape)}"
    region.run("copies", "carts", "--open", str(copy["id"]), "--as", name)
    assert client(caches.wait_group(name)).get("cart") == "full"
    caches.delete_group(name)
    caches.delete_group("carts")


def test_a_cache_whose_primary_is_damaged_goes_on_from_the_replica_that_the_operator_names(region):
    caches = Caches(region)
    group = caches.create_group("carts", replicas=1, AutomaticFailoverEnabled=False, MultiAZEnabled=False)
    carts = connect(primary_of(group))
    assert (carts.set("cart", "full"), carts.execute_command("WAIT", 1, 5000)) == (True, 1)
    nodes = nodes_of(region, "carts")
    region.stop()
    (file,) = region.node_folder(nodes["primary"]).glob("caches/*/data/dump.rdb")
    flip(file, file.read_bytes().index(b"full"))
    region.start()
    until(lambda: any("fails its checksum" in event for event in caches.events("carts")), 60, "an event names the file")
    assert "EMPTY" in refusal(region, "copies", "carts", "--continue-from", nodes["primary"])
    region.run("copies", "carts", "--continue-from", nodes["replica"], "--accept-loss")
    region.run("wait", within=120)
    assert connect(primary_of(group)).get("cart") == "full"
    caches.delete_group("carts")


def test_the_copies_in_stores_are_shown_scrubbed_and_rebuilt(make_region):
    region = make_region()
    region.start()
    tables = dynamodb(region)
    make_table(tables, "orders")
    tables.put_item(TableName="orders", Item={"id": {"S": "one"}})
    Clusters(region).create("orders")
    region.run("wait", within=120)
    assert "table/orders, cluster/orders" in refusal(region, "copies", "orders")
    for name, count in [("table/orders", 3), ("cluster/orders", 6), ("catalog", 3)]:
        assert [row["is_intact"] for row in region.json("scrub", name) if row["place"] != "archive"] == [True] * 3
        rows = copies(region, name)
        assert len(rows) >= count, rows
        assert all(row["scrubbed_at"] for row in rows), rows
    region.run("copies", "table/orders", "--rebuild", "us-east-1b-1")

    def set_aside():
        return [row["node"] for row in copies(region, "table/orders") if row["role"] == "retired"]

    assert until(set_aside, 90, "the old copy is set aside", quiet=(AssertionError,)) == ["us-east-1b-1"]
    region.run("wait", within=120)
    region.zone("kill", "us-east-1a")
    assert until(lambda: ids(tables, "orders", ConsistentRead=True), 30, "it is read", quiet=(Exception,)) == {"one": 1}


def test_the_runbook_for_a_damaged_copy_works_as_it_is_written(make_region):
    region = make_region()
    region.start()
    Rds(region).create("shop", MultiAZ=True)
    standby = faults.member(region, "shop", "standby")["node"]
    assert runbooks.follow(region, "A copy of a database is damaged", NODE=standby).count("intact: ") == 2
    until(lambda: "retired" in region.run("copies", "shop").stdout, 60, "the old copy is retired")


def test_a_scrub_names_a_volumes_damaged_pages_and_has_them_repaired(region, whole):
    clusters = Clusters(region)
    clusters.create("paged")
    node = copies(region, "paged")[0]["node"]

    def is_found():
        for file in region.node_folder(node).glob("segments/page-files/*.pages"):
            for at in range(0, file.stat().st_size, 1 << 20):
                flip(file, at + 100)
        return "pages, which are fetched" in region.run("scrub", "paged", check=False).stdout

    # Pages are written some time after their log, and a node's own scrub may come first.
    until(is_found, 120, "the scrub names the pages", pause=3)
    region.run("scrub", "paged")
    clusters.delete("paged")
