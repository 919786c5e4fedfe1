"""Endpoints on three hosts: the pause of writes when the holder of an address is lost, and the rate at that address."""

import argparse
import contextlib
import functools
import itertools
import re
import statistics
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any

import psycopg
import redis
from psycopg.conninfo import make_conninfo

from harness.aurora import programs
from harness.aws import Rds
from harness.caches import Caches, primary_of
from harness.database import Database
from harness.host_losses import killed, lost, plain, unplugged
from harness.host_region import HOSTS
from harness.network import POOL, network_region
from harness.page import CLIENT
from harness.poll import until
from harness.recipes import recipe, resolve, unbound

Write = Callable[[], object]
PAUSE_S = 0.01
SPARE_HOST = "10.0.1.2"


class Writer:
    """Writes every 10 ms, and connects again after an error."""

    def __init__(self, connect: Callable[[], Write]) -> None:
        self.times: list[float] = []
        self.stop = threading.Event()
        threading.Thread(target=self.run, args=(connect,), daemon=True).start()

    def run(self, connect: Callable[[], Write]) -> None:
        while not self.stop.wait(PAUSE_S):
            with contextlib.suppress(psycopg.Error, redis.RedisError):
                write = connect()
                while not self.stop.is_set():
                    write()
                    self.times.append(time.monotonic())
                    time.sleep(PAUSE_S)

    def close(self) -> None:
        self.stop.set()

    def wait(self, after: float) -> None:
        until(lambda: sum(at > after for at in self.times) > 50, 60, "writes go on")

    def longest_pause(self) -> float:
        return max(later - earlier for earlier, later in itertools.pairwise(self.times))


def inserter(parameters: dict[str, Any]) -> Write:
    connection = psycopg.connect(**parameters, autocommit=True)
    return lambda: connection.execute("insert into t default values")


def counter(host: str, port: int) -> Write:
    client = redis.Redis(host, port)
    return lambda: client.incr("count")


def engines(region: Any, resource: str, is_primary: bool) -> list[tuple[str, int]]:
    rows = [it for it in region.status()["resources"] if it["resource"] == resource]
    places = [it["address"].split(":") for it in rows if (it["role"] == "primary") == is_primary]
    return [(host, int(port)) for host, port in places]


def lose(
    region: Any, resource: str, fault: Any, at_endpoint: Callable[[], Write], at_engine: Callable[[str, int], Write]
) -> tuple[float, float]:
    """The failover itself, which ends when a follower's own port takes a write, and the pause at the endpoint."""
    with contextlib.ExitStack() as stack:
        followers = engines(region, resource, is_primary=False)
        direct = [
            stack.enter_context(contextlib.closing(Writer(functools.partial(at_engine, *it)))) for it in followers
        ]
        writer = stack.enter_context(contextlib.closing(Writer(at_endpoint)))
        writer.wait(0)
        with lost(region, fault, region.primary_host(resource)):
            promoted = until(lambda: min((it.times[0] for it in direct if it.times), default=0), 60, "a promotion")
            writer.wait(promoted)
            last = max(at for at in writer.times if at < promoted - PAUSE_S)
            return promoted - last, writer.longest_pause()


def report(title: str, runs: list[tuple[float, float]]) -> None:
    failovers, pauses = zip(*runs, strict=True)
    more = [pause - failover for failover, pause in runs]
    figures = [f"{statistics.median(it):.2f} s / {max(it):.2f} s" for it in (failovers, pauses, more)]
    print(f"| {title} | {' | '.join(figures)} |", flush=True)


def create_orders(region: Any) -> tuple[Any, Callable[[str, int], Write]]:
    orders = Database(region, Rds(region).create("orders", MultiAZ=True, VpcSecurityGroupIds=["sg-app"]))
    region.wait_whole()
    return orders, lambda host, port: inserter(plain(orders) | {"host": host, "port": port})


def floating(runs: int) -> None:
    with network_region(options=f"--floating-addresses {POOL}") as region:
        orders, at_engine = create_orders(region)
        orders.ask("create table t (id serial)")
        carts = primary_of(Caches(region).create_group("carts"))
        region.wait_whole()
        subjects = [
            ("PostgreSQL", "orders", lambda: inserter(plain(orders)), at_engine),
            ("Redis", "carts", lambda: counter(carts["Address"], carts["Port"]), counter),
        ]
        for (title, resource, at_endpoint, direct), fault in itertools.product(subjects, (killed, unplugged)):
            report(
                f"{title}, {fault.__name__}", [lose(region, resource, fault, at_endpoint, direct) for _ in range(runs)]
            )


def drained(runs: int) -> None:
    with network_region(options=f"--floating-addresses {POOL}") as region:
        orders, _ = create_orders(region)
        orders.ask("create table t (id serial)")
        token = str(region.folder / "spare.token")
        region.join(
            SPARE_HOST, region.quorate("region", "add", "--node", f"us-east-1a-2={SPARE_HOST}:7401", "--out", token)
        )
        pauses: list[float] = []
        while len(pauses) < runs:
            region.wait_whole()
            node = next(it["node"] for it in region.members("orders") if it["role"] == "primary")
            if not node.startswith("us-east-1a"):
                Rds(region).api.reboot_db_instance(DBInstanceIdentifier="orders", ForceFailover=True)
                until(
                    lambda node=node: all(
                        it["node"] != node or it["role"] != "primary" for it in region.members("orders")
                    ),
                    60,
                    "a failover",
                )
                continue
            with contextlib.closing(Writer(lambda: inserter(plain(orders)))) as writer:
                writer.wait(0)
                region.quorate("region", "drain", "--node", node)
                writer.wait(time.monotonic())
                pauses.append(writer.longest_pause())
            region.quorate("region", "drain", "--node", node, "--undo")
        print(f"| PostgreSQL, drained | | {statistics.median(pauses):.2f} s / {max(pauses):.2f} s | |", flush=True)


def names(runs: int) -> None:
    with network_region(recipe("Names")[0]) as region, unbound(region):
        orders, at_engine = create_orders(region)

        def at_name() -> Write:
            return inserter(plain(orders) | {"hostaddr": resolve(region, orders.host) or CLIENT})

        orders.ask("create table t (id serial)", hostaddr=HOSTS[0])
        report(
            "PostgreSQL by its name, killed", [lose(region, "orders", killed, at_name, at_engine) for _ in range(runs)]
        )


def rate_of(pattern: str, *command: object) -> float:
    printed = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=True).stdout
    return float(re.findall(pattern, printed)[-1])


def rates(runs: int) -> None:
    with network_region(options=f"--floating-addresses {POOL}") as region:
        region.quorate("security-group", "allow", "sg-app", CLIENT)
        orders, _ = create_orders(region)
        carts = primary_of(Caches(region).create_group("carts", SecurityGroupIds=["sg-app"]))
        pgbench = programs() / "pgbench"
        subprocess.run([pgbench, "-iq", "-s5", make_conninfo(**orders.parameters)], check=True, capture_output=True)
        region.wait_whole()

        def sql(*options: str) -> Callable[[str, int], float]:
            def run(host: str, port: int) -> float:
                target = make_conninfo(**orders.parameters | {"host": host, "port": port})
                return rate_of(r"tps = ([\d.]+)", pgbench, *options, "-n", "-c8", "-T3", target)

            return run

        def cache(host: str, port: int) -> float:
            return rate_of(
                r"([\d.]+) requests per", "redis-benchmark", "-h", host, "-p", port, "-q", "-n", 150_000, "-t", "get"
            )

        for title, measure, endpoint, resource in [
            ("pgbench, selects", sql("-S"), (orders.host, orders.port), "orders"),
            ("pgbench, TPC-B", sql(), (orders.host, orders.port), "orders"),
            ("redis-benchmark, GET", cache, (carts["Address"], carts["Port"]), "carts"),
        ]:
            (own,) = engines(region, resource, is_primary=True)
            # In the order ABBA, so that a drift of the machine's speed favours neither.
            rounds = [[measure(*it) for it in (endpoint, own, own, endpoint)] for _ in range(runs)]
            ratios = [(first + last) / sum(between) for first, *between, last in rounds]
            rate = statistics.median(it[0] for it in rounds)
            print(
                f"| {title} | {rate:,.0f} | {statistics.median(ratios):.2f} | {min(ratios):.2f} to {max(ratios):.2f} |",
                flush=True,
            )


def main() -> None:
    parts = {"floating": floating, "drained": drained, "names": names, "rates": rates}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=parts, action="append")
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    for name in options.only or parts:
        parts[name](options.runs)


if __name__ == "__main__":
    main()
