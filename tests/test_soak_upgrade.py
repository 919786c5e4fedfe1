"""The soak, on hosts that begin with the last release and are upgraded one by one under load."""

import pytest

from harness import soak
from harness.host_region import needs_hosts
from harness.region import previous_release

pytestmark = [
    needs_hosts,
    pytest.mark.needs("previous"),
    pytest.mark.rotates("needs the last release built"),
    pytest.mark.timeout(soak.TIMEOUT_S),
]


def test_an_upgrade_and_the_faults_after_it_lose_nothing():
    with soak.loaded_region(program=previous_release()) as world:
        soak.run(world, ["ReleaseUpgraded"])
