"""`make judge`: plays seeds or foreign SQL in one region until all are done, and prints a line for each round."""

import argparse
import os
import signal
import sys
import time
from collections import Counter
from pathlib import Path

from harness.region import Region

from . import engines, foreign
from .grammar import RULES
from .rounds import judge_seeds, judge_steps


def parse():
    parser = argparse.ArgumentParser(prog="python -m judge", description=__doc__)
    listed = {"type": lambda text: [word for word in text.split(",") if word]}
    parser.add_argument("--engine", **listed, default=list(engines.ENGINES), help=", ".join(engines.ENGINES))
    parser.add_argument("--seeds", type=int, default=200, help="how many seeds each engine plays")
    parser.add_argument("--from", dest="first", type=int, default=1, help="the first seed")
    parser.add_argument("--round", type=int, default=5, help="how many seeds share a database and its restores")
    parser.add_argument("--every", type=int, default=1, help="one in so many seeds has an action of the service")
    parser.add_argument("--shrink", type=int, default=600, help="seconds to look for a failure's shortest steps")
    parser.add_argument("--known", action="store_true", help="also use the rules of known faults")
    parser.add_argument("--without", **listed, default=[], help="rules of the grammar to leave out")
    parser.add_argument("--sql", type=Path, help="a folder of SQL files to play in place of seeds")
    parser.add_argument("--refusals", action="store_true", help="print the errors of refused statements")
    asked = parser.parse_args()
    if unknown := set(asked.engine) - engines.ENGINES.keys():
        parser.error(f"there is no engine {', '.join(unknown)}: choose from {', '.join(engines.ENGINES)}")
    if unknown := set(asked.without) - {rule.name for rules in RULES.values() for rule in rules}:
        parser.error(f"the grammar has no rule {', '.join(unknown)}")
    if asked.sql and not (asked.sql.is_dir() and foreign.workloads(asked.sql)):
        parser.error(f"{asked.sql} is no folder with .sql or .test files")
    if min(asked.seeds, asked.round, asked.every) < 1:
        parser.error("--seeds, --round and --every must be at least 1")
    return asked


def verdicts(region, engine, asked):
    """Each round's title and verdict."""
    if asked.sql:
        for name, files in foreign.workloads(asked.sql).items():
            steps, left_out = foreign.read_steps(engine.dialect, files)
            yield f"{name} ({left_out} statements left out)", judge_steps(region, engine, steps, asked.shrink)
        return
    end = asked.first + asked.seeds
    for first in range(asked.first, end, asked.round):
        seeds = range(first, min(first + asked.round, end))
        verdict = judge_seeds(region, engine, seeds, asked.shrink, asked.known, asked.without, asked.every)
        yield f"seeds {seeds[0]} to {seeds[-1]}", verdict


def show(title, verdict, seconds, with_refusals):
    outcome = verdict.outcome
    word = "FAIL" if verdict.report else "ok"
    print(
        f"{word} {title}: {outcome.statements} statements, {len(outcome.refused)} refused;"
        f" {outcome.things} things, {len(outcome.unreadable)} unreadable; {len(outcome.passed)} equal copies;"
        f" {seconds:.0f} s"
    )
    if with_refusals:
        errors = Counter(f"{statement.source}: {error[:160]}" for statement, error in outcome.refused)
        print("\n".join(f"  refused {count} in {error}" for error, count in sorted(errors.items())))
    if verdict.report:
        print(verdict.report)
    sys.stdout.flush()


def main():
    asked = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("told to end"))
    region, results = Region(**engines.SETTINGS), Counter()
    try:
        engines.start(region)
        for engine in map(engines.ENGINES.get, asked.engine):
            engines.provide(region, engine)
            began = time.monotonic()
            for title, verdict in verdicts(region, engine, asked):
                show(f"{engine.name} {engine.version()}, {title}", verdict, time.monotonic() - began, asked.refusals)
                results["failed" if verdict.report else "passed"] += 1
                began = time.monotonic()
    except Exception:
        print(region.log_tail(), file=sys.stderr)
        raise
    finally:
        region.close(keep=bool(os.environ.get("QUORATE_KEEP")))
    print(f"{results['passed']} rounds passed, {results['failed']} failed")
    return results["failed"] > 0


if __name__ == "__main__":
    sys.exit(main())
