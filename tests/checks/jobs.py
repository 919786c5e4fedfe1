"""Runs test files side by side, each in a pytest process of its own."""

import functools
import math
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from . import cgroup, history

POLL_S = 0.2
# Many tests wait rather than compute. One more job starts when the CPUs were idle for this part of a window.
# No more than that: regions poll while they wait for a CPU, so too many jobs add work.
IDLE_MIN = 0.3
IDLE_WINDOW_S = 5
JOBS_PER_CPU_MAX = 2
STOP_WITHIN_S = 30
# A job takes longer or shorter with the jobs beside it.
ESTIMATE_MARGIN = 1.2
# Only a fixture that ran out of time gets a second try (`SlowSetup` in conftest.py).
RERUNS = ["--reruns=1", "--only-rerun=^SlowSetup", "--max-suite-reruns=1", "--rerun-show-tracebacks"]


@dataclass(frozen=True)
class Job:
    file: Path
    arguments: tuple[str, ...] = ()
    # No other job runs beside it.
    alone: bool = False
    # An estimate.
    wall_s: float = 0


@dataclass(frozen=True)
class JobReport:
    job: Job
    results: list[history.Result]
    output: str
    failed: bool
    # The time was over before it ended.
    stopped: bool


class Process:
    """A running job."""

    def __init__(self, job: Job) -> None:
        self.job = job
        self.scratch = tempfile.TemporaryDirectory(prefix="job")
        self.folder = Path(self.scratch.name)
        self.group = cgroup.create(f"quorate-{self.folder.name}")
        command = [sys.executable, "-m", "pytest", str(job.file), *job.arguments, *RERUNS]
        command += ["-p", "checks.recorder", "-p", "no:cacheprovider"]
        command += [f"--results={self.folder / 'results'}"]
        if self.group:
            enter = ["sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', str(self.group)]
            command = [*enter, *command, f"--cgroup={self.group}"]
        if can_isolate():
            command = ["unshare", "--net", "--mount", "sh", "-ec", 'ip link set lo up; exec "$@"', "sh", *command]
        with (self.folder / "output").open("w") as output:
            self.process = subprocess.Popen(
                command,
                cwd=job.file.parents[1],
                env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[1])},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
            )

    def finish(self) -> JobReport:
        """Stops the job if it still runs. The test that this interrupts has no result."""
        status = self.process.poll()
        self.process.terminate()
        try:
            self.process.wait(STOP_WITHIN_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        if self.group:
            cgroup.remove(self.group)
        with self.scratch:
            found = list(history.read(self.folder / "results").values())
            failed = bool(status) or any(result.outcome == "failed" for result in found)
            output = (self.folder / "output").read_text(errors="replace")
            return JobReport(self.job, found, output, failed, stopped=status is None)


@functools.cache
def can_isolate() -> bool:
    """Concurrent jobs need namespaces of their own.

    Regions take ports a while after they have found them free. And a container that one job starts would copy
    another job's mounts, and keep its disks busy. Root in a container may be refused them.
    """
    if os.geteuid() != 0 or not shutil.which("ip"):
        return False
    return subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True, check=False).returncode == 0


class IdleMeter:
    def __init__(self) -> None:
        self.ticks = self.read()
        self.since = time.monotonic()

    @staticmethod
    def read() -> list[int]:
        return [int(count) for count in Path("/proc/stat").read_text().split()[1:9]]

    def was_idle(self) -> bool:
        """True at most once for each window."""
        if time.monotonic() < self.since + IDLE_WINDOW_S:
            return False
        ticks = self.read()
        spent = [after - before for before, after in zip(self.ticks, ticks, strict=True)]
        self.ticks = ticks
        self.since = time.monotonic()
        _user, _nice, _system, idle, iowait, *_ = spent
        return idle + iowait > IDLE_MIN * sum(spent)


def may_start(job: Job, running: list[Job], cpus: int, is_idle: bool) -> bool:
    if not running or job.alone or any(other.alone for other in running):
        return not running
    return len(running) < cpus or (is_idle and len(running) < cpus * JOBS_PER_CPU_MAX)


def run(jobs: list[Job], until: float = math.inf) -> Iterator[JobReport]:
    """Starts in order the jobs that should end before the Unix time `until`, and yields each as it ends."""
    waiting = list(jobs)
    running: list[Process] = []
    meter = IdleMeter()
    cpus = len(os.sched_getaffinity(0)) if can_isolate() else 0
    try:
        while waiting or running:
            waiting = [job for job in waiting if time.time() + job.wall_s * ESTIMATE_MARGIN <= until]
            if waiting and may_start(waiting[0], [process.job for process in running], cpus, meter.was_idle()):
                running.append(Process(waiting.pop(0)))
            for process in list(running):
                if process.process.poll() is not None or time.time() > until:
                    running.remove(process)
                    yield process.finish()
            time.sleep(POLL_S)
    finally:
        for process in running:
            process.finish()
