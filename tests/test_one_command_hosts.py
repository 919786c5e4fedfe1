"""`quorate host`: one command on the first host, and its printed line on each other one."""

import contextlib
import re
import shlex
import socket
import ssl

import pytest

from harness import faults
from harness.aws import Rds
from harness.database import Database
from harness.installed import InstalledRegion
from harness.ledger import Ledger
from harness.namespaces import Hosts
from harness.page import CLIENT, NODES, blocks
from harness.poll import until

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces"),
    pytest.mark.rotates("sets up hosts of its own"),
]

FIRST, SECOND, THIRD = ALL = list(NODES.values())
NAME = "db.example.com"


@pytest.fixture(scope="module")
def hosts():
    with contextlib.closing(Hosts([CLIENT, *ALL])) as hosts, hosts.inside(CLIENT):
        yield hosts
        print(hosts.log_tail())


def on(hosts, address):
    return InstalledRegion(
        lambda *args: hosts.run(address, f"quorate {shlex.join(args)} --data quorate", 150), hosts.folder
    )


@pytest.fixture(scope="module")
def lines(hosts):
    ((_, _, command),) = blocks("One command on each host")
    (hosts.srv(FIRST) / "all.toml").write_text(f'endpoint_host = "{NAME}"\narchive.folder = "{hosts.folder}/archive"')
    hosts.start(FIRST, f"{command.strip()} --config all.toml")
    log = hosts.folder / f"{FIRST}.log"
    until(lambda: "gateway runs" in log.read_text(), 60, "the first host runs")
    return dict(re.findall(r"# on (\S+)\n(.*)", log.read_text()))


def test_a_line_fits_a_terminal_and_is_refused_when_cut_or_on_another_host(hosts, lines):
    assert len(lines[SECOND]) < 4096
    assert "for another host" in hosts.run(THIRD, f"! {lines[SECOND]} 2>&1")
    assert "whole line" in hosts.run(SECOND, f"! {lines[SECOND][:100]}{lines[SECOND][104:]} 2>&1")


@pytest.mark.timeout(400)
@pytest.mark.always("README: several hosts")
def test_an_endpoint_is_the_same_at_each_gateway_and_outlives_the_first_host(hosts, lines):
    for address, line in lines.items():
        hosts.start(address, f"sh -c {shlex.quote(line)}")
    until(lambda: "is ready" in (hosts.folder / f"{FIRST}.log").read_text(), 90, "the region is ready")
    region = on(hosts, SECOND)
    region.quorate("wait")
    made = Rds(region).create("orders", MultiAZ=True)
    for address in ALL:
        assert Rds(on(hosts, address)).describe("orders")["Endpoint"] == made["Endpoint"]
        assert "PROBLEM" not in on(hosts, address).quorate("doctor")
        # Only the first host has the authority's key.
        trusting = ssl.create_default_context(cafile=region.ca_file())
        with trusting.wrap_socket(socket.create_connection((address, 4566), 30), server_hostname=NAME) as api:
            assert ("IP Address", address) in api.getpeercert()["subjectAltName"]
    orders = Database(region, made)
    assert orders.host not in {NAME, *ALL}
    faults.wait_in_sync(region, "orders")
    with Ledger(orders) as ledger:
        hosts.kill(FIRST)
        ledger.wait_for_more(50)
        hosts.start(FIRST, "quorate host --data /srv/quorate")
        region.quorate("wait")
        ledger.check()
    hosts.stop(FIRST, 90)
    assert hosts.pids(FIRST) == []
