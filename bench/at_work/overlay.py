"""A MySQL reader's overlay under long writes, with clients that renew their sessions as a connection pool does."""

import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from . import meter
from .cluster import NAME
from .loads import Sysbench
from .side import BACK_S, Side

RATE = 30
SESSION_S = 60


def measure(side: Side, clusters: Any) -> None:
    """A session that is cut or refused ends the run."""
    if not isinstance(side.load, Sysbench):
        raise SystemExit("the part `overlay` is for MySQL and MariaDB")
    reader = clusters.database(NAME, reader=True)
    sizes, engines = [], set()
    only_writes = ("--point_selects=0", "--range_selects=off", "--rand-type=uniform")
    with ThreadPoolExecutor() as pool:
        running = pool.submit(side.load.call, "run", f"--rate={RATE}", f"--time={side.seconds}", *only_writes)
        while not running.done():
            with reader.connect() as session:
                for _ in range(SESSION_S):
                    engines.add(session.execute("select @@port"))
                    sizes.append(meter.overlays_mb(side.region.data))
                    time.sleep(1)
        running.result()
    for table in range(1, Sysbench.TABLES + 1):
        digest = f"select sum(crc32(concat(id, k, c, pad))) from sbtest{table}"
        reader.wait(digest, side.database.one(digest), BACK_S)
    quarter = len(sizes) // 4
    peaks = ", ".join(f"{max(sizes[at * quarter :][:quarter]):.0f}" for at in range(4))
    side.note(f"{side.seconds} s of writes", f"{len(engines)} engines; overlays' peak in each quarter: {peaks} MB")
