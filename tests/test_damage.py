"""Damaged and hung copies in a region on one machine."""

import concurrent.futures
import contextlib
import os
import signal
import urllib.request
from pathlib import Path

import pytest

from harness import faults, processes
from harness.aurora import Clusters
from harness.aws import Rds
from harness.blue_green import open_region
from harness.damage import content, flip, overwrite
from harness.damage_steps import (
    ROWS,
    assert_both_copies_have_all,
    copies,
    data_of,
    make_shop,
    retired,
    scrub_cleanly,
    shops,
    table_file,
    wait_rebuilt,
)
from harness.damage_subjects import MultiAzCluster
from harness.poll import holds, until
from harness.restores import wait_restorable

pytestmark = [pytest.mark.rotates("damages further copies"), pytest.mark.takes_turns("engine")]

ENGINES = ["postgres", "mariadb"]
PAGE = 8192
# Longer than it takes to find a hung primary.
WATCHED_S = 25


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(standby_replace_after_ms=600_000)
    region.start()
    return region


@pytest.fixture
def shop(rds, whole):
    with shops(rds) as make:
        yield make


def metric(region, name):
    page = urllib.request.urlopen(f"{region.env()['AWS_ENDPOINT_URL']}/metrics").read().decode()
    return sum(int(line.split()[-1]) for line in page.splitlines() if line.startswith(f"quorate_{name}{{"))


@pytest.mark.always("docs/design/damage.md: a damaged copy is rebuilt, and retired", only="postgres-primary")
@pytest.mark.parametrize("role", ["primary", "standby"])
@pytest.mark.parametrize("engine", ENGINES)
def test_a_scrub_has_a_copy_with_a_bad_page_rebuilt(region, rds, shop, engine, role):
    database = shop(engine)
    scrub_cleanly(database)
    file = table_file(database, role)
    flip(file, 100)
    scrub = region.run("scrub", database.identifier, check=False)
    assert (scrub.returncode, "page 0 of" in scrub.stdout) == (1, True), scrub
    rds.wait_event(database.identifier, "fails its checksum")
    wait_rebuilt(database)
    (old,) = [row for row in retired(database) if "fresh copy" in row["health"]]
    assert list(Path(old["files"]).rglob(file.name))
    until(lambda: metric(region, "node_retired_copies") > 0, 20, "the metrics count it")
    assert_both_copies_have_all(database)


@pytest.mark.parametrize("harm", ["zeroed", "short", "missing", "older", "commits"])
def test_pages_that_no_checksum_misses_are_found_by_the_other_copy(region, rds, shop, harm):
    database = shop()
    database.ask("create unlogged table notes as select 1 n")
    database.ask("delete from sales where n = %s", ROWS - 1)
    scrub_cleanly(database)
    file = table_file(database, "primary")
    before = content(file)
    database.ask("insert into sales values (%s, 'x')", ROWS - 1)
    scrub_cleanly(database)
    {
        "zeroed": lambda: overwrite(file, PAGE, bytes(PAGE)),
        "short": lambda: os.truncate(file, 2 * PAGE),
        "missing": file.unlink,
        "older": lambda: overwrite(file, 0, before),
        "commits": lambda: overwrite(data_of(database, "primary") / "pg_xact/0000", 0, bytes(100)),
    }[harm]()
    assert "missing or outdated" in region.run("scrub", database.identifier, check=False).stdout
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


@pytest.mark.parametrize("engine", ENGINES)
def test_tables_that_come_and_go_are_no_damage(region, rds, shop, engine):
    database = shop(engine)

    def scrub_twice():
        for _ in range(2):
            scrub_cleanly(database)

    with concurrent.futures.ThreadPoolExecutor() as pool, database.connect() as connection:
        scrubs = pool.submit(scrub_twice)
        while not scrubs.done():
            connection.execute("create table passing as select * from sales")
            connection.execute("update sales set note = reverse(note)")
            connection.execute("truncate table passing")
            connection.execute("drop table passing")
        scrubs.result()
    assert [event for event in rds.events(database.identifier) if "damaged" in event] == []


@pytest.mark.parametrize(
    ("harm", "finding"),
    [
        (Path.unlink, "shop.sales cannot be opened"),
        (lambda file: file.with_suffix(".frm").unlink(), "sales.frm is missing"),
        (lambda file: overwrite(file, 10 * PAGE, content(file)[8 * PAGE : 10 * PAGE]), "page 5 of shop/sales.ibd"),
        (lambda file: overwrite(file.parent / "../mysql/time_zone.frm", 0, bytes(512)), "mysql.time_zone cannot"),
        (lambda file: (file.parent / "../mysql/help_topic.frm").unlink(), "help_topic.frm is missing"),
    ],
    ids=["rows", "definition", "misplaced-page", "system-table", "system-definition"],
)
def test_a_table_that_mariadb_has_lost_is_found(region, rds, shop, harm, finding):
    database = shop("mariadb")
    file = table_file(database, "primary")
    region.stop()
    harm(file)
    region.start()
    region.run("wait", within=120)
    assert finding in region.run("scrub", database.identifier, check=False).stdout
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


@pytest.mark.parametrize("harm", [Path.unlink, lambda file: overwrite(file, 0, bytes(512))], ids=["missing", "zeroed"])
def test_a_standby_gets_in_sync_although_the_table_of_probes_is_damaged(region, shop, harm):
    database = shop("mariadb")
    file = data_of(database, "standby") / "mysql/rds_heartbeat2.frm"
    region.stop()
    harm(file)
    region.start()
    region.run("wait", within=120)
    _, standby = faults.wait_in_sync(region, database.identifier)
    Rds(region).api.reboot_db_instance(DBInstanceIdentifier=database.identifier, ForceFailover=True)
    until(lambda: faults.wait_in_sync(region, database.identifier)[0] == standby, 60, "the damaged copy leads")
    assert_both_copies_have_all(database)


def test_no_copy_is_given_up_for_one_that_is_damaged_elsewhere(region, shop):
    database = shop()
    database.ask("create table notes as select 1 n")
    scrub_cleanly(database)
    primary, _ = faults.wait_in_sync(region, database.identifier)
    flip(table_file(database, "standby"), 100)
    flip(data_of(database, "primary") / database.one("select pg_relation_filepath('notes')"), 100)
    assert region.run("scrub", database.identifier, check=False).stdout.count("fails its checksum") == 2
    until(lambda: metric(region, "node_damaged_copies") == 2, 30, "both nodes warn")
    assert "No other copy is known to be intact" in region.run("status").stdout
    assert (faults.zone_of(region, database.identifier, "primary"), retired(database)) == (primary, [])


def test_a_table_whose_file_goes_back_is_found_before_the_start(region, rds, shop):
    database = shop("mariadb")
    file = table_file(database, "primary")
    database.ask("delete from sales where n = 1")
    region.stop()
    before = content(file)
    region.start()
    database.wait("insert into sales values (1, 'x') returning n", 1, 60)
    faults.wait_in_sync(region, database.identifier)
    region.stop()
    overwrite(file, 0, before)
    region.start()
    rds.wait_event(database.identifier, "sales.ibd is missing or outdated")
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


def test_mysql_finds_a_file_that_goes_back_before_its_version_is_recorded(make_region):
    region = open_region(make_region, "mysql", ["8.4"], standby_replace_after_ms=600_000)
    database = make_shop(Rds(region), "shop", "mysql")
    database.ask("delete from sales where n = 1")
    file = table_file(database, "primary")
    region.stop()
    before = {path: content(path) for path in (file, file.parents[2] / "checkpoint.json")}
    region.start()
    database.serves()
    faults.wait_in_sync(region, "shop")
    database.ask("insert into sales values (1, 'x')")
    region.stop()
    for path, earlier in before.items():
        path.write_bytes(earlier)
    region.start()
    Rds(region).wait_event("shop", "sales.ibd is missing or outdated")
    wait_rebuilt(database)
    assert_both_copies_have_all(database)
    region.close()


def test_a_file_that_no_backup_could_read_is_mended(shop):
    database = shop()
    file = next(data_of(database, "primary").glob("global/*_vm"))
    file.chmod(0)
    scrub_cleanly(database)
    assert file.stat().st_mode & 0o777 == 0o600


def test_a_client_that_meets_a_bad_page_has_it_mended(region, rds, shop):
    database = shop()
    file = table_file(database, "primary")
    region.stop()
    flip(file, 100)
    region.start()
    database.serves(60)
    with pytest.raises(database.ERRORS, match="invalid page"):
        database.ask("select count(note) from sales")
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


def test_a_clusters_second_standby_leads_if_it_alone_is_intact(region, whole):
    cluster = MultiAzCluster(region, "triple", "postgres")
    database = cluster.database
    database.ask("create table notes as select generate_series(1, 500) n")
    scrub_cleanly(database)
    name = database.one("select pg_relation_filepath('notes')")
    for row in copies(region, "triple"):
        if row["health"] != "not in sync":
            flip(next(region.node_folder(row["node"]).glob(f"members/*/data/{name}")), 100)
    assert region.run("scrub", "triple", check=False).stdout.count("fails its checksum") == 2
    until(lambda: sum("fresh copy" in row["health"] for row in retired(database)) == 2, 180, "both are rebuilt")
    database.wait("select count(*) from notes", 500, 60)
    cluster.delete()
    until(lambda: not cluster.clusters.api.describe_db_clusters()["DBClusters"], 60, "the cluster is gone")


def test_multi_az_can_be_called_off_while_the_only_copy_has_a_bad_page(region, rds, shop):
    database = shop(MultiAZ=False, BackupRetentionPeriod=0)
    scrub_cleanly(database)
    flip(table_file(database, "primary"), 100)
    assert "fails its checksum" in region.run("scrub", database.identifier, check=False).stdout
    rds.api.modify_db_instance(DBInstanceIdentifier=database.identifier, MultiAZ=True, ApplyImmediately=True)
    until(lambda: "copy the data from" in region.run("status").stdout, 30, "the standby says why it waits")
    assert not rds.modify(database.identifier, MultiAZ=False)["MultiAZ"]


def wait_checkpoint_recorded(database, role):
    scrub_cleanly(database)
    record, redo = data_of(database, role).parent / "checkpoint.json", "select (redo_lsn - '0/0')::bigint"
    redo = database.one(f"{redo} from pg_control_checkpoint()")
    until(lambda: f'"redo":{redo},'.encode() in content(record), 20, "the checkpoint is recorded")


def test_a_standby_leads_although_tables_were_dropped_since_its_checkpoint(region, rds, shop):
    database = shop()
    for name in ("early", "late"):
        database.ask(f"create table {name} as select * from sales")
    wait_checkpoint_recorded(database, "standby")
    primary, standby = faults.wait_in_sync(region, database.identifier)
    database.ask("drop table early")
    # The agent checks the lengths every ten seconds, and then searches only the later WAL.
    holds(lambda: not any("damaged" in it for it in rds.events(database.identifier)), 12, "no damage", pause=1)
    database.ask("truncate late")
    region.zone("kill", primary)
    faults.wait_primary(region, database.identifier, standby)
    database.wait("select count(*) from sales", ROWS, 60)
    region.zone("start", primary)
    faults.wait_in_sync(region, database.identifier)
    assert [event for event in rds.events(database.identifier) if "damaged" in event] == []


@pytest.mark.parametrize("harm", ["short", "commits"])
def test_a_standby_that_has_lost_pages_hands_back_instead_of_leading(region, rds, shop, harm):
    database = shop()
    wait_checkpoint_recorded(database, "standby")
    if harm == "short":
        os.truncate(table_file(database, "standby"), PAGE)
    else:
        overwrite(data_of(database, "standby") / "pg_xact/0000", 0, bytes(PAGE))
    rds.wait_available(database.identifier)
    rds.api.reboot_db_instance(DBInstanceIdentifier=database.identifier, ForceFailover=True)
    rds.wait_event(database.identifier, "missing or outdated")
    wait_rebuilt(database)
    assert_both_copies_have_all(database)


@pytest.mark.parametrize("harm", ["base/*/pg_filenode.map", "pg_twophase/*"])
def test_a_primary_that_has_lost_a_small_file_does_not_lead_again(region, rds, shop, harm):
    group = {"DBParameterGroupName": f"lost-{harm[:2]}"}
    (version,) = rds.api.describe_db_engine_versions(Engine="postgres", DefaultOnly=True)["DBEngineVersions"]
    rds.api.create_db_parameter_group(
        **group, DBParameterGroupFamily=version["DBParameterGroupFamily"], Description="-"
    )
    setting = {"ParameterName": "max_prepared_transactions", "ParameterValue": "5", "ApplyMethod": "pending-reboot"}
    rds.api.modify_db_parameter_group(**group, Parameters=[setting])
    database = shop(**group)
    with database.connect() as connection:
        for statement in ("begin", "delete from sales where n = 1", "prepare transaction 'late'"):
            connection.execute(statement)
    wait_checkpoint_recorded(database, "primary")
    files = list(data_of(database, "primary").glob(harm))
    region.stop()
    for file in files:
        file.unlink()
    region.start()
    wait_rebuilt(database)
    database.ask("rollback prepared 'late'")
    assert_both_copies_have_all(database)


def test_an_only_copy_may_lose_what_was_dropped_but_nothing_else(region, rds, shop):
    database = shop(MultiAZ=False)
    for statement in ("create database other", *(f"create table t{n} as select * from sales" for n in range(4))):
        database.ask(statement)
    zone, file = faults.zone_of(region, database.identifier, "primary"), table_file(database, "primary")
    wait_checkpoint_recorded(database, "primary")
    for statement in ("drop table t0", "truncate t1", "delete from t2", "vacuum t2", "vacuum full t3"):
        database.ask(statement)
    region.zone("kill", zone)
    region.zone("start", zone)
    database.wait("select count(*) from t3", ROWS, 60)
    assert [event for event in rds.events(database.identifier) if "damaged" in event] == []
    region.stop()
    os.truncate(file, PAGE)
    region.start()
    rds.wait_event(database.identifier, f"{file.name} is missing or outdated")
    rds.wait(database.identifier, lambda found: found["DBInstanceStatus"] == "failed", "failed")


def damage_only_log(database):
    """Kills the only copy's zone, and damages a commit in the middle of its WAL. Returns the node."""
    region = database.region
    member, data = faults.member(region, database.identifier, "primary"), data_of(database, "primary")
    # At the boundary of a segment, where a backup leaves the log, the server would name the previous file.
    database.ask("insert into sales values (%s, 'x')", ROWS)
    ((name, offset),) = database.ask("select * from pg_walfile_name_offset(pg_current_wal_lsn())")
    for number in range(ROWS + 1, ROWS + 50):
        database.ask("insert into sales values (%s, 'x')", number)
    end = database.one("select (pg_current_wal_flush_lsn() - '0/0')::bigint")
    until(lambda: int(content(data.parent / "flushed").split()[2]) >= end, 10, "the position is recorded")
    if Rds(region).describe(database.identifier)["BackupRetentionPeriod"]:
        wait_restorable(Rds(region), database.identifier)
    region.zone("kill", member["zone"])
    flip(data / "pg_wal" / name, offset + 1000)
    region.zone("start", member["zone"])
    return member["node"]


def test_an_only_copys_log_is_mended_from_the_archive(region, rds, shop):
    database = shop(MultiAZ=False)
    wait_restorable(rds, database.identifier)
    damage_only_log(database)
    rds.wait_event(database.identifier, "mended from the archive")
    database.wait("select count(*) from sales", ROWS + 50, 60)


def test_an_only_copy_that_would_recover_short_waits_for_the_operator(region, rds, shop):
    database = shop(MultiAZ=False, BackupRetentionPeriod=0)
    node = damage_only_log(database)
    rds.wait_event(database.identifier, "bytes of its log cannot be replayed")
    rds.wait(database.identifier, lambda found: found["DBInstanceStatus"] == "failed", "failed")
    shown = region.run("copies", database.identifier, "--continue-from", node, check=False)
    assert (shown.returncode, "--accept-loss" in shown.stderr, rds.status(database.identifier)) == (1, True, "failed")
    region.run("copies", database.identifier, "--continue-from", node, "--accept-loss")
    database.serves(60)
    assert ROWS <= database.one("select count(*) from sales") < ROWS + 50


def stop_engine(database):
    """Stops the primary's engine without ending it, and leaves its guard and its node alone."""
    data = data_of(database, "primary")
    for pid in processes.of_folder(data.parent):
        if processes.program(pid).endswith(("postgres", "mariadbd")):
            processes.send(pid, signal.SIGSTOP)


@pytest.mark.parametrize("engine", ENGINES)
def test_a_hung_primary_fails_over(region, rds, shop, engine):
    database = shop(engine)
    _, standby = faults.wait_in_sync(region, database.identifier)
    stop_engine(database)
    faults.wait_primary(region, database.identifier, standby, within=30)
    rds.wait_event(database.identifier, "was hung")
    database.wait("select count(*) from sales", ROWS, 30)


def test_a_standby_whose_replay_hangs_is_killed(region, rds, shop):
    database = shop()
    data = data_of(database, "standby")
    (replay,) = [pid for pid in processes.of_folder(data.parent) if "startup" in str(processes.command(pid))]
    processes.send(replay, signal.SIGSTOP)
    database.ask("update sales set note = 'later'")
    rds.wait_event(database.identifier, "was hung", within=90)
    assert_both_copies_have_all(database)


@pytest.mark.parametrize("engine", ENGINES)
def test_the_reboot_of_a_hung_engine_ends(region, rds, shop, engine):
    database = shop(engine, MultiAZ=False)
    stop_engine(database)
    rds.api.reboot_db_instance(DBInstanceIdentifier=database.identifier)
    rds.wait_available(database.identifier)
    database.wait("select count(*) from sales", ROWS, 30)


@pytest.mark.parametrize("engine", ENGINES)
def test_a_lock_queue_that_fills_all_connections_is_no_hang(region, rds, shop, engine):
    database = shop(engine)
    epoch = faults.member(region, database.identifier, "primary")["epoch"]
    with concurrent.futures.ThreadPoolExecutor(500) as pool, contextlib.ExitStack() as clients:
        holder = clients.enter_context(database.connect())
        holder.execute("begin")
        holder.execute("update sales set note = 'held' where n = 1")
        waiting = []
        with pytest.raises(database.ERRORS, match=r"(?i)too many|slots are reserved"):
            while True:
                client = clients.enter_context(
                    database.connect(**({} if engine == "postgres" else {"read_timeout": 90}))
                )
                waiting.append(pool.submit(client.execute, "update sales set note = 'next' where n = 1"))
        holds(
            lambda: faults.member(region, database.identifier, "primary")["epoch"] == epoch,
            WATCHED_S,
            "the primary stays",
            pause=1,
        )
        holder.execute("commit")
        concurrent.futures.wait(waiting)
    assert [event for event in rds.events(database.identifier) if "hung" in event] == []


def test_the_metrics_say_that_a_hung_primary_takes_no_writes(region, rds, shop):
    database = shop(MultiAZ=False)
    until(lambda: metric(region, "resource_takes_writes") == 1, 20, "it takes writes")
    stop_engine(database)
    until(lambda: metric(region, "resource_takes_writes") == 0, 30, "it takes none")
    until(lambda: metric(region, "resource_takes_writes") == 1, 60, "it takes writes again")


def test_a_writer_whose_mount_hangs_is_replaced(region, whole):
    clusters = Clusters(region)
    clusters.create("orders")
    database = clusters.database("orders")
    database.ask("create table sales as select 1 n")
    children = [pid for pid in processes.pids() if "volume-mount" in processes.command(pid)]
    mounts = [pid for pid in children if processes.parent(pid) in processes.of_folder(region.data)]
    assert mounts
    for pid in mounts:
        processes.send(pid, signal.SIGSTOP)
    until(lambda: not any(map(processes.runs, mounts)), 30, "the mounts are killed")
    database.wait("insert into sales values (2) returning n", 2, 60)
    clusters.delete("orders")
