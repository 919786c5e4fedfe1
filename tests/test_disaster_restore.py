"""A region comes back from its archive alone, and an archive keeps its histories apart."""

import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from harness import runbooks
from harness.aurora import Clusters
from harness.aws import Rds, client
from harness.caches import TOKEN, Caches, connect, follow_slots, primary_of
from harness.database import Database
from harness.disasters import flip, histories, lose_everything, restore, wait_archived, warnings, with_own_archive
from harness.dynamodb import dynamodb, eventually, index, items_of, make_table, put, set_recovery, wait_active
from harness.files import files_below
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import until
from harness.restores import moment
from harness.streams import StreamReader, stream_of

pytestmark = pytest.mark.rotates("loses and recovers whole regions")


@pytest.fixture
def site(make_region):
    region = with_own_archive(make_region())
    region.start()
    yield region
    region.close()


def fill(database, *numbers):
    database.ask("create table if not exists t (n int primary key)")
    for number in numbers:
        database.ask(f"insert into t values ({number})")


def rows(database):
    database.serves(90)
    return [number for (number,) in database.ask("select n from t order by n")]


def orders(region, *keys):
    """The client of a table with these keys, and the ARN of its backup `nightly`."""
    api = dynamodb(region)
    make_table(api, "orders")
    for key in keys:
        put(api, "orders", key)
    arn = api.create_backup(TableName="orders", BackupName="nightly")["BackupDetails"]["BackupArn"]
    wait_archived(region, "orders", since=0)
    return api, arn


def latest_of(api, name):
    api.restore_table_to_point_in_time(SourceTableName="orders", TargetTableName=name, UseLatestRestorableTime=True)
    wait_active(api, name)
    return set(items_of(api, name))


@pytest.mark.timeout(600)
def test_every_service_comes_back_with_its_names_and_secrets(site):
    rds, clusters, caches, tables = Rds(site), Clusters(site), Caches(site), dynamodb(site)
    rds.ask_create("shop", Tags=[{"Key": "team", "Value": "sales"}])
    caches.create_group("carts", replicas=1, wait=False, TransitEncryptionEnabled=True, AuthToken=TOKEN)
    more = {"GlobalSecondaryIndexes": [index("by-user", "user")], **stream_of("KEYS_ONLY")}
    make_table(tables, "orders", attributes={"user": "S"}, **more)
    make_table(tables, "scratch")
    set_recovery(tables, "orders")
    clusters.create("books")
    before = rds.wait_available("shop")
    databases = Database(site, before), clusters.database("books")
    cache = connect(primary_of(caches.wait_group("carts")), ssl=True, ssl_ca_certs=site.ca_file(), password=TOKEN)
    assert cache.pipeline(transaction=False).set("cart", "full").wait(1, 10_000).execute() == [True, 1]
    caches.api.create_snapshot(ReplicationGroupId="carts", SnapshotName="nightly")
    wait_archived(site, "shop", "books", "orders", "carts", since=0)
    for database in databases:
        fill(database, 1, 2)
    put(tables, "orders", "before", user="ann")
    wait_archived(site, "shop", "books", "orders")
    lose_everything(site)

    assert "whole" in runbooks.follow(site, "Prepare")
    printed = runbooks.follow(site, "All data is lost")
    assert ["scratch" in line for line in printed.splitlines() if "EMPTY" in line] == [True]
    assert [rows(database) for database in databases] == [[1, 2], [1, 2]]
    site.run("wait")
    assert cache.get("cart") == "full"
    after = rds.describe("shop")
    for field in ("DbiResourceId", "AvailabilityZone", "Endpoint", "TagList", "InstanceCreateTime"):
        assert after[field] == before[field]
    assert site.run("ca").stdout == site.ca_file().read_text()
    assert tables.scan(TableName="orders", IndexName="by-user")["Count"] == 1
    put(tables, "orders", "after")
    stream = StreamReader(site, tables.describe_table(TableName="orders")["Table"]["LatestStreamArn"])
    assert [record["dynamodb"]["Keys"]["pk"]["S"] for record in stream.read()] == ["after"]
    assert latest_of(tables, "again") == {"before", "after"}


@pytest.mark.timeout(1200)
def test_further_forms_come_back_three_times_and_after_an_interruption(site):
    rds, clusters, caches, tables = Rds(site), MysqlClusters(site), Caches(site), dynamodb(site)
    shop = Database(site, rds.create("shop", MultiAZ=True))
    wiki = MysqlDatabase(site, rds.create("wiki", Engine="mariadb", MultiAZ=True))
    replica = Database(site, rds.replica("reports", "shop"))
    clusters.create("books", members=2)
    group = caches.create_group("parts", NumNodeGroups=2, ReplicasPerNodeGroup=1)
    caches.create_memcached("pages", nodes=1)
    make_table(tables, "orders")
    set_recovery(tables, "orders")
    keys = {f"key-{number}": "kept" for number in range(50)}
    follow_slots(group).mset_nonatomic(keys)
    caches.api.create_snapshot(ReplicationGroupId="parts", SnapshotName="nightly")
    wait_archived(site, "parts", "shop", since=0)
    databases, moments = (shop, wiki, clusters.database("books")), []
    for number in (1, 2):
        for database in databases:
            database.serves(90)
            fill(database, number)
        put(tables, "orders", str(number))
        moments.append(moment())
        wait_archived(site, "shop", "wiki", "books", "orders")
        lose_everything(site)
        interrupt_restore(site)
        if number == 2:
            # The half-restored region is the last history, and has no backup of its own.
            shutil.rmtree(site.data)
        restore(site)
        site.start()
    assert [rows(database) for database in (*databases, replica)] == [[1, 2]] * 4
    site.run("wait", within=200)
    assert follow_slots(group).mget_nonatomic(list(keys)) == list(keys.values())
    assert latest_of(tables, "again") == {"1", "2"}
    runbooks.follow(site, "Something was dropped", BEFORE=moments[0].isoformat())
    assert rows(Database(site, rds.wait_available("shop-before"))) == [1]


def interrupt_restore(region):
    known = len(histories(region))
    command = [region.binary, "restore", "--key", "archive.key", "--config", region.config, "--data", region.data]
    with subprocess.Popen(command, cwd=region.folder, stdout=subprocess.PIPE, text=True) as process:
        assert any("done; restoring" in line for line in process.stdout)
        until(lambda: len(histories(region)) > known, 30, "the new history has a copy")
        process.send_signal(signal.SIGINT)
    assert process.returncode == 1


def test_a_restore_that_cannot_work_says_why_and_changes_nothing(site):
    api, _ = orders(site, "one")
    make_table(api, "other")
    site.stop()
    shutil.copy(site.data / "archive.key", site.folder)
    assert "is not empty" in restore(site, check=False).stderr
    shutil.rmtree(site.data)
    (site.folder / "foreign.key").write_text("quorate-key-1." + "7" * 64)
    (site.folder / "nothing").mkdir()
    (base,) = site.archive.glob("dynamodb/*/*/base/*/*.data/*")
    base.unlink()
    files = files_below(site.archive)
    for key, archive, why in [
        ("missing.key", "archive", "cannot read the archive's key"),
        ("config.toml", "archive", "this is not a key"),
        ("foreign.key", "archive", "the key opens no region"),
        ("archive.key", "nothing", "has no copy of a catalog"),
        ("archive.key", "archive", "table orders: the object"),
    ]:
        refused = site.run("restore", "--key", key, "--archive", archive, check=False)
        assert refused.returncode == 1 and why in refused.stderr
        assert not site.data.exists() and files_below(site.archive) == files
    verify = ("backups", "--archive", "archive", "--key", "archive.key", "--verify")
    assert "damaged backups: 1" in site.run(*verify, check=False).stderr
    newest = histories(site)[0]["written_at"]
    flip(max(site.archive.glob("catalog/*/*/*.data/*")), 20)
    assert histories(site)[0]["written_at"] < newest


def test_a_region_that_is_put_back_begins_a_history_of_its_own(site):
    api, arn = orders(site, "first")
    set_recovery(api, "orders")
    wait_archived(site, "orders")
    site.stop()
    subprocess.run(["cp", "-a", site.data, site.folder / "copy"], check=True)
    site.start()
    put(api, "orders", "abandoned")
    wait_archived(site, "orders")
    site.stop()
    of_original = set(files_below(site.archive))
    shutil.rmtree(site.data)
    (site.folder / "copy").rename(site.data)
    site.start()
    put(api, "orders", "new")
    eventually(lambda: list(warnings(site).values()), [["archive"]], "the leader's warning")
    api.delete_backup(BackupArn=arn)
    assert latest_of(api, "again") == {"first", "new"}
    site.stop()
    assert len(histories(site)) == 2
    assert of_original <= set(files_below(site.archive))


@pytest.mark.timeout(400)
def test_a_rehearsal_leaves_its_original_alone(site, make_region):
    api, arn = orders(site, "first")
    set_recovery(api, "orders")
    wait_archived(site, "orders")
    rehearsal = with_own_archive(make_region(), site.archive)
    shutil.copy(site.data / "archive.key", rehearsal.folder)
    restore(rehearsal)
    rehearsal.start()
    other = dynamodb(rehearsal)
    other.delete_backup(BackupArn=arn)
    put(other, "orders", "rehearsed")
    put(api, "orders", "real")
    assert latest_of(other, "again") == {"first", "rehearsed"}
    rehearsal.close()
    assert latest_of(api, "again") == {"first", "real"}
    site.run("backups", "--archive", site.archive, "--verify")
    site.stop()
    lose_everything(site)
    assert "ran side by side" in restore(site, check=False).stderr
    restore(site, "--history", min(histories(site), key=lambda history: history["since"])["history"])
    site.start()
    assert set(items_of(api, "orders")) == {"first", "real"}


@pytest.mark.timeout(600)
def test_another_region_fetches_single_backups_without_the_key(site, make_region):
    rds, clusters, caches = Rds(site), Clusters(site), Caches(site)
    _, arn = orders(site, "first")
    fill(Database(site, rds.create("shop", BackupRetentionPeriod=0)), 1)
    clusters.create("books")
    wait_archived(site, "books", since=0)
    fill(clusters.database("books"), 2)
    connect(primary_of(caches.create_group("carts", replicas=0))).set("cart", "full")
    rds.api.create_db_snapshot(DBInstanceIdentifier="shop", DBSnapshotIdentifier="nightly")
    rds.api.create_db_cluster_snapshot(DBClusterIdentifier="books", DBClusterSnapshotIdentifier="nightly")
    caches.api.create_snapshot(ReplicationGroupId="carts", SnapshotName="nightly")
    until(lambda: [row["name"] for row in histories(site)[0]["backups"]].count("nightly") == 4, 90, "four backups")
    site.stop()
    other = make_region()
    other.start()
    site.archive.rename(other.folder / "other-archive")
    shutil.copy(site.data / "archive.key", other.folder / "other.key")
    runbooks.follow(other, "One backup from another archive")
    for resource in ("shop", "books", "carts"):
        other.run("backups", "--archive", "other-archive", "--fetch", f"{resource}/nightly")
    shutil.rmtree(other.folder / "other-archive")
    api = client(other)
    api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="shop", DBSnapshotIdentifier="nightly")
    api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="books", SnapshotIdentifier="nightly", Engine=Clusters.ENGINE
    )
    dynamodb(other).restore_table_from_backup(BackupArn=arn, TargetTableName="orders")
    assert rows(Database(other, Rds(other).wait_available("shop"))) == [1]
    assert rows(Clusters(other).begin("books")) == [2]
    assert connect(primary_of(Caches(other).create_group("carts", 0, SnapshotName="nightly"))).get("cart") == "full"
    assert set(items_of(dynamodb(other), "orders")) == {"first"}


@pytest.mark.timeout(600)
def test_an_older_releases_archive_is_enough_once_this_release_has_run(make_region):
    site = with_own_archive(make_region())
    site.unpack(Path(__file__).parent / "stored/instances-1.tar.zst")
    (site.data / "archive").rename(site.archive)
    assert "has no copy of a catalog" in site.run("backups", "--archive", site.archive, check=False).stderr
    site.start()
    wait_archived(site, "blog")
    lose_everything(site)
    runbooks.follow(site, "All data is lost")
    rds = Rds(site)
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="old", DBSnapshotIdentifier="blog-1")
    for name, count in (("blog", 4), ("old", 3)):
        MysqlDatabase(site, rds.wait_available(name)).wait("select count(*) from kept", count, 90)
    site.close()
