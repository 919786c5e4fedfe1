"""With `skip_other_types`, other services' resources never hold up a stack's databases."""

import pytest

from harness.aws import client
from harness.stacks import WITH_TOOLS, Stack, body, failing, get, resource, table

pytestmark = pytest.mark.rotates("details of stacks, beyond the main path")

TAGGED = {"Tags": [{"Key": "team", "Value": "shop"}]}
CHANGES = {
    "Logs::LogGroup": ({"RetentionInDays": 7}, {"RetentionInDays": 30}),
    "EC2::VPC": ({"CidrBlock": "10.0.0.0/16"}, TAGGED),
    "S3::Bucket": ({}, TAGGED),
    "SQS::Queue": ({}, {"DelaySeconds": 5}),
}


@pytest.fixture(scope="module")
def region(make_region):
    made = make_region(wrapper=WITH_TOOLS)
    made.options = ["--test", "--with", "moto", "--skip-other-types"]
    made.start()
    return made


@pytest.mark.parametrize("kind", CHANGES)
def test_a_neighbours_update_is_made_or_skipped_and_so_is_its_rollback(region, kind):
    stack, (first, change) = Stack(region, kind.replace("::", "-")), CHANGES[kind]
    stack.deploy({"N": resource(kind, **first)})
    changed = {"N": resource(kind, **first | change)}
    stack.deploy(changed | {"Bad": failing("N")}, "UPDATE_ROLLBACK_COMPLETE")
    reason = stack.deploy(body(changed | {"T": table()}, {"Name": get("N")}))
    if kind == "EC2::VPC":
        assert reason == "Skipped, wholly or in part: N"
    stack.delete()


def test_the_parts_of_a_placeholder_are_placeholders(region):
    block = {"Fn::Select": [0, get("Vpc.Ipv6CidrBlocks")]}
    outputs = {
        "Subnet": {"Fn::Select": [2, {"Fn::Cidr": [block, 4, 64]}]},
        "Servers": {"Fn::Join": [",", get("Pipe.NameServers")]},
        "Part": {"Fn::Select": [3, {"Fn::Split": ["/", get("Pipe.Arn")]}]},
    }
    stack = Stack(region, "parts")
    stack.deploy(body({"Vpc": resource("EC2::VPC", CidrBlock="10.0.0.0/16"), "Pipe": resource("Pipes::Pipe")}, outputs))
    assert set(stack.outputs().values()) == {"skipped-value"}


def test_a_mistake_in_a_mapping_is_not_skipped(region):
    def template(pattern):
        filters = {"Filters": [{"Pattern": pattern}]}
        source = {"EventSourceArn": get("T.StreamArn"), "StartingPosition": "LATEST"}
        return {
            "T": table(StreamSpecification={"StreamViewType": "NEW_IMAGE"}),
            "M": resource("Lambda::EventSourceMapping", FunctionName="absent", FilterCriteria=filters, **source),
        }

    assert "Invalid filter" in Stack(region, "wrong").deploy(template('{"eventName": "INSERT"}'), "ROLLBACK_COMPLETE")
    assert "Skipped" in Stack(region, "right").deploy(template('{"eventName": ["INSERT"]}'))


def test_a_forwarded_secret_is_updated(region):
    stack = Stack(region, "secret")
    for text in ("one", "two"):
        stack.deploy({"S": resource("SecretsManager::Secret", Name="changing", SecretString=text, Description=text)})
        assert client(region, "secretsmanager").get_secret_value(SecretId="changing")["SecretString"] == text


def test_an_app_that_names_another_region_finds_its_own(region):
    def there(service):
        return client(region, service, "eu-central-1")

    stack = Stack(region, "elsewhere", there("cloudformation"))
    zone = {"Fn::Select": [1, {"Fn::GetAZs": ""}]}
    resources = {
        "Bucket": resource("S3::Bucket", BucketName={"Fn::Sub": "assets-${AWS::Region}"}),
        "Vpc": resource("EC2::VPC", CidrBlock="10.0.0.0/16"),
        "Subnet": resource("EC2::Subnet", VpcId=get("Vpc"), CidrBlock="10.0.1.0/24", AvailabilityZone=zone),
        "T": table(Replicas=[{"Region": get("AWS::Region")}]) | {"Type": "AWS::DynamoDB::GlobalTable"},
    }
    assert stack.deploy(resources) == ""
    there("s3").head_bucket(Bucket="assets-eu-central-1")
    there("ec2").create_subnet(
        VpcId=stack.resources()["Vpc"], CidrBlock="10.0.2.0/24", AvailabilityZone="eu-central-1a"
    )


def test_a_name_that_the_emulator_changes_replaces_no_table(region):
    def template(**topic):
        return {"N": resource("SNS::Topic", **topic), "T": table(TableName={"Fn::Sub": "of-${N.TopicName}"})}

    stack = Stack(region, "renamed")
    stack.deploy(template())
    name = stack.resources()["T"]
    stack.deploy(template(DisplayName="one") | {"Bad": failing("T")}, "UPDATE_ROLLBACK_COMPLETE")
    stack.deploy(template(DisplayName="two"))
    assert stack.resources()["T"] == name
    stack.deploy(template(TopicName="own"))
    assert stack.resources()["T"] == "of-own"


def test_a_forwarded_keys_policy_may_have_one_statement(region):
    statement = {"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "kms:*", "Resource": "*"}
    Stack(region, "key").deploy(
        {"K": resource("KMS::Key", KeyPolicy={"Version": "2012-10-17", "Statement": statement})}
    )
