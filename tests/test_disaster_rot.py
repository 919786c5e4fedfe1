"""Damaged files of a node are refilled from the other zones, and never give wrong answers."""

import itertools
import os
import random
import re
import zlib

import pytest

from harness import runbooks
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches
from harness.disasters import HARMS, flip, wait_archived, warnings, with_own_archive
from harness.dynamodb import dynamodb, items_of, make_table, put, set_recovery
from harness.files import files_below
from harness.poll import holds, until

pytestmark = pytest.mark.rotates("loses and recovers whole regions")

NODE = "us-east-1b-1"
LOGS = ("raft", "dynamodb/log/log")
# No restore of a resource reads these. test_archive_rot.py harms them.
NOT_RESTORED = {"catalog", "checksums", "listing.json.data", "listing.json.meta"}
SEED = int(os.environ.get("SEED", "38"))


def with_items(region):
    region.start()
    tables = dynamodb(region)
    make_table(tables, "orders")
    items = {f"needle-{number}": put(tables, "orders", f"needle-{number}") for number in range(30)}
    region.run("wait")
    return tables, items


def head(path):
    with path.open("rb") as file:
        return file.read(1 << 22).rstrip(b"\0")


def rot(region, node, store):
    (journal,) = (region.node_folder(node) / store).glob("*.jnl")
    # All values that one process seals begin with the same format byte and salt.
    content = head(journal)
    start = max(set(re.findall(rb"(?s)\xe5.{12}", content)), key=content.count)
    flip(journal, content.index(start, len(content) // 2))


def test_damaged_copies_are_set_aside_at_the_start_and_refilled(make_region):
    region = make_region()
    tables, items = with_items(region)
    region.kill_node(NODE)
    for store in LOGS:
        rot(region, NODE, store)
    region.start_node(NODE)
    until(lambda: warnings(region) == {NODE: ["set aside"]}, 30, "the node says so")
    assert len(list(region.node_folder(NODE).glob("*.damaged-*"))) == 2
    assert "A damaged copy was set aside" in runbooks.follow(region, "A file is damaged")
    until(lambda: not warnings(region), 30, "the warning is over")
    region.zone("kill", "us-east-1a")
    assert items_of(tables, "orders") == items
    make_table(tables, "later")
    region.close()


@pytest.mark.timeout(400)
def test_the_scrub_heals_two_running_nodes_one_after_the_other(make_region):
    region = make_region(scrub_every_ms=500)
    tables, items = with_items(region)
    nodes = ("us-east-1a-1", NODE)
    region.zone("kill", "us-east-1c")
    for node in nodes:
        rot(region, node, "dynamodb/log/log")
    found = {node: ["damage"] for node in nodes}
    until(lambda: warnings(region) == found, 30, "both nodes report it")
    holds(lambda: warnings(region) == found, 12, "no copy is given up while a zone is down", pause=1)
    region.zone("start", "us-east-1c")
    until(lambda: warnings(region) == {node: ["set aside"] for node in nodes}, 120, "both are refilled", pause=1)
    region.run("wait")
    assert items_of(tables, "orders") == items
    region.close()


def test_three_damaged_catalogs_do_not_become_an_empty_one(make_region):
    region = make_region()
    with_items(region)
    region.stop()
    nodes = [f"us-east-1{zone}-1" for zone in "abc"]
    for node in nodes:
        rot(region, node, "raft")
    region.start(wait=False)
    logs = [region.node_folder(node) / "node.log" for node in nodes]
    until(lambda: all("cannot remove and re-add" in log.read_text() for log in logs), 60, "all voters wait")
    assert region.run("status", check=False).returncode == 1
    region.close()


@pytest.mark.timeout(1800)
@pytest.mark.takes_turns("turn")
@pytest.mark.parametrize("turn", range(len(HARMS)))
def test_each_kind_of_file_is_flipped_cut_and_removed(make_region, turn):
    """Each kind gets each harm in one of the turns."""
    region, chance = make_region(), random.Random(SEED)
    tables, items = with_items(region)
    clusters = Clusters(region)
    clusters.create("books", members=0)
    clusters.add("books", "books-1", AvailabilityZone="us-east-1c")
    books = clusters.database("books")
    books.ask("create table t as select generate_series(1, 1000) n")
    folder = region.node_folder(NODE)

    def kinds():
        files = [file for store in ("raft", "dynamodb", "segments") for file in sorted(files_below(folder / store))]
        return {re.sub(r"\d[\da-f]*", "N", str(file.relative_to(folder))): file for file in files if head(file)}

    for kind in kinds():
        region.kill_node(NODE)
        file, harm = kinds()[kind], list(HARMS)[(zlib.crc32(kind.encode()) + turn) % len(HARMS)]
        print(f"seed {SEED}: {harm} {file}")
        HARMS[harm](file, chance.randrange(len(head(file))))
        region.start_node(NODE)
        items[kind] = put(tables, "orders", kind)
        until(lambda: all(node["alive"] for node in region.status()["nodes"]), 30, f"the node is back: {harm} {kind}")
        region.run("wait")
        for _ in range(5):
            assert all(items[item["pk"]["S"]] == item for item in tables.scan(TableName="orders")["Items"])
    region.zone("kill", "us-east-1a")
    assert items_of(tables, "orders") == items
    books.ask("insert into t values (0)")
    assert books.one("select sum(n) from t") == 500_500


def test_the_scrub_names_a_rotten_backup_until_it_is_deleted(make_region):
    region = with_own_archive(make_region(scrub_every_ms=200))
    tables, _ = with_items(region)
    arn = tables.create_backup(TableName="orders", BackupName="nightly")["BackupDetails"]["BackupArn"]
    wait_archived(region, "orders", since=0)
    assert warnings(region) == {}
    (base,) = region.archive.glob("dynamodb/*/*/base/*/*.data/*")
    flip(base, 20)
    until(lambda: "The first is of table orders" in region.run("status").stdout, 60, "the backup is named")
    tables.delete_backup(BackupArn=arn)
    until(lambda: not warnings(region), 30, "the warning ends")
    region.close()


@pytest.mark.timeout(600)
def test_harm_to_any_file_of_a_backup_is_noticed(make_region):
    region, chance = with_own_archive(make_region()), random.Random(SEED)
    tables, _ = with_items(region)
    set_recovery(tables, "orders")
    Rds(region).create("shop")
    Clusters(region).create("books")
    caches = Caches(region)
    caches.create_group("carts")
    caches.api.create_snapshot(ReplicationGroupId="carts", SnapshotName="nightly")
    wait_archived(region, "orders", "shop", "books", "carts", since=0)
    put(tables, "orders", "late")
    files = sorted(file for file in files_below(region.archive) if not NOT_RESTORED & set(file.parts))
    wait_archived(region, "orders", "shop", "books")
    region.stop()
    verify, unnoticed = ("backups", "--archive", region.archive, "--verify"), []
    for file, harm in itertools.product(filter(os.path.exists, files), HARMS):
        whole = file.read_bytes()
        HARMS[harm](file, chance.randrange(len(whole) - 1))
        if "damaged backups" not in region.run(*verify, check=False).stderr:
            unnoticed.append(f"seed {SEED}: {harm} {file}")
        file.write_bytes(whole)
    assert len(files) > 10 and unnoticed == []
    region.run(*verify)
