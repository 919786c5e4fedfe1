"""Moving in: an instance follows a MySQL or MariaDB that runs outside, from a dump on, and then takes over."""

import re
import subprocess

import pymysql
import pytest
from harness import faults, ports, roots
from harness.aws import PASSWORD
from harness.ledger import Ledger
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import Late, holds, until
from harness.stock import USER, StockServer, login, program

pytestmark = [
    pytest.mark.rotates("details of instances, beyond the main path"),
    pytest.mark.takes_turns("source"),
]

BEFORE = [
    """create table orders (id int auto_increment primary key, note varchar(200), total decimal(20, 4), picture longblob,
    items json, placed datetime(6) default now(6))""",
    "create table audit (of_order int primary key, foreign key (of_order) references orders (id) on delete cascade)",
    "create trigger noted after insert on orders for each row insert into audit values (new.id)",
    "insert into orders (note) values ('before the dump')",
]
# MariaDB logs most of these as statements, and MySQL as rows.
AFTER = [
    "set time_zone = '+09:00', @who = '김밥 🍙', @sum = -1234567890123.45, @part = 0.1e0, @count = -3, @none = null",
    """insert into orders (note, total, items) values (@who, @sum, '{"of": ["tea"]}'), (@none, @part * @count, null)""",
    "insert into orders (note) values (concat(last_insert_id(), ' it''s \\\\ ;'))",
    "insert into orders (note, picture) values (uuid(), repeat(x'00ff', 900000))",
    "begin",
    "update orders set total = 1 where id = 1",
    "savepoint half",
    "delete from orders",
    "rollback to half",
    "commit",
    "flush binary logs",
    "alter table orders add column `größe` int default 7",
    "create table many as select id, uuid() as word from orders",
    *["insert into many select id, uuid() from many"] * 12,
    "delete from orders where id = 2",
    "create database other",
    "create user report identified by 'report-99'",
    "grant select on shop.* to report",
    "create procedure twice() begin insert into orders (note) values ('a'); insert into orders (note) values ('b'); end",
    "call twice()",
]


@pytest.fixture(scope="module", params=["mariadb", "mysql"])
def source(request, make_region):
    gtids = ["--gtid-mode=ON", "--enforce-gtid-consistency"] if request.param == "mysql" else []
    with StockServer(request.param, *gtids) as server:
        yield server


@pytest.fixture(scope="module")
def instance(region, rds, source):
    if source.engine == "mysql":
        roots.add_mysql(region, rds)
    yield MysqlDatabase(region, rds.create(source.engine, Engine=source.engine, MultiAZ=True))
    rds.ask_delete(source.engine)


@pytest.fixture
def target(instance):
    call(instance, "reset_external_source")
    return instance


def call(database, procedure, *values):
    rows = database.ask(f"call mysql.rds_{procedure}({', '.join(['%s'] * len(values))})", *values)
    return rows[0][0] if rows else None


def account(source):
    return source.host, source.port, USER, PASSWORD


def follow(target, source, place=None):
    call(target, "set_external_source", *account(source), *(place or source.log_end()), source.engine == "mysql")
    return call(target, "start_replication")


def status(database):
    """In MySQL's words."""
    with pymysql.connect(**database.parameters) as connection, connection.cursor(pymysql.cursors.DictCursor) as cursor:
        cursor.execute("call mysql.rds_replica_status")
        row = cursor.fetchone() or {}
    return {name.replace("Master", "Source").replace("Slave", "Replica"): value for name, value in row.items()}


def wait_status(database, **wanted):
    def seen():
        found = status(database)
        if wanted.items() <= found.items():
            return found
        assert found["Replica_SQL_Running"] == "Yes", found["Last_Error"]
        raise Late(found)

    return until(seen, 60, f"the status has {wanted}", quiet=(pymysql.OperationalError, Late))


def catch_up(target, source):
    file, position = source.log_end()
    wait_status(target, Relay_Source_Log_File=file, Exec_Source_Log_Pos=position, Seconds_Behind_Source=0)


def load_dump(source, target):
    """Returns the place in the source's log that the dump names."""
    noted = ["--source-data=2", "--set-gtid-purged=OFF"] if source.engine == "mysql" else ["--master-data=2"]
    options, env = login(source)
    command = [*program(source.engine, "mysqldump"), *options, "--single-transaction", *noted, "shop"]
    dump = subprocess.run(command, env=env, stdout=subprocess.PIPE, check=True).stdout
    options, env = login(target)
    subprocess.run([*program(source.engine, "mysql"), *options, "shop"], env=env, input=dump, check=True)
    file, position = re.search(rb"LOG_FILE='(.+)', \w+_LOG_POS=(\d+)", dump).groups()
    return file.decode(), int(position)


def test_a_database_moves_in_while_it_is_written(source, target):
    for statement in BEFORE:
        source.ask(statement)
    # The trigger's definer.
    target.ask(f"create user {USER} identified by %s", PASSWORD)
    target.ask(f"grant select, insert, trigger on shop.* to {USER}")
    place = load_dump(source, target)
    with source.connect() as session:
        for statement in AFTER:
            session.execute(statement)
        if source.engine == "mysql":
            session.execute("set binlog_transaction_compression = ON")
        session.execute("update orders set total = 2 where id = 1")
    assert "is running" in follow(target, source, place)
    catch_up(target, source)
    for rows in ("orders order by id", "audit order by 1", "many order by word"):
        assert target.ask(f"select * from {rows}") == source.ask(f"select * from {rows}")
    assert target.one("select count(*) from audit", user="report", password="report-99") == 6
    call(target, "stop_replication")
    source.ask("insert into orders (note) values ('too late')")
    target.ask("insert into orders (note) values ('moved')")
    holds(lambda: not target.ask("select 1 from orders where note = 'too late'"), 1, "nothing more comes")
    call(target, "reset_external_master")
    assert not status(target)


@pytest.mark.parametrize("by", ["position", "gtid"])
def test_each_transaction_arrives_once_over_a_failover_and_a_crash_of_the_source(whole, source, target, by):
    faults.wait_in_sync(whole, source.engine)
    source.ask(f"create table before_{by} (n int)")
    if by == "position":
        call(target, "set_external_master", *account(source), *source.log_end(), 0)
    elif source.engine == "mariadb":
        call(target, "set_external_master_gtid", *account(source), source.one("select @@gtid_binlog_pos"), 0)
    else:
        server, numbers = source.one("select @@gtid_executed").split(":")
        call(target, "set_external_source_gtid_purged", server, 1, numbers.split("-")[-1])
        call(target, "set_external_source_with_auto_position", *account(source), 1, 0)
    assert "is running" in call(target, "start_replication")
    # One session applies all of it: on a busy machine faster writers leave it minutes behind.
    with Ledger(source, writers=2, table=f"by_{by}", pause=0.1) as ledger:
        target.wait(f"select count(*) > 20 from by_{by}", 1)
        faults.kill_zone(whole, faults.zone_of(whole, source.engine, "primary"))
        ledger.wait_for_more(20)
        target.wait(f"select count(*) > {ledger.acknowledged()} from by_{by}", 1, within=60)
        source.kill()
        source.start()
        ledger.wait_for_more(20)
        ledger.check()
    source.ask(f"create table after_{by} (n int)")
    catch_up(target, source)
    ledger.compare(target).assert_clean()
    assert not target.ask(f"show tables like 'before_{by}'")


def test_a_conflict_stops_replication_until_it_is_skipped(source, target):
    follow(target, source)
    source.ask("create table met (n int primary key)")
    catch_up(target, source)
    target.ask("insert into met values (2)")
    source.ask("insert into met values (1), (2)")
    source.ask("insert into met values (3)")
    assert "Duplicate" in wait_status(target, Replica_SQL_Running="No", Last_Errno=1062)["Last_Error"]
    call(target, "skip_repl_error")
    catch_up(target, source)
    assert target.ask("select n from met order by n") == [(2,), (3,)]


def test_an_interrupted_change_of_a_table_is_not_repeated_unasked(source, target):
    follow(target, source)
    source.ask("create table changed (n int)")
    catch_up(target, source)
    with target.connect() as holder:
        holder.execute("lock tables changed read")
        source.ask("alter table changed add key (n)")
        waiting = "select id from information_schema.processlist where info like 'alter table changed%'"
        call(target, "kill", until(lambda: target.ask(waiting), 30, "the statement waits")[0][0])
        assert "alter table changed" in wait_status(target, Replica_SQL_Running="No")["Last_Error"]
    call(target, "start_replication")
    catch_up(target, source)
    assert len(target.ask("show keys from changed")) == 1


def test_a_restored_instance_has_what_had_arrived_and_follows_when_it_is_asked(region, rds, source, target):
    follow(target, source)
    source.ask("create table kept (n int)")
    source.ask("insert into kept values (1)")
    catch_up(target, source)
    now = target.one("select unix_timestamp()")
    rds.wait(source.engine, lambda found: found["LatestRestorableTime"].timestamp() > now + 1, "all is archived")
    name = f"{source.engine}-restored"
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceIdentifier=source.engine, TargetDBInstanceIdentifier=name, UseLatestRestorableTime=True
    )
    restored = MysqlDatabase(region, rds.wait_available(name))
    source.ask("delete from kept")
    assert "is a copy" in wait_status(restored, Replica_SQL_Running="No")["Last_Error"]
    assert restored.one("select n from kept") == 1
    call(restored, "start_replication")
    restored.wait("select count(*) from kept", 0)
    rds.ask_delete(name)


def test_a_delay_holds_transactions_back(source, target):
    call(target, "set_external_source_with_delay", *account(source), *source.log_end(), 0, 3600)
    call(target, "start_replication")
    source.ask("create table later (n int)")
    until(lambda: (status(target)["Seconds_Behind_Source"] or 0) > 1, 30, "it falls behind")
    assert not target.ask("show tables like 'later'")


def test_mistakes_are_told(source, target):
    host, port, user, password = account(source)
    file, position = source.log_end()
    for told, *asked in [
        ("no external source", "start_replication"),
        ("its port", "set_external_source", host, 0, user, password, file, position, 0),
        ("position of 4", "set_external_source", host, port, user, password, None, position, 0),
    ]:
        with pytest.raises(pymysql.Error, match=told):
            call(target, *asked)
    for told, *values in [
        ("Could not find first log", port, user, password, "binlog.999999"),
        ("does not answer", ports.free_port(), user, password, file),
        ("Access denied", port, user, "it's \\ wrong", file),
    ]:
        call(target, "stop_replication")
        call(target, "set_external_source", host, *values, position, 0)
        assert told in call(target, "start_replication")
    with pytest.raises(pymysql.Error, match="rds_stop_replication first"):
        follow(target, source)


def test_a_cluster_follows_too(make_region):
    region = make_region()
    region.start()
    clusters = MysqlClusters(region)
    clusters.create("moved")
    cluster = clusters.database("moved")
    with StockServer("mariadb") as source:
        follow(cluster, source)
        source.ask("create table came as select 7 as n")
        cluster.wait("select max(n) from came", 7)
