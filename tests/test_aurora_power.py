"""All zones of an Aurora cluster lose their power at once, and with it whatever was not synced.

Bulky writes run meanwhile, so that the cut meets records that become pages and page files that are reclaimed.
"""

import os
import random
import signal
from contextlib import ExitStack

import pytest

from harness import disasters, disks, processes
from harness.aurora import Clusters
from harness.aws import Rds
from harness.ledger import Ledger
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.rounds import ROUND_S, Mysql, Postgres, rounds, seed

NAME = "dark"
ROUNDS = rounds(short=2)
ROWS, ROW_BYTES = 16, 400_000

pytestmark = [
    pytest.mark.skipif(
        not (os.path.exists("/dev/fuse") and disks.has_loop_devices()), reason="needs root, /dev/fuse and a loop device"
    ),
    pytest.mark.rotates("plays rounds of faults"),
    pytest.mark.takes_turns("kind"),
]


@pytest.fixture
def powered(make_region):
    """A region on a disk of its own, and the function that cuts its power and starts it again."""
    region = make_region()
    region.data.mkdir()
    disk = disks.Disk(region.folder / "disk", region.data, 30 << 30)

    def cut():
        for pid in processes.of_folder(region.folder):
            processes.send(pid, signal.SIGSTOP)
        disk.fail()
        disasters.cut_power(region)
        disk.unmount()
        disk.mount()
        region.start()

    try:
        (region.data / "lost+found").rmdir()
        region.start()
        yield region, cut
    finally:
        disasters.cut_power(region)
        disk.unmount()
        disk.image.unlink()


@pytest.mark.parametrize("kind", [Clusters, MysqlClusters], ids=lambda kind: kind.NAME)
@pytest.mark.timeout(120 + ROUND_S * ROUNDS)
def test_rounds_of_power_cuts(powered, kind):
    (region, cut), chance, expected = powered, random.Random(seed()), {}
    clusters = kind(region)
    clusters.create(NAME, members=2)
    engine = Postgres(clusters, NAME, 0) if kind is Clusters else Mysql(clusters, NAME)
    database = engine.database
    database.ask(f"create table bulky (n int primary key, body {'text' if kind is Clusters else 'longtext'})")
    for number in range(ROUNDS):
        with Ledger(database) as ledger, ExitStack() as loads:
            for load in engine.more_load():
                loads.enter_context(load)
            with database.connect() as session:
                for _ in range(chance.randrange(10, 60)):
                    row = chance.randrange(ROWS)
                    expected[row] = chance.randbytes(ROW_BYTES // 2).hex()
                    session.execute("delete from bulky where n = %s", (row,))
                    session.execute("insert into bulky values (%s, %s)", (row, expected[row]))
            if number % 2:
                # The cut then meets a new writer before its first checkpoint.
                reader = clusters.readers(NAME)[0]
                clusters.api.failover_db_cluster(DBClusterIdentifier=NAME)
                clusters.wait_writer(NAME, reader)
            ledger.wait_for_more(chance.randrange(5, 50))
            cut()
            ledger.wait_for_more(20, within=ROUND_S)
            ledger.check()
        engine.check()
        clusters.wait_running(NAME, ROUND_S)
        clusters.wait(NAME, lambda found: found["Status"] == "available", "available")
        reads = clusters.of_instance(clusters.readers(NAME)[0])
        reads.wait("select count(*) from ledger", database.one("select count(*) from ledger"), ROUND_S)
        for copy in (database, reads):
            found = dict(copy.ask("select n, body from bulky"))
            assert [row for row in range(ROWS) if found.get(row) != expected.get(row)] == []


def test_a_database_of_a_mariadb_instance_keeps_its_collation(powered):
    region, cut = powered
    database = MysqlDatabase(region, Rds(region).create("plain", Engine="mariadb", BackupRetentionPeriod=0))
    database.ask("create database exact collate utf8mb4_bin")
    cut()
    database.serves(120)
    assert database.one("select @@collation_database", database="exact") == "utf8mb4_bin"
