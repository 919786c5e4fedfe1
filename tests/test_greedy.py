"""One greedy user hurts only itself: temporary files and logs count against its storage. The disk keeps a reserve."""

import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from harness import faults, roots, runbooks
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches
from harness.database import Database
from harness.ledger import Ledger
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import until

pytestmark = [
    pytest.mark.rotates("needs much data or load"),
    pytest.mark.takes_turns("engine"),
]

MIB = 1 << 20
STORAGE_MIB = 200
DISK_MIB = 1_000
RESERVE_MIB = DISK_MIB // 10
ENDED = "Sessions were ended, because temporary files took"
# Each takes a kilobyte of temporary files for a row.
POSTGRES_SORT = "select -g, repeat('x', 1000) || g from generate_series(1, {}) g order by 1"
MYSQL_SORT = "select a.n from wide a, wide b where b.n <= {} / 1000 order by concat(a.text, b.n) limit 1 offset 999999"


@pytest.fixture(scope="module")
def region(make_region):
    # As in a container, where root may not look into other accounts' processes.
    wrapper = ("setpriv", "--bounding-set", "-sys_ptrace") if faults.is_root() else ()
    region = make_region(storage_gib_bytes=STORAGE_MIB * MIB // 20, wrapper=wrapper)
    region.start()
    return region


@pytest.fixture(scope="module")
def rds(region):
    return Rds(region)


def make(region, engine, name, **more):
    rds = Rds(region)
    if engine.startswith("aurora"):
        clusters = (MysqlClusters if "mysql" in engine else Clusters)(region)
        clusters.create(name)
        return clusters.of_instance(f"{name}-1")
    if engine == "mysql":
        more["EngineVersion"] = roots.add_mysql(region, rds)
    kind = Database if engine == "postgres" else MysqlDatabase
    return kind(region, rds.create(name, Engine=engine, **{"BackupRetentionPeriod": 0, **more}))


def add_wide_table(database):
    """A thousand rows of a kilobyte."""
    database.ask("create table wide (n int primary key, text varchar(1000)) charset latin1")
    database.ask("insert into wide values " + ", ".join(f"({n}, repeat('x', 990))" for n in range(1, 1001)))


def write_binary_log(database, mib):
    with database.connect() as connection:
        for number in range(mib // 2):
            connection.execute("update wide set text = repeat(%s, 990)", (str(number % 10),))


def wait_status(rds, name, status):
    rds.wait(name, lambda found: found["DBInstanceStatus"] == status, status, 60)


@pytest.mark.parametrize("engine", ["postgres", "mariadb", "mysql", "aurora-postgresql", "aurora-mysql"])
def test_queries_fail_when_their_temporary_files_fill_the_storage(region, rds, engine):
    database = make(region, engine, f"{engine}-sorts")
    query = f"{POSTGRES_SORT} offset 999999"
    if "postgres" not in engine:
        add_wide_table(database)
        query = MYSQL_SORT
    with database.connect() as bystander, ThreadPoolExecutor() as pool:
        for run in [pool.submit(database.ask, query.format(1_000_000)) for _ in range(3)]:
            assert isinstance(run.exception(), database.ERRORS) and "timed out" not in str(run.exception())
        event = rds.wait_event(database.identifier, ENDED)
        assert "the DB instance's storage" in event
        assert int(re.search(r"(\d+) MiB", event)[1]) < 3 * STORAGE_MIB
        bystander.execute("create table after_it (n int primary key)")
    until(lambda: database.ask(query.format(10_000)) == [], 20, "a smaller query works", quiet=database.ERRORS)


def test_cursors_that_fit_one_by_one_count_together_and_the_largest_goes(region, rds):
    database = make(region, "postgres", "cursors")
    with ExitStack() as stack:
        largest, *others = sessions = [stack.enter_context(database.connect()) for _ in range(4)]
        for session, rows in zip(sessions, [90_000, 35_000, 35_000, 35_000], strict=True):
            session.execute(f"begin; declare c no scroll cursor for {POSTGRES_SORT.format(rows)}; fetch 1 c")
        rds.wait_event("cursors", ENDED)
        with pytest.raises(database.ERRORS):
            largest.execute("fetch 1 c")
        for session in others:
            session.execute("fetch 1 c")


def test_the_shared_files_of_a_parallel_query_count(region, rds):
    database = make(region, "postgres", "parallel")
    database.ask("create unlogged table wide as select n, repeat('x', 1000) from generate_series(1, 60000) n")
    database.ask("analyze wide")
    joins = " ".join(f"join wide t{n} on t{n}.n = t0.n + {n} and t{n}.repeat >= t0.repeat" for n in range(1, 7))
    query = f"select count(*) from wide t0 {joins}"
    with database.connect() as connection:
        connection.execute("set enable_mergejoin = off; set enable_nestloop = off; set parallel_setup_cost = 0")
        assert "Parallel Hash" in str(connection.execute(f"explain {query}").fetchall())
        with pytest.raises(database.ERRORS):
            connection.execute(query)
    rds.wait_event("parallel", ENDED)


def test_a_temporary_table_counts_and_its_unshrunk_file_ends_nobody_else(region, rds):
    database = make(region, "mariadb", "table")
    add_wide_table(database)
    with pytest.raises(database.ERRORS):
        database.ask("create temporary table large select a.text from wide a, wide b")
    # These run while the ended session's last growth shows.
    with database.connect() as session:
        for _ in range(20):
            assert list(session.execute(MYSQL_SORT.format(5_000))) == []
    rds.wait_event("table", ENDED)


def test_an_open_transactions_binary_log_counts(region, rds):
    database = make(region, "mariadb", "open")
    add_wide_table(database)
    with database.connect() as connection, pytest.raises(database.ERRORS):
        connection.execute("alter table wide add changes int default 0")
        connection.execute("begin")
        for _ in range(2 * STORAGE_MIB):
            connection.execute("update wide set changes = changes + 1")
    rds.wait_event("open", ENDED)
    assert database.one("select max(changes) from wide") == 0


def test_log_that_a_slot_holds_counts_until_the_slot_is_dropped(region, rds):
    database = make(region, "postgres", "slot")
    database.ask("select pg_create_physical_replication_slot('forgotten', true)")
    database.ask(f"select pg_logical_emit_message(true, '', repeat('x', {MIB})) from generate_series(1, 100)")
    database.ask(f"select pg_logical_emit_message(false, '', repeat('x', {MIB})) from generate_series(1, 100)")
    wait_status(rds, "slot", "storage-full")
    rds.wait_event("slot", "Logs take")
    database.ask("select pg_drop_replication_slot('forgotten')")
    wait_status(rds, "slot", "available")
    database.ask("create table after_it (n int)")


@pytest.mark.parametrize("engine", ["mariadb", "mysql"])
def test_binary_logs_count_while_retained_and_go_early_otherwise(region, rds, engine):
    name = f"{engine}-logs"
    # MySQL's own files and its undo log come to 220 MiB.
    database = make(region, engine, name, AllocatedStorage=30 if engine == "mysql" else 20)
    add_wide_table(database)
    database.ask("call mysql.rds_set_configuration('binlog retention hours', 24)")
    first = database.one("show binary logs")
    with pytest.raises(database.ERRORS):
        write_binary_log(database, 10 * STORAGE_MIB)
    wait_status(rds, name, "storage-full")
    assert database.one("show binary logs") == first
    database.ask("call mysql.rds_set_configuration('binlog retention hours', null)")
    wait_status(rds, name, "available")
    write_binary_log(database, STORAGE_MIB // 2)
    rds.wait_event(name, "Binary logs are removed early")
    until(lambda: sum(row[1] for row in database.ask("show binary logs")) < STORAGE_MIB * MIB, 30, "the logs fit")


def test_a_restore_works_after_binary_logs_went_early(region, rds):
    database = make(region, "mariadb", "archived", BackupRetentionPeriod=1)
    until(lambda: rds.describe("archived").get("LatestRestorableTime"), 60, "the first backup is there")
    add_wide_table(database)
    write_binary_log(database, STORAGE_MIB + 50)
    written = database.one("select unix_timestamp()") + 1
    rds.wait_event("archived", "Binary logs are removed early", 120)
    rds.wait("archived", lambda found: found["LatestRestorableTime"].timestamp() > written, "archived")
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceIdentifier="archived", TargetDBInstanceIdentifier="restored", UseLatestRestorableTime=True
    )
    restored = MysqlDatabase(region, rds.wait_available("restored"))
    assert restored.ask("checksum table wide") == database.ask("checksum table wide")


def test_saves_that_a_killed_cache_left_unfinished_are_removed(make_region):
    region = make_region()
    region.start()
    Caches(region).create_group("carts", replicas=0)
    region.stop()
    (save,) = region.data.rglob("dump.rdb")
    left = [shutil.copy(save, save.with_name(name)) for name in ("temp-7.rdb", "temp-rewriteaof-8.aof")]
    region.start()
    until(lambda: not any(map(os.path.exists, left)), 30, "they are removed")
    assert save.exists()


@pytest.fixture
def small_disk(make_region):
    """A region whose node in zone a has a small disk, and a function that leaves so many MiB of it free."""
    if not faults.is_root():
        pytest.skip("mounting a small file system needs root")
    region = make_region()
    folder = faults.node_folder(region, "us-east-1a")
    folder.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m,mode=0711", "quorate-test", folder], check=True)

    def leave_free(mib):
        with (folder / "filler").open("ab") as file:
            size = file.tell() + shutil.disk_usage(folder).free - mib * MIB
            file.truncate(size)
            os.posix_fallocate(file.fileno(), 0, size)

    try:
        region.start()
        yield region, leave_free
    finally:
        region.close(keep=True)
        subprocess.run(["umount", folder], check=True)


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_clients_leave_the_disks_reserve_alone(small_disk, engine):
    region, leave_free = small_disk
    rds, database = Rds(region), make(region, engine, "tight", AvailabilityZone="us-east-1a")
    database.ask("create table kept (n int)")
    if engine == "postgres":
        leave_free(3 * RESERVE_MIB)
        with pytest.raises(database.ERRORS):
            database.ask(POSTGRES_SORT.format(1_000_000))
        rds.wait_event("tight", "the host's disk has no space")
        database.wait("select count(*) from pg_ls_tmpdir()", 0)

    def refuses():
        try:
            database.ask("insert into kept values (1)")
        except database.ERRORS as error:
            return database.is_refusal(error)
        return False

    leave_free(RESERVE_MIB - 20)
    until(refuses, 20, "clients read only")
    rds.wait_event("tight", "free up space on the disk")
    database.ask("select * from kept")
    printed = runbooks.follow(region, "A disk is full")
    assert "storage-full" in printed and "free up space on the disk" in printed
    leave_free(3 * RESERVE_MIB)
    wait_status(rds, "tight", "available")
    database.ask("insert into kept values (2)")


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_a_standby_stops_before_its_disk_is_full(small_disk, engine):
    region, leave_free = small_disk
    rds, database = Rds(region), make(region, engine, "pair", AvailabilityZone="us-east-1a")
    rds.modify("pair", MultiAZ=True)
    _, standby = faults.wait_in_sync(region, "pair")
    with Ledger(database) as ledger:
        leave_free(RESERVE_MIB - 20)
        faults.wait_primary(region, "pair", standby)
        leave_free(4 * RESERVE_MIB)
        assert faults.wait_in_sync(region, "pair") == (standby, "us-east-1a")
        leave_free(RESERVE_MIB // 5)
        # The log that its return has retired gives way first.
        rds.wait_event("pair", "is removed early")
        leave_free(RESERVE_MIB // 5)
        rds.wait_event("pair", "was stopped, because that node's disk is nearly full")
        ledger.wait_for_more(20)
        leave_free(4 * RESERVE_MIB)
        faults.wait_in_sync(region, "pair")
        ledger.check()
