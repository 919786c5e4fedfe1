"""A whole fleet is created at once, and loses a zone. `make bench-fleet` prints the figures of an optimised build."""

import contextlib
import os
import re
import time

import pytest

from harness.fleet import Fleet, acknowledged_at, available_memory_gb, longest_silence
from harness.poll import until

SCALE = int(os.environ.get("QUORATE_FLEET_SCALE", "1"))
ZONE = "us-east-1a"
# The bound for any fault of one host. It also holds for a debug build.
SILENCE_MAX_S = 10
STORM = re.compile(r".*(?:had lapsed|LeaseLapsed|takes over from|withdraws from).*")

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse"),
    pytest.mark.rotates("runs dozens of engines"),
    pytest.mark.timeout(600 * SCALE),
]


def wait_for_writes(writers):
    since = time.monotonic()

    def all_write():
        ledgers = (ledger for of_kind in writers.values() for ledger in of_kind)
        return all(sum(at > since for at in acknowledged_at(ledger)) >= 30 for ledger in ledgers)

    until(all_write, 90, "every resource takes writes", pause=0.5)


@contextlib.contextmanager
def writes_resume(writers, what):
    since = time.monotonic()
    yield
    wait_for_writes(writers)
    worst = {kind: round(max(longest_silence(one, since) for one in of_kind), 2) for kind, of_kind in writers.items()}
    print(f"{what}, seconds without writes: {worst}")
    assert max(worst.values()) < SILENCE_MAX_S, what


def test_a_fleet_is_created_without_a_failover_and_survives_a_zone(make_region):
    region = make_region(standby_replace_after_ms=300_000)
    available_gb = available_memory_gb()
    region.start()
    fleet = Fleet(region, SCALE)
    began = time.monotonic()
    fleet.create()
    print(f"available after {time.monotonic() - began:.0f} s")
    logs = [region.node_folder(f"us-east-1{zone}-1") / "node.log" for zone in "abc"]
    assert [line for log in logs for line in STORM.findall(log.read_text())] == []
    # Trial restores follow the first backups.
    print(f"idle: {min(fleet.cpu_percent(5) for _ in range(4 * SCALE))} % of a core")
    print(f"memory, with the engines: {available_gb - available_memory_gb():.1f} GB")

    writers = fleet.writers()
    with contextlib.ExitStack() as running:
        for ledger in (ledger for of_kind in writers.values() for ledger in of_kind):
            running.enter_context(ledger)
        wait_for_writes(writers)
        with writes_resume(writers, "a zone is killed"):
            region.zone("kill", ZONE)
        with writes_resume(writers, "the zone returns"):
            region.zone("start", ZONE)
            region.run("wait", "--timeout", "300", within=330)
    fleet.assert_nothing_lost(writers)
