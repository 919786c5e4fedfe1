"""What a user has changed by SQL is not set back from a record, and what the API is asked for is applied."""

import pytest

from harness import global_clusters as world
from harness.aurora import Clusters
from harness.aws import MASTER, PASSWORD, Rds
from harness.global_tables import EU, US
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import holds, until
from harness.restores import moment

pytestmark = [pytest.mark.rotates("runs several regions"), pytest.mark.takes_turns("kind"), pytest.mark.timeout(420)]

ROTATED = "rotated-by-sql"


@pytest.fixture
def both(make_region):
    region = make_region(names=(US, EU))
    region.start()
    yield region
    region.close()


def logs_in(database, password):
    try:
        return database.one("select 1", password=password) == 1
    except database.ERRORS:
        return False


def assert_rotated(database):
    until(lambda: logs_in(database, ROTATED), 60, "the rotated password logs in")
    holds(lambda: not logs_in(database, PASSWORD), 2, "the recorded password is refused")


@pytest.mark.parametrize("kind", [Clusters, MysqlClusters], ids=lambda kind: kind.NAME)
def test_a_clusters_rotated_password_outlasts_a_switchover_and_a_restore(both, kind):
    us, eu = kind(both, US), kind(both, EU)
    world.create(us, eu)
    us.database("shop").ask(f"alter user {MASTER} {'password' if kind is Clusters else 'identified by'} '{ROTATED}'")
    at = moment()
    us.wait("shop", lambda found: found.get("LatestRestorableTime", at) > at, "restorable")
    us.api.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="back", SourceDBClusterIdentifier="shop", UseLatestRestorableTime=True
    )
    us.add("back", "back-1")
    assert_rotated(us.database("back"))
    world.ask_switchover(us, eu)
    world.wait_primary(eu, seen_by=us)
    assert_rotated(eu.database("shop"))
    us.wait("back", lambda found: found["Status"] == "available", "available")
    us.api.modify_db_cluster(DBClusterIdentifier="back", MasterUserPassword=PASSWORD)
    until(lambda: logs_in(us.database("back"), PASSWORD), 60, "the password that was asked for logs in")


def test_mariadb_keeps_a_revocation_at_a_start_and_takes_its_recorded_password_again(make_region):
    region = make_region()
    region.start()
    rds = Rds(region)
    shop = MysqlDatabase(region, rds.create("shop", Engine="mariadb"))
    shop.ask(f"revoke set user on *.* from {MASTER}")
    shop.ask(f"alter user {MASTER} identified by '{ROTATED}'")
    rds.wait_available("shop")
    rds.api.reboot_db_instance(DBInstanceIdentifier="shop")
    rds.wait_available("shop")
    assert_rotated(shop)
    assert "SET USER" not in str(shop.ask("show grants", password=ROTATED))
    rds.modify("shop", MasterUserPassword=PASSWORD)
    until(lambda: logs_in(shop, PASSWORD), 30, "the password that was asked for logs in")
