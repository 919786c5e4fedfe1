"""One round of the judge: a trial, and for each finding the shortest steps that show it."""

from dataclasses import dataclass

from .shrink import shrink, suspects
from .steps import Statement
from .trial import Outcome, new_subject, try_steps
from .workload import draw_round

# Below this share of accepted statements, the grammar tests the parser and not the copies.
ACCEPTED_SHARE_MIN = 0.85
_SHOWN_DIFFERENCES_MAX = 8
_SHOWN_STEPS_MAX = 60


@dataclass(frozen=True)
class Verdict:
    outcome: Outcome
    # All that is wrong, for a reader; empty if the round passed.
    report: str


def judge_seeds(region, engine, seeds, shrink_s, with_known_faults=False, without=(), every=1):
    """Plays a range of seeds on one database."""
    subject = new_subject(region, engine)
    steps = draw_round(engine, seeds, subject.actions, with_known_faults, without, every)
    outcome = try_steps(subject, steps)
    lines = _explain(region, engine, steps, outcome, shrink_s)
    accepted = 1 - len(outcome.refused) / outcome.statements
    if accepted < ACCEPTED_SHARE_MIN and not outcome.findings:
        lines.append(f"The server accepted only {accepted:.0%} of the statements.")
        lines += [f"  {statement}: {error}" for statement, error in outcome.refused[:_SHOWN_STEPS_MAX]]
    lines += [f"Not compared: {sentence}" for sentence in outcome.unreadable]
    if lines:
        again = f"make judge ENGINE={engine.name} FROM={seeds[0]} SEEDS={len(seeds)} ROUND={len(seeds)}"
        again += f" EVERY={every}" if every > 1 else ""
        again += " KNOWN=1" * with_known_faults + (f" WITHOUT={','.join(without)}" if without else "")
        lines.insert(0, f"Seeds {seeds[0]} to {seeds[-1]} fail on {engine.name}. To play them again: {again}")
    return Verdict(outcome, "\n".join(lines))


def judge_steps(region, engine, steps, shrink_s):
    """Plays steps that come from elsewhere. Most of them may be refused."""
    outcome = try_steps(new_subject(region, engine), steps)
    lines = _explain(region, engine, steps, outcome, shrink_s)
    # The first statement is the judge's own, which makes the database.
    if outcome.statements - len(outcome.refused) <= 1:
        lines.append("The server accepted none of the statements, so nothing was tried.")
    return Verdict(outcome, "\n".join(lines))


def _explain(region, engine, steps, outcome, shrink_s):
    lines = []
    for finding in outcome.findings:
        lines.append(f"Check '{finding.check}', after {finding.played} steps:")
        lines += [f"  {sentence}" for sentence in finding.sentences[:_SHOWN_DIFFERENCES_MAX]]
        if len(finding.sentences) > _SHOWN_DIFFERENCES_MAX:
            lines.append(f"  and {len(finding.sentences) - _SHOWN_DIFFERENCES_MAX} more")
    if not outcome.findings:
        return lines
    first = outcome.findings[0]

    def still_fails(shorter):
        found = try_steps(new_subject(region, engine), shorter, only=first.check).findings
        return any(finding.check == first.check for finding in found)

    played = steps[: first.played]
    shortest, is_shortest = shrink(played, first.sentences[0], still_fails, shrink_s)
    limit = "" if is_shortest else f" that a search of {shrink_s} s found"
    lines.append(f"The shortest list{limit} for '{first.check}' has {len(shortest)} steps:")
    if len(shortest) > _SHOWN_STEPS_MAX:
        lines.append("  Too many to show. These are the most likely ones:")
        shortest = suspects(shortest, first.sentences[0])
    refused = {id(statement): error for statement, error in outcome.refused}
    for step in shortest[-_SHOWN_STEPS_MAX:]:
        error = refused.get(id(step)) if isinstance(step, Statement) else None
        lines.append(f"  {step}" + (f"; refused: {error[:200]}" if error else ""))
    return lines
