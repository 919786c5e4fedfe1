"""Counts what a run has shown: a call that fails for another reason than a Deny proves little."""

from collections import Counter

from .calls import MINE, marker
from .denies import ByRegion, Expect
from .open_routes import Open
from .operations import PAGES, offered


class Coverage:
    def __init__(self):
        self.calls, self.open_routes = 0, Counter()
        # Sets of operations. `delivered` began a sequence that showed the user's own marker.
        self.succeeded, self.aimed, self.refused, self.delivered = set(), set(), set(), set()
        # The operations that were called with their least policies.
        self.least = set()
        # The last error of each operation, by what was expected.
        self.errors = {Expect.SERVICE: {}, Expect.REFUSAL: {}}

    def add(self, deny, steps):
        self.calls += len(steps)
        first = steps[0].call
        expected = deny.expect(first)
        if expected in self.errors:
            self.errors[expected] |= {step.call.title: step.error for step in steps if step.error}
        if isinstance(expected, Open):
            self.open_routes[expected.name] += 1
        elif expected is Expect.SERVICE:
            self.succeeded |= {step.call.title for step in steps if not step.error}
            if any(marker(MINE) in repr(step.answer) for step in steps):
                self.delivered.add(first.title)
        # A denied region refuses every call, whatever it names.
        elif expected is Expect.REFUSAL and not isinstance(deny, ByRegion):
            self.aimed.add(first.title)
            if any(step.is_refused for step in steps):
                self.refused.add(first.title)

    def _missing(self, titles, expected):
        errors = self.errors[expected]
        lines = [f"    {title}: {errors[title]:.140}" for title in sorted(titles & errors.keys())]
        others = sorted(titles - errors.keys())
        return [*lines, f"    without an error: {' '.join(others)}"] if others else lines

    def __str__(self):
        titles = {f"{service}:{operation}" for service, operation in [*offered(), *PAGES]}
        lines = [
            f"{self.calls} calls; open routes taken: {dict(self.open_routes)}",
            f"{len(self.succeeded)} of {len(titles)} operations succeeded where they are allowed. These did not:",
            *self._missing(titles - self.succeeded, Expect.SERVICE),
            f"{len(self.refused)} of {len(self.aimed)} that aimed at a denied resource were refused. These were not:",
            *self._missing(self.aimed - self.refused, Expect.REFUSAL),
            f"{len(self.least)} operations were called with their least policies",
            f"These aimed at none: {' '.join(sorted(titles - self.aimed))}",
            f"These led to the user's own marker: {' '.join(sorted(self.delivered))}",
        ]
        return "\n".join(lines)
