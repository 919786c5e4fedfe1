"""Where Aurora differs from the stock engines, a cluster does too, or docs/reference/compatibility.md says why not."""

import os
import tomllib
from pathlib import Path

import psycopg
import pymysql
import pytest

from harness.aurora import Clusters
from harness.aws import MASTER
from harness.mysql import MysqlClusters, OwnMysqlClusters
from harness.poll import until

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse"),
    pytest.mark.rotates("details of clusters, beyond the main path"),
]

TESTS = Path(__file__).parent
ROWS = tomllib.loads((TESTS / "aurora_differences.toml").read_text())
PAGE = " ".join((TESTS.parent / "docs/reference/compatibility.md").read_text().split())


@pytest.fixture(scope="module")
def postgres(region):
    Clusters(region).create("postgres", members=2)
    return Clusters(region)


@pytest.fixture(scope="module")
def mariadb(region):
    clusters = MysqlClusters(region)
    offered = clusters.api.describe_db_engine_versions(Engine=clusters.ENGINE)["DBEngineVersions"]
    (version,) = [found["EngineVersion"] for found in offered if "mariadb" in found["EngineVersion"]]
    clusters.create("mariadb", members=2, EngineVersion=version)
    return clusters


@pytest.fixture(scope="module")
def mysql(region):
    clusters = OwnMysqlClusters(region)
    clusters.create("mysql", members=2, EngineVersion="8.0.mysql_aurora.3.08.0")
    for reader in (False, True):
        clusters.database("mysql", reader).wait("select sum(is_current) from information_schema.replica_host_status", 2)
    return clusters


def answer(database, question):
    try:
        rows = database.ask(question)
    except (psycopg.Error, pymysql.Error):
        return "refused"
    return str(rows[0][0]) if rows else "ok"


@pytest.mark.parametrize("name", ROWS)
def test_each_difference_is_mended_or_named(request, name):
    clusters, wrong = request.getfixturevalue(name), []
    for role, rows in ROWS[name].items():
        database = clusters.database(name, reader=role == "reader")
        for question, of_aurora, *named in rows:
            ours = answer(database, question)
            if (ours == of_aurora) == bool(named) or not all(words in PAGE for words in named):
                wrong.append((question, ours))
    assert not wrong, str(wrong)


def test_unlogged_tables_keep_their_rows_over_a_failover(postgres):
    database, (reader,) = postgres.database("postgres"), postgres.readers("postgres")
    database.ask("""create unlogged table a (n serial primary key); insert into a default values;
        create unlogged table b as select 1; select 1 into unlogged c; create table d as select 1;
        alter table d set unlogged; create unlogged sequence s; select nextval('s');
        do $$ begin create unlogged table e as select 1; end $$""")
    postgres.api.failover_db_cluster(DBClusterIdentifier="postgres")
    postgres.wait_writer("postgres", reader)
    assert database.ask("select *, nextval('s') > 1 from a, b, c, d, e") == [(1, 1, 1, 1, 1, True)]


def test_a_new_master_password_waits_for_no_window(postgres):
    postgres.wait("postgres", lambda found: found["Status"] == "available", "available")
    postgres.api.modify_db_cluster(DBClusterIdentifier="postgres", MasterUserPassword="another-456")
    postgres.wait("postgres", lambda found: found["Status"] == "available", "available")
    assert postgres.database("postgres").one("select current_user", password="another-456") == MASTER


@pytest.mark.parametrize("name", ["mariadb", "mysql"])
def test_a_reader_ends_only_the_session_that_blocks_a_migration(request, name):
    writer, reader = (request.getfixturevalue(name).database(name, reads) for reads in (False, True))
    for table in ("users", "orders"):
        writer.ask(f"create table {table} as select 1 n")
    reader.wait("select n from orders", 1)
    with reader.connect() as blocking, reader.connect() as innocent:
        for session, table in ((blocking, "users"), (innocent, "orders")):
            session.execute("begin")
            session.execute(f"select * from {table}")
        writer.ask("alter table users add email text")
        writer.ask("update orders set n = 2")
        until(lambda: reader.one("select n from orders") == 2, 20, "the reader is current")
        assert innocent.execute("select n from orders") == ((1,),)
        with pytest.raises(pymysql.OperationalError):
            blocking.execute("select 1")
