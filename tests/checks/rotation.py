"""Chooses the rotating tests of one run. Pure."""

import hashlib

from . import plan
from .costs import Estimates
from .history import History
from .jobs import ESTIMATE_MARGIN
from .plan import Batch, Plan
from .tiers import Case

# The part of a run for which changed tests go first. With all of it, changes to central crates would starve the rest.
CHANGED_PART = 0.5


def turns(cases: list[Case]) -> list[Batch]:
    """A file whose engines take turns has a batch for each turn. Its other tests are in all of them."""
    return [
        [case for case in batch if turn % case.turns == case.turn]
        for batch in plan.batches([case for case in cases if case.rotates])
        for turn in range(max(case.turns for case in batch))
    ]


def last_pass(case: Case, history: History) -> int:
    """A Unix time; 0 if it has not run here, and less if it failed. A skip counts, or its file would always be due."""
    if (result := history.get(case.key)) is None:
        return 0
    return -1 if result.outcome == "failed" else result.ended


def by_urgency(cases: list[Case], history: History, seed: str) -> list[Batch]:
    """The oldest pass first. `seed` orders batches of the same age, so machines without a history differ by commit."""

    def urgency(batch: Batch) -> tuple[int, bytes]:
        return min(last_pass(case, history) for case in batch), hashlib.sha256(f"{seed}{batch}".encode()).digest()

    return sorted(turns(cases), key=urgency)


def choose(due: list[Batch], changed: set[str], estimates: Estimates, budget_s: float) -> Plan:
    """Plans `budget_s` seconds: one turn of each `changed` file, and then the rest of `due` in its order.

    The batches beyond the budget follow if they need no further build, in case there is time left.
    """
    chosen: list[Batch] = []
    builds: set[str] = set()

    def take(batch: Batch, limit_s: float) -> None:
        cases = [case for other in [*chosen, batch] for case in other]
        builds_s = sum(map(estimates.of_stage_s, plan.needs_of(cases)))
        ends_in_time = builds_s + plan.wall_s(batch, estimates) * ESTIMATE_MARGIN <= budget_s
        if batch not in chosen and ends_in_time and builds_s + plan.load_s(cases, estimates) <= limit_s:
            chosen.append(batch)
            builds.update(plan.needs_of(batch))

    # The most urgent batch gets its time first, or one that needs most of a run would never get it.
    for batch in due[:1]:
        take(batch, budget_s)
    limit_s = budget_s * CHANGED_PART
    if chosen:
        reserved_s = sum(map(estimates.of_stage_s, builds)) + plan.load_s(chosen[0], estimates)
        limit_s += reserved_s * (1 - CHANGED_PART)
    for batch in due:
        if batch[0].file in changed - {other[0].file for other in chosen}:
            take(batch, limit_s)
    first = [batch for batch in chosen if batch[0].file in changed]
    for batch in due:
        take(batch, budget_s)

    # A batch that needs the whole machine runs while that is empty anyway.
    chosen.sort(key=lambda batch: (not batch[0].alone, batch not in first))
    spare = [batch for batch in due if batch not in chosen and not batch[0].alone and plan.needs_of(batch) <= builds]
    return Plan(sorted(builds), chosen + spare)
