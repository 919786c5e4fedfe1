"""The command behind `make test`, `make share`, `make test-all` and `make costs`."""

import argparse
import math
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from . import costs, jobs, plan, report, results, subjects, tiers

TESTS = Path(__file__).resolve().parents[1]
COSTS = TESTS / "costs.tsv"
# Tests that have started get this long after the last start.
OVERTIME_S = 12 * 60
TIMEOUT_STATUS = 124


def changed_paths(base: str) -> list[str]:
    diff = subprocess.run(["git", "diff", "--name-only", base, "--"], capture_output=True, text=True, check=False)
    if diff.returncode != 0:
        print(f"no test counts as affected, as git cannot compare with {base}: {diff.stderr.strip()}")
    return diff.stdout.splitlines()


def prepare(cases: list[tiers.Case], last_start: float) -> None:
    """Builds what the cases need: tests reach no network."""
    for target in sorted({target for case in cases for target in case.needs}):
        left_s = last_start - time.time()
        if left_s > 0:
            limit = ["timeout", str(left_s)] if math.isfinite(left_s) else []
            built = subprocess.run([*limit, "scripts/stage", target], check=False)
            if built.returncode != TIMEOUT_STATUS:
                built.check_returncode()


def run(considered: list[tiers.Case], batches: list[plan.Batch], log: Path, last_start: float) -> bool:
    chosen = [case for batch in batches for case in batch]
    prepare(chosen, last_start)
    queue = [
        jobs.Job(TESTS / batch[0].file, tuple(f"--case={case.name}" for case in batch), batch[0].alone)
        for batch in batches
    ]
    finished = []
    for job in jobs.run(queue, jobs.Deadlines(last_start, last_start + OVERTIME_S)):
        finished.append(job)
        results.append(log, job.results)
        if job.failed or "\nRERUN " in job.output:
            print(job.output)
        wall_s = sum(result.wall_s for result in job.results)
        verdict = "FAILED" if job.failed else "ok"
        print(f"[{len(finished)}/{len(queue)}] {job.job.file.name}: {verdict} after {wall_s:.0f} s", flush=True)
    print(*report.closing_lines(considered, chosen, finished), sep="\n")
    return not any(job.failed for job in finished)


def describe(title: str, batches: list[plan.Batch], known: costs.Costs) -> None:
    cases = [case for batch in batches for case in batch]
    unmeasured = sum((case.file, case.name) not in known for case in cases)
    minutes = plan.estimate_s(cases, known) / 60
    print(f"{title}: {len(cases)} tests, about {minutes:.0f} minutes; {unmeasured} have no recorded pass", flush=True)


def main() -> bool:
    parser = argparse.ArgumentParser(prog="checks", description=__doc__)
    parser.add_argument("command", choices=["always", "share", "all", "costs"])
    parser.add_argument("--landing", type=int, help="of `share`, in place of the number in tests/landing")
    parser.add_argument("--part", type=int, help="of `all`")
    parser.add_argument("--last-start", type=float, default=math.inf, help="the Unix time after which no test starts")
    parser.add_argument("--list", action="store_true", help="name the tests, and run none")
    options = parser.parse_args()
    log = Path(os.environ["QUORATE_RESULTS"])
    cases = tiers.collect(TESTS)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    known = costs.read(COSTS)
    number, base = (TESTS / "landing").read_text().split()
    landing = options.landing or int(number)
    always = [case for case in cases if case.always]

    match options.command:
        case "costs":
            known = costs.updated(known, results.read(log), cases)
            costs.write(COSTS, known)
            describe("make test", [always], known)
            for coming in range(landing, landing + tiers.SHARES):
                describe(f"share {plan.share_number(coming)}", plan.share(cases, known, coming, set()), known)
            describe("all", [cases], known)
            return True
        case "always":
            title = "make test"
            batches = plan.batches(always, known)
        case "share":
            title = f"landing {landing}, share {plan.share_number(landing)}"
            affected = subjects.affected({case.file for case in cases}, changed_paths(base))
            batches = plan.share(cases, known, landing, affected)
            cases = [case for case in cases if not case.always]
        case _:
            parts = plan.parts(cases, known)
            if options.part is not None and not 1 <= options.part <= len(parts):
                parser.error(f"the parts are 1 to {len(parts)}")
            title = f"part {options.part} of {len(parts)}" if options.part else f"all {len(parts)} parts"
            batches = plan.batches(parts[options.part - 1] if options.part else cases, known)

    describe(title, batches, known)
    if options.list:
        print(*(f"{case.file}::{case.name}" for batch in batches for case in batch), sep="\n")
        return True
    return run(cases, batches, log, options.last_start)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
