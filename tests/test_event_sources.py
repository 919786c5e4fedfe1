"""Event source mappings, against a server that stands for Lambda and SNS."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import pytest

from harness.access import User, allow, arn, denied, policy
from harness.aws import client, error_of
from harness.dynamodb import dynamodb, eventually, make_table, put
from harness.poll import until
from harness.streams import StreamReader

pytestmark = pytest.mark.rotates("details of streams, beyond the main path")

PAYLOAD_BYTES_MAX = 6 << 20

handlers, published = {}, []


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        sent, answer = self.rfile.read(int(self.headers["Content-Length"])).decode(), None
        if len(sent.encode()) > PAYLOAD_BYTES_MAX:
            self.send_error(413)
            return
        self.send_response(200)
        if self.path == "/":
            published.append(json.loads(parse_qs(sent)["Message"][0]))
        elif (answer := handlers[self.path.split("/")[3]](json.loads(sent)["Records"])) == "error":
            self.send_header("X-Amz-Function-Error", "Unhandled")
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def do_GET(self):
        self.send_response(404 if self.path.endswith("/absent") else 200)
        self.send_header("X-Amzn-ErrorType", "ResourceNotFoundException")
        self.end_headers()
        role = arn("iam", f"role/{self.path.split('/')[3]}")
        self.wfile.write(json.dumps({"Configuration": {"Role": role}}).encode())

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def region(make_region):
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        made = make_region(dynamodb_split_bytes=65_536, **{"forward.lambda.url": url, "forward.sns.url": url})
        made.start()
        yield made
        server.shutdown()


def stream_with(region, name, keys="", view="NEW_IMAGE"):
    api = dynamodb(region)
    made = make_table(api, name, StreamSpecification={"StreamEnabled": True, "StreamViewType": view})
    for key in keys:
        put(api, name, key)
    return made["LatestStreamArn"]


def key_of(record):
    return record["dynamodb"]["Keys"]["pk"]["S"]


def reports_of(function):
    return [it for it in published if it["requestContext"]["functionArn"].endswith(f":{function}")]


def connect(region, stream, answer=lambda records: None, **settings):
    """The mapping's UUID, and the list that gets each batch's keys."""
    name, batches = stream.split("/")[1], []

    def handle(records):
        batches.append("".join(map(key_of, records)))
        return answer(records)

    handlers[name] = handle
    asked = {"EventSourceArn": stream, "FunctionName": name, "StartingPosition": "TRIM_HORIZON"} | settings
    return client(region, "lambda").create_event_source_mapping(**asked)["UUID"], batches


def test_a_window_gathers_the_later_records_that_pass_the_filter(region):
    pattern = json.dumps({"dynamodb": {"Keys": {"pk": {"S": [{"anything-but": "x"}]}}}})
    settings = {"FilterCriteria": {"Filters": [{"Pattern": pattern}]}, "MaximumBatchingWindowInSeconds": 300}
    _, batches = connect(region, stream_with(region, "window", "a"), StartingPosition="LATEST", BatchSize=2, **settings)
    for key in "bxcde":
        put(dynamodb(region), "window", key)
    eventually(lambda: batches, ["bc", "de"], "the batches")


def test_bisecting_isolates_a_bad_record_and_reports_it(region):
    _, batches = connect(
        region,
        stream_with(region, "bisect", "abcd"),
        lambda records: "b" in map(key_of, records) and "error",
        BisectBatchOnFunctionError=True,
        MaximumRetryAttempts=1,
        DestinationConfig={"OnFailure": {"Destination": arn("sns", "dead")}},
    )
    eventually(lambda: batches, ["abcd", "ab", "a", "b", "b", "cd"], "the batches")
    (report,) = reports_of("bisect")
    assert (report["requestContext"]["condition"], report["DDBStreamBatchInfo"]["batchSize"]) == (
        "RetryAttemptsExhausted",
        1,
    )


def test_a_partial_failure_is_retried_from_its_record(region):
    def answer(records):
        return {"batchItemFailures": [{"itemIdentifier": it["dynamodb"]["SequenceNumber"]} for it in records[2:3]]}

    _, batches = connect(
        region, stream_with(region, "partial", "abcd"), answer, FunctionResponseTypes=["ReportBatchItemFailures"]
    )
    eventually(lambda: batches, ["abcd", "cd"], "the batches")


def test_a_mapping_goes_on_from_its_checkpoint(region):
    functions = client(region, "lambda")
    uuid, batches = connect(region, stream_with(region, "paused", "a"))
    eventually(lambda: functions.get_event_source_mapping(UUID=uuid)["LastProcessingResult"], "OK", "the result")
    functions.update_event_source_mapping(UUID=uuid, Enabled=False)
    for key in "bc":
        put(dynamodb(region), "paused", key)
    functions.update_event_source_mapping(UUID=uuid, Enabled=True)
    eventually(lambda: batches, ["a", "bc"], "the batches")


@pytest.mark.parametrize("changes", [[{"BatchSize": 5}], [{"Enabled": False}, {"Enabled": True}]], ids=["size", "off"])
def test_a_changed_mapping_waits_for_its_running_invocation(region, changes):
    name, may_return = f"changed{len(changes)}", threading.Event()
    uuid, batches = connect(region, stream_with(region, name, "a"), lambda _: may_return.wait(60))
    eventually(lambda: batches, ["a"], "the first batch")
    put(dynamodb(region), name, "b")
    for change in changes:
        client(region, "lambda").update_event_source_mapping(UUID=uuid, **change)
    # A mapping from after the change has started and delivered, so the changed one has had its time too.
    _, witness = connect(region, stream_with(region, f"{name}-witness", "w"))
    eventually(lambda: witness, ["w"], "the other mapping's batch")
    beside = list(batches)
    may_return.set()
    assert beside == ["a"]
    eventually(lambda: batches, ["a", "b"], "the batches")


def test_a_failing_record_holds_up_only_its_own_lane(region):
    api, functions, keys = dynamodb(region), client(region, "lambda"), [f"k{n}" for n in range(20)]
    mended, seen = threading.Event(), {}

    def answer(records):
        if not mended.is_set() and "p" in map(key_of, records):
            return "error"
        for record in records:
            seen.setdefault(key_of(record), []).append(record["dynamodb"]["NewImage"].get("n", {}).get("S"))
        return None

    def write(number, **more):
        for key in keys:
            put(api, "poison", key, n=number, **more)

    def others_have(*numbers):
        until(lambda: sum(it == list(numbers) for it in list(seen.values())) >= 10, 60, f"most items have {numbers}")

    stream = stream_with(region, "poison", "p")
    uuid, _ = connect(region, stream, answer, ParallelizationFactor=4)
    failing = "PROBLEM: Function call failed"
    eventually(lambda: functions.get_event_source_mapping(UUID=uuid)["LastProcessingResult"], failing, "the result")
    write("1", padding="x" * 8_000)
    others_have("1")
    until(lambda: len(StreamReader(region, stream).shards()) > 1, 90, "the table splits")
    functions.update_event_source_mapping(UUID=uuid, BatchSize=3)
    write("2")
    others_have("1", "2")
    assert functions.get_event_source_mapping(UUID=uuid)["LastProcessingResult"] == failing
    mended.set()
    eventually(lambda: seen, {"p": [None]} | {key: ["1", "2"] for key in keys}, "each record, once and in order")


def test_a_payload_stays_within_lambdas_limit(region):
    api, stream = dynamodb(region), stream_with(region, "large", view="NEW_AND_OLD_IMAGES")
    # As JSON, a control character takes six bytes, and an empty string in a list nine.
    for key in "abcd":
        put(api, "large", key, text="\x01" * 300_000)
    for number in "12":
        item = {"pk": {"S": "e"}, "n": {"N": number}, "list": {"L": [{"S": ""}] * 380_000}}
        api.put_item(TableName="large", Item=item)
    put(api, "large", "f")
    failures = {"OnFailure": {"Destination": arn("sns", "dead")}}
    _, batches = connect(region, stream, MaximumBatchingWindowInSeconds=1, DestinationConfig=failures)
    eventually(lambda: sorted("".join(batches)), list("abcdef"), "the records", 90)
    until(lambda: reports_of("large"), 30, "the oversized record is reported")
    assert [it["requestContext"]["condition"] for it in reports_of("large")] == ["MaximumPayloadSizeExceeded"]


def test_a_malformed_filter_is_refused_before_the_function_is_looked_up(region):
    create = client(region, "lambda").create_event_source_mapping
    source = {"EventSourceArn": stream_with(region, "filters"), "FunctionName": "absent", "StartingPosition": "LATEST"}
    assert "ResourceNotFoundException" in str(error_of(create, **source))
    patterns = [
        {"eventName": "INSERT"},
        {"eventName": [["INSERT"]]},
        {"eventName": [{"like": "IN"}]},
        {"dynamodb": ["INSERT"]},
        {"dynamodb": {"Keys": {}}},
        {"dynamodb": {"SizeBytes": [{"numeric": [">", 9, "<", 1]}]}},
    ]
    for entry in [{}, *({"Pattern": json.dumps(pattern)} for pattern in patterns)]:
        refusal = error_of(create, **source, FilterCriteria={"Filters": [entry]})
        assert {"InvalidParameterValueException", "Invalid filter pattern definition."} < set(refusal), entry


def test_a_mapping_needs_the_permission_to_read_its_stream(region):
    create = User(region, allow("lambda:*")).api("lambda").create_event_source_mapping
    assert "dynamodb:GetRecords" in denied(create, EventSourceArn=stream_with(region, "secret"), FunctionName="mine")


def test_it_is_enough_if_the_functions_role_may_read_the_stream(region):
    user, stream = User(region, allow("lambda:*")), stream_with(region, "delegated")
    mapping = {"EventSourceArn": stream, "FunctionName": "worker", "StartingPosition": "LATEST", "Enabled": False}
    create = user.api("lambda").create_event_source_mapping
    trust = policy(allow("sts:AssumeRole", None, Principal={"Service": "lambda.amazonaws.com"}))
    user.iam.create_role(RoleName="worker", AssumeRolePolicyDocument=trust)
    assert "dynamodb:GetRecords" in denied(create, **mapping)
    reads = policy(allow("dynamodb:GetRecords", stream))
    user.iam.put_role_policy(RoleName="worker", PolicyName="own", PolicyDocument=reads)
    failures = {"OnFailure": {"Destination": arn("sns", "failures")}}
    assert "sns:Publish" in denied(create, **mapping, DestinationConfig=failures)
    user.api("lambda").delete_event_source_mapping(UUID=create(**mapping)["UUID"])


def test_a_mapping_is_authorized_by_its_function_before_and_after_a_change(region):
    own = {"ArnLike": {"lambda:FunctionArn": arn("lambda", "function:shop-*")}}
    api = User(region, allow("lambda:*Mapping", "*", own), allow("dynamodb:* lambda:InvokeFunction")).api("lambda")
    source = {"EventSourceArn": stream_with(region, "narrowed"), "StartingPosition": "LATEST", "Enabled": False}
    denied(api.create_event_source_mapping, **source, FunctionName="other")
    mine = api.create_event_source_mapping(**source, FunctionName="shop-mail")["UUID"]
    denied(api.update_event_source_mapping, UUID=mine, FunctionName="other")
    theirs = client(region, "lambda").create_event_source_mapping(**source, FunctionName="other")["UUID"]
    denied(api.update_event_source_mapping, UUID=theirs, FunctionName="shop-post")
    denied(api.delete_event_source_mapping, UUID=theirs)
    api.delete_event_source_mapping(UUID=mine)


def test_each_keys_records_come_in_order_through_splits_and_kills(region):
    stream, seen, rounds = stream_with(region, "ordered"), {}, 6
    api, keys = dynamodb(region), [f"k{n}" for n in range(40)]

    def note(records):
        for record in records:
            seen.setdefault(key_of(record), []).append(int(record["dynamodb"]["NewImage"]["n"]["S"]))

    connect(region, stream, note, ParallelizationFactor=3, BatchSize=7)
    for number in range(rounds):
        for key in keys:
            put(api, "ordered", key, n=str(number), padding="x" * 4_000)
        if number == 1:
            until(lambda: len(StreamReader(region, stream).shards()) > 1, 90, "the table splits")
            region.zone("kill", "us-east-1a")
        if number == 3:
            region.kill()
            region.start()
    wanted = {key: list(range(rounds)) for key in keys}
    eventually(lambda: {key: list(dict.fromkeys(seen.get(key, []))) for key in keys}, wanted, "first deliveries", 90)
