"""Groups tests into batches, and estimates them. Pure."""

from collections import defaultdict
from dataclasses import dataclass, field

from .costs import Estimates
from .tiers import Case

# Estimates are for a machine with two CPUs: how much of them the tests get, and how many jobs run at once.
CPUS = 1.8
JOBS = 3
PART_MAX_S = 60 * 60

# The cases of one file that run in one process.
Batch = list[Case]


@dataclass(frozen=True)
class Plan:
    # Targets of the Makefile, made before any test starts.
    builds: list[str] = field(default_factory=list)
    # In the order in which they start.
    batches: list[Batch] = field(default_factory=list)

    @property
    def cases(self) -> list[Case]:
        return list(dict.fromkeys(case for batch in self.batches for case in batch))


def needs_of(cases: list[Case]) -> set[str]:
    return {target for case in cases for target in case.needs}


def wall_s(batch: Batch, estimates: Estimates) -> float:
    """The time from a batch's start to its end."""
    return sum(estimates.of_test(case).wall_s for case in batch)


def load_s(cases: list[Case], estimates: Estimates) -> float:
    """The time that these cases add to a run in which others run beside them."""
    shared = [case for case in cases if not case.alone]
    cpu_s = sum(estimates.of_test(case).cpu_s for case in shared)
    alone_s = wall_s([case for case in cases if case.alone], estimates)
    return alone_s + max(cpu_s / CPUS, wall_s(shared, estimates) / JOBS)


def batches(cases: list[Case]) -> list[Batch]:
    grouped = defaultdict(list)
    for case in cases:
        grouped[case.file, case.alone].append(case)
    return list(grouped.values())


def all_of(cases: list[Case], estimates: Estimates) -> Plan:
    """Those that need the whole machine come first, while it is empty. Then the longest, so that all end together."""
    ordered = sorted(batches(cases), key=lambda batch: (not batch[0].alone, -wall_s(batch, estimates)))
    return Plan(sorted(needs_of(cases)), ordered)


def parts(cases: list[Case], estimates: Estimates) -> list[list[Case]]:
    """All cases, in parts of at most an hour. No batch is divided."""
    found: list[list[Case]] = [[]]
    for batch in sorted(batches(cases), key=lambda batch: batch[0].file):
        if found[-1] and load_s(found[-1] + batch, estimates) > PART_MAX_S:
            found.append([])
        found[-1] += batch
    return found
