"""A partition may split between the two halves of a transaction."""

import pytest
from harness.dynamodb import dynamodb, items_of, make_table
from harness.payments import Payments, receipts_of
from harness.poll import until

pytestmark = pytest.mark.rotates("details of tables, beyond the main path")


def test_acknowledged_transactions_are_whole_while_their_partitions_split(make_region):
    region = make_region(dynamodb_split_bytes=1 << 16)
    region.start()
    api = dynamodb(region)
    make_table(api, "bank")
    with Payments(region, "bank", clients=8) as payments:
        for _ in range(3):
            payments.wait_for_more(100)
    receipts = until(lambda: receipts_of(items_of(api, "bank")), 10, "all have ended", quiet=(AssertionError,))
    assert receipts >= set(payments.acknowledged)
