"""The manual's recipes for hosts whose addresses cannot float: delegated zones, and HAProxy."""

import socket

import pytest

from harness import faults
from harness.aws import Rds
from harness.caches import Caches
from harness.database import Database
from harness.host_region import HOSTS
from harness.ledger import Ledger
from harness.network import network_region
from harness.page import CLIENT
from harness.poll import holds, until
from harness.recipes import recipe, resolve, running, unbound

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces"),
    pytest.mark.rotates("sets up hosts of its own"),
    pytest.mark.needs("balancers"),
    pytest.mark.timeout(400),
]


def assert_discovered_by_name(region):
    caches = Caches(region)
    caches.api.create_cache_cluster(
        CacheClusterId="pages", Engine="memcached", CacheNodeType="cache.t3.micro", NumCacheNodes=2
    )
    cluster = caches.wait_cluster("pages")
    main = cluster["ConfigurationEndpoint"]
    with socket.create_connection((resolve(region, main["Address"]), main["Port"]), 10) as connection:
        connection.sendall(b"config get cluster\r\n")
        lines = connection.makefile()
        _header, _version, nodes = (lines.readline() for _ in range(3))
    assert nodes.split() == ["{Address}||{Port}".format(**node["Endpoint"]) for node in cluster["CacheNodes"]]


def test_a_delegated_name_leads_to_the_primarys_host_through_any_loss():
    with network_region(recipe("Names")[0]) as region, unbound(region):
        assert region.warnings() == ""
        orders = Database(region, Rds(region).create("orders", MultiAZ=True))
        assert orders.host == "orders.quorate.us-east-1.rds.internal"
        assert resolve(region, "nothing.quorate.us-east-1.rds.internal") == ""

        def wait_for_primary():
            until(lambda: resolve(region, orders.host) == region.primary_host("orders"), 30, "it names the primary's")
            assert orders.one("select pg_is_in_recovery()", hostaddr=resolve(region, orders.host)) is False
            until(lambda: resolve(region, "api.us-east-1.rds.internal") in {*HOSTS} - region.lost, 30, "the API's too")

        assert_discovered_by_name(region)
        region.wait_whole()
        wait_for_primary()
        old = region.primary_host("orders")
        region.lost = {old}
        region.kill(old)
        until(lambda: region.primary_host("orders") != old, 30, "another host has the primary")
        wait_for_primary()
        region.start(old)
        region.wait_whole()

        # The resolver still reaches this one, which believes that it has the primary.
        old = region.primary_host("orders")
        region.lost = {old}
        region.drop(old, f"ip saddr {{ {', '.join(HOSTS)} }}")
        until(lambda: "503" in region.hosts.run(CLIENT, f"curl -si {old}:4566/health"), 8, "it knows of its state")
        until(lambda: region.primary_host("orders") != old, 30, "another host has the primary")
        wait_for_primary()
        holds(lambda: resolve(region, orders.host) != old, 8, "the name stays away from the host that is cut off")


def test_haproxy_passes_over_a_lost_host(tmp_path):
    settings, haproxy = recipe("HAProxy")
    (tmp_path / "haproxy.cfg").write_text(haproxy)
    with network_region(settings) as region, running("/usr/sbin/haproxy", "-db", "-f", tmp_path / "haproxy.cfg"):
        assert region.warnings() == ""
        orders = Database(region, Rds(region).create("orders", MultiAZ=True))
        assert orders.host == CLIENT
        region.wait_whole()
        # Without them, only HAProxy can end a connection to a silent host.
        orders.KEEPALIVES = {}
        with Ledger(orders) as ledger:
            for host in HOSTS:
                region.lost = {host}
                region.hosts.plug(host, "down")
                ledger.wait_for_more(100)
                region.hosts.plug(host, "up")
                region.wait_whole()
            ledger.check()
