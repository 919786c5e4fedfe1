"""A MySQL or MariaDB is restored whatever ran on it, and says so when its log cannot be continued."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest

from harness import faults, roots
from harness.files import files_below
from harness.mysql import MysqlDatabase, check_tables
from harness.poll import until
from harness.restores import moment, restore, wait_restorable

pytestmark = [
    pytest.mark.rotates("waits for backups and restores"),
    pytest.mark.takes_turns("engine"),
]

NAME = "source"
EVENTS = (
    "select event_name, status, definer, character_set_client, collation_connection"
    " from information_schema.events order by 1"
)


@pytest.fixture(scope="module", params=["mariadb", "mysql"])
def engine(request, region, rds):
    if request.param == "mysql":
        roots.add_mysql(region, rds)
    return request.param


@pytest.fixture(scope="module")
def source(engine, region, rds):
    database = MysqlDatabase(region, rds.create(NAME, Engine=engine))
    wait_restorable(rds, NAME)
    yield database
    rds.delete(NAME)


@pytest.fixture
def restored(rds, source):
    """Restores the source; the copy goes with the test."""
    yield lambda at=None: restore(rds, source, "copy", at)
    if "copy" in rds.identifiers():
        rds.delete("copy")


def test_statements_that_no_client_can_replay_are_restored(rds, source, restored):
    with source.connect() as session:
        session.execute("create table orders (id int primary key)")
        session.execute("insert into orders values (1), (2)")
        session.execute("create table safe as select * from orders")
        session.execute("create table gone (id int) engine = MyISAM")
        with pytest.raises(pymysql.Error):
            session.execute("drop table gone, missing")
        for name, status in (("awake", "enable"), ("asleep", "disable")):
            session.execute(
                f"create event {name} on schedule every 1 year starts '2037-01-01' {status} do delete from safe"
            )
        session.execute("set timestamp = 2000000000")
        session.execute("insert into orders values (3)")
        session.execute("set timestamp = default")
        session.execute("insert into orders values (4)")
        for step in ("xa start 'x'", "insert into orders values (5)", "xa end 'x'", "xa prepare 'x'", "xa commit 'x'"):
            session.execute(step)
    tables, events = source.ask("show tables"), source.ask(EVENTS)
    at = moment()
    source.ask("drop table orders")
    copy = restored(at)
    assert (copy.ask("show tables"), copy.ask(EVENTS)) == (tables, events)
    assert (copy.one("select count(*) from orders"), copy.one("select count(*) from safe")) == (5, 2)


def test_a_log_that_needs_its_sources_parameters_is_restored_without_their_group(region, rds, engine):
    (offered,) = rds.api.describe_db_engine_versions(Engine=engine, DefaultOnly=True)["DBEngineVersions"]
    group, family = {"DBParameterGroupName": f"odd-{engine}"}, offered["DBParameterGroupFamily"]
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description="odd")
    names = ["lower_case_table_names", *(["partial_revokes"] if engine == "mysql" else [])]
    rows = [{"ParameterName": name, "ParameterValue": "1", "ApplyMethod": "pending-reboot"} for name in names]
    rds.api.modify_db_parameter_group(**group, Parameters=rows)
    odd = MysqlDatabase(region, rds.create("odd", Engine=engine, **group))
    wait_restorable(rds, "odd")
    with odd.connect() as session:
        session.execute("create table Orders (n int primary key)")
        session.execute("insert into ORDERS values (1)")
        session.execute("create user clerk")
        session.execute("grant select on *.* to clerk")
        if engine == "mysql":
            session.execute("revoke select on shop.* from clerk")
        else:
            session.execute("set innodb_strict_mode = 0")
            session.execute(f"create table wide ({', '.join(f'c{n} varchar(60)' for n in range(60))})")
    questions = ("show tables", "select * from orders", "show grants for clerk")
    copy = restore(rds, odd, "odd-copy", moment())
    assert list(map(copy.ask, questions)) == list(map(odd.ask, questions))
    # MySQL starts with no other value than that of its data.
    assert copy.one("select @@lower_case_table_names") == (engine == "mysql")
    for name in ("odd", "odd-copy"):
        rds.delete(name)


@pytest.mark.parametrize("engine", ["mariadb"], indirect=True)
def test_a_change_of_the_case_of_names_hides_no_table(region, rds, engine):
    (offered,) = rds.api.describe_db_engine_versions(Engine=engine, DefaultOnly=True)["DBEngineVersions"]
    group, family = {"DBParameterGroupName": "cased"}, offered["DBParameterGroupFamily"]
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description="cased")
    cased = MysqlDatabase(region, rds.create("cased", Engine=engine, **group))
    cased.ask("create table Orders as select 1 as n")
    row = {"ParameterName": "lower_case_table_names", "ParameterValue": "1", "ApplyMethod": "pending-reboot"}
    rds.api.modify_db_parameter_group(**group, Parameters=[row])

    def reboot():
        rds.wait_available("cased")
        rds.api.reboot_db_instance(DBInstanceIdentifier="cased")
        rds.wait_available("cased")

    reboot()
    rds.wait_event("cased", "the names of the existing tables need the other value")
    cased.ask("rename table Orders to orders")
    reboot()
    cased.wait("select n from ORDERS", 1)
    rds.delete("cased")


@pytest.mark.parametrize("engine", ["mariadb"], indirect=True)
def test_a_table_that_a_failed_replacement_has_dropped_is_gone(source, restored):
    source.ask("create table replaced (id int)")
    with pytest.raises(pymysql.IntegrityError):
        source.ask("create or replace table replaced (id int primary key) select 1 id union all select 1")
    assert restored().ask("show tables like 'replaced'") == source.ask("show tables like 'replaced'") == []


def test_a_statement_that_runs_past_the_moment_is_left_out(rds, source, restored):
    source.ask("create table slow (id int primary key)")
    with source.connect() as holder, source.connect() as writer:
        holder.execute("begin")
        holder.execute("insert into slow values (1)")
        waiting = threading.Thread(target=writer.execute, args=["insert into slow values (1)"])
        waiting.start()
        waits = "select count(*) from information_schema.processlist where info like 'insert into slow%'"
        source.wait(waits, 1)
        at = moment()
        wait_restorable(rds, NAME, at)
        holder.execute("rollback")
        waiting.join()
    wait_restorable(rds, NAME)
    assert (source.one("select count(*) from slow"), restored(at).one("select count(*) from slow")) == (1, 0)


def test_a_large_instance_is_copied_while_it_works(region, rds, engine, source):
    def mishaps():
        """With those of the other engine's instance, which had the same name."""
        pauses = sum("paused" in event for event in rds.events(NAME))
        return pauses, region.log_tail(10_000).count("was not taken")

    before = mishaps()
    for other in ("MyISAM", "CSV", "MEMORY", *(["ARCHIVE"] if engine == "mysql" else [])):
        source.ask(f"create table in_{other} (id int not null) engine = {other}")
        source.ask(f"insert into in_{other} values (1), (2)")
    lasting = [name for (name,) in source.ask("show tables like 'in\\_%'") if name != "in_MEMORY"]
    source.ask("create table large (id int primary key, body mediumblob)")
    source.ask("create table ticks (id int primary key)")
    with source.connect() as session:
        for row in range(140):
            session.execute(f"insert into large values ({row}, repeat('x', 1000000))")
    ticks, is_over = [], threading.Event()

    def tick():
        with source.connect() as session:
            while not is_over.wait(0.01):
                session.execute(f"insert into ticks values ({len(ticks)})")
                session.execute(f"insert into in_MyISAM values ({len(ticks) + 3})")
                ticks.append(len(ticks))

    writer = threading.Thread(target=tick)
    writer.start()
    try:
        rds.modify(NAME, MultiAZ=True)
        _, standby = faults.wait_in_sync(region, NAME)
        rds.api.create_db_snapshot(DBInstanceIdentifier=NAME, DBSnapshotIdentifier="large")
        rds.api.get_waiter("db_snapshot_available").wait(
            DBSnapshotIdentifier="large", WaiterConfig={"Delay": 1, "MaxAttempts": 90}
        )
    finally:
        is_over.set()
        writer.join()
    assert mishaps() == before
    # Neither the standby nor the snapshot has these rows.
    source.ask("update in_MEMORY set id = id + 2")
    rds.wait_available(NAME)
    rds.api.reboot_db_instance(DBInstanceIdentifier=NAME, ForceFailover=True)
    faults.wait_primary(region, NAME, standby)
    source.wait("select count(*) from ticks", len(ticks))
    assert not [event for event in rds.events(NAME) if "could not apply" in event]
    assert source.one("select count(*) from in_MyISAM") == len(ticks) + 2
    source.ask("drop table large")
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="taken", DBSnapshotIdentifier="large")
    taken = MysqlDatabase(region, rds.wait_available("taken"))
    assert taken.one("select sum(length(body)) from large") == 140_000_000
    assert taken.one("select count(*) = max(id) + 1 from ticks")
    assert all(taken.one(f"select count(*) >= 2 and count(*) = max(id) from {name}") for name in lasting)
    assert taken.one("select (select count(*) from ticks) - count(*) + 2 from in_MyISAM") in (0, 1)
    assert sum(size for _, size, *_ in taken.ask("show binary logs")) < 100_000_000, "old log is left out"
    check_tables(taken)
    rds.delete("taken")
    rds.api.delete_db_snapshot(DBSnapshotIdentifier="large")
    # The standby began with such a copy, and the archive goes on in its log.
    assert restore(rds, source, "later").one("select count(*) from ticks") == len(ticks)
    rds.delete("later")
    rds.wait_available(NAME)
    rds.modify(NAME, MultiAZ=False)


@pytest.mark.parametrize("engine", ["mariadb"], indirect=True)
@pytest.mark.parametrize(("other", "stored_format"), [("InnoDB", 3), ("MyISAM", 2), ("Aria", 2)])
def test_a_snapshot_is_whole_while_tables_come_and_go(region, rds, source, other, stored_format):
    """It is streamed, but not past such changes of tables outside InnoDB: mariadb-backup loses those."""
    source.ask("create table large as select seq id, repeat('x', 10000) body from seq_1_to_14000")
    is_over = threading.Event()

    def migrate():
        """Each table has its number as its only row, from the moment when it has its final name."""
        with source.connect() as session:
            for n in itertools.takewhile(lambda _: not is_over.is_set(), itertools.count()):
                kind = ("InnoDB", other)[n % 2]
                session.execute(f"create table begun_{n} (n int primary key) engine = {kind} select {n} n")
                session.execute(f"alter table begun_{n} force")
                session.execute(f"rename table begun_{n} to step_{n}")
                session.execute(f"drop table if exists `step_{n - 20}`")

    with ThreadPoolExecutor() as pool:
        migrating = pool.submit(migrate)
        try:
            source.wait("select count(*) >= 20 from information_schema.tables where table_name rlike '^step_'", 1)
            rds.wait_available(NAME)
            rds.api.create_db_snapshot(DBInstanceIdentifier=NAME, DBSnapshotIdentifier="busy")
            waiting = {"Delay": 1, "MaxAttempts": 90}
            rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="busy", WaiterConfig=waiting)
        finally:
            is_over.set()
        migrating.result()
    manifests = files_below(region.data / "archive/rds/snapshot", ".manifest.data/*")
    newest = max(manifests, key=lambda path: path.stat().st_mtime)
    assert newest.read_bytes().startswith(b"quorate-snapshot %d\n" % stored_format), region.log_tail()
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="busy", DBSnapshotIdentifier="busy")
    taken = MysqlDatabase(region, rds.wait_available("busy"))
    steps = sorted(int(name.removeprefix("step_")) for (name,) in taken.ask("show tables like 'step%'"))
    assert len(steps) in (20, 21)
    assert [taken.one(f"select n from step_{n}") for n in steps] == list(range(steps[0], steps[-1] + 1))
    assert taken.one("select count(*) from large") == 14_000
    check_tables(taken)
    rds.delete("busy")
    rds.api.delete_db_snapshot(DBSnapshotIdentifier="busy")
    left = [name for (name,) in source.ask("show tables like 'step%'")]
    source.ask(f"drop table large, {', '.join(left)}")


def test_a_statement_that_the_server_cannot_parse_again_ends_the_chain(rds, source, restored):
    def gaps():
        return sum("cannot parse" in event for event in rds.events(NAME))

    wait_restorable(rds, NAME)
    before = gaps()
    for table in ("ordered", "audited", "further"):
        source.ask(f"create table {table} (id int)")
    with source.connect() as session:
        session.execute("set sql_mode = 'ANSI_QUOTES'")
        session.execute('create procedure "well formed"() begin select 1 from "audited"; select \'é\'; end')
    wait_restorable(rds, NAME)
    assert gaps() == before
    source.ask("create trigger audit before insert on ordered for each row insert/*!into*/audited values (1)")
    source.ask("insert into further values (1)")
    until(lambda: gaps() > before, 60, "an event tells of the gap")
    assert restored().one("select count(*) from further") == 1
    source.ask("drop table ordered")


def test_a_log_that_is_reset_ends_its_chain_and_another_begins(rds, engine, source, restored):
    source.ask("create table later (id int primary key)")
    wait_restorable(rds, NAME)
    source.ask("reset master" if engine == "mariadb" else "reset binary logs and gtids")
    source.ask("insert into later values (1)")
    until(lambda: [event for event in rds.events(NAME) if "has a gap (the " in event], 60, "an event tells of the gap")
    assert restored().one("select count(*) from later") == 1
