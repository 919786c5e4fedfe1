"""A day of ordinary work with a cluster of `aurora-mysql`, which MariaDB runs, and MySQL itself."""

import os
import subprocess

import pytest
from harness import faults, roots
from harness.aws import MASTER, PASSWORD
from harness.mysql import MysqlClusters, OwnMysqlClusters, check_tables
from harness.poll import until

NAME = "store"

SCHEMA = """
create table products (id int auto_increment primary key, name varchar(80) not null, about text, details json,
    stock int not null default 0, fulltext key words (name, about));
create table changes (product int not null, was int not null, became int not null, key (product));
delimiter //
create trigger noted after update on products for each row
begin
    if new.stock <> old.stock then
        insert into changes values (new.id, old.stock, new.stock);
    end if;
end//
create procedure sell(in what int, in how_many int)
begin
    declare there int;
    start transaction;
    select stock into there from products where id = what for update;
    if there < how_many then
        rollback;
        signal sqlstate '45000' set message_text = 'sold out';
    end if;
    update products set stock = stock - how_many where id = what;
    commit;
end//
delimiter ;
create view colours as select name, json_unquote(json_extract(details, '$.colour')) as colour from products;
create event tidy on schedule every 1 day do delete from changes where was < 0;
insert into products (name, about, details, stock) values
    ('Scarf', 'Soft wool from Ágnes ☕', '{"colour": "red", "sizes": [1, 2]}', 5),
    ('Hat', 'Felt, not wool', '{"colour": "blue"}', 2),
    ('Mug', 'Holds tea', '{"colour": "white"}', 9);
"""

QUESTIONS = [
    "select name from products where match (name, about) against ('wool' in boolean mode) order by name",
    "select name, colour from colours order by name",
    "select product, was, became from changes order by was",
    "select about, json_extract(details, '$.sizes[1]') from products where id = 1",
]

# What AWS's drivers ask, shortened.
MEMBERS = """select server_id, session_id = 'MASTER_SESSION_ID' from information_schema.replica_host_status
where time_to_sec(timediff(now(), last_update_timestamp)) <= 300"""

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.rotates("details of clusters, beyond the main path"),
    pytest.mark.takes_turns("clusters"),
]


def make_group(api, name, **values):
    group = {"DBClusterParameterGroupName": name}
    api.create_db_cluster_parameter_group(DBParameterGroupFamily="aurora-mysql8.0", Description="d", **group)
    set_parameters(api, name, **values)
    return group


def set_parameters(api, name, **values):
    changes = [
        {"ParameterName": key, "ParameterValue": value, "ApplyMethod": "pending-reboot"} for key, value in values.items()
    ]
    api.modify_db_cluster_parameter_group(DBClusterParameterGroupName=name, Parameters=changes)


@pytest.fixture(scope="module", params=[MysqlClusters, OwnMysqlClusters], ids=lambda kind: kind.NAME)
def clusters(make_region, request):
    region = make_region()
    region.start()
    # Of the two MariaDB alone has the first word, and it has been there for longer.
    of_both = "NO_AUTO_CREATE_USER,STRICT_TRANS_TABLES"
    group = make_group(MysqlClusters(region).api, "older", sql_mode=of_both)
    clusters = request.param(region)
    clusters.create(NAME, members=2, **group)
    yield clusters
    region.stop()


@pytest.fixture(scope="module")
def store(clusters):
    database = clusters.database(NAME)
    run_client(clusters, database, SCHEMA)
    database.ask("call sell(1, 2)")
    return database


def run_client(clusters, database, text=None, *dump):
    """Runs the client of the server's makers, or what makes dumps."""
    if clusters.NAME == "mariadb":
        command = ["mariadb-dump" if dump else "mariadb", "--ssl"]
    else:
        command = ["chroot", roots.made("sid"), "/usr/bin/mysqldump" if dump else "/usr/bin/mysql", "--ssl-mode=REQUIRED"]
        command += ["--set-gtid-purged=OFF"] if dump else ["--default-character-set=utf8mb4"]
    command += ["--host", database.host, "--port", str(database.port), "--user", MASTER, *dump, "shop"]
    environment = {**os.environ, "MYSQL_PWD": database.parameters["password"], "LC_ALL": "C.UTF-8"}
    done = subprocess.run(command, check=False, input=text, env=environment, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_a_reader_ends_a_report_whose_locks_on_rows_hold_it_up(clusters, store):
    store.ask("create table counted (n int primary key)")
    store.ask("insert into counted values (1)")
    reader = clusters.database(NAME, reader=True)
    reader.wait("select n from counted", 1)
    with reader.connect() as report:
        report.execute("begin")
        report.execute("create temporary table report as select * from counted")
        store.ask("update counted set n = 2")
        reader.wait("select n from counted", 2, 40)
    store.ask("drop table counted")


def test_a_reader_answers_as_the_writer_does(clusters, store):
    with pytest.raises(store.ERRORS, match="sold out"):
        store.ask("call sell(1, 100)")
    answers = [store.ask(question) for question in QUESTIONS]
    assert answers[0] == [("Hat",), ("Scarf",)]
    assert answers[1] == [("Hat", "blue"), ("Mug", "white"), ("Scarf", "red")]
    assert answers[2] == [(1, 5, 3)]
    reader = clusters.database(NAME, reader=True)
    until(
        lambda: [reader.ask(question) for question in QUESTIONS] == answers, 30, "the reader has it all", quiet=store.ERRORS
    )


@pytest.mark.parametrize("clusters", [MysqlClusters], indirect=True, ids=["mariadb"])
def test_a_reader_has_the_values_that_the_writer_drew_for_a_new_column(clusters, store):
    read, reader = "select id, public_id from customers order by id", clusters.database(NAME, reader=True)
    store.ask("create table customers (id int primary key) select seq as id from seq_1_to_3")
    reader.wait("select count(*) from customers", 3)
    store.ask("alter table customers add column public_id uuid not null default uuid()")
    drawn = store.ask(read)

    def has_them():
        with reader.connect() as session:
            return session.execute("select @@read_only") == ((1,),) and list(session.execute(read)) == drawn

    until(has_them, 60, "the reader is equal", quiet=store.ERRORS)
    store.ask("drop table customers")


def test_a_dump_is_restored_in_a_cluster_of_its_own(clusters, store):
    dumped = run_client(clusters, store, None, "--single-transaction", "--routines", "--events")
    # Names of tables are kept in lower case there, from its beginning.
    clusters.create("copy", **make_group(clusters.api, "lower", lower_case_table_names="1"))
    copy = clusters.database("copy")
    run_client(clusters, copy, dumped)
    for question in QUESTIONS:
        assert copy.ask(question) == store.ask(question), question
    copy.ask("call sell(1, 1)")
    assert copy.one("select count(*) from CHANGES") == 2, "the trigger works there"
    check_tables(copy)
    clusters.delete("copy")


def test_a_group_cannot_keep_the_cluster_from_starting(clusters, store):
    assert "STRICT_TRANS_TABLES" in store.one("select @@global.sql_mode")
    set_parameters(clusters.api, "older", lower_case_table_names="1")
    clusters.wait_running(NAME)
    clusters.api.reboot_db_instance(DBInstanceIdentifier=clusters.writer(NAME))
    clusters.wait_instance(clusters.writer(NAME))
    kept = "1" if clusters.NAME == "mariadb" else "0"
    store.wait("select cast(@@lower_case_table_names as char)", kept, within=60)


def test_users_configure_by_procedures_what_takes_an_administrator(store):
    store.ask("call mysql.rds_set_configuration('binlog retention hours', 24)")
    store.wait("select @@global.binlog_expire_logs_seconds", 24 * 3600)
    assert ("binlog retention hours", 24) in [row[:2] for row in store.ask("call mysql.rds_show_configuration()")]


def test_drivers_learn_who_writes_and_a_new_writer_has_everything(clusters, store):
    answers = [store.ask(question) for question in QUESTIONS]
    version = clusters.describe(NAME)["EngineVersion"]

    def roles():
        found = {}
        for member in (f"{NAME}-1", f"{NAME}-2"):
            own = clusters.of_instance(member)
            asked = own.ask("select @@aurora_server_id, cast(aurora_version() as char), @@innodb_read_only")
            found[member] = (dict(own.ask(MEMBERS)), *asked)
        return found

    def told(writer):
        members = {member: int(member == writer) for member in (f"{NAME}-1", f"{NAME}-2")}
        return {member: (members, (member, version, int(member != writer))) for member in members}

    clusters.wait_running(NAME)
    before = clusters.writer(NAME)
    (other,) = clusters.readers(NAME)
    until(lambda: roles() == told(before), 30, "all know who writes", quiet=store.ERRORS)
    faults.kill_engines(clusters.region, clusters.zone(before))
    clusters.wait_writer(NAME, other)
    assert [store.ask(question) for question in QUESTIONS] == answers
    until(lambda: roles() == told(other), 60, "all know the new writer", quiet=store.ERRORS)
    check_tables(store)


def test_a_cluster_stays_with_its_program_when_the_region_gets_a_mysql(make_region):
    region = make_region()
    region.start()
    clusters = MysqlClusters(region)
    clusters.create("older")
    older = clusters.database("older")
    older.ask("create table kept (n int primary key)")
    version = clusters.describe("older")["EngineVersion"]
    own = OwnMysqlClusters(region)

    def asked_for_none():
        """What a new cluster is that names no version: MySQL's once every zone has told that it has one."""
        named = {"DBClusterIdentifier": "newer", "MasterUsername": MASTER, "MasterUserPassword": PASSWORD}
        made = clusters.api.create_db_cluster(Engine="aurora-mysql", **named)["DBCluster"]["EngineVersion"]
        clusters.delete("newer")
        return made

    until(lambda: asked_for_none() == f"8.0.mysql_aurora.3.mysql.{own.version}", 60, "new ones are MySQL's")
    clusters.add("older", "older-2")
    clusters.wait_running("older")
    clusters.api.failover_db_cluster(DBClusterIdentifier="older", TargetDBInstanceIdentifier="older-2")
    clusters.wait_writer("older", "older-2")
    older.ask("insert into kept values (1)")
    assert "MariaDB" in older.one("select version()")
    assert clusters.describe("older")["EngineVersion"] == version
