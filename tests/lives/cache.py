"""The life of a Redis or Valkey replication group whose keys take most of its memory."""

import random

import redis

from harness.caches import connect, follow_slots, primary_of

from .life import Life, State, assert_same, assert_written
from .steps import move

# With 95 % reserved, these hold 26, 73 and 165 MB.
_NODE_TYPES = ("cache.t4g.micro", "cache.t4g.small", "cache.t4g.medium")
_PARAMETERS = {"databases": (16, 64, 128), "timeout": (0, 3600), "maxmemory-policy": ("allkeys-lru", "volatile-lru")}
_FULL_SHARE = 0.6
_BALLAST_BYTES = 100_000
_LAST_DATABASE = 40
_LEDGER = "ledger"
_SERVING = ("leading", "following")
_READERS = {
    # It was evicted since the scan.
    "none": lambda server, key: None,
    "string": lambda server, key: (server.strlen(key), server.getrange(key, 0, 40)),
    "list": lambda server, key: server.lrange(key, 0, -1),
    "set": lambda server, key: server.smembers(key),
    "zset": lambda server, key: server.zrange(key, 0, -1, withscores=True),
    "hash": lambda server, key: server.hgetall(key),
    "stream": lambda server, key: (server.xrange(key), [group["name"] for group in server.xinfo_groups(key)]),
}


def _write_each_type(client, tag):
    client.set(f"text:{tag}", tag, ex=86_400)
    client.rpush(f"list:{tag}", *range(200))
    client.sadd(f"set:{tag}", *range(600))
    client.zadd(f"scores:{tag}", {str(n): n / 3 for n in range(200)})
    client.hset(f"hash:{tag}", mapping={str(n): "é" * n for n in range(100)})
    client.setbit(f"bits:{tag}", 300, 1)
    client.pfadd(f"counted:{tag}", *range(100))
    client.geoadd(f"places:{tag}", (13.4, 52.5, "shop"))
    client.xadd(f"stream:{tag}", {"n": tag})
    client.xgroup_create(f"stream:{tag}", "workers", 0)


class CacheLife(Life):
    SERVICE = "elasticache"
    ERRORS = (redis.RedisError, redis.exceptions.RedisClusterException, OSError)
    IS_SHARDED = False

    def begin(self, dice):
        self.session, self.snapshots, self.groups, self.unsettled = None, {}, set(), None
        # The engine may evict keys with a lifetime. For others, it refuses writes when it is full.
        self.ballast_s = dice.choice([86_400, None])
        (offered, *_) = self.versions(self.engine)
        shape = {"NumNodeGroups": 2, "ReplicasPerNodeGroup": 1} if self.IS_SHARDED else {"NumCacheClusters": 2}
        self.api.create_replication_group(
            **self.own(),
            ReplicationGroupDescription="life",
            CacheNodeType=_NODE_TYPES[not self.IS_SHARDED],
            AutomaticFailoverEnabled=True,
            **self.with_version(offered),
            **shape,
        )
        self.rest()
        if not self.IS_SHARDED:
            _write_each_type(connect(primary_of(self.describe()), db=_LAST_DATABASE), "far")
        self.fill(dice)

    def own(self, name=None):
        return {"ReplicationGroupId": name or self.name}

    def describe(self, name=None):
        return self.api.describe_replication_groups(**self.own(name))["ReplicationGroups"][0]

    def member(self):
        first = self.describe()["MemberClusters"][0]
        return self.api.describe_cache_clusters(CacheClusterId=first)["CacheClusters"][0]

    def versions(self, engine):
        found = self.api.describe_cache_engine_versions(Engine=engine)["CacheEngineVersions"]
        return sorted(found, key=lambda one: [int(part) for part in one["EngineVersion"].split(".")])

    def with_version(self, offered):
        """The members of a request for a version, with the life's parameter group for it."""
        family = offered["CacheParameterGroupFamily"]
        named = {"CacheParameterGroupName": f"life-{family.replace('.', '-')}"}
        if family not in self.groups:
            self.groups.add(family)
            self.api.create_cache_parameter_group(**named, CacheParameterGroupFamily=family, Description="life")
            own = {"cluster-enabled": "yes"} if self.IS_SHARDED else {"databases": 64}
            self.set_parameters(named, {"reserved-memory-percent": 95, **own})
        return {"Engine": offered["Engine"], "EngineVersion": offered["EngineVersion"], **named}

    def set_parameters(self, named, values):
        rows = [{"ParameterName": name, "ParameterValue": str(value)} for name, value in values.items()]
        return self.ask(self.api.modify_cache_parameter_group, **named, ParameterNameValues=rows)

    def modify(self, **changes):
        return self.ask(self.api.modify_replication_group, **self.own(), ApplyImmediately=True, **changes)

    def client(self, name=None):
        described = self.describe(name)
        return follow_slots(described) if self.IS_SHARDED else connect(primary_of(described))

    def store(self, number):
        self.session = self.session or self.client()
        try:
            self.session.sadd(_LEDGER, number)
        except self.ERRORS:
            self.session = None
            raise
        except AttributeError as error:
            # redis-py's way to fail when it is redirected to a node that it does not know yet.
            self.session = None
            raise redis.ConnectionError(error) from error

    def kill_zone(self, zone):
        # Replication is asynchronous, so the writes since the last check may be lost.
        self.unsettled = self.model.written
        super().kill_zone(zone)

    def unrest(self):
        described = self.describe()
        if described["Status"] != "available" or described["PendingModifiedValues"]:
            return f"it is {described['Status']}, and {described['PendingModifiedValues']} is pending"
        rows = [row for row in self.region.status()["resources"] if row["id"] in described["MemberClusters"]]
        is_whole = len(rows) == len(described["MemberClusters"]) and all(row["engine"] in _SERVING for row in rows)
        return not is_whole and f"its members are {rows}"

    # The model.

    def shards(self, name=None):
        """The addresses of each shard's members, the primary's first."""
        if self.IS_SHARDED:
            with self.client(name) as client:
                slots = client.cluster_slots().values()
            found = {shard["primary"]: sorted(shard["replicas"]) for shard in slots}
            return [[{"Address": host, "Port": port} for host, port in (it, *found[it])] for it in sorted(found)]
        (shard,) = self.describe(name)["NodeGroups"]
        replicas = [one["ReadEndpoint"] for one in shard["NodeGroupMembers"] if one["CurrentRole"] == "replica"]
        return [[shard["PrimaryEndpoint"], *replicas]]

    def keys_of(self, address):
        found = {}
        with connect(address, decode_responses=False) as server:
            databases = [int(name.removeprefix("db")) for name in server.info("keyspace")]
        for database in databases:
            with connect(address, db=database, decode_responses=False, single_connection_client=True) as server:
                if self.IS_SHARDED:
                    server.readonly()
                for key in set(server.scan_iter(count=1000)) - {_LEDGER.encode()}:
                    found[database, key] = _READERS[server.type(key).decode()](server, key), server.ttl(key) > 0
        return found

    def state_of(self, name=None):
        content = {key: value for shard in self.shards(name) for key, value in self.keys_of(shard[0]).items()}
        with self.client(name) as client:
            return State(content, set(map(int, client.smembers(_LEDGER))))

    def check(self):
        acknowledged = self.writer.acknowledged()
        found = self.read(self.state_of, "the cache")
        assert_same(self.model.content, found.content, "the primaries")
        if self.unsettled is not None:
            self.writer.forget(acknowledged - found.written - self.unsettled)
            acknowledged, self.unsettled = self.unsettled, None
        assert_written(acknowledged, found.written, "the primaries")
        self.model = found
        self.wait_true(self.check_replicas, "the replicas have the keys, and Describe is right")

    def check_replicas(self):
        described, shards = self.describe(), self.shards()
        assert sum(map(len, shards)) == len(described["MemberClusters"]), shards
        for primary, *replicas in shards:
            keys = self.keys_of(primary)
            for replica in replicas:
                assert_same(keys, self.keys_of(replica), f"the replica at {replica['Port']}")
            info, member = connect(primary).info("server"), self.member()
            running = str(info.get("valkey_version", info["redis_version"]))
            assert running.split(".")[0] == member["EngineVersion"].split(".")[0], (running, member["EngineVersion"])

    def snapshot_status(self, name):
        return self.api.describe_snapshots(SnapshotName=name)["Snapshots"][0]["SnapshotStatus"]

    def check_restores(self):
        for snapshot in list(self.snapshots)[:1]:
            self.restore(snapshot)

    def restore(self, snapshot, node_type=None):
        """With another node type it may fail."""
        name, (expected, asked) = self.new_name("copy"), self.snapshots[snapshot]
        is_alike = node_type in (None, asked["CacheNodeType"])
        asked = asked | {"CacheNodeType": node_type or asked["CacheNodeType"]}
        create = self.api.create_replication_group
        assert self.ask(create, **self.own(name), ReplicationGroupDescription="copy", SnapshotName=snapshot, **asked)
        self.wait(lambda: self.describe(name)["Status"] != "creating", f"{name} is made")
        if self.describe(name)["Status"] == "create-failed":
            assert not is_alike, f"{name} has failed"
        else:
            found = self.read(lambda: self.state_of(name), name)
            assert_same(expected.content, found.content, name)
            assert_written(expected.written, found.written, name)
        self.api.delete_replication_group(**self.own(name))

    # The other door.

    @move(2)
    def fill(self, dice):
        """Until the fullest shard is near its limit."""
        client, primaries = self.client(), [connect(shard[0]) for shard in self.shards()]
        _write_each_type(client, self.new_name("keys"))
        limit = min(73e6, *(server.info("memory")["maxmemory"] for server in primaries))
        while max(server.info("memory")["used_memory"] for server in primaries) < _FULL_SHARE * limit:
            ballast = random.Random(dice.random()).randbytes(_BALLAST_BYTES)
            client.set(self.new_name("ballast"), ballast, ex=self.ballast_s)
        self.learn()

    @move(2)
    def delete_keys(self, dice):
        client, share = self.client(), dice.choice([0.1, 0.9])
        for database, key in sorted(self.model.content):
            if database == 0 and dice.random() < share:
                client.delete(key)
        self.learn()

    def learn(self):
        self.model = self.state_of()
        self.wait_true(self.check_replicas, "the replicas have the keys")

    # The API.

    @move(4, is_one_call=True)
    def change_node_type(self, dice):
        before = self.describe()["CacheNodeType"]
        if self.modify(CacheNodeType=dice.choice([*_NODE_TYPES, "cache.no.such"])):
            self.reversals.append(lambda: self.modify(CacheNodeType=before))

    @move(3, is_one_call=True)
    def change_replica_count(self, dice):
        count = dice.choice([0, 1, 1, 2, 2, 6])
        is_more = count >= len(self.describe()["NodeGroups"][0]["NodeGroupMembers"])
        call = self.api.increase_replica_count if is_more else self.api.decrease_replica_count
        # Without a replica, a killed zone may lose all since the last save.
        if count or not self.IS_SHARDED:
            self.ask(call, **self.own(), NewReplicaCount=count, ApplyImmediately=True)

    @move(2, is_one_call=True)
    def fail_over(self, dice):
        shard = dice.choice(self.describe()["NodeGroups"])
        self.ask(self.api.test_failover, **self.own(), NodeGroupId=shard["NodeGroupId"])

    @move(2, is_one_call=True)
    def reboot(self, dice):
        member = dice.choice(self.describe()["MemberClusters"])
        self.ask(self.api.reboot_cache_cluster, CacheClusterId=member, CacheNodeIdsToReboot=["0001"])

    @move(3, is_one_call=True)
    def change_parameter(self, dice):
        name, values = dice.choice(sorted(_PARAMETERS.items()))
        named = {"CacheParameterGroupName": self.member()["CacheParameterGroup"]["CacheParameterGroupName"]}
        if self.set_parameters(named, {name: dice.choice(values)}):
            reset = self.api.reset_cache_parameter_group
            self.reversals.append(lambda: self.ask(reset, **named, ParameterNameValues=[{"ParameterName": name}]))

    @move(1, is_one_call=True)
    def upgrade(self, dice):
        self.modify(**self.with_version(dice.choice(self.versions("redis") + self.versions("valkey"))))

    @move(1, is_one_call=True)
    def change_tags(self, dice):
        arn, key = self.describe()["ARN"], f"tag{dice.randrange(3)}"
        if self.ask(self.api.add_tags_to_resource, ResourceName=arn, Tags=[{"Key": key, "Value": "x"}]):
            untag = self.api.remove_tags_from_resource
            self.reversals.append(lambda: self.ask(untag, ResourceName=arn, TagKeys=[key]))

    @move(2)
    def take_snapshot(self, _dice):
        name, member = self.new_name("snapshot"), self.member()
        source = self.own() if self.IS_SHARDED else {"CacheClusterId": member["CacheClusterId"]}
        if not self.ask(self.api.create_snapshot, **source, SnapshotName=name):
            return
        asked = {key: member[key] for key in ("Engine", "EngineVersion", "CacheNodeType")}
        asked["CacheParameterGroupName"] = member["CacheParameterGroup"]["CacheParameterGroupName"]
        is_disturbed = self.is_disturbed()
        self.disturb()
        self.wait(lambda: self.snapshot_status(name) != "creating", f"{name} is taken")
        status = self.snapshot_status(name)
        assert is_disturbed or status == "available", f"{name} is {status}"
        if status == "available":
            self.snapshots[name] = self.model, asked

    @move(1)
    def replace_snapshot_by_copy(self, dice):
        if not self.snapshots:
            return
        old, new = dice.choice(list(self.snapshots)), self.new_name("snapshot")
        self.api.copy_snapshot(SourceSnapshotName=old, TargetSnapshotName=new)
        self.wait(lambda: self.snapshot_status(new) == "available", f"{new} is copied")
        self.api.delete_snapshot(SnapshotName=old)
        self.snapshots[new] = self.snapshots.pop(old)

    @move(2)
    def restore_a_snapshot(self, dice):
        if self.snapshots:
            self.restore(dice.choice(list(self.snapshots)), dice.choice([None, *_NODE_TYPES]))


class ShardedCacheLife(CacheLife):
    IS_SHARDED = True

    @move(5, is_one_call=True)
    def reshard(self, dice):
        shards = [shard["NodeGroupId"] for shard in self.describe()["NodeGroups"]]
        count = dice.choice([count for count in (1, 2, 3) if count != len(shards)])
        kept = {"NodeGroupsToRetain": dice.sample(shards, count)} if count < len(shards) else {}
        reshard = self.api.modify_replication_group_shard_configuration
        self.ask(reshard, **self.own(), NodeGroupCount=count, ApplyImmediately=True, **kept)
