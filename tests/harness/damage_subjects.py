"""The resources of the matrix of damage: how each is written, read, found on its hosts, and judged to be whole."""

from pathlib import Path

import redis
from botocore.exceptions import BotoCoreError, ClientError

from .aurora import Clusters, endpoint_of
from .aws import Rds
from .caches import Caches, follow_slots
from .database import Database
from .items import dynamodb, ids, make_table
from .mysql import MysqlDatabase
from .page import NODES
from .restores import restore

API_ERRORS = (BotoCoreError, ClientError)
HEALTHY = ("running", "in sync", "sound")


class Subject:
    """A resource that holds a set of numbers."""

    ERRORS = API_ERRORS
    COPIES = 3
    # Its folder in a node's.
    FOLDER = ""

    def __init__(self, region, name):
        self.region, self.name = region, name
        self.acknowledged = set()

    def copies(self):
        return self.region.json("copies", self.name)

    def live_copies(self):
        return [row for row in self.copies() if row["role"] != "retired"]

    def is_whole(self):
        rows = self.live_copies()
        assert len(rows) == self.COPIES, rows
        assert all(row["health"] in HEALTHY for row in rows), rows
        return True

    def scrub(self):
        self.region.quorate("scrub", self.name)

    def node_of(self, copy):
        """The node of the `leader`, or of a `follower`."""
        rows = self.live_copies()
        leaders = [row for row in rows if row["role"].startswith(("primary", "leader"))] or rows
        followers = [row for row in rows if row["node"] != leaders[0]["node"]] or rows
        return (leaders if copy == "leader" else followers)[0]["node"]

    def folder_on(self, node) -> Path:
        (folder,) = self.region.data(NODES[node.rpartition("-")[0]]).glob(f"regions/*/nodes/{node}/{self.FOLDER}")
        return folder

    def events(self):
        """None for a resource that has no events."""
        return None

    def check_restore(self):
        """Stores are restored by `test_disaster_restore`."""

    def delete(self):
        """Takes a resource away that stays broken."""


class SqlSubject(Subject):
    ERRORS = Database.ERRORS + MysqlDatabase.ERRORS

    def begin(self, database):
        self.database = self.reader = database
        database.ask("create table sales (n int primary key, note varchar(300))")

    def write(self, numbers):
        with self.database.connect() as connection:
            for number in sorted(numbers - self.acknowledged):
                # An earlier attempt may have committed without an answer.
                connection.execute(f"delete from sales where n = {number}")
                connection.execute(f"insert into sales values ({number}, repeat('x', 300))")
                self.acknowledged.add(number)

    def read(self):
        return {number for number, _ in self.reader.ask("select n, note from sales")}


class MultiAz(SqlSubject):
    COPIES = 2

    def __init__(self, region, name, engine):
        super().__init__(region, name)
        self.rds = Rds(region)
        described = self.create(engine)
        self.FOLDER = f"members/{self.rds.describe(name)['DbiResourceId']}"
        self.begin((Database if engine == "postgres" else MysqlDatabase)(region, described))

    def create(self, engine):
        return self.rds.create(self.name, Engine=engine, MultiAZ=True)

    def events(self):
        return self.rds.events(self.name)

    def check_restore(self):
        restored = restore(self.rds, self.database, f"{self.name}-back")
        assert {number for (number,) in restored.ask("select n from sales")} == self.acknowledged
        self.rds.ask_delete(restored.identifier)

    def delete(self):
        self.rds.ask_delete(self.name)


class ReadReplica(MultiAz):
    COPIES = 1

    def __init__(self, region, name, engine):
        super().__init__(region, name, engine)
        self.reader = type(self.database)(region, self.rds.describe(name))

    def create(self, engine):
        source = self.rds.create(f"{self.name}-source", Engine=engine)
        self.rds.replica(self.name, source["DBInstanceIdentifier"])
        return source


class MultiAzCluster(SqlSubject):
    def __init__(self, region, name, engine):
        super().__init__(region, name)
        self.clusters = Clusters(region)
        shape = {"DBClusterInstanceClass": "db.m5d.large", "AllocatedStorage": 100, "StorageType": "io1", "Iops": 1000}
        described = self.clusters.create(name, members=0, Engine=engine, **shape)
        self.FOLDER = f"members/*{described['DbClusterResourceId'].partition('-')[2]}"
        endpoint = {"DBInstanceIdentifier": name, "Endpoint": endpoint_of(described, reader=False)}
        self.begin((Database if engine == "postgres" else MysqlDatabase)(region, endpoint))

    def is_whole(self):
        # Its second reader follows without being waited for.
        rows = self.live_copies()
        assert sorted(row["health"] for row in rows) == ["in sync", "not in sync", "running"], rows
        return True

    def delete(self):
        self.clusters.api.delete_db_cluster(DBClusterIdentifier=self.name, SkipFinalSnapshot=True)


class Aurora(SqlSubject):
    COPIES = 6
    FOLDER = "segments"

    def __init__(self, region, name):
        super().__init__(region, name)
        self.clusters = Clusters(region)
        self.clusters.create(name)
        self.begin(self.clusters.database(name))

    def is_whole(self):
        assert all(row["health"] == "sound" for row in self.live_copies()), self.live_copies()
        return True


class Table(Subject):
    FOLDER = "dynamodb"

    def __init__(self, region, name):
        super().__init__(region, name)
        self.api = dynamodb(region)
        make_table(self.api, name)

    def write(self, numbers):
        for number in sorted(numbers - self.acknowledged):
            self.api.put_item(TableName=self.name, Item={"id": {"S": str(number)}, "note": {"S": "x" * 300}})
            self.acknowledged.add(number)

    def read(self):
        return set(map(int, ids(self.api, self.name, ConsistentRead=True)))


class Catalog(Subject):
    """Its numbers are tags of parameter groups."""

    FOLDER = "raft"
    TAGS_MAX = 50

    def __init__(self, region, name):
        super().__init__(region, "catalog")
        self.api, self.prefix, self.groups = Rds(region).api, name, {}

    def write(self, numbers):
        for number in sorted(numbers - self.acknowledged):
            name = f"{self.prefix}-{number // self.TAGS_MAX}"
            if name not in self.groups:
                asked = {"DBParameterGroupName": name, "DBParameterGroupFamily": "postgres15", "Description": name}
                self.groups[name] = self.api.create_db_parameter_group(**asked)["DBParameterGroup"][
                    "DBParameterGroupArn"
                ]
            self.api.add_tags_to_resource(ResourceName=self.groups[name], Tags=[{"Key": str(number), "Value": "x"}])
            self.acknowledged.add(number)

    def read(self):
        lists = (self.api.list_tags_for_resource(ResourceName=arn)["TagList"] for arn in self.groups.values())
        return {int(tag["Key"]) for tags in lists for tag in tags}


class DurableCache(Subject):
    ERRORS = (redis.RedisError, redis.exceptions.RedisClusterException, OSError)
    COPIES = 2

    def __init__(self, region, name):
        super().__init__(region, name)
        self.caches = Caches(region)
        shape = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 1, "ClusterMode": "enabled"}
        self.group = self.caches.create_group(name, Engine="valkey", Durability="sync", **shape)
        self.FOLDER = "caches/*/data/.."

    def folder_on(self, node):
        return super().folder_on(node).resolve()

    def write(self, numbers):
        with follow_slots(self.group) as client:
            for number in sorted(numbers - self.acknowledged):
                client.hset("sales", str(number), "x" * 300)
                self.acknowledged.add(number)

    def read(self):
        with follow_slots(self.group) as client:
            return set(map(int, client.hkeys("sales")))

    def events(self):
        return self.caches.events(self.name)

    def scrub(self):
        """A cache serves from memory."""

    def delete(self):
        self.caches.delete_group(self.name)


SUBJECTS = {
    "postgres": lambda region, name: MultiAz(region, name, "postgres"),
    "mariadb": lambda region, name: MultiAz(region, name, "mariadb"),
    "mysql": lambda region, name: MultiAz(region, name, "mysql"),
    "postgres-cluster": lambda region, name: MultiAzCluster(region, name, "postgres"),
    "mysql-cluster": lambda region, name: MultiAzCluster(region, name, "mysql"),
    "postgres-replica": lambda region, name: ReadReplica(region, name, "postgres"),
    "mariadb-replica": lambda region, name: ReadReplica(region, name, "mariadb"),
    "aurora": Aurora,
    "table": Table,
    "catalog": Catalog,
    "cache": DurableCache,
}
