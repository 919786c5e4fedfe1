"""Pools of floating addresses that are small, partly taken, of IPv6, or of no use."""

import contextlib
import ipaddress
import shlex
import time

import pytest
import redis

from harness import faults
from harness.aws import Rds
from harness.caches import Caches
from harness.database import Database
from harness.host_losses import RESUMED_S, WaitingClient, killed, lost, paused, unplugged
from harness.host_region import HOSTS
from harness.installed import is_direct
from harness.namespaces import Hosts
from harness.network import POOL, POOL_6, STRANGER, holders, ipv6_of, network_region, watch_holders
from harness.poll import until

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces"),
    pytest.mark.rotates("sets up hosts of its own"),
    pytest.mark.timeout(400),
]


def test_a_strangers_address_is_passed_over_and_a_full_pool_is_shared():
    pool = [f"10.0.9.{last}" for last in range(1, 6)]

    def prepare(hosts):
        hosts.run(STRANGER, f"ip address add {pool[0]}/16 dev eth0")
        for host in HOSTS:
            hosts.run(host, "echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore")

    with network_region(options=f"--floating-addresses {','.join(pool)}", prepare=prepare) as region:
        caches = Caches(region)

        def create(name):
            caches.api.create_cache_cluster(
                CacheClusterId=name, Engine="redis", CacheNodeType="cache.t3.micro", NumCacheNodes=1
            )
            return caches.wait_cluster(name)["CacheNodes"][0]["Endpoint"]

        def serves(at):
            client = redis.Redis(at["Address"], at["Port"], socket_connect_timeout=1)
            return until(client.ping, 20, f"{at} answers", quiet=(redis.RedisError,))

        assert region.network()["api"] == pool[1]
        region.hosts.run(STRANGER, f"ip address add {pool[2]}/16 dev eth0")
        made = {name: create(name) for name in ("one", "two", "three", "four", "five")}
        places = [(at["Address"], at["Port"]) for at in made.values()]
        assert places[:3] == [(pool[3], 6379), (pool[4], 6379), (pool[1], 6379)]
        assert len(set(places)) == 5
        assert all(map(serves, made.values()))
        assert "ran out" in region.quorate("status")
        assert holders(region.hosts, pool[0]) == holders(region.hosts, pool[2]) == [STRANGER]

        # The stranger takes an address while its holder is down, so that no successor may.
        (old,) = holders(region.hosts, pool[3])
        region.hosts.run(STRANGER, f"ip address del {pool[0]}/16 dev eth0; ip address add {pool[3]}/16 dev eth0")
        with lost(region, killed, old):
            until(lambda: f"Another machine answers at: {pool[3]}" in region.warnings(), 20, "status warns")
            assert holders(region.hosts, pool[3]) == [STRANGER]
        assert f"{pool[0]}:6379" in region.quorate("endpoints", "move", "one")
        assert serves(caches.cluster("one")["CacheNodes"][0]["Endpoint"])


@pytest.mark.parametrize("addresses", [HOSTS, tuple(map(ipv6_of, HOSTS))], ids=["IPv4 hosts", "IPv6 hosts"])
def test_ipv6_addresses_float_alike(addresses):
    options = f"--floating-addresses {POOL_6}"
    with network_region(options=options, addresses=addresses) as region, watch_holders(region.hosts, POOL_6):
        orders = Database(region, Rds(region).create("orders", MultiAZ=True))
        assert ipaddress.ip_address(orders.host) in ipaddress.ip_network(POOL_6)
        region.wait_whole()
        if addresses != HOSTS:
            until(lambda: is_direct(orders), 10, "connections reach the engine directly")
        for fault in (unplugged, paused):
            old = region.primary_host("orders")
            waiting = WaitingClient(orders)
            began = time.monotonic()
            with lost(region, fault, old):
                assert waiting.is_woken()
                orders.wait("select pg_is_in_recovery()", False)
                assert time.monotonic() - began < RESUMED_S
                assert Rds(region).identifiers() == ["orders"]


def test_a_host_that_could_not_hold_the_pool_is_refused_before_it_creates_a_region():
    with contextlib.closing(Hosts(HOSTS[:1])) as hosts:
        for before, pool, why in [
            ("", "192.168.9.0/28", "none of the host's Ethernet links"),
            ("", "fd00::/64", "at most 1024 addresses"),
            ("setpriv --bounding-set -net_raw", POOL, "CAP_NET_RAW"),
            ("setpriv --bounding-set -net_admin", POOL, "CAP_NET_ADMIN"),
        ]:
            command = f"quorate host --data /srv/quorate --new {shlex.join(HOSTS)} --floating-addresses {pool}"
            assert why in hosts.run(HOSTS[0], f"! {before} {command} 2>&1")
        assert not list((hosts.srv(HOSTS[0]) / "quorate").iterdir())
