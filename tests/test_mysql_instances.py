"""DB instances of the engines `mysql` and `mariadb`: what people do with them, and what their data outlives."""

import os
import subprocess

import pymysql
import pytest
from harness import faults, processes
from harness.aws import MASTER, PASSWORD, Rds, error_of
from harness.ledger import Ledger
from harness.mysql import MysqlDatabase, check_tables
from harness.poll import until

pytestmark = pytest.mark.rotates("details of instances, beyond the main path")

BOTH = {"blog": "mysql", "till": "mariadb"}

SCHEMA = """
create table posts (id int auto_increment primary key, title varchar(200) not null, words int default 0, fulltext (title));
create table counts (author varchar(40) primary key, posts int not null);
create trigger counted after insert on posts for each row
    insert into counts values (current_user(), 1) on duplicate key update posts = posts + 1;
create view titles as select title from posts order by title;
create function shout(word varchar(40)) returns varchar(41) return concat(upper(word), '!');
create procedure publish(in new_title varchar(200)) insert into posts (title) values (new_title);
create event tidy on schedule every 1 day do delete from posts where words < 0;
"""


@pytest.fixture(scope="module")
def made(region, rds):
    """One instance of each engine, which the tests of this file share."""
    for name, engine in BOTH.items():
        rds.ask_create(name, Engine=engine)
    return {name: MysqlDatabase(region, rds.wait_available(name)) for name in BOTH}


@pytest.fixture(params=BOTH)
def database(request, made):
    return made[request.param]


@pytest.fixture
def blog(made):
    return made["blog"]


def kill_servers(region, zone):
    """Ends every MariaDB of a zone as a crash does."""
    there = processes.of_folder(faults.node_folder(region, zone))
    servers = [pid for pid in there if processes.command(pid).split()[0].endswith("mariadbd")]
    assert servers
    for pid in servers:
        processes.kill(pid)


def program(name, database, *arguments, text=None):
    """Runs one of MariaDB's own clients against an instance."""
    environment = {**os.environ, "MYSQL_PWD": database.parameters["password"]}
    place = ["--host", database.host, "--port", str(database.port), "--user", MASTER]
    command = [name, *place, f"--ssl-ca={database.parameters['ssl_ca']}", *arguments]
    done = subprocess.run(command, check=False, input=text, env=environment, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_an_instance_is_described_as_it_was_asked_for(rds, made):
    found = {name: rds.describe(name) for name in BOTH}
    assert {name: described["Engine"] for name, described in found.items()} == BOTH
    assert found["blog"]["EngineVersion"].startswith("8.0.mariadb.10.")
    assert found["till"]["EngineVersion"].startswith("10.")
    groups = [found[name]["DBParameterGroups"][0]["DBParameterGroupName"] for name in BOTH]
    assert groups == ["default.mysql8.0", f"default.mariadb{'.'.join(found['till']['EngineVersion'].split('.')[:2])}"]
    assert [found[name]["Endpoint"]["Port"] for name in BOTH] == [3306, 3306], "each has an address of its own"


def test_a_version_that_files_name_is_told_as_it_was_asked(rds):
    asked = rds.ask_create("pinned", Engine="mysql", EngineVersion="8.0.35")
    assert asked["EngineVersion"] == "8.0.35"
    rds.api.delete_db_instance(DBInstanceIdentifier="pinned", SkipFinalSnapshot=True)
    code, _, _ = error_of(rds.ask_create, identifier="pinned-2", Engine="mysql", EngineVersion="5.7.44")
    assert code == "InvalidParameterCombination"


def test_a_schema_with_all_that_people_use_moves_from_one_engine_to_the_other(made):
    blog, till = made["blog"], made["till"]
    program("mariadb", blog, "shop", text=SCHEMA)
    blog.ask("call publish('Tea')")
    blog.ask("insert into posts (title, words) values ('Ünïcode ☕', 3)")
    assert blog.ask("select author, posts from counts") == [(f"{MASTER}@%", 2)]
    dumped = program("mariadb-dump", blog, "--single-transaction", "--routines", "--events", "shop")
    program("mariadb", till, "shop", text=dumped)
    for ask in ("select title from titles", "select posts from counts", "select shout('tea')"):
        assert blog.ask(ask) == till.ask(ask), ask
    till.ask("call publish('Coffee')")
    assert till.one("select posts from counts") == 3, "its trigger works there"
    check_tables(till)


def test_parameters_and_password_change_while_it_runs(rds, blog):
    family = {"DBParameterGroupFamily": "mysql8.0", "Description": "d"}
    rds.api.create_db_parameter_group(DBParameterGroupName="tuned", **family)
    wanted = {"max_connections": ("77", "immediate"), "innodb_buffer_pool_size": (str(384 << 20), "pending-reboot")}
    rds.api.modify_db_parameter_group(
        DBParameterGroupName="tuned",
        Parameters=[
            {"ParameterName": name, "ParameterValue": value, "ApplyMethod": method}
            for name, (value, method) in wanted.items()
        ],
    )
    rds.api.modify_db_instance(
        DBInstanceIdentifier="blog",
        DBParameterGroupName="tuned",
        MasterUserPassword="another-horse-9",
        ApplyImmediately=True,
    )
    allowed = lambda: blog.one("select @@max_connections", password="another-horse-9")
    until(lambda: allowed() == 77, 30, "both are in force", quiet=(pymysql.OperationalError,))
    with pytest.raises(pymysql.OperationalError):
        blog.ask("select 1")
    status = lambda: rds.describe("blog")["DBParameterGroups"][0]["ParameterApplyStatus"]
    until(lambda: status() == "pending-reboot", 30, "the other one waits")
    rds.wait_available("blog")
    rds.api.reboot_db_instance(DBInstanceIdentifier="blog")
    until(lambda: status() == "in-sync", 60, "it was restarted")
    rds.wait_available("blog")
    assert blog.one("select @@innodb_buffer_pool_size", password="another-horse-9") == 384 << 20
    rds.api.modify_db_instance(DBInstanceIdentifier="blog", MasterUserPassword=PASSWORD, ApplyImmediately=True)
    blog.wait("select 1", 1)
    rds.wait_available("blog")


@pytest.mark.parametrize("fault", [kill_servers, faults.kill_zone])
def test_what_was_acknowledged_is_there_after_a_fault(region, database, fault, whole):
    zone = faults.zone_of(region, database.identifier, "primary")
    with Ledger(database, writers=2) as ledger:
        fault(region, zone)
        if fault is faults.kill_zone:
            region.zone("start", zone)
        ledger.wait_for_more(20)
        ledger.check()
    check_tables(database)


def test_an_option_group_has_the_server_log_who_asks_what(rds, blog):
    group = {"OptionGroupName": "audited"}
    rds.api.create_option_group(EngineName="mysql", MajorEngineVersion="8.0", OptionGroupDescription="d", **group)
    events = {"Name": "SERVER_AUDIT_EVENTS", "Value": "CONNECT,QUERY"}
    option = {"OptionName": "MARIADB_AUDIT_PLUGIN", "OptionSettings": [events]}
    made = rds.api.modify_option_group(OptionsToInclude=[option], ApplyImmediately=True, **group)["OptionGroup"]
    assert made["Options"][0]["OptionSettings"][0]["Value"] == "CONNECT,QUERY"
    rds.api.modify_db_instance(DBInstanceIdentifier="blog", ApplyImmediately=True, **group)
    log = {"DBInstanceIdentifier": "blog", "LogFileName": "audit/server_audit.log"}

    def logged():
        blog.ask("select 'who asks this'")
        return "who asks this" in rds.api.download_db_log_file_portion(**log)["LogFileData"]

    absent = rds.api.exceptions.DBLogFileNotFoundFault
    until(logged, 30, "the question is in the log", quiet=(absent,))


def test_a_replica_follows_outlives_faults_and_is_promoted(region, rds, blog, whole):
    blog.ask("create table followed (n int primary key)")
    blog.ask("insert into followed values (1)")
    copy = MysqlDatabase(region, rds.replica("copy", "blog"))
    copy.wait("select count(*) from followed", 1)
    with pytest.raises(pymysql.Error):
        copy.ask("insert into followed values (9)")
    assert rds.describe("blog")["ReadReplicaDBInstanceIdentifiers"] == ["copy"]
    taken = rds.api.describe_db_snapshots()["DBSnapshots"]
    assert all(found["SnapshotType"] == "automated" for found in taken), "what it began with is nobody's"
    assert "copy" not in {found["DBInstanceIdentifier"] for found in taken}
    for number, name in enumerate(["copy", "blog"], start=2):
        kill_servers(region, faults.zone_of(region, name, "replica" if name == "copy" else "primary"))
        blog.wait("select 1", 1)
        blog.ask("insert into followed values (%s)", number)
        copy.wait("select count(*) from followed", number, within=60)
    rds.modify("copy", BackupRetentionPeriod=1)
    further = MysqlDatabase(region, rds.replica("copy-2", "copy"))
    further.wait("select count(*) from followed", 3)
    rds.api.promote_read_replica(DBInstanceIdentifier="copy")
    until(lambda: "ReadReplicaSourceDBInstanceIdentifier" not in rds.describe("copy"), 60, "it is on its own")
    rds.wait_available("copy")
    copy.ask("insert into followed values (10)")
    further.wait("select count(*) from followed", 4, within=60)
    assert blog.one("select count(*) from followed") == 3


def test_a_replica_whose_source_lost_its_log_is_copied_afresh(region, rds, blog, whole):
    """The log that it needs is gone when it comes back."""
    zone = faults.zone_of(region, "blog", "primary")
    other = next(row["zone"] for row in region.zones() if row["zone"] != zone)
    stale = MysqlDatabase(region, rds.replica("stale", "blog", AvailabilityZone=other))
    blog.ask("create table gone (id int primary key)")
    stale.wait("select count(*) from gone", 0)
    faults.kill_zone(region, other)
    blog.ask("insert into gone values (1)")
    blog.ask("flush binary logs")
    blog.ask("insert into gone values (2)")
    resource = rds.describe("blog")["DbiResourceId"]
    region.stop()
    (index,) = faults.node_folder(region, zone).rglob(f"{resource}/data/binlog.index")
    *old, last = index.read_text().splitlines()
    for log in old:
        (index.parent / log).unlink()
    index.write_text(f"{last}\n")
    region.start()
    stale.wait("select count(*) from gone", 2, within=90)
    rds.api.delete_db_instance(DBInstanceIdentifier="stale", SkipFinalSnapshot=True)


def test_a_server_is_reached_through_the_gateway(make_region):
    """The gateway must not wait for the client to speak first: that is the server's part."""
    region = make_region(direct_connections=False)
    region.start()
    far = MysqlDatabase(region, Rds(region).create("far", Engine="mysql"))
    assert far.one("select 1") == 1


def test_an_instance_stops_starts_and_goes(rds, made):
    till = made["till"]
    before = till.one("select count(*) from posts")
    rds.api.stop_db_instance(DBInstanceIdentifier="till")
    until(lambda: rds.describe("till")["DBInstanceStatus"] == "stopped", 60, "it stops")
    rds.api.start_db_instance(DBInstanceIdentifier="till")
    rds.wait_available("till")
    assert till.one("select count(*) from posts") == before
    rds.api.delete_db_instance(DBInstanceIdentifier="till", SkipFinalSnapshot=True)
    rds.wait_deleted("till")
