"""A life of any resource: its calls, the disturbances of a step, and the order of the checks."""

import datetime
import random
from dataclasses import dataclass

from botocore.exceptions import ClientError

from harness.aws import client
from harness.poll import holds, until

from .steps import KILL_ZONE, move
from .writer import Writer

# No change of these small resources may take longer.
REST_S = 240
# The time that the data plane may need to do what Describe says.
EFFECT_S = 45
# A disturbance comes at most this long after the call.
_DISTURBED_WITHIN_S = 2
_SHOWN_MAX = 6


@dataclass(frozen=True)
class State:
    """All that a copy of the resource must have."""

    content: dict
    # The writer's numbers. A copy may have later ones too.
    written: set


def assert_none(sentences, where):
    assert not sentences, f"{where}: {'; '.join(sentences[:_SHOWN_MAX])} ({len(sentences)} in all)"


def assert_written(expected, found, where):
    assert_none([f"write {number} is lost" for number in sorted(expected - found)], where)


def assert_same(expected, found, where):
    names = sorted(expected.keys() | found.keys(), key=str)
    differing = [name for name in names if expected.get(name) != found.get(name)]
    assert_none([f"{name} was {expected.get(name)!s:.60}, is {found.get(name)!s:.60}" for name in differing], where)


class Life:
    """A subclass has `begin`, `store`, `unrest`, `check` and `check_restores`, and its moves."""

    SERVICE = ""
    # The errors of a client whose server is away.
    ERRORS = ()

    def __init__(self, region, engine, seed):
        self.region, self.engine, self.seed = region, engine, seed
        self.api = client(region, self.SERVICE)
        self.name = "life"
        self.writer = None
        # A line for each call.
        self.story = []
        self.accepted = 0
        # Functions that each take an earlier change back.
        self.reversals = []
        self._meanwhile = None
        self._names = 0

    def start(self):
        self.begin(random.Random(self.seed))
        self.writer = Writer(self.store, (*self.ERRORS, ClientError))
        self.writer.wait_for_write()
        self.check()

    def stop(self):
        if self.writer:
            self.writer.stop()

    def play(self, step):
        self.story.append(f"{step} at {datetime.datetime.now(datetime.UTC):%X}")
        self._meanwhile = step.meanwhile and (step.meanwhile, random.Random(step.seed + 1))
        getattr(self, step.move)(random.Random(step.seed))
        self.rest()
        self.writer.wait_for_write()
        self.check()

    def last_events(self):
        events = self.api.describe_events(Duration=60)["Events"] if hasattr(self.api, "describe_events") else []
        return [f"{event['SourceIdentifier']}: {event['Message']}" for event in events[-_SHOWN_MAX:]]

    def new_name(self, prefix):
        self._names += 1
        return f"{prefix}-{self._names}"

    def ask(self, call, **arguments):
        """The answer, or None if the API refuses. It may refuse anything, as long as nothing is harmed."""
        shown = {key: value for key, value in arguments.items() if "Password" not in key}
        try:
            answer = call(**arguments)
        except ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] < 500, error
            self.story.append(f"  refused {call.__name__} {shown!s:.200}: {error.response['Error']['Message']:.200}")
            return None
        self.story.append(f"  {call.__name__} {shown!s:.200}")
        self.accepted += 1
        return answer

    def is_disturbed(self):
        """Whether the step's fault or second call is still to come."""
        return bool(self._meanwhile)

    def disturb(self):
        """Lets the step's fault or second call happen now, unless it has."""
        if not self._meanwhile:
            return
        (what, dice), self._meanwhile = self._meanwhile, None
        # The change gets a head start of a random length.
        holds(self.region.zones, dice.random() ** 2 * _DISTURBED_WITHIN_S, "the region runs")
        if what == KILL_ZONE:
            self.kill_zone(dice.choice(sorted({row["zone"] for row in self.region.zones()})))
        else:
            getattr(self, what)(dice)

    def kill_zone(self, zone):
        self.story.append(f"  {zone} is killed")
        self.region.zone("kill", zone)
        self.region.zone("start", zone)

    def wait(self, condition, what, within=REST_S, quiet=()):
        return until(condition, within, what, pause=0.25, quiet=quiet)

    def wait_true(self, check, what, within=EFFECT_S):
        """Until `check` passes. Only for effects that come a little after their cause, and never for content."""
        self.wait(lambda: check() or True, what, within, (AssertionError, *self.ERRORS))

    def read(self, read, what):
        """The first answer that a server gives."""
        return self.wait(lambda: [read()], f"{what} answers", 90, self.ERRORS)[0]

    def rest(self):
        self.disturb()
        self.wait_at_rest()

    def wait_at_rest(self):
        def rests():
            unrest = self.unrest()
            assert not unrest, unrest

        self.wait_true(rests, "it comes to rest", REST_S)

    @move(3)
    def take_back(self, dice):
        if self.reversals:
            self.reversals.pop(dice.choice([-1, dice.randrange(len(self.reversals))]))()
