"""A change that an engine does not take leaves a way out."""

import pytest

from harness.aws import MASTER
from harness.blue_green import Aurora, Instance, once_available, open_region
from harness.poll import until

pytestmark = [pytest.mark.rotates("waits for lasting failures and restarts"), pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def region(make_region):
    return open_region(make_region, "postgres")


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
        return any(
            "until the replication slot forgotten" in it["Message"]
            for it in api.describe_events()["Events"]
            if it["SourceIdentifier"].startswith(name)
        )

    once_available(api, api.reboot_db_instance, DBInstanceIdentifier=writer)
    until(is_named, 60, "an event names the slot", pause=0.5)
    shop.wait("show wal_level", "logical")
    shop.ask("select pg_drop_replication_slot('forgotten')")
    once_available(api, api.reboot_db_instance, DBInstanceIdentifier=writer)
    shop.wait("show wal_level", "replica")
