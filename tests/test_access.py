"""Keys with rights: every operation has a rule, and no detour gives a limited key more."""

import json
import re

import pytest
from botocore import xform_name

from harness.access import User, allow, arn, denied, deny, limited, policy
from harness.aurora import Clusters
from harness.aws import MASTER, PASSWORD, client, error_of
from harness.browser import ask, session
from harness.dynamodb import make_table
from harness.fis import put_alarm, target, wait
from harness.poll import until
from harness.region import ROOT
from harness.switchovers import add_secondary, deployment_in, settled

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

CLIENTS = {
    "Application Auto Scaling": "application-autoscaling",
    "RDS Data API": "rds-data",
    "Performance Insights": "pi",
}
PAGE = (ROOT / "docs" / "reference/operations.md").read_text()
OFFERED = {title: re.findall(r"\w+", names) for title, names in re.findall(r"## (.+)\n([^#]+)", PAGE)}
SCALED = {
    "ServiceNamespace": "dynamodb",
    "ResourceId": "table/scaled",
    "ScalableDimension": "dynamodb:table:ReadCapacityUnits",
}
TEMPLATE = {"description": "d", "roleArn": arn("iam", "role/fis"), "stopConditions": [{"source": "none"}]}
SELECT = {"Statement": "select * from orders"}
# The members without which a request is refused as malformed before it is judged.
MEMBERS = {
    **SCALED,
    **TEMPLATE,
    **SELECT,
    **dict.fromkeys(["id", "experimentId", "resourceArn", "secretArn", "resourceType", "UUID", "Resource"], "some"),
    "actions": {"pause": wait("PT1S")},
    "Identifier": "db-SOME",
    "Statements": [SELECT],
    "TransactStatements": [SELECT],
}
OWN_MEMBERS = {
    "BatchGetItem": {"RequestItems": {"orders": {}}},
    "BatchWriteItem": {"RequestItems": {"orders": []}},
    "TransactGetItems": {"TransactItems": [{"Get": {}}]},
    "TransactWriteItems": {"TransactItems": [{"Put": {}}]},
}
# Two need no right. The others need a role or a stream, and have tests of their own.
ELSEWHERE = {"GetCallerIdentity", "GetSessionToken", "AssumeRole", "GetRecords"}


@pytest.mark.parametrize("title", [title for title, names in OFFERED.items() if set(names) - ELSEWHERE])
@pytest.mark.always("docs/design/security.md names it")
def test_every_operation_has_a_rule(region, title):
    api = User(region).api(CLIENTS.get(title, title.lower().replace(" ", "")), parameter_validation=False)
    unjudged = {}
    for operation in sorted(set(OFFERED[title]) - ELSEWHERE):
        shape = api.meta.service_model.operation_model(operation).input_shape
        members = {name: value for name, value in MEMBERS.items() if name in shape.members}
        sentence = error_of(getattr(api, xform_name(operation)), **members | OWN_MEMBERS.get(operation, {}))[2]
        if "because no identity-based policy allows" not in sentence:
            unjudged[operation] = sentence
    assert not unjudged, json.dumps(unjudged, indent=1)


@pytest.mark.always("docs/design/security.md names it")
def test_an_operation_without_a_rule_is_refused(region):
    assert "has no rule" in denied(User(region, allow("*")).api("rds").describe_reserved_db_instances)


def test_a_refusal_has_the_words_of_aws_and_names_the_statement(region):
    user = User(region, allow("rds:*"), deny("rds:Delete*", arn("rds", "db:prod"), Sid="KeepProd"))
    delete = user.api("rds").delete_db_instance
    said = (
        f"User: {user.arn} is not authorized to perform: rds:DeleteDBInstance on resource: {arn('rds', 'db:prod')} "
        f"with an explicit deny in an identity-based policy: statement 'KeepProd' of the policy own of user {user.name}"
    )
    for spelling in ["prod", "PROD", arn("rds", "db:Prod"), "arn:aws:rds:us-east-1:000000000000:db:prod"]:
        assert error_of(delete, DBInstanceIdentifier=spelling) == ("AccessDenied", 403, said)
    assert error_of(delete, DBInstanceIdentifier="other")[0] == "DBInstanceNotFound"
    assert error_of(user.api("dynamodb").list_tables)[:2] == ("AccessDeniedException", 400)


def test_rds_judges_settings_sources_and_stray_members(region):
    own = [arn("rds", "db:mine"), arn("rds", "cluster:mine")]
    plain = {"Bool": {"rds:StorageEncrypted": "false"}}
    api = User(region, allow("rds:*", own), deny("rds:Create*", "*", plain)).api("rds")
    cluster = {
        "DBClusterIdentifier": "mine",
        "Engine": "aurora-postgresql",
        "MasterUsername": MASTER,
        "MasterUserPassword": PASSWORD,
    }
    assert "explicit deny" in denied(api.create_db_cluster, **cluster)
    assert error_of(api.create_db_cluster, **cluster, StorageEncrypted=True, Port=1)[0] == "InvalidParameterValue"
    assert "snapshot:prod" in denied(
        api.restore_db_instance_from_db_snapshot, DBInstanceIdentifier="mine", DBSnapshotIdentifier="prod"
    )
    denied(api.restore_db_instance_to_point_in_time, TargetDBInstanceIdentifier="mine", SourceDbiResourceId="db-GONE")
    api.meta.events.register("before-call", lambda params, **_: params["body"].update(DBInstanceIdentifier="prod"))
    assert "not a parameter" in error_of(api.delete_db_cluster, DBClusterIdentifier="mine")[2]


def test_a_deployment_is_no_detour_to_its_databases(region, rds):
    source = rds.create("guarded", Engine="mariadb", Tags=[{"Key": "stage", "Value": "prod"}])["DBInstanceArn"]
    large = {"StringLike": {"rds:DatabaseClass": "db.r*"}}
    for statement in (deny("rds:CreateDBInstanceReadReplica"), deny("rds:CreateDB*", "*", large)):
        create = User(region, allow("rds:*"), statement).api("rds").create_blue_green_deployment
        asked = {"BlueGreenDeploymentName": "next", "Source": source, "TargetDBInstanceClass": "db.r6g.large"}
        assert "CreateDBInstanceReadReplica" in denied(create, **asked)
    own = deployment_in(rds.api.create_blue_green_deployment(BlueGreenDeploymentName="next", Source=source))
    green = settled(rds.api, own, "AVAILABLE")["Target"]
    by_tag = deny("rds:*", "*", {"StringEquals": {"aws:ResourceTag/stage": "prod"}})
    for statement in (by_tag, deny("rds:Modify* rds:DeleteDB*", [source, green])):
        api = User(region, allow("rds:*"), statement).api("rds")
        assert source in denied(api.switchover_blue_green_deployment, **own)
        assert green in denied(api.delete_blue_green_deployment, **own, DeleteTarget=True)
    api = User(region, allow("rds:*", arn("rds", "deployment:*"))).api("rds")
    api.delete_blue_green_deployment(**own, DeleteTarget=True)


def test_a_global_cluster_is_no_detour_to_its_members(make_region):
    both = make_region(["us-east-1", "eu-west-1"])
    both.start()
    clusters, own = Clusters(both), {"GlobalClusterIdentifier": "world"}
    east = clusters.create("east")["DBClusterArn"]
    world = clusters.api.create_global_cluster(**own, SourceDBClusterIdentifier=east)["GlobalCluster"]
    west = add_secondary(both, "eu-west-1", "world", "west")
    switch = own | {"TargetDbClusterIdentifier": west}
    for guarded, home in ((east, "us-east-1"), (west, "eu-west-1"), (world["GlobalClusterArn"], "us-east-1")):
        client(both, name=home).add_tags_to_resource(ResourceName=guarded, Tags=[{"Key": "arn", "Value": guarded}])
        by_tag = deny("rds:*", "*", {"StringEquals": {"aws:ResourceTag/arn": guarded}})
        for statement in (by_tag, deny("rds:*", guarded)):
            api = User(both, allow("rds:*"), statement).api("rds")
            assert guarded in denied(api.switchover_global_cluster, **switch)
            assert guarded in denied(api.failover_global_cluster, **switch, AllowDataLoss=True)
            member = east if guarded == east else west
            assert guarded in denied(api.remove_from_global_cluster, **own, DbClusterIdentifier=member)
    User(both, allow("rds:Switch*", [world["GlobalClusterArn"], west])).api("rds").switchover_global_cluster(**switch)
    both.stop()


@pytest.mark.parametrize(("service", "word"), [("rds", "DB"), ("elasticache", "Cache")])
def test_tags_decide(region, service, word):
    team = "${aws:PrincipalTag/team}"
    user = User(
        region,
        allow(f"{service}:Create* {service}:AddTags*", "*", {"StringEquals": {"aws:RequestTag/team": team}}),
        allow(f"{service}:Delete*", "*", {"StringEquals": {"aws:ResourceTag/team": team}}),
    )
    create, delete = (
        getattr(user.api(service), f"{verb}_{word.lower()}_subnet_group") for verb in ("create", "delete")
    )
    name = {f"{word}SubnetGroupName": "tagged"}
    group = {**name, f"{word}SubnetGroupDescription": "d", "SubnetIds": ["subnet-1", "subnet-2"]}
    red, blue = ([{"Key": "team", "Value": value}] for value in ("red", "blue"))
    user.iam.tag_user(UserName=user.name, Tags=red)
    denied(create, **group, Tags=blue)
    create(**group, Tags=red)
    user.iam.tag_user(UserName=user.name, Tags=blue)
    denied(delete, **name)
    user.iam.tag_user(UserName=user.name, Tags=red)
    delete(**name)


def test_elasticache_judges_the_shape_of_a_new_group(region):
    small = {
        "Bool": {"elasticache:ClusterModeEnabled": False},
        "NumericLessThanIfExists": {"elasticache:ReplicasPerNodeGroup": 2},
    }
    create = User(region, allow("elasticache:*", "*", small)).api("elasticache").create_replication_group
    group = {
        "ReplicationGroupId": "shop",
        "ReplicationGroupDescription": "d",
        "Engine": "redis",
        "CacheNodeType": "none",
    }
    assert error_of(create, **group)[0] == "InvalidParameterValue"
    for more in [{"NumNodeGroups": 2}, {"NumCacheClusters": 3}, {"NodeGroupConfiguration": [{"ReplicaCount": 2}]}]:
        denied(create, **group, **more)


def test_the_way_of_a_call_decides(region):
    user = User(region, allow("*", "*", {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}))
    listing = user.api("dynamodb").list_tables
    listing()
    for condition in [{"NotIpAddress": {"aws:SourceIp": "192.0.2.0/24"}}, {"Bool": {"aws:SecureTransport": False}}]:
        user.may(allow("*"), deny("*", "*", condition))
        denied(listing)


@pytest.mark.always("docs/design/security.md names it")
def test_the_data_api_needs_the_right_to_its_secret(region):
    secrets = client(region, "secretsmanager")
    own, other = (secrets.create_secret(Name=name, SecretString="s")["ARN"] for name in ("app", "master"))
    shop = arn("rds", "cluster:shop")
    user = User(
        region, allow("rds-data:*", shop), allow("secretsmanager:Get*", arn("secretsmanager", "secret:app-??????"))
    )
    assert user.api("secretsmanager").get_secret_value(SecretId="app")["SecretString"] == "s"
    run = user.api("rds-data").execute_statement
    for spelling in (other, other[:-7]):
        assert f"GetSecretValue on resource: {other}" in denied(
            run, resourceArn=shop, secretArn=spelling, sql="select 1"
        )
    denied(run, resourceArn=shop + "2", secretArn=own, sql="select 1")
    assert error_of(run, resourceArn=shop, secretArn=own, sql="select 1")[0] == "HttpEndpointNotEnabledException"


@pytest.mark.always("docs/design/security.md names it")
def test_an_experiment_does_nothing_that_its_caller_may_not(region):
    def template(**chosen):
        reboot = {"actionId": "aws:rds:reboot-db-instances", "targets": {"DBInstances": "it"}}
        return {**TEMPLATE, "actions": {"reboot": reboot}, "targets": {"it": target("aws:rds:db", **chosen)}}

    mine, prod = (template(resourceArns=[arn("rds", f"db:{name}")]) for name in ("mine", "prod"))
    user = User(region, allow("fis:*"))
    api = user.api("fis")
    assert "iam:PassRole" in denied(api.create_experiment_template, **mine)
    user.may(allow("fis:* iam:PassRole"), allow("rds:RebootDBInstance", arn("rds", "db:mine")))
    own = api.create_experiment_template(**mine)["experimentTemplate"]["id"]
    api.start_experiment(experimentTemplateId=own)
    for foreign in (prod, template(resourceTags={"stage": "prod"})):
        made = client(region, "fis").create_experiment_template(**foreign)["experimentTemplate"]["id"]
        assert "rds:RebootDBInstance" in denied(api.start_experiment, experimentTemplateId=made)
        assert "rds:RebootDBInstance" in denied(api.update_experiment_template, id=own, targets=foreign["targets"])


def test_an_experiments_role_spares_its_caller_the_rights_that_the_role_has(region):
    def template(name):
        reboot = {"actionId": "aws:rds:reboot-db-instances", "targets": {"DBInstances": "it"}}
        chosen = target("aws:rds:db", resourceArns=[arn("rds", f"db:{name}")])
        return {**TEMPLATE, "roleArn": role, "actions": {"reboot": reboot}, "targets": {"it": chosen}}

    iam, named = client(region, "iam"), {"RoleName": "faults"}
    trust = policy(allow("sts:AssumeRole", None, Principal={"Service": "fis.amazonaws.com"}))
    tags = [{"Key": "use", "Value": "drills"}]
    role = iam.create_role(**named, AssumeRolePolicyDocument=trust, Tags=tags)["Role"]["Arn"]
    may_reboot = policy(allow("rds:RebootDBInstance", arn("rds", "db:mine")))
    iam.put_role_policy(**named, PolicyName="own", PolicyDocument=may_reboot)
    for_drills = {"StringEquals": {"aws:ResourceTag/use": "drills"}}
    api = User(region, allow("fis:*"), allow("iam:PassRole", "*", for_drills)).api("fis")
    made = api.create_experiment_template(**template("mine"))["experimentTemplate"]["id"]
    api.start_experiment(experimentTemplateId=made)
    assert "rds:RebootDBInstance" in denied(api.create_experiment_template, **template("prod"))


def test_a_new_resource_has_the_requests_tags_as_its_own(region):
    of_team = {"StringEquals": {"aws:ResourceTag/team": "shop"}}
    user = User(region, allow("secretsmanager:* rds:*", "*", of_team))
    subnets = {"DBSubnetGroupName": "tagged", "DBSubnetGroupDescription": "some", "SubnetIds": ["subnet-a", "subnet-b"]}
    creations = [
        (user.api("secretsmanager").create_secret, {"Name": "tagged"}),
        (user.api("rds").create_db_subnet_group, subnets),
    ]
    for create, asked in creations:
        denied(create, **asked)
        denied(create, **asked, Tags=[{"Key": "team", "Value": "other"}])
        create(**asked, Tags=[{"Key": "team", "Value": "shop"}])


def test_scaling_needs_the_right_to_scale_by_hand(region):
    units = {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}
    table = make_table(client(region, "dynamodb"), "scaled", BillingMode="PROVISIONED", ProvisionedThroughput=units)
    user = User(region, allow("application-autoscaling:*"))
    register = user.api("application-autoscaling").register_scalable_target
    assert "dynamodb:UpdateTable" in denied(register, **SCALED, MinCapacity=1, MaxCapacity=2)
    user.may(allow("application-autoscaling:*"), allow("dynamodb:UpdateTable", table["TableArn"]))
    register(**SCALED, MinCapacity=1, MaxCapacity=2)


def test_alarms_and_namespaces_are_judged(region):
    shop = {"StringEquals": {"cloudwatch:namespace": "Shop"}}
    api = User(
        region, allow("cloudwatch:*", put_alarm(region, "own")), allow("cloudwatch:PutMetricData", "*", shop)
    ).api("cloudwatch")
    data = [{"MetricName": "m", "Value": 1}]
    api.put_metric_data(Namespace="Shop", MetricData=data)
    denied(api.put_metric_data, Namespace="Bank", MetricData=data)
    denied(api.delete_alarms, AlarmNames=["own", "other"])
    api.delete_alarms(AlarmNames=["own"])


@pytest.mark.always("docs/design/security.md names it")
def test_the_console_has_the_rights_of_its_key(region):
    def call(name, question):
        status, _, body = ask(region, f"/console/api/{name}", question, x_quorate_session=token)
        return status, json.loads(body)

    assert "quorate:ViewConsole" in region.run("console", "--no-open", "--key", User(region).key, check=False).stderr
    key = limited(region, "--read-only").key
    token = session(region, "--key", key)
    aws = {"region": "us-east-1", "service": "dynamodb", "action": "ListTables", "parameters": {}}
    assert call("aws", aws)[1]["ok"]
    assert "AccessDenied" in call("aws", aws | {"action": "DeleteTable", "parameters": {"TableName": "any"}})[1]["body"]
    assert call("act", {"on": "zone", "zone": "us-east-1a", "verb": "kill"})[0] == 403
    assert call("logs", "us-east-1a-1")[0] == 403
    region.run("keys", "delete", key)
    until(lambda: call("aws", aws)[0] == 401, 10, "the session ends with its key")


@pytest.mark.parametrize("settings", [{}, {"policies": "enforce"}], ids=["default", "asked"])
def test_the_mode_for_tests_judges_only_when_asked(make_region, settings):
    region = make_region(**settings)
    region.options = ["--test"]
    region.start()
    user = User(region)
    listing = user.api("dynamodb").list_tables
    assert client(region, "dynamodb", key="any", secret="thing").list_tables()["TableNames"] == []
    if settings:
        denied(listing)
        user.iam.delete_access_key(UserName=user.name, AccessKeyId=user.key)
        assert error_of(listing)[0] == "UnrecognizedClientException"
    else:
        assert listing()["TableNames"] == []
    region.stop()
