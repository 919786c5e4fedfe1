"""The soak's driver: faults on a region under load, and the checks after each (docs/design/generated-checks.md)."""

import contextlib
import os
import random
import re
import shutil
import subprocess
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import soak_faults, soak_gray_faults, soak_runbooks
from .aws import Rds
from .host_region import HOSTS, WHOLE_S, three_hosts
from .host_upgrade import MARIADB_SAYS, POSTGRES_SAYS, playing
from .network import POOL, STRANGER, watch_holders, watch_stranger
from .page import CLIENT
from .region import BINARY
from .soak_archive import Archive
from .soak_certificate import ApiCertificate
from .soak_copies import check_copies
from .soak_faults import World, draw_fault
from .soak_load import SECURITY_GROUP, Load

FAULTS = int(os.environ.get("QUORATE_SOAK_FAULTS", "8"))
SEED = int(os.environ.get("QUORATE_SOAK_SEED", "1"))
TIMEOUT_S = 600 + (WHOLE_S + 60) * FAULTS
# Faults between two moments at which everything has to be well.
EPISODE = 10
AT_ONCE = 2
# The share of episodes with a single fault. Each costs almost as much as a mixed one.
ALONE_SHARE = 0.4
# A fault that comes alone outlasts the bound on outages, also where it shows late.
ALONE_S = 16
MIXED = (*soak_faults.KINDS, *soak_gray_faults.KINDS, soak_runbooks.RootKeyRotated)
# Writes have to resume while one of these lasts.
BOUNDED = (*soak_faults.OF_ONE_HOST, *soak_gray_faults.KINDS, soak_faults.ArchiveFull)
ALONE = (*soak_faults.LOSSES, *BOUNDED)
BY_NAME = {kind.__name__: kind for kind in (*ALONE, *MIXED, *soak_runbooks.RENEWALS, soak_runbooks.ReleaseUpgraded)}


@contextlib.contextmanager
def loaded_region(program=BINARY, has_object_lock=False):
    """The `World` of a region that is well and has all resources. A failure keeps its logs."""
    print(f"seed {SEED}", flush=True)
    with three_hosts(STRANGER) as region, contextlib.ExitStack() as watches:
        try:
            hosts = region.hosts
            hosts.programs = dict.fromkeys(hosts.addresses, program)
            for host in HOSTS:
                soak_runbooks.write_root_key(hosts.srv(host))
            archive = Archive(hosts, has_object_lock)
            certificate = ApiCertificate(region.folder / "tls")
            # The last release has neither floating addresses nor security groups.
            is_current = program == BINARY
            pool = f'floating_addresses = ["{POOL}"]\nrequire_security_groups = true\n' if is_current else ""
            load = Load(region.create(pool + soak_runbooks.ROOT_KEY_SETTING, archive.settings, certificate))
            if is_current:
                region.quorate("security-group", "allow", SECURITY_GROUP, CLIENT)
                watches.enter_context(watch_holders(hosts, POOL, pause=0.1))
                watches.enter_context(watch_stranger(hosts, lambda: load.ports, pause=1))
            load.make()
            world = World(region, load, random.Random(SEED), newer_versions(region.folder), archive)
            world.wait_well()
            yield world
        except BaseException:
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


def run(world, first_names):
    """Plays `FAULTS` faults. The named ones come first, each alone."""
    region, load = world.region, world.load
    first = [BY_NAME[name] for name in first_names]
    counted, acknowledged = Counter(), Counter()
    while counted.total() < FAULTS:
        began = time.monotonic()
        if all(program == BINARY for program in region.hosts.programs.values()):
            load.make_recent()
        load.begin()
        if load.blue_green:
            load.blue_green.deploy()
            world.wait_well()
            if world.draw.random() < 0.5:
                print("  a switchover begins", flush=True)
                load.blue_green.switch_over()
        if first or world.draw.random() < ALONE_SHARE:
            played = [play_alone(world, first.pop(0) if first else world.draw.choice(ALONE))]
        else:
            played = play(world, min(EPISODE, FAULTS - counted.total()))
        broken = time.monotonic() - began
        world.wait_well()
        well = time.monotonic() - began
        try:
            if load.blue_green:
                load.blue_green.conclude()
                world.wait_well()
            load.wait_writes()
        finally:
            # One resource's outage must not hide another's loss.
            acknowledged.update(load.end())
        check_copies(load)
        for host in HOSTS:
            assert "pair" in Rds(region.through(host)).identifiers()
        hit_archive = all(fault.host == "archive" for fault in played)
        if hit_archive or counted.total() + len(played) >= FAULTS or world.draw.random() < 0.2:
            load.check_restore(world.draw.choice(["pair", "twin", "lone"]))
        counted.update(type(fault).__name__ for fault in played)
        story = "; ".join(map(str, played))
        times = f"{broken:.0f} s, well after {well:.0f} s, checked after {time.monotonic() - began:.0f} s"
        print(f"{counted.total()} faults, {times}: {story}", flush=True)
    load.check_all()
    print(f"{dict(counted)}; acknowledged and kept: {dict(acknowledged)}", flush=True)
    assert not world.findings, "; ".join(world.findings)


def play_alone(world, kind):
    """One fault on the host of the catalog's leader or of a primary."""
    world.forgetful = None
    world.target = world.draw.choice([world.region.leader(), world.region.host_of("pair")])
    world.cut_ends = HOSTS
    fault = kind(world)
    print(f"  {fault}, alone; the catalog's leader is {world.region.leader()}", flush=True)
    if kind in BOUNDED:
        play_bounded(world, fault)
    else:
        fault.begin()
        fault.end()
    if kind is soak_faults.OlderDiskAfterOutage:
        world.load.forget_caches()
    world.start_ended()
    return fault


def play_bounded(world, fault):
    """Writes have to resume while the fault lasts."""
    began = time.monotonic()
    fault.begin()
    with ThreadPoolExecutor(1) as pool:
        # Some faults show only once a change of the catalog fills a packet.
        tagging = pool.submit(world.load.change_tags)
        try:
            time.sleep(ALONE_S)
            world.check_silences(fault, began)
        finally:
            fault.end()
    if error := tagging.exception():
        world.report(f"{fault}: the API took no change: {error!r}")


def play(world, count):
    """So many faults, each for some seconds, at most two at a time."""
    draw = world.draw
    world.target = None
    world.cut_ends = (*HOSTS, CLIENT)
    # A cache keeps its writes in the memory of two hosts. One time in five both may lose it.
    world.forgetful = world.node() if draw.random() < 0.8 else None
    played, going_on = [], []
    while len(played) < count or going_on:
        if len(played) < count and len(going_on) < AT_ONCE and (not going_on or draw.random() < 0.6):
            fault = draw_fault(world, MIXED if played else opening_kinds(world))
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


def opening_kinds(world):
    """The kinds of an episode's first fault, which alone finds the region whole."""
    if world.forgetful is None and world.draw.random() < 0.5:
        return (soak_faults.DiskLost,)
    return soak_runbooks.RENEWALS if world.draw.random() < 0.3 else MIXED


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
