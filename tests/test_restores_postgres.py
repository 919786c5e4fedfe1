"""A PostgreSQL is restored to a moment with nothing of what came after it, whatever its settings and state were."""

import pytest

from harness.database import Database
from harness.restores import moment, restore, wait_restorable

pytestmark = pytest.mark.rotates("waits for backups and restores")


def test_a_database_that_is_dropped_after_the_moment_is_there(region, rds):
    source = Database(region, rds.create("quiet"))
    wait_restorable(rds, "quiet")
    source.ask("create database gone")
    source.ask("create table orders as select generate_series(1, 40) n", dbname="gone")
    at = moment()
    # It removes the files before it commits.
    source.ask("drop database gone")
    assert restore(rds, source, "before", at).one("select count(*) from orders", dbname="gone") == 40
    for name in ("quiet", "before"):
        rds.ask_delete(name)


def test_a_sequence_that_was_unlogged_hands_out_no_value_twice(region, rds):
    source = Database(region, rds.create("staged"))
    wait_restorable(rds, "staged")
    with source.connect() as session:
        session.execute("create unlogged table loaded (id int primary key generated always as identity)")
        session.execute("create unlogged sequence tickets")
        for change in ("select 1", "alter table loaded set logged", "alter sequence tickets set logged"):
            session.execute(change)
            session.execute("insert into loaded default values; select nextval('tickets')")
    copy = restore(rds, source, "again")
    assert copy.one("insert into loaded default values returning id") > 3
    assert copy.one("select nextval('tickets')") > 3
    for name in ("staged", "again"):
        rds.ask_delete(name)


def test_higher_limits_and_a_prepared_transaction_come_up_in_a_smaller_class_and_the_default_group(region, rds):
    (default,) = rds.api.describe_db_engine_versions(Engine="postgres", DefaultOnly=True)["DBEngineVersions"]
    family = default["DBParameterGroupFamily"]
    rds.api.create_db_parameter_group(
        DBParameterGroupName="limits", DBParameterGroupFamily=family, Description="limits"
    )
    source = Database(region, rds.create("grows", DBParameterGroupName="limits"))
    wait_restorable(rds, "grows")
    limits = {"max_prepared_transactions": "5", "max_locks_per_transaction": "256", "max_wal_senders": "50"}
    rds.api.modify_db_parameter_group(
        DBParameterGroupName="limits",
        Parameters=[
            {"ParameterName": name, "ParameterValue": value, "ApplyMethod": "pending-reboot"}
            for name, value in limits.items()
        ],
    )
    rds.modify("grows", DBInstanceClass="db.t3.small")
    source.wait("show max_prepared_transactions", "5")
    source.ask("create table orders as select 1 n")
    source.ask("begin; insert into orders values (2); prepare transaction 'open'")
    rds.api.create_db_snapshot(DBInstanceIdentifier="grows", DBSnapshotIdentifier="open")
    copy = restore(rds, source, "small", moment(), DBInstanceClass="db.t3.micro")
    rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="open", WaiterConfig={"Delay": 1})
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="taken", DBSnapshotIdentifier="open")
    for database in (copy, Database(region, rds.wait_available("taken"))):
        database.ask("commit prepared 'open'")
        assert database.one("select count(*) from orders") == 2
        assert database.one("show max_locks_per_transaction") == "64"
    rds.wait_available("grows")
    replica = Database(region, rds.replica("reads", "grows", DBParameterGroupName=f"default.{family}"))
    replica.wait("select count(*) from orders", 1)
