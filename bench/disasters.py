"""The disaster figures of docs/reference/benchmarks.md. Needs disk in /var/tmp for five times the data.

QUORATE_BIN=target/dist/quorate PYTHONPATH=tests python bench/disasters.py [--gb 5] [--only restore|lag]
"""

import argparse
import os
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

from harness import aurora, aws, database, disasters, dynamodb, mysql, poll  # type: ignore[import-not-found]
from harness.region import OUTSIDE_TMP, Region  # type: ignore[import-not-found]

US, EU = "us-east-1", "eu-west-1"
# 100 MB that compress to a third.
ROWS = """insert into load select n, (select string_agg(md5((n * 20 + i + %s)::text), '') from generate_series(1, 18) i)
|| repeat('x', 380) from generate_series(1, 100000) n"""
WRITERS, COMMITS_PER_S, LAG_S = 8, 1000, 30


def seconds_of(work: Callable[[], object]) -> float:
    os.sync()
    began = time.monotonic()
    work()
    os.sync()
    return time.monotonic() - began


def copy(what: str, folder: Path, to: Path) -> None:
    size = sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())
    took = seconds_of(lambda: subprocess.run(["cp", "-a", "--reflink=never", folder, to], check=True))
    print(f"| copying {what}, {size / 1e9:.1f} GB | {took:.1f} s |", flush=True)
    shutil.rmtree(to)


def restore(region: Any, gb: float) -> None:
    rds, clusters, tables = aws.Rds(region), aurora.Clusters(region), dynamodb.dynamodb(region)
    shop = database.Database(region, rds.create("shop", DBInstanceClass="db.m5.large", BackupRetentionPeriod=0))
    shop.ask("create table load (n int, filler text)")
    parts = round(gb * 10)
    for part in range(parts):
        shop.ask(ROWS, part * 10_000_000)
    shop.ask("vacuum freeze load")
    rds.api.modify_db_instance(DBInstanceIdentifier="shop", BackupRetentionPeriod=1, ApplyImmediately=True)
    rds.wait("shop", lambda found: "LatestRestorableTime" in found, "backed up", 1800)
    clusters.create("cluster")
    servers = {"an instance": shop, "a cluster": clusters.database("cluster")}
    for server in servers.values():
        server.ask("create table beats (at float8)")
    dynamodb.make_table(tables, "beats")
    dynamodb.set_recovery(tables, "beats")
    disasters.wait_archived(region, "shop", "cluster", "beats", since=0)
    end = time.time() + 30
    while (now := time.time()) < end:
        for server in servers.values():
            server.ask("insert into beats values (%s)", now)
        dynamodb.put(tables, "beats", str(now))
    disasters.lose_everything(region)

    print(f"| `quorate restore` | {seconds_of(lambda: disasters.restore(region)):.1f} s |", flush=True)
    copy("the restored data", region.data, region.folder / "copy")
    copy("the archive", region.archive, region.folder / "copy")
    region.start()
    last = {"a table": max(map(float, dynamodb.items_of(tables, "beats")))}
    for name, server in servers.items():
        server.serves(120)
        last[name] = server.one("select max(at) from beats")
    if shop.one("select count(*) from load") != parts * 100_000:
        raise SystemExit("the restored instance lacks rows")
    for name, at in last.items():
        print(f"| writes lost by {name} | {end - at:.1f} s |", flush=True)


def lag(region: Any, engine: str) -> None:
    kind = database.Database if engine == "postgres" else mysql.MysqlDatabase
    found = aws.Rds(region, US).create(engine, Engine=engine, DBInstanceClass="db.m5.large")
    source = kind(region, found)
    source.ask("create table beats (at double precision, writer int, primary key (at, writer))")
    replica = kind(region, aws.Rds(region, EU).replica(engine, found["DBInstanceArn"]), region_name=EU)
    began, lags = time.time(), []

    def write(writer: int) -> int:
        commits = 0
        with source.connect() as connection:
            while (now := time.time()) < began + LAG_S:
                connection.execute("insert into beats values (%s, %s)", (now, writer))
                commits += 1
                time.sleep(max(0, began + commits * WRITERS / COMMITS_PER_S - time.time()))
        return commits

    with ThreadPoolExecutor(WRITERS) as pool, replica.connect() as connection:
        counts = pool.map(write, range(WRITERS))
        while time.time() < began + LAG_S:
            ((newest,),) = connection.execute("select max(at) from beats")
            lags.append(time.time() - (newest or began))
            time.sleep(0.1)
    commits = sum(counts)
    poll.until(lambda: replica.one("select count(*) from beats") == commits, 300, "the replica has every commit")
    figures = f"p50 {statistics.median(lags):.2f} s, worst {max(lags):.2f} s"
    print(f"| lag of {engine} at {commits / LAG_S:.0f} commits/s | {figures} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gb", type=float, default=5, help="the size of the data")
    parser.add_argument("--only", choices=["restore", "lag"])
    asked = parser.parse_args()
    print("| case | Quorate |\n| --- | --- |")
    if asked.only != "restore":
        with closing(Region(names=(US, EU), below=OUTSIDE_TMP)) as region:
            region.start()
            region.run("link", "delay", "20ms", US, EU)
            for engine in ("postgres", "mariadb"):
                lag(region, engine)
    if asked.only != "lag":
        with closing(disasters.with_own_archive(Region(below=OUTSIDE_TMP))) as region:
            region.start()
            restore(region, asked.gb)


if __name__ == "__main__":
    main()
