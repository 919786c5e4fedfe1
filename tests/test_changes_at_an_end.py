"""A stop, a deletion or a failover costs no restore, and a change that an engine does not take leaves a way out."""

import pytest

from harness import faults
from harness.aws import MASTER, Rds
from harness.blue_green import Aurora, Instance, once_available, open_region
from harness.database import Database
from harness.poll import until
from harness.restores import restore, wait_restorable

pytestmark = [pytest.mark.rotates("waits for backups and restarts"), pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def region(make_region):
    return open_region(make_region, "postgres")


@pytest.mark.parametrize("program", ["postgres", "mariadb"])
@pytest.mark.parametrize("end", ["stop", "delete"])
def test_the_last_commit_before_an_instances_end_is_restored(region, program, end):
    name = f"{program}-{end}"
    source = Instance(region, program, name, redundant=end == "stop")
    rds, named = source.rds, {"DBInstanceIdentifier": name}
    source.database.ask("create table orders (n int primary key)")
    wait_restorable(rds, name)
    resource = rds.wait_available(name)["DbiResourceId"]
    source.database.ask("insert into orders values (1)")
    if end == "stop":
        rds.api.stop_db_instance(**named)
        rds.wait(name, lambda found: found["DBInstanceStatus"] == "stopped", "stopped")
    else:
        rds.api.delete_db_instance(**named, SkipFinalSnapshot=True, DeleteAutomatedBackups=False)
        rds.wait_deleted(name)
    rds.api.restore_db_instance_to_point_in_time(
        SourceDbiResourceId=resource, TargetDBInstanceIdentifier=f"{name}-copy", UseLatestRestorableTime=True
    )
    rds.wait_available(f"{name}-copy")
    assert source.connect(f"{name}-copy").ask("select n from orders") == [(1,)]
    rds.ask_delete(f"{name}-copy")


def test_an_idle_instance_that_gets_a_standby_fails_over_without_a_gap(region):
    rds = Rds(region)
    source = Database(region, rds.create("idle"))
    wait_restorable(rds, "idle")
    copy = restore(rds, source, "idle-copy")
    rds.ask_delete("idle")
    wait_restorable(rds, "idle-copy")
    rds.wait_available("idle-copy")
    rds.modify("idle-copy", MultiAZ=True)
    _, standby = faults.wait_in_sync(region, "idle-copy")
    wait_restorable(rds, "idle-copy")
    once_available(rds.api, rds.api.reboot_db_instance, DBInstanceIdentifier="idle-copy", ForceFailover=True)
    faults.wait_primary(region, "idle-copy", standby)
    copy.serves()
    copy.ask("create table later ()")
    wait_restorable(rds, "idle-copy")
    assert [event for event in rds.events("idle-copy") if "gap" in event] == []
    rds.ask_delete("idle-copy")


@pytest.mark.parametrize("program", ["postgres", "mariadb"])
def test_a_reboot_ends_a_password_change_that_a_lock_holds_up(region, program):
    name = f"{program}-locked"
    source = Instance(region, program, name, BackupRetentionPeriod=0)
    rds, shop, named = source.rds, source.database, {"DBInstanceIdentifier": name}
    session = shop.connect()
    session.execute(source.pick(f"begin; alter role {MASTER} password 'half-done'", "flush tables with read lock"))
    rds.api.modify_db_instance(**named, MasterUserPassword="given-by-api")
    rds.wait_event(name, "keeps failing")
    assert rds.describe(name)["DBInstanceStatus"] == "resetting-master-credentials"
    rds.api.reboot_db_instance(**named)
    rds.wait_available(name)
    shop.parameters["password"] = "given-by-api"
    shop.wait("select 1", 1)
    rds.ask_delete(name)


@pytest.mark.parametrize("kind", [Instance, Aurora])
def test_logical_replication_stays_on_while_a_slot_needs_it(region, kind):
    name = f"slotted-{kind.__name__.lower()}"
    source = kind(region, "postgres", name)
    api, shop, writer = source.api, source.database, source.writer()["DBInstanceIdentifier"]
    shop.ask("select pg_create_logical_replication_slot('forgotten', 'test_decoding')")
    off = [{"ParameterName": "rds.logical_replication", "ParameterValue": "0", "ApplyMethod": "pending-reboot"}]
    if source.cluster:
        api.modify_db_cluster_parameter_group(DBClusterParameterGroupName=name, Parameters=off)
    else:
        api.modify_db_parameter_group(DBParameterGroupName=name, Parameters=off)

    def is_named():
        return any("until the replication slot forgotten" in it["Message"] for it in api.describe_events()["Events"]
                   if it["SourceIdentifier"].startswith(name))

    once_available(api, api.reboot_db_instance, DBInstanceIdentifier=writer)
    until(is_named, 60, "an event names the slot", pause=0.5)
    shop.wait("show wal_level", "logical")
    shop.ask("select pg_drop_replication_slot('forgotten')")
    once_available(api, api.reboot_db_instance, DBInstanceIdentifier=writer)
    shop.wait("show wal_level", "replica")
