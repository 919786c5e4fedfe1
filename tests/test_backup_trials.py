"""The newest backup of each instance is restored for a test, and what is wrong with it is told."""

import pytest
from harness.aws import Rds
from harness.database import Database
from harness.files import files_below
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = pytest.mark.rotates("waits for backups and restores")

DATABASES = {"postgres": Database, "mysql": MysqlDatabase}
WITHIN_S = 90


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(backup_trial_every_ms=8_000)
    region.start()
    return region


@pytest.fixture(scope="module")
def rds(region):
    return Rds(region)


def is_stored_data(path):
    return path.suffix == ".log" or ("snapshot" in path.parts and path.stat().st_size > 100_000)


@pytest.mark.parametrize("engine", DATABASES)
@pytest.mark.always("README: backups are tried each day", only="postgres")
def test_backups_are_tried_and_a_damaged_one_is_told_of(region, rds, engine):
    database = DATABASES[engine](region, rds.create(engine, Engine=engine))
    database.ask("create table kept (n int primary key, t varchar(40))")
    database.ask("insert into kept values (1, 'a'), (2, 'b')")
    if engine == "postgres":
        database.ask("create table parts (n int primary key) partition by range (n)")

    def row():
        return next(row for row in region.json("backups") if row["id"] == engine)

    until(lambda: row()["proved_at"], WITHIN_S, "a backup was restored")
    assert row()["failure"] is None and row()["earliest"] < row()["latest"]
    rds.wait_event(engine, "was restored for a test")
    # The next one may have begun.
    until(lambda: not files_below(region.data, "/trials/*/*"), 60, "nothing of it stays", pause=0.05)

    archive = region.data / "archive/rds"
    (base,) = rds.api.describe_db_snapshots(DBInstanceIdentifier=engine, SnapshotType="automated")["DBSnapshots"]
    assert base["Status"] == "available"
    for packed in [path for path in files_below(archive) if is_stored_data(path)]:
        content = bytearray(packed.read_bytes())
        content[len(content) // 2] ^= 1
        packed.write_bytes(content)
    rds.wait_event(engine, "could not be restored for a test", WITHIN_S)
    until(lambda: row()["failure"], WITHIN_S, "the command says so, too")
    assert database.one("select count(*) from kept") == 2, "the instance itself serves on"
    proved_at = row()["proved_at"]
    until(lambda: row()["proved_at"] != proved_at, WITHIN_S, "a new snapshot and the log after it are whole")
    rds.delete(engine)


def test_an_instance_that_is_stopped_leaves_a_snapshot_on_request(rds):
    rds.create("pause")
    rds.api.stop_db_instance(DBInstanceIdentifier="pause", DBSnapshotIdentifier="before")
    rds.wait("pause", lambda found: found["DBInstanceStatus"] == "stopped", "stopped")
    taken = rds.api.describe_db_snapshots(DBSnapshotIdentifier="before")["DBSnapshots"][0]
    assert taken["Status"] == "available"
    rds.api.start_db_instance(DBInstanceIdentifier="pause")
    rds.wait_available("pause")
