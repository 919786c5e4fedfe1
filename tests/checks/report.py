"""The closing lines of a run."""

import re
from collections import Counter

from .jobs import Finished
from .tiers import Case

NOTABLE = re.compile(r"^(?:FAILED|ERROR|SKIPPED|RERUN) .*", re.MULTILINE)


def by_file(cases: list[Case]) -> str:
    counts = Counter(case.file.removeprefix("test_").removesuffix(".py") for case in cases)
    return ", ".join(f"{file} ({count})" for file, count in sorted(counts.items()))


def closing_lines(considered: list[Case], chosen: list[Case], finished: list[Finished]) -> list[str]:
    outcomes = {(result.group, result.name): result.outcome for job in finished for result in job.results}
    lines = [line for job in finished for line in NOTABLE.findall(job.output)]
    lines += [f"FAILED {job.job.file.name}" for job in finished if job.failed]
    if unchosen := list(set(considered) - set(chosen)):
        lines.append(f"LEFT OUT for other runs, {len(unchosen)} tests: {by_file(unchosen)}")
    if unfinished := [case for case in chosen if (case.file, case.name) not in outcomes]:
        lines.append(f"LEFT OUT although due, {len(unfinished)} tests: {by_file(unfinished)}")
    counts = Counter(outcomes.values())
    return [*lines, f"integration: {counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped"]
