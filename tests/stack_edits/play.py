"""One seed: a stack is edited again and again, and three promises are checked after each deployment."""

import copy
import random
import re
from dataclasses import dataclass, field

import botocore.exceptions

from harness.stacks import Stack, failing, resource

from .kinds import Cache, Cluster, Instance, Table

EDITS = 8
# Each seed has tables, and by its remainder one resource with an engine.
ENGINES = {0: Instance, 2: Cache, 4: Instance, 6: Cluster, 8: Instance}
ENGINES_EVERY = 12
# The parts of a status's reason that are no fault: what AWS refuses too, and the failure that an edit asks for.
REFUSALS = (
    "^Bad: ",
    "^User Initiated",
    "^The cleanup is incomplete",
    "Not rolled back",
    "protected against deletion|Cannot delete protected",
    "^EGroup: .*(still members|in use)",
    "more than one GSI",
    "Cannot change time-to-live attribute name",
    "not supported on stack with disable-rollback",
    "storage cannot be reduced",
)
POLICY_NAMES = ("DeletionPolicy", "UpdateReplacePolicy")


@dataclass
class Entry:
    """A resource with data in a template."""

    kind: object
    values: dict
    policies: dict = field(default_factory=dict)

    def __deepcopy__(self, _memo):
        return Entry(self.kind, dict(self.values), dict(self.policies))


class Play:
    def __init__(self, region, seed):
        self.dice, self.stack, self.story = random.Random(seed), Stack(region, f"seed{seed}"), []
        self.tables = Table(region)
        self.entries = {"T0": self.entry(self.tables), "T1": self.entry(self.tables)}
        if engine := ENGINES.get(seed % ENGINES_EVERY):
            self.entries["E"] = self.entry(engine(region))
        self.versions = []
        # The resources with data by logical id, as (kind, name), and what was done to them by hand.
        self.filled, self.by_hand, self.deleted_by_hand = {}, set(), set()

    def entry(self, kind):
        return Entry(kind, {name: values[0] for name, values in kind.CHOICES.items()})

    def template(self):
        resources = {"Anchor": resource("CloudFormation::WaitConditionHandle")}
        for logical, entry in self.entries.items():
            resources |= entry.kind.resources(logical, **entry.values)
            resources[logical] |= {name: policy for name, policy in entry.policies.items() if policy}
        return resources

    def edit(self):
        dice, roll = self.dice, self.dice.random()
        names = list(self.entries)
        logical = "E" if "E" in names and dice.random() < 0.6 else dice.choice(names or [None])
        if roll < 0.1:
            self.entries = copy.deepcopy(dice.choice(self.versions))
            return "an earlier template"
        if roll < 0.18 or not logical:
            logical = f"T{dice.randrange(4)}"
            self.entries.setdefault(logical, self.entry(self.tables))
            return f"add {logical}"
        entry = self.entries[logical]
        if roll < 0.23:
            del self.entries[logical]
            return f"remove {logical}"
        if roll < 0.33:
            name, policy = dice.choice(POLICY_NAMES), dice.choice(entry.kind.POLICIES)
            entry.policies[name] = policy
            return f"{logical}.{name} = {policy}"
        name = dice.choice(list(entry.kind.CHOICES))
        entry.values[name] = dice.choice([it for it in entry.kind.CHOICES[name] if it != entry.values[name]])
        return f"{logical}.{name} = {entry.values[name]}"

    def act_by_hand(self):
        logical = self.dice.choice(sorted(self.filled))
        kind, name = self.filled[logical]
        if kind.delete and self.dice.random() < 0.15:
            kind.delete(name)
            del self.filled[logical]
            self.deleted_by_hand.add(name)
            self.story.append(f"by hand: delete {logical}")
        else:
            changed = kind.change_by_hand(name, self.dice)
            self.by_hand.add((name, changed))
            self.story.append(f"by hand: {logical}.{changed}")

    def run(self):
        self.stack.deploy(self.template())
        self.after_success({})
        for _ in range(EDITS):
            if self.filled and self.dice.random() < 0.25:
                self.act_by_hand()
            stable = copy.deepcopy(self.entries)
            self.story.append("; ".join(self.edit() for _ in range(self.dice.randint(1, 4))))
            if not self.update(stable):
                self.entries = stable
            self.check_data()
            self.check_drift()
        self.delete()

    def update(self, stable):
        """Deploys the template, and brings the stack to rest. Returns whether it has the template then."""
        dice, template = self.dice, self.template()
        ending = dice.choices(["plain", "fails", "fails early", "is cancelled"], [5, 3, 1, 1])[0]
        keeps = ending != "is cancelled" and dice.random() < 0.3
        if ending.startswith("fails"):
            template["Bad"] = failing(*([] if ending == "fails early" else template))
        changes = self.stack.plan(template)
        if changes is None:
            return True
        self.stack.execute(DisableRollback=keeps)
        if ending == "is cancelled":
            self.cancel()
        status = self.rest(f"{ending}{', without rollback' if keeps else ''}")
        if status == "UPDATE_FAILED":
            self.check_data()
            if dice.random() < 0.5:
                # The developer reverts the commit.
                self.entries = stable
                changes = self.stack.plan(self.template())
                self.stack.execute(DisableRollback=True)
                status = self.rest("the former template")
        if status == "UPDATE_FAILED":
            self.stack.api.rollback_stack(StackName=self.stack.name)
            status = self.rest("rollback")
        assert status in ("UPDATE_COMPLETE", "UPDATE_ROLLBACK_COMPLETE"), status
        if status == "UPDATE_COMPLETE":
            self.after_success(changes)
        return status == "UPDATE_COMPLETE"

    def cancel(self):
        try:
            self.stack.api.cancel_update_stack(StackName=self.stack.name)
        except botocore.exceptions.ClientError as error:
            # The update was quicker.
            assert "cannot be called in the status" in str(error)

    def rest(self, what):
        found = self.stack.settled()
        status, reason = found["StackStatus"], found.get("StackStatusReason", "")
        self.story.append(f"  {what}: {status} {reason[:400]}")
        resources = self.stack.api.describe_stack_resources(StackName=self.stack.name)["StackResources"]
        for part in filter(None, re.split(r"(?=\b(?:T\d|E|EGroup|EWriter|Bad): )", reason)):
            is_excused = any(name in part for name in self.deleted_by_hand) or re.search("|".join(REFUSALS), part)
            assert is_excused, "an update that AWS takes has failed"
        assert not any("IN_PROGRESS" in it["ResourceStatus"] for it in resources), resources
        return status

    def after_success(self, changes):
        """Checks what became of each resource that has left the stack, and puts data into the new ones."""
        self.versions.append(copy.deepcopy(self.entries))
        names, reason = self.stack.resources(), self.stack.describe().get("StackStatusReason", "")
        for logical, (kind, name) in list(self.filled.items()):
            if names.get(logical) != name:
                announced = changes.get(logical, {}).get("PolicyAction")
                assert announced, f"{logical} has left the stack unannounced"
                if logical in self.entries:
                    policy = self.entries[logical].policies.get("UpdateReplacePolicy") or kind.DEFAULT_POLICY
                    assert announced == f"ReplaceAnd{policy}"
                is_protected = re.search(f"{logical}: [^:]*:?[^:]*protect", reason)
                self.check_fate(kind, name, "Retain" if is_protected else announced.removeprefix("ReplaceAnd"))
                del self.filled[logical]
        for logical, entry in self.entries.items():
            if logical not in self.filled and names[logical] not in self.deleted_by_hand:
                entry.kind.fill(names[logical])
                self.filled[logical] = (entry.kind, names[logical])

    def check_fate(self, kind, name, policy):
        if policy == "Retain":
            assert kind.describe(name) and kind.has_data(name), f"{name} was not retained"
            kind.delete(name)
        else:
            assert not kind.describe(name), f"{name} was not deleted"
            assert policy != "Snapshot" or kind.has_snapshot(name), f"{name} has no final snapshot"

    def check_data(self):
        for logical, (kind, name) in self.filled.items():
            assert kind.describe(name) and kind.has_data(name), f"{logical} has lost its data"

    def check_drift(self):
        names = self.stack.resources()
        assert all(names[logical] == name for logical, (_, name) in self.filled.items()), "a resource has left"
        drift = self.stack.drift()
        for logical, name in names.items():
            if name in self.deleted_by_hand:
                assert drift.pop(logical) == "DELETED"
        for logical, paths in drift.items():
            assert all((names[logical], path.split("/")[1]) in self.by_hand for path in paths), (logical, paths)

    def delete(self):
        for kind, name in self.filled.values():
            kind.unprotect(name)
        self.stack.api.delete_stack(StackName=self.stack.name)
        found = self.stack.settled()
        if found["StackStatus"] == "DELETE_FAILED":
            # A retained database still has its parameter group.
            assert re.match(r"EGroup: [^:]*$", found["StackStatusReason"]), found["StackStatusReason"]
            assert self.entries["E"].policies.get("DeletionPolicy") == "Retain", found["StackStatusReason"]
            self.stack.delete(RetainResources=["EGroup"])
        for logical, (kind, name) in self.filled.items():
            self.check_fate(kind, name, self.entries[logical].policies.get("DeletionPolicy") or kind.DEFAULT_POLICY)


def play(region, seed):
    """What a seed has found, with its story; None if nothing."""
    game = Play(region, seed)
    try:
        game.run()
    except Exception as error:
        return "\n".join([f"seed {seed}: {error!r}", *game.story])
    return None
