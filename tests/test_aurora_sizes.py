"""Aurora's limits of size, made tiny: a volume of many protection groups, and a reader with too many own pages."""

import os
import signal

import pytest

from harness import processes
from harness.aurora import Clusters, check_pages
from harness.mysql import MysqlClusters
from harness.poll import holds, until

BACK_S = 120
OVERLAY_BYTES = 32 << 20
EVEN_GROUPS = 64
DIGEST = "select sum(hashtext(body)) from wide"

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.rotates("needs much data or load"),
]


@pytest.mark.timeout(600)
def test_a_volume_with_larger_groups_fails_over_and_is_cloned_and_restored(make_region):
    region = make_region(nodes_per_zone=2, aurora_group_bytes=1 << 20)
    region.start()
    clusters = Clusters(region)
    clusters.create("many", members=2)
    database = clusters.database("many")
    database.ask("create table wide as select repeat(md5(n::text), 30) as body from generate_series(1, 40000) n")
    database.ask("checkpoint")
    expected = database.one(DIGEST)
    files_mib = database.one(
        "select (sum(pg_database_size(oid)) + pg_table_size('wide'))::bigint >> 20 from pg_database"
    )
    assert EVEN_GROUPS < len(region.json("volume", "show", "many")["groups"]) < files_mib
    reader = clusters.readers("many")[0]
    clusters.api.failover_db_cluster(DBClusterIdentifier="many")
    clusters.wait_writer("many", reader)
    assert database.one(DIGEST) == expected
    clusters.api.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="clone",
        SourceDBClusterIdentifier="many",
        RestoreType="copy-on-write",
        UseLatestRestorableTime=True,
    )
    assert clusters.begin("clone").one(DIGEST) == expected
    clusters.delete("many")
    clusters.delete("clone", FinalDBSnapshotIdentifier="last")
    clusters.api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="back", SnapshotIdentifier="last", Engine=clusters.ENGINE
    )
    restored = clusters.begin("back")
    assert restored.one(DIGEST) == expected
    check_pages(restored)
    region.stop()


def test_a_serverless_mysql_reader_with_too_many_own_pages_restarts_only_when_its_clients_have_left(make_region):
    region = make_region(aurora_overlay_bytes=OVERLAY_BYTES)
    region.start()
    clusters = MysqlClusters(region)
    clusters.create("full", ServerlessV2ScalingConfiguration={"MinCapacity": 2, "MaxCapacity": 2})
    clusters.add("full", "serverless", DBInstanceClass="db.serverless")
    writer, reader = clusters.database("full"), clusters.of_instance(clusters.readers("full")[0])

    def own_bytes():
        return sum(file.stat().st_size for file in region.data.glob("regions/*/nodes/*/clusters/*/overlay"))

    def has_restarted():
        return any("reader restarts" in log.read_text() for log in region.data.glob("regions/*/nodes/*/node.log"))

    with reader.connect() as session:
        writer.ask("create table bulky as select seq, repeat(md5(seq), 100) as body from seq_1_to_12000")
        until(lambda: own_bytes() > OVERLAY_BYTES, BACK_S, "the reader has too many own pages")
        holds(lambda: list(session.execute("select 1")) == [(1,)], 4, "the session goes on", pause=0.2)
    until(has_restarted, BACK_S, "the reader restarts")
    reader.wait("select count(*) from bulky", 12_000, BACK_S)


@pytest.mark.timeout(600)
def test_the_space_of_dropped_and_truncated_tables_comes_back(make_region):
    region = make_region()
    region.start()
    clusters = Clusters(region)
    clusters.create("space", members=2)
    database = clusters.database("space")

    def kept_mb():
        """In the page files of one zone."""
        files = region.data.glob("regions/*/nodes/*/segments/page-files/*")
        return sum(file.stat().st_size for file in files) / 3e6

    def wait_for(condition, what):
        until(condition, 2 * BACK_S, what, pause=1, quiet=(FileNotFoundError,))

    # 60 MB each that do not compress. Without a log, whose last gigabyte would stay for readers.
    noise = "select string_agg(sha512((n || '.' || k)::bytea), '') from generate_series(1, 15) k"
    database.ask("alter database shop set aurora.log_unlogged_tables = off")
    for table in ("dropped", "emptied"):
        database.ask(f"create unlogged table {table} as select ({noise}) from generate_series(1, 60000) n")
        database.ask(f"vacuum full {table}")
    wait_for(lambda: kept_mb() > 110, "the tables are in pages")
    database.ask("drop table dropped; truncate emptied")
    wait_for(lambda: kept_mb() < 60, "their space comes back")
    region.stop()


def test_no_mount_stays_when_every_process_of_the_program_is_killed(make_region):
    region = make_region()
    region.start()
    Clusters(region).create("killed")
    assert region.mounts()
    ours = [pid for pid in processes.of_folder(region.folder) if processes.program(pid) == str(region.binary)]
    assert any("volume-mount" in processes.command(pid) for pid in ours)
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for pid in ours:
            processes.send(pid, number)
    until(lambda: not region.mounts(), BACK_S, "the mount is removed")
