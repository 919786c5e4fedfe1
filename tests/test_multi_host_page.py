"""docs/start/multi-host.md, word for word: its blocks run on the hosts that they name, which are network namespaces."""

import pytest
from harness import faults
from harness.aws import Rds
from harness.database import Database
from harness.ledger import Ledger
from harness.page import NODES, OFFICE, set_up
from harness.poll import until

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces"),
    pytest.mark.rotates("sets up hosts of its own"),
]


@pytest.fixture(scope="module")
def region():
    with set_up() as region:
        yield region


@pytest.fixture(scope="module")
def orders(region):
    rds = Rds(region)
    unavailable = rds.api.exceptions.ClientError
    until(lambda: rds.ask_create("orders", MultiAZ=True), 60, "the instance is asked for", quiet=(unavailable,))
    return Database(region, rds.wait_available("orders"))


def test_every_host_tells_status_and_environment_and_logs(region, orders):
    key = region.env()["AWS_ACCESS_KEY_ID"]
    for host in [OFFICE, "10.0.0.2", *NODES.values()]:
        assert len(region.status(host)["nodes"]) == 3
        assert region.env(host)["AWS_ACCESS_KEY_ID"] == key
    primary, _ = faults.wait_in_sync(region, "orders")
    assert "ready to accept connections" in region.hosts.run(NODES[primary], "quorate logs orders --data /srv/quorate")


def test_cut_links_and_lost_hosts_lose_nothing(region, orders):
    """One direction between the members, then the whole link, then the primary's host: each time commits go on."""
    hosts = region.hosts
    with Ledger(orders) as ledger:
        for directions in (1, 2):
            primary, standby = (NODES[zone] for zone in faults.wait_in_sync(region, "orders"))
            ways = [(primary, standby), (standby, primary)][:directions]
            for way in ways:
                hosts.silence(*way)
            ledger.wait_for_more(200)
            for way in ways:
                hosts.hear(*way)
        primary, standby = faults.wait_in_sync(region, "orders")
        hosts.plug(NODES[primary], "down")
        faults.wait_primary(region, "orders", standby)
        ledger.wait_for_more(50)
        hosts.plug(NODES[primary], "up")
        assert faults.wait_in_sync(region, "orders") == (standby, primary)
        ledger.wait_for_more(50)
        ledger.check()


def test_a_lost_host_is_replaced_and_refused_when_it_comes_back(region, orders):
    old, new = NODES["us-east-1c"], "10.0.3.2"
    with Ledger(orders) as ledger:
        faults.wait_in_sync(region, "orders")
        refused = "quorate region replace --data /srv/region --node us-east-1c-1 --out early.token"
        with pytest.raises(AssertionError, match="is alive"):
            region.hosts.run(OFFICE, refused)
        region.hosts.kill(old)
        until(lambda: "us-east-1c-1" not in region.alive(), 30, "the host is missed")
        region.follow("Replace, add, renew")
        until(lambda: region.alive().get("us-east-1c-1") == f"{new}:7401", 60, "the new host is there")
        region.hosts.start(old, "quorate node --data /srv/quorate --config node.toml")
        log = region.folder / f"{old}.log"
        until(lambda: "does not count any more" in log.read_text(), 30, "the old host is refused")
        region.hosts.kill(old)
        # Two of three are enough again, with the new one among them.
        region.hosts.kill(NODES["us-east-1a"])
        until(lambda: len(region.alive()) == 2, 60, "two are there", quiet=(AssertionError,))
        faults.wait_in_sync(region, "orders")
        ledger.wait_for_more(50)
        ledger.check()
