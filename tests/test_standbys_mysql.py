"""The standby of a MySQL or MariaDB stays equal and able to take over, whatever the master user does."""

import signal
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pymysql
import pytest
from pymysql.constants.COMMAND import COM_BINLOG_DUMP

from harness import faults, processes, roots
from harness.aws import MASTER, PASSWORD
from harness.mysql import MysqlDatabase
from harness.poll import until
from harness.restores import restore, wait_restorable
from harness.stock import StockServer, login, program
from judge.follower_watch import FollowerWatch

pytestmark = [
    pytest.mark.rotates("plays further failovers"),
    pytest.mark.takes_turns("engine"),
]

NAME = "orders"
WITHIN_S = 120


@pytest.fixture(scope="module")
def region(make_region):
    # Long enough for a commit to be seen waiting for a standby that is paused, and to write while a node is.
    region = make_region(standby_loss_ms=6_000, lease_ms=6_000, margin_ms=300)
    region.start()
    return region


@pytest.fixture(scope="module", params=["mariadb", "mysql"])
def engine(request, region, rds):
    if request.param == "mysql":
        roots.add_mysql(region, rds)
    return request.param


@pytest.fixture(scope="module")
def orders(engine, region, rds):
    yield MysqlDatabase(region, rds.create(NAME, Engine=engine, MultiAZ=True))
    rds.delete(NAME)


mariadb_only = pytest.mark.parametrize("engine", ["mariadb"], indirect=True)


def fail_over(region, rds, database):
    _, standby = faults.wait_in_sync(region, NAME, WITHIN_S)
    rds.wait_available(NAME)
    rds.api.reboot_db_instance(DBInstanceIdentifier=NAME, ForceFailover=True)
    faults.wait_primary(region, NAME, standby, WITHIN_S)
    database.serves()


@contextmanager
def replica_outside(engine, database, tables):
    """A user's own server that follows some tables by file and position, and acknowledges what it receives."""
    if engine == "mariadb":
        options, change, word = ["--rpl-semi-sync-slave-enabled"], "change master to", "master"
    else:
        options = [
            "--plugin-load-add=semisync_replica.so",
            "--rpl-semi-sync-replica-enabled",
            "--gtid-mode=ON",
            "--enforce-gtid-consistency",
        ]
        options += [f"--plugin-dir={roots.made('sid')}/usr/lib/mysql/plugin"]
        change, word = "change replication source to source_ssl = 1,", "source"
    settings = ("host", "port", "user", "password", "log_file", "log_pos")
    follow = f"{change} " + ", ".join(f"{word}_{name} = %s" for name in settings)
    with StockServer(engine, *options, f"--replicate-wild-do-table=shop.{tables}") as outside:
        outside.ask(follow, database.host, database.port, MASTER, PASSWORD, *log_end(database))
        outside.ask("start replica")
        yield outside


def log_end(database):
    return database.ask("show binary logs")[-1][:2]


@pytest.fixture
def read_by_users(region, orders):
    """The primary keeps its log for users, and the standby has begun to mirror it."""
    orders.ask("call mysql.rds_set_configuration('binlog retention hours', 24)")
    wait_mirrored(region, orders)
    yield
    orders.ask("call mysql.rds_set_configuration('binlog retention hours', null)")


def wait_mirrored(region, database):
    _, standby = faults.wait_in_sync(region, NAME, WITHIN_S)
    name, size = log_end(database)

    def is_mirrored():
        found = faults.node_folder(region, standby).glob(f"members/*/log-mirror/{name}")
        return any(file.stat().st_size >= size for file in found)

    until(is_mirrored, WITHIN_S, "the standby has mirrored the log")


def lose_primary_after(region, database, *statements):
    """Only the standby's relay log gets these statements: the node that would hand them to the mirror is paused."""
    primary, standby = faults.wait_in_sync(region, NAME, WITHIN_S)
    with database.connect() as session:
        processes.send(faults.node_pid(region, primary), signal.SIGSTOP)
        try:
            for statement in statements:
                session.execute(statement)
        finally:
            faults.kill_zone(region, primary)
    faults.wait_primary(region, NAME, standby, WITHIN_S)
    database.serves()
    region.zone("start", primary)


def request_log(follower):
    """Starts a semi-synchronous dump, and returns its first event. The follower then stays silent."""
    with follower.cursor() as cursor:
        cursor.execute("set @rpl_semi_sync_slave = 1, @mariadb_slave_capability = 4")
        cursor.execute("set @master_binlog_checksum = @@global.binlog_checksum")
    position, flags, server_id = 4, 0, 77
    follower._execute_command(COM_BINLOG_DUMP, struct.pack("<IHI", position, flags, server_id))
    return follower._read_packet().get_all_data()


@mariadb_only
def test_a_follower_reconnects_while_its_earlier_connection_is_silent(region, orders):
    faults.wait_in_sync(region, NAME)
    parameters = orders.parameters | {"read_timeout": 5}
    with ExitStack() as connections:
        for _ in range(3):
            assert b"binlog." in request_log(connections.enter_context(pymysql.connect(**parameters)))


@mariadb_only
def test_a_standby_whose_threads_end_without_an_error_follows_again(region, orders):
    faults.wait_in_sync(region, NAME)
    host, port = faults.member(region, NAME, "standby")["address"].rsplit(":", 1)
    standby = {"host": host, "port": int(port), "ssl_verify_identity": False}
    threads = "select id from information_schema.processlist where command = 'Slave_IO'"
    ((receiver,),) = orders.ask(threads, **standby)
    orders.ask("call mysql.rds_kill(%s)", receiver, **standby)
    until(lambda: orders.ask(threads, **standby) not in ([], [(receiver,)]), 40, "it receives again")
    orders.ask("create table resumed (id int primary key)")
    faults.wait_in_sync(region, NAME)


def test_a_replica_outside_does_not_answer_for_the_standby(region, engine, orders):
    _, standby = faults.wait_in_sync(region, NAME)
    with replica_outside(engine, orders, "%") as outside:
        orders.ask("create table acknowledged (id int primary key)")
        outside.wait("select count(*) from acknowledged", 0)
        assert orders.ask("show global status like 'rpl_semi_sync_%_clients'")[0][1] == "2"
        servers = faults.engines(region, standby)
        for pid in servers:
            processes.send(pid, signal.SIGSTOP)
        try:
            with pytest.raises(pymysql.OperationalError, match="timed out"):
                orders.ask("insert into acknowledged values (1)", read_timeout=2)
        finally:
            for pid in servers:
                processes.send(pid, signal.SIGCONT)
        outside.wait("select count(*) from acknowledged", 1)


def test_a_standby_restarts_with_a_large_row_in_its_relay_log(region, rds, orders):
    orders.ask("create table large (id int primary key, body longblob)")
    orders.ask("insert into large values (1, repeat('ab', 7000000))")
    orders.ask("update large set body = reverse(body)")
    rds.modify(NAME, DBInstanceClass="db.t3.small")
    assert orders.one("select left(body, 2) from large") == b"ba"
    orders.ask("drop table large")


@pytest.mark.usefixtures("read_by_users")
def test_a_reader_of_the_binary_log_goes_on_from_its_position_after_failovers(region, rds, engine, orders):
    # The other engine's instance had the same name, and its events are still listed.
    earlier = len(rds.events(NAME))
    with replica_outside(engine, orders, "captured") as outside:
        orders.ask("create table captured (id int primary key)")
        orders.ask("insert into captured values (1)")
        outside.wait("select count(*) from captured", 1)
        outside.ask("stop replica")
        orders.ask("flush binary logs")
        orders.ask("insert into captured values (2)")
        wait_mirrored(region, orders)
        lose_primary_after(region, orders, "insert into captured values (3)", "alter table captured add n int")
        orders.ask("insert into captured values (4, 0)")
        fail_over(region, rds, orders)
        orders.ask("insert into captured values (5, 0)")
        outside.ask("start replica")
        outside.wait("select count(*) from captured", 5)
    assert not [event for event in rds.events(NAME)[earlier:] if "binary log of its own" in event]
    assert restore(rds, orders, "copy").one("select count(*) from captured") == 5
    rds.delete("copy")


@pytest.mark.usefixtures("read_by_users")
def test_a_position_that_the_standby_could_not_mirror_is_refused_and_not_misread(region, rds, orders):
    orders.ask("flush binary logs")
    wait_mirrored(region, orders)
    kept, _ = log_end(orders)
    lose_primary_after(region, orders, "flush binary logs", "create table unmirrored (id int)")
    rds.wait_event(NAME, "has a binary log of its own")
    with pytest.raises(pymysql.Error, match="Could not find target log"):
        orders.ask(f"show binlog events in '{kept}'")
    orders.ask("drop table unmirrored")


def test_a_standby_that_crashes_during_its_promotion_applies_what_it_has_acknowledged(region, orders):
    orders.ask("create table held (id int primary key)")
    primary, standby = faults.wait_in_sync(region, NAME, WITHIN_S)
    host, port = faults.member(region, NAME, "standby")["address"].rsplit(":", 1)
    with orders.connect(host=host, port=int(port)) as direct:
        until(lambda: direct.execute("lock tables held read") is not None, 30, "it has the table", quiet=orders.ERRORS)
        orders.ask("insert into held values (1)")
        faults.kill_zone(region, primary)
        faults.wait_primary(region, NAME, standby, WITHIN_S)
        faults.kill_engines(region, standby)
    orders.serves()
    region.zone("start", primary)
    assert orders.one("select count(*) from held") == 1
    faults.wait_in_sync(region, NAME, WITHIN_S)


def fill_a_log_in_parallel(database):
    """Leaves all workers of an applier at high offsets of an earlier file."""
    database.ask("create table padding (id int primary key, filler longtext)")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda n: database.ask(f"insert into padding values ({n}, repeat('x', 100000))"), range(32)))
    database.ask("flush binary logs")


def test_foreign_keys_cascade_alike_in_every_copy(region, rds, engine, orders):
    read = "select id from line order by id"
    faults.wait_in_sync(region, NAME, WITHIN_S)
    wait_restorable(rds, NAME)
    before = rds.events(NAME)
    fill_a_log_in_parallel(orders)
    orders.ask("create table basket (id int primary key, n int)")
    orders.ask("create table line (id int primary key, foreign key (id) references basket (id) on delete cascade)")
    orders.ask("insert into basket values (1, 0), (2, 0), (3, 0)")
    orders.ask("insert into line select id from basket")
    orders.ask("replace into basket values (1, 1)")
    orders.ask("delete basket, line from basket straight_join line on line.id = basket.id where basket.id = 2")
    assert orders.ask(read) == [(3,)]
    assert restore(rds, orders, "copy").ask(read) == [(3,)]
    rds.delete("copy")
    fail_over(region, rds, orders)
    assert orders.ask(read) == [(3,)]
    assert not [event for event in rds.events(NAME)[len(before) :] if "could not apply" in event]
    assert ("that a cascade has deleted" in region.log_tail(10_000)) == (engine == "mysql")
    orders.ask("drop table line, basket")


@mariadb_only
def test_users_are_told_of_statements_after_which_copies_differ(rds, orders):
    def told(part):
        return sum(part in event for event in rds.events(NAME))

    period = "a bigint unsigned as row start, z bigint unsigned as row end, period for system_time (a, z)"
    orders.ask("create procedure own() select 1")
    orders.ask(f"create table versioned (id int, {period}) with system versioning")
    rds.wait_event(NAME, "versioned by transaction ids")
    with pytest.raises(pymysql.IntegrityError):
        orders.ask("create or replace table versioned (id int primary key) select 1 id union all select 1")
    rds.wait_event(NAME, "CREATE OR REPLACE TABLE has failed")
    assert told("definer of a new routine") == 0
    orders.ask("drop table if exists versioned")
    orders.ask("create user reporter")
    orders.ask("create definer = reporter procedure report() select 1")
    rds.wait_event(NAME, "definer of a new routine")
    for dropped in ("procedure own", "procedure report", "user reporter"):
        orders.ask(f"drop {dropped}")


def test_a_replica_goes_on_after_its_relay_log_was_rotated(region, rds, orders):
    orders.ask("create table rotated (id int primary key)")
    replica = MysqlDatabase(region, rds.replica("rotated", NAME))
    for row in range(3):
        orders.ask(f"insert into rotated values ({row})")
        replica.wait("select count(*) from rotated", row + 1, within=10)
        replica.ask("flush local relay logs")
    rds.delete("rotated")


def test_memory_tables_keep_no_follower_or_restore_from_working(region, rds, orders):
    def rebuilds(name):
        return [event for event in rds.events(name) if "A copy is rebuilt" in event]

    # Other tests cause rebuilds too.
    faults.wait_in_sync(region, NAME, WITHIN_S)
    before = {name: rebuilds(name) for name in (NAME, "replica")}
    watch = FollowerWatch(region)
    watch.add(rds.describe(NAME))
    watch.skip_earlier()
    hit = "insert into online values (1, 1) on duplicate key update hits = hits + 1"
    orders.ask("create table online (id int primary key, hits int) engine = memory")
    orders.ask("create table durable (id int primary key)")
    orders.ask(hit)
    replica = MysqlDatabase(region, rds.replica("replica", NAME))
    watch.add(rds.describe("replica"))
    assert replica.one("select count(*) from online") == 0
    rds.wait_event(NAME, "has the engine MEMORY")
    # Each failover restarts a server, which then lacks the rows.
    for row in range(2):
        orders.ask(hit)
        orders.ask(hit)
        orders.ask(f"insert into durable values ({row})")
        replica.wait("select count(*) from durable", row + 1)
        fail_over(region, rds, orders)
    assert orders.one("select count(*) from online") == 0
    assert restore(rds, orders, "copy").one("select count(*) from durable") == 2
    faults.wait_in_sync(region, NAME, WITHIN_S)
    watch.check()
    assert {name: rebuilds(name) for name in before} == before
    orders.ask("drop table online")
    for name in ("replica", "copy"):
        rds.delete(name)


@mariadb_only
def test_values_that_each_server_would_draw_itself_are_the_same_in_every_copy(region, rds, orders):
    read = "select public_id from customer order by id"
    replica = MysqlDatabase(region, rds.replica("replica", NAME))
    wait_restorable(rds, NAME)
    orders.ask("create table customer (id int primary key) select seq as id from seq_1_to_3")
    orders.ask("alter table customer add column public_id uuid not null default uuid()")
    drawn = orders.ask(read)
    fail_over(region, rds, orders)
    assert orders.ask(read) == drawn
    assert restore(rds, orders, "copy").ask(read) == drawn
    until(lambda: replica.ask(read) == drawn, WITHIN_S, "the replica is equal", quiet=replica.ERRORS)
    rds.wait_event(NAME, "fills with its own values")
    for name in ("replica", "copy"):
        rds.delete(name)


def test_rows_that_get_a_counter_have_the_same_numbers_in_every_copy(region, rds, engine):
    read = "select page, id from visit order by page"
    database = MysqlDatabase(region, rds.create("counted", Engine=engine, MultiAZ=True))
    _, standby = faults.wait_in_sync(region, "counted", WITHIN_S)
    wait_restorable(rds, "counted")
    database.ask("create table visit (page int)")
    # The primary stores rows as they are inserted, and its copies as they are committed.
    with database.connect() as slow:
        slow.execute("begin")
        slow.execute("insert into visit values (1)")
        database.ask("insert into visit values (2)")
        slow.execute("commit")
    database.ask("alter table visit add id int auto_increment primary key")
    assert database.ask(read) == [(1, 1), (2, 2)]
    rds.wait_event("counted", "fills with its own values")
    assert restore(rds, database, "copy").ask(read) == [(1, 1), (2, 2)]
    rds.wait_available("counted")
    rds.api.reboot_db_instance(DBInstanceIdentifier="counted", ForceFailover=True)
    faults.wait_primary(region, "counted", standby, WITHIN_S)
    database.wait("select id from visit where page = 1", 1)
    for name in ("counted", "copy"):
        rds.delete(name)


@mariadb_only
def test_a_standby_that_stops_at_a_statement_has_a_new_snapshot_taken(region, rds, orders):
    faults.wait_in_sync(region, NAME, WITHIN_S)
    wait_restorable(rds, NAME)

    def snapshots():
        found = rds.api.describe_db_snapshots(DBInstanceIdentifier=NAME, SnapshotType="automated")["DBSnapshots"]
        return {one["DBSnapshotIdentifier"] for one in found if one["Status"] == "available"}

    before = snapshots()
    with orders.connect() as session:
        # The log lacks this setting, and InnoDB takes no row that is so wide.
        session.execute("set default_storage_engine = MyISAM")
        columns = ", ".join(f"c{number} int" for number in range(1_100))
        session.execute(f"create table wide ({columns})")
        session.execute("insert into wide (c0) values (7)")
    rds.wait_event(NAME, "The standby could not apply the log")
    until(lambda: snapshots() - before, WITHIN_S, "another snapshot is there")
    assert restore(rds, orders, "copy").one("select c0 from wide") == 7
    rds.delete("copy")
    fail_over(region, rds, orders)
    assert orders.one("select c0 from wide") == 7
    orders.ask("drop table wide")


@mariadb_only
def test_a_dump_of_all_databases_locks_nobody_out(region, rds, orders):
    with StockServer("mariadb") as old:
        old.ask("create user root@'127.0.0.1'")
        options, environment = login(old)
        command = [*program("mariadb", "mariadb-dump"), *options, "--all-databases", "--flush-privileges"]
        dump = subprocess.run(command, env=environment, capture_output=True, check=True).stdout
    options, environment = login(orders)
    subprocess.run([*program("mariadb", "mariadb"), *options], input=dump, env=environment, check=True)
    rds.wait_event(NAME, "have been restored")
    with pytest.raises(pymysql.OperationalError, match="denied"):
        orders.ask("select 1", user="root", password="")
    fail_over(region, rds, orders)
    orders.ask("call mysql.rds_show_configuration()")
    faults.wait_in_sync(region, NAME, WITHIN_S)


@pytest.mark.parametrize("locked", ["'rdsrepladmin'", "'rdsrepladmin', 'rdsadmin'"], ids=["followers", "both"])
def test_accounts_that_are_locked_just_before_a_failover_are_restored(region, rds, engine, orders, locked):
    def count(words):
        return sum(words in event for event in rds.events(NAME))

    faults.wait_in_sync(region, NAME, WITHIN_S)
    restored, undone = count("have been restored"), count("is undone")
    lock = {
        "mariadb": "global_priv set Priv = json_set(Priv, '$.account_locked', true)",
        "mysql": "user set account_locked = 'Y'",
    }
    with orders.connect() as session:
        session.execute(f"update mysql.{lock[engine]} where user in ({locked})")
        session.execute("flush privileges")
    fail_over(region, rds, orders)
    until(lambda: count("have been restored") > restored, WITHIN_S, "the accounts are restored")
    assert "ACCOUNT LOCK" not in orders.one("show create user rdsrepladmin")
    faults.wait_in_sync(region, NAME, WITHIN_S)
    assert count("is undone") == undone


def test_a_replaced_primary_follows_with_the_tables_that_it_had_open(region, rds, orders):
    def stops():
        return sum("could not apply" in event for event in rds.events(NAME))

    before = stops()
    orders.ask("create table counted (id int primary key, n int) engine = MyISAM checksum 1 delay_key_write 1")
    orders.ask("insert into counted values (1, 0), (2, 0)")
    # The index on disk then has as many entries as the table has rows, but the old ones.
    orders.ask("flush tables counted")
    orders.ask("update counted set id = id + 10")
    fail_over(region, rds, orders)
    _, standby = faults.wait_in_sync(region, NAME, WITHIN_S)
    orders.ask("create table recounted like counted")
    orders.ask("update counted set n = 7 where id = 12")
    fail_over(region, rds, orders)
    assert faults.zone_of(region, NAME, "primary") == standby
    assert orders.one("select n from counted where id = 12") == 7
    assert stops() == before
    orders.ask("drop table counted, recounted")


def test_a_policy_for_passwords_keeps_no_server_from_starting(region, rds, engine, orders):
    if engine == "mariadb":
        orders.ask("install soname 'simple_password_check'")
    else:
        orders.ask("install component 'file://component_validate_password'")
    rds.wait_available(NAME)
    rds.api.reboot_db_instance(DBInstanceIdentifier=NAME)
    rds.wait_available(NAME)
    with pytest.raises(pymysql.Error, match="1819"):
        orders.ask("create user weak identified by 'weak'")
    rds.modify(NAME, MultiAZ=False)
    rds.modify(NAME, MultiAZ=True)
    fail_over(region, rds, orders)


@mariadb_only
def test_a_planned_failover_waits_for_a_standby_that_is_far_behind(region, rds, engine):
    database = MysqlDatabase(region, rds.create("keyless", Engine=engine, MultiAZ=True))
    primary, _ = faults.wait_in_sync(region, "keyless")
    database.ask("create table visit (at int, page varchar(40))")
    database.ask("insert into visit select seq, md5(seq) from seq_1_to_200000")
    # The standby scans the table once for each row.
    database.ask("delete from visit where at > 180000")
    rds.wait_available("keyless")
    rds.api.reboot_db_instance(DBInstanceIdentifier="keyless", ForceFailover=True)
    rds.wait_event("keyless", "far behind")
    until(lambda: not faults.member(region, "keyless", "standby")["in_sync"], 20, "it is not shown as in sync")
    assert faults.zone_of(region, "keyless", "primary") == primary
    database.ask("insert into visit values (0, '')")
    rds.delete("keyless")
