"""IAM's and STS's own APIs."""

import json

import pytest

from harness import ports
from harness.access import ACCOUNT, User, allow, arn, denied, deny, holder, policy
from harness.aws import client, command_line, error_of
from harness.terraform import terraform_in

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

STACK = """
variable "action" {}
data "aws_iam_policy_document" "main" {
  statement {
    actions   = [var.action]
    resources = ["*"]
  }
}
data "aws_iam_policy" "reads" { name = "AmazonRDSReadOnlyAccess" }
resource "aws_iam_policy" "main" {
  path   = "/app/"
  policy = data.aws_iam_policy_document.main.json
  tags   = { action = var.action }
}
resource "aws_iam_user" "main" {
  name                 = replace(var.action, ":", "-")
  permissions_boundary = data.aws_iam_policy.reads.arn
  force_destroy        = true
}
resource "aws_iam_user" "app" { name = "app" }
resource "aws_iam_access_key" "app" { user = aws_iam_user.app.name }
resource "aws_iam_group" "main" { name = "apps" }
resource "aws_iam_group_membership" "main" {
  name  = "apps"
  group = aws_iam_group.main.name
  users = [aws_iam_user.app.name]
}
resource "aws_iam_policy_attachment" "main" {
  name       = "apps"
  groups     = [aws_iam_group.main.name]
  policy_arn = aws_iam_policy.main.arn
}
resource "aws_iam_role" "main" {
  description = var.action
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Action = "sts:AssumeRole", Effect = "Allow", Principal = { AWS = aws_iam_user.app.arn } }]
  })
}
resource "aws_iam_role_policy" "main" {
  role   = aws_iam_role.main.id
  policy = data.aws_iam_policy_document.main.json
}
resource "aws_iam_role_policy_attachment" "main" {
  role       = aws_iam_role.main.name
  policy_arn = data.aws_iam_policy.reads.arn
}
output "key" {
  value     = { AccessKeyId = aws_iam_access_key.app.id, SecretAccessKey = aws_iam_access_key.app.secret }
  sensitive = true
}
"""
EVERYTHING = "arn:aws:iam::aws:policy/AdministratorAccess"


@pytest.fixture(scope="module")
def iam(region):
    return client(region, "iam")


def test_rights_follow_groups_versions_and_the_keys_status(region, iam):
    user = User(region)
    listing, member = user.api("dynamodb").list_tables, {"GroupName": "staff", "UserName": user.name}
    made = iam.create_policy(PolicyName="lists", PolicyDocument=policy(allow("dynamodb:List*")))["Policy"]["Arn"]
    iam.create_group(GroupName="staff")
    iam.attach_group_policy(GroupName="staff", PolicyArn=made)
    denied(listing)
    iam.add_user_to_group(**member)
    listing()
    iam.create_policy_version(PolicyArn=made, PolicyDocument=policy(deny("*")), SetAsDefault=True)
    assert made in denied(listing)
    iam.set_default_policy_version(PolicyArn=made, VersionId="v1")
    results = iam.simulate_principal_policy(
        PolicySourceArn=user.arn, ActionNames=["dynamodb:ListTables", "rds:StopDBInstance"]
    )
    assert [result["EvalDecision"] for result in results["EvaluationResults"]] == ["allowed", "implicitDeny"]
    assert error_of(iam.delete_policy, PolicyArn=made)[:2] == ("DeleteConflict", 409)
    temporary = user.temporary()("dynamodb").list_tables
    temporary()
    iam.update_access_key(UserName=user.name, AccessKeyId=user.key, Status="Inactive")
    assert {error_of(call)[0] for call in (listing, temporary)} == {"UnrecognizedClientException"}
    assert (
        user.arn
        in command_line(region, "iam", "list-users", "--page-size", "1", "--endpoint-url", iam.meta.endpoint_url).stdout
    )


def test_a_role_is_assumed_by_trust_and_narrowed_by_its_session(region, iam):
    user = User(region)
    trust = allow("sts:AssumeRole", None, {"StringEquals": {"sts:ExternalId": "word"}}, Principal={"AWS": ACCOUNT})
    role = {"RoleName": "deploy", "AssumeRolePolicyDocument": policy(trust)}
    asked = {"RoleArn": iam.create_role(**role)["Role"]["Arn"], "RoleSessionName": "nightly", "ExternalId": "word"}
    iam.attach_role_policy(RoleName="deploy", PolicyArn=EVERYTHING)
    assume = user.api("sts").assume_role
    assert "no identity-based policy" in denied(assume, **asked)
    user.may(allow("sts:*"))
    assert "trust policy" in denied(assume, **asked | {"ExternalId": "other"})
    assert "sts:TagSession" in denied(assume, **asked, Tags=[{"Key": "team", "Value": "red"}])
    assert error_of(assume, **asked, DurationSeconds=3601)[0] == "ValidationError"
    keys = assume(**asked, Policy=policy(allow("dynamodb:*")))["Credentials"]
    api = holder(region, keys)
    assert api("sts").get_caller_identity()["Arn"] == f"arn:aws:sts::{ACCOUNT}:assumed-role/deploy/nightly"
    api("dynamodb").list_tables()
    assert "no session policy" in denied(api("iam").list_users)
    denied(api("sts").get_session_token)
    wider = keys | {"SessionToken": assume(**asked)["Credentials"]["SessionToken"]}
    assert error_of(holder(region, wider)("iam").list_users)[0] == "InvalidClientTokenId"
    iam.detach_role_policy(RoleName="deploy", PolicyArn=EVERYTHING)
    iam.delete_role(RoleName="deploy")
    iam.create_role(**role)
    assert error_of(api("sts").get_caller_identity)[0] == "InvalidClientTokenId"


def test_a_delegate_hands_out_no_more_than_the_boundary(region):
    boundary = "arn:aws:iam::aws:policy/AmazonDynamoDBFullAccess"
    bounded = {"StringEquals": {"iam:PermissionsBoundary": boundary}}
    user = User(region, allow("iam:Create* iam:Attach*", arn("iam", "user/team/*"), bounded))
    api = user.api("iam")
    denied(api.create_user, UserName="app1", Path="/team/")
    denied(api.attach_user_policy, UserName=user.name, PolicyArn=EVERYTHING)
    api.create_user(UserName="app1", Path="/team/", PermissionsBoundary=boundary)
    api.attach_user_policy(UserName="APP1", PolicyArn=EVERYTHING)
    denied(user.temporary()("iam").create_access_key, UserName="app1")
    made = holder(region, api.create_access_key(UserName="app1")["AccessKey"])
    made("dynamodb").list_tables()
    assert "no permissions boundary" in denied(made("rds").describe_db_instances)


def test_users_hold_in_all_regions_and_a_setting_keeps_iam_here(make_region):
    region = make_region(("eu-west-1", "eu-central-1"), own_iam=True)
    region.options = ["--forward", f"iam=http://127.0.0.1:{ports.free_port()}"]
    region.start()
    user = User(region, allow("dynamodb:ListTables", "*", {"StringEquals": {"aws:RequestedRegion": "eu-central-1"}}))
    user.api("dynamodb", name="eu-central-1").list_tables()
    denied(user.api("dynamodb").list_tables)
    assert client(region, "iam", name="us-east-1").get_user(UserName=user.name)["User"]["Arn"] == user.arn
    for name in region.names:
        assert user.key in region.run("keys", "list", "--region", name).stdout
    assert error_of(client(region, "sts").get_federation_token, Name="any")[:2] == ("InvalidAction", 400)
    region.stop()


@pytest.mark.timeout(600)
def test_terraform_manages_users_roles_and_policies(region, iam, tmp_path):
    (tmp_path / "main.tf").write_text(STACK)
    terraform = terraform_in(tmp_path, region, 240)
    terraform("init")
    terraform("apply", "-auto-approve", action="dynamodb:Scan")
    listing = holder(region, json.loads(terraform("output", "-json", "key")))("dynamodb").list_tables
    denied(listing)
    terraform("apply", "-auto-approve", action="dynamodb:ListTables")
    listing()
    terraform("plan", "-detailed-exitcode", action="dynamodb:ListTables")
    terraform("destroy", "-auto-approve", action="dynamodb:ListTables")
    assert error_of(iam.get_user, UserName="app")[0] == "NoSuchEntity"
