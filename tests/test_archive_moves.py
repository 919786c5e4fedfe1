"""An archive that is moved, emptied or lacks objects: the API offers only what can be restored."""

import datetime
import shutil
import signal

import pytest

from harness.aurora import Clusters
from harness.aws import Rds
from harness.database import Database
from harness.host_region import HOSTS, needs_hosts, three_hosts
from harness.items import dynamodb, ids, make_table
from harness.poll import until
from harness.restores import moment, now, restore, wait_restorable

pytestmark = [
    needs_hosts,
    pytest.mark.flaky(reruns=0),
    pytest.mark.timeout(500),
    pytest.mark.rotates("sets up hosts of its own"),
]


@pytest.fixture
def region():
    with three_hosts() as region:
        yield region.create()


@pytest.fixture
def rds(region):
    return Rds(region)


@pytest.fixture
def database(region, rds):
    database = Database(region, rds.create("shop"))
    database.ask("create table sales as select 7 as n")
    wait_restorable(rds, "shop")
    rds.api.create_db_snapshot(DBInstanceIdentifier="shop", DBSnapshotIdentifier="kept")
    until(lambda: manual_snapshots(rds) == ["available"], 90, "the snapshot is taken")
    return database


def manual_snapshots(rds):
    return [one["Status"] for one in rds.api.describe_db_snapshots(SnapshotType="manual")["DBSnapshots"]]


def use_archive(region, address, old, new):
    config = region.data(address) / "config.toml"
    config.write_text(config.read_text().replace(str(old), str(new)))
    region.start(address)


def wait_status(region, part):
    until(lambda: part in region.quorate("status"), 90, f"the status says: {part}", pause=1, quiet=(AssertionError,))


def test_a_copied_archive_keeps_every_backup(region, rds, database):
    before = rds.describe("shop")["LatestRestorableTime"]
    new = region.folder / "new"
    region.kill(*HOSTS)
    region.quorate("backups", "--archive", str(region.config), "--copy-to", str(new))
    shutil.rmtree(region.archive)
    for address in HOSTS:
        use_archive(region, address, region.archive, new)
    assert restore(rds, database, "copy", before).one("select n from sales") == 7
    assert manual_snapshots(rds) == ["available"]


def test_an_empty_archive_gets_new_backups_once_all_hosts_use_it(region, rds, database):
    new = region.folder / "new"
    for address in HOSTS:
        assert manual_snapshots(rds) == ["available"]
        region.hosts.stop(address, 60)
        use_archive(region, address, region.archive, new)
        region.wait_whole()
        if address == HOSTS[0]:
            wait_status(region, "lacks this region's backups")
    wait_status(region, "missing from the archive")
    assert manual_snapshots(rds) == []
    assert restore(rds, database, "copy").one("select n from sales") == 7

    region.quorate("backups", "--archive", str(region.archive), "--copy-to", str(new))
    # A lost node has the leader audit at once.
    region.kill(HOSTS[0])
    until(lambda: manual_snapshots(rds) == ["available"], 60, "the snapshot is offered again")


def test_clusters_clones_and_tables_are_backed_up_anew_in_an_emptied_archive(region):
    clusters = Clusters(region)
    clusters.create("books")
    clusters.database("books").ask("create table titles as select 7 as n")
    clusters.api.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="twin",
        SourceDBClusterIdentifier="books",
        RestoreType="copy-on-write",
        UseLatestRestorableTime=True,
    )
    tables = dynamodb(region)
    make_table(tables, "orders")
    tables.put_item(TableName="orders", Item={"id": {"S": "one"}})
    enabled = {"PointInTimeRecoveryEnabled": True}
    tables.update_continuous_backups(TableName="orders", PointInTimeRecoverySpecification=enabled)

    def snapshots(since):
        found = clusters.api.describe_db_cluster_snapshots()["DBClusterSnapshots"]
        fresh = [one for one in found if one["Status"] == "available" and one["SnapshotCreateTime"] > since]
        names = {one["DBClusterIdentifier"]: one["DBClusterSnapshotIdentifier"] for one in fresh}
        return names.keys() == {"books", "twin"} and names

    until(lambda: snapshots(now() - datetime.timedelta(hours=1)), 90, "both clusters have a snapshot")
    with region.paused():
        for folder in region.archive.iterdir():
            shutil.rmtree(folder)
    emptied = now()
    names = until(lambda: snapshots(emptied), 120, "both clusters have a new snapshot")
    clusters.api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="copy", SnapshotIdentifier=names["twin"], Engine="aurora-postgresql"
    )
    clusters.begin("copy")
    assert clusters.database("copy").one("select n from titles") == 7
    tables.restore_table_to_point_in_time(
        SourceTableName="orders", TargetTableName="copy", UseLatestRestorableTime=True
    )
    tables.get_waiter("table_exists").wait(TableName="copy", WaiterConfig={"Delay": 1, "MaxAttempts": 90})
    assert set(ids(tables, "copy", ConsistentRead=True)) == {"one"}


def test_no_new_backups_begin_while_all_hosts_lack_the_archives_mount(region, rds):
    shared = region.folder / "shared"

    def restart(script):
        region.kill(*HOSTS)
        for host in HOSTS:
            region.hosts.start(host, f"sh -c '{script}; exec {region.command(host)}'")
        region.wait_whole()

    mount = f"mount --bind {shared} {region.archive}"
    region.signal(HOSTS, signal.SIGSTOP)
    region.archive.rename(shared)
    region.archive.mkdir()
    restart(mount)
    database = Database(region, rds.create("shop"))
    database.ask("create table sales as select 1 n")
    wait_restorable(rds, "shop")
    before = moment()
    wait_restorable(rds, "shop", before)
    restart("true")
    until(lambda: region.quorate("status").count("is not mounted") == len(HOSTS), 60, "all hosts warn")
    assert list(region.archive.iterdir()) == []
    restart(mount)
    assert restore(rds, database, "before", before).ask("select n from sales") == [(1,)]
