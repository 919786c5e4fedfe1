"""Read replicas have snapshots and automated backups of their own."""

import pytest

from harness.aws import MASTER, PASSWORD
from harness.matrix import ENGINES, open_site
from harness.poll import until
from harness.restores import moment, restore

pytestmark = [
    pytest.mark.rotates("repeats its case on each engine"),
    pytest.mark.takes_turns("engine"),
    pytest.mark.timeout(480),
]

EVENT = "create event tidy on schedule every 1 day starts '2037-01-01' do delete from sales where n < 0"


@pytest.fixture(params=[it for it in ENGINES if it.series in ("15", "10.11", "8.4")], ids=str)
def engine(request):
    return request.param


@pytest.fixture
def site(make_region, engine):
    site = open_site(make_region, engine)
    site.create()
    yield site
    site.region.close()


def sell(site, replica, number):
    """Returns a time at which the replica has the sale."""
    site.shop.serves()
    site.shop.ask(f"insert into sales values ({number})")
    replica.wait("select max(n) from sales", number, 60)
    return moment()


def assert_primary(site, copy, count):
    assert copy.one("select count(*) from sales") == count
    copy.ask("insert into sales values (100)")
    if not site.is_postgres:
        assert copy.one("select status from information_schema.events") == "ENABLED"
    site.rds.ask_delete(copy.identifier)


def test_a_replica_is_restored_across_a_failover_of_its_source_and_its_own_promotion(site):
    rds, own = site.rds, {"DBInstanceIdentifier": "reads"}
    site.shop.ask("create table sales (n int primary key)")
    rds.ask_replica("reads", "shop")
    replica = site.database("reads")
    if not site.is_postgres:
        site.shop.ask(EVENT)
    rds.modify("reads", BackupRetentionPeriod=7)
    rds.wait("reads", lambda found: found.get("LatestRestorableTime"), "it has a backup")
    first = sell(site, replica, 1)
    rds.wait_available("reads")
    rds.api.create_db_snapshot(**own, DBSnapshotIdentifier="monday")
    rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="monday", WaiterConfig={"Delay": 1})
    zone = rds.wait_available("shop")["AvailabilityZone"]
    rds.api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)
    rds.wait("shop", lambda found: found["AvailabilityZone"] != zone, "it has failed over")
    rds.wait_available("shop")
    second = sell(site, replica, 2)
    assert_primary(site, restore(rds, replica, "first", first), 1)
    assert_primary(site, restore(rds, replica, "second", second), 2)
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="monday", DBSnapshotIdentifier="monday")
    assert_primary(site, site.database("monday"), 1)
    rds.api.promote_read_replica(**own, BackupRetentionPeriod=7)
    rds.wait("reads", lambda found: "ReadReplicaSourceDBInstanceIdentifier" not in found, "it is promoted")
    until(lambda: replica.ask("insert into sales values (3)") == [], 60, "it takes writes", quiet=replica.ERRORS)
    assert_primary(site, restore(rds, replica, "third", moment()), 3)
    assert not [event for event in rds.events("reads") if "gap" in event]


def test_a_restore_to_a_time_has_that_times_password_unless_the_api_has_set_one_since(site):
    rds, shop = site.rds, site.shop
    rds.wait("shop", lambda found: found.get("LatestRestorableTime"), "it has a backup")
    shop.ask(f"alter user {MASTER} {'password' if site.is_postgres else 'identified by'} 'rotated-by-sql'")
    at = moment()
    kept = restore(rds, shop, "kept", at)
    assert kept.one("select 1", password="rotated-by-sql") == 1
    with pytest.raises(kept.ERRORS, match=r"password authentication failed|Access denied"):
        kept.connect(password=PASSWORD)
    rds.modify("shop", MasterUserPassword="given-by-api")
    assert restore(rds, shop, "given", at).one("select 1", password="given-by-api") == 1
