"""DynamoDB Streams: what records say, where iterators begin, and that each change is there once over splits and kills."""

import json
import time

import pytest
from harness import faults
from harness.aws import command_line, error_of
from harness.dynamodb import dynamodb, items_of, make_table, moment, put, wait_active, wait_gone
from harness.payments import Payments, receipts_of
from harness.poll import until
from harness.streams import StreamReader, stream_of

pytestmark = pytest.mark.rotates("details of tables, beyond the main path")

OFF = {"StreamSpecification": {"StreamEnabled": False}}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(dynamodb_split_bytes=1 << 16)
    region.start()
    return region


@pytest.fixture(scope="module")
def api(region):
    return dynamodb(region)


def streamed(region, name, view="NEW_AND_OLD_IMAGES"):
    return StreamReader(region, make_table(dynamodb(region), name, **stream_of(view))["LatestStreamArn"])


def keys_of(records):
    return "".join(record["dynamodb"]["Keys"]["pk"]["S"] for record in records)


@pytest.mark.parametrize("view", ["KEYS_ONLY", "NEW_IMAGE", "OLD_IMAGE", "NEW_AND_OLD_IMAGES"])
def test_a_record_has_what_its_view_asks_for_and_no_change_has_none(region, api, view):
    reader = streamed(region, view, view)
    first, _, second = (put(api, view, "a", note=note) for note in ("1", "1", "2"))
    for _ in range(2):
        api.delete_item(TableName=view, Key={"pk": {"S": "a"}})
    records = reader.read()
    assert [record["eventName"] for record in records] == ["INSERT", "MODIFY", "REMOVE"]
    for word, images in (("Old", [None, first, second]), ("New", [first, second, None])):
        found = [record["dynamodb"].get(f"{word}Image") for record in records]
        assert found == (images if word.upper() in view else [None] * 3)
    assert keys_of(records) == "aaa" and "userIdentity" not in records[2]
    assert abs(records[0]["dynamodb"]["ApproximateCreationDateTime"].timestamp() - time.time()) < 60


def test_iterators_begin_where_they_say(region, api):
    reader = streamed(region, "places")
    (shard,) = reader.open
    put(api, "places", "a")
    between = moment()
    put(api, "places", "b")
    latest = reader.iterator(shard, "LATEST")
    put(api, "places", "c")
    second = reader.read()[1]["dynamodb"]["SequenceNumber"]
    start = reader.shards()[0]["SequenceNumberRange"]["StartingSequenceNumber"]

    def read(iterator, **more):
        return keys_of(reader.api.get_records(ShardIterator=iterator, **more)["Records"])

    assert (read(latest), read(reader.iterator(shard), Limit=2)) == ("c", "ab")
    for kind, number, keys in (("AT", start, "abc"), ("AT", second, "bc"), ("AFTER", second, "c")):
        assert read(reader.iterator(shard, f"{kind}_SEQUENCE_NUMBER", SequenceNumber=number)) == keys
    shown = command_line(region, "dynamodbstreams", "get-records", "--shard-iterator", latest)
    assert keys_of(json.loads(shown.stdout)["Records"]) == "c"

    def add_time(params, **_):
        """This SDK is older than the member."""
        params["body"] = json.dumps({**json.loads(params["body"]), "Timestamp": between.timestamp()}).encode()

    reader.api.meta.events.register("before-call.*.GetShardIterator", add_time)
    assert read(reader.iterator(shard, "AT_TIMESTAMP")) == "bc"


def test_a_stream_is_switched_on_and_off_and_the_old_one_stays(region, api):
    make_table(api, "switched")
    arns = []
    for key, change in zip("abc", [stream_of("KEYS_ONLY"), OFF, stream_of("NEW_IMAGE")], strict=True):
        put(api, "switched", key)
        table = api.update_table(TableName="switched", **change)["TableDescription"]
        assert ("StreamSpecification" in table) == (change != OFF)
        arns.append(table["LatestStreamArn"])
        assert error_of(api.update_table, TableName="switched", **change)[0] == "ValidationException"
    put(api, "switched", "d")
    old, new = (StreamReader(region, arn) for arn in arns[1:])
    assert (keys_of(old.read()), keys_of(new.read()), old.open) == ("b", "d", {})
    assert old.api.describe_stream(StreamArn=arns[0])["StreamDescription"]["StreamStatus"] == "DISABLED"
    assert [found["StreamArn"] for found in old.api.list_streams(TableName="switched")["Streams"]] == arns[1:]


def test_a_stream_outlives_its_table_and_frees_its_name(region, api):
    lagging = streamed(region, "gone")
    for key in "abc":
        put(api, "gone", key)
    api.delete_table(TableName="gone")
    wait_gone(api, "gone")
    assert [name for name in api.list_tables()["TableNames"] if "gone" in name] == []
    successor = streamed(region, "gone")
    put(api, "gone", "d")
    for reader in (lagging, StreamReader(region, lagging.arn)):
        assert sorted(keys_of(reader.read())) == list("abc")
        until(lambda reader=reader: not reader.step() and not reader.open, 20, "its shards have ended")
    assert keys_of(successor.read()) == "d"
    described = lagging.api.describe_stream(StreamArn=lagging.arn)["StreamDescription"]
    assert (described["StreamStatus"], described["TableName"]) == ("DISABLED", "gone")
    listed = lagging.api.list_streams(TableName="gone")["Streams"]
    assert [stream["StreamArn"] for stream in listed] == [lagging.arn, successor.arn]


@pytest.mark.always("README: streams and TTL")
def test_what_expires_is_deleted_by_the_service(region, api):
    reader = streamed(region, "expiring")
    api.update_time_to_live(TableName="expiring", TimeToLiveSpecification={"Enabled": True, "AttributeName": "until"})
    api.put_item(TableName="expiring", Item={"pk": {"S": "a"}, "until": {"N": str(int(time.time()) - 9)}})
    (removal,) = until(lambda: reader.read()[1:], 30, "the item expires")
    assert removal["userIdentity"] == {"Type": "Service", "PrincipalId": "dynamodb.amazonaws.com"}


def test_what_is_invented_is_refused(region):
    reader, other = streamed(region, "refusing"), streamed(region, "another")
    ((shard, iterator),), (foreign,) = reader.open.items(), other.open
    for code, call, asked in [
        ("Validation", reader.api.get_records, {"ShardIterator": iterator[:-3]}),
        ("Validation", reader.api.get_records, {"ShardIterator": iterator, "Limit": 1001}),
        ("Validation", reader.api.describe_stream, {"StreamArn": "x" * 40}),
        ("Validation", reader.shards, {"ShardFilter": {"Type": "CHILD_SHARDS"}}),
        ("Validation", reader.iterator, {"shard": shard, "kind": "AT_SEQUENCE_NUMBER"}),
        ("Validation", reader.iterator, {"shard": shard, "kind": "AT_SEQUENCE_NUMBER", "SequenceNumber": "9" * 30}),
        ("ResourceNotFound", reader.api.describe_stream, {"StreamArn": reader.arn + "0"}),
        ("ResourceNotFound", reader.api.list_streams, {"TableName": "absent"}),
        ("ResourceNotFound", reader.iterator, {"shard": foreign}),
    ]:
        assert error_of(call, **asked)[:2] == (f"{code}Exception", 400), asked


def test_each_change_is_there_once_and_in_order_over_splits_and_kills(whole, api):
    reader = streamed(whole, "broken")
    with Payments(whole, "broken") as payments:
        for zone in ("us-east-1a", "us-east-1b"):
            payments.wait_for_more(60)
            faults.kill_zone(whole, zone)
            payments.wait_for_more(30)
            reader.step()
            whole.zone("start", zone)
        faults.kill_all_nodes_and_start_them(whole)
        payments.wait_for_more(100)

    def replayed():
        items, numbers = {}, {}
        for change in (record["dynamodb"] for record in reader.read()):
            key = change["Keys"]["pk"]["S"]
            assert change.get("OldImage") == items.get(key) and int(change["SequenceNumber"]) > numbers.get(key, 0)
            items[key], numbers[key] = change["NewImage"], int(change["SequenceNumber"])
        return items

    until(lambda: replayed() == items_of(api, "broken"), 20, "the stream makes the table")
    assert until(lambda: receipts_of(replayed()), 20, "all have ended", quiet=(AssertionError,)) >= set(
        payments.acknowledged
    )
    assert len(reader.open) > 3 and len({record["eventID"] for record in reader.records}) == len(reader.records)


def test_old_records_and_old_streams_go(make_region):
    region = make_region(dynamodb_stream_retention_ms=2_000)
    region.start()
    api, reader = dynamodb(region), streamed(region, "short")
    put(api, "short", "a")
    (early,) = reader.open.values()
    trimmed = lambda: error_of(reader.api.get_records, ShardIterator=early)[0]
    assert until(trimmed, 30, "the record is trimmed", quiet=(AssertionError,)) == "TrimmedDataAccessException"
    assert not StreamReader(region, reader.arn).read()
    api.update_table(TableName="short", **OFF)
    until(lambda: "LatestStreamArn" not in wait_active(api, "short"), 20, "the stream is forgotten")
