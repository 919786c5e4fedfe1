"""Aurora PostgreSQL's readers move onto newer views while they run, and take the volume over without a restart.

Buffers, overlays and protection groups are tiny, so that pages leave memory and views move all the time.
"""

import os
import random
import signal
import time

import pytest

from harness import faults, roots
from harness.aurora import Clusters, ask_as_admin, check_pages, check_pages_of_reader
from harness.ledger import Ledger
from harness.poll import until
from harness.rounds import rounds, seed

NAME = "shared"
BACK_S = 120
OVERLAY_BYTES = 32 << 20
ROUNDS = rounds(short=2)
TABLES = ("one", "two", "three")
STARTED = "select pg_postmaster_start_time()"
FILL = "insert into {t} select n, {k}, repeat(md5(n::text), 30) from generate_series({k}, {k} + 2500) n"
CREATE = "create table {t} (n int, k int, body text); create index on {t} (n)"
CHANGES = (
    FILL,
    FILL,
    "update {t} set k = {k} where n % 3 = {k} % 3",
    "delete from {t} where n > {k}",
    "begin; update {t} set k = -1; rollback",
    "begin; select from {t} for share; savepoint s; select from {t} for update; commit",
    "vacuum {t}",
    "vacuum freeze {t}",
    "vacuum full {t}",
    "reindex table {t}",
    f"truncate {{t}}; {FILL}",
    f"drop table {{t}}; {CREATE}; {FILL}",
    "checkpoint",
)
DIGEST = "select " + " || ".join(
    f"(select concat(count(*), ' ', sum(hashtext({table}::text)), ' ') from {table})" for table in TABLES
)

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.rotates("plays further failovers"),
    pytest.mark.takes_turns("clusters"),
]


@pytest.fixture(scope="module", params=["host", "newest"])
def clusters(request, make_region):
    region = make_region(aurora_overlay_bytes=OVERLAY_BYTES, aurora_group_bytes=128 << 20)
    region.start()
    clusters = Clusters(region)
    if request.param == "newest":
        region.run("engine", "add", "--root", str(roots.made("sid-postgres")))

    def offered():
        versions = clusters.api.describe_db_engine_versions(Engine=clusters.ENGINE)["DBEngineVersions"]
        return [found for found in versions if request.param == "host" or found["EngineVersion"].startswith("18")]

    version = until(offered, BACK_S, "the engine is offered")[-1]
    group = {"DBClusterParameterGroupName": "small"}
    family = version["DBParameterGroupFamily"]
    clusters.api.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=family, Description="few buffers")
    settings = {"shared_buffers": "512", "max_prepared_transactions": "5"}
    parameters = [
        {"ParameterName": name, "ParameterValue": value, "ApplyMethod": "pending-reboot"}
        for name, value in settings.items()
    ]
    clusters.api.modify_db_cluster_parameter_group(**group, Parameters=parameters)
    clusters.create(NAME, members=3, EngineVersion=version["EngineVersion"], **group)
    for table in TABLES:
        clusters.database(NAME).ask(CREATE.format(t=table))
    yield clusters
    # A reader that meets a bad page restarts, and then has the right rows.
    logs = region.data.glob("regions/*/nodes/*/clusters/*/log/postgres.log")
    assert not [line for log in logs for line in log.read_text().splitlines() if "invalid page" in line]
    region.close(keep=bool(os.environ.get("QUORATE_KEEP")))


@pytest.fixture
def writer(clusters):
    """The writer's endpoint, of a cluster whose readers can all be promoted."""
    settle(clusters)
    return clusters.database(NAME)


def settle(clusters):
    clusters.wait_running(NAME, BACK_S)
    clusters.database(NAME).serves(BACK_S)
    clusters.database(NAME).ask("checkpoint")
    assert_readers_equal(clusters)


def churn(database, chance, count):
    with database.connect() as session:
        for _ in range(count):
            session.execute(chance.choice(CHANGES).format(t=chance.choice(TABLES), k=chance.randrange(10_000)))


def assert_readers_equal(clusters):
    writer = clusters.database(NAME)
    expected, end = writer.one(DIGEST), writer.one("select pg_current_wal_flush_lsn()::text")
    for reader in map(clusters.of_instance, clusters.readers(NAME)):
        reader.wait(f"select pg_last_wal_replay_lsn() >= '{end}'", True, BACK_S)
        assert reader.one(DIGEST) == expected


def taken_bytes(clusters, pattern):
    return [file.stat().st_blocks * 512 for file in clusters.region.data.glob(f"regions/*/nodes/*/{pattern}")]


def fail_over(clusters, to):
    """Whether the reader became the writer without a restart."""
    started = clusters.of_instance(to).one(STARTED)
    clusters.api.failover_db_cluster(DBClusterIdentifier=NAME, TargetDBInstanceIdentifier=to)
    clusters.wait_writer(NAME, to)
    return clusters.database(NAME).one(STARTED) == started


def test_a_session_outlasts_writes_of_several_times_the_overlay(clusters, writer):
    reader = clusters.of_instance(clusters.readers(NAME)[0])
    writer.ask("create table bulk (body text)")
    with reader.connect() as session:
        for _ in range(10):
            writer.ask("insert into bulk select repeat(md5(n::text), 30) from generate_series(1, 8000) n")
        assert_readers_equal(clusters)
        until(lambda: max(taken_bytes(clusters, "clusters/*/overlay")) < OVERLAY_BYTES, BACK_S, "own pages go")
        assert session.execute("select count(*), count(distinct body) from bulk").fetchone() == (80_000, 8_000)
    writer.ask("drop table bulk")


@pytest.mark.timeout(120 + 120 * ROUNDS)
def test_readers_take_over_running_and_the_volume_recovers_to_the_same_rows(clusters, writer):
    chance, region = random.Random(seed()), clusters.region
    for number in range(ROUNDS):
        settle(clusters)
        started = {name: clusters.of_instance(name).one(STARTED) for name in clusters.readers(NAME)}
        zone = clusters.zone(clusters.writer(NAME))
        with Ledger(writer) as ledger:
            churn(writer, chance, 40)
            expected = writer.one(DIGEST)
            region.zone("kill", zone)
            ledger.wait_for_more(20)
            assert {name: clusters.of_instance(name).one(STARTED) for name in started} == started
            assert writer.one(DIGEST) == expected
            region.zone("start", zone)
            if number % 2:
                # Most often before the new writer's first checkpoint.
                faults.kill_all_nodes_and_start_them(region)
                writer.serves(BACK_S)
                assert writer.one(DIGEST) == expected
            ledger.check()
        check_pages(writer)
    settle(clusters)
    for name in clusters.readers(NAME):
        check_pages_of_reader(clusters.of_instance(name))


def test_a_reader_gets_the_log_that_never_reached_it_from_the_volume(clusters, writer):
    name = clusters.readers(NAME)[0]
    writer.ask("set aurora.log_unlogged_tables = off; create unlogged table fleeting as select 1 as n")
    senders = ask_as_admin(writer, "select pid from pg_stat_replication").split()
    for sender in senders:
        os.kill(int(sender), signal.SIGSTOP)
    writer.ask("create table late as select 1 as n")
    ask_as_admin(writer, "select pg_switch_wal()")
    writer.ask("begin; insert into late values (2); prepare transaction 'undecided'")
    assert fail_over(clusters, name)
    writer.ask("commit prepared 'undecided'")
    assert writer.ask("select sum(n), (select count(*) from fleeting) from late") == [(3, 0)]
    writer.wait("show wal_keep_size", "1GB")
    writer.wait("show restart_after_crash", "on")


def test_a_replication_slot_survives_because_the_reader_restarts(clusters, writer):
    ask_as_admin(writer, "select pg_create_physical_replication_slot('kept', true)")
    assert not fail_over(clusters, clusters.readers(NAME)[0])
    assert writer.ask("select slot_name from pg_replication_slots") == [("kept",)]
    ask_as_admin(writer, "select pg_drop_replication_slot('kept')")


def test_a_busy_writer_checkpoints_only_once_a_reader_has_to_start(clusters, writer):
    backlog = "select pg_current_wal_lsn() - redo_lsn from pg_control_checkpoint()"
    age_s = "select extract(epoch from now() - checkpoint_time) from pg_control_checkpoint()"
    writer.ask("create table busy (body text)")
    with writer.connect() as session:

        def write_and_ask(question):
            session.execute("insert into busy select repeat(md5(n::text), 30) from generate_series(1, 100) n")
            return session.execute(question).fetchone()[0]

        until(lambda: write_and_ask(backlog) > 20 << 20 and write_and_ask(age_s) > 12, BACK_S, "checkpoints stay away")
        name = clusters.readers(NAME)[0]
        end = write_and_ask("select pg_current_wal_lsn()::text")
        clusters.api.reboot_db_instance(DBInstanceIdentifier=name)
        is_past = f"select redo_lsn >= '{end}' from pg_control_checkpoint()"
        until(lambda: write_and_ask(is_past), BACK_S, "the writer checkpoints")
    clusters.of_instance(name).wait(is_past, True, BACK_S)
    writer.ask("drop table busy")


def test_readers_get_quick_commits_in_batches(writer):
    writer.ask("create table quick (n int)")
    sent = "select sent_lsn from pg_stat_replication order by pid limit 1"
    with writer.connect() as session:
        began, positions = time.monotonic(), set()
        for _ in range(300):
            session.execute("insert into quick values (1)")
            positions.add(session.execute(sent).fetchone()[0])
        took = time.monotonic() - began
    assert 1 < len(positions) <= took / 0.01 + 10


def test_an_idle_writer_checkpoints_long_before_its_timeout(writer):
    # The fixture's checkpoint has just restarted the engine's own 5 minutes.
    start = writer.one("select pg_current_wal_lsn()::text")
    writer.ask(FILL.format(t=TABLES[0], k=0))
    writer.wait(f"select redo_lsn > '{start}'::pg_lsn + 1e6 from pg_control_checkpoint()", True, 30)
    assert writer.one("show wal_segment_size") == "4MB"


def test_temporary_files_stay_out_of_the_volume(clusters, writer):
    with writer.connect() as session:
        session.execute("set work_mem = 64; declare held cursor with hold for select generate_series(1, 200000)")
        assert sum(taken_bytes(clusters, "clusters/*/temporary/*")) > 1 << 20


def test_a_killed_zone_leaves_no_mount(clusters, writer):
    region, zone = clusters.region, clusters.zone(clusters.readers(NAME)[0])
    assert any(zone in place for place in region.mounts())
    region.zone("kill", zone)
    assert not any(zone in place for place in region.mounts())
    region.kill()
    until(lambda: not region.mounts(), BACK_S, "all mounts end with `quorate up`")
