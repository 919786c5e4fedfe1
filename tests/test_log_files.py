"""Log files of DB instances through the API: found, tailed, paged through; after a failover, and while an instance is stopped."""

import os
import re
import time

import pytest
from botocore.exceptions import ClientError
from harness import faults
from harness.aurora import Clusters
from harness.aws import command_line, error_of
from harness.database import Database
from harness.faults import wait_in_sync, wait_primary
from harness.mysql import MysqlClusters, MysqlDatabase, OwnMysqlClusters
from harness.poll import until

pytestmark = pytest.mark.rotates("details of instances, beyond the main path")

SLOW = "slowquery/mysql-slowquery.log"
GENERAL = "general/mysql-general.log"
ERRORS = "error/mysql-error.log"
HOUR = re.compile(r"error/postgresql\.log\.\d{4}-\d\d-\d\d-\d\d")
MIB = 1 << 20
LOGGED = {"slow_query_log": "1", "long_query_time": "0.5", "general_log": "1", "log_output": "FILE"}


@pytest.fixture(scope="module")
def shop(region, rds):
    """A Multi-AZ instance of PostgreSQL."""
    return Database(region, rds.create("shop", MultiAZ=True))


@pytest.fixture(scope="module")
def logging(region, rds):
    """An instance of MySQL and one of MariaDB, whose parameter groups have them log."""
    for name, engine in {"blog": "mysql", "till": "mariadb"}.items():
        rds.ask_create(name, Engine=engine)
    made = {name: MysqlDatabase(region, rds.wait_available(name)) for name in ("blog", "till")}
    for name, database in made.items():
        make_group(rds, name, rds.describe(name)["Engine"])
        rds.modify(name, DBParameterGroupName=name)
        wait_logging(database)
    return made


def make_group(rds, name, engine):
    """A parameter group that has an engine log."""
    family = rds.api.describe_db_engine_versions(Engine=engine)["DBEngineVersions"][0]["DBParameterGroupFamily"]
    rds.api.create_db_parameter_group(DBParameterGroupName=name, DBParameterGroupFamily=family, Description="logs")
    asked = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "immediate"} for k, v in LOGGED.items()]
    rds.api.modify_db_parameter_group(DBParameterGroupName=name, Parameters=asked)


def wait_logging(database):
    variables = "select @@slow_query_log, @@general_log, @@long_query_time, @@log_output"
    until(lambda: database.ask(variables) == [(1, 1, 0.5, "FILE")], 30, f"{database.identifier} logs")


def files(rds, instance, **more):
    """Sizes by name."""
    answer = rds.api.describe_db_log_files(DBInstanceIdentifier=instance, **more)
    return {found["LogFileName"]: found["Size"] for found in answer["DescribeDBLogFiles"]}


def portion(rds, instance, name, **more):
    return rds.api.download_db_log_file_portion(DBInstanceIdentifier=instance, LogFileName=name, **more)


def whole(rds, instance, name, **more):
    """The text of a file, as programs page through it."""
    text, marker = [], "0"
    while True:
        answer = portion(rds, instance, name, Marker=marker, **more)
        text.append(answer["LogFileData"])
        marker = answer["Marker"]
        if not answer["AdditionalDataPending"]:
            return "".join(text)


def newest(rds, instance):
    """The file that PostgreSQL writes at the moment."""
    return max(files(rds, instance, FilenameContains="error/postgresql.log"))


def say(database, text):
    database.ask(f"do $$ begin raise log '{text}'; end $$")


def file_on_disk(region, instance, name):
    """The one file of this name that a node has of an instance."""
    resource = next(row for row in region.status()["resources"] if row["id"] == instance)
    (path,) = faults.node_folder(region, resource["zone"]).glob(f"members/*/log/{name}")
    return path


def test_the_command_line_lists_and_downloads_logs_of_postgresql(region, rds, shop):
    say(shop, "a line to be found")
    names = files(rds, "shop")
    assert names
    assert all(HOUR.fullmatch(name) for name in names)
    listed = command_line(region, "rds", "describe-db-log-files", "--db-instance-identifier", "shop", "--output", "text")
    assert newest(rds, "shop") in listed.stdout
    asked = ["--db-instance-identifier", "shop", "--log-file-name", newest(rds, "shop"), "--output", "text"]
    for more in ([], ["--starting-token", "0"]):
        told = command_line(region, "rds", "download-db-log-file-portion", *asked, *more)
        assert "a line to be found" in told.stdout, told.stderr
    node = f"{rds.describe('shop')['AvailabilityZone']}-1"
    told = [line for line in region.run("logs", "shop", "-n", 500).stdout.splitlines() if "a line to be found" in line]
    assert told[0].startswith(f"{node}  20")


def test_a_log_is_tailed_by_its_marker(rds, shop):
    name = newest(rds, "shop")
    marker = portion(rds, "shop", name, NumberOfLines=1)["Marker"]
    for number in range(3):
        say(shop, f"tailed {number}")
        answer = portion(rds, "shop", name, Marker=marker)
        told = [line for line in answer["LogFileData"].splitlines() if "LOG:  tailed" in line]
        assert len(told) == 1
        assert told[0].endswith(f"tailed {number}")
        assert not answer["AdditionalDataPending"]
        marker = answer["Marker"]


@pytest.mark.parametrize("name", ["blog", "till"])
def test_slow_queries_and_statements_are_logged(region, rds, logging, name):
    logging[name].ask("select 'quick one'")
    logging[name].ask("select 'slow one', sleep(0.6)")
    found = files(rds, name)
    assert {SLOW, GENERAL, ERRORS} <= set(found)
    slow, general = whole(rds, name, SLOW), whole(rds, name, GENERAL)
    assert "select 'slow one'" in slow
    assert "Query_time: 0.6" in slow
    assert "quick one" not in slow
    assert "select 'quick one'" in general
    assert "ready for connections" in whole(rds, name, ERRORS)
    assert "slow one" in region.run("logs", name, "-n", 500).stdout


def test_logs_have_no_password_of_the_servers_own_accounts(rds, logging):
    """Neither a start nor a new master password leaves one, or its hash."""
    rds.api.reboot_db_instance(DBInstanceIdentifier="till")
    rds.wait_event("till", "DB instance restarted")
    rds.wait_available("till")
    rds.modify("till", MasterUserPassword="another-horse-9")
    database = MysqlDatabase(rds.region, rds.describe("till"), password="another-horse-9")
    until(lambda: database.ask("select 1") == [(1,)], 30, "the new password counts", quiet=database.ERRORS)
    for log in (GENERAL, SLOW, ERRORS):
        text = whole(rds, "till", log)
        assert "another-horse-9" not in text
        assert "IDENTIFIED" not in text.upper()
        assert "SET PASSWORD" not in text.upper()


def test_a_large_log_is_paged_through_and_nothing_is_missing(region, rds, logging):
    with logging["blog"].connect() as connection:
        for number in range(40):
            connection.execute(f"select length('{number:06} {'é' * 50_000}')")
    on_disk = file_on_disk(region, "blog", "general.log").read_text()
    assert len(on_disk.encode()) > 3 * MIB
    assert whole(rds, "blog", GENERAL).startswith(on_disk)
    assert whole(rds, "blog", GENERAL, NumberOfLines=15).startswith(on_disk)
    asked = ["--db-instance-identifier", "blog", "--log-file-name", GENERAL, "--output", "text"]
    told = command_line(region, "rds", "download-db-log-file-portion", *asked, "--starting-token", "0").stdout
    # The command line ends each page with a line's end of its own.
    assert [line for line in told.splitlines() if line] [: len(on_disk.splitlines())] == on_disk.splitlines()
    latest = portion(rds, "blog", GENERAL)
    assert len(latest["LogFileData"].encode()) <= MIB
    assert f"{39:06} é" in latest["LogFileData"]


def test_a_log_that_grows_for_long_loses_its_beginning(region, rds, logging):
    path = file_on_disk(region, "blog", "general.log")
    first = whole(rds, "blog", GENERAL, NumberOfLines=1000)[:200]
    with logging["blog"].connect() as connection:
        for _ in range(18):
            connection.execute(f"select length('{'x' * (8 * MIB)}')")
        connection.execute("select 'the latest'")
    until(lambda: path.stat().st_blocks * 512 < 100 * MIB, 30, "the log is cut")
    size = files(rds, "blog")[GENERAL]
    assert 50 * MIB < size < 100 * MIB
    answer = portion(rds, "blog", GENERAL, Marker="0", NumberOfLines=1)
    assert answer["LogFileData"][:200] != first
    assert "the latest" in portion(rds, "blog", GENERAL, NumberOfLines=5)["LogFileData"]


def test_a_stopped_instance_has_its_logs(rds, logging):
    rds.api.stop_db_instance(DBInstanceIdentifier="till")
    rds.wait("till", lambda found: found["DBInstanceStatus"] == "stopped", "stopped")
    assert {SLOW, GENERAL, ERRORS} <= set(files(rds, "till"))
    assert "Shutdown complete" in portion(rds, "till", ERRORS, NumberOfLines=5)["LogFileData"]


def test_what_is_not_there_is_refused(rds, logging):
    asked = {"DBInstanceIdentifier": "blog", "LogFileName": "slowquery/../../my.cnf"}
    code, status, message = error_of(rds.api.download_db_log_file_portion, **asked)
    assert (code, status) == ("DBLogFileNotFoundFault", 404)
    assert "slowquery/../../my.cnf" in message
    assert error_of(rds.api.describe_db_log_files, DBInstanceIdentifier="nobody")[0] == "DBInstanceNotFound"
    later = int(time.time() * 1000) + 3_600_000
    assert files(rds, "blog", FileLastWritten=later) == {}
    assert set(files(rds, "blog", FilenameContains="slowquery")) == {SLOW}


def test_after_a_failover_the_new_primarys_log_is_read(region, rds, shop):
    primary, standby = wait_in_sync(region, "shop")
    marker = portion(rds, "shop", newest(rds, "shop"))["Marker"]
    faults.kill_zone(region, primary)
    wait_primary(region, "shop", standby)
    until(lambda: shop.one("select 1") == 1, 30, "the new primary answers", quiet=shop.ERRORS)
    say(shop, "said by the new primary")
    answer = portion(rds, "shop", newest(rds, "shop"), Marker=marker)
    assert "said by the new primary" in answer["LogFileData"]
    assert "selected new timeline ID" in answer["LogFileData"], "a marker of the old primary's log hides nothing"
    region.zone("start", primary)
    wait_in_sync(region, "shop")


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse")
def test_members_of_clusters_have_logs(region, rds):
    clusters = Clusters(region)
    clusters.create("shelf")
    say(clusters.database("shelf"), "said by a writer")
    assert "said by a writer" in portion(rds, "shelf-1", newest(rds, "shelf-1"))["LogFileData"]
    clusters.delete("shelf")


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse")
@pytest.mark.parametrize("kind", [MysqlClusters, OwnMysqlClusters], ids=lambda kind: kind.NAME)
def test_a_reader_logs_its_own_clients_and_no_password_that_it_replicates(region, rds, kind):
    clusters, rack = kind(region), kind.NAME
    clusters.create(rack, members=2)
    make_group(rds, rack, clusters.ENGINE)
    for member in (f"{rack}-1", f"{rack}-2"):
        rds.api.modify_db_instance(DBInstanceIdentifier=member, DBParameterGroupName=rack, ApplyImmediately=True)
        wait_logging(clusters.of_instance(member))
    (reader,) = clusters.readers(rack)
    clusters.database(rack).ask("create user eve identified by 'a-secret-of-eves'")
    eve = {"user": "eve", "password": "a-secret-of-eves", "database": None}
    read = clusters.of_instance(reader)
    until(lambda: read.ask("select 'asked by eve'", **eve), 30, "the reader knows eve", quiet=read.ERRORS)
    text = whole(rds, reader, GENERAL)
    assert "asked by eve" in text
    assert "a-secret-of-eves" not in text
    assert "ready for connections" in whole(rds, reader, ERRORS)
    clusters.delete(rack)


def test_a_node_that_is_gone_is_told_as_an_outage(region, rds, logging):
    """SDKs try this error again."""
    zone = rds.describe("blog")["AvailabilityZone"]
    faults.kill_zone(region, zone)
    code, status, message = error_of(rds.api.describe_db_log_files, DBInstanceIdentifier="blog")
    assert (code, status) == ("ServiceUnavailable", 503)
    assert f"{zone}-1" in message
    region.zone("start", zone)
    until(lambda: GENERAL in files(rds, "blog"), 30, "the logs are there again", quiet=(ClientError,))
