"""The measurements, which are the same for every side. A restore counts until a client has written."""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from . import clients
from .documents import SAMPLES, STORED_BYTES, repeats_for
from .machine import wait
from .servers import Server
from .side import Side

Figures = dict[str, float]

QUIET_S = 10
# The replayed log has transactions of this many inserts, with bodies of this length.
LOGGED_ROWS = 256
LOGGED_BODY_BYTES = 500


def measure_snapshots(side: Side, gb: float) -> Figures:
    server, repeats = side.server, repeats_for(gb)
    rows = repeats * SAMPLES
    with _step(side, "load"):
        server.load_samples()
        server.load_documents(repeats)
        clients.prepare(server)
        side.end_loading()
        os.sync()
    quiet = clients.observe(server, lambda: time.sleep(QUIET_S))
    with _step(side, "snapshot"):
        first = clients.observe(server, side.back_up)
    first_bytes = side.stored_bytes()
    restore_s = _time_restore(side, None, "documents", (rows, repeats * server.checksum("samples")[1]))
    server.ask(f"update documents set body = reverse(body) where id >= {rows - rows // 100}")
    os.sync()
    with _step(side, "second snapshot"):
        second = clients.observe(server, side.back_up_again)
    return {
        "data, GB": rows * STORED_BYTES / 1e9,
        "snapshot, s": first.took_s,
        "stored, MB": first_bytes / 1e6,
        "restore, s": restore_s,
        "second snapshot after the last 1 % of the rows changed, s": second.took_s,
        "stored by the second snapshot, MB": (side.stored_bytes() - first_bytes) / 1e6,
        "longest wait without a snapshot, ms": quiet.longest_ms,
        "longest wait during the snapshot, ms": first.longest_ms,
        "longest wait during the second snapshot, ms": second.longest_ms,
        "p99 without a snapshot, ms": quiet.p99_ms,
        "p99 during the snapshot, ms": first.p99_ms,
    }


def measure_replay(side: Side, log_mb: int) -> Figures:
    """The rate comes from two restores, to the moments before and after the log.

    Their snapshot is small. The time to restore gigabytes varies by more than the whole replay takes.
    """
    server = side.server
    server.load_samples()
    server.ask(f"create table events (id int primary key, body varchar({LOGGED_BODY_BYTES}))")
    side.end_loading()
    side.back_up()
    with _step(side, "write the log"):
        _insert_events(server, range(1))
        before, held_before = _pass_a_moment(), server.checksum("events")
        logged_mb = _write_log(server, log_mb)
        after, held_after = _pass_a_moment(), server.checksum("events")
        # PostgreSQL reaches a moment only when it finds a later commit.
        server.ask("delete from events where id = 0")
        side.wait_archived(after)
    without_s = _time_restore(side, before, "events", held_before)
    with_s = _time_restore(side, after, "events", held_after)
    if with_s <= without_s:
        raise SystemExit(f"{side.name}: {logged_mb:.0f} MB of log took no measurable time: raise --log-mb")
    return {
        "log, MB": logged_mb,
        "restore of a small database to the moment before the log, s": without_s,
        "restore to the moment after the log, s": with_s,
        "replay, MB of log a second": logged_mb / (with_s - without_s),
    }


def _write_log(server: Server, log_mb: int) -> float:
    """Writes at least `log_mb`, and returns how much it was."""
    began, transaction = server.logged_bytes(), 1
    while (logged_mb := (server.logged_bytes() - began) / 1e6) < log_mb:
        _insert_events(server, range(transaction, transaction + 32))
        transaction += 32
    return logged_mb


def _insert_events(server: Server, transactions: range) -> None:
    with server.session() as run:
        for transaction in transactions:
            first = transaction * LOGGED_ROWS
            sample = first % SAMPLES
            run(
                f"insert into events select id + {first - sample}, left(body, {LOGGED_BODY_BYTES}) from samples"
                f" where id >= {sample} and id < {sample + LOGGED_ROWS}"
            )


def _pass_a_moment() -> datetime:
    """A moment with a whole second free of commits on each side, as binary logs know only whole seconds."""
    second = int(time.time()) + 1
    wait(lambda: time.time() > second + 1, "the moment has passed")
    return datetime.fromtimestamp(second, UTC)


def _time_restore(side: Side, moment: datetime | None, table: str, expected: tuple[int, int]) -> float:
    os.sync()
    with _step(side, "restore"):
        began = time.monotonic()
        restored = side.restore(moment)
        restored.ask("create table written (n int)")
        took_s = time.monotonic() - began
    with _step(side, "check and remove the copy"):
        if (found := restored.checksum(table)) != expected:
            raise SystemExit(f"{side.name}: the restored {table} have the count and checksum {found}, not {expected}")
        side.discard_restored()
    return took_s


@contextmanager
def _step(side: Side, what: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    print(f"{side.name}: {what}: {time.monotonic() - began:.1f} s", file=sys.stderr, flush=True)
