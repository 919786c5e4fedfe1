"""`make lives`: plays a life of each kind for each seed, and prints a line for it."""

import argparse
import signal
import sys
import time

from .play import KINDS, STEPS, explain, play, play_seed
from .steps import Step


def parse():
    parser = argparse.ArgumentParser(prog="python -m lives", description=__doc__)
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--seeds", type=int, default=10, help="how many lives each kind has")
    parser.add_argument("--from", dest="first", type=int, default=1, help="the first seed")
    parser.add_argument("--length", type=int, default=STEPS, help="the steps of a life")
    parser.add_argument("--steps", nargs="+", type=Step.parse, help="play these, as they were printed")
    parser.add_argument("--shrink", type=int, default=900, help="seconds to look for a failure's shortest life")
    parser.add_argument("--story", action="store_true", help="print every call")
    return parser.parse_args()


def main():
    asked, failed = parse(), 0
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("told to end"))
    lives = [(name, seed) for seed in range(asked.first, asked.first + asked.seeds) for name in asked.kinds]
    for name, seed in lives:
        began = time.monotonic()
        outcome = play(name, seed, asked.steps) if asked.steps else play_seed(name, seed, asked.length)
        counts = f"{len(outcome.played)} steps, {outcome.accepted} accepted calls, {time.monotonic() - began:.0f} s"
        print(*(outcome.story if asked.story else ()), sep="\n", end="\n" * asked.story)
        print(f"{'FAIL' if outcome.finding else 'ok'} {name} {seed}: {counts}", flush=True)
        if outcome.finding:
            failed += 1
            print(explain(name, seed, outcome, asked.shrink), flush=True)
    print(f"{len(lives)} lives, {failed} failed")
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
