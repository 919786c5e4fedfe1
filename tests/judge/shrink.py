"""Looks for the shortest list of steps that shows a finding. Each try costs a new database, so guesses go first."""

import re
import time

from .steps import Action, Statement

# What the grammar calls its objects.
_NAME = re.compile(r"[a-z_]+\d+_\d+")
# A follower stops this soon after the statement that it cannot apply.
_LAST = 20


def shrink(steps, hint, still_fails, budget_s):
    """The shortest list that was found within the budget, and whether the search came to its end.

    `hint` is the text of the finding, and `still_fails` tries a list.
    """
    deadline = time.monotonic() + budget_s
    tried = {tuple(steps)}

    def first_failing(candidates):
        for candidate in candidates:
            if time.monotonic() >= deadline:
                raise TimeoutError
            if candidate and tuple(candidate) not in tried:
                tried.add(tuple(candidate))
                if still_fails(candidate):
                    return candidate
        return None

    try:
        steps = first_failing(_guesses(steps, hint)) or steps
        # Delta debugging (Zeller and Hildebrandt, 2002), by complements only.
        parts = 2
        while True:
            removable = [place for place, step in enumerate(steps) if not _makes_own_database(step)]
            size = max(1, -(-len(removable) // parts))
            cuts = (set(removable[start : start + size]) for start in reversed(range(0, len(removable), size)))
            shorter = first_failing([step for place, step in enumerate(steps) if place not in cut] for cut in cuts)
            if shorter:
                steps, parts = shorter, max(2, parts - 1)
            elif size == 1:
                return steps, True
            else:
                parts *= 2
    except TimeoutError:
        return steps, False


def _makes_own_database(step):
    return isinstance(step, Statement) and step.source == "own database"


def suspects(steps, hint):
    """The actions, and the statements that name the first object that a finding names, or else the last ones."""
    names = set(_NAME.findall(hint)[:1])
    if not names:
        return [step for step in steps[:-_LAST] if isinstance(step, Action)] + steps[-_LAST:]
    return [step for step in steps if isinstance(step, Action) or names & set(_NAME.findall(step.text))]


def _guesses(steps, hint):
    """Lists with the statements that name what the finding names, then with those that name what these name."""
    names = set(_NAME.findall(hint)[:1])
    for _ in range(2 if names else 0):
        naming = [step for step in steps if isinstance(step, Statement) and names & set(_NAME.findall(step.text))]
        # Statements without a name begin transactions and change settings: they belong to the rule around them.
        rules = {(step.database, step.source) for step in naming}
        around = [
            step
            for step in steps
            if isinstance(step, Statement) and (step.database, step.source) in rules and not _NAME.search(step.text)
        ]
        yield _only(steps, naming)
        yield _only(steps, naming + around)
        names |= {name for step in naming for name in _NAME.findall(step.text)}
    databases = dict.fromkeys(step.database for step in reversed(steps) if isinstance(step, Statement))
    for database in databases:
        yield _only(steps, [step for step in steps if isinstance(step, Statement) and step.database == database])


def _only(steps, statements):
    """These statements, the databases that they run in, and all actions."""
    kept, databases = set(map(id, statements)), {statement.database for statement in statements}
    return [
        step
        for step in steps
        if isinstance(step, Action)
        or id(step) in kept
        or (_makes_own_database(step) and step.text.split()[2] in databases)
    ]
