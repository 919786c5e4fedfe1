"""Eventual reads right after a write: fresh as at AWS, or stale when that is asked for."""

import pytest
from harness.dynamodb import dynamodb, index, make_table
from harness.freshness import stale_shares

pytestmark = pytest.mark.rotates("details of tables, beyond the main path")


def table(region):
    make_table(dynamodb(region), "fresh", "pk", "sk", {"g": "S"}, GlobalSecondaryIndexes=[index("by-g", "g")])
    return "fresh"


def test_programs_find_their_own_writes(region):
    """On a machine that has other work to do an index may follow too late for some: a query waits for it, but not long."""
    shares = stale_shares(region, table(region))
    print(shares)
    assert shares.pop("Query of a global index") <= 0.4
    assert max(shares.values()) <= 0.01, shares


def test_replicas_can_be_kept_behind(make_region):
    behind = make_region(dynamodb_eventual_delay_ms=100)
    behind.start()
    shares = stale_shares(behind, table(behind), rounds=60)
    print(shares)
    assert min(shares.values()) > 0.3, shares


def test_the_leader_can_answer_all_reads(make_region):
    led = make_region(dynamodb_eventual_reads="leader", dynamodb_eventual_delay_ms=100)
    led.start()
    shares = stale_shares(led, table(led), rounds=40)
    assert shares["GetItem"] == shares["Query"] == shares["Scan"] == 0, shares
