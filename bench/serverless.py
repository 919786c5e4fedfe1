"""The figures of Aurora Serverless: the time to wake, and the cost of paused clusters."""

import argparse
import contextlib
import os
import statistics
import subprocess
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from harness import processes
from harness.aurora import Clusters, programs
from harness.aws import MASTER, PASSWORD
from harness.mysql import MysqlClusters
from harness.poll import until
from harness.region import Region

IDLE_S = 60


def wait_asleep(region: Any) -> None:
    until(lambda: not region.mounts(), 1_800, "all clusters are paused")


def wait_archived(clusters: Any) -> None:
    now = datetime.now(UTC)

    def is_archived() -> bool:
        found = clusters.api.get_paginator("describe_db_clusters").paginate().build_full_result()["DBClusters"]
        return all(cluster.get("LatestRestorableTime", now) > now for cluster in found)

    until(is_archived, 120, "all logs are archived", pause=1)


@contextlib.contextmanager
def unhurried(region: Any) -> Iterator[None]:
    """Runs the region with minutes of their real length. Short ones multiply the work on metrics."""
    hurried = region.config.read_text()
    region.config.write_text("")
    region.start()
    yield
    region.stop()
    region.config.write_text(hurried)


def idle_cost(region: Any) -> str:
    """Measures all processes of a region that has just started."""

    def figure(field: int) -> int:
        return sum(
            int(Path(f"/proc/{pid}/stat").read_text().rsplit(")")[-1].split()[field])
            for pid in processes.of_folder(region.folder)
        )

    # The start's own work is not part of the figure.
    time.sleep(IDLE_S)
    before = figure(11) + figure(12)
    time.sleep(IDLE_S)
    ticks = figure(11) + figure(12) - before
    return f"{ticks / IDLE_S:.1f} % of a core, {figure(21) * os.sysconf('SC_PAGESIZE') / 1e6:.0f} MB"


def first_answer(database: Any) -> float:
    began = time.monotonic()
    assert database.ask("select n from mark")[0][0] == 1
    return time.monotonic() - began


def summary(times: list[float]) -> str:
    return f"median {statistics.median(times):.2f} s, worst {max(times):.2f} s"


def wake_times(clusters: Any, runs: int) -> str:
    database, times = clusters.database("main"), []
    for _ in range(runs):
        wait_asleep(clusters.region)
        until(lambda: clusters.region.status()["resources"][0]["engine"] == "down", 60, "the pause is complete")
        times.append(first_answer(database))
    return summary(times)


def measure(region: Any, asked: argparse.Namespace) -> None:
    if asked.clusters:
        with unhurried(region):
            print(f"| an empty region | {idle_cost(region)} |")
    region.start()
    kind: Any = MysqlClusters if asked.mariadb else Clusters
    clusters = kind(region)
    made = clusters.create("main", members=0, ServerlessV2ScalingConfiguration={"MinCapacity": 0, "MaxCapacity": 4})
    clusters.add("main", "main", DBInstanceClass="db.serverless")
    clusters.database("main").ask("create table mark as select 1 as n")
    if asked.mb:
        at = f"host={made['Endpoint']} port={made['Port']} user={MASTER} dbname=shop"
        # Few rows in each page: the wake depends on the number of pages, and the load on that of rows.
        fill = [programs() / "pgbench", "-i", "--init-steps=dtg", "--fillfactor=10", f"--scale={asked.mb // 136}", at]
        subprocess.run(fill, env={"PGPASSWORD": PASSWORD}, check=True, capture_output=True)
        print(f"| bytes | {clusters.database('main').ask('select pg_database_size(current_database())')[0][0]} |")
    print(f"| a paused cluster's first answer | {wake_times(clusters, asked.runs)} |")
    if asked.clusters:
        names = ["main", *(f"clone-{number}" for number in range(1, asked.clusters))]
        for name in names[1:]:
            clone = {
                "SourceDBClusterIdentifier": "main",
                "RestoreType": "copy-on-write",
                "UseLatestRestorableTime": True,
            }
            clusters.api.restore_db_cluster_to_point_in_time(DBClusterIdentifier=name, **clone)
            clusters.add(name, name, DBInstanceClass="db.serverless")
        wait_asleep(region)
        wait_archived(clusters)
        region.stop()
        with unhurried(region):
            print(f"| {asked.clusters} paused clusters | {idle_cost(region)} |")
            woken = [clusters.database(name) for name in names[:: max(1, len(names) // asked.runs)]]
            print(f"| first answers among them | {summary([first_answer(one) for one in woken])} |")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mariadb", action="store_true")
    parser.add_argument("--mb", type=int, default=0, help="data in the first cluster, with PostgreSQL")
    parser.add_argument("--runs", type=int, default=10)
    parser.add_argument("--clusters", type=int, default=100, help="0 measures only the time to wake")
    with contextlib.closing(Region(scaling_minute_s=1)) as own:
        measure(own, parser.parse_args())
