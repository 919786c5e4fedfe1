"""Draws workloads by seed."""

import random

from .grammar import RULES
from .grammar.draft import Draft, NotNow
from .grammar.mysql_objects import CHARACTER_SETS
from .known_faults import actions_off, rules_off
from .steps import DISCONNECT, MOMENT, REBOOT, SNAPSHOT, UPGRADE, Statement

STATEMENTS_OF_SEED = 200
# The chance, before each rule, that something postponed is ended.
_RESUMED = 0.04


def draw_round(engine, seeds, actions, with_known_faults=False, without=(), every=1):
    """The steps of several seeds on one database: their statements, and one of `actions` in `every` so many seeds.

    A round has one snapshot and one recorded moment, as restores cost far more than statements.
    """
    actions = [action for action in actions if with_known_faults or action not in actions_off(engine)]
    chosen = {}
    for seed in (seed for seed in seeds if seed % every == 0):
        # In turn, so that a few seeds in a row have every action. There is one later version only.
        action = actions[seed // every % len(actions)]
        chosen[seed] = REBOOT if action == UPGRADE and action in chosen.values() else action
    off = {*without, *(() if with_known_faults else rules_off(engine, chosen.values()))}
    blocks = []
    for seed in seeds:
        own = draw_statements(engine.dialect, seed, off)
        if seed in chosen:
            own.insert(random.Random(seed).randint(len(own) // 3, len(own) - 1), [chosen[seed]])
        blocks += own
    places = random.Random(f"round {seeds[0]}")
    for recording in (SNAPSHOT, MOMENT):
        blocks.insert(places.randint(len(blocks) // 4, len(blocks) - 1), [recording])
    return [step for block in blocks for step in block]


def draw_statements(dialect, seed, off=()):
    """A seed's statements in a database of their own, as one list for each use of a rule."""
    draft = Draft(dialect, seed)
    rules = [rule for rule in RULES[dialect] if (not rule.only or dialect in rule.only) and rule.name not in off]
    # Each seed favours other rules, so that rare ones meet (Groce and others, "Swarm Testing", 2012).
    weights = [rule.weight * (1 if rule.weight > 4 else draft.one(0.2, 1, 1, 3)) for rule in rules]
    options = "" if dialect == "postgres" else draft.one(*CHARACTER_SETS)
    blocks = [[Statement(f"create database {draft.database} {options}".strip(), source="own database")]]
    while sum(map(len, blocks)) < STATEMENTS_OF_SEED:
        if draft.postponed and draft.random.random() < _RESUMED * len(draft.postponed):
            blocks.append(_block(draft, *draft.postponed.pop(0)))
        (rule,) = draft.random.choices(rules, weights)
        try:
            blocks.append(_block(draft, rule.name, rule.write(draft)))
        except NotNow:
            continue
    return blocks + [_block(draft, *postponed) for postponed in (*draft.postponed, ("end", [DISCONNECT]))]


def _block(draft, source, written):
    pairs = [one if isinstance(one, tuple) else (1, one) for one in written]
    return [Statement(text, draft.database, session, source) for session, text in pairs]
