"""Global tables in eventual mode, over three regions of one `quorate up`."""

import json
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.aws import client, error_of
from harness.dynamodb import definitions, dynamodb, eventually, index, make_table, post, put, wait_active, wait_gone
from harness.global_tables import (
    AP,
    EU,
    REGIONS,
    US,
    all_hold,
    change_replica,
    described,
    links,
    make_global,
    refusal,
    replicas,
    updates,
    values,
)
from harness.poll import holds, until
from harness.streams import StreamReader

pytestmark = pytest.mark.rotates("runs several regions")


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(names=REGIONS, dynamodb_split_bytes=400_000)
    region.start()
    return region


@pytest.fixture(scope="module")
def apis(region):
    return [dynamodb(region, name=name) for name in REGIONS]


def key(pk):
    return {"pk": {"S": pk}}


def surveyed(region, name, table):
    return next(found for found in region.status(name)["tables"] if found["name"] == table)


@pytest.mark.always("README: global tables")
def test_every_region_takes_writes_and_has_indexes_and_a_stream_of_its_own(region, apis):
    us, eu, ap = apis
    more = {"GlobalSecondaryIndexes": [index("by-v", "v")], "Tags": [{"Key": "team", "Value": "a"}]}
    make_table(us, "carts", attributes={"v": "S"}, **more)
    put(us, "carts", "early", v="0")
    answer = us.update_table(TableName="carts", ReplicaUpdates=updates("Create", EU))["TableDescription"]
    assert answer["TableStatus"] == "UPDATING" and "Replicas" not in answer
    eu.get_waiter("table_exists").wait(TableName="carts", WaiterConfig={"Delay": 1, "MaxAttempts": 60})
    assert values(eu, "carts") == {"early": "0"}
    change_replica(eu, described(eu, "carts")["TableArn"], "Create", AP)
    expected = {"early": "0"}
    for api, name in zip(apis, REGIONS, strict=True):
        assert wait_active(api, "carts")["GlobalTableVersion"] == "2019.11.21"
        assert replicas(api, "carts") == {other: "ACTIVE" for other in REGIONS if other != name}
        for _ in range(2):
            put(api, "carts", "shared", v=name)
        all_hold(apis, "carts", expected | {"shared": name})
    last = {"Put": {"TableName": "carts", "Item": {**key("late"), "v": {"S": "1"}}}}
    eu.transact_write_items(TransactItems=[{"Delete": {"TableName": "carts", "Key": key("shared")}}, last])
    all_hold(apis, "carts", expected | {"late": "1"})
    for api, name in zip(apis, REGIONS, strict=True):
        records = StreamReader(region, described(api, "carts")["LatestStreamArn"]).read()
        seen = [(one["eventName"], one["awsRegion"]) for one in records if one["dynamodb"]["Keys"] == key("shared")]
        assert seen == [(event, name) for event in ("INSERT", "MODIFY", "MODIFY", "REMOVE")]
    eventually(
        lambda: sorted(one["v"]["S"] for one in ap.scan(TableName="carts", IndexName="by-v")["Items"]),
        ["0", "1"],
        "the index",
    )
    assert ap.list_tags_of_resource(ResourceArn=described(ap, "carts")["TableArn"])["Tags"] == []

    backup = ap.create_backup(TableName="carts", BackupName="carts")["BackupDetails"]["BackupArn"]
    until(lambda: ap.list_backups()["BackupSummaries"][0]["BackupStatus"] == "AVAILABLE", 60, "the backup is made")
    ap.restore_table_from_backup(TargetTableName="restored", BackupArn=backup)
    assert "Replicas" not in wait_active(ap, "restored") and values(ap, "restored") == values(ap, "carts")


def test_the_latest_write_wins_after_a_cut_and_the_backlog_is_shown(region, apis):
    us, eu, _ = apis
    make_global("cut", us, eu)
    put(us, "cut", "same", v="as before")
    all_hold([eu], "cut", {"same": "as before"})
    with links(region, "cut", US, EU):
        assert {(row["from"], row["to"]) for row in region.json("link", "list") if row["state"] == "cut"} == {
            (US, EU),
            (EU, US),
        }
        put(us, "cut", "both", v="older")
        us.delete_item(TableName="cut", Key=key("revived"))
        for pk in ("same", "deleted", "both", "revived"):
            put(eu, "cut", pk, v="from eu")
        # Neither changes anything where it is made.
        put(us, "cut", "same", v="as before")
        us.delete_item(TableName="cut", Key=key("deleted"))
        backlog = surveyed(region, EU, "cut")["replication"][US]
        assert backlog["pending"] == 4 and backlog["oldest_ms"] > 0
        assert f"the link to {US} is cut" in region.run("status").stdout
        line = f'replication_pending_records{{region="{EU}",table="cut",receiving_region="{US}"}} 4'
        page = f"http://127.0.0.1:{region.api_port}/metrics"
        until(lambda: line in urllib.request.urlopen(page, timeout=10).read().decode(), 30, "the metrics have it")
    all_hold([us, eu], "cut", {"same": "as before", "both": "from eu", "revived": "from eu"})


def test_a_link_can_be_cut_in_one_direction_and_be_slow(region, apis):
    us, eu, _ = apis
    make_global("ways", us, eu)
    with links(region, "cut --one-way", US, EU):
        put(us, "ways", "a", v="1")
        put(eu, "ways", "b", v="2")
        all_hold([us], "ways", {"a": "1", "b": "2"})
        holds(lambda: values(eu, "ways") == {"b": "2"}, 1, "nothing crosses the cut")
    with links(region, "delay 700ms", US, EU):
        began = time.monotonic()
        put(eu, "ways", "b", v="3")
        all_hold([us, eu], "ways", {"a": "1", "b": "3"})
        assert time.monotonic() - began >= 0.7
        until(lambda: surveyed(region, EU, "ways")["replication"][US]["latency_ms"] >= 1_400, 30, "latency shows it")
    assert "with its unit" in region.run("link", "delay", "200", US, EU, check=False).stderr
    assert "has no link" in region.run("link", "cut", US, US, check=False).stderr


def test_shared_settings_follow_and_others_do_not(region, apis):
    us, eu, _ = apis
    make_global("settings", us, eu, SSESpecification={"Enabled": True})
    default_key = client(region, "kms", name=EU).describe_key(KeyId="alias/aws/dynamodb")["KeyMetadata"]["Arn"]
    assert default_key == described(eu, "settings")["SSEDescription"]["KMSMasterKeyArn"]
    put(us, "settings", "stays", v="1")
    us.put_item(TableName="settings", Item={**key("old"), "v": {"S": "2"}, "until": {"N": str(int(time.time()) - 9)}})
    eu.update_time_to_live(TableName="settings", TimeToLiveSpecification={"Enabled": True, "AttributeName": "until"})
    eu.update_table(
        TableName="settings",
        AttributeDefinitions=definitions(v="S"),
        GlobalSecondaryIndexUpdates=[{"Create": index("by-v", "v")}],
    )
    until(lambda: "GlobalSecondaryIndexes" in described(us, "settings"), 30, "the index has come over")
    wait_active(us, "settings")
    assert us.describe_time_to_live(TableName="settings")["TimeToLiveDescription"]["AttributeName"] == "until"
    all_hold([us, eu], "settings", {"stays": "1"})
    eventually(lambda: us.scan(TableName="settings", IndexName="by-v")["Count"], 1, "the index is filled")

    us.update_table(TableName="settings", OnDemandThroughput={"MaxReadRequestUnits": 50, "MaxWriteRequestUnits": 60})
    own = {"TableClassOverride": "STANDARD_INFREQUENT_ACCESS", "OnDemandThroughputOverride": {"MaxReadRequestUnits": 7}}
    table = change_replica(us, "settings", "Update", EU, **own)
    assert table["Replicas"][0]["OnDemandThroughputOverride"] == {"MaxReadRequestUnits": 7}
    us.update_table(TableName="settings", GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "by-v"}}])
    until(lambda: "GlobalSecondaryIndexes" not in described(eu, "settings"), 30, "the index has gone there")
    here, there = described(us, "settings"), described(eu, "settings")
    assert there["OnDemandThroughput"] == {"MaxReadRequestUnits": 7, "MaxWriteRequestUnits": 60}
    assert there["TableClassSummary"]["TableClass"] == "STANDARD_INFREQUENT_ACCESS"
    assert here["OnDemandThroughput"]["MaxReadRequestUnits"] == 50 and "TableClassSummary" not in here


def test_bad_requests_leave_nothing_behind(region, apis):
    us, eu, ap = apis
    make_global("strict", us, eu)
    make_table(ap, "strict")
    eu.update_table(TableName="strict", DeletionProtectionEnabled=True)
    before = described(us, "strict")
    units = {"BillingMode": "PROVISIONED", "ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}}
    for words, asked in (
        ("the local region", updates("Create", US)),
        ("already existed as tables", updates("Create", EU)),
        ("already existed as tables", updates("Create", AP)),
        ("Region sa-east-1 is not supported", updates("Create", "sa-east-1")),
        ("is not supported", updates("Create", "../no region")),
        ("the same region", updates("Create", AP, AP)),
        ("more than one create or delete", updates("Create", AP) + updates("Delete", EU)),
        ("not part of the global table", updates("Delete", AP)),
        ("no actions specified", updates("Update", EU)),
        ("protected against deletion", updates("Delete", EU)),
        ("exactly one action", [{}]),
    ):
        assert words in refusal(us.update_table, TableName="strict", ReplicaUpdates=asked)
    for words, asked in (
        ("Disabling Stream", {"StreamSpecification": {"StreamEnabled": False}}),
        ("Pay-Per-Request or AutoScaled", units),
        ("the only operation", {"ReplicaUpdates": updates("Delete", EU), "DeletionProtectionEnabled": True}),
        ("cannot be changed", {"ReplicaUpdates": updates("Create", AP), "MultiRegionConsistency": "STRONG"}),
    ):
        assert words in refusal(us.update_table, TableName="strict", **asked)
    assert "acted as a source" in refusal(us.delete_table, TableName="strict")
    with links(region, "cut", US, AP):
        assert "cannot be reached" in refusal(us.update_table, TableName="strict", ReplicaUpdates=updates("Create", AP))
    assert described(us, "strict") == before
    assert us.list_global_tables()["GlobalTables"] == []
    assert error_of(us.describe_global_table, GlobalTableName="strict")[0] == "GlobalTableNotFoundException"


def test_a_replica_that_goes_hands_its_writes_over_first(region, apis):
    us, eu, ap = apis
    make_global("leaving", eu, us, ap)
    with links(region, "cut --one-way", AP, US):
        put(ap, "leaving", "last", v="words")
        ap.delete_table(TableName="leaving")
        eventually(lambda: replicas(eu, "leaving")[AP], "DELETING", "the others hear of it")
        assert (
            error_of(eu.update_table, TableName="leaving", ReplicaUpdates=updates("Delete", US))[0]
            == "ResourceInUseException"
        )
        holds(lambda: described(ap, "leaving")["TableStatus"] == "DELETING", 1, "it waits for the link")
    wait_gone(ap, "leaving")
    assert values(us, "leaving") == {"last": "words"}

    # The SDK of these tests is older than Disassociate.
    apart = {
        "TableName": "leaving",
        "ReplicaUpdates": updates("Disassociate", US, DisassociationMode="WAIT_FOR_REPLICATION"),
    }
    assert "protected against disassociation" in json.loads(post(region, "UpdateTable", apart)[2])["message"]
    assert post(region, "UpdateTable", {"TableName": "leaving", "DisassociationProtectionEnabled": False})[0] == 200
    assert post(region, "UpdateTable", apart)[0] == 200
    for api in (us, eu):
        table = wait_active(api, "leaving")
        assert "Replicas" not in table and table["StreamSpecification"]["StreamEnabled"]
        put(api, "leaving", "own", v=api.meta.region_name)
    change_replica(us, "leaving", "Create", AP)
    put(ap, "leaving", "last", v="again")
    all_hold([us, ap], "leaving", {"last": "again", "own": US})
    assert values(eu, "leaving") == {"last": "words", "own": EU}


def test_the_drill_tells_which_writes_met_and_won(region):
    verdict = json.loads(region.run("drill", "global", "--seconds", 3, "--clients", 2, "--json", within=180).stdout)
    assert verdict["kept"] and set(verdict["written"]) == set(REGIONS)
    assert verdict["convergence"]["met"] > 0 and verdict["convergence"]["winners"]
    assert {row["state"] for row in region.json("link", "list")} == {"open"}


def test_a_replica_is_filled_under_writes_splits_and_kills(whole, apis):
    us, eu, _ = apis
    make_table(us, "large")
    expected = {f"{number}": "first" for number in range(120)}
    for pk in expected:
        put(us, "large", pk, v="first", filler="x" * 10_000)

    def rewrite(api, numbers, text):
        for number in numbers:
            pk = str(number)
            if number % 5:
                put(api, "large", pk, v=text, filler="y" * 10_000)
                expected[pk] = text
            else:
                api.delete_item(TableName="large", Key=key(pk))
                expected.pop(pk, None)

    with ThreadPoolExecutor() as pool:
        us.update_table(TableName="large", ReplicaUpdates=updates("Create", EU))
        writing = pool.submit(rewrite, us, range(60), "second")
        whole.zone("kill", f"{US}a")
        whole.kill_node(f"{EU}a-1")
        writing.result()
    until(lambda: replicas(us, "large") == {EU: "ACTIVE"}, 90, "the replica is filled")
    all_hold([us, eu], "large", expected)
    until(lambda: len(surveyed(whole, EU, "large")["partitions"]) > 1, 60, "the replica splits")
    with links(whole, "cut", US, EU):
        rewrite(eu, range(40, 80), "third")
        for letter in "bc":
            whole.zone("kill", f"{EU}{letter}")
        rewrite(us, range(70, 100), "fourth")
        for letter in "abc":
            whole.zone("start", f"{EU}{letter}")
    all_hold([us, eu], "large", expected)
