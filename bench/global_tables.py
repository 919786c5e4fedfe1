"""What replicas cost a table's writes, and how soon other regions have them. Part of `dynamodb.py`."""

import argparse
import itertools
import json
import statistics
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

REGIONS = ("us-east-1", "eu-west-1", "ap-northeast-2")
ROUNDS = 3
CUT_S = 60
WAIT_S = 300


def wait(condition: Callable[[], object], pause_s: float = 0.05) -> float:
    """Seconds until the condition holds."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > WAIT_S:
            raise SystemExit("the regions do not get there")
        time.sleep(pause_s)
    return time.monotonic() - began


def command(region: Any, *words: str) -> Any:
    return json.loads(subprocess.check_output([region.binary, *words, "--json", "--data", region.data]))


def wait_drained(region: Any) -> float:
    def pending() -> int:
        tables = [table for one in command(region, "status")["regions"] for table in one["tables"]]
        return sum(backlog["pending"] for table in tables for backlog in table["replication"].values())

    return wait(lambda: pending() == 0)


def add_replicas(home: Any, table: str, *regions: str, **more: str) -> None:
    home.api.update_table(
        TableName=table, ReplicaUpdates=[{"Create": {"RegionName": name}} for name in regions], **more
    )
    wait(lambda: home.api.describe_table(TableName=table)["Table"]["TableStatus"] == "ACTIVE")


def global_tables(args: argparse.Namespace, region: Any, targets: list[Any]) -> None:
    home, tables = targets[0], ("alone", "two", "three")
    wait(lambda: len(command(region, "link", "list")) == len(REGIONS) * (len(REGIONS) - 1))
    for count, table in enumerate(tables):
        home.make_table(table)
        for name in REGIONS[1 : count + 1]:
            add_replicas(home, table, name)

    def rate(table: str) -> float:
        found = float(home.load(args, "put", 16, table=table)["per_second"])
        wait_drained(region)
        return found

    rates = list(map(statistics.median, zip(*([rate(table) for table in tables] for _ in range(ROUNDS)), strict=True)))
    print("\n| replicas | PutItem, /s | ratio |\n|---|---|---|")
    for count, found in enumerate(rates):
        print(f"| {count} | {found:.0f} | {found / rates[0]:.2f} |", flush=True)
    delays(args, region, *targets[:2])
    after_a_cut(args, region, targets[:2])
    strong(args, region, home)


def delays(args: argparse.Namespace, region: Any, home: Any, other: Any) -> None:
    """From the answer to a probe's put until a read in the other region has found it, under load."""

    def probe_ms() -> float:
        key = {"pk": {"S": f"probe-{time.time_ns()}"}, "sk": {"N": "0"}}
        home.api.put_item(TableName="two", Item=key)
        return 1000 * wait(lambda: "Item" in other.api.get_item(TableName="two", Key=key, ConsistentRead=True), 0.002)

    print("\n| asked, /s | reached, /s | probes | delay p50, ms | p99, ms |\n|---|---|---|---|---|")
    for rate in (1_000, 10_000):
        with ThreadPoolExecutor() as pool:
            load = pool.submit(home.load, args, "put", 64, table="two", seconds=4 * args.seconds, rate=rate)
            probes = []
            while not load.done():
                probes.append(probe_ms())
        cuts = statistics.quantiles(probes, n=100, method="inclusive")
        print(
            f"| {rate} | {load.result()['per_second']:.0f} | {len(probes)} | {cuts[49]:.0f} | {cuts[98]:.0f} |",
            flush=True,
        )
        wait_drained(region)


def after_a_cut(args: argparse.Namespace, region: Any, both: list[Any]) -> None:
    command(region, "link", "cut", *REGIONS[:2])
    with ThreadPoolExecutor() as pool:
        loads = list(pool.map(lambda one: one.load(args, "put", 64, table="two", seconds=CUT_S, rate=1_000), both))
    command(region, "link", "restore", *REGIONS[:2])
    seconds = wait_drained(region)
    here, there = (
        list(one.api.get_paginator("scan").paginate(TableName="two", ConsistentRead=True).search("Items"))
        for one in both
    )
    if here != there:
        raise SystemExit("the regions differ after the cut")
    rates = " and ".join(f"{load['per_second']:.0f}" for load in loads)
    print(f"\nAfter a cut of {CUT_S} s under {rates} writes a second, {len(here)} items agree after {seconds:.1f} s.")


def strong(args: argparse.Namespace, region: Any, home: Any) -> None:
    home.make_table("strong")
    add_replicas(home, "strong", *REGIONS[1:], MultiRegionConsistency="STRONG")
    for pair in itertools.combinations(REGIONS, 2):
        command(region, "link", "delay", "20ms", *pair)
    print("\n| 20 ms each way, one connection | p50, ms | p99, ms |\n|---|---|---|")
    for table, op in (("three", "put"), ("strong", "put"), ("strong", "get-strong")):
        found = home.load(args, op, 1, table=table)
        print(f"| {op} on {table} | {found['p50_ms']:.1f} | {found['p99_ms']:.1f} |", flush=True)
