"""A trial restore is compared with checksums of its source: it finds what differs, and raises no false alarm."""

import contextlib
import itertools
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import faults, roots
from harness.database import Database
from harness.files import files_below
from harness.mysql import MysqlDatabase
from harness.poll import until
from harness.restores import restore, wait_restorable

WITHIN_S = 150
FAILED = "could not be restored for a test"

pytestmark = [
    pytest.mark.flaky(reruns=0),
    pytest.mark.timeout(600),
    pytest.mark.rotates("waits for backups and restores"),
    pytest.mark.takes_turns("engine"),
]


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(backup_trial_every_ms=12_000, lease_ms=8_000, margin_ms=400, standby_loss_ms=8_000)
    region.start()
    return region


@pytest.fixture
def engine(request, region, rds):
    if request.param == "mysql":
        roots.add_mysql(region, rds)
    yield request.param
    for name in rds.identifiers():
        rds.delete(name)


def verdicts(rds, name):
    return [event for event in rds.events(name) if "for a test" in event]


def equal_tables(verdict):
    found = re.search(r"tables equal (\d+)", verdict)
    return int(found[1]) if found else 0


@contextlib.contextmanager
def repeated(database, *scripts):
    """Runs each script again and again in a session of its own. Any error fails the test."""
    is_over = threading.Event()

    def repeat(script):
        with database.connect() as session:
            for number in itertools.count():
                for statement in script:
                    session.execute(statement.format(n=number))
                # Each trial replays all log since the snapshot. A load that outruns the replay makes each one longer.
                if is_over.wait(0.1):
                    return

    with ThreadPoolExecutor(len(scripts)) as pool:
        running = [pool.submit(repeat, script) for script in scripts]
        try:
            yield
        finally:
            is_over.set()
    for one in running:
        one.result()


@pytest.mark.parametrize("engine", ["postgres", "mariadb", "mysql"], indirect=True)
def test_a_busy_instance_raises_no_alarm(region, rds, engine):
    name, is_postgres = f"busy-{engine}", engine == "postgres"
    database = (Database if is_postgres else MysqlDatabase)(region, rds.create(name, Engine=engine))
    for table in ("quiet", "ledger", "queue", "emptied", "altered"):
        database.ask(f"create table {table} (n int primary key, t varchar(40))")
        database.ask(f"insert into {table} values (-1, 'a')")
    database.ask("create unlogged table odd (n int)" if is_postgres else "create table odd (n int) engine = MyISAM")
    scripts = [
        ["insert into ledger values ({n}, 'b')", "update ledger set t = '{n}' where n = -1"],
        ["insert into queue values ({n}, 'c')", "delete from queue where n = {n}", "insert into odd values ({n})"],
        ["insert into emptied values ({n}, 'd')", "truncate emptied", "insert into emptied values (-1, '{n}')"],
        ["alter table altered rename column t to u", "alter table altered rename column u to t"],
    ]
    database.ask("create table items (n int, foreign key (n) references queue (n) on delete cascade)")
    scripts[1].insert(1, "insert into items values ({n})")
    if engine == "mariadb":
        database.ask("create sequence numbers nocache")
        scripts[0].append("select nextval(numbers)")
    with repeated(database, *scripts):
        wanted = len(verdicts(rds, name)) + 3
        until(lambda: len(verdicts(rds, name)) >= wanted, WITHIN_S, "three more trials have ended", pause=0.5)
    said = verdicts(rds, name)
    assert all("Compared with the source" in verdict for verdict in said), said
    assert max(map(equal_tables, said)) >= 3, said
    rds.delete(name)
    until(lambda: not files_below(region.data / "archive", "/checksums/*"), 60, "no checksums stay in the archive")


@pytest.mark.parametrize("engine", ["mariadb", "mysql"], indirect=True)
def test_what_the_log_does_not_carry_is_found_and_mended(region, rds, engine):
    name = f"lossy-{engine}"
    database = MysqlDatabase(region, rds.create(name, Engine=engine, MultiAZ=True))
    wait_restorable(rds, name)
    faults.wait_in_sync(region, name, WITHIN_S)
    with database.connect() as session:
        session.execute("create table prices (id int primary key)")
        session.execute("insert into prices values (1)")
        session.execute("set div_precision_increment = 12, default_storage_engine = MyISAM")
        session.execute("alter table prices add share varchar(40) default (concat(id / 3))")
        session.execute("create table notes (id int)")
    read = "select (select share from prices), engine from information_schema.tables where table_name = 'notes'"
    expected = [("0.333333333333", "MyISAM")]
    assert database.ask(read) == expected
    found = rds.wait_event(name, FAILED, WITHIN_S)
    assert "differs from the source in shop.notes" in found

    def is_proved_again():
        last = verdicts(rds, name)[-1]
        return FAILED not in last and equal_tables(last) == 2

    until(is_proved_again, WITHIN_S, "a trial from a new snapshot is equal", pause=0.5)
    assert restore(rds, database, "copy").ask(read) == expected
    _, standby = faults.wait_in_sync(region, name, WITHIN_S)
    rds.wait_available(name)
    rds.api.reboot_db_instance(DBInstanceIdentifier=name, ForceFailover=True)
    faults.wait_primary(region, name, standby, WITHIN_S)
    database.serves()
    assert database.ask(read) == expected
