"""A region goes on from one zone, and grows back to three."""

import shutil

import pytest

from harness import faults, runbooks
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, connect, follow_slots, primary_of
from harness.database import Database
from harness.disasters import wait_archived, with_own_archive
from harness.dynamodb import dynamodb, items_of, make_table, put
from harness.multi_host import MultiHost
from harness.mysql import MysqlDatabase
from harness.poll import holds, until

pytestmark = [
    pytest.mark.rotates("loses and recovers whole regions"),
    pytest.mark.takes_turns("engine"),
]

ZONES = {f"us-east-1{letter}" for letter in "abc"}


def fill(database):
    database.ask("create table t (n int primary key)")
    database.ask("insert into t values (1)")
    return database


def lose_all_but(region, zone):
    region.run("wait")
    for lost in ZONES - {zone}:
        region.zone("pause", lost)
    for lost in ZONES - {zone}:
        region.zone("kill", lost)
    region.stop(within=150)
    region.unmount(region.folder)


def assert_serve(*databases):
    for database in databases:
        database.serves(90)
        database.ask("insert into t select max(n) + 1 from t")
        assert database.one("select count(*) from t where n <= 2") == 2


@pytest.mark.timeout(600)
def test_every_service_goes_on_from_one_zone(make_region):
    region = with_own_archive(make_region())
    region.start()
    rds, clusters, caches, tables = Rds(region), Clusters(region), Caches(region), dynamodb(region)
    rds.ask_create("elsewhere", AvailabilityZone="us-east-1b")
    caches.create_group("carts", wait=False, PreferredCacheClusterAZs=sorted(ZONES, reverse=True))
    make_table(tables, "orders")
    clusters.create("books", members=0)
    clusters.add("books", "books-1", AvailabilityZone="us-east-1c")
    databases = fill(Database(region, rds.wait_available("elsewhere"))), fill(clusters.database("books"))
    cache = connect(primary_of(caches.wait_group("carts")))
    cache.set("cart", "full")
    items = {str(number): put(tables, "orders", str(number)) for number in range(20)}
    wait_archived(region, "elsewhere")
    assert "already runs" in region.run("region", "survive", "--zone", "us-east-1a", "--yes", check=False).stderr
    lose_all_but(region, "us-east-1a")
    with pytest.raises(AssertionError, match="not confirmed"):
        runbooks.follow(region, "Two zones are lost", typed="yes\n")

    printed = runbooks.follow(region, "Two zones are lost", typed="us-east-1a\n")
    assert all(name in printed for name in ("elsewhere", "books", "orders", "carts"))
    assert cache.get("cart") == "full"
    # The new zones alone must have everything.
    region.zone("kill", "us-east-1a")
    assert_serve(*databases)
    assert items_of(tables, "orders") == items
    region.close()


@pytest.mark.timeout(900)
@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
@pytest.mark.parametrize("role", ["primary", "standby"])
def test_either_copy_of_an_instance_is_enough(make_region, engine, role):
    region = make_region()
    region.start()
    kind = Database if engine == "postgres" else MysqlDatabase
    database = fill(kind(region, Rds(region).create("shop", Engine=engine, MultiAZ=True)))
    replica = kind(region, Rds(region).replica("reports", "shop"))
    group = Caches(region).create_group("parts", NumNodeGroups=2, ReplicasPerNodeGroup=2)
    keys = {f"key-{number}": "kept" for number in range(50)}
    follow_slots(group).mset_nonatomic(keys)
    zone = faults.zone_of(region, "shop", role)
    lose_all_but(region, zone)
    assert "nothing is lost" in region.run("region", "survive", "--zone", zone, "--yes").stdout
    region.start()
    assert_serve(database)
    faults.wait_in_sync(region, "shop")
    region.run("wait", within=200)
    replica.wait("select count(*) from t", 2)
    assert follow_slots(group).mget_nonatomic(list(keys)) == list(keys.values())
    region.close()


@pytest.fixture
def hosts():
    region = with_own_archive(MultiHost())
    region.lay_out()
    for zone in "abc":
        region.start_node(zone, join=True)
    region.start_gateway("gw1", join=True)
    region.run("keys", "create")
    region.on(region.seed, "region", "archive-key")
    yield region
    print(region.log_tail())
    region.close()


def alive(region):
    return [node["zone"][-1] for node in region.status()["nodes"] if node["alive"]]


def test_a_lost_host_is_replaced_by_its_runbook(hosts):
    tables = dynamodb(hosts)
    make_table(tables, "orders")
    hosts.kill_process("c")
    shutil.rmtree(hosts.folder / "host-c")
    items = {"meanwhile": put(tables, "orders", "meanwhile")}
    until(lambda: alive(hosts) == ["a", "b"], 30, "the host is missed", quiet=(AssertionError,))
    runbooks.follow(hosts, "A host is lost", QUORATE_DATA=str(hosts.seed))
    hosts.kill_process("a")
    items["later"] = put(tables, "orders", "later")
    assert items_of(tables, "orders") == items


@pytest.mark.timeout(400)
def test_lost_hosts_that_return_do_not_split_the_region(hosts):
    tables = dynamodb(hosts)
    make_table(tables, "orders")
    put(tables, "orders", "before")
    hosts.run("wait")
    hosts.stop_process("a")
    survive = (hosts.folder / "host-a", "region", "survive", "--zone", "us-east-1a", "--yes")
    with pytest.raises(AssertionError, match="the other zones still serve"):
        hosts.on(*survive)
    for zone in "bc":
        hosts.kill_process(zone)
    assert "region replace --node us-east-1b-1" in hosts.on(*survive)
    hosts.start_node("a")
    until(lambda: alive(hosts) == ["a"], 60, "zone a serves alone", quiet=(AssertionError,))
    put(tables, "orders", "alone")
    for zone in "bc":
        hosts.start_node(zone)
    holds(lambda: alive(hosts) == ["a"] and put(tables, "orders", "beside"), 6, "the old hosts stay out")
    for zone in "bc":
        hosts.kill_process(zone)
        shutil.rmtree(hosts.folder / f"host-{zone}")
    for zone in "bc":
        hosts.on(hosts.seed, "region", "replace", "--node", f"us-east-1{zone}-1", "--out", hosts.token(zone))
        hosts.start_node(zone, join=True)
    hosts.run("wait")
    hosts.kill_process("a")
    assert set(items_of(tables, "orders")) == {"before", "alone", "beside"}
    make_table(tables, "later")


@pytest.mark.timeout(400)
def test_hosts_come_back_from_the_archive_behind_a_gateway_that_stayed(hosts):
    tables = dynamodb(hosts)
    make_table(tables, "orders")
    put(tables, "orders", "before")
    tables.create_backup(TableName="orders", BackupName="nightly")
    wait_archived(hosts, "orders", since=0)
    key = shutil.copy(hosts.seed / "archive.key", hosts.folder)
    shutil.rmtree(hosts.seed)
    for zone in "abc":
        hosts.kill_process(zone)
        shutil.rmtree(hosts.folder / f"host-{zone}/regions/us-east-1/nodes/us-east-1{zone}-1")
    nodes = [f"--node=us-east-1{zone}-1={hosts.address(zone)}:{hosts.node_ports[zone]}" for zone in "abc"]
    hosts._spawn("restore", "restore", "--data", hosts.seed, "--key", key, *nodes)
    until(lambda: "Copy each" in hosts.log_of("restore").read_text(), 30, "the folders are ready")
    for zone in "abc":
        folder = f"regions/us-east-1/nodes/us-east-1{zone}-1"
        (hosts.seed / folder).rename(hosts.folder / f"host-{zone}" / folder)
        hosts.start_node(zone)
    assert hosts.processes.pop("restore").wait(120) == 0
    assert set(items_of(tables, "orders")) == {"before"}
