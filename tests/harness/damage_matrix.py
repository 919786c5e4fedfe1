"""The matrix of damage: one copy of each resource is damaged in each round, and one checker judges all.

As a program it draws the cases by seed: `make damage`. A case that it prints can be added to `test_damage_matrix.py`.
"""

import argparse
import contextlib
import random
import re
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

from . import roots
from .damage import HARMS, content, kinds_below, telling_offset
from .damage_subjects import SUBJECTS, Subject
from .host_region import HOSTS, three_hosts
from .page import NODES
from .poll import Late, holds, until

BATCH = 20
# A cache without durability waits a minute for its primary.
MENDED_S = 120
RECORDED_S = 2
NO_QUORUM_S = 20
RESTARTS = threading.Lock()
SETTINGS = "lease_ms = 3000\nmargin_ms = 250\nstandby_loss_ms = 8000\n"


@dataclass(frozen=True)
class Case:
    subject: str
    # `leader`, `follower` or `archive`.
    copy: str
    # One of `kinds_below`; none is drawn from the listing.
    kind: str | None
    harm: str
    # `running`, or `cold` for after the power cut.
    when: str

    def __str__(self):
        return f"{self.subject} {self.copy} {self.kind} {self.harm} {self.when}"

    @staticmethod
    def parse(text):
        return Case(*(None if word == "None" else word for word in text.split()))

    @staticmethod
    def draw(subject, dice):
        when = dice.choice(["running", "cold", "cold"])
        return Case(
            subject, dice.choice(["leader", "follower"] * 3 + ["archive"]), None, dice.choice(sorted(HARMS)), when
        )


@dataclass
class Trial:
    """One case while it runs."""

    case: Case
    subject: Subject
    dice: random.Random
    file: Path | None = None
    before: bytes = b""
    # What the resource showed before the damage.
    retired: int = 0
    events: int = 0
    finding: str | None = None

    def write(self):
        subject = self.subject
        numbers = set(range(len(subject.acknowledged) + BATCH))
        until(lambda: subject.write(numbers) or True, MENDED_S, "it takes writes", quiet=subject.ERRORS, pause=0.5)

    def aim(self):
        """Chooses the file, and notes its content before the writes that it is to lose."""
        subject, began = self.subject, time.time()
        self.write()
        self.wait_mended()
        if self.case.copy == "archive" and not subject.ARCHIVED:
            self.case = replace(self.case, copy="follower")
        kinds = self.list_files()
        # Half of the cases go to the few files that take the writes.
        busy = [kind for kind, files in kinds.items() if files[0].exists() and files[0].stat().st_mtime >= began]
        self.case = replace(
            self.case, kind=self.case.kind or self.dice.choice(sorted(self.dice.choice([busy or kinds, kinds])))
        )
        assert self.case.kind in kinds, sorted(kinds)
        self.file = kinds[self.case.kind][0]
        self.before = content(self.file)
        self.retired, self.events = self.count_retired(), len(subject.events() or ())
        self.write()

    def list_files(self):
        subject = self.subject
        if self.case.copy != "archive":
            return kinds_below(subject.folder_on(subject.node_of(self.case.copy)))

        def archived():
            folders = (kinds_below(subject.region.archive / folder) for folder in subject.ARCHIVED)
            return {kind: files for kinds in folders for kind, files in kinds.items()}

        return until(archived, MENDED_S, "it has a backup")

    def count_retired(self):
        """Of the copies that were replaced whole."""
        return sum("fresh copy" in row["health"] for row in self.subject.copies() if row["role"] == "retired")

    def strike(self):
        if now := content(self.file):
            HARMS[self.case.harm](self.file, telling_offset(self.before, now, self.dice), self.before)

    def wait_mended(self):
        """Until a scrub finds nothing, and all copies serve."""
        subject = self.subject

        def is_mended():
            restart_ended_hosts(subject.region)
            subject.is_whole()
            subject.scrub()
            return subject.is_whole()

        until(is_mended, MENDED_S, "all copies are intact", quiet=(AssertionError,), pause=1)

    def judge(self):
        subject = self.subject
        self.wait_mended()
        (read,) = until(lambda: [subject.read()], MENDED_S, "it serves", quiet=subject.ERRORS, pause=0.5)
        if subject.COPIES == 1:
            read = until(lambda: subject.read() >= subject.acknowledged and subject.read(), 30, "the replica has all")
        assert not subject.acknowledged - read, f"{len(subject.acknowledged - read)} acknowledged writes are lost"
        self.write()
        events = subject.events()
        if events is not None and self.count_retired() > self.retired:
            assert any(re.search("damaged|missing|does not start|rebuilt", event) for event in events[self.events :]), (
                "no event names it"
            )

    def judge_restore(self):
        if self.case.copy == "archive":
            self.subject.check_restore()

    def take(self, *steps):
        """Takes steps until one fails."""
        try:
            for step in steps if self.finding is None else ():
                step(self)
        except (AssertionError, OSError, *self.subject.ERRORS) as error:
            self.finding = f"{self.case}: {error}; events: {(self.subject.events() or [])[self.events :]}"


def restart_ended_hosts(region):
    """As their service manager would: a node ends to have a damaged store refilled."""
    with RESTARTS:
        region.start(*[host for host in HOSTS if region.hosts.running[host].poll() is not None])


class Matrix:
    def __init__(self, region, dice):
        self.region, self.dice = region, dice
        self.subjects, self.made = {}, 0

    def subject(self, name, number):
        if name not in self.subjects:
            self.subjects[name] = SUBJECTS[name](self.region, f"{name}-{number}")
        return self.subjects[name]

    def play(self, cases, late=None):
        """One round. `late` is the copy of the first case whose host starts only once the others miss it."""
        self.made += 1
        with ThreadPoolExecutor(len(cases)) as pool:
            subjects = pool.map(lambda case: self.subject(case.subject, self.made), cases)
            trials = [
                Trial(case, it, random.Random(self.dice.random())) for case, it in zip(cases, subjects, strict=True)
            ]

            def take(when, *steps):
                list(pool.map(lambda trial: trial.take(*steps), [it for it in trials if when in (None, it.case.when)]))

            # A store that is refilled restarts its node, which would move the leaders of the other cases.
            take("running", Trial.aim)
            self.let_logs_be_recorded()
            take("running", Trial.strike)
            take("running", Trial.judge)
            take("cold", Trial.aim)
            last = late and NODES[trials[0].subject.node_of(late).rpartition("-")[0]]
            self.cut_power()
            take("cold", Trial.strike)
            self.boot(last, any(it.case.subject == "catalog" and it.case.when == "cold" for it in trials))
            take(None, Trial.judge)
            take(None, Trial.judge_restore)
        return trials

    def let_logs_be_recorded(self):
        """A copy records its log's end each second. It cannot tell the loss of less from a torn write."""
        holds(self.region.alive, RECORDED_S, "the region runs", pause=1)

    def cut_power(self):
        self.let_logs_be_recorded()
        self.region.signal(HOSTS, signal.SIGSTOP)
        for host in HOSTS:
            self.region.hosts.cut_power(host)

    def boot(self, last, is_catalog_struck):
        for host in self.dice.sample(HOSTS, len(HOSTS)):
            if host != last:
                self.region.start(host)
                self.region.wait_listening(host)
        if not last:
            return
        try:
            within = NO_QUORUM_S if is_catalog_struck else 60
            until(lambda: len(self.region.alive()) == 2, within, f"{last} is missed", quiet=(AssertionError,))
        except Late:
            # With one copy of the catalog set aside, the third has no quorum before the late host is back.
            if not is_catalog_struck:
                raise
        else:
            until(self.has_failed_over, 60, "no primary is left there", quiet=(AssertionError,))
        self.region.start(last)

    def has_failed_over(self):
        alive = self.region.alive()
        rows = [row for row in self.region.status()["resources"] if row["kind"] == "db-instance" and row["in_sync"]]
        return all(row["node"] in alive for row in rows if row["role"] == "primary")


@contextlib.contextmanager
def matrix_of(names, seed):
    with three_hosts() as region:
        needed = {"mysql_bin_dirs": ("mysql", "mysql-8.4"), "cache_bin_dirs": ("cache", "valkey-9.1")}
        programs = [
            f'{key} = ["{roots.place_prefix(region, prefix)}"]\n'
            for key, (subject, prefix) in needed.items()
            if any(name.startswith(subject) for name in names)
        ]
        yield Matrix(region.create(SETTINGS + "".join(programs)), random.Random(seed))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--case", action="append", type=Case.parse, help="play only this one, as it was printed")
    parser.add_argument("--late", choices=["leader", "follower"], help="the copy of that case whose host starts late")
    parser.add_argument("subjects", nargs="*", default=sorted(SUBJECTS))
    asked = parser.parse_args()
    played, findings = 0, []
    names = [case.subject for case in asked.case] if asked.case else asked.subjects
    with matrix_of(names, asked.seed) as matrix:
        for _ in range(1 if asked.case else asked.rounds):
            late = asked.late if asked.case else matrix.dice.choice([None, None, "leader", "follower"])
            cases = asked.case or [Case.draw(name, matrix.dice) for name in matrix.dice.sample(names, len(names))]
            print(f"round with {late or 'no'} host late", flush=True)
            for trial in matrix.play(cases, late):
                played += 1
                print(f"FOUND {trial.finding}" if trial.finding else f"held  {trial.case}", flush=True)
                if trial.finding:
                    findings.append(trial.finding)
                    matrix.subjects.pop(trial.case.subject).delete()
        for subject in matrix.subjects.values():
            subject.check_restore()
    print(f"{played} cases, {len(findings)} findings", *findings, sep="\n")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
