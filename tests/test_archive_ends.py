"""A stop, a deletion or a planned failover leaves no commit out of the archived log."""

import pytest

from harness import faults
from harness.aws import Rds
from harness.blue_green import Instance, once_available, open_region
from harness.database import Database
from harness.restores import restore, wait_restorable

pytestmark = [pytest.mark.rotates("waits for backups and restores"), pytest.mark.timeout(400)]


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
