"""The measurements that a cluster and a pair have in common."""

import itertools
import os
import subprocess
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from harness import ledger  # type: ignore[import-not-found]

from . import meter
from .account import Account, busy_ms
from .loads import Pgbench, Sysbench

BACK_S = 400
AFTER_BULK_S = 15
SINGLE_S = 15


@dataclass
class Side:
    name: str
    region: Any
    database: Any
    load: Pgbench | Sysbench
    writers_zone: Callable[[], str]
    seconds: int

    def note(self, what: str, figures: str) -> None:
        print(f"| {self.name} | {what} | {figures} |", flush=True)

    def fill(self) -> None:
        folder = self.region.folder
        os.sync()
        written, used, began = meter.written_mb(folder), meter.processor_ms(), time.monotonic()
        self.load.fill()
        took = time.monotonic() - began
        meter.settle(folder)
        self.note("bulk load", f"{took:.1f} s; {meter.written_mb(folder) - written:.0f} MB to the disk")
        self.note("its processor time, ms", str(dict(meter.processor_ms() - used)))

    def steady_after_bulk(self) -> None:
        """The load while the storage still works on a bulk load."""
        self.load.drop()
        self.load.fill()
        rate, p99 = self.load.run(AFTER_BULK_S)
        self.note(f"8 clients, the {AFTER_BULK_S} s after a bulk load", f"{rate:.0f} tps; p99 {p99:.1f} ms")

    def steady(self, what: str = "8 clients") -> None:
        """A whole cycle. Its time includes the closing checkpoint, and the work that this leaves behind."""
        self.load.checkpoint()
        meter.settle(self.region.folder)
        account, counted = Account(self.region.folder), self.load.counters()
        rate, p99 = self.load.run(self.seconds)
        transactions, ended = rate * self.seconds, time.monotonic()
        self.load.checkpoint()
        closing_s, busy = time.monotonic() - ended, busy_ms()
        meter.settle(self.region.folder)
        closing_s += (busy_ms() - busy) / 1e3 / len(os.sched_getaffinity(0))
        rate = transactions / (self.seconds + closing_s)
        self.note(f"{what}, {self.seconds} s and {closing_s:.1f} s to close", f"{rate:.0f} tps; p99 {p99:.1f} ms")
        counts = ", ".join(
            f"{count / transactions:.2f} {name}" for name, count in (self.load.counters() - counted).items()
        )
        for name, figures in {"the engine": counts, **account.lines(transactions)}.items():
            self.note(f"a transaction: {name}", figures)

    def single(self) -> None:
        """Late in a cycle, when the pair logs few full pages."""
        self.load.run(SINGLE_S)
        rate, p99 = self.load.run(SINGLE_S, clients=1)
        self.note(f"1 client, {SINGLE_S} s", f"{rate:.0f} tps; p99 {p99:.1f} ms")

    def failover(self, what: str = "the writer's zone killed under load", also: Sequence[str] = ()) -> None:
        zones = [*also, self.writers_zone()]
        with ledger.Ledger(self.database, writers=1, pause=0.02) as probe, ThreadPoolExecutor() as pool:
            running = pool.submit(self.load.run, 2 * self.seconds)
            time.sleep(self.seconds * 2 / 3)
            if running.done():
                raise SystemExit(f"the load ended before the fault: {running.exception()}")
            killed = time.monotonic()
            for zone in zones:
                self.region.zone("kill", zone)
            # A region needs two zones.
            for zone in also:
                self.region.zone("start", zone)
            probe.wait_for_more(3, within=BACK_S)
            if not isinstance(running.exception(), subprocess.CalledProcessError):
                raise SystemExit("the fault did not reach the load")
            rate, _ = self.load.run(5)
            verdict = probe.finish()
        moments = [killed, *sorted(moment for moment, _ in probe.times if moment > killed)]
        silence = max(after - before for before, after in itertools.pairwise(moments))
        self.note(what, f"{silence:.2f} s; {rate:.0f} tps in the next 5 s; {len(verdict.lost)} rows lost")
        verdict.assert_clean()
        self.region.zone("start", zones[-1])
        self.region.run("wait", within=BACK_S)
