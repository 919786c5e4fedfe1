"""Plays seeds in a world, and has their histories checked."""

from dataclasses import replace
from random import Random

from harness.poll import Late, until

from .calls import SPARE, Fresh, Ref, substitute, symbols
from .checker import check_sequence, check_state
from .coverage import Coverage
from .least import LeastCaller
from .sequels import SEQUELS
from .site import READY_S
from .state import is_settled, read_state
from .sweeper import Sweeper
from .workload import draw_least, draw_seed

SETTLE_S = 60


class Sequence:
    """One drawn call, and those that follow from its answer."""

    def __init__(self, player, user, rng, first):
        self.world, self.sweeper = player.world, player.sweeper
        self.user, self.rng, self.first, self.steps = user, rng, first, []

    def play(self):
        self.then(self.first.operation, self.first.arguments)
        named = {it.spelled("name") for it in symbols(self.first.arguments) if isinstance(it, Ref)}
        for ref in named:
            if ref.tenant == SPARE and not self.steps[0].is_refused:
                self.sweeper.add(ref.kind, ref.region, self.world.forget(ref))
        return self.steps

    def admin(self, region=None):
        return self.world.admin.client(self.first.service, region or self.first.region)

    def discard(self, kind, name):
        self.sweeper.add(kind, self.first.region, name)

    def then(self, operation, arguments, region=None):
        fresh = {it: self.world.fresh_name(it.kind) for it in symbols(arguments) if isinstance(it, Fresh)}
        arguments = substitute(arguments, lambda it: fresh.get(it) or self.world.spell(it))
        call = replace(self.first, operation=operation, arguments=arguments, region=region or self.first.region)
        step = self.user.make(call)
        self.steps.append(step)
        if "Error" in step.answer:
            return
        if operation in SEQUELS:
            SEQUELS[operation](self, arguments, step.answer)
        for symbol, name in fresh.items():
            self.discard(symbol.kind, name)


class Player:
    def __init__(self, world, coverage=None):
        self.world, self.sweeper, self.coverage = world, Sweeper(world.admin), coverage or Coverage()
        # The denied resources at the last comparison, and the sequences since then.
        self.state, self.history = self._settled_state(), []

    def play(self, seed, trace=lambda step: None):
        """The findings in a seed's answers."""
        deny, calls = draw_seed(seed)
        user, rng, history = self.world.user(deny), Random(seed), []
        for call in calls:
            try:
                history.append(Sequence(self, user, rng, call).play())
            except Exception as error:
                error.add_note(f"in seed {seed}, at {call}")
                raise
            self.coverage.add(deny, history[-1])
            for step in history[-1]:
                trace(step)
        self.sweeper.sweep()
        self.history += history
        return [finding for steps in history for finding in check_sequence(deny, steps)]

    def play_least(self, seed, trace=lambda step: None):
        """The findings in a seed's calls with their least policies."""
        rng, findings = Random(seed), []
        for call in draw_least(seed):
            user = LeastCaller(self.world, call)
            try:
                steps = Sequence(self, user, rng, call).play()
            except Exception as error:
                error.add_note(f"in seed {seed}, at {call}")
                raise
            self.coverage.least.add(call.title)
            findings += user.findings
            for step in steps:
                trace(step)
        self.sweeper.sweep()
        return findings

    def changes(self, patience_s=SETTLE_S):
        """The findings in the denied resources' state. A status may differ for a while after a stall of the machine."""
        before, history, self.history = self.state, self.history, []
        try:
            until(lambda: read_state(self.world) == before, patience_s, "the denied resources are as before")
        except Late:
            self.state = self._settled_state()
        return check_state(before, self.state, history)

    def _settled_state(self):
        def settled():
            state = read_state(self.world)
            return is_settled(state) and state == read_state(self.world) and state

        return until(settled, READY_S, "no denied resource is busy")
