"""The host of whoever writes loses its disk and comes back at once, before anybody has missed it."""

import pytest
from harness.aurora import Clusters
from harness.aws import Rds
from harness.database import Database
from harness.faults import wait_in_sync, wait_primary, zone_of
from harness.ledger import Ledger

pytestmark = pytest.mark.rotates("plays rounds of faults")

BACK_S = 90


def lose_disk(region, zone):
    region.zone("kill", zone)
    region.empty_node(f"{zone}-1")
    region.zone("start", zone)


@pytest.fixture(scope="module")
def pair(region):
    database = Database(region, Rds(region).create("pair", MultiAZ=True))
    wait_in_sync(region, "pair")
    return database


def test_the_standby_takes_over_from_a_primary_without_its_data(region, pair):
    with Ledger(pair) as ledger:
        ledger.wait_for_more(20)
        lost, standby = zone_of(region, "pair", "primary"), zone_of(region, "pair", "standby")
        lose_disk(region, lost)
        wait_primary(region, "pair", standby, within=BACK_S)
        ledger.wait_for_more(20, within=BACK_S)
        ledger.check()
    wait_in_sync(region, "pair")


def test_a_volume_is_opened_again_at_another_epoch(region):
    clusters = Clusters(region)
    clusters.create("shelf", members=2)
    clusters.wait_running("shelf")
    with Ledger(clusters.database("shelf")) as ledger:
        ledger.wait_for_more(20)
        lose_disk(region, clusters.zone(clusters.writer("shelf")))
        ledger.wait_for_more(20, within=BACK_S)
        ledger.check()
