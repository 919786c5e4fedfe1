"""Imports, drift detection, stack policies and system tags."""

import json

import pytest

from harness.access import User, allow, denied
from harness.aws import client, error_of
from harness.database import Database
from harness.dynamodb import definitions, dynamodb, index, items_of, make_table, put, wait_active
from harness.poll import until
from harness.stacks import Stack, body, database, failing, get, resource, table

pytestmark = pytest.mark.rotates("details of stacks, beyond the main path")

RETAINED = {"DeletionPolicy": "Retain"}
DELETED = {"DeletionPolicy": "Delete"}


def importing(template, **identifiers):
    resources = [
        {"ResourceType": template[logical]["Type"], "LogicalResourceId": logical, "ResourceIdentifier": identifier}
        for logical, identifier in identifiers.items()
    ]
    return {"template": template, "ChangeSetType": "IMPORT", "ResourcesToImport": resources}


def denying(action, logical):
    statements = [("Allow", "Update:*", "*"), ("Deny", action, f"LogicalResourceId/{logical}")]
    names = ("Effect", "Action", "Resource")
    return json.dumps({"Statement": [dict(zip(names, it, strict=True), Principal="*") for it in statements]})


def test_a_database_and_a_table_are_imported_unchanged_and_then_managed(region, rds):
    api, stack = dynamodb(region), Stack(region, "adopted")
    make_table(api, "older")
    put(api, "older", "kept")
    db = Database(region, rds.create("older", BackupRetentionPeriod=5))
    template = {
        "T": table() | RETAINED,
        "Db": database(BackupRetentionPeriod=2, MasterUserPassword="not-sent-1") | DELETED,
    }
    summaries = stack.api.get_template_summary(TemplateBody=body(template))["ResourceIdentifierSummaries"]
    assert [it["ResourceIdentifiers"] for it in summaries] == [["TableName"], ["DBInstanceIdentifier"]]
    changes = stack.plan(**importing(template, T={"TableName": "older"}, Db={"DBInstanceIdentifier": "older"}))
    assert {(it["Action"], it["PhysicalResourceId"]) for it in changes.values()} == {("Import", "older")}
    stack.execute()
    stack.wait("IMPORT_COMPLETE")
    assert stack.drift()["Db"]["/BackupRetentionPeriod"] == "NOT_EQUAL"
    corrected = template | {"Db": database(BackupRetentionPeriod=2) | DELETED, "Bad": failing("Db")}
    assert "Not rolled back: MasterUserPassword" in stack.deploy(corrected, "UPDATE_ROLLBACK_COMPLETE")
    template["T"] = table(TableClass="STANDARD_INFREQUENT_ACCESS") | RETAINED
    template["Db"]["Properties"]["BackupRetentionPeriod"] = 3
    stack.deploy(template)
    assert (db.one("select 1"), rds.describe("older")["BackupRetentionPeriod"]) == (1, 3)
    stack.delete()
    assert items_of(api, "older") and "older" not in rds.identifiers()


def test_an_import_that_cannot_be_right_is_refused(region):
    owner, stack = Stack(region, "owner"), Stack(region, "taker")
    owner.deploy({"T": table(TableName="owned")})
    stack.deploy({"Own": table()})
    assert "StackPolicyBody" not in stack.api.get_stack_policy(StackName=stack.name)
    make_table(dynamodb(region), "free")
    for more, name, words in [
        ({"T": table()}, "free", "must have DeletionPolicy"),
        ({"T": table() | RETAINED}, "nowhere", "was not found"),
        ({"T": table() | RETAINED}, "owned", "already exists in stack"),
        ({"T": table(TableName="other") | RETAINED}, "free", "does not match"),
        ({"T": table() | RETAINED, "Own": table("id")}, "free", "modified resources [Own]"),
    ]:
        assert words in error_of(stack.plan, **importing({"Own": table()} | more, T={"TableName": name}))[2]


def test_a_failed_import_leaves_its_table_whatever_its_policy(region):
    api, stack = dynamodb(region), Stack(region, "halfway")
    stack.deploy({"Own": table()})
    for name in ("stays", "goes"):
        make_table(api, name)
    template = {"Own": table(), "A": table() | DELETED, "B": table() | DELETED | {"DependsOn": "A"}}
    stack.plan(**importing(template, A={"TableName": "stays"}, B={"TableName": "goes"}))
    api.delete_table(TableName="goes")
    until(lambda: "goes" not in api.list_tables()["TableNames"], 30, "it is gone")
    stack.execute()
    stack.wait("IMPORT_ROLLBACK_COMPLETE")
    assert "stays" in api.list_tables()["TableNames"] and list(stack.resources()) == ["Own"]
    stack.deploy({"Own": table(TableClass="STANDARD")})


def test_a_retained_table_is_found_again_by_its_name(region):
    template = {"T": table(TableName="found") | RETAINED, "New": table(TableName="fresh") | RETAINED}
    make_table(dynamodb(region), "found")
    stack = Stack(region, "again")
    changes = stack.plan(template, ChangeSetType="CREATE", ImportExistingResources=True)
    assert {name: it["Action"] for name, it in changes.items()} == {"T": "Import", "New": "Add"}
    stack.execute()
    stack.wait("CREATE_COMPLETE")


def test_drift_shows_what_was_changed_by_hand(region, rds):
    api, stack, tags = dynamodb(region), Stack(region, "drifting"), [{"Key": "team", "Value": "a"}]
    family = rds.api.describe_db_engine_versions(Engine="postgres")["DBEngineVersions"][0]["DBParameterGroupFamily"]
    client(region, "secretsmanager").create_secret(Name="hidden", SecretString="never-shown")
    indexed = {"AttributeDefinitions": definitions(pk="S", by="S"), "GlobalSecondaryIndexes": [index("by-one", "by")]}
    stack.deploy(
        {
            "T": table(**indexed, Tags=tags, PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": True}),
            "Gone": table(),
            "Group": resource("RDS::DBParameterGroup", Family=family, Description="d", Parameters={"work_mem": 8192}),
            "Db": database(DeletionProtection=True, VPCSecurityGroups=["sg-a"]) | DELETED,
            "Role": resource("IAM::Group", Path="/{{resolve:secretsmanager:hidden}}/"),
        }
    )
    assert stack.drift() == {}
    names = stack.resources()
    api.update_table(TableName=names["T"], GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "by-one"}}])
    arn = wait_active(api, names["T"])["TableArn"]
    api.tag_resource(ResourceArn=arn, Tags=[{"Key": "team", "Value": "b"}, {"Key": "more", "Value": "c"}])
    api.update_continuous_backups(
        TableName=names["T"], PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": False}
    )
    api.delete_table(TableName=names["Gone"])
    parameter = {"ParameterName": "work_mem", "ParameterValue": "4096", "ApplyMethod": "immediate"}
    rds.api.modify_db_parameter_group(DBParameterGroupName=names["Group"], Parameters=[parameter])
    rds.modify(names["Db"], DeletionProtection=False, VpcSecurityGroupIds=["sg-b"])
    until(lambda: names["Gone"] not in api.list_tables()["TableNames"], 30, "it is gone")
    assert stack.drift() == {
        "T": {
            "/GlobalSecondaryIndexes/0": "REMOVE",
            "/PointInTimeRecoverySpecification": "REMOVE",
            "/Tags/0/Value": "NOT_EQUAL",
            "/Tags/1": "ADD",
        },
        "Gone": "DELETED",
        "Group": {"/Parameters/0/ParameterValue": "NOT_EQUAL"},
        "Db": {"/DeletionProtection": "NOT_EQUAL", "/VPCSecurityGroups/0": "REMOVE", "/VPCSecurityGroups/1": "ADD"},
    }
    assert stack.describe()["DriftInformation"]["StackDriftStatus"] == "DRIFTED"
    one = stack.api.detect_stack_resource_drift(StackName=stack.name, LogicalResourceId="Role")["StackResourceDrift"]
    assert one["StackResourceDriftStatus"] == "IN_SYNC" and "never-shown" not in str(one)
    stack.delete()


def test_a_stack_policy_guards_a_table(region):
    stack, guard = Stack(region, "guarded"), denying(["Update:Replace", "Update:Delete"], "T")
    stack.deploy({"T": table(), "U": table()}, StackPolicyBody=guard)
    name = stack.resources()["T"]
    assert stack.api.get_stack_policy(StackName=stack.name)["StackPolicyBody"] == guard
    for template, action in [({"T": table("id"), "U": table()}, "Replace"), ({"U": table()}, "Delete")]:
        assert f"does not allow [Update:{action}]" in stack.deploy(template, "UPDATE_ROLLBACK_COMPLETE")
    stack.deploy({"T": table(TableClass="STANDARD")})
    stack.api.set_stack_policy(StackName=stack.name, StackPolicyBody=denying("Update:*", "T"))
    stack.plan({"T": table()})
    stack.execute()
    assert "[Update:Modify]" in stack.wait("UPDATE_ROLLBACK_COMPLETE")
    assert stack.resources() == {"T": name}

    override = {"template": {"T": table("id")}, "StackPolicyDuringUpdateBody": denying("Update:*", "Other")}
    limited = Stack(region, stack.name, User(region, allow("cloudformation:UpdateStack")).api("cloudformation"))
    limited.id = stack.id
    assert "cloudformation:SetStackPolicy" in denied(limited.begin, **override)
    stack.deploy(**override)
    assert "[Update:Replace]" in stack.deploy({"T": table()}, "UPDATE_ROLLBACK_COMPLETE")
    assert (
        "Resource"
        in error_of(stack.api.set_stack_policy, StackName=stack.name, StackPolicyBody=guard.replace("Logical", ""))[2]
    )


def test_system_tags_name_the_stack_and_need_no_permission(region, rds):
    user = User(region, allow("cloudformation:*"), allow("dynamodb:*Table"), allow("rds:*DBSubnetGroup*"))
    stack = Stack(region, "tagging", user.api("cloudformation"))
    subnets = resource("RDS::DBSubnetGroup", DBSubnetGroupDescription="d", SubnetIds=["subnet-a", "subnet-b"])
    stack.deploy({"T": table(), "Subnets": subnets})
    wanted = [{"Key": "aws:cloudformation:stack-name", "Values": ["tagging"]}]
    found = client(region, "resourcegroupstaggingapi").get_resources(TagFilters=wanted)["ResourceTagMappingList"]
    of_table, of_group = (it["ResourceARN"] for it in found)
    tags = {it["Key"].removeprefix("aws:cloudformation:"): it["Value"] for it in found[0]["Tags"]}
    assert tags == {"logical-id": "T", "stack-id": stack.id, "stack-name": "tagging"}
    api, key = dynamodb(region), wanted[0]["Key"]
    assert "aws:" in error_of(api.tag_resource, ResourceArn=of_table, Tags=[{"Key": key, "Value": "forged"}])[2]
    assert "aws:" in error_of(api.untag_resource, ResourceArn=of_table, TagKeys=[key])[2]
    assert "aws:" in error_of(rds.api.remove_tags_from_resource, ResourceName=of_group, TagKeys=[key])[2]
    fifty = [{"Key": f"k{number}", "Value": "v"} for number in range(50)]
    api.tag_resource(ResourceArn=of_table, Tags=fifty)
    rds.api.add_tags_to_resource(ResourceName=of_group, Tags=fifty)


def test_a_rollback_takes_back_a_keys_grant_and_leaves_a_secret_readable(region):
    kms, secrets, stack = client(region, "kms"), client(region, "secretsmanager"), Stack(region, "keyed")
    stack.deploy({"K": resource("KMS::Key"), "S": resource("SecretsManager::Secret", SecretString="kept")})
    names = stack.resources()
    everyone = {"Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"}
    changed = {
        "K": resource("KMS::Key", KeyPolicy={"Version": "2012-10-17", "Statement": [everyone]}),
        "New": resource("KMS::Key"),
        "S": resource("SecretsManager::Secret", SecretString="kept", KmsKeyId=get("New")),
    }
    stack.deploy(changed | {"Bad": failing(*changed)}, "UPDATE_ROLLBACK_COMPLETE")
    assert secrets.get_secret_value(SecretId=names["S"])["SecretString"] == "kept"
    (statement,) = json.loads(kms.get_key_policy(KeyId=names["K"])["Policy"])["Statement"]
    assert statement["Principal"]["AWS"].endswith(":root")


def test_an_update_deletes_no_key_that_is_still_in_use(region):
    api, stack = dynamodb(region), Stack(region, "encrypting")
    stack.deploy({"K": resource("KMS::Key"), "T": table()})
    names = stack.resources()
    api.update_table(
        TableName=names["T"], SSESpecification={"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": names["K"]}
    )
    wait_active(api, names["T"])
    stack.begin({"T": table()})
    assert "still encrypts T" in stack.settled()["StackStatusReason"]
    assert client(region, "kms").describe_key(KeyId=names["K"])["KeyMetadata"]["Enabled"]


def test_a_policy_of_retention_holds_although_its_update_has_failed(region):
    stack = Stack(region, "unreached")
    stack.deploy({"T": table(TableName="unreached")})
    template = {"Bad": failing(), "T": table(TableName="unreached") | RETAINED | {"DependsOn": "Bad"}}
    stack.deploy(template, "UPDATE_FAILED", DisableRollback=True)
    stack.delete()
    assert "unreached" in dynamodb(region).list_tables()["TableNames"]
