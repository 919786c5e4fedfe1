"""The kernel enforces a class's limits. Many hosts lack cgroup v2's controllers, so the test boots a guest."""

import platform

import pytest

from harness.region import BINARY
from harness.virtual_machine import run_in_guest

GUEST_S = 600


@pytest.mark.skipif(platform.machine() != "x86_64", reason="the guest runs this host's programs on an amd64 kernel")
@pytest.mark.needs("kernel")
@pytest.mark.rotates("boots an emulated machine")
@pytest.mark.alone
@pytest.mark.timeout(GUEST_S + 60)
def test_an_engine_is_throttled_and_killed_at_the_limits_of_its_class(tmp_path):
    run_in_guest(["sh", "tests/guest/class_limits.sh", str(BINARY)], tmp_path, GUEST_S)
