"""Imports, restores and new indexes that are large enough to be seeded, with zones that are away, and kills."""

import json
import random
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from botocore.exceptions import ClientError

from harness import faults, processes
from harness.dynamodb import all_pages, definitions, dynamodb, eventually, index, items_of, keys, put, wait_active
from harness.poll import until
from harness.region import CommandFailed

pytestmark = pytest.mark.rotates("needs much data or load")

ZONES = ("us-east-1a", "us-east-1b", "us-east-1c")
WITHIN_S = 150
LOG = "warn,quorate=info,quorate_dynamodb::backups=debug"
# The last 200 lines replace the first, and move them within the index.
LINES = [{"pk": {"S": f"k{n % 1_000}"}, "team": {"S": f"t{n % 7}"}, "text": {"S": f"{n:0200}"}} for n in range(1_200)]
ITEMS = {item["pk"]["S"]: item for item in LINES}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(dynamodb_split_bytes=1 << 17, wrapper=("env", f"QUORATE_LOG={LOG}"))
    region.start()
    bucket = region.data / "archive/buckets/lake"
    bucket.mkdir(parents=True)
    (bucket / "items.json").write_text("".join(json.dumps({"Item": item}) + "\n" for item in LINES))
    return region


@pytest.fixture(scope="module")
def api(region):
    return dynamodb(region)


def begin_import(api, name):
    table = {
        "TableName": name,
        "KeySchema": keys("pk"),
        "AttributeDefinitions": definitions(pk="S", team="S"),
        "GlobalSecondaryIndexes": [index("by-team", "team")],
        "BillingMode": "PAY_PER_REQUEST",
    }
    api.import_table(S3BucketSource={"S3Bucket": "lake"}, InputFormat="DYNAMODB_JSON", TableCreationParameters=table)


def logs(region):
    return "".join((faults.node_folder(region, zone) / "node.log").read_text() for zone in ZONES)


def check(region, api, name, expected):
    wait_active(api, name, WITHIN_S)
    assert f'a table is being seeded table="{name}"' in logs(region)
    assert items_of(api, name) == expected
    check_index(api, name, "by-team", expected)


def check_index(api, name, index_name, expected):
    def indexed():
        pages = all_pages(api.scan, TableName=name, IndexName=index_name)
        return sorted((item for page in pages for item in page["Items"]), key=lambda item: item["pk"]["S"])

    eventually(indexed, [item for _, item in sorted(expected.items())], index_name)


def wait_for_replicas(region):
    def are_level():
        replicas = [r for table in region.status()["tables"] for p in table["partitions"] for r in p["replicas"]]
        return replicas and all(r["answers"] and r["lag_entries"] == 0 for r in replicas)

    until(are_level, WITHIN_S, "all replicas have everything", pause=0.3, quiet=(CommandFailed,))


def test_a_seeded_table_is_written_to_backed_up_and_restored(region, api):
    begin_import(api, "first")
    check(region, api, "first", ITEMS)
    changed = ITEMS | {"k1": put(api, "first", "k1", team="other")}
    api.delete_item(TableName="first", Key={"pk": changed.pop("k2")["pk"]})
    check(region, api, "first", changed)
    arn = api.create_backup(TableName="first", BackupName="nightly")["BackupDetails"]["BackupArn"]
    eventually(lambda: api.list_backups()["BackupSummaries"][0]["BackupStatus"], "AVAILABLE", "the backup", WITHIN_S)
    api.restore_table_from_backup(TargetTableName="second", BackupArn=arn)
    check(region, api, "second", changed)


def test_a_zone_that_missed_the_seeds_gets_all_items(whole, api):
    whole.zone("kill", ZONES[0])
    begin_import(api, "late")
    check(whole, api, "late", ITEMS)
    whole.zone("start", ZONES[0])
    wait_for_replicas(whole)
    for zone in ZONES[1:]:
        whole.zone("kill", zone)
    assert {item["pk"]["S"]: item for page in all_pages(api.scan, TableName="late") for item in page["Items"]} == ITEMS


def test_a_zone_that_missed_the_seeds_and_a_split_gets_both_halves(whole, api):
    """It comes back with the empty partitions that the seeded ones have replaced."""
    leader = until(lambda: whole.status()["leader"], WITHIN_S, "the catalog has a leader", quiet=(CommandFailed,))
    away = next(zone for zone in ZONES if not leader.startswith(zone))
    pid = whole.node_pid(f"{away}-1")
    begin_import(api, "split")
    until(lambda: 'being seeded table="split"' in logs(whole), WITHIN_S, "the seeding begins", pause=0.005)
    # The command takes longer than the seeding.
    processes.send(pid, signal.SIGSTOP)
    whole.zone("kill", away)
    wait_active(api, "split", WITHIN_S)

    def has_split():
        (table,) = (table for table in whole.status()["tables"] if table["name"] == "split")
        # There are six seeds, and the teams fill one of the index's beyond its bound.
        return len(table["partitions"]) > 6

    until(has_split, WITHIN_S, "a seeded partition has split", quiet=(CommandFailed,))
    whole.zone("start", away)
    wait_for_replicas(whole)
    check(whole, api, "split", ITEMS)


def test_an_election_does_not_make_an_import_begin_anew(whole, api):
    wait_for_replicas(whole)
    leader, begun = whole.status()["leader"], 'being seeded table="elected"'
    pid = whole.node_pid(leader)
    begin_import(api, "elected")
    until(lambda: begun in logs(whole), WITHIN_S, "the seeding begins", pause=0.005)
    processes.send(pid, signal.SIGSTOP)
    try:
        asks = "the voters are asked whether one runs a job"
        asked = logs(whole).count(asks)
        until(lambda: logs(whole).count(asks) > asked, WITHIN_S, "another leader comes to the import")
    finally:
        processes.send(pid, signal.SIGCONT)
    check(whole, api, "elected", ITEMS)
    assert logs(whole).count(begun) == 1


@pytest.mark.parametrize("seed", range(12))
def test_kills_during_the_seeding_cost_no_item(whole, api, seed):
    name, rng = f"killed-{seed}", random.Random(seed)
    wait_for_replicas(whole)
    # The table and its index have six seeds together, each on three nodes.
    goal = logs(whole).count("a seed is planted") + rng.randint(1, 18)
    begin_import(api, name)
    until(lambda: logs(whole).count("a seed is planted") >= goal, WITHIN_S, "seeds are planted", pause=0.01)
    if seed % 2:
        whole.kill_node(f"{rng.choice(ZONES)}-1")
    else:
        faults.kill_all_nodes_and_start_them(whole)
    check(whole, api, name, ITEMS)
    api.delete_table(TableName=name)


def add_index(api, name):
    api.update_table(
        TableName=name,
        AttributeDefinitions=definitions(team="S", text="S"),
        GlobalSecondaryIndexUpdates=[{"Create": index("by-text", "text", "team")}],
    )


def check_both_indexes(region, api, name):
    wait_active(api, name, WITHIN_S)
    assert f'table="{name}" goal=Index' in logs(region)
    items = items_of(api, name)
    assert items != ITEMS
    for index_name in ("by-team", "by-text"):
        check_index(api, name, index_name, items)


@contextmanager
def churn(api, name, rng):
    """Moves items within both indexes, and deletes some."""
    is_over = threading.Event()

    def write():
        while not is_over.is_set():
            pk = f"k{rng.randrange(1_000)}"
            try:
                if rng.random() < 0.3:
                    api.delete_item(TableName=name, Key={"pk": {"S": pk}})
                else:
                    put(api, name, pk, team=f"t{rng.randrange(7)}", text=f"{rng.random():0200}")
            except ClientError as error:
                # The table itself says afterwards what became of it.
                assert error.response["ResponseMetadata"]["HTTPStatusCode"] >= 500

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            yield
        finally:
            is_over.set()
        writing.result()


def test_an_index_that_awaits_its_seeds_holds_no_other_index_up(whole, api):
    begin_import(api, "held")
    wait_active(api, "held", WITHIN_S)
    wait_for_replicas(whole)
    # The job waits half a minute for this zone to take a seed.
    paused = next(zone for zone in ZONES if not whole.status()["leader"].startswith(zone))
    whole.zone("pause", paused)
    add_index(api, "held")
    until(lambda: 'table="held" goal=Index' in logs(whole), WITHIN_S, "the table has been read")
    moved = put(api, "held", "k1", team="moved", text="after the table was read")
    api.delete_item(TableName="held", Key={"pk": {"S": "k2"}})
    query = {"KeyConditionExpression": "team = :team", "ExpressionAttributeValues": {":team": moved["team"]}}
    eventually(lambda: api.query(TableName="held", IndexName="by-team", **query)["Items"], [moved], "the old index")
    shown = api.describe_table(TableName="held")["Table"]["GlobalSecondaryIndexes"]
    assert {found["IndexName"]: found["IndexStatus"] for found in shown} == {"by-team": "ACTIVE", "by-text": "CREATING"}
    whole.zone("resume", paused)
    check_both_indexes(whole, api, "held")


@pytest.mark.parametrize("seed", range(8))
def test_kills_and_writes_leave_a_new_index_equal_to_its_table(whole, api, seed):
    name, rng = f"indexed-{seed}", random.Random(seed)
    begin_import(api, name)
    wait_active(api, name, WITHIN_S)
    wait_for_replicas(whole)
    # The index has at least three seeds, each on three nodes.
    goal, zone = logs(whole).count("a seed is planted") + rng.randint(1, 9), rng.choice(ZONES)
    with churn(api, name, rng):
        add_index(api, name)
        until(lambda: logs(whole).count("a seed is planted") >= goal, WITHIN_S, "seeds are planted", pause=0.01)
        if seed % 2:
            whole.kill_node(f"{zone}-1")
        else:
            faults.kill_all_nodes_and_start_them(whole)
        wait_active(api, name, WITHIN_S)
    check_both_indexes(whole, api, name)
    api.delete_table(TableName=name)
