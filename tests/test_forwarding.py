"""Other services: refused by name, or passed on to moto and to a server that shows what it gets."""

import gzip
import hashlib
import http.client
import json
import os
import queue
import sys
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import botocore.model
import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from harness import ports, processes, raw
from harness.access import User, allow, denied, deny, limited, policy
from harness.aws import Rds, client, error_of
from harness.dynamodb import definitions, items_of, keys, make_table, put, set_recovery
from harness.poll import until

pytestmark = pytest.mark.rotates("details of connections, beyond the main path")

THEIRS = Credentials("theirs", "their-secret")
PIECE = b"x" * 70_000
seen = queue.Queue()
may_finish = threading.Event()


class Recorder(BaseHTTPRequestHandler):
    def do_PUT(self):
        first = self.rfile.read(1)
        if self.path.endswith("slowly"):
            may_finish.set()
        self.body = first + self.rfile.read(int(self.headers["Content-Length"]) - 1)
        if len(self.body) == int(self.headers["Content-Length"]):
            seen.put(self)
            self.send_response(200)
            self.end_headers()

    def do_GET(self):
        seen.put(self)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"first")
        if may_finish.wait(20):
            self.wfile.write(b"last")


class Signer(S3SigV4Auth):
    def __init__(self, key, claim):
        super().__init__(key, "s3", "us-east-1")
        self.claim = claim

    def payload(self, request):
        return self.claim


@pytest.fixture(scope="module")
def region(make_region):
    """S3 goes to the recorder, SQS to a closed port, and nothing else anywhere."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Recorder) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        region = make_region(
            **{"forward.s3.url": f"http://127.0.0.1:{server.server_port}", "forward.s3.credentials_file": "key"}
        )
        (region.folder / "key").write_text(f"aws_access_key_id=theirs\naws_secret_access_key={THEIRS.secret_key}")
        region.options = ["--forward", f"sqs=http://127.0.0.1:{ports.free_port()}"]
        region.start()
        yield region
        server.shutdown()


@pytest.fixture(scope="module")
def beside(make_region):
    """A region in the mode for tests, with moto."""
    region = make_region(wrapper=["env", f"PATH={Path(sys.executable).parent}:{os.environ['PATH']}"])
    region.options = ["--test", "--with", "moto"]
    region.start()
    return region


def taken(region):
    """The recorder's next request, which has its own signature and nothing of our key."""
    got = seen.get(timeout=30)
    assert region.env()["AWS_ACCESS_KEY_ID"] not in f"{got.path}{got.headers}" and "Signature" not in got.path
    signed = {name: value for name, value in got.headers.items() if name == "host" or name.startswith("x-amz-")}
    request = AWSRequest(got.command, f"http://{signed['host']}{got.path}", headers=signed)
    request.context["timestamp"] = signed["x-amz-date"]
    signer = Signer(THEIRS, None)
    signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
    assert got.headers["Authorization"].endswith(signature)
    return got


def signed_put(region, path, claim, **headers):
    env = region.env()
    request = AWSRequest("PUT", env["AWS_ENDPOINT_URL"] + path, headers=headers)
    signer = Signer(Credentials(env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"]), claim)
    signer.add_auth(request)
    return request, signer


@pytest.mark.parametrize(
    ("service", "call"),
    [
        ("ec2", "describe_vpcs"),
        ("sns", "list_topics"),
        ("logs", "describe_log_groups"),
        ("lambda", "list_functions"),
        ("route53", "list_hosted_zones"),
    ],
)
def test_a_service_without_an_endpoint_is_named_in_its_own_protocol(region, service, call):
    code, status, sentence = error_of(getattr(client(region, service), call))
    assert (code, status) == ("ServiceNotOffered", 400)
    assert service in sentence and "`forward`" in sentence


def test_a_limited_key_is_forwarded_only_with_a_right_on_all_resources(region):
    user = User(region, allow("sqs:ListQueues s3:PutObject"), allow("sqs:*", "arn:aws:sqs:*:*:own"))
    queues, put = user.api("sqs", retries={"total_max_attempts": 1}), user.api("s3").put_object
    assert error_of(queues.list_queues)[0] == "BadGateway"
    denied(queues.create_queue, QueueName="own")
    denied(put, Bucket="own", Key="k")
    user.may(allow("*"), deny("s3:DeleteObject", "arn:aws:s3:::other/*"))
    denied(put, Bucket="own", Key="k")
    user.may(allow("s3:*"))
    put(Bucket="own", Key="k", Body=b"body")
    assert taken(region).body == b"body"


def test_a_region_that_does_not_run_has_the_first_regions_forwarded_resources(beside):
    elsewhere = "eu-central-1"
    template = {"Resources": {"It": {"Type": "AWS::SQS::Queue", "Properties": {"QueueName": "of-stack"}}}}
    stacks = client(beside, "cloudformation", elsewhere)
    stacks.create_stack(StackName="elsewhere", TemplateBody=json.dumps(template))
    stacks.get_waiter("stack_create_complete").wait(StackName="elsewhere", WaiterConfig={"Delay": 1})
    assert client(beside, "sqs", elsewhere).get_queue_url(QueueName="of-stack")
    buckets = client(beside, "s3", elsewhere)
    buckets.create_bucket(Bucket="elsewhere", CreateBucketConfiguration={"LocationConstraint": elsewhere})
    client(beside, "s3").head_bucket(Bucket="elsewhere")


def test_a_forwarded_iam_keeps_its_roles_and_quorate_keeps_its_own_users(beside):
    iam, trust = client(beside, "iam"), policy(allow("sts:AssumeRole", None, Principal="*"))
    role = iam.create_role(RoleName="theirs", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.create_instance_profile(InstanceProfileName="theirs")
    iam.add_role_to_instance_profile(InstanceProfileName="theirs", RoleName="theirs")
    assert client(beside, "sts").assume_role(RoleArn=role, RoleSessionName="any")["Credentials"]
    limited(beside, "--read-only", "--user", "ours")
    assert iam.list_user_policies(UserName="ours")["PolicyNames"] == ["limits"]


def test_an_endpoint_that_is_down_is_named_but_only_after_the_signature_is_checked(region):
    once = {"retries": {"total_max_attempts": 1}}
    code, status, sentence = error_of(client(region, "sqs", **once).list_queues)
    assert (code, status) == ("BadGateway", 502) and "http://127.0.0.1:" in sentence
    assert error_of(client(region, "sqs", secret="wrong", **once).list_queues)[0] == "SignatureDoesNotMatch"
    assert error_of(client(region, "s3", secret="wrong").list_buckets)[0] == "SignatureDoesNotMatch"
    assert raw.send(region, "GET", "/bucket/key").status == 403
    assert seen.empty()


def test_an_object_passes_with_its_key_as_it_is(region):
    body = os.urandom(20 << 20)
    client(region, "s3").put_object(Bucket="bucket", Key="a//../é +b", Body=body)
    got = taken(region)
    assert got.path == "/bucket/a//../%C3%A9%20%2Bb" and got.body == body


def test_bodies_stream_in_both_directions(region):
    def slowly():
        yield PIECE
        assert may_finish.wait(20), "the other side gets the first piece before the last one is sent"
        yield PIECE

    request, _ = signed_put(region, "/bucket/slowly", "UNSIGNED-PAYLOAD")
    connection = http.client.HTTPConnection("127.0.0.1", region.api_port)
    connection.request("PUT", "/bucket/slowly", slowly(), {**request.headers, "Content-Length": 2 * len(PIECE)})
    assert connection.getresponse().status == 200 and taken(region).body == 2 * PIECE
    may_finish.clear()
    url = client(region, "s3", signature_version="s3v4").generate_presigned_url(
        "get_object", {"Bucket": "bucket", "Key": "k"}
    )
    with urllib.request.urlopen(url) as answer:
        assert answer.read(5) == b"first"
        may_finish.set()
        assert answer.read() == b"last"
    assert taken(region).path == "/bucket/k"


def test_a_body_that_was_not_signed_never_arrives_complete(region):
    request, _ = signed_put(region, "/bucket/k", hashlib.sha256(b"right").hexdigest())
    for body in (b"wrong", b""):
        assert "XAmzContentSHA256Mismatch" in raw.send(region, "PUT", "/bucket/k", body, dict(request.headers)).body
    assert seen.empty()


def test_signed_chunks_are_checked_and_decoded(region):
    headers = {"Content-Encoding": "aws-chunked,gzip", "X-Amz-Decoded-Content-Length": str(len(PIECE) + 3)}
    request, signer = signed_put(region, "/bucket/k", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", **headers)
    body, signature = b"", request.headers["Authorization"][-64:]
    for chunk in (PIECE, b"end", b""):
        head = ["AWS4-HMAC-SHA256-PAYLOAD", request.context["timestamp"], signer.credential_scope(request), signature]
        signature = signer.signature(
            "\n".join(head + [hashlib.sha256(part).hexdigest() for part in (b"", chunk)]), request
        )
        body += b"%x;chunk-signature=%s\r\n%s\r\n" % (len(chunk), signature.encode(), chunk)
    for changed, status in ((body.replace(b"end", b"bad"), 403), (b"ffffffff;chunk-signature=0\r\n", 400), (body, 200)):
        assert raw.send(region, "PUT", "/bucket/k", changed, dict(request.headers)).status == status
    got = taken(region)
    assert (got.body, got.headers["Content-Encoding"]) == (PIECE + b"end", "gzip") and seen.empty()


@pytest.mark.parametrize("protocol", ["smithy-rpc-v2-cbor", "json", "query"])
def test_cloudwatch_speaks_three_protocols(region, monkeypatch, protocol):
    monkeypatch.setattr(botocore.model.ServiceModel, "resolved_protocol", protocol)
    api = client(region, "cloudwatch")
    alarm = {"AlarmName": protocol, "MetricName": "m", "Namespace": "n", "Threshold": 0.5, "EvaluationPeriods": 2}
    api.put_metric_alarm(**alarm, ComparisonOperator="GreaterThanThreshold")
    answer = api.describe_alarms(AlarmNames=[protocol])
    assert answer["ResponseMetadata"]["HTTPHeaders"]["content-type"].count(protocol.replace("query", "xml")[-4:])
    (found,) = answer["MetricAlarms"]
    assert found.items() >= alarm.items() and found["StateUpdatedTimestamp"].year >= 2026
    assert error_of(api.set_alarm_state, AlarmName="none", StateValue="OK", StateReason="r")[0] == "ResourceNotFound"
    assert error_of(client(region, "cloudwatch", secret="wrong").describe_alarms)[0] == "SignatureDoesNotMatch"


def test_a_call_that_moto_lacks_fails_at_once(beside):
    code, status, message = error_of(client(beside, "cloudfront").list_cache_policies)
    assert (code, status) == ("ForwardedCallFailed", 400) and "moto.log" in message


def test_calls_of_ec2_reach_an_emulator_one_at_a_time_and_long_polls_overlap(make_region):
    class Pairs(BaseHTTPRequestHandler):
        """Waits a while for a second call, and notes whether one came."""

        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            is_poll = "X-Amz-Target" in self.headers
            try:
                pair.wait(20 if is_poll else 2)
                overlaps.append(True)
            except threading.BrokenBarrierError:
                overlaps.append(False)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"{}" if is_poll else b"<DescribeVpcsResponse/>")

    with ThreadingHTTPServer(("127.0.0.1", 0), Pairs) as server, ThreadPoolExecutor(2) as pool:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        region = make_region()
        region.options = ["--forward", f"http://127.0.0.1:{server.server_port}"]
        region.start()
        for call, arguments, expected in [
            (client(region, "ec2").describe_vpcs, {}, False),
            (client(region, "sqs").receive_message, {"QueueUrl": "orders"}, True),
        ]:
            pair, overlaps = threading.Barrier(2), []
            for sent in [pool.submit(call, **arguments) for _ in range(2)]:
                sent.result()
            assert overlaps == [expected] * 2
        region.close()
        server.shutdown()


def test_subnets_have_the_zones_and_the_vpc_of_the_other_side(beside):
    ec2, zones = client(beside, "ec2"), ["us-east-1c", "us-east-1e", "us-east-1a"]
    vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
    made = [ec2.create_subnet(VpcId=vpc, CidrBlock=f"10.0.{n}.0/24", AvailabilityZone=z) for n, z in enumerate(zones)]
    ids = [answer["Subnet"]["SubnetId"] for answer in made]
    of_rds = client(beside).create_db_subnet_group(DBSubnetGroupName="g", DBSubnetGroupDescription="g", SubnetIds=ids)
    of_caches = client(beside, "elasticache").create_cache_subnet_group(
        CacheSubnetGroupName="g", CacheSubnetGroupDescription="g", SubnetIds=ids
    )
    for group in (of_rds["DBSubnetGroup"], of_caches["CacheSubnetGroup"]):
        assert (group["VpcId"], [subnet["SubnetAvailabilityZone"]["Name"] for subnet in group["Subnets"]]) == (
            vpc,
            zones,
        )


def test_our_secrets_and_alarms_are_here_and_the_rest_is_there(beside):
    secrets, watch = client(beside, "secretsmanager"), client(beside, "cloudwatch")
    ours = Rds(beside).ask_create("orders", MasterUserPassword="", ManageMasterUserPassword=True)["MasterUserSecret"][
        "SecretArn"
    ]
    theirs = secrets.create_secret(Name="token", SecretString="theirs")["ARN"]
    assert ours.split(":")[:5] == theirs.split(":")[:5]
    assert json.loads(secrets.get_secret_value(SecretId=ours)["SecretString"])["username"] == "app"
    assert secrets.get_secret_value(SecretId="token")["SecretString"] == "theirs"
    assert [found["ARN"] for found in secrets.list_secrets()["SecretList"]] == [ours, theirs]
    watch.put_metric_alarm(
        AlarmName="stop", MetricName="m", EvaluationPeriods=1, ComparisonOperator="LessThanThreshold"
    )
    assert "Quorate" in watch.describe_alarms()["MetricAlarms"][0]["StateReason"]
    watch.delete_alarms(AlarmNames=["stop"])
    assert watch.describe_alarms()["MetricAlarms"] == []
    watch.put_dashboard(DashboardName="theirs", DashboardBody="{}")
    assert watch.get_dashboard(DashboardName="theirs")["DashboardBody"] == "{}"
    assert client(beside, "kms").create_key()["KeyMetadata"]["Enabled"]
    assert client(beside, "sts").get_session_token()["Credentials"]["SessionToken"]


def test_exports_and_imports_use_the_buckets_of_the_other_side(beside):
    s3, api = client(beside, "s3"), client(beside, "dynamodb")
    s3.create_bucket(Bucket="files")
    make_table(api, "source")
    put(api, "source", "one")
    set_recovery(api, "source")
    source = api.describe_table(TableName="source")["Table"]["TableArn"]
    arn = api.export_table_to_point_in_time(TableArn=source, S3Bucket="files")["ExportDescription"]["ExportArn"]
    until(
        lambda: api.describe_export(ExportArn=arn)["ExportDescription"]["ExportStatus"] == "COMPLETED", 90, "exported"
    )
    files = [found["Key"] for found in s3.list_objects_v2(Bucket="files")["Contents"] if "/data/" in found["Key"]]
    assert any(b"one" in gzip.decompress(s3.get_object(Bucket="files", Key=key)["Body"].read()) for key in files)
    table = {"KeySchema": keys("pk"), "AttributeDefinitions": definitions(pk="S"), "BillingMode": "PAY_PER_REQUEST"}
    # It is no valid path, and lies beside the prefix.
    s3.put_object(Bucket="files", Key=files[0].partition("/data/")[0] + "/logs//old", Body=b"")
    api.import_table(
        S3BucketSource={"S3Bucket": "files", "S3KeyPrefix": files[0].rpartition("/")[0]},
        InputFormat="DYNAMODB_JSON",
        InputCompressionType="GZIP",
        TableCreationParameters={"TableName": "copy", **table},
    )
    api.get_waiter("table_exists").wait(TableName="copy", WaiterConfig={"Delay": 1, "MaxAttempts": 90})
    assert items_of(api, "copy") == items_of(api, "source")


def test_moto_is_reset_with_the_region_and_ends_when_that_is_killed(beside):
    queues = client(beside, "sqs")
    assert queues.create_queue(QueueName="jobs")["QueueUrl"].startswith(beside.env()["AWS_ENDPOINT_URL"])
    beside.run("reset")
    assert not queues.list_queues().get("QueueUrls")
    assert any("moto_server" in processes.command(pid) for pid in processes.of_folder(beside.folder))
    beside.kill()
    until(lambda: not processes.of_folder(beside.folder), 60, "nothing is left")


def test_a_missing_moto_comes_with_its_remedy(make_region):
    region = make_region(wrapper=["env", "PATH=/nonexistent"])
    region.options = ["--with", "moto"]
    region.start(wait=False)
    assert region.process.wait(60) == 1
    assert "install 'moto[server]'" in region.log.read_text()
