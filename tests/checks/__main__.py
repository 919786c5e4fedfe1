"""The command behind `make test`, `make check`, `make share`, `make test-all` and `make costs`."""

import argparse
import math
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from . import changes, costs, history, jobs, plan, report, rotation, subjects, tiers
from .plan import Plan

TESTS = Path(__file__).resolve().parents[1]
COSTS = TESTS / "costs.tsv"
TIMEOUT_STATUS = 124


def build(targets: list[str], until: float) -> set[str]:
    """Makes what the tests need, as they reach no network. Returns the targets that were made in time."""
    made = set()
    for target in targets:
        left_s = max(until - time.time(), 1)
        limit = ["timeout", str(left_s)] if math.isfinite(left_s) else []
        stage = subprocess.run([*limit, "scripts/stages", target], check=False)
        if stage.returncode == TIMEOUT_STATUS:
            print(f"STOPPED {target}: the time was over", flush=True)
        else:
            stage.check_returncode()
            made.add(target)
    return made


def run(chosen: Plan, estimates: costs.Estimates, log: Path, until: float) -> list[jobs.JobReport]:
    made = build(chosen.builds, until)
    queue = [
        jobs.Job(
            file=TESTS / batch[0].file,
            arguments=tuple(f"--case={case.name}" for case in batch),
            alone=batch[0].alone,
            wall_s=plan.wall_s(batch, estimates),
        )
        for batch in chosen.batches
        if plan.needs_of(batch) <= made
    ]
    reports = []
    for ended in jobs.run(queue, until):
        reports.append(ended)
        history.append(log, ended.results)
        if ended.failed or "\nRERUN " in ended.output:
            print(ended.output)
        wall_s = sum(result.wall_s for result in ended.results)
        verdict = "FAILED" if ended.failed else "stopped" if ended.stopped else "ok"
        print(f"[{len(reports)}/{len(queue)}] {ended.job.file.name}: {verdict} after {wall_s:.0f} s", flush=True)
    return reports


def close_with(lines: list[str]) -> None:
    print(*lines, sep="\n")
    if summary := os.environ.get("QUORATE_SUMMARY"):
        with Path(summary).open("a") as file:
            print(*lines, sep="\n", file=file)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="checks", description=__doc__)
    parser.add_argument("command", choices=["smoke", "always", "share", "all", "costs"])
    parser.add_argument("--until", type=float, default=math.inf, help="of `share`: the Unix time at which it ends")
    parser.add_argument("--base", help="of `share`: the revision since which changes count")
    parser.add_argument("--part", type=int, help="of `all`")
    parser.add_argument("--list", action="store_true", help="name the tests, and run none")
    return parser.parse_args()


def main() -> bool:
    options = arguments()
    log = Path(os.environ["QUORATE_HISTORY"])
    # The other files import packages that the environment of `make test` lacks.
    cases = tiers.collect(tiers.smoke_files(TESTS) if options.command == "smoke" else [TESTS])
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    recorded, past = costs.read(COSTS), history.read(log)
    estimates = costs.estimates(recorded, past)

    match options.command:
        case "costs":
            costs.write(COSTS, costs.updated(recorded, past, cases))
            return True
        case "smoke":
            chosen = plan.all_of([case for case in cases if case.smoke], estimates)
        case "always":
            chosen = plan.all_of([case for case in cases if case.always and not case.smoke], estimates)
        case "share":
            changed = subjects.affected({case.file for case in cases}, changes.paths(options.base))
            due = rotation.by_urgency(cases, past, seed=changes.commit())
            chosen = rotation.choose(due, changed, estimates, options.until - time.time())
        case _ if options.part is None:
            chosen = plan.all_of(cases, estimates)
        case _:
            # By the recorded costs alone, or running one part would move the bounds of the next.
            parts = plan.parts(cases, costs.Estimates(recorded, {}))
            if not 1 <= options.part <= len(parts):
                sys.exit(f"the parts are 1 to {len(parts)}")
            print(f"part {options.part} of {len(parts)}")
            chosen = plan.all_of(parts[options.part - 1], estimates)

    if options.list:
        print(*(f"{case.file}::{case.name}" for case in chosen.cases), sep="\n")
        return True
    if options.command == "share":
        print(f"as many tests as fit into {max(options.until - time.time(), 0) / 60:.0f} minutes", flush=True)
    else:
        print(f"{len(chosen.cases)} tests, about {plan.load_s(chosen.cases, estimates) / 60:.0f} minutes", flush=True)
    reports = run(chosen, estimates, log, options.until)
    history.compact(log)
    close_with(report.outcome_lines(reports))
    if options.command == "share":
        close_with([report.rotation_line(cases, reports, history.read(log), time.time())])
    return not any(ended.failed for ended in reports)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
