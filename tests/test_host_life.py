"""Hosts of `quorate host` that are replaced, added, survived and restored end equal to the first ones."""

import re
import signal
import subprocess
from pathlib import Path

import pytest

from harness import runbooks
from harness.aws import Rds
from harness.database import Database
from harness.host_region import HOSTS, WHOLE_S, needs_hosts, three_hosts
from harness.poll import until
from harness.restores import wait_restorable

pytestmark = [
    needs_hosts,
    pytest.mark.flaky(reruns=0),
    pytest.mark.timeout(500),
    pytest.mark.rotates("sets up hosts of its own"),
]

FIRST, SECOND, THIRD = HOSTS


@pytest.fixture
def region():
    with three_hosts() as region:
        made = Rds(region.create()).create("shop", MultiAZ=True)
        Database(region, made).ask("create table sales as select 7 as n")
        yield region


def assert_serves(region, *addresses):
    """Each host answers the API, and its endpoint has a certificate for its address."""
    for address in addresses:
        region.on(address, "wait", "--timeout", str(WHOLE_S))
        there = region.through(address)
        database = Database(there, Rds(there).describe("shop"))
        assert database.host == address
        database.wait("select n from sales", 7)
        assert str(region.archive) in there.quorate("doctor")


def assert_refused(region, address):
    with pytest.raises(AssertionError, match="certificate does not count"):
        region.on(address, "keys", "create")


def test_the_first_host_is_replaced_and_a_further_one_comes_and_goes(region):
    region.kill(FIRST)
    token = str(region.folder / "further.token")
    add = ["region", "add", "--node", "us-east-1c-2=10.0.3.2:7401", "--out", token]
    with pytest.raises(AssertionError, match=r"certificate authority.*archive\.key"):
        region.on(SECOND, *add)
    region.replace("us-east-1a-1", "10.0.1.2", by=SECOND)
    assert_serves(region, "10.0.1.2")
    assert_refused(region, FIRST)

    region.join("10.0.3.2", region.on(SECOND, *add))
    assert_serves(region, "10.0.3.2")
    region.on(THIRD, "region", "remove", "--node", "us-east-1c-2")
    assert_refused(region, "10.0.3.2")


def test_a_host_other_than_the_first_survives_the_loss_of_both_others(region):
    wait_restorable(Rds(region), "shop")
    region.kill(*HOSTS)
    region.on(SECOND, "region", "survive", "--zone", "us-east-1b", "--yes")
    region.start(SECOND)
    region.replace("us-east-1a-1", "10.0.1.2", by=SECOND)
    region.replace("us-east-1c-1", "10.0.3.2", by=SECOND)
    assert_serves(region, "10.0.1.2", SECOND, "10.0.3.2")
    assert_refused(region, THIRD)


def test_a_region_is_restored_onto_empty_hosts(region):
    # By the second time, the catalog's backup has heard of the first.
    for _ in range(2):
        wait_restorable(Rds(region), "shop")
    region.kill(*HOSTS)
    for address in HOSTS:
        region.empty(address)
    (command,) = runbooks.commands("All hosts are lost")
    script = f"cp {region.config} {region.key} .; {command} --data /srv/quorate"
    log = region.folder / "restore.log"
    with log.open("w") as output:
        restoring = subprocess.Popen(region.hosts.command(FIRST, script), stdout=output, stderr=output)
    region.paste_invitations(log)
    region.start(FIRST)
    assert restoring.wait(WHOLE_S) == 0
    assert_serves(region, *HOSTS)


def test_a_host_renews_its_certificates_and_its_access_key(region):
    (identity,) = region.data(SECOND).glob("regions/*/gateway")
    old_identity = identity.read_bytes()
    node = ("--node", "us-east-1b-1")
    printed = region.on(FIRST, "region", "renew", *node, "--out", str(region.folder / "renewed.token"))
    region.kill(SECOND)
    region.join(SECOND, printed)
    region.wait_whole()
    region.on(FIRST, "region", "revoke", *node)

    first_key = region.through(FIRST).env()["AWS_ACCESS_KEY_ID"]
    region.on(THIRD, "keys", "create")
    region.on(THIRD, "keys", "delete", first_key)
    assert_serves(region, *HOSTS)

    identity.write_bytes(old_identity)
    assert_refused(region, SECOND)


def test_a_host_stops_on_a_signal_that_comes_while_it_starts(region):
    region.kill(SECOND)
    region.start(SECOND)
    process = region.hosts.running[SECOND]

    def catches_sigterm():
        caught = re.search(r"SigCgt:\s+(\w+)", Path(f"/proc/{process.pid}/status").read_text())[1]
        return int(caught, 16) >> (signal.SIGTERM - 1) & 1

    until(catches_sigterm, 30, "the host has its signal handler", pause=0.001)
    region.hosts.stop(SECOND, within=20)
    assert process.returncode == 0
