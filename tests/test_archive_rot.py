"""Harm to the archive's objects that no restore of a resource reads: copies of the catalog, checksums and listings."""

import itertools
import os

import pytest

from harness.aurora import Clusters
from harness.aws import Rds
from harness.database import Database
from harness.disasters import HARMS, histories, lose_everything, restore, wait_archived, with_own_archive
from harness.dynamodb import dynamodb, items_of, make_table, put, wait_active
from harness.files import files_below
from harness.poll import until

pytestmark = [pytest.mark.rotates("waits for backups and restores"), pytest.mark.timeout(600)]

WITHIN_S = 120
# An object is two files.
EACH_HARM = list(itertools.product(("description", "bytes"), HARMS))


def file_of(description, part):
    return description if part == "description" else next(description.with_suffix(".data").iterdir())


def damage(file, harm):
    HARMS[harm](file, file.stat().st_size // 2)


def test_a_damaged_copy_of_the_catalog_gives_way_to_the_one_before(make_region):
    region = with_own_archive(make_region())
    region.start()
    tables = dynamodb(region)
    make_table(tables, "orders")
    items = {"a": put(tables, "orders", "a")}
    arn = tables.create_backup(TableName="orders", BackupName="nightly")["BackupDetails"]["BackupArn"]
    wait_archived(region, "orders", since=0)
    with_backup = histories(region)[-1]["written_at"]
    make_table(tables, "later")
    until(lambda: histories(region)[-1]["written_at"] > with_backup, WITHIN_S, "there is a newer copy", pause=0.5)
    lose_everything(region)

    *older, newest = sorted(files_below(region.archive / "catalog", ".meta"))
    (intact,) = histories(region)
    for description, (part, harm) in itertools.product((older[-1], newest), EACH_HARM):
        file = file_of(description, part)
        whole = file.read_bytes()
        damage(file, harm)
        (found,) = histories(region)
        if description == newest:
            assert with_backup <= found["written_at"] < intact["written_at"], f"{harm} {file}"
            assert found["backups"] == intact["backups"], f"{harm} {file}"
        else:
            assert found == intact, f"{harm} {file}"
        file.write_bytes(whole)

    damage(file_of(newest, "bytes"), "flip")
    restore(region)
    region.start()
    tables = dynamodb(region)
    tables.restore_table_from_backup(TargetTableName="again", BackupArn=arn)
    wait_active(tables, "again")
    assert items_of(tables, "again") == items


def test_damaged_checksums_fail_their_trial_and_no_later_one(make_region):
    region = with_own_archive(make_region(backup_trial_every_ms=3_000))
    region.start()
    rds = Rds(region)
    Database(region, rds.create("shop")).ask("create table t as select 1 n")

    def checksums():
        return set(files_below(region.archive, "/checksums/*.meta"))

    def verdicts():
        return [event for event in rds.events("shop") if "for a test" in event]

    for part, harm in EACH_HARM:
        before = checksums()
        # The trial reads them once the log of their time is archived.
        (description,) = until(lambda before=before: checksums() - before, WITHIN_S, "checksums are taken", pause=0.005)
        damage(file_of(description, part), harm)
        name = description.stem
        verdict = until(
            lambda name=name: next((it for it in verdicts() if name in it), None), WITHIN_S, f"{name} fails"
        )
        assert "could not be restored" in verdict and "differs" not in verdict, f"{harm} {part}"
    until(lambda: "Compared with the source" in verdicts()[-1], WITHIN_S, "a later trial passes")


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse")
def test_a_snapshot_after_a_damaged_listing_has_every_row(make_region):
    region = with_own_archive(make_region(aurora_backup_every_ms=500))
    region.start()
    clusters = Clusters(region)
    clusters.create("books")
    books = clusters.database("books")
    books.ask("create table t as select generate_series(1, 1000) n")
    wait_archived(region, "books")

    def listings():
        return set(files_below(region.archive, "/listing.json.meta"))

    def full_copies():
        return region.log_tail(100_000).count("a snapshot cannot build on the last one")

    def snapshot(name):
        before = listings()
        clusters.wait("books", lambda found: found["Status"] == "available", "available")
        clusters.api.create_db_cluster_snapshot(DBClusterIdentifier="books", DBClusterSnapshotIdentifier=name)
        waiter = clusters.api.get_waiter("db_cluster_snapshot_available")
        waiter.wait(DBClusterSnapshotIdentifier=name, WaiterConfig={"Delay": 1, "MaxAttempts": WITHIN_S})
        (listing,) = listings() - before
        return listing

    listing = snapshot("intact")
    assert full_copies() == 0
    names = [f"{harm}-{part}" for part, harm in EACH_HARM]
    for number, (part, harm) in enumerate(EACH_HARM, 1):
        damage(file_of(listing, part), harm)
        books.ask("insert into t values (0)")
        listing = snapshot(names[number - 1])
        assert full_copies() == number, f"{harm} {part}"
    # Only now, as restored clusters write listings of their own.
    for number, name in enumerate(names, 1):
        named = {"DBClusterIdentifier": name, "SnapshotIdentifier": name}
        clusters.api.restore_db_cluster_from_snapshot(**named, Engine=clusters.ENGINE)
        assert clusters.begin(name).ask("select count(*), sum(n) from t") == [(1000 + number, 500_500)]
