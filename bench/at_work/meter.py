"""What a piece of work costs the machine: time, bytes that reach the disk, and processor time by program."""

import contextlib
import os
import subprocess
import time
from collections import Counter
from pathlib import Path

QUIET_WITHIN_S, QUIET_FOR_S, QUIET_MB = 720, 4, 8
PARTS = ("volume-mount", "node", "postgres", "walsender", "mariadbd", "mysqld")


def disk_stat(folder: Path) -> list[int]:
    device = folder.stat().st_dev
    return list(map(int, Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()))


def written_mb(folder: Path) -> float:
    return disk_stat(folder)[6] * 512 / 1e6


def flushes(folder: Path) -> int:
    return disk_stat(folder)[15]


def kept_mb(*paths: Path) -> float:
    # Files vanish meanwhile, which `du` reports as a failure.
    said = subprocess.run(["du", "-scxk", os.devnull, *paths], capture_output=True, text=True, check=False)
    return int(said.stdout.splitlines()[-1].split()[0]) * 1024 / 1e6


def settle(folder: Path) -> None:
    """Waits until the disk is quiet."""
    for _ in range(QUIET_WITHIN_S // QUIET_FOR_S):
        os.sync()
        before = written_mb(folder)
        time.sleep(QUIET_FOR_S)
        os.sync()
        if written_mb(folder) - before < QUIET_MB:
            return
    raise SystemExit("the disk does not get quiet")


def stat_of(task: Path) -> tuple[str, list[str]]:
    """The name of a process or thread, and the fields of its `stat` from the state on."""
    name, _, fields = (task / "stat").read_text().partition("(")[2].rpartition(")")
    return name, fields.split()


def processes() -> list[tuple[str, Path, list[str]]]:
    """The part of Quorate that each process is, its folder, and its `stat`."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            name, fields = stat_of(process)
            words = (process / "cmdline").read_text().split("\0")
        except (FileNotFoundError, ProcessLookupError):
            continue
        if "walsender" in words[0]:
            name = "walsender"
        found += [(part, process, fields) for part in PARTS if part in (name, *words[1:2])]
    return found


def processor_ms() -> Counter[str]:
    """Milliseconds so far, with those of children that have ended."""
    used: Counter[str] = Counter()
    for part, _, fields in processes():
        used[part] += sum(map(int, fields[11:15])) * 1000 // os.sysconf("SC_CLK_TCK")
    return used


def largest_mb(wanted: str) -> float:
    """The resident memory of the largest such process."""
    return max(int(fields[21]) for part, _, fields in processes() if part == wanted) * os.sysconf("SC_PAGESIZE") / 1e6


def overlays_mb(data: Path) -> float:
    blocks = 0
    for pattern in ("overlay", "second/overlay"):
        for file in data.glob(f"regions/*/nodes/*/clusters/*/{pattern}"):
            # An engine may end just now.
            with contextlib.suppress(FileNotFoundError):
                blocks += file.stat().st_blocks
    return blocks * 512 / 1e6
