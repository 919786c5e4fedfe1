"""DB instances that run MySQL itself, which was added in a root: what people do with them that MariaDB does otherwise."""

import time

import pymysql
import pytest
from harness import faults, processes, roots
from harness.aws import MASTER, PASSWORD, error_of
from harness.ledger import Ledger
from harness.mysql import MysqlDatabase, check_tables
from harness.poll import Late, until

pytestmark = pytest.mark.rotates("adds engines to a region")

# Each line is something that MySQL 8 has, and MariaDB has not or has in other words.
SCHEMA = [
    """create table orders (id int auto_increment primary key, items json not null, total decimal(9, 2) as
    (items ->> '$.total') stored, note varchar(40) collate utf8mb4_0900_ai_ci, key prices ((total * 2)), key hidden (note) invisible)""",
    """insert into orders (items, note) values ('{"total": 7.5, "of": ["tea", "cake"]}', 'Été'), ('{"total": 2, "of": []}', 'x')""",
    "create role reader",
    "grant select on shop.* to reader",
    "create user report identified with caching_sha2_password by 'report-99' default role reader",
    "create definer = gone@localhost view totals as select sum(total) as of_all from orders",
    "alter definer = current_user view totals as select sum(total) as of_all from orders",
]


@pytest.fixture(scope="module")
def version(region, rds):
    return roots.add_mysql(region, rds)


@pytest.fixture(scope="module")
def store(region, rds, version):
    """An instance that the tests of this file share."""
    return MysqlDatabase(region, rds.create("store", Engine="mysql"))


@pytest.mark.always("README: MySQL itself")
def test_a_request_for_mysql_gets_it_where_a_host_has_it(rds, store, version):
    described = rds.describe("store")
    assert described["EngineVersion"] == version == store.one("select version()").split("-")[0]
    major = version.rsplit(".", 1)[0]
    assert described["DBParameterGroups"][0]["DBParameterGroupName"] == f"default.mysql{major}"
    assert rds.ask_create("older", Engine="mysql", EngineVersion="8.0.35")["EngineVersion"] == "8.0.35"
    rds.ask_delete("older")


def test_what_only_mysql_has_works(store):
    for statement in SCHEMA:
        store.ask(statement)
    of = "select jt.name from orders, json_table(items, '$.of[*]' columns (name varchar(9) path '$')) jt order by 1"
    assert store.ask(of) == [("cake",), ("tea",)]
    assert store.one("select id from orders where note = 'ETE'") == 1
    assert store.one("select of_all from totals", user="report", password="report-99") == 9.5
    for refused in ("shutdown", "set global read_only = 1", "alter user rdsadmin@localhost identified by 'x'"):
        with pytest.raises(pymysql.Error):
            store.ask(refused)


def test_parameters_and_password_change_while_it_runs(rds, store, version):
    family = {"DBParameterGroupFamily": f"mysql{version.rsplit('.', 1)[0]}", "Description": "d"}
    rds.api.create_db_parameter_group(DBParameterGroupName="tuned", **family)
    wanted = {"character_set_client": "utf8mb4", "max_connections": "77", "time_zone": "Asia/Seoul", "sync_binlog": "1"}
    changes = [
        {"ParameterName": name, "ParameterValue": value, "ApplyMethod": "immediate"} for name, value in wanted.items()
    ]
    rds.api.modify_db_parameter_group(DBParameterGroupName="tuned", Parameters=changes)
    new = {"DBParameterGroupName": "tuned", "MasterUserPassword": "another-horse-9"}
    rds.api.modify_db_instance(DBInstanceIdentifier="store", ApplyImmediately=True, **new)
    seen = lambda: store.ask("select @@max_connections, @@global.time_zone", password="another-horse-9")
    until(lambda: seen() == [(77, "Asia/Seoul")], 30, "all are in force", quiet=(pymysql.OperationalError,))
    rds.api.modify_db_instance(DBInstanceIdentifier="store", MasterUserPassword=PASSWORD, ApplyImmediately=True)
    store.wait("select 1", 1)
    rds.wait_settled("store")
    rds.api.reboot_db_instance(DBInstanceIdentifier="store")
    rds.wait_available("store")
    assert store.one("select @@global.time_zone") == "Asia/Seoul"


def test_what_was_acknowledged_is_there_after_a_crash(region, store):
    there = processes.of_folder(faults.node_folder(region, faults.zone_of(region, "store", "primary")))
    with Ledger(store, writers=2) as ledger:
        ledger.wait_for_more(20)
        for pid in [pid for pid in there if processes.command(pid).split()[0].endswith("mysqld")]:
            processes.kill(pid)
        ledger.wait_for_more(20)
        ledger.check()
    check_tables(store)


def test_a_replica_follows_and_is_promoted_and_a_snapshot_is_restored(region, rds, store):
    store.ask("create table followed (n int primary key)")
    copy = MysqlDatabase(region, rds.replica("copy", "store"))
    store.ask("insert into followed values (1)")
    copy.wait("select count(*) from followed", 1)
    with pytest.raises(pymysql.Error):
        copy.ask("insert into followed values (9)")
    rds.api.promote_read_replica(DBInstanceIdentifier="copy")
    until(lambda: "ReadReplicaSourceDBInstanceIdentifier" not in rds.describe("copy"), 60, "it is on its own")
    rds.wait_available("copy")
    copy.ask("insert into followed values (2)")
    rds.api.create_db_snapshot(DBInstanceIdentifier="copy", DBSnapshotIdentifier="kept")
    rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="kept", WaiterConfig={"Delay": 1})
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="back", DBSnapshotIdentifier="kept")
    back = MysqlDatabase(region, rds.wait_available("back"))
    assert back.ask("select n from followed") == [(1,), (2,)]
    assert back.one("select current_user()") == f"{MASTER}@%"


def test_names_of_tables_are_kept_in_lower_case_from_the_beginning(region, rds, store, version):
    group = {"DBParameterGroupName": "lower"}
    rds.api.create_db_parameter_group(
        DBParameterGroupFamily=f"mysql{version.rsplit('.', 1)[0]}", Description="d", **group
    )
    lower = {"ParameterName": "lower_case_table_names", "ParameterValue": "1", "ApplyMethod": "pending-reboot"}
    rds.api.modify_db_parameter_group(Parameters=[lower], **group)
    moved = MysqlDatabase(region, rds.create("moved", Engine="mysql", **group))
    moved.ask("create table Customers (id int primary key)")
    assert moved.one("select count(*) from CUSTOMERS") == 0
    assert moved.ask("show tables") == [("customers",)]


def test_a_token_lets_its_user_in(rds, store):
    rds.modify("store", EnableIAMDatabaseAuthentication=True)
    store.ask("create user jane identified with AWSAuthenticationPlugin as 'RDS'")
    store.ask("grant select on shop.* to jane")
    asked = {"DBHostname": store.host, "Port": store.port, "DBUsername": "jane"}
    token = rds.api.generate_db_auth_token(**asked)
    until(
        lambda: store.one("select current_user()", user="jane", password=token) == "jane@%",
        30,
        "the token is taken",
        quiet=store.ERRORS,
    )
    for password in (token[:-1] + ("0" if token[-1] != "0" else "1"), PASSWORD):
        with pytest.raises(store.ERRORS):
            store.ask("select 1", user="jane", password=password)


def is_late(source, replica):
    """Whether a table that the source gets is still missing at the replica after a second."""
    name = f"late_{time.monotonic_ns()}"
    source.ask(f"create table {name} (n int primary key)")
    there = f"select count(*) from information_schema.tables where table_name = '{name}'"
    try:
        until(lambda: replica.one(there) == 1, 2, "it came")
    except Late:
        return True
    return False


def test_users_configure_by_procedures_what_takes_an_administrator(region, rds, store):
    store.ask("call mysql.rds_set_configuration('binlog retention hours', 24)")
    store.wait("select @@global.binlog_expire_logs_seconds", 24 * 3600)
    assert ("binlog retention hours", 24) in [row[:2] for row in store.ask("call mysql.rds_show_configuration()")]
    # Most drivers of Python's begin a transaction by themselves.
    with store.connect() as connection:
        connection.execute("set autocommit = 0")
        connection.execute("call mysql.rds_set_configuration('binlog retention hours', 12)")
        connection.execute("call mysql.rds_rotate_slow_log()")
        assert connection.execute("select @@session.sql_log_bin") == ((1,),)
    store.wait("select @@global.binlog_expire_logs_seconds", 12 * 3600)
    for refused in ("'binlog retention hours', 169", "'no such thing', 1"):
        with pytest.raises(pymysql.Error):
            store.ask(f"call mysql.rds_set_configuration({refused})")
    late = MysqlDatabase(region, rds.replica("late", "store"))
    late.ask("call mysql.rds_set_configuration('target delay', 3600)")
    # A moment later the delay is in force.
    until(lambda: is_late(store, late), 30, "what is written now comes later")
    rds.api.promote_read_replica(DBInstanceIdentifier="late")
    until(lambda: "ReadReplicaSourceDBInstanceIdentifier" not in rds.describe("late"), 60, "it is on its own")
    rds.wait_available("late")
    written = store.one("select count(*) from information_schema.tables where table_name like 'late_%'")
    late.wait("select count(*) from information_schema.tables where table_name like 'late_%'", written)
