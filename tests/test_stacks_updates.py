"""A stack's later deployments: what they keep, what they put into effect, and what a rollback puts back."""

import contextlib

import psycopg
import pytest
import redis

from harness.aws import PASSWORD, client
from harness.caches import Caches, primary_of
from harness.database import Database
from harness.dynamodb import definitions, dynamodb, index, items_of, put, wait_active
from harness.stacks import Stack, database, failing, get, resource, table

pytestmark = pytest.mark.rotates("details of stacks, beyond the main path")

ROLLED_BACK = "UPDATE_ROLLBACK_COMPLETE"


def session(region, rds, stack, logical="Db", **more):
    return Database(region, rds.describe(stack.resources()[logical]), **more)


def group(rds, kind="DBParameterGroup", engine="postgres", **parameters):
    (version,) = rds.api.describe_db_engine_versions(Engine=engine, DefaultOnly=True)["DBEngineVersions"]
    return resource(f"RDS::{kind}", Family=version["DBParameterGroupFamily"], Description="d", Parameters=parameters)


def with_failure(resources):
    return resources | {"Bad": failing(*resources)}


def replica_of(logical, **more):
    unset = dict.fromkeys(("Engine", "MasterUsername", "MasterUserPassword", "DBName"))
    return database(SourceDBInstanceIdentifier=logical and get(logical), **unset, **more)


@pytest.mark.always("README: stacks")
def test_tidying_a_restored_database_keeps_it(region, rds):
    stack = Stack(region, "tidied")
    stack.deploy({"Db": database()})
    session(region, rds, stack).ask("create table kept as select 1")
    rds.api.create_db_snapshot(DBInstanceIdentifier=stack.resources()["Db"], DBSnapshotIdentifier="good")
    rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="good", WaiterConfig={"Delay": 0.5})
    assert stack.plan({"Db": database(DBSnapshotIdentifier="good")})["Db"]["PolicyAction"] == "ReplaceAndSnapshot"
    stack.execute()
    stack.wait("UPDATE_COMPLETE")
    restored = stack.resources()
    stack.deploy(with_failure({"Db": database()}), ROLLED_BACK)
    assert stack.plan({"Db": database(Engine="Postgres")})["Db"]["Replacement"] == "False"
    stack.execute()
    stack.wait("UPDATE_COMPLETE")
    assert stack.resources() == restored
    assert session(region, rds, stack).one("table kept") == 1
    stack.delete()


def test_a_replica_is_promoted_only_by_an_update_that_succeeds(region, rds):
    stack = Stack(region, "promoted")
    stack.deploy({"Old": database(), "Db": replica_of("Old"), "ByHand": replica_of("Old")})
    names = stack.resources()
    session(region, rds, stack, "Old").ask("create table kept as select 1")
    rds.api.promote_read_replica(DBInstanceIdentifier=names["ByHand"])
    promoted = {"Db": database(MasterUserPassword="a-new-password", DBInstanceIdentifier=names["Db"])}
    assert stack.plan(promoted)["Db"]["Replacement"] == "False"
    stack.deploy(with_failure(promoted), ROLLED_BACK)
    assert rds.describe(names["Db"])["ReadReplicaSourceDBInstanceIdentifier"] == names["Old"]
    stack.deploy(promoted)
    assert stack.resources() == {"Db": names["Db"]}
    session(region, rds, stack, password="a-new-password").ask("insert into kept values (2)")
    # The template still called it a replica.
    assert rds.api.describe_db_snapshots(DBInstanceIdentifier=names["ByHand"], SnapshotType="manual")["DBSnapshots"]
    stack.delete()


def test_a_rollback_puts_back_what_the_update_found_and_names_the_rest(region, rds):
    stack = Stack(region, "undone")
    stack.deploy({"Db": database()})
    name = stack.resources()["Db"]
    rds.modify(name, BackupRetentionPeriod=9)
    shown = ("DBParameterGroups", "BackupRetentionPeriod", "DeletionProtection", "VpcSecurityGroups")
    before = rds.describe(name)
    added = {"BackupRetentionPeriod": 3, "DeletionProtection": True, "VPCSecurityGroups": ["sg-new"]}
    tuned = {
        "Group": group(rds, max_connections=77),
        "Db": database(AllocatedStorage=30, DBParameterGroupName=get("Group"), **added),
    }
    assert "Db: Not rolled back: AllocatedStorage." in stack.deploy(with_failure(tuned), ROLLED_BACK)
    after = rds.describe(name)
    assert [after[it] for it in shown] == [before[it] for it in shown]
    assert session(region, rds, stack).one("show max_connections") != "77"
    assert stack.drift() == {}
    stack.deploy({"Db": database(CopyTagsToSnapshot=True)})
    assert rds.describe(name)["AllocatedStorage"] == 30
    stack.delete()


def test_parameters_are_in_effect_unless_the_template_defers_them(region, rds):
    def tuned(connections, **more):
        return {
            "Group": group(rds, max_connections=connections),
            "Db": database(DBParameterGroupName=get("Group"), **more),
        }

    stack = Stack(region, "tuned")
    stack.deploy({"Db": database()})
    db = session(region, rds, stack)
    stack.deploy(tuned(77))
    assert db.one("show max_connections") == "77"
    assert set(stack.plan(tuned(88))) == {"Group", "Db"}
    stack.execute()
    stack.wait("UPDATE_COMPLETE")
    assert db.one("show max_connections") == "88"
    started = db.one("select pg_postmaster_start_time()")
    stack.deploy(tuned(99, ApplyImmediately=False, DBInstanceClass="db.t3.small"))
    assert rds.describe(db.identifier)["PendingModifiedValues"] == {"DBInstanceClass": "db.t3.small"}
    assert (db.one("select pg_postmaster_start_time()"), stack.drift()) == (started, {})
    stack.deploy(tuned(99, DBInstanceClass="db.t3.small"))
    assert (rds.describe(db.identifier)["DBInstanceClass"], db.one("show max_connections")) == ("db.t3.small", "99")
    stack.delete()


def test_a_clusters_new_parameters_restart_its_instances(region, rds):
    def template(connections):
        engine = {"Engine": "aurora-postgresql"}
        own = {"MasterUsername": "app", "MasterUserPassword": PASSWORD, "DBClusterParameterGroupName": get("Group")}
        return {
            "Group": group(rds, "DBClusterParameterGroup", engine["Engine"], max_connections=connections),
            "Cluster": resource("RDS::DBCluster", **engine, **own, DatabaseName="shop") | {"DeletionPolicy": "Delete"},
            "Db": resource(
                "RDS::DBInstance", **engine, DBClusterIdentifier=get("Cluster"), DBInstanceClass="db.t3.medium"
            ),
        }

    stack = Stack(region, "cluster")
    for connections in (77, 88):
        stack.deploy(template(connections))
        assert session(region, rds, stack).one("show max_connections") == str(connections)
    stack.delete()


def test_a_reference_is_read_again_and_sent_only_if_it_has_changed(region, rds):
    def template(days):
        references = {
            "MasterUserPassword": "{{resolve:secretsmanager:db}}",
            "MasterUsername": "{{resolve:secretsmanager:user}}",
        }
        return {"Db": database(BackupRetentionPeriod=days, **references)}

    stack, secrets = Stack(region, "referring"), client(region, "secretsmanager")
    secrets.create_secret(Name="db", SecretString=PASSWORD)
    secrets.create_secret(Name="user", SecretString="app")
    stack.deploy(template(1))
    session(region, rds, stack).ask("alter role app password 'set-by-sql'")
    stack.deploy(template(2))
    assert session(region, rds, stack, password="set-by-sql").one("select 1") == 1
    secrets.put_secret_value(SecretId="db", SecretString="after-the-leak")
    secrets.put_secret_value(SecretId="user", SecretString="other")
    stack.deploy(template(3))
    assert session(region, rds, stack, password="after-the-leak").one("select 1") == 1
    with pytest.raises(psycopg.OperationalError):
        session(region, rds, stack, password="set-by-sql").connect()
    stack.delete()


def test_a_switch_may_be_given_by_a_reference(region):
    client(region, "secretsmanager").create_secret(Name="switch", SecretString="true")
    stack, recovery = Stack(region, "switched"), {"PointInTimeRecoveryEnabled": "{{resolve:secretsmanager:switch}}"}
    stack.deploy({"T": table(PointInTimeRecoverySpecification=recovery)})
    shown = dynamodb(region).describe_continuous_backups(TableName=stack.resources()["T"])
    assert "'PointInTimeRecoveryStatus': 'ENABLED'" in str(shown)


def test_a_removed_line_ends_no_protection(region, rds):
    def events(**more):
        topic = {"Fn::Sub": "arn:aws:sns:us-east-1:${AWS::AccountId}:t"}
        return resource("RDS::EventSubscription", SnsTopicArn=topic, **more)

    stack = Stack(region, "shorter")
    stack.deploy({"Db": database(DeletionProtection=True, MultiAZ=True), "Events": events(Enabled=True)})
    stack.deploy({"Db": database(), "Events": events()})
    names = stack.resources()
    found = rds.describe(names["Db"])
    assert found["DeletionProtection"] and found["MultiAZ"]
    assert rds.api.describe_event_subscriptions(SubscriptionName=names["Events"])["EventSubscriptionsList"][0][
        "Enabled"
    ]
    stack.deploy({"Db": database(DeletionProtection=False)})
    stack.delete()


def test_nothing_is_replaced_while_rollback_is_disabled(region):
    api, stack = dynamodb(region), Stack(region, "reverted")
    stack.deploy({"T": table()})
    names = stack.resources()
    put(api, names["T"], "kept")
    assert "disable-rollback" in stack.deploy({"T": table("id")}, "UPDATE_FAILED", DisableRollback=True)
    stack.deploy({"T": table()}, DisableRollback=True)
    assert stack.resources() == names and items_of(api, names["T"])


def test_a_table_is_updated_as_awss_handler_does(region):
    def indexed(*names):
        attributes = definitions(pk="S", **dict.fromkeys(names, "S"))
        return {
            "T": table(AttributeDefinitions=attributes, GlobalSecondaryIndexes=[index(f"by-{it}", it) for it in names])
        }

    api, stack = dynamodb(region), Stack(region, "handled")
    stack.deploy(indexed())
    name = stack.resources()["T"]
    assert "more than one GSI" in stack.deploy(indexed("a", "b"), ROLLED_BACK)
    stack.deploy(indexed("a"))
    api.update_table(TableName=name, GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "by-a"}}])
    wait_active(api, name)
    stack.deploy(indexed())
    assert stack.plan({"T": table(AttributeDefinitions=definitions(pk="N"))})["T"]["Replacement"] == "True"
    stack.execute()
    stack.wait("UPDATE_COMPLETE")
    assert stack.resources()["T"] != name


def test_a_resource_that_was_deleted_by_hand_wedges_no_stack(region):
    stack = Stack(region, "missing")
    stack.deploy({"T": table(), "U": table()})
    dynamodb(region).delete_table(TableName=stack.resources()["T"])
    assert "does not exist" in stack.deploy({"T": table(TableClass="STANDARD"), "U": table()}, ROLLED_BACK)
    stack.deploy({"U": table()})


def test_caches_shrink_and_go_back(region):
    def template(count):
        small = {"CacheNodeType": "cache.t3.micro"}
        shards = {
            "NumNodeGroups": count,
            "ReplicasPerNodeGroup": 1,
            "ClusterMode": "enabled",
            "AutomaticFailoverEnabled": True,
        }
        return {
            "M": resource("ElastiCache::CacheCluster", Engine="memcached", NumCacheNodes=count, **small),
            "G": resource(
                "ElastiCache::ReplicationGroup", Engine="redis", ReplicationGroupDescription="d", **shards, **small
            ),
        }

    stack, api = Stack(region, "caches"), Caches(region).api
    stack.deploy(template(1))
    assert "Not rolled back" not in stack.deploy(with_failure(template(2)), ROLLED_BACK)
    names = stack.resources()
    assert api.describe_cache_clusters(CacheClusterId=names["M"])["CacheClusters"][0]["NumCacheNodes"] == 1
    assert (
        len(api.describe_replication_groups(ReplicationGroupId=names["G"])["ReplicationGroups"][0]["NodeGroups"]) == 1
    )
    assert stack.drift() == {}
    stack.delete()


def test_independent_resources_are_created_side_by_side(region):
    stack = Stack(region, "wide")
    resources = {f"T{number}": table() for number in range(10)} | {
        name: database() | {"DeletionPolicy": "Delete"} for name in ("A", "B")
    }
    stack.deploy(resources)
    events = reversed(stack.api.describe_stack_events(StackName="wide")["StackEvents"])
    statuses = [it["ResourceStatus"] for it in events if it["LogicalResourceId"] in resources]
    assert statuses == ["CREATE_IN_PROGRESS"] * 12 + ["CREATE_COMPLETE"] * 12
    stack.delete()


def test_a_cache_takes_one_token_at_a_time_and_no_rollback_opens_it(region):
    def template(**access):
        small = {"Engine": "redis", "CacheNodeType": "cache.t3.micro", "ReplicationGroupDescription": "d"}
        user = {"UserName": "default", "Engine": "redis", "AccessString": "on ~* +@all", "Passwords": [tokens[2]]}
        return {
            "User": resource("ElastiCache::User", UserId="own", **user),
            "Users": resource("ElastiCache::UserGroup", UserGroupId="own", Engine="redis", UserIds=[get("User")]),
            "G": resource("ElastiCache::ReplicationGroup", TransitEncryptionEnabled=True, **small, **access),
        }

    def accepted():
        at = primary_of(
            api.describe_replication_groups(ReplicationGroupId=stack.resources()["G"])["ReplicationGroups"][0]
        )
        passing = []
        for token in [None, *tokens]:
            with contextlib.suppress(redis.AuthenticationError, redis.ResponseError):
                redis.Redis(
                    at["Address"], at["Port"], password=token, ssl=True, ssl_ca_certs=region.ca_file(), retry=None
                ).get("a")
                passing.append(token)
        return passing

    stack, api, tokens = Stack(region, "tokens"), Caches(region).api, [letter * 20 for letter in "abc"]
    stack.deploy(template(AuthToken=tokens[0]))
    for change, token in [({"AuthToken": tokens[1]}, tokens[1]), ({"UserGroupIds": [get("Users")]}, tokens[2])]:
        before = accepted()
        stack.deploy(with_failure(template(**change)), ROLLED_BACK)
        assert accepted() == before
        stack.deploy(template(**change))
        assert accepted() == [token]
    stack.delete()


def test_a_rollback_brings_back_a_secrets_value_and_needs_no_secret_that_is_gone(region):
    def template(length, **more):
        return {
            "S": resource("SecretsManager::Secret", Name="generated", GenerateSecretString={"PasswordLength": length}),
            "Copy": resource("SecretsManager::Secret", SecretString="{{resolve:secretsmanager:source}}", **more),
        }

    stack, secrets = Stack(region, "secretive"), client(region, "secretsmanager")
    secrets.create_secret(Name="source", SecretString="any")
    stack.deploy(template(20))
    secrets.put_secret_value(SecretId="generated", SecretString="rotated")
    stack.deploy(with_failure(template(30)), ROLLED_BACK)
    assert secrets.get_secret_value(SecretId="generated")["SecretString"] == "rotated"
    secrets.delete_secret(SecretId="source", ForceDeleteWithoutRecovery=True)
    stack.deploy(template(20, Description="new"), ROLLED_BACK)
