"""The pace of background writers.

At full pace they take both processors of a small machine, which slows every restore and upgrade beside them.
So under `make test`, `check` and `share` they slow down while the test neither waits for them nor breaks a zone.
"""

import os
import time
from types import SimpleNamespace

_MAY_SLOW_DOWN = bool(os.environ.get("QUORATE_CALM_WRITERS"))
_HURRY_S = 2
_CALM_PAUSE_S = 0.04
_hurried = SimpleNamespace(at=0.0)


def hurry():
    """Full pace for the next seconds."""
    _hurried.at = time.monotonic()


def pause(shortest):
    """The seconds until a writer's next write. A writer without a pause gets none."""
    if not shortest or not _MAY_SLOW_DOWN or time.monotonic() < _hurried.at + _HURRY_S:
        return shortest
    return max(shortest, _CALM_PAUSE_S)


def reached(count, goal):
    """Whether writers have come to a goal. They keep full pace while this is asked."""
    hurry()
    return count >= goal
