"""Damaged and hung copies in a region on one machine, and the operator's tools for them."""

import concurrent.futures
import contextlib
import itertools
import os
import signal
import urllib.request
from pathlib import Path

import pytest

from harness import faults, processes, runbooks
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches
from harness.damage import content, flip, overwrite
from harness.database import Database
from harness.items import dynamodb, ids, make_table
from harness.mysql import MysqlDatabase
from harness.poll import holds, until
from harness.restores import wait_restorable

pytestmark = [pytest.mark.rotates("damages further copies"), pytest.mark.takes_turns("engine")]

ENGINES = ["postgres", "mariadb"]
ROWS = 500
PAGE = 8192
# Longer than it takes to find a hung primary.
WATCHED_S = 25
NUMBERS = itertools.count(1)


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(standby_replace_after_ms=600_000)
    region.start()
    return region


@pytest.fixture
def shop(rds, whole):
    """Makes an instance with a table of rows, for one test. Events outlast it, so each has a name of its own."""
    name = f"shop-{next(NUMBERS)}"

    def make(engine="postgres", **more):
        described = rds.create(name, Engine=engine, **{"MultiAZ": True, **more})
        database = (Database if engine == "postgres" else MysqlDatabase)(whole, described)
        database.ask("create table sales (n int primary key, note varchar(300))")
        database.ask("insert into sales values " + ", ".join(f"({n}, repeat('x', 300))" for n in range(ROWS)))
        return database

    yield make
    rds.delete(name)
    assert not list(whole.data.glob("regions/*/nodes/*/retired/*/files"))


def data_of(database, role):
    region = database.region
    (data,) = region.node_folder(faults.member(region, database.identifier, role)["node"]).glob("members/*/data")
    return data


def table_file(database, role):
    is_postgres = type(database) is Database
    name = database.one("select pg_relation_filepath('sales')") if is_postgres else "shop/sales.ibd"
    return data_of(database, role) / name


def copies(region, name):
    return region.json("copies", name)


def retired(database):
    return [row for row in copies(database.region, database.identifier) if row["role"] == "retired"]


def scrub_cleanly(database):
    scrub = database.region.run("scrub", database.identifier, check=False)
    assert scrub.returncode == 0, scrub.stdout + scrub.stderr


def wait_rebuilt(database):
    until(lambda: any("fresh copy" in row["health"] for row in retired(database)), 90, "the old copy is retired")
    faults.wait_in_sync(database.region, database.identifier)
    scrub_cleanly(database)


def assert_both_copies_have_all(database):
    database.wait("select count(note) from sales", ROWS, 60)
    _, standby = faults.wait_in_sync(database.region, database.identifier)
    rds = Rds(database.region)
    rds.wait_available(database.identifier)
    rds.api.reboot_db_instance(DBInstanceIdentifier=database.identifier, ForceFailover=True)
    faults.wait_primary(database.region, database.identifier, standby)
    database.wait("select count(note) from sales", ROWS, 60)


def metric(region, name):
    page = urllib.request.urlopen(f"{region.env()['AWS_ENDPOINT_URL']}/metrics").read().decode()
    return sum(int(line.split()[-1]) for line in page.splitlines() if line.startswith(f"quorate_{name}{{"))


@pytest.mark.always("docs/design/damage.md: a damaged copy is rebuilt, and retired", only="postgres-primary")
@pytest.mark.parametrize("role", ["primary", "standby"])
@pytest.mark.parametrize("engine", ENGINES)
def test_a_scrub_has_a_copy_with_a_bad_page_rebuilt(region, rds, shop, engine, role):
    database = shop(engine)
    scrub_cleanly(database)
    file = table_file(database, role)
    flip(file, 100)
    scrub = region.run("scrub", database.identifier, check=False)
    assert (scrub.returncode, "page 0 of" in scrub.stdout) == (1, True), scrub
    rds.wait_event(database.identifier, "fails its checksum")
    wait_rebuilt(database)
    (old,) = [row for row in retired(database) if "fresh copy" in row["health"]]
    assert list(Path(old["files"]).rglob(file.name))
    until(lambda: metric(region, "node_retired_copies") > 0, 20, "the metrics count it")
    assert_both_copies_have_all(database)


@pytest.mark.parametrize("harm", ["zeroed", "short", "missing", "older", "commits"])
def test_pages_that_no_checksum_misses_are_found_by_the_other_copy(region, rds, shop, harm):
    database = shop()
    database.ask("create unlogged table notes as select 1 n")
    database.ask("delete from sales where n = %s", ROWS - 1)
    scrub_cleanly(database)
    file = table_file(database, "primary")
    before = content(file)
    database.ask("insert into sales values (%s, 'x')", ROWS - 1)
    scrub_cleanly(database)
    {
        "zeroed": lambda: overwrite(file, PAGE, bytes(PAGE)),
        "short": lambda: os.truncate(file, 2 * PAGE),
        "missing": file.unlink,
        "older": lambda: overwrite(file, 0, before),
        "commits": lambda: overwrite(data_of(database, "primary") / "pg_xact/0000", 0, bytes(100)),
    }[harm]()
    assert "missing or outdated" in region.run("scrub", database.identifier, check=False).stdout
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


@pytest.mark.parametrize("engine", ENGINES)
def test_tables_that_come_and_go_are_no_damage(region, rds, shop, engine):
    database = shop(engine)

    def scrub_twice():
        for _ in range(2):
            scrub_cleanly(database)

    with concurrent.futures.ThreadPoolExecutor() as pool, database.connect() as connection:
        scrubs = pool.submit(scrub_twice)
        while not scrubs.done():
            connection.execute("create table passing as select * from sales")
            connection.execute("update sales set note = reverse(note)")
            connection.execute("truncate table passing")
            connection.execute("drop table passing")
        scrubs.result()
    assert [event for event in rds.events(database.identifier) if "damaged" in event] == []


def test_a_table_whose_file_is_missing_is_found(region, rds, shop):
    database = shop("mariadb")
    file = table_file(database, "primary")
    region.stop()
    file.unlink()
    region.start()
    region.run("wait", within=120)
    assert "shop.sales cannot be opened" in region.run("scrub", database.identifier, check=False).stdout
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


def test_no_copy_is_given_up_for_one_that_is_damaged_elsewhere(region, shop):
    database = shop()
    database.ask("create table notes as select 1 n")
    scrub_cleanly(database)
    primary, _ = faults.wait_in_sync(region, database.identifier)
    flip(table_file(database, "standby"), 100)
    flip(data_of(database, "primary") / database.one("select pg_relation_filepath('notes')"), 100)
    assert region.run("scrub", database.identifier, check=False).stdout.count("fails its checksum") == 2
    until(lambda: metric(region, "node_damaged_copies") == 2, 30, "both nodes warn")
    assert "No other copy is known to be intact" in region.run("status").stdout
    assert (faults.zone_of(region, database.identifier, "primary"), retired(database)) == (primary, [])


def damage_only_log(database):
    """Kills the only copy's zone, and damages a commit in the middle of its WAL. Returns the node."""
    region = database.region
    member, data = faults.member(region, database.identifier, "primary"), data_of(database, "primary")
    # At the boundary of a segment, where a backup leaves the log, the server would name the previous file.
    database.ask("insert into sales values (%s, 'x')", ROWS)
    ((name, offset),) = database.ask("select * from pg_walfile_name_offset(pg_current_wal_lsn())")
    for number in range(ROWS + 1, ROWS + 50):
        database.ask("insert into sales values (%s, 'x')", number)
    end = database.one("select (pg_current_wal_flush_lsn() - '0/0')::bigint")
    until(lambda: int(content(data.parent / "flushed").split()[2]) >= end, 10, "the position is recorded")
    if Rds(region).describe(database.identifier)["BackupRetentionPeriod"]:
        wait_restorable(Rds(region), database.identifier)
    region.zone("kill", member["zone"])
    flip(data / "pg_wal" / name, offset + 1000)
    region.zone("start", member["zone"])
    return member["node"]


def test_an_only_copys_log_is_mended_from_the_archive(region, rds, shop):
    database = shop(MultiAZ=False)
    wait_restorable(rds, database.identifier)
    damage_only_log(database)
    rds.wait_event(database.identifier, "mended from the archive")
    database.wait("select count(*) from sales", ROWS + 50, 60)


def test_an_only_copy_that_would_recover_short_waits_for_the_operator(region, rds, shop):
    database = shop(MultiAZ=False, BackupRetentionPeriod=0)
    node = damage_only_log(database)
    rds.wait_event(database.identifier, "bytes of its log cannot be replayed")
    rds.wait(database.identifier, lambda found: found["DBInstanceStatus"] == "failed", "failed")
    shown = region.run("copies", database.identifier, "--continue-from", node, check=False)
    assert (shown.returncode, "--accept-loss" in shown.stderr, rds.status(database.identifier)) == (1, True, "failed")
    region.run("copies", database.identifier, "--continue-from", node, "--accept-loss")
    database.serves(60)
    assert ROWS <= database.one("select count(*) from sales") < ROWS + 50


@pytest.mark.parametrize("engine", ENGINES)
def test_the_operator_rebuilds_a_standby_but_not_a_primary(region, shop, engine):
    database = shop(engine)
    nodes = {row["role"]: row["node"] for row in copies(region, database.identifier)}
    assert (
        "Fail over first"
        in region.run("copies", database.identifier, "--rebuild", nodes["primary"], check=False).stderr
    )
    refused = region.run(
        "copies", database.identifier, "--continue-from", nodes["standby"], "--accept-loss", check=False
    )
    assert "Use a failover" in refused.stderr
    region.run("copies", database.identifier, "--rebuild", nodes["standby"])
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


def stop_engine(database):
    """Stops the primary's engine without ending it, and leaves its guard and its node alone."""
    data = data_of(database, "primary")
    for pid in processes.of_folder(data.parent):
        if processes.program(pid).endswith(("postgres", "mariadbd")):
            processes.send(pid, signal.SIGSTOP)


@pytest.mark.parametrize("engine", ENGINES)
def test_a_hung_primary_fails_over(region, rds, shop, engine):
    database = shop(engine)
    _, standby = faults.wait_in_sync(region, database.identifier)
    stop_engine(database)
    faults.wait_primary(region, database.identifier, standby, within=30)
    rds.wait_event(database.identifier, "was hung")
    database.wait("select count(*) from sales", ROWS, 30)


@pytest.mark.parametrize("engine", ENGINES)
def test_the_reboot_of_a_hung_engine_ends(region, rds, shop, engine):
    database = shop(engine, MultiAZ=False)
    stop_engine(database)
    rds.api.reboot_db_instance(DBInstanceIdentifier=database.identifier)
    rds.wait_available(database.identifier)
    database.wait("select count(*) from sales", ROWS, 30)


@pytest.mark.parametrize("engine", ENGINES)
def test_a_lock_queue_that_fills_all_connections_is_no_hang(region, rds, shop, engine):
    database = shop(engine)
    epoch = faults.member(region, database.identifier, "primary")["epoch"]
    with concurrent.futures.ThreadPoolExecutor(500) as pool, contextlib.ExitStack() as clients:
        holder = clients.enter_context(database.connect())
        holder.execute("begin")
        holder.execute("update sales set note = 'held' where n = 1")
        waiting = []
        with pytest.raises(database.ERRORS, match=r"(?i)too many|slots are reserved"):
            while True:
                client = clients.enter_context(
                    database.connect(**({} if engine == "postgres" else {"read_timeout": 90}))
                )
                waiting.append(pool.submit(client.execute, "update sales set note = 'next' where n = 1"))
        holds(
            lambda: faults.member(region, database.identifier, "primary")["epoch"] == epoch,
            WATCHED_S,
            "the primary stays",
            pause=1,
        )
        holder.execute("commit")
        concurrent.futures.wait(waiting)
    assert [event for event in rds.events(database.identifier) if "hung" in event] == []


def test_the_copies_of_the_other_services_are_shown_scrubbed_and_rebuilt(make_region):
    region = make_region()
    region.start()
    tables = dynamodb(region)
    make_table(tables, "orders")
    tables.put_item(TableName="orders", Item={"id": {"S": "one"}})
    Clusters(region).create("orders")
    Caches(region).create_group("carts")
    region.run("wait", within=120)
    assert "table/orders, cluster/orders" in region.run("copies", "orders", check=False).stderr
    assert sorted(row["health"] for row in copies(region, "carts")) == ["in sync", "in sync", "running"]
    for name, count in [("table/orders", 3), ("cluster/orders", 6), ("catalog", 3)]:
        assert region.run("scrub", name).stdout.count("intact") == 3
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
    assert runbooks.follow(region, "A copy of a database is damaged", NODE=standby).count("intact") == 2
    until(lambda: "retired" in region.run("copies", "shop").stdout, 60, "the old copy is retired")
