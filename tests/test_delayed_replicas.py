"""A read replica that stays behind keeps a mistake out, whatever happens to it or to its source."""

import pytest

from harness.aws import Rds, error_of
from harness.blue_green import Instance, once_available, open_region
from harness.poll import holds, until

pytestmark = [pytest.mark.rotates("makes replicas on each engine"), pytest.mark.takes_turns("source")]

DELAY = "recovery_min_apply_delay"
HOUR_S = 3600


@pytest.fixture(scope="module", params=[("postgres", None), ("mariadb", None), ("mysql", "8.4")], ids=lambda it: it[0])
def source(make_region, request):
    program, series = request.param
    source = Instance(open_region(make_region, program, [series]), program, series=series, redundant=True)
    source.database.ask("create table orders (n int primary key)")
    source.database.ask("insert into orders values (1)")
    yield source
    source.region.close()


def replica_of(source, name):
    source.rds.wait_available(source.name)
    source.rds.replica(name, source.name)
    return source.connect(name)


def wait_replication(rds: Rds, name, status):
    rds.wait(name, lambda found: found["StatusInfos"][0]["Status"] == status, status)


def reboot(source, name, **more):
    once_available(source.api, source.api.reboot_db_instance, DBInstanceIdentifier=name, **more)
    source.rds.wait_available(name)
    source.connect(name).serves()


def set_parameter(source, name, value, method="pending-reboot"):
    """The source, its standby and its replicas share the group."""
    row = {"ParameterName": name, "ParameterValue": str(value), "ApplyMethod": method}
    source.api.modify_db_parameter_group(DBParameterGroupName=source.name, Parameters=[row])


def set_postgres_delay(source, seconds):
    set_parameter(source, DELAY, seconds * 1000, "immediate")


def promote(source, name):
    """Also reboots it: the log that it has left out must not be taken for a loss."""
    once_available(source.api, source.api.promote_read_replica, DBInstanceIdentifier=name)
    source.rds.wait(name, lambda found: "ReadReplicaSourceDBInstanceIdentifier" not in found, "promoted")
    database = source.connect(name)
    until(lambda: database.ask("insert into orders values (0)") is not None, 60, "it writes", quiet=database.ERRORS)
    reboot(source, name)
    assert not [message for message in events_of(source, name) if "damaged" in message]


def restored_snapshot(source, name):
    named, copy = {"DBSnapshotIdentifier": name}, f"{name}-copy"
    once_available(source.api, source.api.create_db_snapshot, DBInstanceIdentifier=name, **named)
    source.api.get_waiter("db_snapshot_available").wait(**named, WaiterConfig={"Delay": 1, "MaxAttempts": 120})
    source.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier=copy, **named)
    source.rds.wait_available(copy)
    return source.connect(copy)


def events_of(source, name):
    events = source.api.describe_events(SourceIdentifier=name, SourceType="db-instance")["Events"]
    return [event["Message"] for event in events]


def is_late(source, replica):
    """Whether a row that the source gets now is still missing after two seconds."""
    number = source.database.one("select max(n) + 1 from orders")
    source.database.ask("insert into orders values (%s)", number)
    try:
        holds(lambda: replica.one("select max(n) from orders") < number, 2, "it is behind")
    except AssertionError:
        return False
    return True


def test_a_dropped_table_outlasts_restarts_a_failover_and_the_promotion_of_a_paused_replica(source):
    shop, rds = source.database, source.rds
    shop.ask("create table precious as select 1 as n")
    if source.is_postgres:
        late = replica_of(source, "late")
        set_postgres_delay(source, HOUR_S)
        late.wait(f"show {DELAY}", "1h")
        holds(lambda: shop.one(f"show {DELAY}") == "0", 2, "only read replicas get it")
    else:
        current = replica_of(source, "current")
        shop.ask(f"call mysql.rds_set_configuration('target delay', {HOUR_S})")
        late = replica_of(source, "late")
    shop.ask("drop table precious")
    if not source.is_postgres:
        current.wait("select count(*) from information_schema.tables where table_name = 'precious'", 0)
        shop.wait(f"select @@global.binlog_expire_logs_seconds > {HOUR_S}", 1)
        shop.ask("call mysql.rds_set_configuration('target delay', 0)")
        rds.ask_delete("current")
    reboot(source, "late")
    reboot(source, source.name, ForceFailover=True)
    assert is_late(source, late)
    assert restored_snapshot(source, "late").one("select sum(n) from precious") == 1
    rds.ask_delete("late-copy")

    late.ask(source.pick("select pg_wal_replay_pause()", "call mysql.rds_stop_replication"))
    wait_replication(rds, "late", "stopped")
    if not source.is_postgres:
        reboot(source, "late")
        holds(lambda: rds.describe("late")["StatusInfos"][0]["Status"] == "stopped", 2, "it stays paused")
        late.ask("call mysql.rds_start_replication")
        wait_replication(rds, "late", "replicating")
        assert is_late(source, late)
        late.ask("call mysql.rds_stop_replication")
    promote(source, "late")
    assert late.one("select sum(n) from precious") == 1
    rds.ask_delete("late")


@pytest.mark.parametrize("source", [("postgres", None)], ids=["postgres"], indirect=True)
def test_a_snapshot_of_a_replica_that_has_just_been_made_is_restored(source):
    """The replica's own base backup ends a segment, and the snapshot then has no record after its consistent point."""
    source.rds.create("idle")
    idle = source.connect("idle")
    idle.ask("create table kept as select 1 as n")
    source.rds.replica("idler", "idle")
    # A restart moves the consistent point to the end of the replayed log.
    reboot(source, "idler")
    source.connect("idler").ask("select pg_wal_replay_pause()")
    assert restored_snapshot(source, "idler").one("select n from kept") == 1
    for name in ("idler-copy", "idler", "idle"):
        source.rds.ask_delete(name)


def test_a_replicas_delay_is_changed_while_it_runs(source):
    def set_delay(seconds):
        if source.is_postgres:
            set_postgres_delay(source, seconds)
        else:
            replica.ask(f"call mysql.rds_set_source_delay({seconds})")

    if source.is_postgres:
        set_delay(0)
    replica = replica_of(source, "copy")
    set_delay(HOUR_S)
    until(lambda: is_late(source, replica), 30, "the delay is in force")
    if not source.is_postgres:
        with pytest.raises(replica.ERRORS, match="on a read replica"):
            source.database.ask("call mysql.rds_set_source_delay(5)")
    set_delay(0)
    replica.wait("select max(n) from orders", source.database.one("select max(n) from orders"))
    set_delay(HOUR_S)
    until(lambda: is_late(source, replica), 30, "the delay is in force again")
    source.rds.api.promote_read_replica(DBInstanceIdentifier="copy")
    replica.wait("select max(n) from orders", source.database.one("select max(n) from orders"), 60)
    source.rds.ask_delete("copy")


def test_a_replica_goes_on_to_just_before_a_mistake_and_is_promoted_there(source):
    source.database.ask("create table ledger (n int primary key)")
    if source.is_postgres:
        set_postgres_delay(source, HOUR_S)
    else:
        source.database.ask(f"call mysql.rds_set_configuration('target delay', {HOUR_S})")
    replica = replica_of(source, "rescue")
    (run_to_recovery_targets if source.is_postgres else run_to_stop_points)(source, replica)
    promote(source, "rescue")
    assert replica.one("select count(*) from ledger") == 3
    source.rds.ask_delete("rescue")


def run_to_stop_points(source, replica):
    shop, is_mariadb = source.database, source.program == "mariadb"

    def add(number):
        """The binlog's file and position, and the GTID, after a new row."""
        shop.ask("insert into ledger values (%s)", number)
        file, position, *_ = shop.ask("show binlog status" if is_mariadb else "show binary log status")[0]
        if is_mariadb:
            return file, position, shop.one("select @@gtid_binlog_pos")
        mine = "select regexp_substr(@@gtid_executed, concat(@@server_uuid, '[-:0-9]+'))"
        server, *_, last = shop.one(mine).split(":")
        return file, position, f"{server}:{last.split('-')[-1]}"

    def run_to(*point):
        call = "until(%s, %s)" if len(point) == 2 else "until_gtid(%s)"
        said = replica.one(f"call mysql.rds_start_replication_{call}", *point)
        assert "reached the stop point" in said
        return replica.one("select count(*) from ledger")

    def relay_log_bytes():
        with replica.connect() as session:
            return session.row("show replica status")["Relay_Log_Space"]

    first, second, third = map(add, (1, 2, 3))
    shop.ask("drop table ledger")
    file, position, gtid = third
    inside = shop.ask(f"show binlog events in '{file}' from {position} limit 2")[1][1]
    shop.ask("create table bulk as select repeat('x', 100000) as filler")
    until(lambda: relay_log_bytes() > 100_000, 30, "the replica has received it all")
    for point, why in [
        ((file, inside), "inside a transaction"),
        ((file, position + 1), "does not have"),
        ((file, 1 << 30), "does not have"),
        (("binlog.999999", 4), "does not have"),
        (("x', master_log_pos = 4 -- \\", 4), "does not have"),
        ((f"{gtid}000",), "does not have"),
        (("12",), "of the form"),
    ]:
        with pytest.raises(replica.ERRORS, match=why):
            run_to(*point)
    with pytest.raises(shop.ERRORS, match="on a read replica"):
        shop.ask("call mysql.rds_start_replication_until(%s, %s)", file, position)
    assert replica.one("select count(*) from ledger") == 0
    assert relay_log_bytes() > 100_000, "a refusal keeps the relay log"

    assert run_to(*first[:2]) == 1
    assert run_to(second[2]) == 2
    assert (run_to(*first[:2]), run_to(first[2])) == (2, 2), "a point that is passed lets nothing through"
    replica.ask("call mysql.rds_start_replication")
    wait_replication(source.rds, "rescue", "replicating")
    holds(lambda: replica.one("select count(*) from ledger") == 2, 2, "it has its delay again")

    reboot(source, source.name, ForceFailover=True)
    with pytest.raises(replica.ERRORS, match="does not have"):
        run_to(file, position)
    assert run_to(gtid) == 3
    reboot(source, "rescue")
    wait_replication(source.rds, "rescue", "stopped")
    assert "since the replica reached the stop point" in str(events_of(source, "rescue"))


def aim_at(source, **targets):
    """Sets before it resets, or a replica that does not start would start without a target."""
    for kind, value in targets.items():
        set_parameter(source, f"recovery_target_{kind}", value)
    others = {"inclusive", "lsn", "name", "time", "xid"} - targets.keys()
    rows = [{"ParameterName": f"recovery_target_{kind}", "ApplyMethod": "pending-reboot"} for kind in others]
    source.api.reset_db_parameter_group(DBParameterGroupName=source.name, Parameters=rows)


def run_to_recovery_targets(source, replica):
    shop = source.database

    def pauses_with(rows):
        replica.wait("select pg_get_wal_replay_pause_state()", "paused", 90)
        assert replica.one("select count(*) from ledger") == rows

    shop.ask("insert into ledger values (1)")
    after_first = shop.one("select clock_timestamp()::text")
    second = shop.one("insert into ledger values (2) returning txid_current()")
    shop.ask("insert into ledger values (3)")
    after_third = shop.one("select pg_current_wal_lsn()::text")
    shop.ask("drop table ledger")

    aim_at(source, time=after_first)
    reboot(source, "rescue")
    set_postgres_delay(source, 0)
    pauses_with(1)
    wait_replication(source.rds, "rescue", "stopped")
    with pytest.raises(replica.ERRORS, match="while a recovery target is set"):
        replica.ask("select pg_wal_replay_resume()")

    aim_at(source, xid=second, lsn=after_third)
    once_available(source.api, source.api.reboot_db_instance, DBInstanceIdentifier="rescue")
    until(lambda: "multiple recovery targets" in str(events_of(source, "rescue")), 60, "it says why it does not start")
    aim_at(source, xid=second)
    source.rds.wait("rescue", lambda found: found["DBInstanceStatus"] == "available", "available")
    pauses_with(2)

    # The source, its standby and a new replica have the same group.
    assert "sets recovery_target_xid" in error_of(lambda: source.rds.ask_replica("stalled", source.name))[2]
    reboot(source, source.name, ForceFailover=True)
    assert shop.one("show recovery_target_xid") == ""
    aim_at(source, lsn=after_third, inclusive=0)
    reboot(source, "rescue")
    pauses_with(3)


@pytest.mark.parametrize("source", [("postgres", None)], ids=["postgres"], indirect=True)
def test_a_promotion_heeds_a_recovery_target_that_the_delay_still_keeps_away(source):
    shop = source.database
    shop.ask("create table journal (n int)")
    aim_at(source)
    set_postgres_delay(source, 0)
    early, far = replica_of(source, "early"), replica_of(source, "far")
    with shop.connect() as session:
        session.execute("begin")
        (last_wanted,) = session.execute("insert into journal values (1) returning txid_current()").fetchone()
        aim_at(source, xid=last_wanted)
        reboot(source, "early")
        aim_at(source, name="never made")
        reboot(source, "far")
        set_postgres_delay(source, HOUR_S)
        for replica in (early, far):
            replica.wait(f"show {DELAY}", "1h")
        session.execute("commit")
    shop.ask("insert into journal select generate_series(1, 500000)")
    end = shop.one("select pg_current_wal_lsn()::text")
    for name, replica, rows in [("early", early, 1), ("far", far, 500001)]:
        replica.wait(f"select pg_last_wal_receive_lsn() >= '{end}'", True)
        promote(source, name)
        assert replica.one("select count(*) from journal") == rows


@pytest.mark.parametrize("source", [("postgres", None)], ids=["postgres"], indirect=True)
def test_a_recovery_target_that_is_already_past_costs_a_replica_nothing(source):
    shop = source.database
    aim_at(source)
    set_postgres_delay(source, 0)
    too_early = shop.one("select pg_current_wal_lsn()::text")
    shop.ask("create table wanted as select 1 as n")
    replica = replica_of(source, "mistyped")
    set_postgres_delay(source, HOUR_S)
    replica.wait(f"show {DELAY}", "1h")
    shop.ask("insert into orders values (0); delete from wanted")
    end = shop.one("select pg_current_wal_lsn()::text")
    replica.wait(f"select pg_last_wal_receive_lsn() >= '{end}'", True)

    aim_at(source, lsn=too_early)
    once_available(source.api, source.api.reboot_db_instance, DBInstanceIdentifier="mistyped")
    source.rds.wait_event("mistyped", "does not start")
    # Any other follower is copied afresh after 12 s.
    holds(lambda: "is rebuilt" not in str(events_of(source, "mistyped")), 20, "it keeps its data", pause=1)
    aim_at(source)
    source.rds.wait("mistyped", lambda found: found["DBInstanceStatus"] == "available", "available")
    replica.wait("select count(*) from wanted", 1)
    source.rds.ask_delete("mistyped")


@pytest.mark.parametrize("source", [("mariadb", None)], ids=["mariadb"], indirect=True)
def test_a_delayed_replica_that_differs_is_copied_afresh_only_without_its_delay(source):
    shop = source.database
    shop.ask("call mysql.rds_set_configuration('target delay', 0)")
    shop.ask("create table keyless as select 1 as n")
    guard = replica_of(source, "guard")
    guard.ask("call mysql.rds_set_source_delay(2)")
    shop.ask("alter table keyless add id int auto_increment primary key")
    source.rds.wait_event("guard", "It is delayed, so it is not copied afresh")
    wait_replication(source.rds, "guard", "error")
    holds(lambda: not any("is rebuilt" in event for event in events_of(source, "guard")), 3, "it keeps its data")
    guard.ask("call mysql.rds_set_source_delay(0)")
    source.rds.wait_event("guard", "is rebuilt")
    wait_replication(source.rds, "guard", "replicating")
    source.rds.ask_delete("guard")
