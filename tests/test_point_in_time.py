"""Restores of DB instances to any second: over a failover, of instances that are gone, and what is refused."""

import datetime
import time

import pytest
from harness import faults, roots
from harness.aws import error_of
from harness.database import Database
from harness.files import files_below
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = [
    pytest.mark.rotates("waits for backups and restores"),
    pytest.mark.takes_turns("engine"),
]

DATABASES = {"postgres": Database, "mariadb": MysqlDatabase, "mysql": MysqlDatabase}
WITHIN_S = 90


@pytest.fixture(scope="module")
def made(region, rds):
    """One Multi-AZ instance of each engine, which the tests of this file share."""
    roots.add_mysql(region, rds)
    for engine in DATABASES:
        rds.ask_create(engine, Engine=engine, MultiAZ=True)
    return {engine: kind(region, rds.wait_available(engine, 180)) for engine, kind in DATABASES.items()}


@pytest.fixture(params=DATABASES)
def engine(request, made):
    return request.param


def now():
    return datetime.datetime.now(datetime.timezone.utc)


def a_second_later():
    """A moment that lies a second and more after what was done before, and before what is done next."""
    # MySQL's log knows whole seconds.
    apart = 1.1
    before = time.monotonic()
    until(lambda: time.monotonic() > before + apart, 5, "a second is over")
    moment = now()
    until(lambda: time.monotonic() > before + 2 * apart, 5, "another one is over")
    return moment


def wait_restorable(rds, name, moment):
    def restorable(found):
        latest = found.get("LatestRestorableTime")
        return latest and latest >= moment

    rds.wait(name, restorable, f"it can be restored to {moment}", WITHIN_S)


def restore(region, rds, source, name, **more):
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceIdentifier=source, TargetDBInstanceIdentifier=name, **more
    )
    return DATABASES[source](region, rds.wait_available(name))


def rows(database):
    return [row for (row,) in database.ask("select n from kept order by n")]


def test_a_last_commit_that_meets_the_archiver_is_restored(region, rds, made):
    wait_restorable(rds, "postgres", now())
    with made["postgres"].connect() as connection:
        connection.execute("create table last (n int)")
        ended = lambda: connection.execute("select pg_current_snapshot()::text").fetchone()
        before = ended()
        until(lambda: ended() != before, 30, "the archiver marks the log", pause=0.005)
        connection.execute("insert into last values (1)")
    wait_restorable(rds, "postgres", now())
    assert restore(region, rds, "postgres", "last", UseLatestRestorableTime=True).one("select count(*) from last") == 1
    rds.ask_delete("last")


@pytest.mark.always("README: backups restore to any second", only="postgres")
def test_any_second_comes_back_over_a_failover(region, rds, made, engine, whole):
    database = made[engine]
    wait_restorable(rds, engine, now())
    database.ask("create table kept (n int primary key)")
    moments = {}
    for row in range(1, 5):
        if row == 3:
            zone = faults.zone_of(region, engine, "primary")
            faults.kill_zone(region, zone)
            database.serves()
        database.ask(f"insert into kept values ({row})")
        moments[row] = a_second_later()
    region.zone("start", zone)
    database.ask("drop table kept")
    wait_restorable(rds, engine, moments[4])
    for row in (2, 4):
        back = restore(region, rds, engine, f"{engine}-{row}", RestoreTime=moments[row])
        assert rows(back) == list(range(1, row + 1)), f"as it was after row {row}"
    back.ask("insert into kept values (9)")
    wait_restorable(rds, engine, now())
    latest = restore(region, rds, engine, f"{engine}-latest", UseLatestRestorableTime=True)
    assert latest.one("select count(*) from information_schema.tables where table_name = 'kept'") == 0
    for name in (f"{engine}-2", f"{engine}-latest"):
        rds.ask_delete(name)


def test_an_instance_without_a_change_since_its_snapshot_is_restored(region, rds, engine):
    name = f"{engine}-idle"
    rds.create(name, Engine=engine)
    wait_restorable(rds, name, now())
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceIdentifier=name, TargetDBInstanceIdentifier=f"{name}-2", UseLatestRestorableTime=True
    )
    assert DATABASES[engine](region, rds.wait_available(f"{name}-2")).one("select 1") == 1
    for one in (name, f"{name}-2"):
        rds.ask_delete(one)


def test_the_backups_of_a_deleted_instance_are_kept_on_request(region, rds, made, engine):
    name = f"{engine}-4"
    resource = rds.describe(name)["DbiResourceId"]
    wait_restorable(rds, name, now())
    rds.api.delete_db_instance(DBInstanceIdentifier=name, SkipFinalSnapshot=True, DeleteAutomatedBackups=False)
    rds.wait_deleted(name)

    def backup(**filters):
        return rds.api.describe_db_instance_automated_backups(**filters)["DBInstanceAutomatedBackups"]

    (kept,) = backup(DbiResourceId=resource)
    assert (kept["Status"], kept["DBInstanceIdentifier"]) == ("retained", name)
    assert kept["RestoreWindow"]["EarliestTime"] < kept["RestoreWindow"]["LatestTime"]
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceAutomatedBackupsArn=kept["DBInstanceAutomatedBackupsArn"],
        TargetDBInstanceIdentifier=name,
        UseLatestRestorableTime=True,
    )
    assert 9 in rows(DATABASES[engine](region, rds.wait_available(name)))
    rds.api.delete_db_instance_automated_backup(DbiResourceId=resource)
    code, _, _ = error_of(rds.api.describe_db_instance_automated_backups, DbiResourceId=resource)
    assert code == "DBInstanceAutomatedBackupNotFound"
    log = region.data / f"archive/rds/instance-backup/{resource}"
    until(lambda: not files_below(log), 30, "its log is gone")


def test_a_restore_that_cannot_work_says_why(region, rds, made, engine):
    api = rds.api

    def refused(**more):
        asked = {"SourceDBInstanceIdentifier": engine, "TargetDBInstanceIdentifier": "x", **more}
        return error_of(api.restore_db_instance_to_point_in_time, **asked)

    latest = rds.describe(engine)["LatestRestorableTime"]
    code, _, why = refused(RestoreTime=latest + datetime.timedelta(hours=1))
    assert code == "InvalidParameterValue" and "later than" in why
    code, _, why = refused(RestoreTime=latest - datetime.timedelta(hours=5))
    assert code == "InvalidParameterValue" and "earlier than" in why
    assert refused()[0] == "InvalidParameterCombination"
    assert refused(RestoreTime=latest, UseLatestRestorableTime=True)[0] == "InvalidParameterCombination"
    assert refused(SourceDBInstanceIdentifier="nobody", UseLatestRestorableTime=True)[0] == "DBInstanceNotFound"
    code, _, _ = error_of(api.delete_db_instance_automated_backup, DbiResourceId=rds.describe(engine)["DbiResourceId"])
    assert code == "InvalidDBInstanceAutomatedBackupState"


def test_without_backups_there_is_nothing_to_restore_and_nothing_is_kept(region, rds, made, engine):
    resource = rds.describe(engine)["DbiResourceId"]
    rds.modify(engine, BackupRetentionPeriod=0)
    code, _, _ = error_of(
        rds.api.restore_db_instance_to_point_in_time,
        SourceDBInstanceIdentifier=engine,
        TargetDBInstanceIdentifier="x",
        UseLatestRestorableTime=True,
    )
    assert code == "PointInTimeRestoreNotEnabled"
    log = region.data / f"archive/rds/instance-backup/{resource}"
    until(lambda: not files_below(log), 30, "its log is gone")

    def automated():
        asked = {"DBInstanceIdentifier": engine, "SnapshotType": "automated"}
        return rds.api.describe_db_snapshots(**asked)["DBSnapshots"]

    until(lambda: not automated(), 30, "its automated snapshots are gone")
    rds.modify(engine, BackupRetentionPeriod=1)
    wait_restorable(rds, engine, now())
