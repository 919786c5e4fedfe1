"""Caches on hosts whose links are cut."""

import signal
from collections import Counter

import pytest

from harness import processes
from harness.caches import CacheLedger, Caches, ClusterLedger, connect, members, primary_of
from harness.host_region import HOSTS, needs_hosts, three_hosts
from harness.page import NODES
from harness.poll import holds, until

pytestmark = [
    needs_hosts,
    pytest.mark.flaky(reruns=0),
    pytest.mark.timeout(300),
    pytest.mark.rotates("sets up hosts of its own"),
]


@pytest.fixture
def caches():
    with three_hosts() as region:
        yield Caches(region.create())


def primary_hosts(caches):
    return Counter(NODES[row["zone"]] for row in members(caches.region, "shop", "primary"))


def move_first_primary(caches):
    before = primary_hosts(caches)
    caches.api.test_failover(ReplicationGroupId="shop", NodeGroupId="0001")
    until(lambda: primary_hosts(caches) != before, 60, "the primary moves")
    caches.region.wait_whole()


def test_a_host_that_is_cut_off_with_most_primaries_elects_no_stale_replica(caches):
    region = caches.region
    group = caches.create_group("shop", NumNodeGroups=3, ReplicasPerNodeGroup=2)
    move_first_primary(caches)
    ((host, count),) = primary_hosts(caches).most_common(1)
    assert count == 2
    with ClusterLedger(group, writers=1, pause=0.05) as ledger:
        region.hosts.plug(host, "down")
        until(lambda: host not in primary_hosts(caches), 60, "its shards fail over", quiet=(AssertionError,))
        ledger.wait_for_more(100)
        region.hosts.plug(host, "up")
        region.wait_whole()
        ledger.wait_for_more()
    assert ledger.lost() == []


def test_a_durable_primary_that_cannot_reach_the_catalogs_leader_is_replaced(caches):
    region = caches.region
    one_shard = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 2, "ClusterMode": "enabled"}
    group = caches.create_group("shop", Durability="sync", **one_shard)
    if region.leader() in primary_hosts(caches):
        move_first_primary(caches)
    (host,) = primary_hosts(caches)
    with ClusterLedger(group, writers=1, wait=False, pause=0.05) as ledger:
        region.hosts.silence(host, region.leader())
        ledger.wait_for_more(within=20)
    assert ledger.lost() == []


def crash_cache_engines(region, host):
    engines = [pid for pid in region.hosts.pids(host) if "redis-server" in processes.command(pid).partition(" ")[0]]
    engines = [pid for pid in engines if "sentinel" not in processes.command(pid)]
    assert engines
    for pid in engines:
        processes.send(pid, signal.SIGKILL)


@pytest.mark.parametrize("mode", ["disabled", "enabled"])
@pytest.mark.parametrize("fault", ["unplugged", "withdrawn"])
def test_a_stale_replica_waits_for_the_primary_once_the_current_one_has_crashed(caches, mode, fault):
    region = caches.region
    group = caches.create_group("shop", NumNodeGroups=1, ReplicasPerNodeGroup=2, ClusterMode=mode)
    (primary,) = primary_hosts(caches)
    stale, current = (host for host in HOSTS if host != primary)
    port = members(region, "shop", "primary")[0]["address"].rpartition(":")[2]
    cuts = [f"ip saddr {host} tcp dport {port}" for host in (stale, current)]
    # Socket buffers would bring the replica up to date, if only its acknowledgements were dropped.
    region.drop(stale, f"ip saddr {primary} tcp sport {port}")
    with ClusterLedger(group) if mode == "enabled" else CacheLedger(primary_of(group)) as ledger:
        ledger.wait_for_more()
    # The primary sees the crash, and the restarted replica cannot copy it.
    rules = [cuts[0], f"{cuts[1]} tcp flags & syn == syn"]
    region.drop(primary, *rules)
    crash_cache_engines(region, current)
    if fault == "unplugged":
        region.hosts.plug(primary, "down")
    else:
        region.drop(primary, *rules, "meta length > 1400")
        until(lambda: "withdraws" in region.log(primary).read_text(), 30, "the primary's host withdraws")
    holds(lambda: not any("ailover" in event for event in caches.events("shop")), 8, "no failover", pause=1)
    region.drop(stale)
    region.drop(primary)
    region.hosts.plug(primary, "up")
    region.wait_whole()
    assert ledger.lost() == []


@pytest.mark.parametrize("mode", ["disabled", "enabled"])
@pytest.mark.parametrize("successor", ["crashes", "leads"])
def test_a_withdrawn_host_keeps_its_primarys_memory_while_only_one_replica_is_current(caches, mode, successor):
    region = caches.region
    group = caches.create_group("shop", NumNodeGroups=1, ReplicasPerNodeGroup=2, ClusterMode=mode)
    primary, port = members(region, "shop", "primary")[0]["address"].split(":")
    stale, current = (host for host in HOSTS if host != primary)
    region.drop(stale, f"ip saddr {primary} tcp sport {port}")
    with ClusterLedger(group) if mode == "enabled" else CacheLedger(primary_of(group)) as ledger:
        until(lambda: longest_lag_s(primary, port) >= 3, 20, "the primary sees the replica's lag")
    region.drop(primary, "meta length > 1400")
    until(lambda: "as its node has withdrawn" in region.log(primary).read_text(), 30, "the primary's host withdraws")
    if successor == "crashes":
        crash_cache_engines(region, current)
        holds(lambda: not any("ailover" in event for event in caches.events("shop")), 8, "no failover", pause=1)
    else:
        until(lambda: current in primary_hosts(caches), 20, "the current replica leads", quiet=(AssertionError,))
    region.drop(stale)
    region.drop(primary)
    region.wait_whole()
    assert ledger.lost() == []


def longest_lag_s(host, port):
    with connect({"Address": host, "Port": int(port)}) as primary:
        return max(replica["lag"] for replica in primary.info("replication").values() if isinstance(replica, dict))


def sentinel_log(region, host):
    (log,) = region.data(host).glob("regions/*/nodes/*/caches/sentinel/log/server.log")
    return log.read_text()


def test_a_replica_behind_a_cut_link_does_not_delay_a_dead_primarys_failover(caches):
    region = caches.region
    group = caches.create_group("shop")
    (primary,) = primary_hosts(caches)
    stale = next(host for host in HOSTS if host not in (primary, region.leader()))
    with CacheLedger(primary_of(group)) as ledger:
        # Calls between nodes go on over their connections, so no host withdraws.
        port = members(region, "shop", "primary")[0]["address"].rpartition(":")[2]
        region.drop(stale, f"ip saddr {primary} tcp sport {port}", f"ip saddr {primary} tcp flags == syn | ack")
        until(lambda: "+sdown master" in sentinel_log(region, stale), 20, "its Sentinel misses the primary")
        ledger.wait_for_more()
        crash_cache_engines(region, primary)
        until(lambda: primary not in primary_hosts(caches), 30, "the group fails over")
        ledger.wait_for_more()
    assert any(" succeeds " in region.log(host).read_text() for host in HOSTS), "it was left to the Sentinels"
    assert ledger.lost() == []
