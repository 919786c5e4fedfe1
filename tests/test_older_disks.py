"""Hosts that come back with an older disk, as after the rollback of a virtual machine."""

import shutil
import subprocess

import pytest

from harness import faults, roots
from harness.aws import Rds
from harness.caches import Caches, follow_slots
from harness.database import Database
from harness.host_region import HOSTS, needs_hosts, three_hosts
from harness.items import dynamodb, ids, make_table
from harness.mysql import MysqlDatabase
from harness.page import NODES
from harness.poll import until
from harness.restores import restore, wait_restorable

pytestmark = [
    needs_hosts,
    pytest.mark.flaky(reruns=0),
    pytest.mark.timeout(500),
    pytest.mark.rotates("sets up hosts of its own"),
    pytest.mark.takes_turns("engine"),
]

ROWS = 30


@pytest.fixture
def region(request):
    engine = request.getfixturevalue("engine") if "engine" in request.fixturenames else None
    with three_hosts() as region:
        programs = [str(roots.place_prefix(region, "mysql-8.4"))] if engine == "mysql" else []
        # Hosts pause for snapshots, which must not move a primary.
        yield region.create(f"lease_ms = 5000\nmargin_ms = 250\nstandby_loss_ms = 8000\nmysql_bin_dirs = {programs}")


@pytest.fixture
def rds(region):
    return Rds(region)


def make(rds, engine="postgres", **more):
    kind = Database if engine == "postgres" else MysqlDatabase
    database = kind(rds.region, rds.create("shop", Engine=engine, **more))
    database.ask("create table sales (n int primary key)")
    return database


def fill(database):
    with database.connect() as connection:
        for number in range(ROWS):
            connection.execute(f"insert into sales values ({number})")


def rows(database):
    database.serves(90)
    return database.one("select count(*) from sales")


def assert_both_copies_have(rds, database, count):
    assert rows(database) == count
    faults.wait_in_sync(rds.region, "shop", 150)
    rds.region.kill(rds.region.host_of("shop"))
    assert rows(database) == count


def roll_back_after_a_power_cut(database, *addresses):
    region = database.region
    images = {address: region.snapshot(address) for address in addresses}
    fill(database)
    wait_restorable(Rds(region), "shop")
    for address in addresses:
        region.wait_for_stamp(address)
    region.kill(*HOSTS)
    for address, image in images.items():
        region.roll_back(address, image)


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_the_standby_takes_over_from_an_older_primary(region, rds, engine):
    database = make(rds, engine, MultiAZ=True)
    primary = region.host_of("shop")
    roll_back_after_a_power_cut(database, primary)
    region.start(*sorted(HOSTS, key=lambda host: host != primary))
    assert_both_copies_have(rds, database, ROWS)
    rds.wait_event("shop", "older than it was")


def test_an_older_standby_hands_back_to_a_primary_that_comes_late(region, rds):
    database = make(rds, MultiAZ=True)
    primary = region.host_of("shop")
    standby = region.host_of("shop", "standby")
    roll_back_after_a_power_cut(database, standby)
    region.start(*set(HOSTS) - {primary})
    rds.wait_event("shop", "older than it was")
    region.start(primary)
    assert_both_copies_have(rds, database, ROWS)


@pytest.mark.parametrize("engine", ["postgres", "mariadb", "mysql"])
@pytest.mark.parametrize("witness", ["standby", "archive"])
def test_older_files_on_a_current_disk_are_found_by_their_log(region, rds, engine, witness):
    has_standby = witness == "standby"
    database = make(rds, engine, MultiAZ=has_standby, BackupRetentionPeriod=int(not has_standby))
    primary = region.host_of("shop")
    (data,) = region.data(primary).glob("regions/*/nodes/*/members/*/data")
    older = region.hosts.srv(primary) / "older"
    with region.paused():
        subprocess.run(["cp", "-a", data, older], check=True)
    fill(database)
    if not has_standby:
        wait_restorable(rds, "shop")
    region.kill(*HOSTS)
    shutil.rmtree(data)
    older.rename(data)
    region.start(primary)
    region.wait_listening(primary)
    region.start(*set(HOSTS) - {primary})
    if has_standby:
        rds.wait_event("shop", "older than the standby's")
        assert_both_copies_have(rds, database, ROWS)
    elif engine == "postgres":
        rds.wait_event("shop", "mended from the archive")
        assert rows(database) == ROWS
    else:
        rds.wait_event("shop", "older than commits that were acknowledged")


def test_an_only_copy_waits_until_a_user_accepts_the_loss(region, rds):
    database = make(rds)
    roll_back_after_a_power_cut(database, region.host_of("shop"))
    region.start(*HOSTS)
    failed = rds.wait("shop", lambda found: found["DBInstanceStatus"] == "failed", "failed")
    rds.api.reboot_db_instance(DBInstanceIdentifier="shop")
    assert rows(database) == 0
    database.ask("insert into sales values (-1)")
    assert rows(restore(rds, database, "after")) == 1
    assert rows(restore(rds, database, "before", failed["LatestRestorableTime"])) == ROWS


def test_one_host_is_rolled_back_while_the_others_serve(region):
    tables = dynamodb(region, retries={"max_attempts": 10})
    make_table(tables, "orders")
    older = next(host for host in HOSTS if host != region.leader())
    image = region.snapshot(older)
    make_table(tables, "later")
    for number in range(ROWS):
        tables.put_item(TableName="orders", Item={"id": {"S": str(number)}})
        tables.put_item(TableName="later", Item={"id": {"S": str(number)}})
    region.kill(older)
    region.roll_back(older, image)
    region.start(older)
    region.wait_listening(older)
    region.wait_whole()
    region.kill(next(host for host in HOSTS if host != older))
    for table in ("orders", "later"):
        assert len(ids(tables, table, ConsistentRead=True)) == ROWS


def leaders(region):
    """The host that leads each table, of those that have a leader. Each table has one partition."""
    led = {table["name"]: table["partitions"][0]["leader"] for table in region.status()["tables"]}
    return {name: NODES[node.rpartition("-")[0]] for name, node in led.items() if node}


def test_tables_that_an_older_host_led_get_other_leaders(region):
    tables = dynamodb(region, retries={"max_attempts": 4})
    names = [f"table-{number}" for number in range(6)]
    for name in names:
        make_table(tables, name)
    image = region.snapshot(HOSTS[0])
    for name in names:
        tables.put_item(TableName=name, Item={"id": {"S": "one"}})
    region.wait_whole()
    led = until(lambda: [name for name, host in leaders(region).items() if host == HOSTS[0]], 60, "it leads a table")
    region.kill(*HOSTS)
    region.roll_back(HOSTS[0], image)
    region.start(*HOSTS)
    # Once it has caught up, it may lead again. So only the first leaders count.
    first = {}

    def have_leaders():
        first.update(leaders(region) | first)
        return first.keys() >= set(led)

    until(have_leaders, 90, f"{led} have leaders", quiet=(AssertionError,), pause=0.02)
    assert [name for name in led if first[name] == HOSTS[0]] == []
    for name in names:
        assert set(ids(tables, name, ConsistentRead=True)) == {"one"}


def test_a_durable_cache_goes_on_from_its_replica():
    with three_hosts() as region:
        caches = Caches(region.create(f'cache_bin_dirs = ["{roots.place_prefix(region, "valkey-9.1")}"]'))
        shape = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 1, "ClusterMode": "enabled"}
        group = caches.create_group("carts", Engine="valkey", Durability="sync", **shape)
        images = {host: region.snapshot(host) for host in HOSTS}
        region.wait_whole()
        primary = NODES[caches.primary_zone("carts")]
        until(lambda: follow_slots(group).set("cart", "full"), 30, "the cache takes a write", quiet=(Exception,))
        region.wait_for_stamp(primary)
        region.kill(*HOSTS)
        region.roll_back(primary, images[primary])
        region.start(*HOSTS)
        read = until(lambda: [follow_slots(group).get("cart")], 120, "the cache serves", quiet=(Exception,))
        assert read == ["full"]


def test_an_older_disk_and_a_host_that_was_away_do_not_outvote_the_only_whole_copy(region):
    older, away, whole = HOSTS
    api = dynamodb(region)
    # Each table holds an election of its own.
    names = [f"table{number}" for number in range(8)]
    for name in names:
        make_table(api, name)
    image = region.snapshot(older)
    region.kill(away)
    # Two of the three disks will know nothing of these.
    for number in range(4):
        names.append(f"later{number}")
        make_table(api, names[-1])
    for name in names:
        api.put_item(TableName=name, Item={"id": {"S": "kept"}})
    region.kill(older, whole)
    region.roll_back(older, image)

    region.start(*HOSTS)
    region.wait_whole()

    assert "later0" in dynamodb(region.through(away)).list_tables()["TableNames"]
    assert [name for name in names if "kept" not in ids(api, name, ConsistentRead=True)] == []


def test_an_older_disk_and_a_host_that_was_away_wait_for_the_only_whole_copy_however_late(region):
    older, away, whole = HOSTS
    api = dynamodb(region)
    make_table(api, "orders")
    image = region.snapshot(older)
    region.kill(away)

    def newest_copy():
        return max(int(file.stem) for file in region.archive.glob("catalog/*/*/*.meta"))

    seen = newest_copy()
    until(lambda: newest_copy() > seen + 2, 60, "the region has gone on")
    api.put_item(TableName="orders", Item={"id": {"S": "kept"}})
    region.kill(older, whole)
    region.roll_back(older, image)

    region.start(older, away)
    for host in (older, away):
        until(lambda host=host: "waits for one that is up to date" in region.log(host).read_text(), 60, "it waits")
    region.start(whole)
    region.wait_whole()
    assert "kept" in ids(api, "orders", ConsistentRead=True)
