"""Read replicas of MySQL and MariaDB take filters and writes. No other copy does, even with the same group."""

import functools

import pytest

from harness.aws import PASSWORD
from harness.matrix import ENGINES, WITHIN_S, open_site
from harness.poll import holds, until
from harness.restores import moment, restore

pytestmark = [
    pytest.mark.rotates("repeats its cases on each engine"),
    pytest.mark.takes_turns("site"),
    pytest.mark.timeout(600),
]

GROUP = {"DBParameterGroupName": "shared"}


@pytest.fixture(scope="module", params=[it for it in ENGINES if it.name != "postgres"], ids=str)
def site(make_region, request):
    site = open_site(make_region, request.param)
    api = site.rds.api
    offer, *_ = api.describe_db_engine_versions(Engine=site.engine.name, EngineVersion=site.version)["DBEngineVersions"]
    api.create_db_parameter_group(**GROUP, DBParameterGroupFamily=offer["DBParameterGroupFamily"], Description="all")
    site.create(**GROUP)
    for table in ("orders", "drafts", "tmp_a"):
        site.shop.ask(f"create table {table} (n int primary key)")
    yield site
    site.region.close()


@pytest.fixture
def replica(site, request):
    name = "reads-" + request.function.__name__.split("_")[2]
    replica = replica_of(site, "shop", name)
    site.rds.modify(name, BackupRetentionPeriod=7)
    site.rds.wait(name, lambda found: found.get("LatestRestorableTime"), "it has a backup")
    yield replica
    site.rds.api.reset_db_parameter_group(**GROUP, ResetAllParameters=True)
    site.rds.ask_delete(name)


def replica_of(site, source, name):
    site.rds.wait_available(source, WITHIN_S)
    site.rds.ask_replica(name, source)
    return site.database(name)


def set_parameters(site, replica, values, status="in-sync"):
    rows = [{"ParameterName": n, "ParameterValue": v, "ApplyMethod": "immediate"} for n, v in values.items()]
    site.rds.api.modify_db_parameter_group(**GROUP, Parameters=rows)
    site.rds.wait(replica.identifier, lambda it: it["DBParameterGroups"][0]["ParameterApplyStatus"] == status, status)


def reboot(site, database, **how):
    site.rds.wait_available(database.identifier, WITHIN_S)
    site.rds.api.reboot_db_instance(DBInstanceIdentifier=database.identifier, **how)
    site.rds.wait_available(database.identifier, WITHIN_S)
    database.serves()


def order(site, *copies, also=()):
    """Inserts a new number into these tables and then into `orders`, and returns it once the copies have it."""
    number = site.shop.one("select coalesce(max(n), 0) + 1 from orders where n < 1000")
    for table in (*also, "orders"):
        site.shop.ask(f"insert into {table} values ({number})")
    for copy in copies:
        copy.wait(f"select count(*) from orders where n = {number}", 1, 60)
    return number


def has(database, table, number):
    return database.one(f"select count(*) from {table} where n = {number}") == 1


def wait_replication(site, replica, status):
    site.rds.wait(replica.identifier, lambda found: found["StatusInfos"][0]["Status"] == status, status)


def promote(site, replica):
    name = replica.identifier
    site.rds.wait_available(name, WITHIN_S)
    site.rds.api.promote_read_replica(DBInstanceIdentifier=name, BackupRetentionPeriod=7)
    site.rds.wait(name, lambda found: "ReadReplicaSourceDBInstanceIdentifier" not in found, "it is promoted")
    site.rds.wait_available(name, WITHIN_S)


def fail_over_with_standby(site, database):
    site.rds.modify(database.identifier, MultiAZ=True)
    database.ask("insert into drafts values (2000)")
    reboot(site, database, ForceFailover=True)
    assert has(database, "drafts", 2000)


def test_a_filter_holds_on_the_replica_alone_through_restarts_and_ends_with_its_promotion(site, replica):
    both = ("drafts", "tmp_a")
    patterns = {"replicate-ignore-table": "shop.drafts", "replicate_wild_ignore_table": r"shop.tmp\_%"}
    set_parameters(site, replica, patterns)
    listed = site.rds.api.describe_db_parameters(**GROUP, Source="user")["Parameters"]
    assert {row["ParameterName"]: row["ParameterValue"] for row in listed} == patterns
    site.rds.wait_event("shop", "only a DB instance that is a read replica has filters")
    skipped = [order(site, replica, also=both)]
    reboot(site, site.shop, ForceFailover=True)
    skipped.append(order(site, replica, also=both))
    reboot(site, replica)
    skipped.append(order(site, replica, also=both))
    assert all(has(site.shop, table, n) and not has(replica, table, n) for table in both for n in skipped)

    # The replica's last transaction is one that it does not log.
    site.shop.ask("insert into drafts values (-1)")
    second = replica_of(site, replica.identifier, "second")
    order(site, second)
    assert not [event for event in site.rds.events("second") if "rebuilt" in event]
    site.rds.delete("second")
    copy = restore(site.rds, replica, "filtered", moment())
    assert [(has(copy, "orders", n), has(copy, "drafts", n)) for n in skipped] == [(True, False)] * 3
    site.rds.ask_delete("filtered")

    replica.ask("call mysql.rds_stop_replication")
    wait_replication(site, replica, "stopped")
    set_parameters(site, replica, {"replicate-do-table": "drafts"}, "failed-to-apply")
    site.rds.wait_event(replica.identifier, "drafts is not of the form database.table")
    site.rds.api.reset_db_parameter_group(**GROUP, ResetAllParameters=True)
    set_parameters(site, replica, {"replicate-do-db": "shop", "replicate-do-table": "shop.orders, shop.tmp_a"})
    holds(lambda: site.rds.describe(replica.identifier)["StatusInfos"][0]["Status"] == "stopped", 1, "it is paused")
    replica.ask("call mysql.rds_start_replication")
    site.shop.ask("create user clerk identified by 'a-password'")
    number = order(site, replica, also=both)
    assert (has(replica, "drafts", number), has(replica, "tmp_a", number)) == (False, True)
    assert replica.one("select 1", user="clerk", password="a-password", database=None) == 1
    site.rds.wait_event(replica.identifier, "Run USE mysql before you change accounts")
    for password in ("another-password", PASSWORD):
        site.rds.wait_available("shop", WITHIN_S)
        site.rds.modify("shop", MasterUserPassword=password)
        logs_in = functools.partial(replica.one, "select 1", password=password)
        until(logs_in, 60, "the replica has the master password", quiet=replica.ERRORS)

    site.shop.ask("insert into drafts values (-2)")
    promote(site, replica)
    fail_over_with_standby(site, replica)
    replica.ask("insert into drafts values (2001)")
    reboot(site, replica, ForceFailover=True)
    assert has(replica, "drafts", 2001)


def test_a_writable_replica_keeps_its_own_writes_through_a_conflict_a_restore_and_its_promotion(site, replica):
    name = replica.identifier
    set_parameters(site, replica, {"read_only": "0"})
    replica.ask("create table report (n int primary key)")
    for number in range(1, 21):
        replica.ask(f"insert into report values ({number})")
    order(site, replica)
    reboot(site, site.shop, ForceFailover=True)
    order(site, replica)
    reboot(site, replica)
    replica.ask("insert into report values (21)")
    order(site, replica)
    replica.ask("insert into report values (22)")
    at = moment()
    second = replica_of(site, name, "second")
    replica.ask("insert into report values (23)")
    order(site, second)
    assert second.one("select count(*) from report") == 23
    site.rds.delete("second")
    copy = restore(site.rds, replica, "then", at)
    assert copy.one("select count(*) from report") == 22
    site.rds.ask_delete("then")

    replica.ask("insert into orders values (1000)")
    site.shop.ask("insert into orders values (1000)")
    wait_replication(site, replica, "error")
    site.rds.wait_event(name, "It has writes of its own")
    # A replica without writes of its own would be copied afresh by then.
    holds(lambda: replica.one("select count(*) from report") == 23, 20, "its table stays", pause=1)
    replica.ask("delete from orders where n = 1000")
    replica.ask("call mysql.rds_start_replication")
    order(site, replica)
    wait_replication(site, replica, "replicating")

    set_parameters(site, replica, {"read_only": "1"})
    with pytest.raises(replica.ERRORS, match=r"read.only"):
        replica.ask("insert into report values (24)")
    set_parameters(site, replica, {"read_only": "0"})
    site.shop.wait("select @@read_only + 0", 0)
    promote(site, replica)
    until(lambda: replica.ask("insert into report values (24)") == [], 60, "it takes writes", quiet=replica.ERRORS)
    fail_over_with_standby(site, replica)
    replica.ask("insert into report values (25)")
    assert restore(site.rds, replica, "last", moment()).one("select count(*) from report") == 25
    site.rds.ask_delete("last")
