"""The master user does with the extensions of `make up` what RDS's guide describes, on two versions of PostgreSQL."""

import os
import subprocess

import psycopg
import pytest

from harness import roots
from harness.aws import MASTER, PASSWORD, Rds
from harness.database import Database
from harness.poll import until

pytestmark = pytest.mark.rotates("adds engines to a region")

PARAMETERS = {
    "shared_preload_libraries": "pg_stat_statements,pgaudit,pg_cron",
    "cron.database_name": "shop",
    "pgaudit.role": "rds_pgaudit",
}
newest_only = pytest.mark.parametrize("engine", ["postgres-18"], indirect=True)


@pytest.fixture(scope="module", params=["postgres-18", "host"])
def engine(request):
    return request.param


@pytest.fixture(scope="module")
def database(make_region, engine):
    region = make_region()
    if engine != "host":
        region.run("engine", "add", "--no-trial", "--root", roots.made("extensions-18"))
    region.start()
    rds, group = Rds(region), {"DBParameterGroupName": "extended"}
    offered = rds.api.describe_db_engine_versions(Engine="postgres")["DBEngineVersions"]
    major = max(found["EngineVersion"].split(".")[0] for found in offered)
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=f"postgres{major}", Description="extensions")
    asked = [{"ParameterName": n, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for n, v in PARAMETERS.items()]
    rds.api.modify_db_parameter_group(**group, Parameters=asked)
    database = Database(region, rds.create("extended", EngineVersion=major, **group))
    database.ask(f"create role clerk login password '{PASSWORD}'")
    yield database
    region.stop()


def test_jobs_run_as_their_users_and_in_other_databases(database):
    database.ask("create extension pg_cron")
    database.ask("create table ticks (who name); grant insert on ticks to clerk; grant usage on schema cron to clerk")
    database.ask("select cron.schedule('tick', '* * * * *', 'insert into ticks select current_user')", user="clerk")
    own = database.one("select cron.schedule('tidy', '* * * * *', 'vacuum freeze')")
    database.ask("update cron.job set database = 'postgres' where jobid = %s", own)
    succeeded = "select string_agg(distinct database, ' ') from cron.job_run_details where status = 'succeeded'"
    database.wait(succeeded, "postgres", within=150)
    database.wait("select min(who::text) from ticks", "clerk")
    assert database.ask("delete from cron.job_run_details returning jobid")
    assert database.one("select cron.unschedule('tidy')")
    assert database.one("select cron.unschedule('tick')", user="clerk")


def test_partitions_are_made_and_retired(database):
    database.ask("create schema partman; create extension pg_partman with schema partman")
    database.ask("create table visits (at timestamp primary key) partition by range (at)")
    database.ask(
        """select partman.create_parent(p_parent_table => 'public.visits', p_control => 'at', p_type => %s,
           p_interval => '1 day', p_premake => 10)""",
        "native" if database.one("select extversion < '5' from pg_extension where extname = 'pg_partman'") else "range",
    )
    count = "select count(*) from partman.show_partitions('public.visits')"
    before = database.one(count)
    database.ask("update partman.part_config set infinite_time_partitions = true, retention = '2 days'")
    database.ask("call partman.run_maintenance_proc()")
    assert 10 < database.one(count) < before


def test_objects_and_users_are_audited(database):
    database.ask("create extension pgaudit; create role rds_pgaudit")
    database.ask("create table wages (n int); grant select on wages to rds_pgaudit")
    for whom in ("user clerk", "database shop", "user clerk in database shop"):
        database.ask(f"alter {whom} set pgaudit.log to 'none'; alter {whom} reset pgaudit.log")
    for name in ("log_catalog", "log_parameter", "log_relation", "log_rows", "log_statement", "log_statement_once"):
        database.ask(f"alter user clerk set pgaudit.{name} to on")
    database.ask("alter user clerk set pgaudit.log to 'read, function'")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        database.ask("set pgaudit.log to 'none'", user="clerk")
    database.ask("select * from wages")
    database.ask("select 'watched'", user="clerk")
    api, instance = Rds(database.region).api, {"DBInstanceIdentifier": database.identifier}

    def has_both():
        names = [file["LogFileName"] for file in api.describe_db_log_files(**instance)["DescribeDBLogFiles"]]
        text = "".join(api.download_db_log_file_portion(**instance, LogFileName=name)["LogFileData"] for name in names)
        return "READ,SELECT,TABLE,public.wages" in text and "select 'watched'" in text

    until(has_both, 20, "the log has both statements")


@pytest.mark.always("README: extensions", only="host")
def test_an_index_is_tried_without_building_it(database):
    database.ask("create extension hypopg; create table many as select generate_series(1, 10000) n; analyze many")
    with database.connect() as session:
        session.execute("select hypopg_create_index('create index on many (n)')")
        [(name,)] = session.execute("select index_name from hypopg_list_indexes")
        assert name in session.execute("explain select * from many where n = 7").fetchone()[0]


@pytest.mark.parametrize(
    ("extension", "query"),
    [
        ("amcheck", "select count(*) = 0 from verify_heapam('checked')"),
        ("pg_buffercache", "select count(*) > 0 from pg_buffercache"),
        ("pg_freespacemap", "select count(*) = 1 from pg_freespace('checked')"),
        ("pg_prewarm", "select pg_prewarm('checked') = 1"),
        ("pg_stat_statements", "select count(*) = 1 from pg_stat_statements_reset()"),
        ("pg_visibility", "select count(*) = 0 from pg_check_frozen('checked')"),
        ("pgrowlocks", "select count(*) = 0 from pgrowlocks('checked')"),
        ("pgstattuple", "select tuple_count = 1 from pgstattuple('checked')"),
    ],
    ids=lambda text: text.split()[0],
)
def test_tables_are_inspected(database, extension, query):
    database.ask(f"create table if not exists checked as select 1 n; create extension {extension}")
    assert database.one(query)


@newest_only
def test_vectors_are_indexed(database):
    database.ask("create extension vector; create table places (at vector(2))")
    database.ask("insert into places values ('[0,0]'), ('[5,5]'); create index on places using hnsw (at vector_l2_ops)")
    assert database.one("select at::text from places order by at <-> '[4,4]' limit 1") == "[5,5]"


@newest_only
def test_a_table_is_repacked(database):
    database.ask("create extension pg_repack; create table bloated (n int primary key)")
    database.ask("insert into bloated select generate_series(1, 20000); delete from bloated where n < 20000")
    root = roots.made("extensions-18")
    [loader] = root.glob("usr/lib/*-linux-gnu/ld-linux*.so.*")
    program = [loader, "--library-path", loader.parent, root / "usr/lib/postgresql/18/bin/pg_repack"]
    login = ["-h", database.host, "-p", str(database.port), "-U", MASTER]
    environment = os.environ | {"PGPASSWORD": PASSWORD}
    subprocess.run([*program, *login, "-k", "-t", "bloated", "shop"], env=environment, check=True, timeout=60)
    assert database.ask("select n, pg_relation_size('bloated') from bloated") == [(20_000, 8_192)]
