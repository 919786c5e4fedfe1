"""Where the machine's processor time, bytes and flushes went during a load."""

import os
import re
from collections import Counter
from pathlib import Path

from . import meter

TICK_MS = 1000 // os.sysconf("SC_CLK_TCK")


def busy_ms() -> int:
    user, nice, system, _idle, _iowait, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) * TICK_MS


def threads_ms() -> Counter[tuple[str, str]]:
    """By name and id, of nodes and mounts. A thread that has ended counts only for its process."""
    used: Counter[tuple[str, str]] = Counter()
    for part, process, _ in meter.processes():
        for thread in process.glob("task/*") if part in ("node", "volume-mount") else ():
            try:
                name, fields = meter.stat_of(thread)
            except (FileNotFoundError, ProcessLookupError):
                continue
            used[f"{part}/{re.sub(r'[-0-9]+$', '', name)}", thread.name] = sum(map(int, fields[11:13])) * TICK_MS
    return used


class Account:
    """Counts from its creation on."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.written_mb, self.flushes = meter.written_mb(folder), meter.flushes(folder)
        self.busy_ms, self.parts, self.threads = busy_ms(), meter.processor_ms(), threads_ms()
        self.clients_s = sum(os.times()[:4])

    def lines(self, transactions: float) -> dict[str, str]:
        def each_us(used: Counter[str]) -> str:
            rounded = ((name, round(1e3 * ms / transactions)) for name, ms in used.most_common())
            return ", ".join(f"{name} {us}" for name, us in rounded if us)

        now = Account(self.folder)
        parts = now.parts - self.parts
        parts["clients"] = round(1e3 * (now.clients_s - self.clients_s))
        threads: Counter[str] = Counter()
        for (name, _), ms in (now.threads - self.threads).items():
            threads[name] += ms
        each_kb = 1e3 * (now.written_mb - self.written_mb) / transactions
        explained = parts.total() / (now.busy_ms - self.busy_ms)
        return {
            "the disk": f"{each_kb:.1f} kB, {(now.flushes - self.flushes) / transactions:.2f} flushes",
            "processor time, µs": f"{each_us(parts)}; {explained:.0%} of the machine's",
            "by thread, µs": each_us(threads),
        }
