"""Aurora: upgrades of a cluster to another major version, in its volume."""

import datetime
import os
import re

import pytest
from harness import faults, roots
from harness.aurora import Clusters
from harness.aws import error_of
from harness.ledger import Ledger
from harness.mysql import MysqlClusters, check_tables
from harness.upgrades import failing_after_the_check
from harness.poll import until
from harness.region import OUTSIDE_TMP

POSTGRES = "/usr/lib/postgresql/17/bin/postgres"
UPGRADED_S = 150

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.rotates("upgrades running engines"),
]


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(below=OUTSIDE_TMP, aurora_backup_every_ms=1000)
    region.start()
    return region


@pytest.fixture(scope="module")
def clusters(region):
    return Clusters(region)


@pytest.fixture(scope="module")
def later(region, clusters):
    """The version that is added in a root, beside the host's own."""
    version = re.search(r"\d+\.\d+", roots.version(POSTGRES)).group()
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    ask = {"Engine": "aurora-postgresql", "EngineVersion": "15"}

    def is_target():
        (earlier,) = clusters.api.describe_db_engine_versions(**ask)["DBEngineVersions"]
        return version in [target["EngineVersion"] for target in earlier["ValidUpgradeTarget"]]

    until(is_target, 20, "the added version is a target of upgrades")
    return version


def upgrade(clusters, name, version, **more):
    return clusters.api.modify_db_cluster(
        DBClusterIdentifier=name,
        EngineVersion=version,
        AllowMajorVersionUpgrade=True,
        ApplyImmediately=True,
        **more,
    )


def wait_version(clusters, name, version):
    clusters.wait(name, lambda found: found["EngineVersion"] == version, f"it has {version}", UPGRADED_S)
    return clusters.wait(name, lambda found: found["Status"] == "available", "available", UPGRADED_S)


def wait_event(clusters, name, part):
    found = lambda: next((told for told in clusters.events(name) if part in told), None)
    return until(found, UPGRADED_S, f"{name} tells of {part!r}")


def test_a_cluster_gets_another_major_version_with_all_that_it_has(clusters, later):
    before = clusters.create("books", members=2, EngineVersion="15")["EngineVersion"]
    books = clusters.database("books")
    books.ask("create extension hstore")
    books.ask("create table kept (n int primary key, name text, more hstore)")
    books.ask("insert into kept select n, 'é' || n, hstore('n', n::text) from generate_series(1, 5000) n")
    books.ask("create index kept_name on kept (name)")
    books.ask("create view members as select server_id from aurora_replica_status()")
    # A restore may lack the last half second.
    moment = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=1)
    restorable = lambda found: found.get("LatestRestorableTime") and found["LatestRestorableTime"] > moment
    clusters.wait("books", restorable, "what it has is archived")
    refused = error_of(clusters.api.modify_db_cluster, DBClusterIdentifier="books", EngineVersion=later)
    assert "AllowMajorVersionUpgrade" in refused[2]

    answer = upgrade(clusters, "books", later)["DBCluster"]
    assert (answer["Status"], answer["PendingModifiedValues"]["EngineVersion"]) == ("upgrading", later)
    described = wait_version(clusters, "books", later)
    assert described["DBClusterParameterGroup"] == "default.aurora-postgresql17"
    books.serves()
    reader = clusters.of_instance(clusters.readers("books")[0])
    reader.wait("select pg_is_in_recovery()", True, within=60)
    for member, database in ((clusters.writer("books"), books), (clusters.readers("books")[0], reader)):
        clusters.wait_instance(member)
        assert database.one("show server_version").split()[0] == later
        assert database.one("select aurora_version()") == later
        assert database.one("select count(*) from members") == 2
        assert database.ask("select count(*), sum(n), max(more -> 'n') from kept") == [(5000, 12502500, "999")]
        group = clusters.instance(member)["DBParameterGroups"][0]["DBParameterGroupName"]
        assert group == "default.aurora-postgresql17"
    books.ask("create table since (n int); insert into since values (1)")
    reader.wait("select n from since", 1)
    books.wait("select count(*) > 0 from pg_stats where tablename = 'kept'", True)
    saved = clusters.api.describe_db_cluster_snapshots(DBClusterIdentifier="books", SnapshotType="automated")
    versions = {found["DBClusterSnapshotIdentifier"]: found["EngineVersion"] for found in saved["DBClusterSnapshots"]}
    assert any(name.startswith("rds:preupgrade-books-15-") and versions[name] == before for name in versions)

    # A moment before the upgrade is restored with the version of then.
    source = {"SourceDBClusterIdentifier": "books", "DBClusterIdentifier": "then"}
    clusters.api.restore_db_cluster_to_point_in_time(**source, RestoreToTime=moment)
    then = clusters.begin("then")
    assert then.one("show server_version").split()[0] == before
    assert then.one("select count(*) from kept") == 5000


def test_an_upgrade_that_fails_leaves_the_cluster_as_it_was(clusters, later):
    version = clusters.create("odds", EngineVersion="15")["EngineVersion"]
    odds = clusters.database("odds")
    odds.ask("create table odd (what regproc)")
    started = odds.one("select pg_postmaster_start_time()")
    upgrade(clusters, "odds", later)
    assert "odd" in wait_event(clusters, "odds", f"is not upgraded to version {later}")
    clusters.wait("odds", lambda found: found["Status"] == "available", "available")
    assert odds.one("select pg_postmaster_start_time()") == started
    odds.ask("drop table odd")
    with failing_after_the_check(odds):
        upgrade(clusters, "odds", later)
    wait_event(clusters, "odds", "buffers_backend")
    assert clusters.wait("odds", lambda found: found["Status"] == "available", "available")["EngineVersion"] == version
    odds.serves()
    assert odds.one("select pg_postmaster_start_time()") > started
    odds.ask("drop view odd")


def test_the_writers_zone_dies_while_its_data_is_brought_over(region, clusters, later):
    """The reader takes over with the earlier version and all that was acknowledged, and the upgrade begins anew there."""
    clusters.create("tills", members=2, EngineVersion="15")
    tills = clusters.database("tills")
    with Ledger(tills) as ledger:
        ledger.wait_for_more(20)
        zone = clusters.zone(clusters.writer("tills"))
        upgrade(clusters, "tills", later)
        wait_event(clusters, "tills", "Upgrading writer")
        faults.kill_zone(region, zone)
        wait_version(clusters, "tills", later)
        tills.serves()
        ledger.wait_for_more(20)
        region.zone("start", zone)
        ledger.check()
    assert tills.one("show server_version").split()[0] == later


def test_a_cluster_of_mariadb_gets_a_later_one(region, later):
    clusters = MysqlClusters(region)
    program = re.search(r"\d+\.\d+\.\d+", roots.version("/usr/sbin/mariadbd")).group()
    earlier = "8.0.mysql_aurora.3.mariadb.10.11"
    offered = clusters.api.describe_db_engine_versions(Engine="aurora-mysql")["DBEngineVersions"]
    (earlier,) = [found["EngineVersion"] for found in offered if found["EngineVersion"].startswith(earlier)]
    version = next(found["EngineVersion"] for found in offered if found["EngineVersion"].endswith(program))
    clusters.create("desks", members=2, EngineVersion=earlier)
    desks = clusters.database("desks")
    desks.ask("create table kept (n int primary key, name varchar(20), key (name))")
    desks.ask("insert into kept values (1, 'é'), (2, 'b')")
    upgrade(clusters, "desks", version)
    described = wait_version(clusters, "desks", version)
    assert described["DBClusterParameterGroup"] == "default.aurora-mysql8.0"
    desks.serves()
    assert desks.one("select version()").startswith(program)
    assert desks.ask("select n from kept where name = 'é'") == [(1,)]
    check_tables(desks)
    reader = clusters.of_instance(clusters.readers("desks")[0])
    clusters.wait_instance(clusters.readers("desks")[0])
    desks.ask("insert into kept values (3, 'c')")
    reader.wait("select count(*) from kept", 3, within=60)
    assert reader.one("select version()").startswith(program)
