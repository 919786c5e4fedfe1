"""Test mode beside moto: stacks across both sides, tags, Kinesis, tables per key, and the emulators' own URLs."""

import json
import re
import urllib.request

import boto3
import pytest
from botocore import xform_name

from harness.aws import client, error_of
from harness.dynamodb import dynamodb, eventually, items_of, make_table, put
from harness.models import model
from harness.poll import until
from harness.stacks import WITH_TOOLS, Stack, body, failing, get, resource, table
from harness.watch import Watch
from permissions.operations import offered

pytestmark = pytest.mark.rotates("details of stacks, beyond the main path")


@pytest.fixture(scope="module")
def region(make_region):
    made = make_region(wrapper=WITH_TOOLS)
    made.options = ["--test", "--with", "moto", "--tables-per-key"]
    made.start()
    return made


def fetch(region, path, data=None):
    with urllib.request.urlopen(f"http://127.0.0.1:{region.api_port}{path}", data, timeout=120) as answer:
        return json.load(answer)


def application(**more):
    event = {"Type": "DynamoDB", "Properties": {"Stream": get("T.StreamArn"), "StartingPosition": "LATEST"}}
    function = resource(
        "Serverless::Function",
        InlineCode="pass",
        Handler="index.handle",
        Runtime="python3.12",
        Environment={"Variables": {"TABLE": get("T")}},
        Events={"Changes": event},
        Policies=[{"DynamoDBCrudPolicy": {"TableName": get("T")}}],
    )
    resources = {
        "T": table(StreamSpecification={"StreamViewType": "NEW_IMAGE"}, **more),
        "F": function,
        "Vpc": resource("EC2::VPC", CidrBlock="10.0.0.0/16"),
        "Subnet": resource("EC2::Subnet", VpcId=get("Vpc"), CidrBlock="10.0.1.0/24", AvailabilityZone="us-east-1b"),
        "Group": resource("ElastiCache::SubnetGroup", Description="d", SubnetIds=[get("Subnet")]),
    }
    return body(resources, Transform="AWS::Serverless-2016-10-31")


def test_references_cross_in_both_directions(region):
    stack, functions = Stack(region, "app"), client(region, "lambda")
    for key in ("pk", "id"):
        stack.deploy(application(key=key))
        names = stack.resources()
        assert functions.get_function_configuration(FunctionName=names["F"])["Environment"]["Variables"] == {
            "TABLE": names["T"]
        }
        (mapping,) = functions.list_event_source_mappings()["EventSourceMappings"]
        assert f"table/{names['T']}/" in mapping["EventSourceArn"]
    groups = client(region, "elasticache").describe_cache_subnet_groups(CacheSubnetGroupName=names["Group"])
    assert groups["CacheSubnetGroups"][0]["VpcId"] == names["Vpc"]
    stack.delete()
    assert functions.list_functions()["Functions"] == []


def test_a_type_that_moto_passes_over_is_not_complete(region):
    reason = Stack(region, "pipe").deploy({"P": resource("Pipes::Pipe")}, "ROLLBACK_COMPLETE")
    assert "AWS::Pipes::Pipe" in reason


def test_a_stack_that_moto_already_has_stays_there(region):
    (url,) = set(re.findall(r"Running on (http://[\d.:]+)", (region.data / "moto.log").read_text()))
    direct = boto3.Session("any", "any", region_name="us-east-1").client("cloudformation", endpoint_url=url)
    direct.create_stack(StackName="older", TemplateBody=body({"Q": resource("SQS::Queue")}))
    assert list(Stack(region, "older").resources()) == ["Q"]


def test_forwarded_keys_and_secrets_can_be_deployed_again(region):
    for text in ("one", "two"):
        stack = Stack(region, "again")
        secret = resource("SecretsManager::Secret", Name="again", SecretString=text, KmsKeyId=get("Key"))
        alias = resource("KMS::Alias", AliasName="alias/again", TargetKeyId=get("Key"))
        stack.deploy({"Key": resource("KMS::Key", EnableKeyRotation=True), "Alias": alias, "Secret": secret})
        assert client(region, "secretsmanager").get_secret_value(SecretId="again")["SecretString"] == text
        stack.delete()


def test_skipped_resources_say_so(make_region):
    alone = make_region(skip_other_types=True, wrapper=WITH_TOOLS)
    alone.start()
    stack = Stack(alone, "app")
    assert "Skipped" in stack.deploy(application())
    skipped = {name for name, status in stack.resources("ResourceStatus").items() if status == "CREATE_SKIPPED"}
    assert skipped == {"F", "FChanges", "Vpc", "Subnet"}
    stack.delete()


def test_a_nested_stack_keeps_its_table_until_its_parent_has_succeeded(region):
    def child(key):
        objects.put_object(Bucket="templates", Key=key, Body=body({"T": table(key)}, {"Name": get("T")}))
        return {"Child": resource("CloudFormation::Stack", TemplateURL=f"https://templates.s3.amazonaws.com/{key}")}

    objects, api, stack = client(region, "s3"), dynamodb(region), Stack(region, "parent")
    objects.create_bucket(Bucket="templates")
    stack.deploy(body(child("pk"), {"Name": get("Child.Outputs.Name")}))
    name, before = stack.outputs()["Name"], api.list_tables()["TableNames"]
    put(api, name, "kept")
    stack.deploy(child("id") | {"Bad": failing("Child")}, "UPDATE_ROLLBACK_COMPLETE")
    assert items_of(api, name) and api.list_tables()["TableNames"] == before
    stack.deploy(child("id"))
    assert name not in api.list_tables()["TableNames"]
    stack.delete()
    assert len(api.list_tables()["TableNames"]) == len(before) - 1


def test_tags_find_the_resources_of_both_sides(region):
    tagging, arn = client(region, "resourcegroupstaggingapi"), make_table(dynamodb(region), "tagged")["TableArn"]
    client(region, "sqs").create_queue(QueueName="tagged", tags={"team": "blue"})
    assert tagging.tag_resources(ResourceARNList=[arn], Tags={"team": "blue"})["FailedResourcesMap"] == {}
    pages = tagging.get_paginator("get_resources").paginate(TagFilters=[{"Key": "team"}], ResourcesPerPage=1)
    assert [found.split(":")[2] for found in pages.search("ResourceTagMappingList[].ResourceARN")] == [
        "dynamodb",
        "sqs",
    ]


def test_kinesis_gets_the_changes_of_a_table_without_a_stream(region):
    api, kinesis = dynamodb(region), client(region, "kinesis")
    stack, destination = Stack(region, "kinesis"), {"StreamArn": get("S.Arn")}
    stream = resource("Kinesis::Stream", Name="changes", ShardCount=1)
    stack.deploy({"S": stream, "T": table(TableName="sent", KinesisStreamSpecification=destination)})
    for text in "ab":
        put(api, "sent", "k", v=text)
    start = kinesis.get_shard_iterator(
        StreamName="changes", ShardId="shardId-000000000000", ShardIteratorType="TRIM_HORIZON"
    )

    def events():
        records = kinesis.get_records(ShardIterator=start["ShardIterator"])["Records"]
        return [
            (it["eventName"], it["dynamodb"]["NewImage"]["v"]["S"])
            for it in (json.loads(one["Data"]) for one in records)
        ]

    eventually(events, [("INSERT", "a"), ("MODIFY", "b")], "the records")
    # The stored name has the key's prefix.
    listing = client(region, "cloudwatch").list_metrics
    (metric,) = until(lambda: listing(MetricName="ThrottledPutRecordCount")["Metrics"], 60, "it has metrics", pause=0.5)
    watch = Watch(region, "AWS/DynamoDB", **{it["Name"]: it["Value"] for it in metric["Dimensions"]})
    watch.since -= 120
    watch.reaches("AgeOfOldestUnreplicatedRecord", 0, 60_000)
    watch.sums_to("ConsumedChangeDataCaptureUnits", 2)
    watch.reaches("ThrottledPutRecordCount", 0)
    assert "LatestStreamArn" not in api.describe_table(TableName="sent")["Table"]
    stack.deploy({"S": stream, "T": table(TableName="sent")})
    (shown,) = api.describe_kinesis_streaming_destination(TableName="sent")["KinesisDataStreamDestinations"]
    assert shown["DestinationStatus"] == "DISABLED"


def test_each_key_has_its_own_tables_and_its_own_reset(region):
    one, two = apis = [dynamodb(region, key=key) for key in ("worker1", "worker2")]
    for number, api in enumerate(apis):
        arn = make_table(api, "orders", DeletionProtectionEnabled=True)["TableArn"]
        api.transact_write_items(TransactItems=[{"Put": {"TableName": arn, "Item": {"pk": {"S": str(number)}}}}])
    wanted = {"orders": {"Keys": [{"pk": {"S": "0"}}, {"pk": {"S": "1"}}], "ConsistentRead": True}}
    assert one.batch_get_item(RequestItems=wanted)["Responses"] == {"orders": [{"pk": {"S": "0"}}]}
    assert two.execute_statement(Statement='select * from "orders"', ConsistentRead=True)["Items"] == [
        {"pk": {"S": "1"}}
    ]
    fetch(region, "/_quorate/reset?key=worker1", b"")
    assert [api.list_tables()["TableNames"] for api in apis] == [[], ["orders"]]


def test_every_operation_that_only_aws_has_says_so(region):
    for service in ("rds", "elasticache", "dynamodb"):
        api = client(region, service, parameter_validation=False, inject_host_prefix=False)
        for operation in model(service).operation_names:
            if (service, operation) not in offered():
                assert f"AWS's {operation} is not offered" in error_of(getattr(api, xform_name(operation)))[2]


@pytest.mark.parametrize("path", ["/moto-api/reset", "/_localstack/state/reset"])
def test_an_emulators_reset_empties_both_sides(region, path):
    make_table(dynamodb(region), "left")
    client(region, "s3").create_bucket(Bucket="left")
    fetch(region, path, b"")
    assert fetch(region, "/_localstack/health")["services"]["dynamodb"] == "running"
    assert dynamodb(region).list_tables()["TableNames"] == client(region, "s3").list_buckets()["Buckets"] == []
