"""Planted load, and Performance Insights' view of it."""

import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from .poll import until


@contextlib.contextmanager
def repeating(database, statement, sessions=1):
    """Sessions run a statement again and again meanwhile."""
    stop = threading.Event()

    def work():
        with database.connect() as connection:
            while not stop.is_set():
                connection.execute(statement)

    with ThreadPoolExecutor(sessions) as pool:
        running = [pool.submit(work) for _ in range(sessions)]
        try:
            yield
        finally:
            stop.set()
        for session in running:
            session.result()


def overview(region, instance):
    return region.json("top", instance, "--seconds", "10")


def first_finding(region, instance, words):
    seen = []

    def found():
        seen[:] = overview(region, instance)["Findings"]
        return seen and words in seen[0] and seen[0]

    try:
        return until(found, 90, f"the first finding has {words!r}", pause=1)
    finally:
        print(seen)


def lately(described, seconds=300):
    now = int(time.time())
    return {
        "ServiceType": "RDS",
        "Identifier": described["DbiResourceId"],
        "StartTime": now - seconds,
        "EndTime": now,
        "PeriodInSeconds": 1,
    }
