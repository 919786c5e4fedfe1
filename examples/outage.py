"""What the examples share: retries, and the death of a zone while clients work."""

import itertools
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

T = TypeVar("T")
PATIENCE_S = 90
PAUSE_S = 0.02
# Each client takes so many steps before the fault, during it and after it.
STEPS = 30


def quorate(*words: str) -> str:
    """Runs a command on the region of QUORATE_DATA, or of the default data folder."""
    return subprocess.run(["quorate", *words], stdout=subprocess.PIPE, text=True, check=True).stdout


def retry(call: Callable[[], T], *errors: type[Exception]) -> T:
    """Repeats a call until it succeeds. The call must be idempotent: a try that failed may have taken effect."""
    deadline, pause = time.monotonic() + PATIENCE_S, PAUSE_S
    while True:
        try:
            return call()
        except errors:
            if time.monotonic() > deadline:
                raise
        time.sleep(pause)
        pause = min(2 * pause, 0.5)


def check(holds: bool, invariant: str) -> None:
    """Ends the program with status 1 unless the invariant holds."""
    if not holds:
        sys.exit(f"BROKEN: {invariant}")
    print(f"held: {invariant}")


def work_through_outage(find_zone: Callable[[], str], *clients: Callable[[int], None]) -> None:
    """Calls each client with 1, 2, 3 and so on in a thread of its own, while a zone dies and returns."""
    stop = threading.Event()
    steps = [0] * len(clients)

    def work(index: int) -> None:
        for step in itertools.count(1):
            clients[index](step)
            steps[index] = step
            if stop.wait(PAUSE_S):
                return

    def await_steps() -> None:
        goals = [done + STEPS for done in steps]
        while any(done < goal for done, goal in zip(steps, goals, strict=True)):
            # A client that gives up ends the example with its error.
            for ended in (worker for worker in workers if worker.done()):
                ended.result()
            time.sleep(PAUSE_S)

    with ThreadPoolExecutor(len(clients)) as pool:
        workers = [pool.submit(work, index) for index in range(len(clients))]
        try:
            quorate("wait")
            await_steps()
            zone = find_zone()
            try:
                quorate("zone", "kill", zone)
                print(f"killed {zone}")
                await_steps()
                print(f"all clients went on without {zone}")
            finally:
                quorate("zone", "start", zone)
            quorate("wait")
            await_steps()
        finally:
            stop.set()
    for worker in workers:
        worker.result()
