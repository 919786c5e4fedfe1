"""A resource that names a defined security group admits only its sources, on every path."""

import re
import urllib.request

import psycopg
import pytest
import redis

from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, SentinelLogin, connect, follow_slots, memcached, primary_of
from harness.database import Database
from harness.host_losses import cut_off, lost
from harness.host_region import DATA, HOSTS
from harness.network import POOL, STRANGER, ipv6_of, is_served, network_region, ports_of, served, watch_stranger
from harness.page import CLIENT
from harness.poll import until
from harness.proxies import Proxy

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces"),
    pytest.mark.rotates("sets up hosts of its own"),
    pytest.mark.timeout(400),
]

# The manual's promise. The command's own start comes before it.
HOLDS_S = 1


def group(region, *words):
    return region.quorate("security-group", *words)


def listening(region):
    """Every port of the hosts in the engines' ranges, whatever `status` knows of it."""
    lines = (region.hosts.run(host, "ss -Hltn 'sport >= 10000 and sport < 30000'") for host in HOSTS)
    return {(address, int(port)) for address, port in re.findall(r"(10\.0\.[123]\.1):(\d+) ", "".join(lines))}


def refusals(host, name):
    page = urllib.request.urlopen(f"http://{host}:4566/metrics", timeout=10).read().decode()
    return sum(map(int, re.findall(rf'^quorate_{name}{{.*resource="instance/orders"}} (\d+)', page, re.MULTILINE)))


@pytest.fixture(scope="module")
def region():
    with network_region(options=f"--floating-addresses {POOL}") as region:
        yield region


@pytest.fixture(scope="module")
def orders(region):
    return Database(region, Rds(region).create("orders", MultiAZ=True, VpcSecurityGroupIds=["sg-app", "sg-other"]))


@pytest.mark.always("security groups bind")
def test_a_group_binds_from_its_definition_on_and_refusals_are_counted(region, orders):
    region.wait_whole()
    places = ports_of(region.status())
    assert served(region, STRANGER, places) == places
    assert "open to all who reach a host: instance/orders" in region.quorate("status")
    assert "It binds instance/orders" in group(region, "allow", "sg-app", CLIENT)
    until(lambda: not served(region, STRANGER, places), HOLDS_S, "the stranger is refused")
    assert served(region, CLIENT, places) == served(region, HOSTS[2], places) == places
    assert region.network()["open_to_all"] == []
    assert re.search(r"sg-other +not defined", group(region, "list"))
    holder = region.primary_host("orders")
    assert refusals(holder, "security_group_refusals_total") >= 1
    until(lambda: refusals(holder, "node_security_group_refusals_total") >= 2, 20, "both nodes have counted")


def test_every_path_of_every_resource_is_closed_from_its_first_moment(region, orders):
    group(region, "allow", "sg-app", CLIENT)
    caches, named = Caches(region), {"SecurityGroupIds": ["sg-app"]}
    with watch_stranger(region.hosts, lambda: ports_of(region.status()) | listening(region), pause=0.2):
        caches.create_group("slots", NumNodeGroups=2, ReplicasPerNodeGroup=1, wait=False, **named)
        caches.api.create_serverless_cache(ServerlessCacheName="any", Engine="redis", **named)
        caches.create_group("carts", **named)
        pages = caches.create_memcached("pages", **named)
        Clusters(region).create("shop", members=2, VpcSecurityGroupIds=["sg-app"])
        proxy = Proxy("front", orders, VpcSecurityGroupIds=["sg-app"]).wait_available()
        region.wait_whole()
        for host in HOSTS:
            region.hosts.run(host, "nft flush ruleset")
        old = region.primary_host("orders")
        Rds(region).api.reboot_db_instance(DBInstanceIdentifier="orders", ForceFailover=True)
        until(lambda: region.primary_host("orders") != old, 30, "another host has the primary")
        region.wait_whole()
    places = ports_of(region.status()) | listening(region)
    assert not served(region, STRANGER, places)
    assert served(region, CLIENT, places) == places
    assert SentinelLogin(region, "carts").connect().set("a", 1)
    assert follow_slots(caches.wait_group("slots")).set("a", 1)
    assert memcached(pages["ConfigurationEndpoint"]).version()
    proxy.database.serves()


def test_a_revoked_source_loses_its_open_connections(region, orders):
    group(region, "allow", "sg-app", CLIENT, STRANGER)
    carts = Caches(region).create_group("news", replicas=1, SecurityGroupIds=["sg-app"])
    proxy = Proxy("inherits", orders).wait_available()
    own = next(row["address"] for row in region.members("orders") if row["role"] == "primary").split(":")
    kept = orders.connect()
    with region.hosts.inside(STRANGER):
        sessions = [orders.connect(), proxy.database.connect(), orders.connect(host=own[0], port=own[1])]
        news = connect(primary_of(carts)).pubsub()
        news.subscribe("news")
    sessions[0].execute("select pg_advisory_lock(1)")
    group(region, "revoke", "sg-app", STRANGER)
    until(lambda: kept.execute("select pg_try_advisory_lock(1)").fetchone()[0], HOLDS_S, "its lock is free")
    with region.hosts.inside(STRANGER):
        with pytest.raises(redis.ConnectionError):
            until(lambda: news.get_message(timeout=0.1) and False, 30, "the subscription ends")
        for session in sessions:
            with pytest.raises(psycopg.OperationalError):
                session.execute("select 1")
        assert not is_served(proxy.database.host, proxy.database.port)


def test_a_change_names_the_hosts_that_it_does_not_reach(region):
    with lost(region, cut_off, HOSTS[2]):
        until(lambda: len(region.alive()) == 2, 20, "the node counts as lost")
        assert "us-east-1c-1 is down or cut off" in region.hosts.run(
            HOSTS[0], f"quorate security-group allow sg-1 {DATA} 2>&1"
        )


def test_a_resource_follows_the_groups_that_it_names_now(region, orders):
    group(region, "allow", "sg-app", CLIENT)
    group(region, "allow", "sg-strangers", f"{STRANGER}/32", ipv6_of(STRANGER))
    place = [(orders.host, orders.port)]

    def admitted():
        return [source for source in (CLIENT, STRANGER) if served(region, source, place)]

    Rds(region).api.modify_db_instance(DBInstanceIdentifier="orders", VpcSecurityGroupIds=["sg-strangers"])
    until(lambda: admitted() == [STRANGER], HOLDS_S, "only the new group binds")
    group(region, "revoke", "sg-strangers", STRANGER, ipv6_of(STRANGER))
    until(lambda: admitted() == [], HOLDS_S, "the emptied group admits nobody")
    group(region, "delete", "sg-strangers")
    until(lambda: admitted() == [CLIENT, STRANGER], HOLDS_S, "no group binds")
