"""The closing lines of a run."""

import re
from collections import Counter

from .history import History
from .jobs import JobReport
from .tiers import Case

NOTABLE = re.compile(r"^(?:FAILED|ERROR|SKIPPED|RERUN) .*", re.MULTILINE)
DAY_S = 24 * 60 * 60


def outcome_lines(reports: list[JobReport]) -> list[str]:
    lines = [line for report in reports for line in NOTABLE.findall(report.output)]
    lines += [f"FAILED {report.job.file.name}" for report in reports if report.failed]
    lines += [f"STOPPED {report.job.file.name}: the time was over" for report in reports if report.stopped]
    counts = Counter(result.outcome for report in reports for result in report.results)
    return [*lines, f"integration: {counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped"]


def rotation_line(cases: list[Case], reports: list[JobReport], history: History, now: float) -> str:
    """How much of the rotation ran, and how far behind the rest is. `history` includes this run."""
    rotating = {case.key for case in cases if case.rotates}
    ran = {(result.group, result.name) for report in reports for result in report.results}
    passes = [history[key] for key in rotating & history.keys() if history[key].outcome == "passed"]
    line = f"rotation: {len(ran)} of {len(rotating)} tests ran."
    if passes:
        oldest = min(passes, key=lambda result: result.ended)
        line += f" The oldest pass is {(now - oldest.ended) / DAY_S:.1f} days old, in {oldest.group}."
    if without := len(rotating) - len(passes):
        line += f" {without} have no pass on this machine: not run yet, skipped or failed."
    return line
