"""A machine that was switched off for a while: its backups restore, and its followers and streams go on.

The region first runs with a clock that is behind, and its files are dated back when it has stopped.
"""

import datetime
import os
from types import SimpleNamespace

import botocore.auth
import pytest

from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, connect, primary_of, reader_of
from harness.clocks import clock_ahead
from harness.database import Database
from harness.dynamodb import dynamodb, eventually, make_table, put, set_recovery, wait_active
from harness.files import files_below
from harness.global_tables import EU, US, all_hold, change_replica, values
from harness.mysql import MysqlDatabase
from harness.poll import until
from harness.restores import now, restore, wait_restorable
from harness.streams import StreamReader, stream_of

OFF = {
    "2h": datetime.timedelta(hours=2),
    "2d": datetime.timedelta(days=2),
    "40d": datetime.timedelta(days=40),
}
DATABASES = {"postgres": Database, "mariadb": MysqlDatabase}
WITHIN_S = 90

pytestmark = [
    pytest.mark.timeout(480),
    pytest.mark.rotates("loses and recovers whole regions"),
]


def cache_snapshots(region):
    found = Caches(region).api.describe_snapshots(ReplicationGroupId="cache")["Snapshots"]
    return [one["SnapshotName"] for one in found if one["SnapshotStatus"] == "available"]


def recovery_window(api):
    return api.describe_continuous_backups(TableName="notes")["ContinuousBackupsDescription"][
        "PointInTimeRecoveryDescription"
    ]


def create_everything(region, clock):
    """One of each resource with the row 1 in it, and a backup of that, kept for a day."""
    rds, clusters, tables = Rds(region), Clusters(region), dynamodb(region)
    for engine in DATABASES:
        rds.ask_create(engine, Engine=engine, MultiAZ=True)
    # The window is over by the time of the next start, so that no newer snapshot is taken then.
    window = [clock() + datetime.timedelta(minutes=minutes) for minutes in (-58, 3)]
    Caches(region).create_group(
        "cache",
        replicas=1,
        SnapshotRetentionLimit=1,
        SnapshotWindow="-".join(f"{end:%H:%M}" for end in window),
        PreferredMaintenanceWindow="-".join(
            f"{clock() + datetime.timedelta(hours=hours):%a:%H:%M}".lower() for hours in (12, 13)
        ),
    )
    clusters.create("aurora", members=2, BackupRetentionPeriod=1)
    make_table(tables, "notes", **stream_of("NEW_AND_OLD_IMAGES"))
    set_recovery(tables, "notes", RecoveryPeriodInDays=1)
    change_replica(tables, "notes", "Create", EU)
    put(tables, "notes", "1", v="before")
    databases = [kind(region, rds.wait_available(engine)) for engine, kind in DATABASES.items()]
    for engine in DATABASES:
        rds.ask_replica(f"{engine}-replica", engine)
    for engine in DATABASES:
        rds.wait_available(f"{engine}-replica")
    for database in [*databases, clusters.database("aurora")]:
        database.ask("create table kept (n int primary key)")
        database.ask("insert into kept values (1)")
    written = clock()
    for engine in DATABASES:
        wait_restorable(rds, engine, written)
    clusters.wait("aurora", lambda found: found.get("LatestRestorableTime", written) > written, "restorable")
    until(lambda: recovery_window(tables)["LatestRestorableDateTime"] > written, WITHIN_S, "the table is restorable")
    return until(lambda: cache_snapshots(region), WITHIN_S, "the cache has its snapshot")


@pytest.fixture(scope="module", params=OFF)
def back(request, make_region):
    """The region, started again; and what it showed first."""
    off, region = OFF[request.param], make_region(names=(US, EU), dynamodb_backup_every_ms=1_000)
    region.wrapper = clock_ahead(region.folder, -int(off.total_seconds()))
    region.start()
    with pytest.MonkeyPatch.context() as patch:
        signed_at = botocore.auth.get_current_datetime
        patch.setattr(botocore.auth, "get_current_datetime", lambda: signed_at() - off)
        snapshots = create_everything(region, lambda: now() - off)
    region.stop()
    for file in files_below(region.data):
        if not file.is_symlink():
            written = file.stat().st_mtime - off.total_seconds()
            os.utime(file, (written, written))
    region.wrapper = []
    region.start()
    rds = Rds(region)
    first = {engine: rds.describe(engine) for engine in DATABASES} | {"aurora": Clusters(region).describe("aurora")}
    yield SimpleNamespace(
        region=region, rds=rds, first=first, cache_snapshots=snapshots, window=recovery_window(dynamodb(region))
    )
    region.stop()


def test_something_is_restorable_from_the_first_answer_on(back):
    assert all("LatestRestorableTime" in found for found in back.first.values()), back.first
    assert back.window["EarliestRestorableDateTime"] < back.window["LatestRestorableDateTime"]


@pytest.mark.parametrize("engine", DATABASES)
def test_an_instance_goes_on_with_its_log_and_its_followers(back, engine):
    region, rds = back.region, back.rds
    database = DATABASES[engine](region, rds.wait_available(engine))
    faults.wait_in_sync(region, engine)
    database.serves()
    database.ask("insert into kept values (2)")
    DATABASES[engine](region, rds.describe(f"{engine}-replica")).wait("select count(*) from kept", 2, WITHIN_S)
    assert restore(rds, database, f"{engine}-restored").one("select count(*) from kept") == 2
    assert not [event for event in rds.events(engine) if "gap" in event]
    rds.ask_delete(f"{engine}-restored")


def test_a_cluster_goes_on_with_its_backups_and_its_reader(back):
    clusters = Clusters(back.region)
    clusters.wait_running("aurora")
    clusters.database("aurora").serves()
    clusters.database("aurora").ask("insert into kept values (2)")
    written = now()
    clusters.database("aurora", reader=True).wait("select count(*) from kept", 2, WITHIN_S)
    clusters.wait("aurora", lambda found: found["LatestRestorableTime"] > written, "restorable")
    clusters.api.restore_db_cluster_to_point_in_time(
        SourceDBClusterIdentifier="aurora", DBClusterIdentifier="restored", UseLatestRestorableTime=True
    )
    clusters.add("restored", "restored-1")
    clusters.database("restored").wait("select count(*) from kept", 2, WITHIN_S)


def test_a_table_goes_on_with_its_backups_its_stream_and_its_replica(back):
    tables = dynamodb(back.region)
    stream = StreamReader(back.region, wait_active(tables, "notes")["LatestStreamArn"])
    put(tables, "notes", "2", v="after")
    written, both = now(), {"1": "before", "2": "after"}
    all_hold([dynamodb(back.region, name=EU)], "notes", both)
    eventually(lambda: [record["dynamodb"]["Keys"]["pk"]["S"] for record in stream.read()][-1:], ["2"], "the stream")
    until(lambda: recovery_window(tables)["LatestRestorableDateTime"] > written, WITHIN_S, "the table is restorable")
    tables.restore_table_to_point_in_time(
        SourceTableName="notes", TargetTableName="restored", UseLatestRestorableTime=True
    )
    wait_active(tables, "restored", WITHIN_S)
    assert values(tables, "restored") == both


def test_a_cache_keeps_a_snapshot_and_its_replica(back):
    group = Caches(back.region).wait_group("cache")
    connect(primary_of(group)).set("key", "after")
    until(lambda: connect(reader_of(group)).get("key"), WITHIN_S, "the replica has the key")
    assert cache_snapshots(back.region) >= back.cache_snapshots
