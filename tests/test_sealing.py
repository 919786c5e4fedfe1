"""Stored bytes cannot be read without their keys."""

import json
import random
import secrets
import shutil
import subprocess
from pathlib import Path

import pytest

from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds, client
from harness.caches import Caches, connect, primary_of
from harness.database import Database
from harness.disasters import cut_power, lose_everything, restore, wait_archived, warnings, with_own_archive
from harness.disks import Disk, has_loop_devices
from harness.dynamodb import dynamodb, index, items_of, make_table, put, set_recovery
from harness.poll import until
from harness.sealing import files_with, unsealed_objects

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

# Random bytes, because compression would hide a word.
# `stored/volumes-2` has them twice, in the encrypted cluster `books`.
MARKER = random.Random(1).randbytes(1500)
WORD = secrets.token_hex(16)


def new_key(region, name):
    file = region.folder / name
    file.write_text(f"quorate-key-1.{secrets.token_hex(32)}\n")
    return file


def test_an_older_cluster_and_its_backups_get_sealed_through_crashes(make_region):
    """It comes before `marked`, which would take the stored cluster's port."""
    region = make_region()
    region.unpack(Path(__file__).parent / "stored/volumes-2.tar.zst")
    assert {".log", ".pages", ""} == {file.suffix for file in files_with(region, region.data, MARKER[700:732])}
    for _ in range(2):
        region.start()
        cut_power(region)
    region.start()
    until(lambda: not files_with(region, region.data, MARKER[700:732]), 120, "no file shows the marker", pause=3)
    # Its backups also outlast a change of the archive's key.
    (region.data / "archive.key").unlink()
    region.run("region", "archive-key")
    region.stop()
    region.run("backups", "--archive", region.data / "archive", "--verify")
    region.start()
    clusters = Clusters(region)
    clusters.api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="copy", SnapshotIdentifier="nightly", Engine=clusters.ENGINE
    )
    clusters.begin("copy")
    for name in ("books", "copy"):
        clusters.wait_running(name)
        assert clusters.database(name).ask("select mark from marks") == [(MARKER,)] * 2
    migrating = {"unsealed data", "unsealed backups"}
    until(lambda: all(map(migrating.isdisjoint, warnings(region).values())), 60, "the warnings end", pause=1)
    region.stop()


@pytest.mark.skipif(not (faults.is_root() and has_loop_devices()), reason="needs root and loop devices")
def test_a_nearly_full_disk_delays_the_sealing_and_loses_nothing(make_region):
    region = make_region()
    region.data.mkdir()
    disk = Disk(region.folder / "disk", region.data, 3 << 30)
    try:
        region.unpack(Path(__file__).parent / "stored/volumes-2.tar.zst")
        spare = region.data / "spare"
        spare.write_bytes(bytes(250 << 20))
        disk.fill()
        spare.unlink()
        region.start()
        until(lambda: "MB of free space" in str(region.status()["nodes"]), 60, "the nodes ask for space", pause=1)
        cut_power(region)
        disk.free()
        region.start()
        until(lambda: not files_with(region, region.data, MARKER[700:732]), 120, "no file shows the marker", pause=3)
        Clusters(region).wait_running("books")
        assert Clusters(region).database("books").ask("select mark from marks") == [(MARKER,)] * 2
    finally:
        region.close(keep=True)
        disk.unmount()


@pytest.fixture(scope="module")
def marked(make_region):
    region = make_region(aurora_backup_every_ms=500)
    with region.config.open("a") as config:
        config.write(f'root_key.file = "{new_key(region, "root.key")}"\n')
    with_own_archive(region).start()
    rds, clusters, caches, tables = Rds(region), Clusters(region), Caches(region), dynamodb(region)
    rds.ask_create("shop", StorageEncrypted=True, BackupRetentionPeriod=1)
    clusters.create("books", members=2, StorageEncrypted=True)
    group = caches.create_group("carts", replicas=1, AtRestEncryptionEnabled=True)
    stream = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
    indexes = {"attributes": {"pk": "S", "by": "S"}, "GlobalSecondaryIndexes": [index("by-by", "by")]}
    make_table(tables, "orders", StreamSpecification=stream, **indexes)
    set_recovery(tables, "orders")
    tables.put_item(TableName="orders", Item={"pk": {"S": "a"}, "by": {"S": "b"}, "mark": {"B": MARKER}})
    client(region, "secretsmanager").create_secret(Name="own", SecretString=WORD)
    connect(primary_of(group)).set("mark", MARKER)
    for database in (Database(region, rds.wait_available("shop")), clusters.database("books")):
        database.ask("create table marks (mark bytea)")
        database.ask(f"insert into marks values (decode('{MARKER.hex()}', 'hex'))")
    tables.create_backup(TableName="orders", BackupName="nightly")
    caches.api.create_snapshot(ReplicationGroupId="carts", SnapshotName="nightly")
    wait_archived(region, "shop", "books", "orders")
    rds.wait_available("shop")
    rds.api.create_db_snapshot(DBInstanceIdentifier="shop", DBSnapshotIdentifier="nightly")
    rds.api.create_db_cluster_snapshot(DBClusterIdentifier="books", DBClusterSnapshotIdentifier="nightly")
    for waiter in ("db_snapshot_available", "db_cluster_snapshot_available"):
        rds.api.get_waiter(waiter).wait(WaiterConfig={"Delay": 1})
    wait_archived(region, "carts", since=0)
    yield region
    region.stop()


@pytest.mark.always("docs/design/security.md names it")
def test_no_file_shows_a_marker_but_those_of_instances_and_caches(marked):
    assert Clusters(marked).database("books", reader=True).ask("select mark from marks") == [(MARKER,)]
    markers = MARKER[700:732], WORD.encode(), marked.env()["AWS_SECRET_ACCESS_KEY"].encode()
    found = files_with(marked, marked.data / "regions", *markers)
    # The engines' own files are the file system's to seal. They also prove that the search finds a marker.
    assert {file.relative_to(marked.data).parts[4] for file in found} - {"caches"} == {"members"}, found
    assert files_with(marked, marked.archive, *markers) == []
    for service in ("rds", "dynamodb", "elasticache"):
        assert unsealed_objects(marked.archive / service) == []


def test_encrypted_backups_need_the_key_and_bring_the_region_back(marked):
    lose_everything(marked)
    verify = ("backups", "--archive", marked.archive, "--verify")
    assert "with --key" in marked.run(*verify, check=False).stderr
    assert "the key opens no region" in marked.run(*verify, "--key", "root.key", check=False).stderr
    marked.run(*verify, "--key", "archive.key")
    new_key(marked, "root.key")
    restore(marked)
    marked.start()
    Clusters(marked).wait_running("books")
    for database in (Database(marked, Rds(marked).wait_available("shop")), Clusters(marked).database("books")):
        assert database.ask("select mark from marks") == [(MARKER,)]
    assert items_of(dynamodb(marked), "orders")["a"]["mark"]["B"] == MARKER
    assert connect(primary_of(Caches(marked).wait_group("carts"))).strlen("mark") == len(MARKER)
    assert client(marked, "secretsmanager").get_secret_value(SecretId="own")["SecretString"] == WORD


def root_key_level(region):
    findings = json.loads(region.run("doctor", "--json", check=False).stdout)
    return next(finding["level"] for finding in findings if finding["check"] == "root key")


@pytest.mark.always("docs/design/security.md names it")
def test_a_root_key_is_added_and_changed_and_a_wrong_one_changes_nothing(make_region):
    region = make_region()
    first, second = new_key(region, "first"), new_key(region, "second")
    region.start()
    make_table(dynamodb(region), "orders")
    put(dynamodb(region), "orders", "a")
    region.stop()
    shutil.move(region.data / "archive.key", region.folder)
    assert root_key_level(region) == "warning"
    region.wrapper = ["env", f"CREDENTIALS_DIRECTORY={region.folder}"]
    for config in (
        f'root_key.file = "{first}"',
        f'root_key.command = ["cat", "{second}"]\nformer_root_key.file = "{first}"',
        'root_key.credential = "second"',
    ):
        region.config.write_text(config)
        region.start()
        assert items_of(dynamodb(region), "orders").keys() == {"a"}
        region.stop()
    assert root_key_level(region) == "ok" and files_with(region, region.data, b"quorate-key-1.") == []
    before = {file: file.stat().st_mtime_ns for file in region.data.rglob("*")}
    for config, why in (
        ("", "set `root_key`"),
        (f'root_key.file = "{first}"', "the root key does not open"),
        (f'root_key.file = "{first}-gone"', "No such file"),
        ('root_key.file = "/dev/zero"', "this is not a key"),
        ('root_key.command = ["false"]', "`false` failed"),
        ('root_key.credential = "second"', "LoadCredential=second"),
    ):
        region.config.write_text(config)
        refused = subprocess.run(region.up_command(), capture_output=True, text=True, timeout=30, check=False)
        assert refused.returncode == 1 and why in refused.stderr
    assert {file: file.stat().st_mtime_ns for file in region.data.rglob("*")} == before
