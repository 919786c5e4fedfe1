"""Plays one list of steps on a new database, and compares each copy with the primary."""

import contextlib
import datetime
import itertools
import time
from dataclasses import dataclass, field

import psycopg
import pymysql
from botocore.exceptions import ClientError

from harness.poll import Late, until

from . import allowances
from .clusters import Cluster
from .compare import contents, differences, unreadable
from .follower_watch import FollowerStopped
from .instances import Instance
from .player import ConnectionLost, Player
from .steps import FAILOVER, MOMENT, NEW_REPLICA, SNAPSHOT, Action
from .subject import Broken

# What can be compared when a workload has ended, besides the subject's restores.
FOLLOWERS, STANDBY = "followers", "standby"
# MySQL's log knows whole seconds, and Aurora restores to within half a second.
_APART_S = 1.1
_FAILURES = (Broken, FollowerStopped, Late, ConnectionLost, ClientError, psycopg.Error, pymysql.Error)
# An event that runs once is disabled when it begins, and dropped when it has ended.
EVENTS_DUE = """
    select count(*) from information_schema.events where execute_at <= now()
    and (status = 'ENABLED' or last_executed is not null and on_completion = 'NOT PRESERVE')"""
_numbers = itertools.count(1)


@dataclass(frozen=True)
class Finding:
    # The action or the final check that saw it.
    check: str
    sentences: tuple[str, ...]
    # How many steps had been played.
    played: int


@dataclass
class Outcome:
    findings: list[Finding] = field(default_factory=list)
    # The checks that found a copy equal.
    passed: list[str] = field(default_factory=list)
    statements: int = 0
    refused: list = field(default_factory=list)
    # What the comparison covered at the end, and what it could not read.
    things: int = 0
    unreadable: list[str] = field(default_factory=list)


def new_subject(region, engine):
    return (Cluster if engine.is_aurora else Instance)(region, engine, f"judged{next(_numbers)}")


def try_steps(subject, steps, only=None):
    """Makes the subject, plays the steps, and deletes it. `only` names the one check that matters."""
    try:
        subject.create()
        return _Trial(subject, only).run(steps)
    finally:
        for row in subject.region.zones():
            if row["state"] == "down":
                subject.region.zone("start", row["zone"])
        subject.delete()


class _Trial:
    def __init__(self, subject, only):
        self.subject = subject
        self.only = only
        self.player = Player(subject.primary)
        self.outcome = Outcome()
        # By the kind of copy: what it must hold, and the moment to restore.
        self.recorded = {}
        self.played = 0
        self.marks = 0
        self.jumps = allowances.SequenceJumps()
        # A check could not be carried out, so later ones would only wait in vain.
        self.is_broken = False

    def run(self, steps):
        self.subject.primary.ask("create table judge_marks (n int primary key)")
        if self.only not in (*self.subject.COPIES, STANDBY):
            self.subject.add_follower()
        try:
            self._play(steps)
            if not self.outcome.findings:
                self._compare_at_the_end()
        finally:
            self.player.close()
        self.outcome.statements, self.outcome.refused = self.player.played, self.player.refused
        return self.outcome

    def _play(self, steps):
        for step in steps:
            self.played += 1
            with self._check(step.name if isinstance(step, Action) else "statement"):
                if isinstance(step, Action):
                    self._act(step)
                else:
                    self.player.play(step)
                self.subject.watch.check()
            # The seed's later statements would meet a database that is already wrong.
            if self.outcome.findings:
                return

    def _act(self, action):
        expected = self._hold_still()
        if action == SNAPSHOT:
            self.subject.take_snapshot()
            self.recorded["snapshot"] = expected, None
        elif action == MOMENT:
            self.recorded["moment"] = expected, _a_moment_later()
            _a_moment_later()
        elif action == NEW_REPLICA:
            self.subject.add_follower()
        else:
            # First, as the action may replace a follower that has gone wrong.
            self._compare_followers(expected)
            if not self.outcome.findings:
                allowed = self.subject.act(action)
                self.player.close()
                self.jumps.note(expected, self._compare(action.name, expected, self.subject.primary, allowed))

    def _compare_at_the_end(self):
        with self._check(FOLLOWERS):
            self.player.leave()
            expected = self._hold_still()
            self.outcome.things, self.outcome.unreadable = len(expected), unreadable(expected)
            self.recorded["latest"] = self.recorded["clone"] = expected, _a_moment_later()
            self._compare_followers(expected)
        if self.is_broken:
            return
        # All are asked for first, so that they are made side by side.
        asked = []
        for kind in self.subject.COPIES:
            if kind in self.recorded and self.only in (None, kind):
                with self._check(kind):
                    self.subject.ask_copy(kind, self.recorded[kind][1])
                    asked.append(kind)
        for kind in asked:
            with self._check(kind):
                self._compare(kind, self.recorded[kind][0], self.subject.reach_copy(kind), allowances.RESTORED)
        if self.only in (None, STANDBY):
            with self._check(STANDBY):
                allowed = self.subject.act(FAILOVER)
                self._compare(STANDBY, expected, self.subject.primary, allowed)

    def _hold_still(self):
        """The primary's contents, with a new mark: a follower that shows the mark has had all before it."""
        primary = self.subject.primary
        if self.player.is_mysql:
            self.subject.wait(lambda: primary.one(EVENTS_DUE) == 0, "the events that are due have run")
        self.marks += 1
        primary.ask(f"insert into judge_marks values ({self.marks})")
        return self.jumps.undone(contents(primary))

    def _compare_followers(self, expected):
        for name, follower in self.subject.followers.items():
            with self._check(FOLLOWERS):
                self._wait_for_mark(name, follower)
                self._compare(FOLLOWERS, expected, follower, allowances.FOLLOWING, f"{name}: ")

    def _wait_for_mark(self, name, follower):
        def has_mark():
            return follower.one("select max(n) from judge_marks") == self.marks

        self.subject.wait(has_mark, f"{name} has caught up", follower.ERRORS)

    def _compare(self, check, expected, copy, allowed, prefix=""):
        """Returns the copy's contents."""
        held = contents(copy)
        found = differences(expected, held, allowed)
        if found:
            self.outcome.findings.append(Finding(check, tuple(prefix + one for one in found), self.played))
        else:
            self.outcome.passed.append(check)
        return held

    @contextlib.contextmanager
    def _check(self, name):
        """A copy that cannot be made or read is a finding like one that differs."""
        try:
            yield
        except _FAILURES as error:
            self.is_broken = True
            check = FOLLOWERS if isinstance(error, FollowerStopped) else name
            sentences = [f"{type(error).__name__}: {error}"]
            if isinstance(error, Late):
                sentences += self.subject.troubles()
            self.outcome.findings.append(Finding(check, tuple(sentences), self.played))


def _a_moment_later():
    end = time.monotonic() + _APART_S
    until(lambda: time.monotonic() >= end, 60, "the clock has moved on", pause=0.05)
    return datetime.datetime.now(datetime.UTC)
