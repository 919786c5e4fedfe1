"""Hosts that are wrong in themselves: without the archive's mount, cut off, at a new address, or cloned."""

import shutil
import subprocess
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from harness import faults
from harness.aws import Rds
from harness.database import Database
from harness.host_region import HOSTS, needs_hosts, three_hosts
from harness.poll import until
from harness.restores import moment, restore, wait_restorable

pytestmark = [needs_hosts, pytest.mark.timeout(500), pytest.mark.rotates("sets up hosts of its own")]

THIRD = HOSTS[2]
SPARE = "10.0.9.1"
# Longer than it takes to find a hung primary.
SATURATED_S = 30


@pytest.fixture(scope="module")
def region():
    with three_hosts() as region:
        yield region.create("lease_ms = 3000\nmargin_ms = 250\n")


def health_of(address):
    try:
        return urllib.request.urlopen(f"http://{address}:4566/health", timeout=10).status
    except urllib.error.HTTPError as error:
        return error.code


def test_a_host_without_the_archives_mount_writes_nothing_there_and_cuts_nothing(region):
    rds = Rds(region)
    database = Database(region, rds.create("shop", AvailabilityZone="us-east-1c"))
    database.ask("create table sales as select 1 n")
    wait_restorable(rds, "shop")
    before = moment()
    wait_restorable(rds, "shop", before)
    local = region.hosts.srv(THIRD) / "mount-point"
    local.mkdir()
    region.hosts.stop(THIRD, 60)
    region.hosts.start(THIRD, f"sh -c 'mount --bind {local} {region.archive}; exec {region.command(THIRD)}'")
    database.serves(90)
    database.ask("insert into sales values (2)")
    written = moment()
    until(lambda: "Is it mounted?" in region.log(THIRD).read_text(), 60, "the host is refused its folder")
    assert rds.describe("shop")["LatestRestorableTime"] < written
    assert [file for file in local.rglob("*.meta") if "log" in file.parts] == []
    region.hosts.stop(THIRD, 60)
    region.start(THIRD)
    assert restore(rds, database, "before", before).ask("select n from sales") == [(1,)]
    assert restore(rds, database, "after").ask("select n from sales order by n") == [(1,), (2,)]
    for name in ("shop", "before", "after"):
        rds.delete(name)


def test_a_saturated_disk_is_no_hang(region):
    region.wait_whole()
    rds = Rds(region)
    database = Database(region, rds.create("busy", MultiAZ=True))
    database.ask("create table sales (note text)")
    epoch, disk = faults.member(region, "busy", "primary")["epoch"], region.hosts.disks[region.host_of("busy")]
    end = time.monotonic() + SATURATED_S

    def write():
        while time.monotonic() < end:
            database.ask("insert into sales select repeat('x', 1000) from generate_series(1, 2000)")

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write) for _ in range(4)]
        # Every write waits for most of a second, and all get through in the end.
        while not all(writer.done() for writer in writers):
            disk.freeze()
            wait(writers, timeout=0.8)
            disk.thaw()
            wait(writers, timeout=0.1)
        for writer in writers:
            writer.result()
    assert faults.member(region, "busy", "primary")["epoch"] == epoch
    assert [event for event in rds.events("busy") if "hung" in event] == []
    rds.delete("busy")


def test_a_gateway_that_is_cut_off_fails_its_health_check(region):
    region.wait_whole()
    region.drop(THIRD, *(f"ip saddr {other}" for other in HOSTS[:2]))
    until(lambda: health_of(THIRD) == 503, 40, "the health check fails")
    assert health_of(HOSTS[0]) == 200
    region.drop(THIRD)
    until(lambda: health_of(THIRD) == 200, 40, "the health check passes again")


def test_a_clone_of_a_running_host_is_refused(region):
    region.wait_whole()
    clone = "10.0.9.2"
    region.hosts.add(clone)
    with region.paused():
        subprocess.run(["cp", "-a", region.data(THIRD), region.hosts.srv(clone)], check=True)
    # It has its original's address too, and the network leads to the original.
    region.hosts.run(
        clone,
        f"ip address add {THIRD}/32 dev lo; sysctl net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2",
    )
    region.start(clone)
    until(lambda: "another host runs as node us-east-1c-1" in region.log(clone).read_text(), 60, "the clone says so")
    region.hosts.kill(clone)
    region.wait_whole()
    assert "older than the catalog knows" not in region.log(THIRD).read_text()


def test_a_host_with_a_new_address_starts_by_the_printed_command(region):
    region.wait_whole()
    region.hosts.stop(THIRD, 60)
    region.hosts.add(SPARE)
    shutil.rmtree(region.data(SPARE))
    subprocess.run(["cp", "-a", region.data(THIRD), region.hosts.srv(SPARE)], check=True)
    region.replace("us-east-1c-1", SPARE, by=HOSTS[1])
    region.wait_whole()
    assert health_of(SPARE) == 200
