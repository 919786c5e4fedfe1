"""A region of `quorate host` with one of each resource, and faults of every kind, two at once, in any order.

`make soak-region FAULTS=1000` goes on for hours; SEED plays the same faults again, as far as times allow.
"""

import os

import pytest

from harness import soak
from harness.host_region import needs_hosts

# The faults that come first, each alone, by their names.
FIRST = os.environ.get("QUORATE_SOAK_FIRST", "SmallMtu HungDisk OlderDiskAfterOutage").split()

pytestmark = [needs_hosts, pytest.mark.rotates("plays rounds of faults"), pytest.mark.timeout(soak.TIMEOUT_S)]


def test_no_order_of_faults_loses_what_was_acknowledged():
    with soak.loaded_region(has_object_lock=soak.SEED % 2 == 1) as world:
        soak.run(world, FIRST)
