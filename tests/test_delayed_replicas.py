"""A read replica that stays behind keeps a mistake out, whatever happens to it or to its source."""

import pytest

from harness.aws import Rds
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


def set_postgres_delay(source, seconds):
    """The source, its standby and its replicas share the group."""
    row = {"ParameterName": DELAY, "ParameterValue": str(seconds * 1000), "ApplyMethod": "immediate"}
    source.api.modify_db_parameter_group(DBParameterGroupName=source.name, Parameters=[row])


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

    late.ask(source.pick("select pg_wal_replay_pause()", "call mysql.rds_stop_replication"))
    wait_replication(rds, "late", "stopped")
    if not source.is_postgres:
        reboot(source, "late")
        holds(lambda: rds.describe("late")["StatusInfos"][0]["Status"] == "stopped", 2, "it stays paused")
        late.ask("call mysql.rds_start_replication")
        wait_replication(rds, "late", "replicating")
        assert is_late(source, late)
        late.ask("call mysql.rds_stop_replication")
    rds.api.promote_read_replica(DBInstanceIdentifier="late")
    rds.wait("late", lambda found: "ReadReplicaSourceDBInstanceIdentifier" not in found, "promoted")
    until(lambda: late.ask("insert into precious values (2)") is not None, 60, "it takes writes", quiet=late.ERRORS)
    assert late.one("select sum(n) from precious") == 3
    rds.ask_delete("late")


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
