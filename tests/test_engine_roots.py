"""Engines that were added in roots: of other versions than the host's, run without Docker."""

import datetime
import os
import re
import shutil
from pathlib import Path

import pytest
from harness import faults, roots
from harness.aurora import Clusters
from harness.aws import MASTER, Rds
from harness.caches import Caches, connect, memcached, primary_of
from harness.database import Database
from harness.faults import wait_in_sync, wait_primary
from harness.ledger import Ledger
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import until
from harness.region import OUTSIDE_TMP

pytestmark = pytest.mark.rotates("adds engines to a region")

POSTGRES = "/usr/lib/postgresql/17/bin/postgres"


@pytest.fixture(scope="module")
def version():
    """PostgreSQL's in the root."""
    return re.search(r"\d+\.\d+", roots.version(POSTGRES)).group()


@pytest.fixture(scope="module")
def region(make_region):
    """Where users have their data: an added engine sees only those folders there that it is shown."""
    region = make_region(below=OUTSIDE_TMP)
    region.start()
    return region


def offered(rds, engine="postgres"):
    found = rds.api.describe_db_engine_versions(Engine=engine)["DBEngineVersions"]
    return [one["EngineVersion"] for one in found]


@pytest.fixture(scope="module")
def orders(region, rds, version):
    """A Multi-AZ instance whose engine was added while the region ran."""
    assert version not in offered(rds), "this host has the version itself: nothing is shown by these tests"
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    until(lambda: version in offered(rds), 20, "the running region offers the added version")
    # Each node notices for itself, and this needs two.
    few = rds.api.exceptions.InsufficientDBInstanceCapacityFault
    ask = lambda: rds.ask_create("orders", EngineVersion=version, MultiAZ=True)
    until(ask, 20, "two zones have the added version", quiet=(few,))
    return Database(region, rds.wait_available("orders"))


def test_an_instance_runs_the_version_that_was_added(region, rds, orders, version):
    assert rds.describe("orders")["EngineVersion"] == version
    assert orders.one("show server_version").split()[0] == version
    assert orders.one("select ssl from pg_stat_ssl where pid = pg_backend_pid()", sslmode="verify-full") is True
    # What an engine sees, nobody else does.
    assert str(roots.trixie()) not in Path("/proc/self/mountinfo").read_text()
    # The module that makes cancels wait is loaded there, too.
    assert "commit_guard" in orders.one("select setting from pg_settings where name = 'shared_preload_libraries'")


def test_time_zones_that_the_root_lacks_are_there(orders):
    """JDBC sends its machine's zone at each login."""
    assert not (roots.trixie() / "usr/share/zoneinfo/US").exists(), "the root has them: nothing is shown by this test"
    noon = "select '2026-07-01 12:00+00'::timestamptz::text"
    for zone, shown in {
        "US/Eastern": "08:00:00-04",
        "Asia/Calcutta": "17:30:00+05:30",
        "Europe/Kiev": "15:00:00+03",
        "America/Argentina/ComodRivadavia": "09:00:00-03",
        "Asia/Seoul": "21:00:00+09",
    }.items():
        assert orders.one(noon, options=f"-c timezone={zone}") == f"2026-07-01 {shown}"
    assert orders.one("select count(*) from pg_timezone_names where name in ('US/Pacific', 'Europe/Berlin')") == 2


def test_the_master_user_logs_in_at_once_after_it_has_granted_tokens(region, rds, orders, version):
    """From PostgreSQL 16 on, that makes it a member of `rds_iam` too."""
    tokens = Database(region, rds.create("tokens", EngineVersion=version, EnableIAMDatabaseAuthentication=True))
    tokens.ask("create role jane login")
    tokens.ask("grant rds_iam to jane")
    assert tokens.one("select pg_has_role('rds_iam', 'member')") is True
    tokens.ask(f"grant rds_iam to {MASTER}")
    token = rds.api.generate_db_auth_token(tokens.host, tokens.port, MASTER)
    until(lambda: tokens.one("select 1", password=token), 10, "its token is taken", quiet=tokens.ERRORS)
    with pytest.raises(tokens.ERRORS):
        tokens.one("select 1")
    rds.delete("tokens")


def test_its_standby_takes_over_when_the_zone_of_its_primary_dies(region, orders):
    primary, standby = wait_in_sync(region, "orders")
    with Ledger(orders) as ledger:
        ledger.wait_for_more(20)
        faults.kill_zone(region, primary)
        wait_primary(region, "orders", standby)
        ledger.wait_for_more(20)
        region.zone("start", primary)
        wait_in_sync(region, "orders")
        ledger.check()


@pytest.mark.parametrize(
    ("made_of", "program", "asked"),
    [(Clusters, POSTGRES, "show server_version"), (MysqlClusters, "/usr/sbin/mariadbd", "select version()")],
    ids=["postgresql", "mysql"],
)
def test_clusters_run_them_on_their_volumes(region, rds, orders, made_of, program, asked):
    """The mount below the engine's data is there in the root as well."""
    version = re.search(r"\d+(\.\d+)+", roots.version(program)).group()
    clusters = made_of(region)
    name = made_of.ENGINE.removeprefix("aurora-")
    engine_version = next(found for found in offered(rds, made_of.ENGINE) if found.endswith(version))
    clusters.create(name, members=2, EngineVersion=engine_version)
    database = clusters.database(name)
    assert database.one(asked).startswith(version)
    with Ledger(database) as ledger:
        first = clusters.writer(name)
        faults.kill_zone(region, clusters.zone(first))
        ledger.wait_for_more(20)
        assert clusters.writer(name) != first
        ledger.check()
    region.zone("start", clusters.zone(first))
    clusters.wait_running(name)
    clusters.delete(name)


def test_mariadb_of_another_series_has_a_standby_too(region, rds, orders):
    version = re.search(r"\d+\.\d+\.\d+", roots.version("/usr/sbin/mariadbd")).group()
    till = MysqlDatabase(region, rds.create("till", Engine="mariadb", EngineVersion=version, MultiAZ=True))
    assert till.one("select version()").startswith(version)
    primary, standby = wait_in_sync(region, "till")
    with Ledger(till) as ledger:
        faults.kill_zone(region, primary)
        wait_primary(region, "till", standby)
        ledger.wait_for_more(20)
        ledger.check()
    region.zone("start", primary)
    wait_in_sync(region, "till")


@pytest.mark.parametrize("made_of", [Database, MysqlDatabase], ids=["orders", "till"])
def test_what_they_hold_is_restored_with_its_log(region, rds, orders, request, made_of):
    """The tools that copy data and replay logs run in the root, too."""
    name = request.node.callspec.id
    database = made_of(region, rds.describe(name))
    rds.wait(name, lambda found: found.get("LatestRestorableTime"), "there is a base")
    database.ask("create table kept (n int primary key)")
    database.ask("insert into kept values (1)")
    written = datetime.datetime.now(datetime.timezone.utc)
    rds.wait(name, lambda found: found["LatestRestorableTime"] > written, "it is archived")
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceIdentifier=name, TargetDBInstanceIdentifier=f"{name}-again", UseLatestRestorableTime=True
    )
    again = made_of(region, rds.wait_available(f"{name}-again"))
    assert again.one("select n from kept") == 1


def test_a_replica_and_a_snapshot_are_copied_by_the_tools_of_the_root(region, rds, orders):
    """These copies grow in folders of their own, and connect with the certificates of their member."""
    assert not region.folder.resolve().is_relative_to("/tmp")
    orders.ask("create table copied as select 7 as n")
    Database(region, rds.replica("orders-replica", "orders")).wait("select n from copied", 7)
    rds.wait_available("orders")
    rds.api.create_db_snapshot(DBInstanceIdentifier="orders", DBSnapshotIdentifier="by-hand")
    waiter = rds.api.get_waiter("db_snapshot_available")
    waiter.wait(DBSnapshotIdentifier="by-hand", WaiterConfig={"Delay": 1, "MaxAttempts": 60})
    rds.delete("orders-replica")


@pytest.mark.parametrize("engine", ["redis", "valkey"])
def test_a_replication_group_runs_them(region, orders, engine):
    version = re.search(r"v=(\S+)", roots.version(f"/usr/bin/{engine}-server")).group(1)
    caches = Caches(region)
    caches.create_group(engine, Engine=engine, EngineVersion=version, replicas=1)
    client = connect(primary_of(caches.group(engine)))
    assert client.info("server")[f"{engine}_version"] == version
    assert client.set("here", "1") and client.get("here") == "1"
    assert client.wait(1, 5_000) == 1


def test_memcached_runs_them(region, orders):
    version = roots.version("/usr/bin/memcached").split()[1]
    found = Caches(region).create_memcached("sessions", nodes=1, EngineVersion=version)
    assert memcached(found["CacheNodes"][0]["Endpoint"]).version().decode() == version


@pytest.mark.skipif(os.geteuid() != 0, reason="only root runs programs as other accounts")
def test_an_ordinary_user_runs_them_too(make_region, version):
    """In a namespace of users, as only root may mount."""
    region = make_region(user="nobody", below=OUTSIDE_TMP)
    region.run("engine", "add", "--root", roots.trixie(), within=200)
    region.start()
    rds = Rds(region)
    plain = Database(region, rds.create("plain", EngineVersion=version))
    assert plain.one("show server_version").split()[0] == version
    assert plain.one("show timezone", options="-c timezone=US/Eastern") == "US/Eastern"
    rds.wait("plain", lambda found: found.get("LatestRestorableTime"), "there is a backup")
    region.stop()


def test_a_database_waits_for_a_version_that_is_gone(make_region, version):
    """It says what to add, and goes on once that is there, without a restart."""
    region = make_region()
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    region.start()
    rds = Rds(region)
    kept = Database(region, rds.create("kept", EngineVersion=version))
    kept.ask("create table noted (n int)")
    region.stop()
    refused = region.run("engine", "remove", f"postgres:{version}", check=False)
    assert refused.returncode != 0 and "start it, or remove the engine with --force" in refused.stderr
    region.run("engine", "remove", f"postgres:{version}", "--force")
    region.start()
    assert "quorate engine add postgres:17" in rds.wait_event("kept", "does not start")
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    kept.wait("select count(*) from noted", 0, within=60)


def test_data_moves_to_another_c_library_without_a_complaint(make_region, version):
    """As by a minor upgrade to an image of the next release of Debian."""
    region = make_region()
    root = region.folder / "root"
    roots.copy(roots.trixie(), root)
    region.run("engine", "add", "--no-trial", "--root", root)
    region.start()
    rds = Rds(region)
    moved = Database(region, rds.create("moved", EngineVersion=version, BackupRetentionPeriod=0))
    moved.ask("create collation own (locale = 'de_DE.UTF-8')")
    library = "select pg_database_collation_actual_version(oid) from pg_database where datname = 'shop'"
    before = moved.one(library)
    rds.api.stop_db_instance(DBInstanceIdentifier="moved")
    rds.wait("moved", lambda found: found["DBInstanceStatus"] == "stopped", "stopped")
    for name in ("ld-linux-*", "libc.so.6", "libm.so.6", "libresolv.so.2"):
        for file in roots.made("sid").glob(f"usr/lib/*-linux-gnu/{name}"):
            target = root / file.relative_to(roots.made("sid"))
            target.unlink()
            shutil.copy2(file, target)
    rds.api.start_db_instance(DBInstanceIdentifier="moved")
    rds.wait_available("moved")
    assert moved.one(library) != before, "both roots have the same C library: nothing is shown by this test"
    assert moved.one("select datcollversion from pg_database where datname = 'shop'") == moved.one(library)
    moved.ask("create database after")
    with moved.connect() as connection:
        warnings = []
        connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        connection.execute("""select 'a' < 'B' collate own, 'a' < 'B' collate "es_ES" """)
        assert warnings == []
    region.stop()
