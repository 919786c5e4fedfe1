"""Multi-AZ, with each engine: zones and engines die under load, and every acknowledged row stays.

The tests of one engine share an instance. Each begins with a primary and a standby in sync and ends with the row ledger.
"""

import pytest
from harness import faults
from harness.database import Database
from harness.faults import wait_in_sync, wait_primary, zone_of
from harness.ledger import Ledger
from harness.mysql import MysqlDatabase
from harness.poll import holds, until

pytestmark = pytest.mark.rotates("plays further failovers")

NAME = "orders"
ZONES = {"us-east-1a", "us-east-1b", "us-east-1c"}


@pytest.fixture(scope="module", params=["postgres", "mysql"])
def orders(request, region, rds):
    """A Multi-AZ instance that lives through every test of its engine."""
    described = rds.create(NAME, Engine=request.param, MultiAZ=True)
    yield (Database if request.param == "postgres" else MysqlDatabase)(region, described)
    rds.api.delete_db_instance(DBInstanceIdentifier=NAME, SkipFinalSnapshot=True)
    rds.wait_deleted(NAME)


@pytest.fixture
def ledger(region, orders, whole):
    """Writers on the instance, once it has a standby in sync."""
    wait_in_sync(region, NAME)
    with Ledger(orders) as ledger:
        yield ledger


@pytest.mark.smoke("RDS loses no acknowledged write")
def test_killing_the_primarys_zone_loses_nothing(region, rds, ledger):
    """The standby takes over at the same endpoint; the zones swap; events tell it; the old one comes back."""
    primary, standby = wait_in_sync(region, NAME)
    seen = len(rds.events(NAME))
    killed = faults.kill_zone(region, primary)
    ledger.wait_for_more(30)
    assert ledger.first_after(killed + 0.3) < 20
    wait_primary(region, NAME, standby)
    assert rds.describe(NAME)["AvailabilityZone"] == standby
    rds.wait_event(NAME, "Multi-AZ instance failover completed")
    story = " | ".join(rds.events(NAME)[seen:])
    assert "Multi-AZ instance failover started" in story
    region.zone("start", primary)
    after = wait_in_sync(region, NAME)
    assert after[0] == standby
    ledger.check()
    assert rds.describe(NAME)["SecondaryAvailabilityZone"] == after[1]


def test_killing_the_standbys_zone_pauses_writes_only_shortly(region, ledger):
    """The primary goes on alone, and a standby is built in the third zone, as the old one's stays away."""
    primary, standby = wait_in_sync(region, NAME)
    killed = faults.kill_zone(region, standby)
    ledger.wait_for_more(30)
    assert ledger.first_after(killed + 0.3) < 15
    assert zone_of(region, NAME, "primary") == primary
    third = (ZONES - {primary, standby}).pop()
    until(lambda: wait_in_sync(region, NAME)[1] == third, 60, "the standby is in the third zone")
    verdict = ledger.check()
    assert verdict.longest_silence_s < 15


def test_losing_standby_and_then_primary_waits_for_the_primary(region, ledger):
    """The primary was alone, so it alone has every commit: nobody else may take over."""
    primary, standby = wait_in_sync(region, NAME)
    faults.kill_zone(region, standby)
    ledger.wait_for_more(20)
    until(lambda: not faults.member(region, NAME, "primary")["in_sync"], 20, "the primary is alone")
    faults.kill_zone(region, primary)
    before = ledger.acknowledged()
    region.zone("start", standby)
    holds(lambda: ledger.acknowledged() <= before + 3, 4, "nobody acknowledges while the primary is away")
    region.zone("start", primary)
    ledger.wait_for_more(20)
    wait_in_sync(region, NAME)
    ledger.check()


def test_a_killed_engine_is_replaced_by_the_standby(region, ledger):
    primary, standby = wait_in_sync(region, NAME)
    killed = faults.kill_engines(region, primary)
    ledger.wait_for_more(30)
    assert ledger.first_after(killed + 0.3) < 15
    wait_primary(region, NAME, standby)
    assert wait_in_sync(region, NAME) == (standby, primary)
    ledger.check()


def test_a_reboot_with_failover_swaps_the_zones(region, rds, ledger):
    primary, standby = wait_in_sync(region, NAME)
    rds.wait_settled(NAME)
    answer = rds.api.reboot_db_instance(DBInstanceIdentifier=NAME, ForceFailover=True)
    assert answer["DBInstance"]["DBInstanceStatus"] == "rebooting"
    wait_primary(region, NAME, standby)
    rds.wait_available(NAME)
    ledger.wait_for_more(20)
    assert wait_in_sync(region, NAME) == (standby, primary)
    described = rds.describe(NAME)
    assert (described["AvailabilityZone"], described["SecondaryAvailabilityZone"]) == (standby, primary)
    ledger.check()
