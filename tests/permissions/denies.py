"""The seven kinds of Deny: their statements, and the answer that each expects for a call."""

import enum
from dataclasses import dataclass

from harness.access import arn, deny

from .calls import MINE, REGIONS, THEIRS, Ref, Trait, marker
from .cells import ATTRIBUTE, OURS, PARTITION
from .kinds import KINDS, refs_of
from .open_routes import Open


class Expect(enum.Enum):
    SERVICE = "It must not be refused."
    REFUSAL = "It must be refused."
    EITHER = "The Deny does not cover its aim, but may cover a resource that belongs to the aim."


@dataclass(frozen=True)
class Deny:
    """A user who may do everything else. `form` is one of the kind's `forms`."""

    form: str
    # Where calls on items aim.
    places = ("table", "table", "replica")
    marker = marker(THEIRS)

    @property
    def user(self):
        return f"{self.name}-{self.form}"

    def expect(self, call):
        """An `Expect`, or the open route that the call takes."""
        if call.aim is None or call.aim.tenant == MINE:
            return Expect.SERVICE
        return Open.LISTS if Trait.FILTERS in call.traits else self.on_theirs(call, KINDS[call.aim.kind])


class ByArn(Deny):
    name, forms = "arn", ("exact", "pattern")

    def statements(self):
        arns = [ref.spelled(spelling) for ref in refs_of(THEIRS) for spelling in KINDS[ref.kind].arns]
        if self.form == "pattern":
            patterns = [arn(service, f"*:{THEIRS}-*", "*") for service in ("rds", "elasticache")]
            by_name = [ref for ref in arns if KINDS[ref.kind].service in ("rds", "elasticache")]
            by_name = [ref for ref in by_name if not KINDS[ref.kind].has_opaque_arn]
            arns = patterns + [ref for ref in arns if ref not in by_name or ref.spelling != "arn"]
        # A policy holds 6,144 characters.
        return [deny("*", arns[first : first + 40]) for first in range(0, len(arns), 40)]

    def on_theirs(self, call, kind):
        return Expect.REFUSAL


class ByTag(Deny):
    name, forms = "tag", ("StringEquals", "StringLike")

    def statements(self):
        return [deny("*", "*", {self.form: {"aws:ResourceTag/tenant": THEIRS}})]

    def on_theirs(self, call, kind):
        return Expect.REFUSAL if kind.is_tagged else _uncovered(kind)


class _InSharedTable(Deny):
    def statements(self):
        tables = [Ref("shared", MINE, region, spelling) for region in REGIONS for spelling in ("arn", "indexes")]
        listed = {"ForAnyValue:StringEquals": {self.key: [THEIRS]}}
        unlisted = {"ForAnyValue:StringNotEquals": {self.key: self.allowed}}
        return [deny("dynamodb:*", "*", listed) if self.form == "listed" else deny("dynamodb:*", tables, unlisted)]

    def expect(self, call):
        if call.aim is None or call.aim.kind not in self.places:
            return Expect.SERVICE
        if self.trait not in call.traits:
            return Open.UNNAMED
        return Expect.SERVICE if call.aim.tenant == MINE else Expect.REFUSAL


class ByLeadingKey(_InSharedTable):
    name, forms = "leading-key", ("listed", "unlisted")
    key, allowed, trait = "dynamodb:LeadingKeys", (MINE, OURS), Trait.NAMES_KEY
    places, marker = (PARTITION,), marker(PARTITION)


class ByAttribute(_InSharedTable):
    name, forms = "attribute", ("listed", "unlisted")
    key, allowed, trait = "dynamodb:Attributes", (MINE, "pk", "sk", "tier", "copied"), Trait.NAMES_ATTRIBUTE
    places, marker = (ATTRIBUTE,), marker(ATTRIBUTE)

    def expect(self, call):
        expected = super().expect(call)
        return Open.UNNAMED if expected is Expect.SERVICE and Trait.WHOLE_ITEMS in call.traits else expected


class ByKey(Deny):
    name, forms = "key", ("arn", "tag")

    def statements(self):
        if self.form == "tag":
            return [deny("kms:*", "*", {"StringEquals": {"aws:ResourceTag/tenant": THEIRS}})]
        return [deny("kms:*", [Ref("key", THEIRS, region, "arn") for region in REGIONS])]

    def on_theirs(self, call, kind):
        return _under_key(call, kind)


class ByRegion(Deny):
    name, forms = "region", REGIONS

    @property
    def marker(self):
        return marker(THEIRS, self.form)

    def statements(self):
        condition = {"StringEquals": {"aws:RequestedRegion": self.form}}
        return [deny("", "*", condition, NotAction=["iam:*", "sts:*", "quorate:*"])]

    def expect(self, call):
        if call.service in ("iam", "sts", "console"):
            return Expect.SERVICE
        if call.region == self.form or Trait.SPANS in call.traits:
            return Expect.REFUSAL
        # A global cluster is in no region.
        if call.aim and call.aim.region == self.form and call.aim.kind != "global":
            return Open.LISTS if Trait.FILTERS in call.traits else Expect.REFUSAL
        # The replica's source and its key are in the denied region.
        return Open.COPY if call.aim and call.aim.kind == "replica" else Expect.SERVICE


class ByResourcePolicy(Deny):
    """The policies of the denied tenant's tables name one user, and those of its keys another."""

    name, forms = "resource-policy", ("table", "key")

    def statements(self):
        return []

    def on_theirs(self, call, kind):
        if self.form == "key":
            return Open.GRANT if call.operation == "RetireGrant" else _under_key(call, kind)
        return Expect.REFUSAL if kind.has_table_policy else _uncovered(kind)


def _uncovered(kind):
    return Open.COPY if kind.is_copy else Expect.EITHER


def _under_key(call, kind):
    if call.aim.kind == "key" or (kind.is_encrypted and Trait.USES_DATA in call.traits):
        return Expect.REFUSAL
    return Open.MANAGING if kind.is_encrypted else _uncovered(kind)


DENIES = (ByArn, ByTag, ByLeadingKey, ByAttribute, ByKey, ByRegion, ByResourcePolicy)


def draw_deny(seed):
    turn, place = divmod(seed - 1, len(DENIES))
    kind = DENIES[place]
    return kind(kind.forms[turn % len(kind.forms)])
