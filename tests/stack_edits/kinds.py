"""The resources that hold data: their properties' values, their data, and what a user does to them by hand."""

import botocore.exceptions
import redis

from harness.aurora import endpoint_of
from harness.aws import MASTER, PASSWORD, Rds, client
from harness.database import Database
from harness.dynamodb import definitions, dynamodb, index, keys, wait_active
from harness.poll import until
from harness.stacks import database, get, resource

TAGS = [None, [{"Key": "team", "Value": "a"}], [{"Key": "team", "Value": "b"}, {"Key": "stage", "Value": "x"}]]
FLAG = [None, True, "false"]
HAND_TAG = [{"Key": "by", "Value": "hand"}]
UNITS = {"ReadCapacityUnits": 5, "WriteCapacityUnits": "5"}


def found(call, **arguments):
    """A call's answer; None if what it names does not exist."""
    try:
        return call(**arguments)
    except botocore.exceptions.ClientError as error:
        if "NotFound" not in error.response["Error"]["Code"]:
            raise
        return None


def present(properties):
    return {name: value for name, value in properties.items() if value is not None}


class Table:
    POLICIES = (None, "Delete", "Retain")
    DEFAULT_POLICY = "Delete"
    # The first value of each is the one that a resource begins with. Lower-case names stand for several properties.
    CHOICES = {  # noqa: RUF012
        "key": [("pk", "S"), ("pk", "B"), ("id", "S")],
        "indexes": [(), ("a",), ("b",), ("a", "b")],
        "units": [None, UNITS, UNITS | {"ReadCapacityUnits": 9}],
        "DeletionProtectionEnabled": FLAG,
        "PointInTimeRecoverySpecification": [None, *({"PointInTimeRecoveryEnabled": it} for it in (True, False))],
        "SSESpecification": [None, {"SSEEnabled": True}, {"SSEEnabled": False}],
        "StreamSpecification": [None, {"StreamViewType": "NEW_IMAGE"}, {"StreamViewType": "KEYS_ONLY"}],
        "TableClass": [None, "STANDARD", "STANDARD_INFREQUENT_ACCESS"],
        "Tags": TAGS,
        "TimeToLiveSpecification": [
            None,
            *({"AttributeName": name, "Enabled": is_on} for name, is_on in [("a1", True), ("a1", False), ("a2", True)]),
        ],
    }

    def __init__(self, region):
        self.api = dynamodb(region)

    def resources(self, logical, key, indexes, units, **properties):
        throughput = {"ProvisionedThroughput": units} if units else {}
        shaped = {
            "KeySchema": keys(key[0]),
            "AttributeDefinitions": definitions(**dict([key]), **dict.fromkeys(indexes, "S")),
            "GlobalSecondaryIndexes": [index(f"by-{name}", name) | throughput for name in indexes] or None,
            "BillingMode": None if units else "PAY_PER_REQUEST",
        }
        return {logical: resource("DynamoDB::Table", **present(shaped | throughput | properties))}

    def describe(self, name):
        return (found(self.api.describe_table, TableName=name) or {}).get("Table")

    def fill(self, name):
        described = self.describe(name)
        key = described["KeySchema"][0]["AttributeName"]
        (kind,) = (it["AttributeType"] for it in described["AttributeDefinitions"] if it["AttributeName"] == key)
        self.api.put_item(TableName=name, Item={key: {kind: "kept"}})

    def has_data(self, name):
        return self.api.scan(TableName=name, ConsistentRead=True)["Count"] == 1

    def change_by_hand(self, name, dice):
        """Returns the properties that it has changed."""
        described = self.describe(name)
        indexes = described.get("GlobalSecondaryIndexes")
        if indexes and dice.random() < 0.5:
            update, changed = (
                {"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": indexes[0]["IndexName"]}}]},
                "GlobalSecondaryIndexes",
            )
        elif dice.random() < 0.5:
            changed = "DeletionProtectionEnabled"
            update = {changed: not described.get(changed)}
        else:
            self.api.tag_resource(ResourceArn=described["TableArn"], Tags=HAND_TAG)
            return "Tags"
        self.api.update_table(TableName=name, **update)
        wait_active(self.api, name)
        return changed

    def unprotect(self, name):
        if self.describe(name).get("DeletionProtectionEnabled"):
            self.api.update_table(TableName=name, DeletionProtectionEnabled=False)
            wait_active(self.api, name)

    def delete(self, name):
        self.unprotect(name)
        self.api.delete_table(TableName=name)
        until(lambda: not self.describe(name), 60, f"{name} is gone")


class Instance:
    POLICIES = (None, "Delete", "Retain", "Snapshot")
    DEFAULT_POLICY = "Snapshot"
    ENGINE = "postgres"
    CHOICES = {  # noqa: RUF012
        "parameters": [None, {"max_connections": 77}, {"max_connections": 88, "work_mem": 8192}, {}],
        "AllocatedStorage": [20, "25", 30],
        "ApplyImmediately": FLAG,
        "AutoMinorVersionUpgrade": FLAG,
        "BackupRetentionPeriod": [None, 2, "3"],
        "CopyTagsToSnapshot": FLAG,
        "DBInstanceClass": ["db.t3.micro", "db.t3.small"],
        "DeletionProtection": FLAG,
        "EnableIAMDatabaseAuthentication": FLAG,
        "Engine": ["postgres", "Postgres"],
        "MaxAllocatedStorage": [None, 100, 200],
        "MultiAZ": FLAG,
        "PreferredMaintenanceWindow": [None, "Sun:01:00-Sun:01:30", "mon:01:00-mon:01:30"],
        "StorageEncrypted": [None, True],
        "StorageType": [None, "gp2", "gp3"],
        "Tags": TAGS,
        "VPCSecurityGroups": [None, ["sg-a"], ["sg-b", "sg-a"]],
    }

    def __init__(self, region):
        self.region, self.rds = region, Rds(region)
        self.api = self.rds.api
        (version,) = self.api.describe_db_engine_versions(Engine=self.ENGINE, DefaultOnly=True)["DBEngineVersions"]
        self.family = version["DBParameterGroupFamily"]

    def group(self, kind, parameters):
        return resource(f"RDS::{kind}", Family=self.family, Description="d", Parameters=parameters or {})

    def resources(self, logical, parameters, **properties):
        # The group stays in the template: a database keeps one that it no longer names.
        named = None if parameters is None else get(f"{logical}Group")
        return {
            f"{logical}Group": self.group("DBParameterGroup", parameters),
            logical: database(DBParameterGroupName=named, **properties),
        }

    def describe(self, name):
        return (found(self.api.describe_db_instances, DBInstanceIdentifier=name) or {"DBInstances": [None]})[
            "DBInstances"
        ][0]

    def database(self, name):
        return Database(self.region, self.describe(name))

    def fill(self, name):
        self.database(name).ask("create table kept as select 1")

    def has_data(self, name):
        return self.database(name).one("select to_regclass('kept') is not null")

    def has_snapshot(self, name):
        return bool(self.api.describe_db_snapshots(DBInstanceIdentifier=name, SnapshotType="manual")["DBSnapshots"])

    def modify(self, name, **changes):
        self.api.modify_db_instance(DBInstanceIdentifier=name, **changes)
        self.rds.wait_available(name)

    def change_by_hand(self, name, dice):
        changed, value = dice.choice([("DeletionProtection", True), ("CopyTagsToSnapshot", True)])
        self.modify(name, **{changed: value})
        return changed

    def unprotect(self, name):
        if self.describe(name)["DeletionProtection"]:
            self.modify(name, DeletionProtection=False)

    def delete(self, name):
        self.unprotect(name)
        self.rds.delete(name)


class Cluster(Instance):
    POLICIES = (None, "Delete", "Snapshot")
    ENGINE = "aurora-postgresql"
    CHOICES = {  # noqa: RUF012
        "parameters": [None, {"max_connections": 77}, {"work_mem": 8192}],
        "size": ["db.t3.medium", "db.r6g.large"],
        "BackupRetentionPeriod": [None, 2, "3"],
        "CopyTagsToSnapshot": FLAG,
        "EnableHttpEndpoint": FLAG,
        "EnableIAMDatabaseAuthentication": FLAG,
        "PreferredMaintenanceWindow": Instance.CHOICES["PreferredMaintenanceWindow"],
        "ServerlessV2ScalingConfiguration": [None, *({"MinCapacity": 0.5, "MaxCapacity": it} for it in (2, "4"))],
        "StorageEncrypted": [None, True],
        "Tags": TAGS,
        "VpcSecurityGroupIds": Instance.CHOICES["VPCSecurityGroups"],
    }

    def resources(self, logical, parameters, size, **properties):
        own = {"MasterUsername": MASTER, "MasterUserPassword": PASSWORD, "DatabaseName": "shop"}
        named = {"DBClusterParameterGroupName": None if parameters is None else get(f"{logical}Group")}
        member = {"DBClusterIdentifier": get(logical), "DBInstanceClass": size}
        return {
            f"{logical}Group": self.group("DBClusterParameterGroup", parameters),
            logical: resource("RDS::DBCluster", Engine=self.ENGINE, **present(own | named | properties)),
            f"{logical}Writer": resource("RDS::DBInstance", Engine=self.ENGINE, **member),
        }

    def describe(self, name):
        return (found(self.api.describe_db_clusters, DBClusterIdentifier=name) or {"DBClusters": [None]})["DBClusters"][
            0
        ]

    def database(self, name):
        return Database(
            self.region, {"DBInstanceIdentifier": name, "Endpoint": endpoint_of(self.describe(name), False)}
        )

    def has_snapshot(self, name):
        answer = self.api.describe_db_cluster_snapshots(DBClusterIdentifier=name, SnapshotType="manual")
        return bool(answer["DBClusterSnapshots"])

    def change_by_hand(self, name, _dice):
        self.api.add_tags_to_resource(ResourceName=self.describe(name)["DBClusterArn"], Tags=HAND_TAG)
        return "Tags"

    def unprotect(self, _name):
        """No edit protects it."""

    # A cluster is never deleted by hand.
    delete = None


class Cache:
    POLICIES = (None, "Delete", "Retain", "Snapshot")
    DEFAULT_POLICY = "Delete"
    CHOICES = {  # noqa: RUF012
        "nodes": [(1, False), (2, True), (3, True), (2, False)],
        "parameters": [None, {"timeout": 100}, {"timeout": "200", "maxmemory-policy": "noeviction"}],
        "CacheNodeType": ["cache.t3.micro", "cache.t3.small"],
        "Engine": ["redis", "Redis"],
        "Port": [None, 6380],
        "ReplicationGroupDescription": ["one", "two"],
        "SecurityGroupIds": Instance.CHOICES["VPCSecurityGroups"],
        "SnapshotRetentionLimit": [None, 0, 2],
        "Tags": TAGS,
    }

    def __init__(self, region):
        self.api = client(region, "elasticache")

    def resources(self, logical, nodes, parameters, **properties):
        shape = dict(zip(("NumCacheClusters", "AutomaticFailoverEnabled"), nodes, strict=True))
        named = {"CacheParameterGroupName": None if parameters is None else get(f"{logical}Group")}
        group = {"CacheParameterGroupFamily": "redis7", "Description": "d", "Properties": parameters or {}}
        return {
            f"{logical}Group": resource("ElastiCache::ParameterGroup", **group),
            logical: resource("ElastiCache::ReplicationGroup", **present(shape | named | properties)),
        }

    def describe(self, name):
        answer = found(self.api.describe_replication_groups, ReplicationGroupId=name)
        return answer and answer["ReplicationGroups"][0]

    def connect(self, name):
        at = self.describe(name)["NodeGroups"][0]["PrimaryEndpoint"]
        return redis.Redis(at["Address"], at["Port"])

    def fill(self, name):
        self.connect(name).set("kept", 1)

    def has_data(self, name):
        return self.connect(name).get("kept") == b"1"

    def has_snapshot(self, name):
        return any(it["SnapshotName"].startswith(name) for it in self.api.describe_snapshots()["Snapshots"])

    def change_by_hand(self, name, _dice):
        self.api.add_tags_to_resource(ResourceName=self.describe(name)["ARN"], Tags=HAND_TAG)
        return "Tags"

    def unprotect(self, _name):
        """A cache has no protection."""

    def delete(self, name):
        self.api.delete_replication_group(ReplicationGroupId=name)
        until(lambda: not self.describe(name), 120, f"{name} is gone")
