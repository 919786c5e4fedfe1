"""Read replicas: they follow, refuse writes, follow a new primary, and become instances of their own."""

import concurrent.futures
import signal

import psycopg
import pytest
from harness import faults, raw
from harness.aws import error_of
from harness.database import Database
from harness.faults import wait_in_sync, wait_primary
from harness.ledger import Ledger
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = pytest.mark.rotates("plays further failovers")

SOURCE = "source"


@pytest.fixture(scope="module")
def source(region, rds):
    """A Multi-AZ source with one replica, `copy`."""
    return Database(region, rds.create(SOURCE, MultiAZ=True))


@pytest.fixture(scope="module")
def copy(region, rds, source):
    source.ask("create table stock (id int primary key)")
    source.ask("insert into stock select generate_series(1, 100)")
    taken = {row["zone"] for row in region.members(SOURCE)}
    zone = next(row["zone"] for row in region.zones() if row["zone"] not in taken)
    return Database(region, rds.replica("copy", SOURCE, AvailabilityZone=zone))


def count(database, table="stock"):
    return database.one(f"select count(*) from {table}")


def test_a_replica_is_described_as_one(rds, copy):
    found = rds.describe("copy")
    assert found["ReadReplicaSourceDBInstanceIdentifier"] == SOURCE
    assert rds.describe(SOURCE)["ReadReplicaDBInstanceIdentifiers"] == ["copy"]
    status = found["StatusInfos"][0]
    assert (status["StatusType"], status["Status"], status["Normal"]) == ("read replication", "replicating", True)


@pytest.mark.always("README: read replicas")
def test_a_replica_is_readable_and_refuses_writes(copy, source):
    assert count(copy) == 100
    source.ask("insert into stock values (101)")
    copy.wait("select count(*) from stock", 101)
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        copy.ask("insert into stock values (102)")
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        copy.ask("create table own (id int)")


def test_a_replicas_lag_is_shown(region, copy):
    def lag():
        row = faults.member(region, "copy", "replica")
        return row["lag_bytes"] is not None and row["lag_ms"] is not None

    until(lag, 20, "the lag in bytes and in time")
    table = region.run("status").stdout
    assert "copy" in table and "replica" in table

    def measured():
        page = raw.send(region, method="GET", path="/metrics").body
        lines = [line for line in page.splitlines() if 'id="copy"' in line]
        return {"quorate_member_lag_bytes", "quorate_member_lag_milliseconds"} <= {line.split("{")[0] for line in lines}

    until(measured, 20, "the lag among the metrics")


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_planned_failovers_under_load_leave_no_replica_ahead(region, rds, engine):
    kind, name = Database if engine == "postgres" else MysqlDatabase, f"busy-{engine}"
    busy = kind(region, rds.create(name, Engine=engine, MultiAZ=True))
    replica = kind(region, rds.replica(f"{name}-copy", name))
    with Ledger(busy) as ledger:
        for _ in range(4):
            _, standby = wait_in_sync(region, name)
            rds.wait_available(name)
            rds.api.reboot_db_instance(DBInstanceIdentifier=name, ForceFailover=True)
            wait_primary(region, name, standby)
            ledger.wait_for_more(20)
            # Sooner than a fresh copy is begun.
            newer = f"select count(*) >= {count(busy, 'ledger')} from ledger"
            replica.wait(newer, True, within=10)
    for gone in (f"{name}-copy", name):
        rds.delete(gone)


def test_a_replica_follows_the_new_primary_by_itself(region, rds, source, copy):
    primary, standby = wait_in_sync(region, SOURCE)
    with Ledger(source) as ledger:
        faults.kill_zone(region, primary)
        wait_primary(region, SOURCE, standby)
        ledger.wait_for_more(20)
        region.zone("start", primary)
        wait_in_sync(region, SOURCE)
        verdict = ledger.check()
        rows = count(source, "ledger")
        copy.wait("select count(*) from ledger", rows, within=60)
        ledger.compare(copy).assert_clean()
    assert verdict.acknowledged <= rows
    assert rds.status("copy") == "available"


def test_a_replica_catches_up_after_its_zone_was_away(region, source, copy):
    zone = faults.zone_of(region, "copy", "replica")
    assert zone != faults.zone_of(region, SOURCE, "primary")
    faults.kill_zone(region, zone)

    def stocked():
        source.ask("insert into stock select generate_series(1000, 1999) on conflict do nothing")
        return True

    try:
        # The source's standby may have been there too: the source may be cut off before it goes on alone.
        until(stocked, 30, "the source takes rows", quiet=source.ERRORS)
    finally:
        region.zone("start", zone)
    copy.wait("select count(*) from stock where id >= 1000", 1000, within=60)
    wait_in_sync(region, SOURCE)


def test_replicas_stand_in_line_to_a_depth(rds, source, copy):
    """A replica of a replica of a replica is the last in a line."""
    code, _, message = error_of(rds.api.create_db_instance_read_replica, DBInstanceIdentifier="c2",
                                SourceDBInstanceIdentifier="copy")
    assert code == "InvalidDBInstanceState" and "backup" in message.lower()
    rds.modify("copy", BackupRetentionPeriod=1)
    second = Database(rds.region, rds.replica("second", "copy"))
    rds.modify("second", BackupRetentionPeriod=1)
    third = Database(rds.region, rds.replica("third", "second"))
    rds.modify("third", BackupRetentionPeriod=1)
    code, _, message = error_of(rds.api.create_db_instance_read_replica, DBInstanceIdentifier="fourth",
                                SourceDBInstanceIdentifier="third")
    assert code == "InvalidDBInstanceState" and "3" in message
    source.ask("insert into stock values (5000)")
    for database in (second, third):
        database.wait("select count(*) from stock where id = 5000", 1)
    assert "fourth" not in rds.identifiers()


def test_a_replica_goes_on_when_its_source_is_given_more_connections(rds, source, copy):
    """PostgreSQL stops to apply the log of a primary that has more than its follower; started again, it has as much."""
    has = int(source.one("show max_connections"))
    group = {"DBParameterGroupName": "more"}
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily="postgres15", Description="more connections")
    value = {"ParameterName": "max_connections", "ParameterValue": str(has + 50), "ApplyMethod": "pending-reboot"}
    rds.api.modify_db_parameter_group(**group, Parameters=[value])
    rds.modify(SOURCE, **group)
    rds.api.reboot_db_instance(DBInstanceIdentifier=SOURCE)
    source.wait("select setting::int from pg_settings where name = 'max_connections'", has + 50, within=60)
    source.ask("create table noted (id int); insert into noted values (1)")
    for name in ("copy", "second", "third"):
        replica = Database(rds.region, rds.describe(name))
        replica.wait("select count(*) from noted", 1, within=60)
        assert int(replica.one("show max_connections")) == has + 50


def test_a_source_with_replicas_is_not_stopped(rds, copy):
    assert error_of(rds.api.stop_db_instance, DBInstanceIdentifier=SOURCE)[0] == "InvalidDBInstanceState"


def test_a_replica_is_promoted_under_load(region, rds, source, copy):
    """It becomes writable on its own, has no row that the source never had, and leaves the source alone."""
    with Ledger(source) as ledger:
        ledger.wait_for_more(20)
        rds.api.promote_read_replica(DBInstanceIdentifier="copy", BackupRetentionPeriod=1)
        found = rds.wait(
            "copy",
            lambda found: found["DBInstanceStatus"] == "available"
            and "ReadReplicaSourceDBInstanceIdentifier" not in found,
            "an instance of its own",
        )
        assert found["Endpoint"]["Port"] == copy.port
        before = ledger.acknowledged()
        ledger.wait_for_more(20)
        ledger.check()
    copy.serves()
    copy.ask("create table own (id int)")
    copy.ask("insert into own values (1)")
    verdict = ledger.compare(copy)
    assert verdict.repeated == [] and verdict.never_tried == []
    assert count(copy, "ledger") <= count(source, "ledger")
    assert before < ledger.acknowledged()
    assert rds.describe(SOURCE)["ReadReplicaDBInstanceIdentifiers"] == []
    code, _, _ = error_of(rds.api.promote_read_replica, DBInstanceIdentifier="copy")
    assert code == "InvalidDBInstanceState"


def test_replicas_of_a_promoted_replica_follow_it(rds, copy):
    second = Database(rds.region, rds.describe("second"))
    second.wait("select count(*) from own", 1, within=60)
    third = Database(rds.region, rds.describe("third"))
    third.wait("select count(*) from own", 1, within=60)


def test_deleting_the_source_promotes_its_replicas(rds, copy):
    """As in RDS: the replicas live on as instances of their own."""
    second = Database(rds.region, rds.describe("second"))
    rds.delete("copy")
    rds.wait(
        "second",
        lambda found: found["DBInstanceStatus"] == "available"
        and "ReadReplicaSourceDBInstanceIdentifier" not in found,
        "an instance of its own",
    )
    second.serves()
    second.ask("insert into own values (2)")
    third = Database(rds.region, rds.describe("third"))
    third.wait("select count(*) from own", 2, within=60)
    for name in ("third", "second"):
        rds.delete(name)


def test_a_replica_outlives_its_source(region, rds):
    """The source's zone stays away: the replica is the last copy. It serves reads, keeps what it has, and is promoted."""
    lone = Database(region, rds.create("lone", AvailabilityZone="us-east-1c"))
    lone.ask("create table stock (id int)")
    lone.ask("insert into stock select generate_series(1, 100)")
    keeper = Database(region, rds.replica("keeper", "lone", AvailabilityZone="us-east-1b"))
    keeper.wait("select count(*) from stock", 100)
    faults.kill_zone(region, "us-east-1c")

    def tried_in_vain():
        assert count(keeper) == 100
        return "a fresh copy could not be made" in (faults.member(region, "keeper", "replica")["detail"] or "")

    until(tried_in_vain, 60, "the replica has looked for another copy of its source", pause=0.5)
    rds.api.promote_read_replica(DBInstanceIdentifier="keeper")
    keeper.wait("select pg_is_in_recovery()", False)
    keeper.ask("insert into stock values (101)")
    assert count(keeper) == 101
    region.zone("start", "us-east-1c")
    rds.wait_available("keeper")
    for name in ("keeper", "lone"):
        rds.delete(name)


def test_a_replica_whose_source_lost_its_log_is_copied_afresh(region, rds):
    """It cannot go on from where it is. It serves what it has until the fresh copy is whole."""
    source = Database(region, rds.create("trimmed", AvailabilityZone="us-east-1a"))
    source.ask("create table stock (id int)")
    group = {"DBParameterGroupName": "short-log"}
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily="postgres15", Description="keeps little log")
    values = {"max_slot_wal_keep_size": 1, "wal_keep_size": 0, "min_wal_size": 32, "max_wal_size": 32}
    parameters = [
        {"ParameterName": name, "ParameterValue": str(value), "ApplyMethod": "immediate"} for name, value in values.items()
    ]
    rds.api.modify_db_parameter_group(**group, Parameters=parameters)
    replica = Database(region, rds.replica("behind", "trimmed", AvailabilityZone="us-east-1b"))
    replica.wait("select count(*) from stock", 0)
    # With so little log, two copies at once would end each other's streams.
    saved = rds.api.get_waiter("db_snapshot_available")
    saved.wait(DBInstanceIdentifier="trimmed", WaiterConfig={"Delay": 1, "MaxAttempts": 90})
    rds.modify("trimmed", **group)
    source.wait("show max_slot_wal_keep_size", "1MB")
    faults.kill_zone(region, "us-east-1b")
    needed = source.one("select pg_walfile_name(pg_current_wal_insert_lsn())")
    for _ in range(6):
        source.ask("insert into stock select generate_series(1, 300000)")
    source.wait(f"select count(*) from pg_ls_waldir() where name = '{needed}'", 0)
    # Otherwise a checkpoint may invalidate the fresh copy's own slot, at each attempt.
    rds.api.modify_db_parameter_group(**group, Parameters=[{**parameters[0], "ParameterValue": "1024"}])
    source.wait("show max_slot_wal_keep_size", "1GB")
    region.zone("start", "us-east-1b")
    replica.wait("select count(*) from stock", 1_800_000, within=90)
    rds.wait_event("behind", "A copy is rebuilt")
    for name in ("behind", "trimmed"):
        rds.delete(name)


def test_a_replica_that_had_more_than_its_sources_successor_is_copied_afresh(region, rds):
    """Its data has gone on where the standby's had not. No server starts on that any more."""
    source = Database(region, rds.create("leading", MultiAZ=True))
    source.ask("create table stock (id int)")
    faults.wait_in_sync(region, "leading")
    primary, standby = (faults.zone_of(region, "leading", role) for role in ("primary", "standby"))
    third = next(zone for zone in ("us-east-1a", "us-east-1b", "us-east-1c") if zone not in (primary, standby))
    replica = Database(region, rds.replica("ahead", "leading", AvailabilityZone=third))
    replica.wait("select count(*) from stock", 0)
    received = "select pg_last_wal_replay_lsn() - '0/0'::pg_lsn"
    before = replica.one(received)
    histories = "select count(*) from pg_ls_waldir() where name like '%.history'"
    known = replica.one(histories)
    faults.signal_engine(region, standby, signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        # It is never acknowledged: the standby does not get it.
        asked = pool.submit(source.ask, "insert into stock select generate_series(1, 20000)")
        until(lambda: replica.one(received) > before + 1_000_000, 10, "the replica has what the standby lacks", pause=0.02)
        faults.kill_zone(region, primary)
        faults.signal_engine(region, standby, signal.SIGCONT)
        assert isinstance(asked.exception(), psycopg.Error)
    faults.wait_primary(region, "leading", standby)
    until(lambda: replica.one(histories) > known, 30, "the replica has heard of the new timeline", pause=0.05)
    rds.api.reboot_db_instance(DBInstanceIdentifier="ahead")
    region.zone("start", primary)
    source.ask("insert into stock values (1)")
    replica.wait("select count(*) from stock", 1, within=120)
    for name in ("ahead", "leading"):
        rds.delete(name)


def test_a_replica_whose_replay_waits_for_a_query_is_not_rebuilt(region, rds):
    group = {"DBParameterGroupName": "patient"}
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily="postgres15", Description="waits for ever")
    forever = {"ParameterName": "max_standby_streaming_delay", "ParameterValue": "-1", "ApplyMethod": "immediate"}
    rds.api.modify_db_parameter_group(**group, Parameters=[forever])
    busy = Database(region, rds.create("busy", **group))
    busy.ask("create table orders as select 1 n")
    reports = Database(region, rds.replica("reports", "busy"))
    with reports.connect() as report, report.transaction():
        report.execute("select * from orders")
        busy.ask("truncate orders")
        reports.wait("select count(*) from pg_locks where not granted", 1)
        rds.api.reboot_db_instance(DBInstanceIdentifier="busy")
        # A follower without a stream is copied afresh after 12 s.
        assert report.execute("select n, pg_sleep(30) from orders").fetchone()[0] == 1
    reports.wait("select count(*) from orders", 0)
