"""A running region gets floating addresses, and loses them again. It says at each step what is not protected."""

import ipaddress

import pytest
import redis

from harness import faults, markdown
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, connect, memcached, primary_of, reader_of
from harness.database import Database
from harness.host_region import HOSTS
from harness.network import POOL, holders, network_region
from harness.poll import until
from harness.proxies import Proxy

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces"),
    pytest.mark.rotates("sets up hosts of its own, and restarts each"),
    pytest.mark.timeout(600),
]

SECTION = markdown.sections("docs/how-to/stable-endpoints.md")["Floating addresses"]


def floats(address):
    return ipaddress.ip_address(address) in ipaddress.ip_network(POOL)


def use_all(region, proxy):
    """Reaches each resource where the API says that it is, and returns those hosts."""
    rds, caches, clusters = Rds(region), Caches(region), Clusters(region)
    databases = [Database(region, rds.describe(name)) for name in ("orders", "second")]
    databases += [clusters.database("shop"), clusters.database("shop", reader=True), clusters.of_instance("shop-1")]
    databases.append(proxy.at(rds.api.describe_db_proxies()["DBProxies"][0]["Endpoint"]))
    for database in databases:
        database.serves()
    group, pages = caches.group("carts"), caches.cluster("pages")
    for at in (primary_of(group), reader_of(group)):
        until(connect(at).ping, 30, f"{at} answers", quiet=(redis.RedisError,))
    nodes = [pages["ConfigurationEndpoint"], *(node["Endpoint"] for node in pages["CacheNodes"])]
    for at in nodes:
        until(lambda at=at: memcached(at).version(), 30, f"{at} answers", quiet=(OSError,))
    return [it.host for it in databases] + [at["Address"] for at in (primary_of(group), reader_of(group), *nodes)]


def test_existing_endpoints_stay_until_they_are_moved_and_can_move_back():
    with network_region() as region:
        for told in (region.log(HOSTS[0]).read_text(), region.quorate("status"), region.quorate("doctor")):
            assert "Endpoints are not protected" in told and "floating_addresses" in told
        rds = Rds(region)
        rds.ask_create("orders", MultiAZ=True)
        Caches(region).create_group("carts", replicas=1)
        Caches(region).create_memcached("pages", nodes=2)
        Clusters(region).create("shop")
        proxy = Proxy("front", Database(region, rds.wait_available("orders"))).wait_available()
        assert rds.create("second")["Endpoint"]["Port"] != 5432

        setting = SECTION.split("```toml\n")[1].split("```")[0]
        region.reconfigure(setting, HOSTS[:1])
        assert "lack the setting: us-east-1b-1, us-east-1c-1" in region.warnings()
        region.reconfigure(setting, HOSTS[1:])
        until(lambda: "cache/carts, cache/pages, cluster/shop, instance/orders" in region.warnings(), 20, "it warns")
        assert not any(map(floats, use_all(region, proxy)))

        (commands,) = markdown.shell_blocks(SECTION)
        assert "Nothing was changed" in region.hosts.run(HOSTS[1], commands)
        assert list(map(floats, use_all(region, proxy)))[:2] == [True, False]
        region.quorate("endpoints", "move", "--all")
        addresses = use_all(region, proxy)
        assert all(map(floats, addresses)) and len(set(addresses)) == len(addresses)
        assert Rds(region).describe("second")["Endpoint"]["Port"] == 5432
        until(lambda: region.warnings() == "", 20, "no warning is left")
        assert "No endpoint can have a better address" in region.quorate("endpoints", "move", "--all")

        region.reconfigure("floating_addresses = []", HOSTS[:1])
        use_all(region, proxy)
        region.quorate("endpoints", "move", "--all")
        assert not any(map(floats, use_all(region, proxy)))
        until(lambda: not any(holders(region.hosts, it) for it in addresses), 10, "the addresses are free")
