"""Read replicas, snapshots and backups of one region in another one."""

import json
import random
import re
import shutil
import subprocess
import time

import pytest

from harness import faults, roots, runbooks
from harness.aurora import Clusters
from harness.aws import Rds, error_of
from harness.database import Database
from harness.dynamodb import dynamodb, eventually, index, items_of, make_table, put, set_recovery, wait_active
from harness.files import files_below
from harness.global_tables import EU, US, links
from harness.ledger import Ledger
from harness.matrix import ENGINES, open_site
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import holds, until
from harness.restores import moment

pytestmark = [
    pytest.mark.timeout(420),
    pytest.mark.rotates("runs several regions"),
    pytest.mark.takes_turns("site", "engine", "kind"),
]
each_engine = pytest.mark.parametrize("engine", ["postgres", "mariadb"])
each_cluster = pytest.mark.parametrize("kind", [Clusters, MysqlClusters], ids=lambda kind: kind.NAME)


@pytest.fixture
def both(make_region):
    """Two regions of one `quorate up`."""
    region = make_region(names=(US, EU))
    region.start()
    yield region
    region.close()


@pytest.fixture
def apart(make_region):
    """Two installations that share only tokens."""
    us, eu = make_region(names=[US]), make_region(names=[EU])
    us.start()
    eu.start()
    for caller, called in ((us, eu), (eu, us)):
        token = caller.folder / "neighbour.token"
        called.run("region", "token", "--neighbour", caller.names[0], "--out", token)
        caller.run("region", "link", "--token", token)
    yield us, eu
    us.close()
    eu.close()


def database(rds, name):
    found = rds.wait_available(name)
    return (Database if found["Engine"] == "postgres" else MysqlDatabase)(rds.region, found, region_name=rds.name)


def shop(rds, engine, **more):
    """An instance with the row 1, and its ARN."""
    arn = rds.create("shop", Engine=engine, **more)["DBInstanceArn"]
    source = database(rds, "shop")
    source.ask("create table t as select 1 as n")
    return source, arn


def wait_replication(rds, name, status):
    return rds.wait(name, lambda found: [info["Status"] for info in found["StatusInfos"]] == [status], status)


def wait_caught_up(ledger, replica):
    ledger.wait_for_more(10)
    count = ledger.acknowledged()
    until(lambda: replica.one("select count(*) from ledger") >= count, 90, "it follows", quiet=replica.ERRORS)


def each_zone(region, action, name):
    for letter in "abc":
        region.zone(action, name + letter)


@pytest.fixture(params=ENGINES, ids=str)
def site(make_region, request):
    site = open_site(make_region, request.param, names=(US, EU))
    yield site
    site.region.close()


@pytest.mark.always("README: replicas in other regions", only="postgres-18")
def test_a_replica_follows_failovers_and_cut_links_and_outlives_the_sources_region(site):
    both, us, eu = site.region, site.rds, Rds(site.region, EU)
    source, arn = shop(us, site.engine.name, MultiAZ=True, EngineVersion=site.version)
    with Ledger(source) as ledger:
        assert "InstanceCreateTime" not in eu.ask_replica("shop-europe", arn, SourceRegion=US)
        found = eu.wait_available("shop-europe")
        assert found["ReadReplicaSourceDBInstanceIdentifier"] == arn
        assert us.describe("shop")["ReadReplicaDBInstanceIdentifiers"] == [found["DBInstanceArn"]]
        replica = database(eu, "shop-europe")
        with pytest.raises(replica.ERRORS, match=r"(?i)read.only"):
            replica.ask("insert into t values (0)")
        until(lambda: both.members("shop-europe", EU)[0]["lag_ms"] is not None, 30, "its lag is shown")

        primary, standby = faults.wait_in_sync(both, "shop")
        both.zone("kill", primary)
        faults.wait_primary(both, "shop", standby)
        wait_caught_up(ledger, replica)
        with links(both, "cut", US, EU):
            wait_replication(eu, "shop-europe", "error")
            ledger.wait_for_more(10)
            assert replica.one("select n from t") == 1
        wait_replication(eu, "shop-europe", "replicating")
        ledger.check()
    until(lambda: not ledger.compare(replica).lost, 30, "it has all writes")

    each_zone(both, "kill", US)
    runbooks.follow(both, "A region is lost")
    replica.ask("insert into t values (2)")
    ledger.compare(replica).assert_clean()
    each_zone(both, "start", US)
    source.serves(90)
    us.wait("shop", lambda found: not found["ReadReplicaDBInstanceIdentifiers"], "keeps no log for it")


@each_engine
def test_a_replica_on_other_hosts_restarts_without_its_source_and_learns_of_its_deletion(apart, engine):
    us, eu = map(Rds, apart)
    source, arn = shop(us, engine)
    eu.replica("copy", arn)
    replica = database(eu, "copy")
    for region in apart:
        region.stop()
    eu.region.start(wait=False)
    replica.wait("select sum(n) from t", 1, 90)
    us.region.start()
    source.serves(90)
    source.ask("insert into t values (2)")
    replica.wait("select sum(n) from t", 3, 90)
    us.delete("shop")
    if engine == "postgres":
        wait_replication(eu, "copy", "terminated")
        eu.api.promote_read_replica(DBInstanceIdentifier="copy")
    eu.wait("copy", lambda found: "ReadReplicaSourceDBInstanceIdentifier" not in found, "promoted")
    database(eu, "copy").ask("insert into t values (4)")
    assert replica.one("select sum(n) from t") == 7


@each_engine
def test_snapshots_and_backups_restore_after_the_sources_archive_is_gone(apart, engine):
    us, eu = map(Rds, apart)
    source, arn = shop(us, engine)
    waiting = {"DBSnapshotIdentifier": "monday", "WaiterConfig": {"Delay": 1, "MaxAttempts": 120}}
    taken = us.api.create_db_snapshot(DBInstanceIdentifier="shop", DBSnapshotIdentifier="monday")["DBSnapshot"]
    us.api.get_waiter("db_snapshot_available").wait(**waiting)
    copy = eu.api.copy_db_snapshot(
        SourceDBSnapshotIdentifier=taken["DBSnapshotArn"], TargetDBSnapshotIdentifier="monday", SourceRegion=US
    )
    assert (copy["DBSnapshot"]["SourceRegion"], copy["DBSnapshot"]["Status"]) == (US, "pending")
    eu.api.get_waiter("db_snapshot_available").wait(**waiting)

    us.wait_available("shop")
    started = eu.api.start_db_instance_automated_backups_replication(SourceDBInstanceArn=arn, BackupRetentionPeriod=3)
    backups = started["DBInstanceAutomatedBackup"]["DBInstanceAutomatedBackupsArn"]

    def described():
        found = eu.api.describe_db_instance_automated_backups(DBInstanceAutomatedBackupsArn=backups)
        return found["DBInstanceAutomatedBackups"][0]

    until(lambda: described()["Status"] == "replicating", 120, "the first backup is there")
    assert (
        "LatestRestorableTime"
        in us.api.modify_db_instance(DBInstanceIdentifier="shop", CopyTagsToSnapshot=True)["DBInstance"]
    )
    assert us.describe("shop")["DBInstanceAutomatedBackupsReplications"] == [{"DBInstanceAutomatedBackupsArn": backups}]
    source.ask("insert into t values (2)")
    at = moment()
    source.ask("insert into t values (4)")
    end = moment()
    until(lambda: described()["RestoreWindow"]["LatestTime"] > end, 120, "the log is there")
    us.region.stop()
    shutil.rmtree(us.region.data)

    eu.api.stop_db_instance_automated_backups_replication(SourceDBInstanceArn=arn)
    assert (described()["Status"], described()["BackupRetentionPeriod"]) == ("retained", 3)
    eu.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="monday", DBSnapshotIdentifier="monday")
    eu.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceAutomatedBackupsArn=backups, TargetDBInstanceIdentifier="then", RestoreTime=at
    )
    assert [database(eu, name).one("select sum(n) from t") for name in ("monday", "then")] == [1, 3]
    eu.api.delete_db_snapshot(DBSnapshotIdentifier="monday")
    eu.api.delete_db_instance_automated_backup(DBInstanceAutomatedBackupsArn=backups)
    eventually(lambda: files_of_copies(eu.region), [], "the archive is rid of the copies", within=120)


def files_of_copies(region):
    return files_below(region.data / "archive/rds/copies")


@each_cluster
def test_a_replica_cluster_follows_a_failover_and_is_promoted_without_its_source(both, kind):
    us, eu = kind(both, US), kind(both, EU)
    arn = us.create("shop", members=2)["DBClusterArn"]
    # A replica of MariaDB applies one commit at a time.
    with Ledger(us.database("shop"), writers=1, pause=0.05) as ledger:
        eu.api.create_db_cluster(
            DBClusterIdentifier="copy", Engine=kind.ENGINE, ReplicationSourceIdentifier=arn, SourceRegion=US
        )
        eu.add("copy", "copy-1")
        found, replica = eu.describe("copy"), eu.database("copy")
        assert found["ReplicationSourceIdentifier"] == arn
        assert us.describe("shop")["ReadReplicaIdentifiers"] == [found["DBClusterArn"]]
        wait_caught_up(ledger, replica)
        (reader,) = us.readers("shop")
        us.api.failover_db_cluster(DBClusterIdentifier="shop")
        us.wait_writer("shop", reader)
        wait_caught_up(ledger, replica)
        with links(both, "cut", US, EU):
            until(lambda: "is interrupted" in str(eu.events("copy")), 60, "the cut is reported")
            ledger.wait_for_more(10)
        ledger.check()
    until(lambda: not ledger.compare(replica).lost, 60, "it has all writes")
    for side in (us, eu):
        assert side.api.describe_db_cluster_snapshots(SnapshotType="manual")["DBClusterSnapshots"] == []
    each_zone(both, "kill", US)
    eu.api.promote_read_replica_db_cluster(DBClusterIdentifier="copy")
    eu.wait("copy", lambda found: found["Status"] == "available", "promoted")
    replica.ask("create table later (n int)")
    ledger.compare(replica).assert_clean()


def test_a_clusters_snapshot_is_copied_with_a_key_of_its_new_region(apart):
    us, eu = map(Clusters, apart)
    us.create("shop", StorageEncrypted=True)
    us.database("shop").ask("create table t as select 1 as n")
    waiting = {"DBClusterSnapshotIdentifier": "monday", "WaiterConfig": {"Delay": 1, "MaxAttempts": 120}}
    taken = us.api.create_db_cluster_snapshot(DBClusterIdentifier="shop", DBClusterSnapshotIdentifier="monday")
    us.api.get_waiter("db_cluster_snapshot_available").wait(**waiting)
    assert taken["DBClusterSnapshot"]["KmsKeyId"].endswith("alias/aws/rds")
    arn = taken["DBClusterSnapshot"]["DBClusterSnapshotArn"]
    asked = {"SourceDBClusterSnapshotIdentifier": arn, "TargetDBClusterSnapshotIdentifier": "monday"}
    assert error_of(eu.api.copy_db_cluster_snapshot, **asked)[0] == "KMSKeyNotAccessibleFault"
    copy = eu.api.copy_db_cluster_snapshot(**asked, KmsKeyId="alias/shop")["DBClusterSnapshot"]
    assert EU in copy["KmsKeyId"] and copy["Status"] == "copying"
    eu.api.get_waiter("db_cluster_snapshot_available").wait(**waiting)
    us.region.stop()
    eu.api.restore_db_cluster_from_snapshot(DBClusterIdentifier="shop", SnapshotIdentifier="monday", Engine=eu.ENGINE)
    eu.add("shop", "shop-1")
    assert eu.database("shop").one("select n from t") == 1
    assert files_of_copies(eu.region)
    eu.api.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="monday")
    eventually(lambda: files_of_copies(eu.region), [], "the archive is rid of the copy", within=120)


def test_tables_are_restored_into_another_region(apart):
    us, eu = map(dynamodb, apart)
    table = make_table(us, "orders", attributes={"v": "S"}, GlobalSecondaryIndexes=[index("by-v", "v")])
    set_recovery(us, "orders")
    put(us, "orders", "early", v="x")
    arn = us.create_backup(TableName="orders", BackupName="nightly")["BackupDetails"]["BackupArn"]
    until(lambda: us.list_backups()["BackupSummaries"][0]["BackupStatus"] == "AVAILABLE", 60, "the backup is taken")
    put(us, "orders", "late", v="x")
    key = {"SSESpecificationOverride": {"Enabled": False}}
    eu.restore_table_from_backup(BackupArn=arn, TargetTableName="nightly", **key)
    eu.restore_table_to_point_in_time(
        SourceTableArn=table["TableArn"], TargetTableName="latest", UseLatestRestorableTime=True, **key
    )
    for name, expected in (("nightly", {"early"}), ("latest", {"early", "late"})):
        wait_active(eu, name)
        assert set(items_of(eu, name)) == expected
        assert eu.scan(TableName=name, IndexName="by-v")["Count"] == len(expected)


@pytest.mark.parametrize(("engine", "old", "new"), [("postgres", "15", "17"), ("mariadb", "10.11", "11.8")])
def test_a_major_upgrade_leaves_no_replica_behind(make_region, engine, old, new):
    both = make_region(names=(US, EU))
    both.run("engine", "add", "--no-trial", "--root", roots.trixie())
    both.start()
    us, eu = Rds(both, US), Rds(both, EU)
    source, arn = shop(us, engine, EngineVersion=old)
    far = eu.replica("copy", arn)["DBInstanceArn"]
    upgrade = {"EngineVersion": new, "AllowMajorVersionUpgrade": True}
    assert f"{far} first" in error_of(us.modify, identifier="shop", **upgrade)[2]
    if engine == "postgres":
        assert "promote it first" in error_of(eu.modify, identifier="copy", **upgrade)[2]
    else:
        eu.modify("copy", **upgrade)
        until(lambda: us.modify("shop", **upgrade), 120, "its region knows", quiet=(us.api.exceptions.ClientError,))
    source.ask("insert into t values (2)")
    database(eu, "copy").wait("select sum(n) from t", 3, 90)
    both.close()


@each_engine
@pytest.mark.timeout(900)
def test_a_replica_is_made_while_zones_of_both_regions_die(both, engine):
    us, eu, chance = Rds(both, US), Rds(both, EU), random.Random(38)
    source, arn = shop(us, engine, MultiAZ=True)
    numbers = "generate_series(1, 300000) seq" if engine == "postgres" else "seq_1_to_300000"
    source.ask(f"create table large as select seq, md5(concat(seq)) as digest from {numbers}")
    with Ledger(source, writers=1) as ledger, links(both, "delay 100ms", US, EU):
        eu.ask_replica("copy", arn)
        until(lambda: both.members("copy", EU), 120, "its copy has begun")
        for zone in chance.sample([name + letter for name in (US, EU) for letter in "abc"], 6):
            faults.wait_in_sync(both, "shop")
            both.zone("kill", zone)
            ledger.wait_for_more(chance.randrange(100, 500))
            both.zone("start", zone)
        eu.wait_available("copy", 300)
        ledger.check()
    replica = database(eu, "copy")
    until(lambda: not ledger.compare(replica).lost, 60, "it has all writes", quiet=replica.ERRORS)
    digest = "select count(distinct digest) from large where digest = md5(concat(seq))"
    assert replica.one(digest) == 300_000


@each_engine
def test_replicas_and_backups_keep_what_their_source_loses_by_being_put_back(apart, engine):
    us, eu = map(Rds, apart)
    source, arn = shop(us, engine)
    eu.replica("copy", arn)
    started = eu.api.start_db_instance_automated_backups_replication(SourceDBInstanceArn=arn)
    backups = started["DBInstanceAutomatedBackup"]["DBInstanceAutomatedBackupsArn"]

    def window():
        found = eu.api.describe_db_instance_automated_backups(DBInstanceAutomatedBackupsArn=backups)
        return found["DBInstanceAutomatedBackups"][0].get("RestoreWindow")

    def insert(number):
        """Returns a moment after the insert that the other region can restore."""
        began = moment()
        until(lambda: window() and window()["LatestTime"] > began, 120, "the log is replicated")
        source.ask(f"insert into t values ({number})")
        at = moment()
        until(lambda: window()["LatestTime"] > at, 120, "the insert is replicated")
        return at

    replica, nodes, kept = database(eu, "copy"), us.region.data / "regions", us.region.folder / "kept"
    us.region.stop()
    subprocess.run(["cp", "-a", nodes, kept], check=True)
    us.region.start()
    source.serves(90)
    abandoned = insert(2)
    replica.wait("select sum(n) from t", 3, 90)
    us.region.stop()
    shutil.rmtree(nodes)
    kept.rename(nodes)
    us.region.start()
    wait_replication(eu, "copy", "terminated")
    source.wait("select sum(n) from t", 1, 90)
    for name, at, total in (("abandoned", abandoned, 3), ("new", insert(4), 5)):
        eu.api.restore_db_instance_to_point_in_time(
            SourceDBInstanceAutomatedBackupsArn=backups, TargetDBInstanceIdentifier=name, RestoreTime=at
        )
        assert database(eu, name).one("select sum(n) from t") == total
    assert replica.one("select sum(n) from t") == 3


def test_sources_that_cannot_be_followed_are_refused(both):
    us, eu = Rds(both, US), Rds(both, EU)
    arn = us.create("shop", BackupRetentionPeriod=0)["DBInstanceArn"]
    for source, code in (
        (arn, "InvalidDBInstanceState"),
        (arn + "s", "DBInstanceNotFound"),
        (arn.replace(US, "ap-south-1"), "InvalidParameterValue"),
    ):
        assert error_of(eu.ask_replica, identifier="copy", source=source)[0] == code
        assert error_of(eu.api.start_db_instance_automated_backups_replication, SourceDBInstanceArn=source)[0] == code
    assert eu.identifiers() == []


@each_engine
def test_the_drill_reports_the_writes_that_were_on_their_way(both, engine):
    with links(both, "delay 200ms", US, EU):
        verdict = json.loads(both.run("drill", "region", "--engine", engine, "--json", within=300).stdout)
    assert verdict["lost"] < verdict["acknowledged"] and verdict["lost_ms"] < 10_000
    eventually(lambda: Rds(both, US).identifiers() + Rds(both, EU).identifiers(), [], "it leaves nothing", within=90)


@each_engine
def test_the_drill_reports_the_writes_since_a_link_was_cut(both, engine):
    command = [both.binary, "drill", "region", "--engine", engine, "--seconds", "10", "--data", both.data]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as drill:

        def time_of(step):
            assert any(step in line for line in drill.stdout), f"the drill ended before '{step}'"
            return time.monotonic()

        time_of("clients write")
        holds(lambda: drill.poll() is None, 5, "the replica gets the first half of the writes")
        with links(both, "cut", US, EU):
            cut = time.monotonic()
            cut_s = time_of("are killed") - cut
            verdict = drill.stdout.read()
    assert drill.returncode == 0, verdict
    lost_s, lost, acknowledged = map(float, re.search(r"lost +(\S+) s of writes: (\d+) of (\d+)", verdict).groups())
    # The loss also has the replica's lag at the cut. A busy machine may delay the first write after it.
    assert 0 < lost < acknowledged and cut_s > 2 and cut_s - 1.5 < lost_s < cut_s + 5, verdict
