"""Chooses and orders tests. Pure."""

from collections import defaultdict

from .costs import Cost, Costs
from .tiers import SHARES, Case

# Estimates are for a machine with two CPUs: how much of them the tests get, and how many jobs run at once.
CPUS = 1.8
JOBS = 3
UNMEASURED = Cost(wall_s=30, cpu_s=15, passed="")
# Time for affected tests of other shares. More would push the share that is due past the deadline.
AFFECTED_MAX_S = 3 * 60
PART_MAX_S = 60 * 60

# The cases of one file that run in one process.
Batch = list[Case]


def cost_of(case: Case, costs: Costs) -> Cost:
    return costs.get((case.file, case.name), UNMEASURED)


def estimate_s(cases: list[Case], costs: Costs) -> float:
    """The time that these cases add to a run."""
    alone_s = sum(cost_of(case, costs).wall_s for case in cases if case.alone)
    others = [cost_of(case, costs) for case in cases if not case.alone]
    return alone_s + max(sum(cost.cpu_s for cost in others) / CPUS, sum(cost.wall_s for cost in others) / JOBS)


def batches(cases: list[Case], costs: Costs) -> list[Batch]:
    """Those that need the whole machine come first, while it is empty. Then the longest, so that all end together."""
    grouped = defaultdict(list)
    for case in cases:
        grouped[case.file, case.alone].append(case)
    return sorted(
        grouped.values(), key=lambda batch: (not batch[0].alone, -sum(cost_of(case, costs).wall_s for case in batch))
    )


def share_number(landing: int) -> int:
    return (landing - 1) % SHARES + 1


def share(cases: list[Case], costs: Costs, landing: int, affected: set[str]) -> list[Batch]:
    """The rotating tests of a landing: those of `affected` files first, then those whose last pass is oldest."""
    cycle = (landing - 1) // SHARES
    in_turn = [case for case in cases if case.share and cycle % case.turns == case.turn]
    due = batches([case for case in in_turn if case.share == share_number(landing)], costs)
    others = [case for case in in_turn if case.share != share_number(landing) and case.file in affected]
    extra = []
    spent_s = 0.0
    # The cheapest first, to cover the most files. A build or an empty machine takes too long to wait for.
    for batch in reversed(batches([case for case in others if not case.needs and not case.alone], costs)):
        # Without a measurement, nothing says that it fits.
        if any(cost_of(case, costs) is UNMEASURED for case in batch):
            continue
        spent_s += estimate_s(batch, costs)
        if spent_s <= AFFECTED_MAX_S:
            extra.append(batch)

    def urgency(batch: Batch) -> tuple[bool, bool, str]:
        oldest_pass = min(cost_of(case, costs).passed for case in batch)
        return not batch[0].alone, batch[0].file not in affected, oldest_pass

    return sorted(due + extra, key=urgency)


def parts(cases: list[Case], costs: Costs) -> list[list[Case]]:
    """All cases, in parts of at most an hour. No batch is divided."""
    found: list[list[Case]] = [[]]
    for batch in sorted(batches(cases, costs), key=lambda batch: batch[0].file):
        if found[-1] and estimate_s(found[-1] + batch, costs) > PART_MAX_S:
            found.append([])
        found[-1] += batch
    return found
