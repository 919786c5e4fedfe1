"""The resources of the matrix of damage: how each is written, read, found on its hosts, and judged to be whole."""

import itertools
import re
from pathlib import Path

import redis
from botocore.exceptions import BotoCoreError, ClientError

from . import faults
from .aurora import Clusters, endpoint_of
from .aws import Rds
from .caches import Caches, connect, follow_slots, members, primary_of
from .database import Database
from .dynamodb import set_recovery, wait_active
from .items import dynamodb, ids, make_table
from .mysql import MysqlDatabase
from .page import NODES
from .poll import until
from .restores import RESTORABLE_S, moment, restore

API_ERRORS = (BotoCoreError, ClientError)
RESTORES = itertools.count(1)
HEALTHY = ("running", "in sync", "sound")
# All subjects are created at once.
_CREATED_S = 240


class Subject:
    """A resource that holds a set of numbers."""

    ERRORS = API_ERRORS
    COPIES = 3
    # Its folder in a node's.
    FOLDER = ""
    # The folders of the archive that have its backups, among others'.
    ARCHIVED = ()

    def __init__(self, region, name):
        self.region, self.name = region, name
        self.acknowledged = set()

    def copies(self):
        if self.region.has_copy_tools:
            return self.region.json("copies", self.name)
        # The first release tells the copies of an instance only in its status.
        rows = [faults.member(self.region, self.name, role) for role in ("primary", "standby")]
        is_well = rows[0]["engine"] == "leading" and rows[1]["in_sync"]
        return [row | {"health": "running" if is_well else "not running"} for row in rows]

    def live_copies(self):
        return [row for row in self.copies() if row["role"] != "retired"]

    def is_whole(self):
        rows = self.live_copies()
        assert len(rows) == self.COPIES, rows
        assert all(row["health"] in HEALTHY for row in rows), rows
        return True

    def scrub(self):
        if self.region.has_copy_tools:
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
        """For a resource that can be restored to the latest time."""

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
        resource = self.rds.describe(name)["DbiResourceId"]
        self.FOLDER = f"members/{resource}"
        self.ARCHIVED = (f"rds/instance-backup/{resource}", "rds/snapshot")
        self.begin((Database if engine == "postgres" else MysqlDatabase)(region, described))

    def create(self, engine):
        self.rds.ask_create(self.name, Engine=engine, MultiAZ=True)
        return self.rds.wait_available(self.name, _CREATED_S)

    def events(self):
        return self.rds.events(self.name)

    def check_restore(self):
        source = self.database.identifier
        events = self.rds.api.describe_events(SourceIdentifier=source, SourceType="db-instance")["Events"]
        damaged = [event["Date"] for event in events if "backup is damaged" in event["Message"]]

        def has_new_base():
            snapshots = self.rds.api.describe_db_snapshots(DBInstanceIdentifier=source)["DBSnapshots"]
            return any(it["Status"] == "available" and it["SnapshotCreateTime"] >= max(damaged) for it in snapshots)

        until(lambda: not damaged or has_new_base(), RESTORABLE_S, "a snapshot follows the damage")
        restored = restore(self.rds, self.database, f"{self.name}-back-{next(RESTORES)}")
        assert {number for (number,) in restored.ask("select n from sales")} == self.acknowledged
        self.rds.ask_delete(restored.identifier)

    def delete(self):
        self.rds.ask_delete(self.name)


class ReadReplica(MultiAz):
    COPIES = 1

    def __init__(self, region, name, engine):
        super().__init__(region, name, engine)
        self.reader = type(self.database)(region, self.rds.describe(name))
        self.ARCHIVED = ()

    def create(self, engine):
        self.rds.ask_create(f"{self.name}-source", Engine=engine)
        source = self.rds.wait_available(f"{self.name}-source", _CREATED_S)
        self.rds.ask_replica(self.name, source["DBInstanceIdentifier"])
        self.rds.wait_available(self.name, _CREATED_S)
        return source

    def scrub(self):
        super().scrub()
        # All instances' snapshots share a folder, so another's case may have struck the source's.
        if self.region.has_copy_tools:
            self.region.quorate("scrub", self.database.identifier)


class MultiAzCluster(SqlSubject):
    def __init__(self, region, name, engine):
        super().__init__(region, name)
        self.clusters = Clusters(region)
        shape = {"DBClusterInstanceClass": "db.m5d.large", "AllocatedStorage": 100, "StorageType": "io1", "Iops": 1000}
        described = self.clusters.create(name, members=0, within=_CREATED_S, Engine=engine, **shape)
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
        self.clusters.create(name, within=_CREATED_S)
        self.ARCHIVED = ("rds/cluster-backup", "rds/cluster-snapshot")
        self.begin(self.clusters.database(name))

    def check_restore(self):
        at, name = moment(), f"{self.name}-back-{next(RESTORES)}"
        self.clusters.wait(self.name, lambda it: it.get("LatestRestorableTime", at) > at, "restorable", RESTORABLE_S)
        self.clusters.api.restore_db_cluster_to_point_in_time(
            DBClusterIdentifier=name, SourceDBClusterIdentifier=self.name, UseLatestRestorableTime=True
        )
        assert {number for (number,) in self.clusters.begin(name).ask("select n from sales")} == self.acknowledged
        self.clusters.delete(name)

    def is_whole(self):
        assert all(row["health"] == "sound" for row in self.live_copies()), self.live_copies()
        return True


class Table(Subject):
    FOLDER = "dynamodb"

    def __init__(self, region, name):
        super().__init__(region, name)
        self.api = dynamodb(region)
        make_table(self.api, name)
        set_recovery(self.api, name)
        self.ARCHIVED = ("dynamodb",)

    def check_restore(self):
        at, name = moment(), f"{self.name}-back-{next(RESTORES)}"

        def latest():
            found = self.api.describe_continuous_backups(TableName=self.name)["ContinuousBackupsDescription"]
            return found["PointInTimeRecoveryDescription"]["LatestRestorableDateTime"]

        # The second round of its archiver has begun after any order for a new base.
        for _ in range(2):
            at = until(lambda at=at: latest() > at and latest(), RESTORABLE_S, "the log is archived")
        self.api.restore_table_to_point_in_time(
            SourceTableName=self.name, TargetTableName=name, UseLatestRestorableTime=True
        )
        wait_active(self.api, name, RESTORABLE_S)
        assert set(map(int, ids(self.api, name, ConsistentRead=True))) == self.acknowledged
        self.api.delete_table(TableName=name)

    def write(self, numbers):
        for number in sorted(numbers - self.acknowledged):
            self.api.put_item(TableName=self.name, Item={"id": {"S": str(number)}, "note": {"S": "x" * 300}})
            self.acknowledged.add(number)

    def read(self):
        return set(map(int, ids(self.api, self.name, ConsistentRead=True)))


class Catalog(Subject):
    """Its numbers are tags of parameter groups."""

    FOLDER = "raft"
    ARCHIVED = ("catalog",)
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


class Cache(Subject):
    ERRORS = (redis.RedisError, redis.exceptions.RedisClusterException, OSError)
    COPIES = 2

    def __init__(self, region, name, **shape):
        super().__init__(region, name)
        self.caches = Caches(region)
        self.group = self.caches.create_group(name, **shape)

    def folder_on(self, node):
        """Folders are named by an id that the API does not tell."""
        (member,) = (row for row in members(self.region, self.name) if row["node"] == node)
        host, port = member["address"].rsplit(":", 1)
        markers = self.region.data(host).glob(f"regions/*/nodes/{node}/caches/*/member.json")
        (folder,) = (marker.parent for marker in markers if f'"port":{port}'.encode() in marker.read_bytes())
        return folder

    def write(self, numbers):
        with self.connect() as client:
            for number in sorted(numbers - self.acknowledged):
                client.hset("sales", str(number), "x" * 300)
                self.acknowledged.add(number)

    def read(self):
        with self.connect() as client:
            return set(map(int, client.hkeys("sales")))

    def events(self):
        return self.caches.events(self.name)

    def delete(self):
        self.caches.delete_group(self.name)


class DurableCache(Cache):
    def __init__(self, region, name):
        shape = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 1, "ClusterMode": "enabled"}
        super().__init__(region, name, Engine="valkey", Durability="sync", **shape)

    def connect(self):
        return follow_slots(self.group)


class PlainCache(Cache):
    """It promises only what is saved, so both members save after each batch."""

    def __init__(self, region, name):
        super().__init__(region, name, replicas=1)
        folder = self.folder_on(self.node_of("leader"))
        self.password = re.search(r'masterauth "(.*)"', (folder / "server.conf").read_text())[1]

    def connect(self):
        return connect(primary_of(self.group))

    def write(self, numbers):
        super().write(numbers)
        for member in members(self.region, self.name):
            host, port = (member["address"] or ":0").rsplit(":", 1)
            with connect({"Address": host, "Port": int(port)}, username="quorate", password=self.password) as server:
                if server.hlen("sales") < len(self.acknowledged):
                    raise redis.BusyLoadingError(f"{member['id']} has not caught up")
                server.save()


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
    "plain-cache": PlainCache,
}
