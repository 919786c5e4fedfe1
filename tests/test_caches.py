"""ElastiCache for Redis without cluster mode: groups, endpoints, failover, as a user meets them."""

import os
import signal
import time

import pytest
import redis

from harness.caches import TOKEN, CacheLedger, Caches, connect, primary_of, reader_of
from harness.poll import until

pytestmark = pytest.mark.rotates("plays further failovers")


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(cache_replace_after_ms=4_000)
    region.start()
    return region


@pytest.fixture(scope="module")
def caches(region):
    return Caches(region)


@pytest.fixture(scope="module")
def orders(caches):
    return caches.create_group("orders")


def test_a_group_is_spread_over_zones_and_replicas_refuse_writes(caches, orders):
    members = orders["NodeGroups"][0]["NodeGroupMembers"]
    assert {m["PreferredAvailabilityZone"] for m in members} == {"us-east-1a", "us-east-1b", "us-east-1c"}
    assert [m["CurrentRole"] for m in members].count("primary") == 1
    client = connect(primary_of(orders))
    client.set("k", "v")
    assert client.wait(2, 5_000) == 2
    reader = connect(reader_of(orders))
    assert reader.get("k") == "v"
    with pytest.raises(redis.exceptions.ReadOnlyError):
        reader.set("k", "w")
    for member in members:
        assert connect(member["ReadEndpoint"]).get("k") == "v"
    for cluster in orders["MemberClusters"]:
        described = caches.cluster(cluster)
        assert described["EngineVersion"] and described["ReplicationGroupId"] == "orders"
    assert "Replication group created" in " ".join(caches.events("orders"))


def test_clients_cannot_reach_what_the_service_rests_on(orders):
    client = connect(primary_of(orders))
    for command in [("REPLICAOF", "NO", "ONE"), ("SHUTDOWN",), ("ACL", "SETUSER", "x", "on")]:
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.execute_command(*command)
    # Programs tell a managed cache by these words.
    with pytest.raises(redis.exceptions.ResponseError, match="unknown command 'CONFIG'"):
        client.config_get("maxmemory-policy")


def test_failovers_on_request_lose_no_write_that_a_replica_had(caches, orders):
    turns = 2
    with CacheLedger(primary_of(orders)) as ledger:
        at = time.monotonic()
        for _ in range(turns):
            zone = caches.primary_zone("orders")
            caches.api.test_failover(ReplicationGroupId="orders", NodeGroupId="0001")
            caches.wait_group("orders")
            assert caches.primary_zone("orders") != zone
            ledger.wait_for_more()
        members = caches.group("orders")["NodeGroups"][0]["NodeGroupMembers"]
        next_one = next(m["CacheClusterId"] for m in members if m["CurrentRole"] == "replica")
        caches.api.modify_replication_group(
            ReplicationGroupId="orders", PrimaryClusterId=next_one, ApplyImmediately=True
        )
        caches.wait_group("orders")
        ledger.wait_for_more()
        silence = ledger.longest_silence(at)
    print(f"{len(ledger.acknowledged)} writes, longest pause {silence:.2f} s, errors {dict(ledger.errors)}")
    assert ledger.lost() == []
    members = caches.group("orders")["NodeGroups"][0]["NodeGroupMembers"]
    assert [m["CacheClusterId"] for m in members if m["CurrentRole"] == "primary"] == [next_one]
    events = caches.events("orders")
    assert events.count("Test Failover API called for node group 0001") == turns
    assert len([told for told in events if told.startswith("Failover from master node")]) == turns


def test_a_primary_that_dies_while_it_hands_over_is_succeeded(region, caches, orders, whole):
    zone = caches.primary_zone("orders")
    with CacheLedger(primary_of(orders)) as ledger:
        caches.api.test_failover(ReplicationGroupId="orders", NodeGroupId="0001")
        region.zone("kill", zone)
        until(lambda: caches.primary_zone("orders") != zone, 60, "another zone leads")
        ledger.wait_for_more()
        region.zone("start", zone)
    assert ledger.lost() == []
    # The next zone that goes would leave the catalog without a quorum until then.
    until(lambda: all_nodes_alive(region), 60, "all nodes are back")
    caches.wait_group("orders")


def all_nodes_alive(region):
    return all(node["alive"] for node in region.json("status")["regions"][0]["nodes"])


@pytest.mark.parametrize("fault", ["kill", "pause"])
@pytest.mark.smoke("ElastiCache loses no write that WAIT confirmed", only="kill")
@pytest.mark.always("README: Redis loses no write that WAIT confirmed")
def test_a_zone_that_goes_loses_no_write_that_a_replica_had(region, caches, orders, whole, fault):
    zone = caches.primary_zone("orders")
    with CacheLedger(primary_of(orders)) as ledger:
        ledger.wait_for_more()
        at = time.monotonic()
        region.zone(fault, zone)
        until(lambda: caches.primary_zone("orders") != zone, 60, "another zone leads")
        ledger.wait_for_more()
        region.zone("start" if fault == "kill" else "resume", zone)
        ledger.wait_for_more()
        silence = ledger.longest_silence(at)
    print(f"{fault}: {silence:.2f} s without writes, errors {dict(ledger.errors)}")
    assert ledger.lost() == []
    assert "Failover from master node" in " ".join(caches.events("orders"))
    until(lambda: all_nodes_alive(region), 60, "all nodes are back")
    group = caches.wait_group("orders")
    until(lambda: replicas_follow(group), 60, "the old primary is a replica again")


def test_no_replica_confirms_a_primary_that_resumes_during_its_failover(region, caches, orders, whole):
    until(lambda: replicas_follow(orders), 60, "both replicas follow")
    zone = caches.primary_zone("orders")
    members = caches.group("orders")["NodeGroups"][0]["NodeGroupMembers"]
    replicas = [connect(m["ReadEndpoint"]) for m in members if m["CurrentRole"] == "replica"]
    link = replicas[0].info("replication")
    old = connect({"Address": link["master_host"], "Port": link["master_port"]})
    pid = old.info("server")["process_id"]

    region.zone("pause", zone)
    until(lambda: any(one.role()[0] == "master" for one in replicas), 60, "a replica is promoted", pause=0.005)
    os.kill(pid, signal.SIGCONT)
    _, confirmed = old.pipeline(transaction=False).set("late", "v").wait(1, 500).execute()
    region.zone("resume", zone)

    assert confirmed == 0
    until(lambda: caches.primary_zone("orders") != zone, 60, "another zone leads")
    until(lambda: replicas_follow(orders), 60, "the old primary is a replica again")


def replicas_follow(group):
    return connect(primary_of(group)).info("replication")["connected_slaves"] == 2


def test_a_token_is_asked_for_and_tls_is_the_regions(region, caches):
    caches.create_group("secret", replicas=1, AuthToken=TOKEN, TransitEncryptionEnabled=True)
    group = caches.group("secret")
    tls = {"ssl": True, "ssl_ca_certs": str(region.ca_file()), "ssl_check_hostname": True}
    client = connect(primary_of(group), password=TOKEN, **tls)
    client.set("k", "v")
    assert client.wait(1, 5_000) == 1
    with pytest.raises(redis.exceptions.AuthenticationError):
        connect(primary_of(group), retry=None, **tls).get("k")
    with pytest.raises(redis.exceptions.AuthenticationError):
        connect(primary_of(group), password="wrong-horse-battery-9", retry=None, **tls).get("k")
    with pytest.raises(redis.exceptions.ConnectionError):
        connect(primary_of(group), password=TOKEN, retry=None).get("k")
    zone = caches.primary_zone("secret")
    with CacheLedger(primary_of(group), wait=False, password=TOKEN, **tls) as ledger:
        caches.api.test_failover(ReplicationGroupId="secret", NodeGroupId="0001")
        until(lambda: caches.primary_zone("secret") != zone, 60, "another zone leads")
        ledger.wait_for_more()
    assert connect(primary_of(group), password=TOKEN, **tls).get("k") == "v"
    caches.wait_group("secret")
    caches.delete_group("secret")
