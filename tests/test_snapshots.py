"""Snapshots of DB instances: taken under load, restored, and what becomes of one when nodes die under it."""

import random

import pytest
from harness import faults
from harness.aws import Rds, error_of
from harness.database import Database
from harness.files import files_below
from harness.ledger import Ledger
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = pytest.mark.rotates("waits for backups and restores")

TAKEN_S = 60
DATABASES = {"postgres": Database, "mysql": MysqlDatabase}


@pytest.fixture(scope="module")
def made(region, rds):
    """One instance of each engine, which the tests of this file share."""
    for engine in DATABASES:
        rds.ask_create(engine, Engine=engine, MultiAZ=engine == "postgres")
    return {engine: kind(region, rds.wait_available(engine)) for engine, kind in DATABASES.items()}


@pytest.fixture(params=DATABASES)
def engine(request, made):
    return request.param


def status(rds, snapshot):
    found = rds.api.describe_db_snapshots(DBSnapshotIdentifier=snapshot)["DBSnapshots"][0]
    return found["Status"]


def take(rds, snapshot, instance):
    rds.api.create_db_snapshot(DBSnapshotIdentifier=snapshot, DBInstanceIdentifier=instance)
    until(lambda: status(rds, snapshot) != "creating", TAKEN_S, f"{snapshot} is taken")
    assert status(rds, snapshot) == "available"


def restore(region, rds, engine, snapshot, instance, **more):
    rds.api.restore_db_instance_from_db_snapshot(DBSnapshotIdentifier=snapshot, DBInstanceIdentifier=instance, **more)
    return DATABASES[engine](region, rds.wait_available(instance))


@pytest.mark.smoke("a backup restores", only="postgres")
def test_what_was_acknowledged_before_is_in_the_restored_instance(region, rds, made, engine):
    with Ledger(made[engine]) as ledger:
        before = ledger.acknowledged()
        take(rds, f"{engine}-1", engine)
        ledger.wait_for_more(5)
    if engine == "postgres":
        logs = "".join(path.read_text() for path in files_below(region.data, "/node.log"))
        assert "the standby is copied for a snapshot" in logs, "the primary has enough to do"
    written = [row for _, row in ledger.times[:before]]
    restored = restore(region, rds, engine, f"{engine}-1", f"{engine}-again", DBInstanceClass="db.t3.small")
    found = {row for (row,) in restored.ask("select id from ledger")}
    assert set(written) <= found, "rows are missing that were there before"
    assert found <= {row for notes in ledger._notes for row in notes.tried}
    restored.ask("insert into ledger values (-1)")
    assert rds.describe(f"{engine}-again")["DBInstanceClass"] == "db.t3.small"


def test_a_snapshot_whose_node_dies_is_taken_all_the_same(region, rds, made, engine, whole):
    made[engine].ask("create table kept (n int)")
    made[engine].ask("insert into kept values (7)")
    zone = faults.zone_of(region, engine, "primary")
    rds.api.create_db_snapshot(DBSnapshotIdentifier=f"{engine}-late", DBInstanceIdentifier=engine)
    faults.kill_zone(region, zone)
    region.zone("start", zone)
    until(lambda: status(rds, f"{engine}-late") == "available", TAKEN_S, "it is taken by who leads then")
    assert restore(region, rds, engine, f"{engine}-late", f"{engine}-kept").one("select n from kept") == 7


@pytest.mark.parametrize("program", DATABASES)
def test_a_later_snapshot_stores_what_changed_and_outlives_the_one_that_it_shares_with(make_region, program):
    region = make_region()
    region.start()
    rds = Rds(region)
    database = DATABASES[program](region, rds.create("shop", Engine=program, BackupRetentionPeriod=0))
    database.ask("create table noise (id int primary key, body text)")
    noise = random.Random(1)
    with database.connect() as session:
        for row in range(600):
            session.execute("insert into noise values (%s, %s)", (row, noise.randbytes(30_000).hex()))

    def stored():
        return sum(path.stat().st_size for path in files_below(region.data / "archive/rds/snapshot"))

    if program == "postgres":
        # Autovacuum would otherwise mark every page, perhaps between the two snapshots.
        database.ask("vacuum (freeze, analyze) noise")
    # An engine may write its pages only when it stops.
    rds.api.reboot_db_instance(DBInstanceIdentifier="shop")
    rds.wait_available("shop")
    take(rds, "first", "shop")
    first = stored()
    database.ask("create table later as select 7 as n")
    rds.wait_available("shop")
    take(rds, "second", "shop")
    assert 0 < stored() - first < first / 2
    rds.api.delete_db_snapshot(DBSnapshotIdentifier="first")
    until(lambda: len(rds.api.describe_db_snapshots()["DBSnapshots"]) == 1, 30, "the first one is gone")
    restored = restore(region, rds, program, "second", "again", BackupRetentionPeriod=0)
    assert (restored.one("select sum(length(body)) from noise"), restored.one("select n from later")) == (36_000_000, 7)
    rds.api.delete_db_snapshot(DBSnapshotIdentifier="second")
    until(lambda: not files_below(region.data / "archive/rds/snapshot"), 30, "nothing of either stays")
    region.stop()


def test_an_instance_goes_once_its_last_snapshot_is_there(region, rds, made, engine):
    name = f"{engine}-going"
    DATABASES[engine](region, rds.create(name, Engine=engine)).ask("create table last_words as select 7 as n")
    rds.wait_available(name)
    rds.api.delete_db_instance(DBInstanceIdentifier=name, FinalDBSnapshotIdentifier=f"{name}-last")
    rds.wait_deleted(name)
    assert status(rds, f"{name}-last") == "available"
    restored = restore(region, rds, engine, f"{name}-last", name)
    assert restored.one("select n from last_words") == 7


def test_a_snapshot_that_goes_leaves_nothing_in_the_archive(region, rds, made):
    archive = region.data / "archive/rds/snapshot"

    def manual():
        return rds.api.describe_db_snapshots(SnapshotType="manual")["DBSnapshots"]

    def stored():
        return {path.name for path in archive.iterdir() if files_below(path)}

    take(rds, "unwanted", "postgres")
    before, taken = stored(), manual()
    for snapshot in taken:
        rds.api.delete_db_snapshot(DBSnapshotIdentifier=snapshot["DBSnapshotIdentifier"])
    until(lambda: not manual(), 30, "they are gone")
    assert len(before - stored()) >= len(taken) > 0, "what they had is gone, too"
    code, _, _ = error_of(rds.api.describe_db_snapshots, DBSnapshotIdentifier="unwanted")
    assert code == "DBSnapshotNotFound"


def test_without_an_archive_a_snapshot_fails_and_the_instance_stays(make_region):
    region = make_region(**{"archive.folder": "/proc/no-such-folder"})
    region.start()
    rds = Rds(region)
    database = Database(region, rds.create("kept"))
    rds.api.create_db_snapshot(DBSnapshotIdentifier="s", DBInstanceIdentifier="kept")
    until(lambda: status(rds, "s") == "failed", TAKEN_S, "it fails")
    events = rds.api.describe_events(SourceType="db-snapshot", SourceIdentifier="s")["Events"]
    assert any("no archive is configured on node" in event["Message"] for event in events)
    rds.api.delete_db_instance(DBInstanceIdentifier="kept", FinalDBSnapshotIdentifier="last")
    until(lambda: status(rds, "last") == "failed", TAKEN_S, "the last one fails, too")
    rds.wait_available("kept")
    assert database.one("select 1") == 1
