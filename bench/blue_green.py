"""The longest pause of writes in a blue/green switchover to another major version, under load."""

import argparse
import contextlib
import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness.blue_green import UPGRADES, Aurora, Deployment, Instance, open_region
from harness.poll import until
from harness.proxies import Proxy
from harness.region import Region

ROWS_PER_MB = 4_000
BATCH_ROWS = 20_000
WITHIN_S = 3_600
# The load runs so long before the switchover, and after it.
MARGIN_S = 3


def fill(source: Any, rows: int) -> None:
    with source.database.connect() as connection:
        connection.execute("create table accounts (id int primary key, balance int not null, filler varchar(200))")
        connection.execute("create table numbers (n int primary key)")
        connection.execute("insert into numbers values " + ",".join(f"({n})" for n in range(BATCH_ROWS)))
        for first in range(0, rows, BATCH_ROWS):
            connection.execute(f"insert into accounts select {first} + n, 0, repeat(md5(concat(n)), 6) from numbers")


def write(database: Any, rows: int, period_s: float, stop: threading.Event) -> list[float]:
    """Returns the times of its commits. An error ends the benchmark."""
    times = []
    with database.connect() as connection:
        began = time.monotonic()
        while not stop.wait(began + period_s - time.monotonic()):
            began = time.monotonic()
            connection.execute(f"update accounts set balance = balance + 1 where id = {random.randrange(rows)}")
            times.append(time.monotonic())
    return times


def measure(source: Any, asked: argparse.Namespace) -> str:
    rows = asked.mb * ROWS_PER_MB
    fill(source, rows)
    proxy = Proxy("front", source.database, source.cluster).wait_available()
    began = time.monotonic()
    deployment = Deployment(source, **source.target(UPGRADES[source.program][1]))
    until(lambda: deployment.describe()["Status"] != "PROVISIONING", WITHIN_S, "the green side exists", pause=1)
    deployment.provisioned()
    provisioning_s = time.monotonic() - began
    stop = threading.Event()
    with ThreadPoolExecutor(asked.clients) as threads:
        period_s = asked.clients / asked.rate
        clients = [threads.submit(write, proxy.database, rows, period_s, stop) for _ in range(asked.clients)]
        try:
            time.sleep(MARGIN_S)
            began = time.monotonic()
            deployment.ask_switchover()
            until(lambda: deployment.describe()["Status"] != "SWITCHOVER_IN_PROGRESS", WITHIN_S, "it ends", pause=1)
            if (found := deployment.describe())["Status"] != "SWITCHOVER_COMPLETED":
                raise SystemExit(found["StatusDetails"])
            switchover_s = time.monotonic() - began
            time.sleep(MARGIN_S)
        finally:
            stop.set()
    commits = [client.result() for client in clients]
    count = sum(map(len, commits))
    stored = source.database.one("select sum(balance) from accounts", **source.pick({}, {"read_timeout": WITHIN_S}))
    if stored != count:
        raise SystemExit(f"{count} updates were acknowledged, and {stored} are stored")
    pause_s = max(after - before for times in commits for before, after in itertools.pairwise(times))
    rate = count / (switchover_s + 2 * MARGIN_S)
    return f"{provisioning_s:.0f} s | {switchover_s:.1f} s | {rate:.0f} | {pause_s:.2f} s"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--engines", nargs="+", choices=UPGRADES, default=list(UPGRADES))
    parser.add_argument("--aurora", action="store_true")
    parser.add_argument("--multi-az", action="store_true", help="with a standby, or an Aurora reader")
    parser.add_argument("--mb", type=int, default=5_000)
    parser.add_argument("--clients", type=int, default=8)
    parser.add_argument("--rate", type=int, default=500, help="the most commits a second, of all clients")
    arguments = parser.parse_args()
    kind: Any = Aurora if arguments.aurora else Instance
    shape = {} if arguments.aurora else {"DBInstanceClass": "db.m5.large"}
    print("| engine | provisioning | switchover | commits a second | a client's longest pause |\n" + "|---" * 5 + "|")
    for program in arguments.engines:
        older, newer = UPGRADES[program]
        with contextlib.closing(open_region(Region, program, (older, newer))) as region:
            shop = kind(region, program, series=older, redundant=arguments.multi_az, **shape)
            print(f"| {program} {older} to {newer} | {measure(shop, arguments)} |", flush=True)
