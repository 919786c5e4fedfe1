"""Names of endpoints, found by the host's own resolver, in a mount namespace with an /etc/hosts of its own."""

import socket

import pytest
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, primary_of
from harness.database import Database
from harness.own_host import PLAIN, Host
from harness.poll import until

pytestmark = pytest.mark.rotates("details of connections, beyond the main path")

TOLD_S = 20
NAME = "db1.quorate.us-east-1.rds.internal"


@pytest.fixture(scope="module")
def host(make_region, tmp_path_factory):
    return Host(make_region, tmp_path_factory.mktemp("etc"))


def test_the_api_tells_names_where_the_host_finds_them(host):
    """And addresses where not: before it was told to, and afterwards."""
    rds = Rds(host.region)
    address = rds.create("db1")["Endpoint"]["Address"]
    assert address == "127.0.0.1"
    assert NAME in host.dns()
    host.dns("--install=hosts")
    told = lambda: rds.describe("db1")["Endpoint"]["Address"]
    until(lambda: told() == NAME, TOLD_S, "the name is told")
    assert host.run("getent", "hosts", NAME).startswith(address)
    # Certificates hold names.
    named = Database(host.region, rds.describe("db1"))
    assert named.one("select 1", hostaddr=address) == 1

    caches = Caches(host.region)
    endpoint = primary_of(caches.create_group("carts", replicas=0, TransitEncryptionEnabled=True))
    assert endpoint["Address"] == "carts.quorate.us-east-1.cache.internal"
    reached = host.run("getent", "hosts", endpoint["Address"]).split()[0]
    with socket.create_connection((reached, endpoint["Port"]), timeout=10):
        pass

    # Clients of Memcached look for `.cfg.`, and those of earlier versions have the name without it.
    name = caches.create_memcached("pages", nodes=1)["ConfigurationEndpoint"]["Address"]
    assert name == "pages.cfg.quorate.us-east-1.cache.internal"
    assert host.run("getent", "hosts", name).split()[0] == host.run("getent", "hosts", name.replace(".cfg", "")).split()[0]

    host.dns("--remove")
    until(lambda: told() == address, TOLD_S, "the address is told")
    until(lambda: host.hosts.read_text() == PLAIN, TOLD_S, "nothing is left in /etc/hosts")


def test_a_gateway_that_starts_again_tells_names_at_once(host):
    """Whoever planned with names sees no change."""
    host.dns("--install=hosts")
    clusters = Clusters(host.region)
    clusters.create("shelf", members=0)
    told = lambda: clusters.describe("shelf")["Endpoint"]
    name = "shelf.cluster-quorate.us-east-1.rds.internal"
    until(lambda: told() == name, TOLD_S, "the name is told")
    host.region.stop()
    host.region.start()
    assert told() == name
