"""One of each resource under light load, and ledgers of what each one acknowledged."""

import itertools
import secrets
from concurrent.futures import ThreadPoolExecutor

import botocore.exceptions

from .aurora import Clusters, endpoint_of
from .aws import Rds
from .caches import CacheLedger, Caches, memcached, primary_of
from .cluster_probe import ClusterProbe
from .database import Database
from .fleet import longest_silence
from .items import Writers, dynamodb, ids, make_table
from .ledger import Ledger
from .mysql import MysqlClusters, MysqlDatabase
from .network import ports_of
from .poll import Late, until
from .proxies import Proxy
from .restores import restore
from .soak_blue_green import BlueGreen

MADE_S = 240
# Between two writes of a resource: two cores carry everything.
PAUSE_S = 0.05
_REPLICA_S = 180
_WRITES_S = 60
TABLE, GROUP, SLOTS, DURABLE, PAGES = "items", "carts", "slots", "orders", "pages"
_SHARDS = 3
# Some resources name it. The others are closed by default, and their clients' host passes as a gateway's.
SECURITY_GROUP = "sg-soak"


class Load:
    """All resources of a region. `begin` and `end` are the writers' times; `check` is for the calm between them."""

    def __init__(self, region):
        self.region = region
        self.rds, self.caches = Rds(region), Caches(region)
        self.clusters = {"shelf": Clusters(region), "shop": MysqlClusters(region)}
        self.items = dynamodb(region)
        self.databases, self.running, self.ended = {}, {}, {}
        self.proxies = []
        self.blue_green = None
        # Every port of every resource, when all was last well.
        self.ports = set()
        self._numbers = itertools.count(1)

    def make(self):
        refused = (botocore.exceptions.ClientError,)
        until(lambda: self.rds.ask_create("pair", MultiAZ=True), MADE_S, "nodes take instances", quiet=refused)
        self.rds.ask_create("lone")
        self.rds.ask_create("twin", Engine="mariadb", MultiAZ=True, VpcSecurityGroupIds=[SECURITY_GROUP])
        # With two replicas, one still confirms writes while a host is lost.
        self.caches.create_group(GROUP, replicas=2, wait=False, SecurityGroupIds=[SECURITY_GROUP])
        self.caches.create_group(SLOTS, NumNodeGroups=_SHARDS, ReplicasPerNodeGroup=2, replicas=2, wait=False)
        one_shard = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 2, "ClusterMode": "enabled"}
        self.caches.create_group(DURABLE, Durability="sync", wait=False, **one_shard)
        for name, clusters in self.clusters.items():
            clusters.create(name, members=2)
            self.databases[name] = clusters.database(name)
        for name in ("pair", "lone"):
            self.databases[name] = Database(self.region, self.rds.wait_available(name))
        self.databases["twin"] = MysqlDatabase(self.region, self.rds.wait_available("twin"))
        self.copy = Database(self.region, self.rds.replica("copy", "pair"))
        make_table(self.items, TABLE)
        self.pages = self.caches.create_memcached(PAGES)["ConfigurationEndpoint"]
        self.group, self.slots = self.caches.wait_group(GROUP), self.caches.wait_group(SLOTS)
        self.durable = self.caches.wait_group(DURABLE)

    def make_recent(self):
        """Adds the resources that the last release lacks, once. No writer may run."""
        if self.proxies:
            return
        for name, cluster in (("pair", None), ("shop", "shop")):
            proxy = Proxy(f"{name}-proxy", self.databases[name], cluster).wait_available()
            self.proxies.append(proxy)
            self.databases[proxy.name] = proxy.database
        source = self.clusters["shelf"].describe("shelf")
        world = self.rds.api.create_global_cluster(
            GlobalClusterIdentifier="world", SourceDBClusterIdentifier=source["DBClusterArn"]
        )["GlobalCluster"]
        # Like a reader endpoint, it may have a port of its own.
        endpoint = endpoint_of(source | {"ReaderEndpoint": world["Endpoint"]}, reader=True)
        self.databases["world"] = Database(self.region, {"DBInstanceIdentifier": "world", "Endpoint": endpoint})
        self.databases["world"].serves()
        self.blue_green = BlueGreen(self.region, self.rds)
        self.databases[self.blue_green.database.identifier] = self.blue_green.database

    def home_of_lone(self):
        """The zone with the only copy of an instance that has no standby."""
        (row,) = self.region.members("lone")
        return row["zone"]

    def change_class(self, name):
        is_small = self.rds.describe(name)["DBInstanceClass"] == "db.t3.small"
        other = "db.t3.micro" if is_small else "db.t3.small"
        self.rds.api.modify_db_instance(DBInstanceIdentifier=name, DBInstanceClass=other, ApplyImmediately=True)

    def change_tags(self):
        tags = [{"Key": f"key-{number}", "Value": secrets.token_hex(100)} for number in range(10)]
        self.rds.api.add_tags_to_resource(ResourceName=self.rds.describe("pair")["DBInstanceArn"], Tags=tags)

    # Writers.

    def begin(self):
        name = f"ledger_{next(self._numbers)}"
        light = {"writers": 1, "pause": PAUSE_S}
        # A proxy and its target share a database.
        self.running = {
            of: Ledger(found, table=f"{name}_{of.replace('-', '_')}", **light) for of, found in self.databases.items()
        }
        self.running[TABLE] = Writers(self.region, TABLE, threads=1, pause=PAUSE_S)
        self.running[GROUP] = CacheLedger(primary_of(self.group), prefix=name, **light)
        self.running[SLOTS] = ClusterProbe(self.slots, prefix=name, **light)
        self.running[DURABLE] = ClusterProbe(self.durable, prefix=name, wait=False, **light)
        with ThreadPoolExecutor(len(self.running)) as pool:
            list(pool.map(lambda ledger: ledger.__enter__(), self.running.values()))

    def counts(self):
        """How many writes each resource has acknowledged to the writers that run."""
        return {name: _count(ledger) for name, ledger in self.running.items()}

    def wait_writes(self, but=()):
        """Until every resource has taken one more."""
        before = self.counts()

        def silent():
            return [name for name, count in self.counts().items() if count == before[name] and name not in but]

        try:
            until(lambda: not silent(), _WRITES_S, "every resource takes writes")
        except Late as late:
            errors = {name: _errors(self.running[name]) for name in silent()}
            raise AssertionError(f"no writes: {errors}") from late

    def silences(self, since):
        """For each replicated resource, the longest time without an acknowledged write between then and now."""
        return {
            name: round(longest_silence(ledger, since), 1) for name, ledger in self.running.items() if name != "lone"
        }

    def check_restore(self, name):
        """Asserts that the latest restorable time restores, with all that was acknowledged."""
        restored = restore(self.rds, self.databases[name], "restored", BackupRetentionPeriod=0)
        for ledger in self.ended[name]:
            ledger.compare(restored).assert_clean()
        self.rds.delete("restored")

    def end(self):
        """Ends the writers, and asserts that all they were told is there."""
        for name, ledger in self.running.items():
            ledger.__exit__(None, None, None)
            self.ended.setdefault(name, []).append(ledger)
        self._check({name: [ledger] for name, ledger in self.running.items()})
        acknowledged = self.counts()
        self.running = {}
        return acknowledged

    def check_all(self):
        """Asserts that what was acknowledged to any writer is there still."""
        self._check(self.ended)

    def forget_caches(self):
        """All copies of a cache may have been in memory that is lost. Only the durable one keeps its promise then."""
        for name in (GROUP, SLOTS):
            for ledger in [self.running[name], *self.ended.get(name, [])]:
                ledger.acknowledged.clear()

    def _check(self, ledgers):
        for name in self.databases:
            for ledger in ledgers[name]:
                verdict = ledger.finish()
                lost = verdict.lost
                assert not lost, f"{name}: {len(lost)} of {verdict.acknowledged} acknowledged rows are lost: {lost[:5]}"
                verdict.assert_clean()
        # The writers' client tries nothing again; an application's does, as the leader may change between two pages.
        read = lambda: ids(self.items, TABLE, ConsistentRead=True)  # noqa: E731
        seen = until(read, _WRITES_S, f"{TABLE} is read", quiet=(botocore.exceptions.ClientError,))
        for writers in ledgers[TABLE]:
            lost = writers.known() - seen.keys()
            assert not lost, f"{len(lost)} acknowledged items are lost: {sorted(lost)[:5]}"
        for name in (GROUP, SLOTS, DURABLE):
            for ledger in ledgers[name]:
                lost = ledger.lost()
                assert not lost, f"{name}: {len(lost)} of {len(ledger.acknowledged)} writes are lost: {lost[:5]}"
        newest = ledgers["pair"][-1]
        rows = f"select count(*) from {newest.table}"
        self.copy.wait(rows, newest.database.one(rows), within=_REPLICA_S)

    # Whether all is well.

    def missing(self):
        """What is not as it should be, as sentences."""
        status = self.region.status()
        found = [f"{node['node']} is away" for node in status["nodes"] if not node["alive"]]
        found += [_told(row) for row in status["resources"] if not _plays_its_part(row)]
        found += [f"cluster {row['id']}: {row['status']}" for row in status["clusters"] if row["status"] != "available"]
        found += self._stale_partitions(status)
        if "network" in status:
            self.ports = ports_of(status)
            found += [f"nobody holds {it['address']}" for it in status["network"]["addresses"] if not it["holder"]]
        if self.blue_green:
            found += self.blue_green.missing() + self._broken_global()
        if not found and self.caches.group(DURABLE)["EffectiveDurability"] != "sync":
            found.append(f"{DURABLE} is not durable")
        if not found and not memcached(self.pages).set("any", "1"):
            found.append(f"{PAGES} does not answer")
        return found or self._unhealthy_targets() or self._broken_segments()

    def _broken_global(self):
        (it,) = self.rds.api.describe_global_clusters()["GlobalClusters"]
        state = (it["Status"], [member["IsWriter"] for member in it["GlobalClusterMembers"]])
        return [] if state == ("available", [True]) else [f"world: {it}"]

    def _unhealthy_targets(self):
        return [f"{proxy.name}: {it}" for proxy in self.proxies for it in proxy.health() if it["State"] != "AVAILABLE"]

    def _broken_segments(self):
        """Copies of clusters' volumes that are not whole: another disk must not be lost before."""
        segments = [
            (volume["cluster"], segment)
            for volume in self.region.volumes()
            for group in volume["groups"]
            for segment in group["segments"]
        ]
        broken = [(cluster, s) for cluster, s in segments if s["health"] in ("repairing", "away")]
        return [f"{cluster}: the segment {s['copy']} on {s['node']} is {s['health']}" for cluster, s in broken]

    def _stale_partitions(self, status):
        (table,) = status["tables"]
        replicas = [replica for partition in table["partitions"] for replica in partition["replicas"]]
        behind = [r["node"] for r in replicas if not r["answers"] or r["lag_entries"]]
        return [f"{TABLE}: the replica on {node} is behind" for node in behind]


def _count(ledger):
    return len(ledger.known()) if isinstance(ledger, Writers) else len(ledger.times)


def _errors(ledger):
    """What a writer was told in place of an acknowledgement."""
    errors = ledger.errors() if isinstance(ledger, Ledger) else ledger.errors
    return errors[-3:] if isinstance(errors, list) else dict(errors)


def _plays_its_part(row):
    """Available, with an engine that runs, and in step where something depends on it."""
    alone = row["id"] in ("lone", "copy") or (row["kind"] == "cache-node" and row["role"] != "replica")
    return row["status"] == "available" and row["engine"] not in (None, "?") and (alone or row["in_sync"])


def _told(row):
    words = (row["id"], row["role"], "in", row["zone"], row["status"], row["engine"], row["detail"])
    return " ".join(str(word) for word in words if word)
