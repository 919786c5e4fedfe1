"""Global tables with `MultiRegionConsistency: STRONG`."""

import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from botocore.exceptions import ClientError
from harness.aws import error_of
from harness.dynamodb import dynamodb, make_table, put, wait_active, wait_gone
from harness.global_tables import AGREED_S, AP, EU, REGIONS, US, links, refusal, updates, values
from harness.poll import until
from harness.streams import StreamReader, stream_of

pytestmark = pytest.mark.rotates("runs several regions")

KEY = {"pk": {"S": "k"}}
STRONG = {"MultiRegionConsistency": "STRONG", "ReplicaUpdates": updates("Create", EU, AP)}
ONCE = {"retries": {"total_max_attempts": 1}}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(names=REGIONS)
    region.start()
    return region


@pytest.fixture(scope="module")
def apis(region):
    return [dynamodb(region, name=name) for name in REGIONS]


def make_strong(apis, table, asked=STRONG, **more):
    make_table(apis[0], table, **more)
    apis[0].update_table(TableName=table, **asked)
    return [wait_active(api, table, AGREED_S) for api in apis]


def read(api, table):
    return api.get_item(TableName=table, Key=KEY, ConsistentRead=True).get("Item")


def test_a_strong_read_anywhere_sees_a_write_that_has_not_arrived_there(region, apis):
    us, _, ap = apis
    tables = make_strong(apis, "seats", **stream_of("NEW_IMAGE"))
    assert [table["MultiRegionConsistency"] for table in tables] == ["STRONG"] * 3
    query = {"KeyConditionExpression": "pk = :k", "ExpressionAttributeValues": {":k": KEY["pk"]}}
    with links(region, "cut", US, AP):
        item = put(us, "seats", "k", v="1")
        assert read(ap, "seats") == item
        item = put(us, "seats", "k", v="2")
        assert ap.query(TableName="seats", ConsistentRead=True, **query)["Items"] == [item]
        us.delete_item(TableName="seats", Key=KEY)
        assert values(ap, "seats") == {}
        free = {"TableName": "seats", "Item": KEY, "ConditionExpression": "attribute_not_exists(pk)"}
        us.put_item(**free)
        assert error_of(ap.put_item, **free)[0] == "ConditionalCheckFailedException"
    records = StreamReader(region, tables[2]["LatestStreamArn"]).read()
    assert [record["eventName"] for record in records] == ["INSERT", "MODIFY", "REMOVE", "INSERT"]


def test_writes_that_meet_are_counted_once_or_refused(region, apis):
    make_strong(apis, "counter")
    add = {
        "TableName": "counter",
        "Key": KEY,
        "UpdateExpression": "ADD n :n",
        "ExpressionAttributeValues": {":n": {"N": "1"}},
    }
    clients, ends = [dynamodb(region, name=name, **ONCE) for name in REGIONS], Counter()

    def count(api):
        try:
            api.update_item(**add)
        except ClientError as error:
            return error.response["Error"]["Code"]
        return "done"

    def have_met():
        ends.update(pool.map(count, clients))
        return ends["done"] >= 10 and ends["ReplicatedWriteConflictException"]

    with links(region, "delay 50ms", US, EU, AP), links(region, "delay 50ms", EU, AP), ThreadPoolExecutor() as pool:
        began = time.monotonic()
        put(apis[0], "counter", "other")
        assert time.monotonic() - began >= 0.1
        until(have_met, AGREED_S, "writes have met")
    for api in apis:
        assert 0 <= int(read(api, "counter")["n"]["N"]) - ends["done"] <= ends["InternalServerError"], ends


def test_every_stream_has_every_write_in_order_also_far_away_and_behind_a_cut(region, apis):
    tables = make_strong(apis, "ledger", **stream_of("NEW_IMAGE"))
    add = {"Key": KEY, "UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": {"N": "1"}}}

    def count(name):
        api = dynamodb(region, name=name, **ONCE)
        for _ in range(40):
            with suppress(api.exceptions.ReplicatedWriteConflictException, api.exceptions.InternalServerError):
                api.update_item(TableName="ledger", **add)

    with links(region, "cut", AP, US), links(region, "delay 100ms", AP, EU), ThreadPoolExecutor() as pool:
        list(pool.map(count, (US, EU)))
        last = int(read(apis[0], "ledger")["n"]["N"])
        assert last >= 20
        for api, table in zip(apis, tables, strict=True):
            until(
                lambda api=api: api.get_item(TableName="ledger", Key=KEY).get("Item") == KEY | {"n": {"N": str(last)}},
                AGREED_S,
                "all arrive",
            )
            records = StreamReader(region, table["LatestStreamArn"]).read()
            assert [int(record["dynamodb"]["NewImage"]["n"]["N"]) for record in records] == list(range(1, last + 1))


def test_what_strong_mode_cannot_have_is_refused(apis):
    us = apis[0]
    make_table(us, "plain")
    assert "replica count" in refusal(
        us.update_table, TableName="plain", **STRONG | {"ReplicaUpdates": updates("Create", EU)}
    )
    put(us, "plain", "k")
    assert "must be empty" in refusal(us.update_table, TableName="plain", **STRONG)
    assert "StreamSpecification" not in make_strong(apis, "frozen")[0]
    assert "replica count" in refusal(us.update_table, TableName="frozen", ReplicaUpdates=updates("Delete", EU))
    assert "Transactions" in refusal(
        us.transact_write_items, TransactItems=[{"Put": {"TableName": "frozen", "Item": KEY}}]
    )
    ttl = {"Enabled": True, "AttributeName": "until"}
    assert "Time to live" in refusal(us.update_time_to_live, TableName="frozen", TimeToLiveSpecification=ttl)


def test_a_witness_lets_one_region_go_on_and_a_region_alone_stops(whole, apis):
    us, eu, ap = apis

    def both(verb):
        return {"ReplicaUpdates": updates(verb, EU), "GlobalTableWitnessUpdates": updates(verb, AP)}

    table, _ = make_strong([us, eu], "witnessed", STRONG | both("Create"))
    assert table["GlobalTableWitnesses"] == [{"RegionName": AP, "WitnessStatus": "ACTIVE"}]
    assert not any("witness" in name for name in ap.list_tables()["TableNames"])
    with links(whole, "cut", EU, US, AP):
        alone = dynamodb(whole, name=EU, **ONCE)
        assert error_of(alone.put_item, TableName="witnessed", Item=KEY)[0] == "InternalServerError"
        assert error_of(read, api=alone, table="witnessed")[0] == "InternalServerError"
    with links(whole, "cut --one-way", EU, US):
        item = put(eu, "witnessed", "k", v="before")
        for letter in "abc":
            whole.zone("kill", f"{EU}{letter}")
        assert read(us, "witnessed") == item
        item = put(us, "witnessed", "k", v="meanwhile")
        for letter in "abc":
            whole.zone("start", f"{EU}{letter}")
    assert read(eu, "witnessed") == item

    item = put(eu, "witnessed", "k", v="last")
    us.update_table(TableName="witnessed", **both("Delete"))
    assert "MultiRegionConsistency" not in wait_active(us, "witnessed", AGREED_S)
    wait_gone(eu, "witnessed")
    assert read(us, "witnessed") == item
    assert put(us, "witnessed", "k", v="alone") == read(us, "witnessed")
