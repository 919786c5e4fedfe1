"""The local files of encrypted resources: sealed where the file system can do it, and reported where not."""

import json

import pytest
import redis

from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds, error_of
from harness.caches import Caches, connect, primary_of
from harness.damage_steps import open_retired, retired
from harness.database import Database
from harness.disasters import warnings
from harness.disks import Disk, has_loop_devices
from harness.dynamodb import dynamodb, items_of, make_table, put
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = [
    pytest.mark.skipif(not (faults.is_root() and has_loop_devices()), reason="needs root and loop devices"),
    pytest.mark.rotates("details of security, beyond the main path"),
]

SECRET, PLAIN = "sealed-Zq8xW2vK", "plain-Jd5mR7tB"


@pytest.fixture
def on_disk(make_region):
    """Starts a region on an ext4 of its own. Its archive lies elsewhere."""
    made = []

    def start(feature, **settings):
        region = make_region(**settings)
        region.config.write_text(f'{region.config.read_text()}archive.folder = "{region.folder}/archive"\n')
        region.data.mkdir()
        made.append((region, Disk(region.folder / "disk", region.data, 3 << 30, ["-O", feature])))
        region.start()
        return made[-1]

    yield start
    for region, disk in made:
        region.close(keep=True)
        disk.unmount()
        disk.image.unlink()


def markers_on(disk):
    found, rest = set(), b""
    with disk.image.open("rb") as image:
        while block := image.read(1 << 24):
            found |= {marker for marker in (SECRET, PLAIN) if marker.encode() in rest + block}
            rest = block[-len(SECRET) :]
    return found


@pytest.mark.always("docs/design/security.md names it")
def test_the_disk_holds_no_plain_text_and_opens_again(on_disk):
    region, disk = on_disk("encrypt", require_sealed_storage=True)
    rds, caches, clusters = Rds(region), Caches(region), Clusters(region)
    rds.ask_create("pair", StorageEncrypted=True, MultiAZ=True)
    rds.ask_create("maria", StorageEncrypted=True, Engine="mariadb")
    sealed = primary_of(caches.create_group("sealed", replicas=0, AtRestEncryptionEnabled=True))
    connect(sealed).set("key", SECRET)
    connect(primary_of(caches.create_group("plain", replicas=0))).set("key", PLAIN)
    clusters.create("cluster", StorageEncrypted=True)
    # The error goes to the member's log, which is a local file.
    with pytest.raises(Database.ERRORS, match=SECRET):
        clusters.database("cluster").ask(f"select '{SECRET}'::int")
    databases = [Database(region, rds.wait_available("pair")), MysqlDatabase(region, rds.wait_available("maria"))]
    for database in databases:
        database.ask(f"create table kept as select '{SECRET}' as word")
    make_table(dynamodb(region), "orders")
    put(dynamodb(region), "orders", SECRET)
    assert warnings(region) == {}

    region.stop()
    disk.unmount()
    assert markers_on(disk) == {PLAIN}

    disk.mount()
    assert not list(region.data.glob("regions/*/nodes/*/members/*/data")), "the kernel has forgotten the keys"
    region.start()
    region.run("wait", "--timeout", 120, within=140)
    for database in databases:
        database.wait("select word from kept", SECRET)
    clusters.database("cluster").serves()
    assert items_of(dynamodb(region), "orders").keys() == {SECRET}
    until(lambda: connect(sealed).get("key") == SECRET, 30, "the cache has its data", quiet=(redis.RedisError,))


@pytest.mark.always("docs/design/security.md names it")
def test_a_host_that_cannot_seal_says_so_or_refuses(on_disk):
    region, _ = on_disk("^encrypt")
    rds, caches, clusters = Rds(region), Caches(region), Clusters(region)
    rds.ask_create("open", StorageEncrypted=True)
    caches.create_group("cache", replicas=0, AtRestEncryptionEnabled=True)
    clusters.create("cluster", StorageEncrypted=True)
    rds.wait_available("open")
    until(lambda: region.run("status").stdout.count("are not encrypted") == 3, 20, "the status names all three")
    findings = json.loads(region.run("doctor", "--json", check=False).stdout)
    assert [one["level"] for one in findings if "tune2fs -O encrypt" in one["found"]] == ["warning"] * 3

    region.stop()
    region.config.write_text(f"{region.config.read_text()}require_encrypted_storage = true\n")
    region.start()
    region.run("wait", "--timeout", 120, within=140)
    for events in (rds.events("open"), caches.events("cache"), clusters.events("cluster")):
        assert sum("are not encrypted" in event and "tune2fs" in event for event in events) == 1
    for code, _, sentence in (
        error_of(rds.ask_create, identifier="refused", StorageEncrypted=True),
        error_of(clusters.create, cluster="refused", StorageEncrypted=True),
        error_of(caches.create_group, identifier="refused", AtRestEncryptionEnabled=True),
    ):
        assert code == "InvalidParameterCombination" and "require_sealed_storage" in sentence
    caches.create_group("plain", replicas=0)
    caches.delete_group("cache")
    until(lambda: region.run("status").stdout.count("are not encrypted") == 2, 20, "a deleted resource has no warning")


def test_a_retired_copy_stays_encrypted_and_is_opened(on_disk):
    region, disk = on_disk("encrypt", require_sealed_storage=True)
    rds = Rds(region)
    database = Database(region, rds.create("pair", StorageEncrypted=True, MultiAZ=True))
    database.ask(f"create table kept as select '{SECRET}' as word")
    rds.api.modify_db_instance(DBInstanceIdentifier="pair", MultiAZ=False, ApplyImmediately=True)
    until(lambda: retired(database), 60, "the standby's copy is retired")
    region.stop()
    disk.unmount()
    assert markers_on(disk) == set()
    disk.mount()
    region.start()
    assert open_retired(database, "no longer placed", "opened").one("select word from kept") == SECRET
