"""The parameters of caches are in effect once the API says `in-sync`."""

import shlex

import pytest
import redis

from harness.aws import error_of
from harness.caches import Caches, connect, memcached, primary_of
from harness.poll import until

pytestmark = pytest.mark.rotates("details of caches, beyond the main path")

# These stand for other settings of the engine, or need cluster mode, or an allocator that Debian's build lacks.
OF_OTHERS = ("activedefrag", "client-output-buffer-limit-", "cluster-", "rename-commands", "reserved-memory")


@pytest.fixture(scope="module")
def caches(region):
    return Caches(region)


def make_group(caches, name, engine="redis"):
    (offer,) = caches.api.describe_cache_engine_versions(Engine=engine, DefaultOnly=True)["CacheEngineVersions"]
    family = {"CacheParameterGroupFamily": offer["CacheParameterGroupFamily"], "Description": name}
    caches.api.create_cache_parameter_group(CacheParameterGroupName=name, **family)
    return {"CacheParameterGroupName": name}


def set_values(caches, group, values):
    asked = [{"ParameterName": name, "ParameterValue": str(value)} for name, value in values.items()]
    for at in range(0, len(asked), 20):
        caches.api.modify_cache_parameter_group(**group, ParameterNameValues=asked[at : at + 20])


def settled(caches, cluster):
    def status():
        found = caches.cluster(cluster)["CacheParameterGroup"]
        return found["ParameterApplyStatus"] != "applying" and found

    return until(status, 30, f"{cluster} has been given its parameters")


def reboot(caches, cluster):
    caches.wait_cluster(cluster)
    nodes = settled(caches, cluster)["CacheNodeIdsToReboot"]
    caches.api.reboot_cache_cluster(CacheClusterId=cluster, CacheNodeIdsToReboot=nodes)
    caches.wait_cluster(cluster)
    until(lambda: settled(caches, cluster)["ParameterApplyStatus"] == "in-sync", 30, f"{cluster} is in sync")


def another_value(parameter):
    allowed, default = parameter["AllowedValues"], parameter["ParameterValue"]
    if parameter["ParameterName"] == "notify-keyspace-events":
        return "AKE"
    if parameter["DataType"] != "integer":
        return next(word for word in allowed.split(",") if word != default)
    least, _, most = allowed.split(",")[-1].rpartition("-")
    return str(max(int(default) + 1, int(least)) if int(default) < int(most) else int(default) - 1)


def settings_of_the_engine(region):
    """Clients have no CONFIG, so the region's only Redis is asked as its node asks it."""
    (file,) = region.data.glob("**/cache-*/**/server.conf")
    lines = {words[0]: words[-1] for words in map(shlex.split, file.read_text().splitlines())}
    login = {"username": "quorate", "password": lines["masterauth"], "decode_responses": True, "protocol": 2}
    with redis.Redis(unix_socket_path=lines["unixsocket"], **login) as server:
        words = server.execute_command(lines["rename-command"], "GET", "*")
    return dict(zip(words[::2], words[1::2], strict=True))


def test_each_parameter_of_redis_is_read_back_from_the_engine(region, caches):
    group = make_group(caches, "all")
    caches.create_group("all", replicas=0, **group)
    pages = caches.api.get_paginator("describe_cache_parameters").paginate(**group)
    offered = [parameter for page in pages for parameter in page["Parameters"] if parameter["IsModifiable"]]
    passed = [p for p in offered if not p["Description"].startswith("Recorded,")]
    asked = {p["ParameterName"]: another_value(p) for p in passed if not p["ParameterName"].startswith(OF_OTHERS)}
    set_values(caches, group, {**asked, "client-output-buffer-limit-normal-hard-limit": 1 << 30})
    assert settled(caches, "all-001")["ParameterApplyStatus"] == "pending-reboot"
    reboot(caches, "all-001")
    shown = settings_of_the_engine(region)
    assert len(asked) > 40
    assert {name: shown[name] for name in asked} == asked
    assert f"normal {1 << 30} 0 0" in shown["client-output-buffer-limit"]


def test_commands_are_blocked_and_memory_is_reserved(caches):
    group = make_group(caches, "guarded")
    server = connect(primary_of(caches.create_group("guarded", replicas=0, **group)))
    quarter_reserved = server.info("memory")["maxmemory"]
    assert error_of(set_values, caches=caches, group=group, values={"rename-commands": "keys other"})[1] == 400
    values = {"rename-commands": "FLUSHALL blocked", "reserved-memory": 1 << 20, "close-on-replica-write": "no"}
    set_values(caches, group, values)
    assert settled(caches, "guarded-001")["ParameterApplyStatus"] == "in-sync"
    server = connect(primary_of(caches.group("guarded")))
    with pytest.raises(redis.ResponseError):
        server.flushall()
    assert server.flushdb() and server.info("memory")["maxmemory"] > quarter_reserved
    assert any("close-on-replica-write is recorded, but has no effect" in event for event in caches.events("guarded"))
    assert "close-on-replica-write" in caches.region.status()["without_effect"]["guarded"]


def test_a_parameter_group_asks_for_cluster_mode_and_cannot_take_it_back(caches):
    group = make_group(caches, "sharded")
    set_values(caches, group, {"cluster-enabled": "yes"})
    shards = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 1}
    assert caches.create_group("sharded", replicas=1, **shards, **group)["ClusterEnabled"]
    code, _, sentence = error_of(set_values, caches=caches, group=group, values={"cluster-enabled": "no"})
    assert code == "InvalidParameterCombination" and "sharded" in sentence


def test_memcached_takes_its_parameters_with_a_reboot(caches):
    group = make_group(caches, "pages", "memcached")
    (node,) = caches.create_memcached("pages", nodes=1, **group)["CacheNodes"]
    set_values(caches, group, {"max_item_size": 2 << 20, "watch": "disabled", "no_modern": 1})
    assert settled(caches, "pages")["ParameterApplyStatus"] == "pending-reboot"
    reboot(caches, "pages")
    assert memcached(node["Endpoint"]).stats("settings")[b"item_size_max"] == 2 << 20
