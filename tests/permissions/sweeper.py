"""Removes what calls have made, so that a long run stays small. It never waits for a busy resource."""

import re

from .calls import Call, other
from .kinds import KINDS
from .operations import required
from .values import EXTRAS

_GONE = re.compile(r"\w*NotFound")
# The source of a replica can be deleted only after that replica.
_BUSY = re.compile(r"Invalid\w+State|\w+InUse|Internal|ServiceUnavailable|.*has acted as a source region")


class Sweeper:
    def __init__(self, admin):
        self.admin, self.pending = admin, []

    def add(self, kind_name, region, name):
        kind = KINDS.get(kind_name)
        if kind and kind.delete:
            (member,) = required(kind.service, kind.delete)
            arguments = {member: name} | EXTRAS[kind.service].get(kind.delete, {})
            # A table may have a replica.
            regions = [region, other(region)] if kind.delete == "DeleteTable" else [region]
            self.pending += [Call(kind.service, kind.delete, where, arguments) for where in regions]

    def sweep(self):
        steps = [self.admin.make(call) for call in self.pending]
        left = [step for step in steps if step.error and not _GONE.match(step.error)]
        for step in left:
            assert _BUSY.match(step.error), f"a resource cannot be removed: {step}"
        self.pending = [step.call for step in left]
