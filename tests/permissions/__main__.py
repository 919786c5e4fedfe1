"""`make permissions`: plays seeds in two regions, and prints each finding and the coverage."""

import argparse
import contextlib
import os
import signal
import sys
import time

from harness.clocks import far_hour
from harness.region import Region

from .calls import REGIONS
from .coverage import Coverage
from .denies import draw_deny
from .hosts import linked_hosts
from .player import Player
from .world import World, settings

# Keys, secrets and IAM's entities are left behind, and a region has quotas for them.
SEEDS_OF_A_WORLD_MAX = 200
# A comparison of the denied resources takes as long as a seed.
COMPARE_EVERY = 7


def parse():
    parser = argparse.ArgumentParser(prog="python -m permissions", description=__doc__)
    parser.add_argument("--seeds", type=int, default=200, help="how many seeds to play")
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--trace", action="store_true", help="print every call")
    parser.add_argument("--hosts", action="store_true", help="put each region on three hosts; as root")
    parser.add_argument("--bystanders", type=int, default=0, help="further resources of each kind without an engine")
    asked = parser.parse_args()
    if min(asked.seeds, asked.first) < 1:
        parser.error("--seeds and --first must be at least 1")
    return asked


@contextlib.contextmanager
def one_machine(settings):
    region = Region(REGIONS, **settings)
    try:
        region.start()
        yield region
    finally:
        region.close(keep=bool(os.environ.get("QUORATE_KEEP")))


def play(region, seeds, coverage, asked):
    """Plays seeds in a new world, and returns those with findings."""
    failed = []
    try:
        world = World(region, region.archive if asked.hosts else None)
        world.add_bystanders(asked.bystanders)
        player = Player(world, coverage)
        for seed in seeds:
            began = time.monotonic()
            trace = [print] if asked.trace else []
            findings = player.play(seed, *trace) + player.play_least(seed, *trace)
            if findings:
                findings += player.changes(patience_s=0)
            elif seed % COMPARE_EVERY == 0 or seed == seeds[-1]:
                findings = player.changes()
            title = f"seed {seed}, user {draw_deny(seed).user}: {time.monotonic() - began:.1f} s"
            print(f"{'FAIL' if findings else 'ok'} {title}", *findings, sep="\n  ", flush=True)
            if findings:
                failed.append(seed)
    except Exception:
        print(region.log_tail(), file=sys.stderr)
        raise
    return failed


def main():
    asked, began = parse(), time.monotonic()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("told to end"))
    seeds, coverage, failed = range(asked.first, asked.first + asked.seeds), Coverage(), []
    for start in range(0, len(seeds), SEEDS_OF_A_WORLD_MAX):
        with (linked_hosts if asked.hosts else one_machine)(settings() | {"window_hour_utc": far_hour()}) as region:
            failed += play(region, seeds[start : start + SEEDS_OF_A_WORLD_MAX], coverage, asked)
    print(coverage)
    print(f"{len(seeds) - len(failed)} seeds passed and {len(failed)} failed, in {time.monotonic() - began:.0f} s")
    if failed:
        print(f"To replay one: python -m permissions --first {failed[0]} --seeds 1 --trace")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
