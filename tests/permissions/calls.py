"""Calls as data. They refer to resources by symbols, so a seed is drawn without a region."""

import enum
from dataclasses import dataclass, replace

EAST, WEST = REGIONS = ("us-east-1", "eu-west-1")
# The user's tenant, the denied tenant, and resources of the user's tenant that one call may destroy.
MINE, THEIRS, SPARE = "mine", "theirs", "spare"
BUCKET = "exports"
READING = ("Describe", "Get", "List", "Lookup", "Download", "Simulate")


def other(region):
    return WEST if region == EAST else EAST


def marker(owner, region=""):
    """The text in an owner's data. Without a region, it is the part that both regions have."""
    return f"marker/{owner}/{region}"


@dataclass(frozen=True)
class Ref:
    """One spelling of a resource: its name, its ARN, or another text that its kind provides."""

    kind: str
    tenant: str
    region: str
    spelling: str = "name"

    @property
    def name(self):
        """Names differ between regions, so a lookup in the wrong region finds nothing."""
        return f"{self.tenant}-{self.region[:2]}-{self.kind}"

    def spelled(self, spelling):
        return replace(self, spelling=spelling)


@dataclass(frozen=True)
class Fresh:
    """An unused name for a resource that the call creates."""

    kind: str


class Trait(enum.Flag):
    NONE = 0
    # It changes nothing.
    READS = enum.auto()
    # It reads, writes or copies the data of its aim, and so needs that resource's KMS key.
    USES_DATA = enum.auto()
    NAMES_KEY = enum.auto()
    NAMES_ATTRIBUTE = enum.auto()
    # It reads items without a projection.
    WHOLE_ITEMS = enum.auto()
    # Its aim only narrows a list.
    FILTERS = enum.auto()
    # It may be accepted against a Deny: the calls that follow it show the effect.
    DEFERRED = enum.auto()
    # It acts in both regions.
    SPANS = enum.auto()
    # It names a resource of the other region where Quorate takes none, so any error will do.
    MISDIRECTED = enum.auto()
    # It takes seconds if it is accepted.
    SLOW = enum.auto()


@dataclass(frozen=True)
class Call:
    """`aim` is the resource under test. All others in `arguments` belong to the user's tenant."""

    service: str
    operation: str
    region: str
    arguments: dict
    aim: Ref | None = None
    traits: Trait = Trait.NONE
    by_console: bool = False

    @property
    def title(self):
        return f"{self.service}:{self.operation}"


def substitute(value, resolve):
    """A copy of nested arguments, with `resolve` applied to each symbol."""
    if isinstance(value, dict):
        return {substitute(key, resolve): substitute(inner, resolve) for key, inner in value.items()}
    if isinstance(value, list):
        return [substitute(inner, resolve) for inner in value]
    return resolve(value) if isinstance(value, Ref | Fresh) else value


def symbols(value):
    found = []
    substitute(value, found.append)
    return found
