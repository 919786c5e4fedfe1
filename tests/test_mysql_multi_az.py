"""Multi-AZ instances of MySQL and MariaDB: what they do otherwise than PostgreSQL when one server takes another's place.

The tests of one engine share an instance. Each begins with a primary and a standby in sync and ends with the row ledger.
"""

import signal

import pymysql
import pytest
from harness import faults, processes, roots
from harness.aws import MASTER
from harness.faults import wait_in_sync, wait_primary, zone_of
from harness.ledger import Ledger
from harness.mysql import MysqlDatabase, check_tables
from harness.poll import until

pytestmark = [
    pytest.mark.rotates("plays further failovers"),
    pytest.mark.takes_turns("orders"),
]

NAME = "orders"


@pytest.fixture(scope="module", params=["mariadb", "mysql"])
def orders(request, region, rds):
    """A Multi-AZ instance that lives through every test of its engine."""
    if request.param == "mysql":
        roots.add_mysql(region, rds)
    yield MysqlDatabase(region, rds.create(NAME, Engine=request.param, MultiAZ=True))
    rds.delete(NAME)


@pytest.fixture
def ledger(region, orders, whole):
    """Writers on the instance, once it has a standby in sync."""
    wait_in_sync(region, NAME)
    with Ledger(orders) as ledger:
        yield ledger


def servers(region, zone):
    """Every process of a zone's MySQLs and MariaDBs."""
    there = processes.of_folder(faults.node_folder(region, zone))
    found = [pid for pid in there if processes.command(pid).split()[0].endswith(("mariadbd", "mysqld"))]
    assert found
    return found


def signal_servers(region, zone, number):
    for pid in servers(region, zone):
        processes.send(pid, number)


def fail_over(region, database, to):
    faults.kill_engines(region, zone_of(region, NAME, "primary"))
    wait_primary(region, NAME, to)
    until(lambda: database.one("select 1") == 1, 30, "it serves", quiet=database.ERRORS)


def test_a_paused_primary_acknowledges_nothing_after_it_resumes(region, orders, ledger):
    """The paused zone's server is asked directly, past the endpoint: it must not take a single write."""
    primary, standby = wait_in_sync(region, NAME)
    host, port = faults.member(region, NAME, "primary")["address"].rsplit(":", 1)
    direct = orders.connect(host=host, port=int(port))
    direct.execute("create table if not exists stale (id bigint)")
    region.zone("pause", primary)
    ledger.wait_for_more(30)
    wait_primary(region, NAME, standby)
    region.zone("resume", primary)
    with pytest.raises((pymysql.Error, OSError)):
        direct.execute("insert into stale values (1)")
    wait_in_sync(region, NAME)
    assert orders.one("select count(*) from stale") == 0
    ledger.check()


def test_what_a_dead_primary_alone_had_is_undone(region, orders, ledger):
    """The standby stands still, so neither row nor table get to it; then the primary dies. Nobody was told of either."""
    primary, standby = wait_in_sync(region, NAME)
    orders.ask("create table if not exists alone (id int primary key)")
    signal_servers(region, standby, signal.SIGSTOP)
    try:
        for statement in ("insert into alone values (1)", "create table never (id int)"):
            with pytest.raises((pymysql.Error, OSError)):
                orders.ask(statement, read_timeout=0.2)
        faults.kill_engines(region, primary)
    finally:
        signal_servers(region, standby, signal.SIGCONT)
    wait_primary(region, NAME, standby)
    assert wait_in_sync(region, NAME) == (standby, primary)
    has = orders.one("select count(*) from alone")
    fail_over(region, orders, primary)
    assert orders.one("select count(*) from alone") == has, "both have the same"
    ledger.check()
    check_tables(orders)


def test_a_standby_comes_back_though_somebody_dropped_the_heartbeats(region, orders, ledger):
    _, standby = wait_in_sync(region, NAME)
    orders.ask("drop table mysql.rds_heartbeat2")
    fail_over(region, orders, standby)
    wait_in_sync(region, NAME)
    ledger.check()


def test_events_run_on_whoever_leads(region, orders, ledger):
    """All but the one that was disabled; each still belongs to who made it."""
    _, standby = wait_in_sync(region, NAME)
    orders.ask("create table ticks (name varchar(20), at datetime(3) default now(3))")
    for name, state in ("runs", "enable"), ("rests", "disable"):
        orders.ask(
            f"create event {name} on schedule every 1 second {state} do insert into ticks (name) values ('{name}')"
        )
    orders.wait("select count(*) > 1 from ticks where name = 'runs'", 1)
    orders.wait("select count(*) from mysql.rds_disabled_events where name = 'rests'", 1)
    fail_over(region, orders, standby)
    orders.ask("delete from ticks")
    orders.wait("select count(*) > 1 from ticks where name = 'runs'", 1)
    assert orders.one("select count(*) from ticks where name = 'rests'") == 0
    assert orders.ask("select distinct definer from information_schema.events") == [(f"{MASTER}@%",)]
    orders.ask("drop event runs")
    ledger.check()


def test_a_read_replica_follows_whoever_leads(region, rds, orders, ledger):
    rds.api.create_db_instance_read_replica(DBInstanceIdentifier="reads", SourceDBInstanceIdentifier=NAME)
    replica = MysqlDatabase(region, rds.wait_available("reads"))
    _, standby = wait_in_sync(region, NAME)
    fail_over(region, orders, standby)
    orders.ask("create table after_it (id int primary key)")
    orders.ask("insert into after_it values (1)")
    until(lambda: replica.one("select count(*) from after_it") == 1, 60, "it follows", quiet=replica.ERRORS)
    ledger.check()
    rds.api.delete_db_instance(DBInstanceIdentifier="reads", SkipFinalSnapshot=True)


def test_an_instance_gets_and_gives_up_its_standby(region, rds, whole):
    single = MysqlDatabase(region, rds.create("single", Engine="mariadb"))
    single.ask("create table kept (id int primary key)")
    single.ask("insert into kept values (1)")
    rds.api.modify_db_instance(DBInstanceIdentifier="single", MultiAZ=True, ApplyImmediately=True)
    _, standby = wait_in_sync(region, "single")
    single.ask("insert into kept values (2)")
    faults.kill_engines(region, zone_of(region, "single", "primary"))
    wait_primary(region, "single", standby)
    until(lambda: single.ask("select id from kept") == [(1,), (2,)], 30, "it has both", quiet=single.ERRORS)
    wait_in_sync(region, "single")
    rds.api.modify_db_instance(DBInstanceIdentifier="single", MultiAZ=False, ApplyImmediately=True)
    until(lambda: len(region.members("single")) == 1, 30, "the standby is gone")
    single.ask("insert into kept values (3)")
    rds.api.delete_db_instance(DBInstanceIdentifier="single", SkipFinalSnapshot=True)


def test_another_class_comes_by_a_hand_over(whole, rds, orders):
    wait_in_sync(whole, NAME)
    standby, before = zone_of(whole, NAME, "standby"), orders.one("select @@innodb_buffer_pool_size")
    # Few writes: the hand-over waits until the standby has caught up.
    with Ledger(orders, writers=1, pause=0.05) as ledger:
        assert rds.modify(NAME, DBInstanceClass="db.t3.small")["AvailabilityZone"] == standby
        ledger.wait_for_more()
        ledger.check()
    assert orders.one("select @@innodb_buffer_pool_size") > before


def test_a_hand_over_goes_on_after_the_primarys_zone_was_lost(whole, rds, orders):
    (primary, _), before = wait_in_sync(whole, NAME), orders.one("select @@innodb_buffer_pool_size")
    with Ledger(orders, writers=1, pause=0.05) as ledger:
        rds.api.modify_db_instance(DBInstanceIdentifier=NAME, DBInstanceClass="db.t3.medium", ApplyImmediately=True)
        until(lambda: rds.describe(NAME)["DBInstanceStatus"] == "modifying", 30, "the change has begun")
        whole.zone("kill", primary)
        whole.zone("start", primary)
        rds.wait_available(NAME)
        ledger.wait_for_more()
        ledger.check()
    assert orders.one("select @@innodb_buffer_pool_size") > before


def test_a_reboot_does_not_wait_for_commits_that_nobody_can_answer(rds, ledger):
    rds.api.reboot_db_instance(DBInstanceIdentifier=NAME)
    rds.wait_available(NAME)
    ledger.wait_for_more()
    # A server that hangs is killed after 30 s.
    assert ledger.check().longest_silence_s < 29
