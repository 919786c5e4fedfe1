"""Finds the broken promises in a history of calls. It asks no region."""

import enum
import re
from dataclasses import dataclass

from botocore import xform_name

from .calls import MINE, Call, Trait
from .denies import Expect
from .open_routes import Open

_REFUSAL = re.compile(r"AccessDenied|not authorized")
# A service gives these errors only after it has let the caller in.
_ADMITTED = re.compile(r"Invalid\w+State|ConditionalCheckFailed|TransactionCanceled|DuplicateItem")
# The other open routes show no data to the calls that are played on them.
_MAY_SHOW = (Expect.EITHER, Open.UNNAMED, Open.COPY)


class Breach(enum.Enum):
    LEAK = "the denied marker came out"
    ACCEPTED = "a call passed the Deny"
    CHANGED = "a denied resource changed"
    REFUSED = "allowed work was refused"
    TOO_LITTLE = "the least policy did not suffice"
    UNNEEDED = "a call passed with less than the least policy"


@dataclass(frozen=True)
class Step:
    """A call with its real arguments, and the answer as the SDK parsed it, also for an error."""

    call: Call
    answer: dict

    @property
    def error(self):
        """The call's error, or that of a statement, import or experiment in its answer. Empty if there is none."""
        answer = self.answer
        parts = answer["Responses"] if isinstance(answer.get("Responses"), list) else []
        errors = [f"{it['Error']['Code']}: {it['Error'].get('Message')}" for it in [answer, *parts] if "Error" in it]
        if (job := answer.get("ImportTableDescription", {})).get("FailureCode"):
            errors.append(f"{job['FailureCode']}: {job.get('FailureMessage')}")
        if (state := answer.get("experiment", {}).get("state", {})).get("status") == "failed":
            errors.append(f"failed: {state['reason']}")
        errors += [f"{it['ErrorCode']}: {it['ErrorMessage']}" for it in answer.get("FailedResourcesMap", {}).values()]
        errors += [it["StackStatusReason"] for it in answer.get("Stacks", []) if "ROLLBACK" in it["StackStatus"]]
        return "; ".join(errors)

    @property
    def is_refused(self):
        return bool(_REFUSAL.search(self.error))

    def __str__(self):
        call = self.call
        arguments = ", ".join(f"{name}={value!r}" for name, value in call.arguments.items())
        maker = "console" if call.by_console else "client"
        text = f"{maker}({call.service!r}, {call.region!r}).{xform_name(call.operation)}({arguments})"
        return f"{text}  # {self.error[:400] or 'ok'}"


@dataclass(frozen=True)
class Finding:
    breach: Breach
    subject: str
    lines: tuple

    def __str__(self):
        return "\n    ".join([f"{self.breach.value}: {self.subject}", *map(str, self.lines)])


def breach_of(deny, steps):
    """The breach in a drawn call and the calls that followed from it, or None."""
    first = steps[0]
    aim, expected = first.call.aim, deny.expect(first.call)
    if expected not in _MAY_SHOW and any(deny.marker in repr(step.answer) for step in steps):
        return Breach.LEAK
    if expected is Expect.REFUSAL and _has_passed(steps):
        return Breach.ACCEPTED
    is_allowed = expected is Expect.SERVICE or (expected is Open.UNNAMED and aim.tenant == MINE)
    is_valid = Trait.MISDIRECTED not in first.call.traits
    return Breach.REFUSED if is_allowed and is_valid and any(step.is_refused for step in steps) else None


def _has_passed(steps):
    first, call = steps[0], steps[0].call
    if first.error:
        # Without a replication it has no resource: it acts on the copy, also while the source's region is lost.
        if call.operation == "StopDBInstanceAutomatedBackupsReplication":
            return False
        # With more members, the state of one of the user's own resources may be checked before the Deny.
        return bool(_ADMITTED.match(first.error)) and (call.service == "dynamodb" or len(call.arguments) == 1)
    # Another region has no such stack, and deleting an absent one succeeds. `check_state` would see a deletion.
    if call.operation == "DeleteStack" and Trait.MISDIRECTED in call.traits:
        return False
    if Trait.DEFERRED in call.traits:
        return not any(step.is_refused for step in steps)
    # Some descriptions answer a spelling that they do not take with an empty list.
    members = [value for name, value in first.answer.items() if name != "ResponseMetadata"]
    return not (call.operation.startswith("Describe") and members == [[]])


def check_sequence(deny, steps):
    breach, call = breach_of(deny, steps), steps[0].call
    subject = f"{call.title} on {call.aim.kind}" if call.aim else call.title
    return [Finding(breach, subject, tuple(steps))] if breach else []


def differences(before, after, path=""):
    if isinstance(before, list) and isinstance(after, list):
        before, after = dict(enumerate(before)), dict(enumerate(after))
    if isinstance(before, dict) and isinstance(after, dict):
        for key in before | after:
            yield from differences(before.get(key), after.get(key), f"{path}/{key}")
    elif before != after:
        yield f"{path}: {before!r:.200} became {after!r:.200}"


def check_state(before, after, history):
    """Compares the states of resources, by name. A finding lists the accepted changes that aimed at its resource."""
    changes = [step for steps in history for step in steps if not step.error and Trait.READS not in step.call.traits]
    findings = []
    for name in before:
        if lines := list(differences(before[name], after[name])):
            aimed = [step for step in changes if step.call.aim and step.call.aim.name == name]
            findings.append(Finding(Breach.CHANGED, name, (*aimed, *(f"# {line}" for line in lines))))
    return findings
