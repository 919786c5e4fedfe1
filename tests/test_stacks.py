"""Stacks of Quorate's own types: their data comes first."""

import json

import psycopg
import pytest
import redis

from harness.access import User, allow, denied, deny, policy
from harness.aws import client, command_line, error_of
from harness.dynamodb import definitions, dynamodb, index, items_of, make_table, put
from harness.host_region import HOSTS, needs_hosts, three_hosts
from harness.page import CLIENT
from harness.poll import until
from harness.proxies import ROLE, SUBNETS, credentials
from harness.stacks import Stack, body, failing, get, resource, table

pytestmark = pytest.mark.rotates("details of stacks, beyond the main path")

INDEXED = {"AttributeDefinitions": definitions(pk="S", by="S"), "GlobalSecondaryIndexes": [index("by-one", "by")]}
STREAM = {"StreamSpecification": {"StreamViewType": "NEW_AND_OLD_IMAGES"}}
TTL = {"TimeToLiveSpecification": {"AttributeName": "until", "Enabled": "true"}}
UNITS = {"ProvisionedThroughput": {"ReadCapacityUnits": "5", "WriteCapacityUnits": 5}}
SAM = """
Transform: AWS::Serverless-2016-10-31
Parameters:
  Stage: {Type: String}
Resources:
  Orders:
    Type: AWS::Serverless::SimpleTable
    Properties:
      TableName: !Sub orders-${Stage}
"""


def tables(region):
    return {name for page in dynamodb(region).get_paginator("list_tables").paginate() for name in page["TableNames"]}


def trusting(service):
    return json.loads(policy(allow("sts:AssumeRole", None, Principal={"Service": f"{service}.amazonaws.com"})))


def test_the_command_line_deploys_a_template_once(region):
    file = region.folder / "template.yaml"
    file.write_text(SAM)
    words = ["cloudformation", "deploy", "--stack-name", "cli", "--template-file", file]
    first = command_line(region, *words, "--parameter-overrides", "Stage=dev")
    assert "Successfully created" in first.stdout, first.stderr
    assert "orders-dev" in tables(region)
    assert "No changes to deploy" in command_line(region, *words).stderr


@pytest.mark.always("a failed update removes nothing")
def test_a_failed_update_restores_settings_and_removes_nothing(region):
    api, stack = dynamodb(region), Stack(region, "safe")
    stack.deploy({"Changed": table(**INDEXED, **STREAM), "Removed": table(), "Replaced": table()})
    names, before = stack.resources(), tables(region)
    described = api.describe_table(TableName=names["Changed"])["Table"]
    for name in names.values():
        put(api, name, "kept")
    wanted = {"Changed": table(DeletionProtectionEnabled=True), "Replaced": table("id")}
    assert "Bad: " in stack.deploy(wanted | {"Bad": failing(*wanted)}, "UPDATE_ROLLBACK_COMPLETE")
    assert (stack.resources(), tables(region)) == (names, before)
    assert all(items_of(api, name) for name in names.values())
    after = api.describe_table(TableName=names["Changed"])["Table"]
    assert (after["LatestStreamArn"], after["DeletionProtectionEnabled"]) == (described["LatestStreamArn"], False)

    stack.deploy(wanted)
    assert before - tables(region) == {names["Removed"], names["Replaced"]}
    assert not {*INDEXED, *STREAM} - {"AttributeDefinitions"} & set(
        api.describe_table(TableName=names["Changed"])["Table"]
    )


def test_a_stack_neither_adopts_nor_deletes_a_table_that_it_did_not_create(region):
    make_table(dynamodb(region), "theirs")
    stack = Stack(region, "late")
    assert "theirs already exists" in stack.deploy({"T": table(TableName="theirs")}, "ROLLBACK_COMPLETE")
    stack.delete()
    assert "theirs" in tables(region)


def test_a_name_from_a_dynamic_reference_is_kept(region):
    stack, secrets = Stack(region, "pinned"), client(region, "secretsmanager")
    secrets.create_secret(Name="name", SecretString="created")
    stack.deploy({"T": table(TableName="{{resolve:secretsmanager:name}}")})
    make_table(dynamodb(region), "bystander")
    secrets.put_secret_value(SecretId="name", SecretString="bystander")
    stack.delete()
    assert tables(region) & {"created", "bystander"} == {"bystander"}


def test_billing_changes_together_with_the_indexes(region):
    stack, indexes = Stack(region, "billing"), {"GlobalSecondaryIndexes": [index("by-one", "by") | UNITS]}
    for units, settings in [(0, {}), (5, {"BillingMode": "PROVISIONED", **UNITS, **indexes}), (0, {})]:
        stack.deploy({"T": table(TableName="billed", **INDEXED | settings)})
        (found,) = dynamodb(region).describe_table(TableName="billed")["Table"]["GlobalSecondaryIndexes"]
        assert found["ProvisionedThroughput"]["ReadCapacityUnits"] == units


def test_a_change_set_names_replacements_and_policies_hold(region):
    stack, kept = Stack(region, "sets"), {"UpdateReplacePolicy": "Retain", "DeletionPolicy": "Retain"}
    stack.deploy({"A": table() | kept, "B": table(), "Named": table(TableName="named")})
    first, named = stack.resources(), {"StackName": "sets", "ChangeSetName": "next"}
    wanted = {"A": table("id") | kept, "B": table(**TTL, **INDEXED), "Named": table(TableName="named")}
    stack.api.create_change_set(**named, TemplateBody=body(wanted))
    changes = [it["ResourceChange"] for it in stack.api.describe_change_set(**named)["Changes"]]
    assert [(it["Replacement"], it.get("PolicyAction")) for it in changes] == [
        ("True", "ReplaceAndRetain"),
        ("False", None),
    ]
    stack.api.execute_change_set(**named)
    stack.wait("UPDATE_COMPLETE")
    second = stack.resources()
    assert [first[name] == second[name] for name in "AB"] == [False, True]
    assert "custom-named" in stack.deploy(
        wanted | {"Named": table("id", TableName="named")}, "UPDATE_ROLLBACK_COMPLETE"
    )
    stack.delete()
    assert {*first.values(), *second.values()} & tables(region) == {first["A"], second["A"]}


def test_a_protected_table_keeps_its_key(region):
    stack = Stack(region, "guarded")
    guarded = table(DeletionProtectionEnabled=True, SSESpecification={"SSEEnabled": True, "KMSMasterKeyId": get("Key")})
    stack.deploy({"Key": resource("KMS::Key", EnableKeyRotation=True), "T": guarded})
    assert "protected" in stack.delete("DELETE_FAILED")
    assert client(region, "kms").describe_key(KeyId=stack.resources()["Key"])["KeyMetadata"]["Enabled"]


def test_resources_without_dependencies_are_deleted_in_the_reverse_order_of_their_creation(region):
    stack = Stack(region, "reversed")
    stack.deploy({name: resource("IAM::Group") for name in "DBFACE"})
    (found,) = stack.api.describe_stacks(StackName="reversed")["Stacks"]
    stack.delete()
    events = stack.api.describe_stack_events(StackName=found["StackId"])["StackEvents"]
    created, deleted = (
        [it["LogicalResourceId"] for it in events if (it["ResourceType"], it["ResourceStatus"]) == wanted]
        for wanted in [("AWS::IAM::Group", "CREATE_COMPLETE"), ("AWS::IAM::Group", "DELETE_COMPLETE")]
    )
    assert len(created) == 6 and deleted == created[::-1]


def test_a_failure_without_rollback_keeps_its_resources_until_asked(region):
    stack = Stack(region, "kept")
    stack.deploy({"T": table(), "Bad": failing("T")}, "CREATE_FAILED", DisableRollback=True)
    first = stack.resources()["T"]
    assert "DisableRollback" in error_of(stack.begin, template={"T": table()})[2]
    stack.deploy({"T": table()}, DisableRollback=True)
    stack.deploy({"T": table("id"), "Bad": failing("T")}, "UPDATE_FAILED", DisableRollback=True)
    stack.api.rollback_stack(StackName="kept")
    stack.wait("UPDATE_ROLLBACK_COMPLETE")
    stack.begin({"T": table("id"), **{f"U{n}": table() for n in range(100)}})
    stack.api.cancel_update_stack(StackName="kept")
    stack.wait("UPDATE_ROLLBACK_COMPLETE")
    assert {name for name in tables(region) if name.startswith("kept-")} == {first}


def test_another_services_type_is_named(region):
    assert "AWS::SQS::Queue" in Stack(region, "queue").deploy({"Q": resource("SQS::Queue")}, "ROLLBACK_COMPLETE")


def test_an_export_stays_while_it_is_imported(region):
    source, user = Stack(region, "source"), Stack(region, "user")
    exports = {"Name": {"Value": get("T"), "Export": {"Name": "table"}}}
    source.deploy(body({"T": table()}, Outputs=exports))
    user.deploy(body({"T": table()}, {"Theirs": {"Fn::ImportValue": "table"}}))
    assert "in use by user" in error_of(source.delete)[2]
    assert "in use by user" in source.deploy(body({"T": table("id")}, Outputs=exports), "UPDATE_ROLLBACK_COMPLETE")
    assert user.outputs()["Theirs"] in tables(region)
    user.delete()
    source.delete()


def test_a_stack_has_its_callers_permissions_or_those_of_a_passed_role(region):
    via = {"ForAnyValue:StringEquals": {"aws:CalledVia": "cloudformation.amazonaws.com"}}
    own = [allow("cloudformation:*"), allow("dynamodb:*", "*", via), deny("*", "arn:aws:dynamodb:*:*:table/pay*")]
    user = User(region, *own)
    stack, wanted = Stack(region, "limited", user.api("cloudformation")), {"T": table(TableName="payroll")}
    stack.deploy({"T": table()})
    assert "explicit deny" in stack.deploy(wanted, "UPDATE_ROLLBACK_COMPLETE")
    role = user.iam.create_role(RoleName="deployer", AssumeRolePolicyDocument=json.dumps(trusting("lambda")))["Role"]
    user.iam.attach_role_policy(RoleName="deployer", PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess")
    assert "iam:PassRole" in denied(stack.begin, template=wanted, RoleARN=role["Arn"])
    user.may(*own, allow("iam:PassRole"))
    assert "cannot be assumed" in stack.deploy(wanted, "UPDATE_ROLLBACK_COMPLETE", RoleARN=role["Arn"])
    of_stack = {"ArnLike": {"aws:SourceArn": "arn:aws:cloudformation:*:*:stack/limited/*"}}
    trust = allow("sts:AssumeRole", None, of_stack, Principal={"Service": "cloudformation.amazonaws.com"})
    user.iam.update_assume_role_policy(RoleName="deployer", PolicyDocument=policy(trust))
    stack.deploy(wanted)
    assert "payroll" in tables(region)


def small_types(number):
    document = json.loads(policy(allow("dynamodb:GetItem", f"arn:aws:dynamodb:*:*:table/t{number}")))
    inline, tags = {"PolicyDocument": document}, [{"Key": f"k{number}", "Value": number}]
    tracking = {
        "TargetValue": 50 + number,
        "PredefinedMetricSpecification": {"PredefinedMetricType": "DynamoDBReadCapacityUtilization"},
    }
    return {
        "T": table(BillingMode="PROVISIONED", **UNITS, Tags=tags),
        "Target": resource(
            "ApplicationAutoScaling::ScalableTarget",
            ServiceNamespace="dynamodb",
            ResourceId={"Fn::Sub": "table/${T}"},
            ScalableDimension="dynamodb:table:ReadCapacityUnits",
            MinCapacity=5,
            MaxCapacity=10 + number,
        ),
        "Scaling": resource(
            "ApplicationAutoScaling::ScalingPolicy",
            PolicyName="reads",
            PolicyType="TargetTrackingScaling",
            ScalingTargetId=get("Target"),
            TargetTrackingScalingPolicyConfiguration=tracking,
        ),
        "Alarm": resource(
            "CloudWatch::Alarm",
            Namespace="App",
            MetricName="Errors",
            Statistic="Sum",
            Period=60,
            EvaluationPeriods=1,
            Threshold=number,
            ComparisonOperator="GreaterThanThreshold",
            Tags=tags,
        ),
        "Role": resource(
            "IAM::Role", AssumeRolePolicyDocument=trusting("lambda"), Policies=[inline | {"PolicyName": "a"}], Tags=tags
        ),
        "Group": resource("IAM::Group"),
        "User": resource("IAM::User", Groups=[get("Group")]),
        "Inline": resource("IAM::Policy", PolicyName="b", Roles=[get("Role")], **inline),
        "OfRole": resource("IAM::RolePolicy", PolicyName="c", RoleName=get("Role"), **inline),
        "Managed": resource("IAM::ManagedPolicy", Users=[get("User")], **inline),
        "Key": resource("KMS::Key", Description=f"v{number}", Tags=tags),
        "Alias": resource("KMS::Alias", AliasName="alias/small", TargetKeyId=get("Key")),
        "Secret": resource("SecretsManager::Secret", SecretString=f"v{number}", Tags=tags),
        "Subnets": resource(
            "RDS::DBSubnetGroup", DBSubnetGroupDescription=f"v{number}", SubnetIds=["subnet-a", "subnet-b"], Tags=tags
        ),
        "Options": resource(
            "RDS::OptionGroup", EngineName="mariadb", MajorEngineVersion="10.11", OptionGroupDescription="d"
        ),
        "Events": resource(
            "RDS::EventSubscription",
            SnsTopicArn={"Fn::Sub": "arn:aws:sns:us-east-1:${AWS::AccountId}:t"},
            Enabled=number == 1,
        ),
        "CacheSubnets": resource(
            "ElastiCache::SubnetGroup", Description=f"v{number}", SubnetIds=["subnet-a"], Tags=tags
        ),
        "CacheParameters": resource(
            "ElastiCache::ParameterGroup",
            CacheParameterGroupFamily="redis7",
            Description="d",
            Properties={"timeout": 100 + number},
        ),
        "CacheUser": resource(
            "ElastiCache::User",
            UserId="one",
            UserName="default",
            Engine="redis",
            AccessString=f"on ~k{number} +@all",
            NoPasswordRequired=True,
        ),
        "CacheUsers": resource("ElastiCache::UserGroup", UserGroupId="all", Engine="redis", UserIds=[get("CacheUser")]),
    }


def test_the_small_types_are_created_changed_and_deleted(region):
    def tagged(key):
        found = client(region, "resourcegroupstaggingapi").get_resources(TagFilters=[{"Key": key}])
        return [it["ResourceARN"].split(":")[2] for it in found["ResourceTagMappingList"]]

    stack = Stack(region, "small")
    stack.deploy(small_types(1))
    names = stack.resources()
    stack.deploy(small_types(2))
    assert stack.resources() == names
    assert (tagged("k1"), tagged("k2")) == (
        [],
        ["cloudwatch", "dynamodb", "elasticache", "kms", "rds", "secretsmanager"],
    )
    for name in "abc":
        assert "table/t2" in str(client(region, "iam").get_role_policy(RoleName=names["Role"], PolicyName=name))
    assert (
        client(region, "cloudwatch").describe_alarms(AlarmNames=[names["Alarm"]])["MetricAlarms"][0]["Threshold"] == 2
    )
    stack.delete()
    # A key waits for its deletion.
    assert tagged("k2") == ["kms"]


def test_a_database_gets_a_generated_password_and_leaves_a_snapshot(region, rds):
    def session(stack):
        found = client(region, "secretsmanager").get_secret_value(SecretId=stack.resources()["Secret"])
        login = json.loads(found["SecretString"])
        return psycopg.connect(user="app", **{name: login[name] for name in ("host", "port", "dbname", "password")})

    def template(**more):
        generated = {"SecretStringTemplate": "{}", "GenerateStringKey": "password", "ExcludePunctuation": True}
        return {
            "Secret": resource("SecretsManager::Secret", GenerateSecretString=generated),
            "Group": resource(
                "RDS::DBParameterGroup", Family=family, Description="d", Parameters={"max_connections": 77}
            ),
            "Db": resource(
                "RDS::DBInstance",
                Engine="postgres",
                DBInstanceClass="db.t3.micro",
                AllocatedStorage="20",
                DBParameterGroupName=get("Group"),
                MasterUsername="app",
                MasterUserPassword={"Fn::Sub": "{{resolve:secretsmanager:${Secret}:SecretString:password}}"},
                **more,
            ),
            "Link": resource(
                "SecretsManager::SecretTargetAttachment",
                SecretId=get("Secret"),
                TargetId=get("Db"),
                TargetType="AWS::RDS::DBInstance",
            ),
        }

    (version,) = rds.api.describe_db_engine_versions(Engine="postgres", DefaultOnly=True)["DBEngineVersions"]
    family, first, second = version["DBParameterGroupFamily"], Stack(region, "first"), Stack(region, "second")
    first.deploy(template(DBName="shop"))
    with session(first) as db:
        db.execute("create table kept as select current_setting('max_connections')")
    first.deploy(template(DBName="shop", MultiAZ=True))
    assert rds.describe(first.resources()["Db"])["MultiAZ"]
    first.delete()
    (snapshot,) = rds.api.describe_db_snapshots(SnapshotType="manual")["DBSnapshots"]
    second.deploy(template(DBSnapshotIdentifier=snapshot["DBSnapshotIdentifier"]))
    with session(second) as db:
        assert db.execute("table kept").fetchall() == [("77",)]


def test_a_cache_gains_a_replica(region):
    stack = Stack(region, "cache")
    for nodes in (2, 3):
        group = resource(
            "ElastiCache::ReplicationGroup",
            ReplicationGroupDescription="d",
            Engine="redis",
            CacheNodeType="cache.t3.micro",
            NumCacheClusters=nodes,
        )
        stack.deploy(
            body({"G": group}, {"host": get("G.PrimaryEndPoint.Address"), "port": get("G.PrimaryEndPoint.Port")})
        )
        assert redis.Redis(**stack.outputs()).info("replication")["connected_slaves"] == nodes - 1
    stack.delete()


def test_a_cluster_and_the_other_caches_have_their_endpoints(region, rds):
    stack, engine = Stack(region, "others"), {"Engine": "aurora-postgresql"}
    (version,) = rds.api.describe_db_engine_versions(**engine, DefaultOnly=True)["DBEngineVersions"]
    resources = {
        "Group": resource(
            "RDS::DBClusterParameterGroup",
            Family=version["DBParameterGroupFamily"],
            Description="d",
            Parameters={"work_mem": 8192},
        ),
        "Cluster": resource(
            "RDS::DBCluster",
            **engine,
            MasterUsername="app",
            ManageMasterUserPassword=True,
            DBClusterParameterGroupName=get("Group"),
        ),
        "Writer": resource(
            "RDS::DBInstance", **engine, DBClusterIdentifier=get("Cluster"), DBInstanceClass="db.t3.medium"
        ),
        "Node": resource("ElastiCache::CacheCluster", Engine="redis", CacheNodeType="cache.t3.micro", NumCacheNodes=1),
        "Serverless": resource("ElastiCache::ServerlessCache", Engine="redis", ServerlessCacheName="elastic"),
    }
    ports = ["Cluster.Endpoint.Port", "Node.RedisEndpoint.Port", "Serverless.Endpoint.Port"]
    outputs = {name.partition(".")[0]: get(name) for name in ports}
    stack.deploy(body(resources, outputs | {"Secret": get("Cluster.MasterUserSecret.SecretArn")}))
    assert all(stack.outputs()[name].isdigit() for name in outputs)
    stack.delete()
    assert len(rds.api.describe_db_cluster_snapshots(SnapshotType="manual")["DBClusterSnapshots"]) == 1


SCALED = {"MinCapacity": 2, "MaxCapacity": 9, "TargetTrackingScalingPolicyConfiguration": {"TargetValue": 70}}
GLOBAL_KINDS = {
    "on-demand": STREAM,
    "provisioned": STREAM
    | {
        "BillingMode": "PROVISIONED",
        "WriteProvisionedThroughputSettings": {"WriteCapacityAutoScalingSettings": SCALED},
    },
    "strong": {"MultiRegionConsistency": "STRONG", "GlobalTableWitnesses": [{"Region": "us-west-2"}]},
}


@pytest.mark.parametrize("kind", GLOBAL_KINDS)
def test_a_global_table_has_its_replicas(make_region, kind):
    both = make_region(["us-east-1", "eu-west-1", *(["us-west-2"] if kind == "strong" else [])])
    both.start()
    stack, europe, tags = Stack(both, "global"), client(both, "dynamodb", "eu-west-1"), [{"Key": "a", "Value": "b"}]
    reads = {"ReadProvisionedThroughputSettings": {"ReadCapacityUnits": 3}} if kind == "provisioned" else {}
    replicas = [{"Region": name, "Tags": tags, **reads} for name in both.names[:2]]
    stack.deploy(
        {
            "T": table(TableName="world", Replicas=replicas, **GLOBAL_KINDS[kind])
            | {"Type": "AWS::DynamoDB::GlobalTable"}
        }
    )
    arn = europe.describe_table(TableName="world")["Table"]["TableArn"]
    assert europe.list_tags_of_resource(ResourceArn=arn)["Tags"] == tags
    stack.delete()
    until(lambda: not europe.list_tables()["TableNames"], 30, "the replica is gone")


@needs_hosts
@pytest.mark.timeout(600)
def test_a_stack_goes_on_after_its_gateway_and_all_zones_were_killed():
    with three_hosts() as region:
        region.create()
        stack, count = Stack(region.through(HOSTS[0]), "many"), 30
        # The clients' gateway is away at first, so that a host takes the job.
        region.kill(CLIENT)
        stack.begin({f"T{n}": table(**TTL) for n in range(count)})
        until(lambda: len(stack.resources()) > 2, 60, "the stack is under way")
        region.kill(*HOSTS)
        region.start(CLIENT, *HOSTS[1:])
        stack.api = until(lambda: client(region, "cloudformation"), 90, "two hosts answer", quiet=(AssertionError,))
        assert until(stack.describe, 90, "it answers", quiet=(Exception,))["StackStatus"] == "CREATE_IN_PROGRESS"
        region.start(HOSTS[0])
        region.wait_whole()
        stack.wait("CREATE_COMPLETE")
        assert tables(region) == set(stack.resources().values()) and len(tables(region)) == count
        stack.delete()
        assert not tables(region)


def proxied(number, **group):
    """A proxy with an endpoint. Each number gives other settings."""
    shared = {
        "VpcSubnetIds": SUBNETS,
        "VpcSecurityGroupIds": [f"sg-{number}"],
        "Tags": [{"Key": f"proxy{number}", "Value": "v"}],
    }
    return {
        "Secret": resource("SecretsManager::Secret", SecretString=credentials()),
        "Proxy": resource(
            "RDS::DBProxy",
            DBProxyName="Front",
            EngineFamily="POSTGRESQL",
            RoleArn=ROLE,
            Auth=[{"SecretArn": get("Secret")}],
            IdleClientTimeout=100 * number,
            **shared,
        ),
        "More": resource("RDS::DBProxyEndpoint", DBProxyName=get("Proxy"), DBProxyEndpointName="more", **shared),
        "Group": resource("RDS::DBProxyTargetGroup", DBProxyName=get("Proxy"), TargetGroupName="default", **group),
    }


def test_a_proxy_is_created_changed_rolled_back_and_deleted(region, rds):
    def group():
        return rds.api.describe_db_proxy_target_groups(DBProxyName="front")["TargetGroups"][0]

    def targets():
        return [it["RdsResourceId"] for it in rds.api.describe_db_proxy_targets(DBProxyName="front")["Targets"]]

    def tagged(key):
        found = client(region, "resourcegroupstaggingapi").get_resources(TagFilters=[{"Key": key}])
        return {it["ResourceARN"] for it in found["ResourceTagMappingList"]}

    for name in ("former", "latter"):
        rds.ask_create(name)
    stack, first = Stack(region, "proxied"), proxied(1, DBInstanceIdentifiers=["former"])
    pool = {"MaxConnectionsPercent": 40, "InitQuery": "select 1", "SessionPinningFilters": ["EXCLUDE_VARIABLE_SETS"]}
    second = proxied(2, DBInstanceIdentifiers=["latter"], ConnectionPoolConfigurationInfo=pool)
    stack.deploy(first)
    defaults = group()["ConnectionPoolConfig"]
    stack.deploy(second | {"Bad": failing(*second)}, "UPDATE_ROLLBACK_COMPLETE")
    assert (targets(), group()["ConnectionPoolConfig"]) == (["former"], defaults)

    stack.deploy(body(second, {"Proxy": get("Proxy.Endpoint"), "More": get("More.Endpoint"), "Group": get("Group")}))
    (proxy,) = rds.api.describe_db_proxies()["DBProxies"]
    (more,) = rds.api.describe_db_proxy_endpoints(DBProxyEndpointName="more")["DBProxyEndpoints"]
    assert stack.outputs() == {"Proxy": proxy["Endpoint"], "More": more["Endpoint"], "Group": group()["TargetGroupArn"]}
    assert proxy["IdleClientTimeout"] == 200 and proxy["VpcSecurityGroupIds"] == more["VpcSecurityGroupIds"] == ["sg-2"]
    assert (tagged("proxy1"), tagged("proxy2")) == (set(), {proxy["DBProxyArn"], more["DBProxyEndpointArn"]})

    taken = resource("RDS::DBProxyTargetGroup", **second["Group"]["Properties"] | {"DBProxyName": "front"})
    assert "already has a target" in Stack(region, "rival").deploy({"Group": taken}, "ROLLBACK_COMPLETE")
    assert targets() == ["latter"] and pool.items() <= group()["ConnectionPoolConfig"].items()

    del second["Group"]
    stack.deploy(second)
    assert (targets(), group()["ConnectionPoolConfig"]) == ([], defaults)
    stack.delete()
    assert rds.api.describe_db_proxies()["DBProxies"] == []
    for name in ("former", "latter"):
        rds.wait_available(name)
        rds.delete(name)


def aurora(name, **properties):
    engine = {"Engine": "aurora-postgresql"}
    cluster = resource("RDS::DBCluster", DBClusterIdentifier=name, **engine, **properties)
    writer = resource("RDS::DBInstance", DBClusterIdentifier=get("Cluster"), DBInstanceClass="db.t3.medium", **engine)
    return {"Cluster": cluster | {"DeletionPolicy": "Delete"}, "Writer": writer}


@pytest.mark.parametrize("has_source", [True, False], ids=["from-a-source", "empty"])
def test_a_global_cluster_gains_and_loses_a_region(make_region, has_source):
    both = make_region(["us-east-1", "eu-west-1"])
    both.start()
    east, west = (Stack(both, "shop", client(both, "cloudformation", name)) for name in both.names)
    api, own = client(both), {"GlobalClusterIdentifier": "world"}

    def members():
        (found,) = api.describe_global_clusters()["GlobalClusters"]
        return {it["DBClusterArn"].rpartition(":")[2]: it["IsWriter"] for it in found["GlobalClusterMembers"]}

    origin = {"SourceDBClusterIdentifier": get("Cluster")} if has_source else {"Engine": "aurora-postgresql"}
    joins = {} if has_source else {"GlobalClusterIdentifier": get("Global")}
    first = aurora("east", MasterUsername="app", MasterUserPassword="correct-horse-9", **joins)
    east.deploy(first | {"Global": resource("RDS::GlobalCluster", **own, **origin, DeletionProtection=True)})
    first["Global"] = resource("RDS::GlobalCluster", **own, **origin, Tags=[{"Key": "reach", "Value": "far"}])
    east.deploy(body(first, {"Endpoint": get("Global.GlobalEndpoint.Address")}))
    (world,) = api.describe_global_clusters()["GlobalClusters"]
    assert east.outputs() == {"Endpoint": world["Endpoint"]} and not world["DeletionProtection"]
    tagged = client(both, "resourcegroupstaggingapi").get_resources(TagFilters=[{"Key": "reach"}])
    assert [it["ResourceARN"] for it in tagged["ResourceTagMappingList"]] == [world["GlobalClusterArn"]]

    west.deploy(aurora("west", **own))
    west.deploy(aurora("west") | {"Bad": failing("Cluster")}, "UPDATE_ROLLBACK_COMPLETE")
    assert members() == {"east": True, "west": False}
    if has_source:
        west.deploy(aurora("west"))
        assert members() == {"east": True}
        assert "cannot set or change" in west.deploy(aurora("west", **own), "UPDATE_ROLLBACK_COMPLETE")
    west.delete()
    assert members() == {"east": True}
    east.delete()
    assert api.describe_global_clusters()["GlobalClusters"] == api.describe_db_clusters()["DBClusters"] == []
    both.stop()
