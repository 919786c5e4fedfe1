"""The audit trail."""

import json

import pytest

from harness.access import ACCOUNT, User, allow, arn, denied, holder, policy
from harness.aws import client, error_of
from harness.dynamodb import make_table
from harness.poll import until

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

MARKER = "73914620581937462058"


def events(region, **attributes):
    wanted = [{"AttributeKey": name, "AttributeValue": value} for name, value in attributes.items()]
    pages = (
        client(region, "cloudtrail")
        .get_paginator("lookup_events")
        .paginate(LookupAttributes=wanted, PaginationConfig={"PageSize": 2})
    )
    return [json.loads(event["CloudTrailEvent"]) for page in pages for event in page["Events"]]


def outcomes(found):
    return [(event["eventName"], event.get("errorCode")) for event in reversed(found)]


def test_changes_and_refusals_are_recorded_and_reads_are_not(region):
    user = User(region, allow("dynamodb:*Table dynamodb:PutItem"))
    api = user.api("dynamodb")
    make_table(api, "orders")
    api.put_item(TableName="orders", Item={"pk": {"S": "one"}})
    sentence = denied(api.scan, TableName="orders")
    error_of(api.delete_table, TableName="absent")
    error_of(client(region, key=user.key, secret="wrong").describe_db_instances)
    found = events(region, AccessKeyId=user.key)
    assert outcomes(found) == [
        ("CreateTable", None),
        ("Scan", "AccessDenied"),
        ("DeleteTable", "ResourceNotFoundException"),
        ("DescribeDBInstances", "SignatureDoesNotMatch"),
    ]
    assert found[2]["errorMessage"] == sentence
    made = found[3]
    assert (made["userIdentity"]["arn"], made["sourceIPAddress"]) == (user.arn, "127.0.0.1")
    assert made["resources"] == [{"ARN": arn("dynamodb", "table/orders")}]
    assert made["requestParameters"]["tableName"] == "orders"
    assert region.json("audit", "--refused", "--resource", "orders")["Records"] == [found[2]]
    assert "dynamodb:CreateTable" in region.run("audit", "--user", user.name).stdout
    lookup = client(region, "cloudtrail").lookup_events
    assert made["eventID"] in str(lookup(StartTime=made["eventTime"], EndTime=made["eventTime"])["Events"])
    assert lookup(EndTime="2020-01-01")["Events"] == []


@pytest.mark.always("docs/design/security.md names it")
def test_no_record_holds_a_secret(region, rds):
    user = User(region, allow("secretsmanager:* elasticache:*"))
    user.api("secretsmanager").create_secret(Name="app", SecretString=MARKER)
    user.api("elasticache").create_user(
        UserId="app", UserName="app", Engine="redis", AccessString="on ~* +@all", Passwords=[MARKER]
    )
    error_of(rds.ask_create, identifier="1bad", MasterUserPassword=MARKER)
    denied(user.api("dynamodb").put_item, TableName="orders", Item={"name": {"S": MARKER}})
    error_of(client(region, key=MARKER * 2, secret=user.key).describe_db_instances)
    keys = user.api("sts").get_session_token()["Credentials"]
    text = json.dumps(events(region))
    for shown in ("secretString", "passwords", "masterUserPassword", "PutItem", keys["AccessKeyId"]):
        assert shown in text
    for secret in (MARKER, user.secret, keys["SecretAccessKey"], keys["SessionToken"]):
        assert secret not in text


def test_records_name_who_acted_under_a_role_and_who_got_a_grant(region):
    iam, grantee = client(region, "iam"), User(region).arn
    trust = policy(allow("sts:AssumeRole sts:SetSourceIdentity", None, Principal={"AWS": ACCOUNT}))
    role = iam.create_role(RoleName="shared", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.put_role_policy(RoleName="shared", PolicyName="keys", PolicyDocument=policy(allow("kms:*")))
    session = client(region, "sts").assume_role(RoleArn=role, RoleSessionName="any", SourceIdentity="on-call")
    kms = holder(region, session["Credentials"])("kms")
    key = kms.create_key()["KeyMetadata"]["Arn"]
    grant = kms.create_grant(KeyId=key, GranteePrincipal=grantee, Operations=["Decrypt"])["GrantId"]
    granted, created = events(region, AccessKeyId=session["Credentials"]["AccessKeyId"])
    assert granted["userIdentity"]["sessionContext"]["sourceIdentity"] == "on-call"
    assert granted["requestParameters"]["granteePrincipal"] == grantee
    assert granted["responseElements"] == {"grantId": grant}
    assert created["responseElements"]["keyMetadata"]["arn"] == key


def test_a_clients_text_does_not_steer_the_terminal(region):
    error_of(client(region).delete_db_instance, DBInstanceIdentifier="a\x1b[2J")
    assert events(region, EventName="DeleteDBInstance")
    assert "db:a\\u{1b}" in region.run("audit").stdout


@pytest.mark.always("docs/design/security.md names it")
def test_records_and_users_outlive_a_zone_and_the_gateway(region):
    before = User(region, allow("dynamodb:ListTables"))
    region.zone("kill", "us-east-1a")
    until(lambda: events(region, ResourceName=before.name), 30, "two zones have the records")
    during = User(region)
    region.stop()
    region.start()
    for user in (before, during):
        assert ("CreateAccessKey", None) in outcomes(events(region, ResourceName=user.name))
    before.api("dynamodb").list_tables()


def test_a_setting_only_logs_refusals_and_another_records_writes(make_region):
    region = make_region(policies="log", audit_data_events=True)
    region.start()
    make_table(client(region, "dynamodb"), "orders")
    user = User(region, allow("dynamodb:PutItem"))
    user.api("dynamodb").put_item(TableName="orders", Item={"pk": {"S": "one"}})
    assert user.api("dynamodb").scan(TableName="orders", ConsistentRead=True)["Count"] == 1
    found = events(region, Username=user.name)
    assert outcomes(found) == [("PutItem", None), ("Scan", None)]
    assert "dynamodb:Scan" in found[0]["additionalEventData"]["wouldBeDenied"]
    assert "would be denied" in region.run("audit", "--refused").stdout
