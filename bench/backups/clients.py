"""Clients that commit small transactions at a steady rate, and how long they wait."""

import statistics
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from .servers import Server, Session

CLIENTS = 4
TRANSACTIONS_PER_S = 100


@dataclass(frozen=True)
class Observed:
    """The duration of some work, and the waits meanwhile. A wait counts from when its transaction was due."""

    took_s: float
    longest_ms: float
    p99_ms: float


def prepare(server: Server) -> None:
    server.ask("create table counters (id int primary key, n int)")
    server.ask(f"insert into counters values {', '.join(f'({client}, 0)' for client in range(CLIENTS))}")


def observe(server: Server, work: Callable[[], object]) -> Observed:
    """Does `work` while the clients commit. A transaction that fails ends the benchmark."""
    connected, done = threading.Barrier(CLIENTS + 1, timeout=60), threading.Event()

    def client(number: int) -> list[float]:
        with server.session() as run:
            connected.wait()
            return _commit_until(done, run, number)

    with ThreadPoolExecutor(CLIENTS) as pool:
        running = [pool.submit(client, number) for number in range(CLIENTS)]
        try:
            connected.wait()
            began = time.monotonic()
            work()
            took_s = time.monotonic() - began
        finally:
            done.set()
            waits_ms = [wait_ms for one in running for wait_ms in one.result()]
    return Observed(took_s, max(waits_ms), statistics.quantiles(waits_ms, n=100, method="inclusive")[-1])


def _commit_until(done: threading.Event, run: Session, client: int) -> list[float]:
    waits_ms = []
    due = time.monotonic() + client / TRANSACTIONS_PER_S
    # A client that is behind catches up first, or a pause at the end of the work would count only once.
    while (early_s := due - time.monotonic()) <= 0 or not done.wait(early_s):
        run(f"update counters set n = n + 1 where id = {client}")
        waits_ms.append((time.monotonic() - due) * 1000)
        due += CLIENTS / TRANSACTIONS_PER_S
    return waits_ms
