"""A region over hosts with one of each resource, and faults of every kind, two at once, in any order.

`make soak-region FAULTS=1000` goes on for hours; SEED plays the same faults again, as far as times allow.
"""

import contextlib
import os
import random
import re
import shutil
import subprocess
import tempfile
import time
from collections import Counter
from pathlib import Path

import pytest
from harness import faults
from harness.disks import has_loop_devices
from harness.host_upgrade import MARIADB_SAYS, POSTGRES_SAYS, playing
from harness.page import set_up
from harness.poll import until
from harness.soak_faults import DiskLost, World, draw_fault
from harness.soak_load import Load

# Without a wish always the same few.
FAULTS = int(os.environ.get("QUORATE_SOAK_FAULTS", "5"))
SEED = int(os.environ.get("QUORATE_SOAK_SEED", "1"))
# Faults between two moments at which everything has to be well.
EPISODE = 6
AT_ONCE = 2
WELL_S = 240
DISK_BYTES = 6 << 30

pytestmark = [
    pytest.mark.skipif(
        not (faults.is_root() and os.path.exists("/dev/fuse") and has_loop_devices()),
        reason="needs root, /dev/fuse and loop devices, for hosts with disks",
    ),
    pytest.mark.rotates(4, "plays rounds of faults"),
]


@pytest.fixture(scope="module")
def region():
    with set_up(disk_bytes=DISK_BYTES) as region:
        yield region


@pytest.mark.timeout(600 + (WELL_S + 60) * (1 + FAULTS // EPISODE))
def test_no_order_of_faults_loses_what_was_acknowledged(region):
    print(f"seed {SEED}", flush=True)
    try:
        drill(region)
    except BaseException:
        print(region.hosts.log_tail())
        print(f"all logs: {keep_logs(region.folder)}", flush=True)
        raise


def keep_logs(folder):
    """Copies the nodes' logs, those of their engines, and what each member of a cluster knows of the others."""
    kept = Path(tempfile.mkdtemp(prefix="quorate-soak-logs-"))
    for log in [*folder.glob("*.log"), *folder.glob("*/**/log/*.log"), *folder.glob("*/**/nodes.conf")]:
        # A disk may be broken at this moment.
        with contextlib.suppress(OSError):
            shutil.copy(log, kept / "_".join(log.relative_to(folder).parts))
    return kept


def drill(region):
    load = Load(region)
    load.make()
    wait_well(load)
    world = World(region, load, random.Random(SEED), newer_versions(region.folder))
    counted, acknowledged = Counter(), Counter()
    while counted.total() < FAULTS:
        began = time.monotonic()
        load.begin()
        played = play(world, min(EPISODE, FAULTS - counted.total()))
        broken = time.monotonic() - began
        wait_well(load)
        load.wait_writes()
        acknowledged.update(load.end())
        counted.update(type(fault).__name__ for fault in played)
        story = "; ".join(map(str, played))
        print(
            f"{counted.total()} faults, {broken:.0f} s, well after {time.monotonic() - began:.0f} s: {story}",
            flush=True,
        )
    load.check_all()
    print(f"{dict(counted)}; acknowledged and kept: {dict(acknowledged)}", flush=True)


def play(world, count):
    """So many faults, each for some seconds, at most two at a time."""
    draw = world.draw
    # A cache keeps its writes in the memory of two hosts. One time in five both may lose it.
    world.forgetful = world.node() if draw.random() < 0.8 else None
    played, going_on = [], []
    while len(played) < count or going_on:
        if len(played) < count and len(going_on) < AT_ONCE and (not going_on or draw.random() < 0.6):
            first_of_all = not played and world.forgetful is None and draw.random() < 0.5
            fault = DiskLost(world) if first_of_all else draw_fault(world)
            print(f"  {fault}", flush=True)
            world.claimed |= fault.claims
            fault.begin()
            played.append(fault)
            going_on.append(fault)
        else:
            fault = going_on.pop(draw.randrange(len(going_on)))
            fault.end()
            world.claimed -= fault.claims
        time.sleep(draw.choice((0, 0.3, 1, 3)))
        world.start_ended()
    if world.forgetful is None:
        world.load.forget_caches()
    return played


def wait_well(load):
    seen = []

    def well():
        seen[:] = load.missing()
        return not seen

    try:
        until(well, WELL_S, "everything is well", pause=0.5, quiet=(Exception,))
    except AssertionError as late:
        raise AssertionError("not well: " + "; ".join(seen)) from late


def newer_versions(folder):
    """Words before a command that lets it see newer minor versions of PostgreSQL and MariaDB."""
    postgres = max(Path("/usr/lib/postgresql").glob("*/bin/postgres"))
    maria = re.search(r"\d+\.\d+", subprocess.check_output(["/usr/sbin/mariadbd", "--version"], text=True)).group()
    return playing(
        folder / "newer",
        {
            str(postgres): POSTGRES_SAYS.format(f"{postgres.parts[-3]}.99"),
            "/usr/sbin/mariadbd": MARIADB_SAYS.format(f"{maria}.99"),
        },
    )
