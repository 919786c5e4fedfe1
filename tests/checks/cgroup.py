"""CPU time of whole process trees. `getrusage` misses orphaned processes, and a cgroup does not."""

import os
import time
from pathlib import Path

EMPTY_WITHIN_S = 30


def create(name: str) -> Path | None:
    """A new cgroup below this process's own, or None where there is no writable cgroup v2."""
    mounts = [line.split() for line in Path("/proc/self/mounts").read_text().splitlines()]
    own = Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
    parents = [Path(mount[1], own) for mount in mounts if mount[2] == "cgroup2"]
    if not parents or not os.access(parents[0], os.W_OK):
        return None
    group = parents[0] / name
    group.mkdir()
    return group


def cpu_s(group: Path | None) -> float:
    """Without a cgroup this counts only the calling process and the children that it has waited for."""
    if group is None:
        return sum(os.times()[:4])
    counters = dict(line.split() for line in (group / "cpu.stat").read_text().splitlines())
    return int(counters["usage_usec"]) / 1e6


def remove(group: Path) -> None:
    """Kills the processes that are left, and removes the cgroup with those below it."""
    (group / "cgroup.kill").write_text("1")
    deadline = time.monotonic() + EMPTY_WITHIN_S
    while "populated 1" in (group / "cgroup.events").read_text():
        if time.monotonic() > deadline:
            raise TimeoutError(f"processes in {group} survive SIGKILL")
        time.sleep(0.05)
    for folder, _, _ in os.walk(group, topdown=False):
        os.rmdir(folder)
