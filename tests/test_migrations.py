"""The ways into Aurora and into later versions: by a snapshot, and by a read replica."""

import os
import re

import pytest

from harness import roots
from harness.aurora import Clusters
from harness.aws import error_of
from harness.database import Database
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import until
from harness.region import OUTSIDE_TMP
from harness.upgrades import ODD_VIEW

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse"),
    pytest.mark.rotates("upgrades running engines"),
]

UPGRADED_S = 240
KINDS = {"postgres": (Database, Clusters, "15"), "mysql": (MysqlDatabase, MysqlClusters, "8.0")}
AURORA_8_4 = "8.4.mysql_aurora.8.4.7"


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(below=OUTSIDE_TMP)
    for prefix in ("mysql-8.0", "mysql-8.4"):
        roots.configure_mysql(region, prefix)
    region.start()
    return region


@pytest.fixture(scope="module")
def newest(region, rds):
    root = roots.made("sid-postgres")
    version = re.search(r"\d+\.\d+", roots.version("/usr/lib/postgresql/18/bin/postgres", root)).group()
    region.run("engine", "add", "--no-trial", "--root", root)
    until(lambda: rds.api.describe_db_engine_versions(EngineVersion=version)["DBEngineVersions"], 20, "it is offered")
    return version


def filled(rds, name, engine, **more):
    kind, _, version = KINDS[engine]
    database = kind(rds.region, rds.create(name, Engine=engine, EngineVersion=version, **more))
    database.ask("create table orders (n int primary key)")
    database.ask("insert into orders values (1)")
    return database


def snapshot_of(rds, name):
    rds.wait_available(name)
    made = rds.api.create_db_snapshot(DBInstanceIdentifier=name, DBSnapshotIdentifier=name)["DBSnapshot"]
    rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier=name, WaiterConfig={"Delay": 1})
    rds.ask_delete(name)
    return made["DBSnapshotArn"]


def restored(clusters, name, snapshot, **more):
    """As Terraform does, it gives the instance the version that the cluster reports."""
    asked = {"DBClusterIdentifier": name, "SnapshotIdentifier": snapshot, "Engine": clusters.ENGINE}
    version = clusters.api.restore_db_cluster_from_snapshot(**asked, **more)["DBCluster"]["EngineVersion"]
    assert version == more.get("EngineVersion", version)
    clusters.wait(name, lambda found: found["Status"] == "available", "available")
    clusters.add(name, f"{name}-1", wait=False, EngineVersion=version)
    clusters.wait_instance(f"{name}-1", within=UPGRADED_S)
    assert clusters.describe(name)["EngineVersion"] == version, clusters.events(name)
    return clusters.database(name)


@pytest.mark.parametrize("engine", KINDS)
def test_a_cluster_follows_an_instance_through_a_failover_and_is_promoted(region, rds, engine):
    source, clusters, name = filled(rds, engine, engine, MultiAZ=True), KINDS[engine][1](region), f"after-{engine}"
    arn = rds.wait_available(engine)["DBInstanceArn"]
    rds.api.create_db_cluster(DBClusterIdentifier=name, Engine=clusters.ENGINE, ReplicationSourceIdentifier=arn)
    assert rds.describe(engine)["ReadReplicaDBClusterIdentifiers"] == [name]
    assert name in error_of(rds.ask_delete, identifier=engine)[2]
    copy = clusters.begin(name)
    clusters.add(name, f"{name}-2")
    rds.wait_available(engine)
    rds.api.reboot_db_instance(DBInstanceIdentifier=engine, ForceFailover=True)
    rds.wait_available(engine)
    source.ask("insert into orders values (2)")
    reader = clusters.database(name, reader=True)
    reader.wait("select sum(n) from orders", 3, within=60)

    rds.api.promote_read_replica_db_cluster(DBClusterIdentifier=name)
    clusters.wait(name, lambda found: found["Status"] == "available", "promoted")
    rds.ask_delete(engine)
    copy.ask("insert into orders values (4)")
    reader.wait("select sum(n) from orders", 7, within=60)
    assert copy.one("select aurora_version()")
    clusters.delete(name)


@pytest.mark.timeout(600)
def test_a_snapshot_of_postgresql_becomes_a_cluster_and_a_later_version(region, rds, newest):
    source, clusters = filled(rds, "old", "postgres"), Clusters(region)
    source.ask("create table nested as select o from orders o; alter table orders alter n set (n_distinct = 5)")
    question = "select (o).n, split_part(current_setting('server_version'), ' ', 1) from nested"
    arn = snapshot_of(rds, "old")
    moved = restored(clusters, "moved", arn)
    saved = {"DBClusterSnapshotIdentifier": "moved"}
    rds.api.create_db_cluster_snapshot(DBClusterIdentifier="moved", **saved)
    rds.api.get_waiter("db_cluster_snapshot_available").wait(**saved, WaiterConfig={"Delay": 1})
    assert restored(clusters, "later", "moved", EngineVersion=newest).ask(question) == [(1, newest)]

    changed = rds.api.modify_db_snapshot(DBSnapshotIdentifier="old", EngineVersion=newest)["DBSnapshot"]
    assert changed["EngineVersion"] == newest
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="new", DBSnapshotIdentifier="old")
    new = Database(region, rds.wait_available("new", UPGRADED_S))
    assert new.ask(question) == [(1, newest)]
    assert new.one("select count(*) from pg_attribute where 'n_distinct=5' = any(attoptions)") == 1

    # What the later version refuses is found while the earlier one serves.
    with moved.connect() as uninterrupted:
        uninterrupted.execute(ODD_VIEW)
        upgrade = {"EngineVersion": newest, "AllowMajorVersionUpgrade": True, "ApplyImmediately": True}
        rds.api.modify_db_cluster(DBClusterIdentifier="moved", **upgrade)
        until(lambda: "buffers_backend" in str(clusters.events("moved")), UPGRADED_S, "the upgrade is refused")
        uninterrupted.execute("drop view odd")


def test_a_snapshot_of_mysql_becomes_a_cluster_of_aurora_8_4(region, rds):
    filled(rds, "eight", "mysql")
    group = {"DBClusterParameterGroupName": "later"}
    rds.api.create_db_cluster_parameter_group(**group, DBParameterGroupFamily="aurora-mysql8.4", Description="8.4")
    moved = restored(MysqlClusters(region), "four", snapshot_of(rds, "eight"), EngineVersion=AURORA_8_4, **group)
    assert moved.ask("select n, aurora_version(), left(version(), 4) from orders") == [(1, "8.4.7", "8.4.")]
