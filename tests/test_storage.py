"""Allocated storage is a limit: a full instance reads on, also through faults, or grows in time."""

import itertools
from pathlib import Path

import psycopg
import pytest
from harness import faults, raw
from harness.aws import Rds, error_of
from harness.database import Database
from harness.mysql import MysqlDatabase
from harness.poll import holds, until

pytestmark = [
    pytest.mark.rotates("needs much data or load"),
    pytest.mark.takes_turns("engine"),
]

DATABASES = {"postgres": Database, "mariadb": MysqlDatabase}
# With 20 of these, the least that can be asked for, an instance has room for about a hundred rows.
GIB = 8 << 20
ROW_BYTES = 1 << 20
EXHAUSTED = "Allocated storage has been exhausted. Allocate additional storage to resolve."
# What a session says that is to make room.
MAKES_ROOM = {"postgres": "set default_transaction_read_only = off", "mariadb": "set role rds_free_storage"}
BLOB = {"postgres": "bytea", "mariadb": "longblob"}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(storage_gib_bytes=GIB, storage_growth_after_ms=1_000, storage_growth_apart_ms=4_000)
    region.start()
    return region


@pytest.fixture(scope="module")
def rds(region):
    return Rds(region)


@pytest.fixture(params=DATABASES)
def engine(request):
    return request.param


def make(region, rds, engine, name, **more):
    database = DATABASES[engine](region, rds.create(name, Engine=engine, **more))
    database.ask(f"create table kept (n int primary key, what {BLOB[engine]})")
    if engine == "postgres":
        database.ask("alter table kept alter what set storage external")
    return database


def fill(database, until_refused=True, rows=10_000):
    """Adds rows of a MiB until no more are taken. Returns the numbers of those that were acknowledged."""
    first = database.one("select coalesce(max(n), 0) from kept") + 1
    taken = []
    with database.connect() as connection:
        for number in itertools.islice(itertools.count(first), rows):
            try:
                connection.execute("insert into kept values (%s, %s)", (number, b"\0" * ROW_BYTES))
            except database.ERRORS as error:
                # An insert that is still running when the storage is full is rolled back.
                is_cancelled = isinstance(error, psycopg.errors.QueryCanceled)
                assert until_refused and (database.is_refusal(error) or is_cancelled), repr(error)
                return taken
            taken.append(number)
    assert not until_refused, "it took everything"
    return taken


def numbers(database):
    return [n for (n,) in database.ask("select n from kept order by n")]


def free(region, name):
    """What `/metrics` says; none before the first measurement."""
    page = raw.send(region, method="GET", path="/metrics").body
    lines = [line for line in page.splitlines() if "free_storage_bytes" in line and f'id="{name}"' in line]
    return int(lines[0].split()[-1]) if lines else None


def refuses(database):
    try:
        database.ask("insert into kept values (0, null)")
    except database.ERRORS as error:
        assert database.is_refusal(error), repr(error)
        return True
    return False


def wait_status(rds, name, status, within=60):
    return rds.wait(name, lambda found: found["DBInstanceStatus"] == status, status, within)


def test_a_full_instance_reads_on_through_faults_until_storage_is_added(region, rds, engine, whole):
    name = f"{engine}-full"
    database = make(region, rds, engine, name, MultiAZ=True)
    taken = fill(database)
    wait_status(rds, name, "storage-full")
    rds.wait_event(name, EXHAUSTED)
    assert numbers(database) == taken

    zone = faults.zone_of(region, name, "primary")
    faults.kill_engines(region, zone)
    database.serves()
    # Whoever leads goes by its own copy, which may have less log.
    taken += fill(database)
    assert numbers(database) == taken

    faults.wait_in_sync(region, name)
    zone = faults.zone_of(region, name, "primary")
    faults.kill_zone(region, zone)
    database.serves()
    taken += fill(database)
    holds(lambda: refuses(database), 3, "whoever leads refuses writes")
    assert numbers(database) == taken
    assert rds.status(name) == "storage-full"
    region.zone("start", zone)

    # Room enough for what the log keeps for a standby as well: its files are as large here as anywhere.
    rds.modify(name, AllocatedStorage=60)
    database.ask("insert into kept values (0, null)")
    assert numbers(database) == [0, *taken]
    code, _, _ = error_of(rds.api.modify_db_instance, DBInstanceIdentifier=name, AllocatedStorage=20)
    assert code == "InvalidParameterCombination"
    rds.delete(name)


def test_a_full_instance_writes_again_when_enough_was_removed(region, rds, engine):
    name = f"{engine}-freed"
    database = make(region, rds, engine, name)
    fill(database)
    wait_status(rds, name, "storage-full")
    database.ask("select 1")
    with database.connect() as connection:
        connection.execute(MAKES_ROOM[engine])
        connection.execute("delete from kept where n = 1")
        connection.execute("truncate table kept")
    wait_status(rds, name, "available")
    database.ask("insert into kept values (0, null)")
    assert numbers(database) == [0]
    rds.delete(name)


def test_a_long_write_ends_when_the_storage_is_used_up(region, rds, engine):
    name = f"{engine}-long"
    database = make(region, rds, engine, name)
    fill(database, until_refused=False, rows=8)
    # Each doubles the table, in one transaction.
    with database.connect() as connection, pytest.raises(database.ERRORS):
        connection.execute("begin")
        if engine == "mariadb":
            # A transaction's binary log is a temporary file, which would fill the storage first. It leaves padding out.
            connection.execute("create table padded (a char(255), b char(255), c char(255)) charset latin1")
            connection.execute("begin")
            connection.execute("insert into kept values (9, null)")
            connection.execute("insert into padded select '', '', '' from seq_1_to_5000000")
        for _ in range(12):
            connection.execute("insert into kept select n + (select max(n) from kept), what from kept")
    wait_status(rds, name, "storage-full")
    assert numbers(database) == list(range(1, 9)), "nothing of it was committed"
    rds.delete(name)


def test_storage_grows_by_itself_before_it_is_used_up(region, rds, engine):
    name = f"{engine}-grows"
    database = make(region, rds, engine, name, MaxAllocatedStorage=100)

    def low():
        # A tenth is low. Whoever writes on does not give it the time to grow.
        if (free(region, name) or 0) > 2.2 * GIB:
            fill(database, until_refused=False, rows=1)
        return [event for event in rds.events(name) if "is low at" in event]

    until(low, 120, "little is free")
    rds.wait(name, lambda found: found["AllocatedStorage"] > 20, "it has grown")
    # All came within minutes, and seven hours of that are counted on.
    assert rds.describe(name)["AllocatedStorage"] == 100
    rds.wait_event(name, "Finished applying autoscaling-initiated modification to allocated storage.")
    assert not [event for event in rds.events(name) if event == EXHAUSTED]
    fill(database, until_refused=False, rows=20)
    rds.delete(name)


def test_free_storage_is_a_metric(region, rds):
    database = make(region, rds, "postgres", "measured")
    fill(database, until_refused=False, rows=1)

    before = until(lambda: free(region, "measured"), 20, "it is measured")
    assert before < 20 * GIB
    fill(database, until_refused=False, rows=30)
    until(lambda: free(region, "measured") < before - 25 * ROW_BYTES, 20, "it is less")
    rds.delete("measured")


def test_an_instance_of_an_earlier_version_gets_the_storage_that_it_uses(make_region):
    region = make_region(storage_gib_bytes=1 << 20)
    region.unpack(Path(__file__).parent / "stored" / "format-1.tar.zst")
    region.start()
    rds = Rds(region)
    event = rds.wait_event("orders", "The allocated storage was raised from 20 GiB to ")
    found = rds.wait_available("orders")
    assert f"to {found['AllocatedStorage']} GiB" in event
    # Its endpoint has the port that it had, and another region of this host may have it now.
    host, port = faults.member(region, "orders", "primary")["address"].rsplit(":", 1)
    database = Database(region, found, password="secret-123", name="app")
    at = {"host": host, "port": int(port), "sslmode": "require"}
    make = lambda: database.ask("create table more as select * from t", **at)
    until(lambda: make() is not None, 60, "it takes writes", quiet=database.ERRORS)
    assert database.one("select count(*) from more", **at) == 1000
    assert EXHAUSTED not in rds.events("orders")
