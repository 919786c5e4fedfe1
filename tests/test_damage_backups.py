"""Damage does not reach new backups: neither from a copy, nor from an earlier backup."""

import os

import pytest

from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds
from harness.blue_green import open_region
from harness.damage import HARMS, content, flip
from harness.damage_steps import (
    ROWS,
    assert_both_copies_have_all,
    data_of,
    make_shop,
    scrub_cleanly,
    shops,
    table_file,
    wait_rebuilt,
)
from harness.items import dynamodb, ids, make_table
from harness.poll import holds, until
from harness.restores import restore, wait_restorable

pytestmark = [pytest.mark.rotates("damages backups"), pytest.mark.takes_turns("engine")]

POLLS = {"Delay": 1, "MaxAttempts": 120}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(standby_replace_after_ms=600_000)
    region.start()
    return region


@pytest.fixture
def shop(rds, whole):
    with shops(rds) as make:
        yield make


def objects(region, pattern):
    return set(region.data.glob(f"archive/rds/{pattern}"))


def damage_largest(files):
    flip(max(files, key=lambda file: file.stat().st_size), 50)


def rows_in_snapshot(rds, database, snapshot):
    rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier=snapshot, WaiterConfig=POLLS)
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier=snapshot, DBSnapshotIdentifier=snapshot)
    rows = type(database)(rds.region, rds.wait_available(snapshot)).one("select count(note) from sales")
    rds.delete(snapshot)
    rds.api.delete_db_snapshot(DBSnapshotIdentifier=snapshot)
    return rows


@pytest.mark.parametrize("part", ["instance-backup/*/**/00000000.log.data/*", "snapshot/**/*.data/*"])
def test_a_damaged_backup_gets_a_successor(region, rds, shop, part):
    before = objects(region, part)
    database = shop(MultiAZ=False)
    wait_restorable(rds, database.identifier)
    damage_largest(objects(region, part) - before)

    def snapshots():
        found = rds.api.describe_db_snapshots(DBInstanceIdentifier=database.identifier)["DBSnapshots"]
        return {it["SnapshotCreateTime"] for it in found if it["Status"] == "available"}

    first = snapshots()
    assert "damaged: instance" in region.run("scrub", database.identifier, check=False).stdout
    rds.wait_event(database.identifier, "A backup is damaged")
    until(lambda: snapshots() - first, 90, "a new snapshot is taken")
    assert (first <= snapshots()) == ("log" in part)
    region.run("scrub", database.identifier)
    restored = restore(rds, database, f"{database.identifier}-back")
    assert restored.one("select count(*) from sales") == ROWS
    rds.delete(restored.identifier)


def test_a_bad_page_of_a_map_holds_up_neither_a_replica_nor_a_snapshot(rds, whole):
    shop = make_shop(rds, "maps", MultiAZ=False)
    shop.ask("vacuum sales")
    shop.ask("checkpoint")
    table = table_file(shop, "primary")
    flip(table.with_name(f"{table.name}_fsm"), 100)
    type(shop)(shop.region, rds.replica("maps-reads", "maps")).wait("select count(*) from sales", ROWS)
    flip(table.with_name(f"{table.name}_vm"), 100)
    rds.wait_available("maps")
    rds.api.create_db_snapshot(DBInstanceIdentifier="maps", DBSnapshotIdentifier="maps")
    rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="maps", WaiterConfig={"Delay": 1})
    for name in ("maps-reads", "maps"):
        rds.delete(name)


def test_files_that_the_engine_may_not_read_do_not_hold_up_a_replica(rds, whole):
    shop = make_shop(rds, "shut", MultiAZ=False)
    data_of(shop, "primary").joinpath("base/1/PG_VERSION").chmod(0)
    os.chown(data_of(shop, "primary") / "base/1/pg_filenode.map", os.getuid(), os.getgid())
    type(shop)(shop.region, rds.replica("shut-reads", "shut")).wait("select count(*) from sales", ROWS)
    scrub_cleanly(shop)
    for name in ("shut-reads", "shut"):
        rds.delete(name)


def test_a_scrub_finds_damage_in_the_grants_of_mariadb(region, rds, whole):
    shop = make_shop(rds, "grants", "mariadb")
    scrub_cleanly(shop)
    flip(data_of(shop, "standby") / "mysql/tables_priv.MAD", 8_300)
    assert "tables_priv.MAD" in region.run("scrub", "grants", check=False).stdout
    wait_rebuilt(shop)
    rds.delete("grants")


@pytest.mark.parametrize("harm", ["flipped", "missing"])
def test_a_scrub_finds_a_damaged_history_of_timelines(region, rds, shop, harm):
    database = shop("postgres")
    assert_both_copies_have_all(database)
    faults.wait_in_sync(region, database.identifier)
    scrub_cleanly(database)
    HARMS[harm](data_of(database, "standby") / "pg_wal/00000002.history", 2, b"")
    assert "00000002.history" in region.run("scrub", database.identifier, check=False).stdout
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


def test_a_scrub_reads_the_backups_from_before_a_rename(region, rds, whole):
    before = objects(region, "snapshot/**/*.data/*")
    wait_restorable(rds, make_shop(rds, "former", MultiAZ=False).identifier)
    rds.wait_available("former")
    rds.modify("former", NewDBInstanceIdentifier="renamed")
    damage_largest(objects(region, "snapshot/**/*.data/*") - before)
    assert "damaged: instance" in region.run("scrub", "renamed", check=False).stdout
    rds.delete("renamed")


def test_a_manual_snapshot_shares_no_damaged_pack(region, rds, shop):
    before = objects(region, "snapshot/**/*.data/*")
    database = shop(MultiAZ=False)
    wait_restorable(rds, database.identifier)
    damage_largest(objects(region, "snapshot/**/*.data/*") - before)
    rds.wait_available(database.identifier)
    rds.api.create_db_snapshot(DBInstanceIdentifier=database.identifier, DBSnapshotIdentifier="manual")
    assert rows_in_snapshot(rds, database, "manual") == ROWS


def test_a_manual_snapshot_of_a_cluster_builds_on_no_damaged_one(region, whole):
    clusters = Clusters(region)
    clusters.create("orders")
    clusters.database("orders").ask("create table sales as select generate_series(1, 500) n")
    for name in ("first", "second"):
        clusters.wait("orders", lambda it: it["Status"] == "available" and "LatestRestorableTime" in it, "backed up")
        clusters.api.create_db_cluster_snapshot(DBClusterIdentifier="orders", DBClusterSnapshotIdentifier=name)
        waiter = clusters.api.get_waiter("db_cluster_snapshot_available")
        waiter.wait(DBClusterSnapshotIdentifier=name, WaiterConfig=POLLS)
        if name == "first":
            damage_largest(objects(region, "cluster-snapshot/**/*.data/*"))
    clusters.api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="again", SnapshotIdentifier="second", Engine="aurora-postgresql"
    )
    assert clusters.begin("again").one("select count(*) from sales") == 500
    for name in ("again", "orders"):
        clusters.delete(name)


@pytest.mark.parametrize("role", ["primary", "standby"])
def test_a_final_snapshot_comes_from_the_intact_copy(region, rds, role):
    database = make_shop(rds, f"closing-{role}")
    wait_restorable(rds, database.identifier)
    scrub_cleanly(database)
    os.truncate(table_file(database, role), 8192)

    name = database.identifier

    def is_deleted_with(snapshot):
        def has_ended():
            return name not in rds.identifiers() or any("is not deleted" in event for event in rds.events(name))

        rds.wait_available(name)
        rds.api.delete_db_instance(DBInstanceIdentifier=name, FinalDBSnapshotIdentifier=snapshot)
        until(has_ended, 120, "the deletion has ended")
        return name not in rds.identifiers()

    final = f"final-{role}"
    # A damaged primary refuses, unless its standby leads before the snapshot's last attempt.
    if not is_deleted_with(final):
        assert role == "primary"
        wait_rebuilt(database)
        rds.wait_available(name)
        final = "final-again"
        rds.api.delete_db_instance(DBInstanceIdentifier=name, FinalDBSnapshotIdentifier=final)
        rds.wait_deleted(name)
    assert rows_in_snapshot(rds, database, final) == ROWS


@pytest.mark.parametrize(("engine", "log"), [("postgres", "pg_wal/0*"), ("mariadb", "binlog.0*")])
def test_a_damaged_log_is_not_archived(region, rds, shop, engine, log):
    database = shop(engine)
    wait_restorable(rds, database.identifier)
    data, text = data_of(database, "primary"), b"a late row"
    # The log has just been archived, and its next piece is seconds away.
    database.ask("insert into sales values (%s, %s)", ROWS, text.decode())
    # PostgreSQL writes its log's last page again from memory.
    database.ask("update sales set note = 'y' where n < %s", ROWS)
    (file,) = [file for file in data.glob(log) if text in content(file)]
    flip(file, content(file).index(text))
    rds.wait_event(database.identifier, "damaged")
    restored = restore(rds, database, f"{database.identifier}-back")
    assert restored.one("select count(*) from sales") == ROWS + 1
    rds.delete(restored.identifier)


def test_a_deleted_table_leaves_no_damaged_backup(region, whole):
    tables = dynamodb(region)
    make_table(tables, "orders")
    tables.put_item(TableName="orders", Item={"id": {"S": "first"}})
    recovery = {"PointInTimeRecoveryEnabled": True}
    tables.update_continuous_backups(TableName="orders", PointInTimeRecoverySpecification=recovery)
    until(lambda: "orders" in region.run("backups").stdout, 60, "the table is backed up", pause=1)
    damage_largest(set(region.data.glob("archive/**/base/**/*.data/*")) - objects(region, "**/*"))
    tables.delete_table(TableName="orders")
    tables.get_waiter("table_not_exists").wait(TableName="orders", WaiterConfig=POLLS)
    (left,) = tables.list_backups(TableName="orders", BackupType="SYSTEM")["BackupSummaries"]
    tables.restore_table_from_backup(TargetTableName="again", BackupArn=left["BackupArn"])
    tables.get_waiter("table_exists").wait(TableName="again", WaiterConfig=POLLS)
    assert ids(tables, "again") == {"first": 1}


@pytest.mark.parametrize("engine", ["mariadb", "mysql"])
def test_a_restore_has_what_a_standbys_binary_log_has_lost(make_region, engine):
    region = open_region(make_region, engine, ["8.4"], standby_replace_after_ms=600_000)
    rds = Rds(region)
    database = make_shop(rds, "shop", engine)

    def lose_end_of_log(first, fails_over):
        """The standby's tables keep five rows that its log loses."""
        primary, standby = faults.wait_in_sync(region, "shop")
        log = max(data_of(database, "standby").glob("binlog.[0-9]*"))
        length = log.stat().st_size
        for n in range(first, first + 5):
            database.ask(f"insert into sales values ({n}, 'late')")
        wait_restorable(rds, "shop")
        holds(region.zones, 3, "the standby applies them, and records what it has received")
        zones = [standby, primary] if fails_over else [standby]
        for zone in zones:
            region.zone("kill", zone)
        os.truncate(log, length)
        region.zone("start", standby)
        if fails_over:
            database.wait("select count(*) from sales", first + 5, 90)
            region.zone("start", primary)

    lose_end_of_log(ROWS, fails_over=False)
    wait_rebuilt(database)
    lose_end_of_log(ROWS + 5, fails_over=True)
    database.ask("insert into sales values (-1, 'last')")
    assert restore(rds, database, "back").one("select count(*) from sales") == ROWS + 11
    assert "has lost transactions" in str(rds.events("shop"))
    region.close()
