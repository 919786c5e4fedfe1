"""Permissions on what a call will do: the steps that services take, here and in other regions."""

import json

import pytest

from harness.access import User, allow, arn, denied, deny, policy
from harness.aws import MASTER, client, error_of
from harness.browser import ask, session
from harness.dynamodb import make_table, put, wait_active
from harness.global_tables import EU, US, all_hold, change_replica, links, make_global, replicas, updates
from harness.kms import new_key, sse
from harness.poll import until

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

BLUE = [{"Key": "team", "Value": "blue"}]
OF_BLUE = {"StringEquals": {"aws:ResourceTag/team": "blue"}}
MANAGED = {"Engine": "aurora-postgresql", "MasterUsername": MASTER, "ManageMasterUserPassword": True}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(names=[US, EU])
    region.start()
    return region


def test_an_import_reads_only_the_objects_that_its_caller_may(region):
    for folder in ("open", "closed"):
        path = region.data / "archive/buckets/files" / folder / "items.csv"
        path.parent.mkdir(parents=True)
        path.write_text(f"pk\n{folder}\n")
    api = User(region, allow("*"), deny("s3:*", "arn:aws:s3:::*/closed/*"), deny("*", "*", OF_BLUE)).api("dynamodb")

    def imported(name, prefix):
        table = {
            "TableName": name,
            "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}],
        }
        source = {"S3Bucket": "files", "S3KeyPrefix": prefix}
        begun = api.import_table(S3BucketSource=source, InputFormat="CSV", TableCreationParameters=table)

        def ended():
            now = api.describe_import(ImportArn=begun["ImportTableDescription"]["ImportArn"])["ImportTableDescription"]
            return now["ImportStatus"] != "IN_PROGRESS" and (now.get("FailureCode"), now["ImportedItemCount"])

        return until(ended, 60, "the import ends")

    assert imported("some", "open/") == (None, 1)
    assert imported("all", "") == ("S3AccessDenied", 0)
    denied(imported, name="none", prefix="closed/")


def test_a_cache_that_takes_plain_connections_does_not_count_as_encrypted(region):
    tls = {"BoolIfExists": {"elasticache:TransitEncryptionEnabled": "true"}}
    modify = User(region, allow("elasticache:*", "*", tls)).api("elasticache").modify_replication_group
    denied(modify, ReplicationGroupId="any", TransitEncryptionMode="preferred")
    assert "NotFound" in error_of(modify, ReplicationGroupId="any", TransitEncryptionMode="required")[0]


def test_a_managed_secret_has_its_databases_tags_and_shows_its_key(region):
    kms, rds = client(region, "kms"), client(region)
    key = new_key(kms)
    made = rds.create_db_cluster(DBClusterIdentifier="blue", **MANAGED, MasterUserSecretKmsKeyId=key, Tags=BLUE)
    shown = made["DBCluster"]["MasterUserSecret"]
    assert shown["KmsKeyId"] == key
    via = {"ForAnyValue:StringEquals": {"aws:CalledVia": "secretsmanager.amazonaws.com"}}
    user = User(region, allow("secretsmanager:*", "*", OF_BLUE), allow("kms:Decrypt", key, via))
    api, secret = user.api("secretsmanager"), {"SecretId": shown["SecretArn"]}
    api.get_secret_value(**secret)
    by_user = [{"AttributeKey": "Username", "AttributeValue": user.name}]
    (event,) = client(region, "cloudtrail").lookup_events(LookupAttributes=by_user)["Events"]
    assert json.loads(event["CloudTrailEvent"])["requestParameters"] == {"secretId": shown["SecretArn"]}
    api.untag_resource(**secret, TagKeys=["team"])
    denied(api.get_secret_value, **secret)
    kms.disable_key(KeyId=key)
    (cluster,) = rds.describe_db_clusters(DBClusterIdentifier="blue")["DBClusters"]
    assert cluster["MasterUserSecret"]["SecretStatus"] == "impaired"


def test_a_deny_on_a_secret_stops_the_rotation_of_its_password(region):
    client(region).create_db_cluster(DBClusterIdentifier="rotated", **MANAGED, Tags=BLUE)
    modify = User(region, allow("rds:*"), deny("secretsmanager:*", "*", OF_BLUE)).api("rds").modify_db_cluster
    asked = {"DBClusterIdentifier": "Rotated", "ApplyImmediately": True}
    assert "RotateSecret" in denied(modify, **asked, RotateMasterUserPassword=True)


def test_a_stacks_role_is_a_condition_key(region):
    roles = [arn("iam", f"role/{name}") for name in ("deploy", "admin")]
    only = {"StringEquals": {"cloudformation:RoleArn": roles[0]}}
    user = User(region, allow("cloudformation:CreateStack", "*", only), allow("iam:PassRole kms:*"))
    create = user.api("cloudformation").create_stack
    stack = {"StackName": "narrow", "TemplateBody": json.dumps({"Resources": {"Key": {"Type": "AWS::KMS::Key"}}})}
    denied(create, **stack)
    denied(create, **stack, RoleARN=roles[1])
    create(**stack, RoleARN=roles[0])


def test_a_step_needs_an_allow_only_in_strict_mode(region, make_region):
    def create(where, *more):
        return User(where, allow("rds:*"), *more).api("rds").create_db_cluster

    cluster = {"DBClusterIdentifier": "steps", **MANAGED}
    assert "CreateSecret" in denied(create(region, deny("secretsmanager:*")), **cluster)
    create(region)(**cluster)
    strict = make_region(policies="strict")
    strict.start()
    assert "CreateSecret" in denied(create(strict), **cluster)
    of_cluster = {"StringLike": {"aws:RequestTag/aws:rds:primaryDBClusterArn": arn("rds", "cluster:*")}}
    may_create = allow("secretsmanager:CreateSecret secretsmanager:TagResource", "*", of_cluster)
    assert "alias/aws/secretsmanager" in denied(create(strict, may_create, deny("kms:*")), **cluster)
    create(region, deny("kms:*"))(**cluster | {"DBClusterIdentifier": "unkeyed"})
    create(strict, may_create)(**cluster)
    strict.stop()


def test_the_keys_region_decides_for_a_replica_and_must_answer(region):
    us, eu = (client(region, "dynamodb", name=name) for name in (US, EU))
    user, kms = User(region, allow("*")), client(region, "kms")
    key = new_key(kms)
    make_global("payroll", us, eu, SSESpecification=sse(key))
    put(us, "payroll", "jane", v="5")
    all_hold([eu], "payroll", {"jane": "5"})
    scan = user.api("dynamodb", name=EU).scan
    assert scan(TableName="payroll", ConsistentRead=True)["Count"] == 1
    with links(region, "cut", US, EU):
        assert error_of(scan, TableName="payroll")[0] == "ServiceUnavailable"
        assert eu.scan(TableName="payroll", ConsistentRead=True)["Count"] == 1
    kms.put_key_policy(KeyId=key, Policy=policy(allow("kms:*", Principal={"AWS": arn("iam", "user/other")})))
    assert key in denied(scan, TableName="payroll")
    eu.update_table(TableName="payroll", DisassociationProtectionEnabled=False)
    change_replica(eu, "payroll", "Disassociate", EU, DisassociationMode="WAIT_FOR_REPLICATION")
    until(lambda: not replicas(eu, "payroll"), 90, "the replica stands alone")
    assert key in denied(scan, TableName="payroll")


def test_a_replica_needs_permissions_in_its_own_region(region):
    admin = client(region, "dynamodb")
    make_table(admin, "orders")
    user = User(region, allow("*"), deny("*", "*", {"StringEquals": {"aws:RequestedRegion": EU}}))
    update = user.api("dynamodb").update_table
    denied(update, TableName="orders", ReplicaUpdates=updates("Create", EU))
    user.may(allow("*"), deny("dynamodb:DeleteTable"))
    update(TableName="orders", ReplicaUpdates=updates("Create", EU))
    wait_active(admin, "orders", 90)
    assert "DeleteTable on" in denied(update, TableName="orders", ReplicaUpdates=updates("Delete", EU))


def test_a_console_session_does_not_return_with_its_key(region):
    def status(token):
        question = {"region": US, "service": "dynamodb", "action": "ListTables", "parameters": {}}
        return ask(region, "/console/api/aws", question, x_quorate_session=token)[0]

    user = User(region, allow("*"))
    before = session(region, "--key", user.key)
    for state in ("Inactive", "Active"):
        user.iam.update_access_key(UserName=user.name, AccessKeyId=user.key, Status=state)
    assert (status(before), status(session(region, "--key", user.key))) == (401, 200)


@pytest.mark.parametrize(
    ("name", "allowed", "refused"),
    [
        ("AmazonDynamoDBFullAccess_v2", "dynamodb:DeleteTable", "cloudwatch:DeleteAlarms"),
        ("AmazonDynamoDBReadOnlyAccess", "tag:GetResources", "dynamodb:GetRecords"),
        ("job-function/DatabaseAdministrator", "pi:GetResourceMetrics", "iam:CreateUser"),
        ("AmazonRDSDataFullAccess", "rds-data:ExecuteStatement", "secretsmanager:GetSecretValue"),
        ("AWSKeyManagementServicePowerUser", "kms:CreateKey", "kms:Decrypt"),
        ("PowerUserAccess", "rds:DeleteDBInstance", "iam:CreateUser"),
        ("SecurityAudit", "kms:GetKeyPolicy", "dynamodb:GetItem"),
        ("job-function/ViewOnlyAccess", "dynamodb:ListTables", "dynamodb:Scan"),
    ],
)
def test_a_managed_policy_gives_its_job_and_no_more(region, name, allowed, refused):
    user = User(region)
    user.iam.attach_user_policy(UserName=user.name, PolicyArn=f"arn:aws:iam::aws:policy/{name}")
    asked = {"PolicySourceArn": user.arn, "ActionNames": [allowed, refused]}
    results = user.iam.simulate_principal_policy(**asked)["EvaluationResults"]
    assert [result["EvalDecision"] for result in results] == ["allowed", "implicitDeny"]
