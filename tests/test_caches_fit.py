"""A change that a cache's keys would not fit is not made, and the cache can be changed again."""

import os

import pytest
import redis

from harness.aws import error_of
from harness.caches import Caches, connect, follow_slots, primary_of
from harness.poll import until

pytestmark = pytest.mark.rotates("fills caches")

# With 95 % reserved, a micro holds 26 MB and a small 73 MB.
MICRO, SMALL = "cache.t4g.micro", "cache.t4g.small"
TIGHT = {"reserved-memory-percent": "95"}
VALUE_BYTES = 100_000


@pytest.fixture(scope="module")
def caches(make_region):
    region = make_region()
    region.start()
    return Caches(region)


def set_parameters(caches, name, values):
    rows = [{"ParameterName": key, "ParameterValue": value} for key, value in values.items()]
    return caches.api.modify_cache_parameter_group(CacheParameterGroupName=name, ParameterNameValues=rows)


def create(caches, name, parameters, **shape):
    (offered, *_) = caches.api.describe_cache_engine_versions(Engine="redis", DefaultOnly=True)["CacheEngineVersions"]
    family = offered["CacheParameterGroupFamily"]
    caches.api.create_cache_parameter_group(
        CacheParameterGroupName=name, CacheParameterGroupFamily=family, Description=name
    )
    set_parameters(caches, name, parameters)
    return caches.create_group(name, replicas=0, CacheParameterGroupName=name, **shape)


def modify(caches, name, **changes):
    caches.api.modify_replication_group(ReplicationGroupId=name, ApplyImmediately=True, **changes)
    return caches.wait_group(name)


def fill(client, keys):
    """The keys have a lifetime, so the engine may evict them."""
    for key in keys:
        client.set(key, os.urandom(VALUE_BYTES), ex=3600)


def scale_in(caches, name):
    caches.api.modify_replication_group_shard_configuration(
        ReplicationGroupId=name,
        NodeGroupCount=len(caches.group(name)["NodeGroups"]) - 1,
        NodeGroupsToRemove=["0002"],
        ApplyImmediately=True,
    )
    return caches.wait_group(name, 150)


def test_a_node_type_is_taken_only_if_the_keys_fit(caches):
    client = connect(primary_of(create(caches, "sessions", TIGHT, CacheNodeType=SMALL)))
    fill(client, range(400))
    assert modify(caches, "sessions", CacheNodeType=MICRO)["CacheNodeType"] == SMALL
    assert "insufficient memory" in str(caches.events("sessions"))
    assert client.delete(*range(300)) == 300
    assert modify(caches, "sessions", CacheNodeType=MICRO)["CacheNodeType"] == MICRO
    assert client.dbsize() == 100


def test_a_snapshot_is_restored_whole_or_not_at_all(caches):
    fill(connect(primary_of(create(caches, "carts", TIGHT, CacheNodeType=SMALL))), range(400))
    caches.delete_group("carts", FinalSnapshotIdentifier="carts")
    asked = {"replicas": 1, "SnapshotName": "carts", "CacheParameterGroupName": "carts"}
    caches.create_group("too-small", wait=False, CacheNodeType=MICRO, **asked)
    assert until(lambda: {caches.group("too-small")["Status"]} - {"creating"}, 90, "it ends") == {"create-failed"}
    assert "insufficient memory" in str(caches.events("too-small"))
    caches.delete_group("too-small")
    client = connect(primary_of(caches.create_group("alike", CacheNodeType=SMALL, **asked)))
    assert client.dbsize() == 400
    assert 50e6 < client.info("memory")["maxmemory"] < 100e6


def test_an_event_tells_of_parameters_that_leave_less_memory_than_the_keys_take(caches):
    fill(connect(primary_of(create(caches, "pages", TIGHT, CacheNodeType=SMALL))), range(400))
    set_parameters(caches, "pages", {"reserved-memory-percent": "99"})
    until(lambda: "the engine evicts keys" in str(caches.events("pages")), 20, "an event says so")


@pytest.mark.parametrize("spread", ["even", "skewed"])
def test_a_scale_in_stops_before_keys_are_evicted_and_can_be_repeated(caches, spread):
    shards = 2 if spread == "even" else 3
    shape = {"NumNodeGroups": shards, "ReplicasPerNodeGroup": 0, "AutomaticFailoverEnabled": True}
    client = follow_slots(create(caches, spread, TIGHT | {"cluster-enabled": "yes"}, CacheNodeType=MICRO, **shape))
    # The tag f is in the first of three shards, and c in the second's part that goes there.
    keys = [f"k{n}" for n in range(330)] if spread == "even" else [f"{{{tag}}}{n}" for tag in "fc" for n in range(130)]
    fill(client, keys)
    assert len(scale_in(caches, spread)["NodeGroups"]) == shards
    assert "insufficient memory" in str(caches.events(spread))
    modify(caches, spread, CacheNodeType=SMALL)
    client = follow_slots(caches.group(spread))
    until(lambda: client.info("memory", target_nodes=client.RANDOM)["maxmemory"] > 50e6, 20, "it has more memory")
    group = scale_in(caches, spread)
    assert len(group["NodeGroups"]) == shards - 1
    assert follow_slots(group).exists(*keys) == len(keys)


def test_the_messages_of_a_resharding_evict_no_keys(caches):
    """A shard queues a message to each other member for each slot that it takes."""
    shape = {"NumNodeGroups": 3, "ReplicasPerNodeGroup": 2, "AutomaticFailoverEnabled": True}
    client = follow_slots(create(caches, "gossip", TIGHT | {"cluster-enabled": "yes"}, CacheNodeType=MICRO, **shape))
    limit = client.info("memory", target_nodes=client.RANDOM)["maxmemory"]
    keys = [f"{{f}}{n}" for n in range(170)]
    fill(client, keys)
    group = scale_in(caches, "gossip")
    client = follow_slots(group)
    assert (len(group["NodeGroups"]), client.exists(*keys)) == (2, len(keys))

    def limits():
        return {info["maxmemory"] for info in client.info("memory", target_nodes=client.PRIMARIES).values()}

    until(lambda: limits() == {limit}, 20, "the limit holds again")


def test_a_resharding_that_a_parameter_holds_up_ends_when_that_is_changed(caches):
    parameters = {"cluster-enabled": "yes"}
    shape = {"NumNodeGroups": 2, "ReplicasPerNodeGroup": 0, "AutomaticFailoverEnabled": True}
    follow_slots(create(caches, "strict", parameters, **shape)).set("a", 1)
    set_parameters(caches, "strict", {"min-replicas-to-write": "1"})
    caches.wait_group("strict")
    caches.api.modify_replication_group_shard_configuration(
        ReplicationGroupId="strict", NodeGroupCount=1, NodeGroupsToRemove=["0002"], ApplyImmediately=True
    )
    until(lambda: "NOREPLICAS" in str(caches.events("strict")), 90, "an event names the cause")
    set_parameters(caches, "strict", {"min-replicas-to-write": "0"})
    assert follow_slots(caches.wait_group("strict", 150)).get("a") == "1"


def test_a_key_moves_although_no_client_may_send_as_much(caches):
    limits = {"cluster-enabled": "yes", "client-query-buffer-limit": "1048576", "proto-max-bulk-len": "1048576"}
    shape = {"NumNodeGroups": 2, "ReplicasPerNodeGroup": 0, "AutomaticFailoverEnabled": True}
    client = follow_slots(create(caches, "queues", limits, **shape))
    # The key a is in the second shard.
    for _ in range(30):
        client.rpush("a", os.urandom(VALUE_BYTES))
    client = follow_slots(scale_in(caches, "queues"))
    assert client.llen("a") == 30

    def is_refused():
        try:
            client.set("b", os.urandom(20 * VALUE_BYTES))
        except (redis.RedisError, redis.exceptions.RedisClusterException):
            return True
        return False

    until(is_refused, 20, "the limits hold again")


def test_the_number_of_databases_does_not_fall(caches):
    group = create(caches, "tenants", {"databases": "64"})
    connect(primary_of(group), db=40).set("cart", "pear")
    family = caches.api.describe_cache_parameter_groups(CacheParameterGroupName="tenants")["CacheParameterGroups"][0]
    default = f"default.{family['CacheParameterGroupFamily']}"
    for call, arguments in [
        (modify, {"caches": caches, "name": "tenants", "CacheParameterGroupName": default}),
        (set_parameters, {"caches": caches, "name": "tenants", "values": {"databases": "32"}}),
        (caches.api.reset_cache_parameter_group, {"CacheParameterGroupName": "tenants", "ResetAllParameters": True}),
    ]:
        assert "databases cannot go from 64" in error_of(call, **arguments)[2]
    set_parameters(caches, "tenants", {"databases": "128"})
