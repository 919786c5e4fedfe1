"""A MySQL reader whose overlay is full is replaced by a successor, and keeps its sessions."""

import os

import pymysql
import pytest

from harness import processes
from harness.host_region import needs_hosts, three_hosts
from harness.mysql import MysqlClusters, OwnMysqlClusters
from harness.page import NODES
from harness.poll import holds, until

BACK_S = 120
OVERLAY_BYTES = 64 << 20
NAME = "busy"
COUNT = "select count(*) from bulky"
PORT = "select @@port"

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.rotates("needs much data or load"),
    pytest.mark.takes_turns("kind"),
    pytest.mark.timeout(600),
]


class Site:
    """A cluster with a writer and one reader. `data_of` gives a zone's data folder."""

    def __init__(self, region, kind, data_of):
        self.region = region
        self.clusters = kind(self.region)
        self.clusters.create(NAME, members=2)
        (self.name,) = self.clusters.readers(NAME)
        zone = self.clusters.zone(self.name)
        (self.folder,) = data_of(zone).glob(f"regions/*/nodes/{zone}-*/clusters/*")
        self.writer = self.clusters.database(NAME)
        self.reader = self.clusters.database(NAME, reader=True)
        self.writer.ask("create table bulky (n serial, body longtext)")
        self.rows = 0
        self.write()

    def write(self, repeats=1):
        self.writer.ask("insert into bulky (body) values (repeat(hex(random_bytes(16)), %s))", repeats)
        self.rows += 1
        self.reader.wait(COUNT, self.rows, BACK_S)

    def overlays(self):
        return [file for file in (self.folder / "overlay", self.folder / "second/overlay") if file.exists()]

    def outgrow(self):
        """Writes until a successor takes the new connections. None of them may fail."""
        former = self.reader.one(PORT)

        def is_replaced():
            self.write(1 if len(self.overlays()) == 2 else 60_000)
            return self.reader.one(PORT) != former

        until(is_replaced, BACK_S, "a successor serves", pause=0.2)

    def wait_for_one_engine(self):
        until(lambda: len(self.overlays()) == 1, BACK_S, "the former engine ends")


def start(make_region, kind=MysqlClusters, **settings):
    region = make_region(aurora_overlay_bytes=OVERLAY_BYTES, **settings)
    region.start()
    return Site(region, kind, lambda _: region.data)


def one(session, query):
    return session.execute(query)[0][0]


@pytest.mark.parametrize("kind", [MysqlClusters, OwnMysqlClusters], ids=lambda kind: kind.NAME)
def test_sessions_finish_on_the_former_engine_and_its_overlay_goes(make_region, kind):
    site = start(make_region, kind)
    for endpoint in (site.reader, site.clusters.of_instance(site.name)):
        with endpoint.connect() as old:
            site.outgrow()
            site.write()
            until(lambda: one(old, COUNT) == site.rows, BACK_S, "the former engine follows the writer")
            holds(lambda: one(old, COUNT) == site.rows, 5, "its session goes on", pause=0.5)
            new = endpoint.connect()
        with new:
            site.wait_for_one_engine()
            holds(lambda new=new: one(new, COUNT) == site.rows, 2, "a session on the successor goes on", pause=0.5)
        assert site.overlays()[0].stat().st_blocks * 512 < OVERLAY_BYTES
    assert site.reader.ask("checksum table bulky") == site.writer.ask("checksum table bulky")


@pytest.mark.parametrize("kind", [MysqlClusters, OwnMysqlClusters], ids=lambda kind: kind.NAME)
def test_after_the_drain_time_only_transactions_and_locks_keep_a_session(make_region, kind):
    site = start(make_region, kind, aurora_drain_ms=0)
    site.writer.ask("create table other (n int)")
    site.write()
    with site.reader.connect() as idle, site.reader.connect() as report, site.reader.connect() as dump:
        report.execute("start transaction with consistent snapshot")
        dump.execute("lock tables other read")
        rows = site.rows
        site.outgrow()
        with pytest.raises(pymysql.OperationalError):
            holds(lambda: one(idle, "select 1"), BACK_S, "the idle session answers", pause=0.5)
        assert one(report, COUNT) == rows
        report.execute("commit")
        dump.execute("unlock tables")
        site.wait_for_one_engine()


def test_a_reader_with_two_engines_survives_a_crash_a_reboot_and_a_failover(make_region):
    site = start(make_region)
    with site.reader.connect() as old:
        with open(one(old, "select @@pid_file")) as file:
            former = int(file.read())
        site.outgrow()
        with site.reader.connect() as new:
            processes.kill(former)
            site.wait_for_one_engine()
            assert one(new, COUNT) == site.rows

    site.clusters.api.reboot_db_instance(DBInstanceIdentifier=site.name)
    site.clusters.wait_instance(site.name)
    with site.reader.connect():
        site.outgrow()
        site.region.zone("kill", site.clusters.zone(site.clusters.writer(NAME)))
        site.clusters.wait_writer(NAME, site.name)
    site.write()
    assert not [mount for mount in site.region.mounts() if "second" in str(mount)]


def test_a_successor_that_cannot_start_harms_nobody_and_is_tried_again(make_region):
    site = start(make_region)
    obstacle = site.folder / "second/my.cnf"
    obstacle.mkdir(parents=True)

    def has_failed():
        site.write(60_000)
        return "second engine has failed" in (site.folder.parent.parent / "node.log").read_text()

    with site.reader.connect() as session:
        until(has_failed, BACK_S, "a successor fails", pause=0.2)
        obstacle.rmdir()
        until(lambda: site.reader.one(PORT) != one(session, PORT), BACK_S, "the next one serves", pause=0.5)
        assert one(session, COUNT) == site.rows


@needs_hosts
def test_both_engines_follow_a_new_writer_on_three_hosts():
    with three_hosts() as region:
        region.create(f"aurora_overlay_bytes = {OVERLAY_BYTES}")
        site = Site(region, MysqlClusters, lambda zone: region.data(NODES[zone]))
        with site.reader.connect() as old:
            site.outgrow()
            with site.reader.connect() as new:
                site.clusters.add(NAME, "heir", PromotionTier=0)
                region.kill(NODES[site.clusters.zone(site.clusters.writer(NAME))])
                site.clusters.wait_writer(NAME, "heir")
                site.write()
                until(lambda: one(old, COUNT) == one(new, COUNT) == site.rows, BACK_S, "both sessions see the row")
