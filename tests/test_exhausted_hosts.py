"""Hosts that answer their peers but lose packets, or have run out of connections, inodes or a reader for their log."""

import contextlib
import errno
import itertools
import os
import shutil
from types import SimpleNamespace

import pytest

from harness import faults
from harness.aws import Rds
from harness.database import Database
from harness.host_region import needs_hosts, three_hosts
from harness.poll import until
from harness.soak_gray_faults import FlappingLink

pytestmark = [needs_hosts, pytest.mark.timeout(300), pytest.mark.rotates("sets up hosts of its own")]

FAILOVER_S = 20


@pytest.fixture(scope="module")
def region():
    with three_hosts() as region:
        Rds(region.create()).create("shop", MultiAZ=True)
        yield region


@pytest.fixture
def primary(region):
    region.wait_whole()
    faults.wait_in_sync(region, "shop")
    return region.host_of("shop")


def assert_fails_over(region, old):
    until(lambda: region.host_of("shop") != old, FAILOVER_S, "the standby is promoted", quiet=(AssertionError,))
    database = Database(region, Rds(region).describe("shop"))
    database.serves(FAILOVER_S)
    database.ask("create table probe (n int); drop table probe")


def test_a_host_that_accepts_no_new_connections_fails_over(region, primary):
    region.drop(primary, "tcp flags & (syn | ack) == syn")
    try:
        until(lambda: "accepts no new connections" in region.log(primary).read_text(), FAILOVER_S, "it withdraws")
        assert_fails_over(region, primary)
    finally:
        region.drop(primary)


def test_a_host_that_loses_many_packets_fails_over(region, primary):
    region.drop(primary, "numgen random mod 100 < 30")
    try:
        until(lambda: "loses many packets" in region.log(primary).read_text(), FAILOVER_S, "it withdraws")
        assert_fails_over(region, primary)
    finally:
        region.drop(primary)


def test_a_host_with_a_flapping_link_fails_over(region, primary):
    flapping = FlappingLink(SimpleNamespace(hosts=region.hosts, node_that_forgets=lambda: primary))
    flapping.begin()
    try:
        until(lambda: "link is flapping" in region.log(primary).read_text(), 2 * FAILOVER_S, "it withdraws")
        assert_fails_over(region, primary)
    finally:
        flapping.end()


def test_a_host_without_inodes_fails_over(region, primary):
    spool = region.hosts.srv(primary) / "spool"
    spool.mkdir()
    try:
        with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
            for number in itertools.count():
                os.mknod(f"{spool}/{number}")
        assert_fails_over(region, primary)
    finally:
        shutil.rmtree(spool)


@pytest.mark.parametrize("reader", ["stalled", "ended"])
@pytest.mark.usefixtures("primary")
def test_a_standby_is_promoted_although_nobody_reads_its_log(region, reader):
    standby = region.host_of("shop", "standby")
    fifo = region.folder / f"{reader}.fifo"
    os.mkfifo(fifo)
    with contextlib.ExitStack() as stack:
        pipe = os.open(fifo, os.O_RDWR | os.O_NONBLOCK)
        stack.callback(os.close, pipe)
        region.kill(standby)
        region.hosts.start(standby, f"{region.command(standby)} 2> {fifo}")
        region.wait_listening(standby)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(pipe, b"\n")
        if reader == "ended":
            stack.close()
        region.wait_whole()
        old = region.host_of("shop")
        Rds(region).api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)
        assert_fails_over(region, old)
