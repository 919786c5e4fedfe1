"""Caches in the forms that production has, on each engine: TLS, users and cluster mode, with scripts that take long."""

import pytest
import redis

from harness import roots
from harness.aws import error_of
from harness.caches import Caches, connect, primary_of
from harness.poll import until

pytestmark = pytest.mark.rotates("details of caches, beyond the main path")

OLD, NEW = "old-password-0123456", "new-password-0123456"
# Each engine refuses some of these rules in an ACL file.
AWKWARD = "on ~* ~app:(x) &news +@read +client|setinfo +client|capa -hexpire -waitaof +cluster|slot-stats (~b &c +get)"
# Longer than `lua-time-limit`, after which an engine answers BUSY.
SLOW_S = 7
SLOW = """
local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end
local began = now()
while now() - began < tonumber(ARGV[1]) do end
return redis.call('INCR', KEYS[1])"""


@pytest.fixture(scope="module")
def caches(make_region):
    region = make_region()
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    region.start()
    return Caches(region)


def tls(caches):
    return {"ssl": True, "ssl_ca_certs": str(caches.region.ca_file())}


def cluster_client(caches, group, **login):
    at = group["ConfigurationEndpoint"]
    return redis.RedisCluster(at["Address"], at["Port"], decode_responses=True, **tls(caches), **login)


def primaries(caches, name):
    rows = caches.region.json("status")["regions"][0]["resources"]
    return {row["id"] for row in rows if row["id"].startswith(f"{name}-") and row["role"] == "primary"}


@pytest.mark.parametrize(("engine", "version"), [("redis", "7.1"), ("redis", "8.0"), ("valkey", "7.2")])
@pytest.mark.always("README: Valkey in cluster mode, with users and TLS", only="valkey-7.2")
def test_a_cluster_with_tls_and_users_follows_their_changes(caches, engine, version):
    api, name = caches.api, f"{engine}{version[0]}"
    users = {"default": "off -@all", "app": "on ~* +@all", "odd": AWKWARD}
    for user, access in users.items():
        api.create_user(UserId=f"{name}-{user}", UserName=user, Engine="redis", Passwords=[OLD], AccessString=access)
    api.create_user_group(UserGroupId=name, Engine="redis", UserIds=[f"{name}-{user}" for user in users])
    form = {"NumNodeGroups": 2, "ReplicasPerNodeGroup": 1, "TransitEncryptionEnabled": True, "UserGroupIds": [name]}
    group = caches.create_group(name, Engine=engine, EngineVersion=version, **form)
    client = cluster_client(caches, group, username="app", password=OLD)
    for n in range(100):
        client.set(f"k{n}", n, ex=3_600)
    assert client.publish("news", "hello") == 0
    if engine == "valkey":
        told = {info["availability_zone"] for info in client.info("server", target_nodes="all").values()}
        members = [member for shard in group["NodeGroups"] for member in shard["NodeGroupMembers"]]
        # The client knows a replica only once that has something.
        assert told and told <= {member["PreferredAvailabilityZone"] for member in members}

    assert api.modify_user(UserId=f"{name}-app", Passwords=[NEW])["Status"] == "modifying"
    until(lambda: api.describe_users(UserId=f"{name}-app")["Users"][0]["Status"] == "active", 30, "it is active")
    for node in client.get_nodes():
        at = {"Address": node.host, "Port": node.port}
        assert connect(at, username="app", password=NEW, **tls(caches)).ping()
        with pytest.raises(redis.AuthenticationError):
            connect(at, username="app", password=OLD, retry=None, **tls(caches)).ping()
    client = cluster_client(caches, group, username="app", password=NEW)
    assert [(client.get(f"k{n}"), client.ttl(f"k{n}") > 0) for n in range(100)] == [(str(n), True) for n in range(100)]
    caches.delete_group(name)


def test_a_long_script_keeps_its_primary_and_its_write(caches):
    forms = {"plain": {}, "voting": {"NumNodeGroups": 3, "ReplicasPerNodeGroup": 1}}
    for name, form in forms.items():
        caches.create_group(name, replicas=1, wait=False, **form)
    groups = {name: caches.wait_group(name) for name in forms}
    at = groups["voting"]["ConfigurationEndpoint"]
    clients = {
        "plain": connect(primary_of(groups["plain"])),
        "voting": redis.RedisCluster(at["Address"], at["Port"], decode_responses=True, socket_timeout=30),
    }
    for name, client in clients.items():
        before = primaries(caches, name)
        assert client.eval(SLOW, 1, "k", SLOW_S) == 1
        caches.wait_group(name)
        assert (primaries(caches, name), client.get("k")) == (before, "1")
        assert not [told for told in caches.events(name) if "Failover" in told]
        caches.delete_group(name, wait=False)


def test_data_is_not_given_to_an_engine_that_cannot_read_it(caches):
    api = caches.api
    caches.create_group("eight", replicas=0, EngineVersion="8.0", CacheNodeType="cache.t2.micro")
    code, _, message = error_of(api.modify_replication_group, ReplicationGroupId="eight", Engine="valkey")
    assert code == "InvalidParameterCombination" and "cannot read the data of redis 8" in message
    api.create_snapshot(ReplicationGroupId="eight", SnapshotName="eight")

    def is_taken():
        return api.describe_snapshots(SnapshotName="eight")["Snapshots"][0]["SnapshotStatus"] == "available"

    until(is_taken, 60, "the snapshot is taken")
    for other in ({"Engine": "valkey"}, {"EngineVersion": "7.1"}):
        assert "cannot read" in error_of(caches.create_group, identifier="copy", SnapshotName="eight", **other)[2]


def test_a_parameter_group_alone_chooses_the_version(caches):
    caches.create_group("seven", replicas=0, CacheParameterGroupName="default.redis7")
    assert caches.cluster("seven-001")["EngineVersion"].startswith("7.")


def test_subscribers_hear_only_clients_and_members_have_tags_of_their_own(caches):
    api = caches.api
    group = caches.create_group("own", replicas=1, SnapshotRetentionLimit=1, Tags=[{"Key": "team", "Value": "a"}])
    listener = connect(primary_of(group)).pubsub(ignore_subscribe_messages=True)
    listener.psubscribe("*")
    assert [listener.get_message(timeout=1) for _ in range(4)] == [None] * 4
    assert group["SnapshottingClusterId"] == "own-002"

    first, second = (caches.cluster(f"own-00{n}")["ARN"] for n in (1, 2))
    api.add_tags_to_resource(ResourceName=first, Tags=[{"Key": "role", "Value": "first"}])
    api.add_tags_to_resource(ResourceName=group["ARN"], Tags=[{"Key": "all", "Value": "yes"}])
    keys = [{tag["Key"] for tag in api.list_tags_for_resource(ResourceName=arn)["TagList"]} for arn in (first, second)]
    assert keys == [{"team", "role", "all"}, {"team", "all"}]

    own = [{"Key": "role", "Value": "third"}]
    third = api.create_cache_cluster(CacheClusterId="third", ReplicationGroupId="own", Tags=own)["CacheCluster"]
    assert api.list_tags_for_resource(ResourceName=third["ARN"])["TagList"] == own
